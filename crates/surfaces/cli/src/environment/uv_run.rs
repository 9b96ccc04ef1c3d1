//! Commands that start with `uv run`. Their options choose the environment that the node builds and caches. The node checks
//! every `uv run` of the job against it, and lets uv create another where it does not fit.

use std::path::{Path, PathBuf};

use types::{EnvironmentKind, EnvironmentSpecV1, python_fits};

use super::describe::pinned_version;
use super::detect::{below, detect, upwards};
use super::requirements::{joined, parent};
use super::script::Script;
use super::uv_venv::only_in_venv;
use super::workspace::{PROJECT, default_groups, lock_of};
use super::{Active, EnvironmentOptions, Found, extras};
use crate::error::Error;

const APPLIED: [&str; 4] = ["--extra", "--group", "--project", "--directory"];
/// Other options whose value must not be mistaken for the program.
const WITH_VALUE: &str = "--with -w --with-editable --with-requirements --env-file --index --default-index --index-url -i \
    --extra-index-url --find-links -f --index-strategy --cache-dir --color --link-mode --package --python -p --only-group \
    --no-group --no-extra --exclude-newer --resolution --prerelease";
/// The environment keeps the packages that these leave out.
const EXCLUDING: &str = "--only-dev --only-group";
/// uv's variables that change what a command sees.
const VARIABLES: &str = "UV_NO_DEV UV_DEV UV_NO_GROUP UV_NO_DEFAULT_GROUPS UV_PROJECT UV_WORKING_DIR UV_NO_PROJECT \
    UV_NO_SOURCES UV_PYTHON UV_ENV_FILE UV_ISOLATED UV_NO_EDITABLE";

/// Finds the packages as the command's `uv run` would.
pub(super) fn find(options: &EnvironmentOptions, root: &Path) -> Result<Found, Error> {
    let is_explicit = options.file.is_some() || !options.extras.is_empty();
    let command = with_interpreter(options, root);
    let parsed = parse(&command);
    if let Some((given, target)) = parsed.as_ref().filter(|_| !is_explicit)
        && let Some(script) = inline_script(options, root, given, target)
    {
        let mut found = script.describe(options, root, given)?;
        warn_of_variables(&mut found, options);
        return Ok(found);
    }
    let Some((given, _)) = parsed else {
        let mut found = detect(options, root)?;
        warn_of_venv(&mut found, root, None, None);
        // Shell code such as `uv run train.py | tee log` needs uv even if nothing else has packages.
        for words in command.iter().filter_map(|word| shlex::split(word)) {
            if let Some((given, target)) = parse(&words).filter(|_| found.spec.is_none())
                && let Some(script) = inline_script(options, root, &given, target)
            {
                return script.describe(options, root, &given);
            }
        }
        return Ok(found);
    };
    let detect = |options: &EnvironmentOptions| detect(&with_own_venv(options, root), root);
    let applied = (!is_explicit).then(|| detect(&apply(options, root, &given)?));
    // uv reports what is wrong with its options when the job runs.
    let mut found = match applied {
        Some(Ok(found)) => found,
        Some(Err(_)) | None => detect(options)?,
    };

    if !is_explicit {
        take_python(&mut found, &given);
    }

    let excluding = given
        .iter()
        .find(|(name, _)| EXCLUDING.split(' ').any(|listed| listed == *name));
    if let Some((name, _)) = excluding.filter(|_| found.spec.is_some()) {
        found.warnings.push(format!(
            "the job's environment also has the packages that uv's {name} leaves out"
        ));
    }
    let names_project = given
        .iter()
        .any(|(name, _)| ["--project", "--directory"].contains(name));
    let script = script_of(options).filter(|_| !names_project);
    let is_synced = given
        .iter()
        .all(|(name, _)| !["--no-sync", "--no-project"].contains(name))
        && !std::env::var("UV_NO_SYNC").is_ok_and(|value| ["1", "true"].contains(&value.as_str()));
    warn_of_venv(
        &mut found,
        root,
        Some((&given, is_synced)),
        script.as_deref(),
    );
    warn_of_variables(&mut found, options);
    if options.file.is_some() {
        warn_of_replaced_project(&mut found, options);
    }
    if !is_explicit {
        warn_of_default_groups(&mut found, root, &options.working_directory);
    }
    Ok(found)
}

fn warn_of_default_groups(found: &mut Found, root: &Path, directory: &str) {
    let is_unlocked = |spec: &EnvironmentSpecV1| spec.kind != EnvironmentKind::UvLock;
    let has_groups = |project| {
        let text = formats::text::read(&root.join(below(project, PROJECT))).unwrap_or_default(); // Reported by `detect`.
        text.contains("dependency-groups") || text.contains("dev-dependencies")
    };
    if found.spec.as_ref().is_some_and(is_unlocked)
        && nearest_project(root, directory).is_some_and(has_groups)
    {
        let warning = "without a uv.lock, the job lacks uv's default groups: run `uv lock`";
        found.warnings.push(warning.to_owned());
    }
}

/// A version after uv's `--python` comes before `.python-version`, and before that of an existing `.venv`.
fn take_python(found: &mut Found, given: &[(&str, &str)]) {
    let request = given
        .iter()
        .rfind(|(name, _)| ["--python", "-p"].contains(name));
    let version = request.map(|(_, value)| pinned_version(value));
    let is_version = |text: &&str| text.starts_with("3.") && python_fits(text, "3.11.0").is_some();
    if let Some(version) = version.filter(is_version)
        && let Some(spec) = found
            .spec
            .as_mut()
            .filter(|spec| spec.kind == EnvironmentKind::UvLock)
    {
        let earlier = std::mem::replace(&mut spec.python, version.to_owned());
        let summary = found
            .summary
            .trim_end_matches(&format!(", Python {earlier}"));
        found.summary = format!("{summary}, Python {version}");
    }
}

/// Whether `uv run` or `uv sync` starts the command.
pub(super) fn starts(command: &[String]) -> bool {
    parse(command).is_some()
}

/// Whether the project that uv would use has a lock.
pub(super) fn is_locked(root: &Path, directory: &str) -> bool {
    nearest_project(root, directory).is_some_and(|project| lock_of(root, project).is_some())
}

/// Without a project, `uv run` uses the active environment, or else the nearest `.venv`. A project has its own `.venv`.
pub(super) fn python_without_lock(root: &Path, directory: &str) -> Option<PathBuf> {
    let project = nearest_project(root, directory);
    let start = root.join(project.unwrap_or(directory));
    let active = std::env::var_os("VIRTUAL_ENV").filter(|_| project.is_none());
    let nearest = start.ancestors().map(|above| above.join(".venv"));
    let prefixes = active
        .map(PathBuf::from)
        .into_iter()
        .chain(nearest.take(if project.is_some() { 1 } else { usize::MAX }));
    prefixes
        .map(|prefix| prefix.join("bin/python"))
        .find(|python| python.is_file())
}

/// The options with the environment that `uv run` uses here, unless a lock decides.
fn with_own_venv(options: &EnvironmentOptions, root: &Path) -> EnvironmentOptions {
    let mut own = options.clone();
    let directory = &options.working_directory;
    own.code.interpreter = python_without_lock(root, directory);
    let python = own
        .code
        .interpreter
        .clone()
        .filter(|_| !is_locked(root, directory));
    own.code.active = python.and_then(|python| Active::of(python, root, true));
    own
}

fn warn_of_variables(found: &mut Found, options: &EnvironmentOptions) {
    let unsent = VARIABLES.split(' ').filter(|name| {
        std::env::var_os(name).is_some() && !options.job_variables.iter().any(|sent| sent == name)
    });
    found.warnings.extend(unsent.map(|name| {
        format!("the job does not get your shell's {name}: pass it with --env {name}")
    }));
}

/// The command, after the words of its script's shebang if it starts with a script of the code.
fn with_interpreter(options: &EnvironmentOptions, root: &Path) -> Vec<String> {
    let command = &options.code.command;
    let shebang = || {
        let program = command.first().filter(|word| word.contains('/'))?;
        let path = joined(&options.working_directory, program).ok()?; // It is outside the code.
        let text = formats::text::read(&root.join(path)).ok()?; // It is not a script.
        shlex::split(text.lines().next()?.strip_prefix("#!")?)
    };
    [shebang().unwrap_or_default(), command.clone()].concat()
}

/// The script that `uv run` starts, if it declares its own dependencies.
fn inline_script(
    options: &EnvironmentOptions,
    root: &Path,
    given: &[(&str, &str)],
    target: &str,
) -> Option<Script> {
    let is_given = |names: &[&str]| given.iter().any(|(name, _)| names.contains(name));
    let is_script = target.ends_with(".py") || is_given(&["--script", "-s"]);
    if !is_script || is_given(&["--module", "-m"]) {
        return None;
    }
    let directories = given.iter().filter(|(name, _)| *name == "--directory");
    let mut parts = directories.map(|(_, value)| *value).chain([target]);
    let start = options.working_directory.clone();
    let path = parts.try_fold(start, |path, part| joined(&path, part));
    Script::read(root, path.ok()?) // It is outside the code.
}

/// Says so if the user's choice of packages takes the place of what the command's `uv run` would install.
pub(super) fn warn_of_replaced_project(found: &mut Found, options: &EnvironmentOptions) {
    let Some((given, target)) = parse(&options.code.command) else {
        return;
    };
    let is_unlocked = |spec: &EnvironmentSpecV1| spec.kind != EnvironmentKind::UvLock;
    let root = options.root.as_deref();
    if let Some(script) = root.and_then(|root| inline_script(options, root, &given, target)) {
        found.warnings.push(format!(
            "`uv run` gives {} its inline dependencies, not the packages that you chose: start it with `python` to use those",
            script.path
        ));
    } else if found.spec.as_ref().is_some_and(is_unlocked) {
        let warning = "`uv run` gets the packages that --env-file or --env-mode chose, not those of its lock, --extra, --group or --package";
        found.warnings.push(warning.to_owned());
    }
}

/// The Python file that the command names, from the root of the code.
fn script_of(options: &EnvironmentOptions) -> Option<String> {
    let script = options
        .code
        .command
        .iter()
        .find(|word| word.ends_with(".py"))?;
    joined(&options.working_directory, script).ok() // It is outside the code.
}

/// Names what only the checkout's `.venv` has: that of the script's project if there is one, else that of the chosen lock.
/// `of_uv` has the options of the command's `uv run`, and whether that synchronizes the `.venv`.
fn warn_of_venv(
    found: &mut Found,
    root: &Path,
    of_uv: Option<(&[(&str, &str)], bool)>,
    script: Option<&str>,
) {
    let (given, is_synced) = of_uv.unwrap_or_default();
    let Some(spec) = found
        .spec
        .as_ref()
        .filter(|spec| spec.kind == EnvironmentKind::UvLock)
    else {
        return;
    };
    let chosen = spec.requirements.first().map_or("", |file| parent(file));
    let of_script = script.and_then(|script| nearest_project(root, parent(script)));
    let directory = of_script
        .filter(|other| lock_of(root, other) != lock_of(root, chosen))
        .unwrap_or(chosen);
    let is_selecting = |name: &str| {
        [
            "--extra",
            "--group",
            "--package",
            "--no-group",
            "--no-default-groups",
        ]
        .contains(&name)
            || name.starts_with("--all-")
    };
    let given = given.iter().filter(|(name, _)| is_selecting(name));
    let mut selection: Vec<_> = given
        .map(|(name, value)| {
            if value.is_empty() {
                (*name).to_owned()
            } else {
                format!("{name}={value}")
            }
        })
        .collect();
    if selection.is_empty() && directory == chosen {
        selection.extend(spec.extras.iter().map(|name| format!("--extra={name}")));
        selection.extend(spec.groups.iter().map(|name| format!("--group={name}")));
    }
    let mut names = only_in_venv(root, directory, &selection, is_synced);
    names.truncate(5);
    if !names.is_empty() {
        found.warnings.push(format!(
            "your .venv has packages or versions that the job does not get, such as {}: if it needs them, lock them, and select them with uv's --extra or --group, or with --env-extra",
            names.join(", ")
        ));
    }
}

/// The directory of the project that uv would use.
fn nearest_project<'a>(root: &Path, directory: &'a str) -> Option<&'a str> {
    upwards(directory).find(|above| root.join(below(above, PROJECT)).is_file())
}

/// The options of `uv run` or `uv sync`, with their values, and what it runs. It may follow a wrapper such as `env`.
/// `None` for any other command.
fn parse(words: &[String]) -> Option<(Vec<(&str, &str)>, &str)> {
    let mut words = words.iter().map(String::as_str);
    words.find(|word| word.rsplit('/').next() == Some("uv"))?;
    let (mut found, mut has_verb, mut target) = (Vec::new(), false, "");
    while let Some(word) = words.next() {
        if !has_verb && ["run", "sync"].contains(&word) {
            has_verb = true;
            continue;
        }
        if !word.starts_with('-') || word == "--" {
            target = match word {
                "--" => words.next().unwrap_or_default(),
                _ => word,
            };
            break;
        }
        let (name, attached) = word
            .split_once('=')
            .map_or((word, None), |(name, value)| (name, Some(value)));
        let takes_value =
            APPLIED.contains(&name) || WITH_VALUE.split(' ').any(|listed| listed == name);
        let value = attached.or_else(|| takes_value.then(|| words.next())?);
        found.push((name, value.unwrap_or_default()));
    }
    has_verb.then_some((found, target))
}

/// The options with the project, extras and groups that `uv run` names.
fn apply(
    options: &EnvironmentOptions,
    root: &Path,
    applied: &[(&str, &str)],
) -> Result<EnvironmentOptions, Error> {
    let values = |wanted: &'static str| {
        let named = applied.iter().filter(move |(name, _)| *name == wanted);
        named.map(|(_, value)| *value)
    };
    let mut own = options.clone();
    // uv changes the directory first.
    for path in values("--directory").chain(values("--project")) {
        own.working_directory = joined(&own.working_directory, path)?;
    }
    // Without a project there, uv takes that of the script.
    let script = script_of(&own);
    let directory = nearest_project(root, &own.working_directory)
        .or_else(|| nearest_project(root, parent(script.as_ref()?)))
        .map(str::to_owned);
    let project = (directory.as_ref())
        .and_then(|directory| formats::text::read(&root.join(below(directory, PROJECT))).ok()); // Reported by `detect`.
    // uv ignores a requirements file that is nearer than the project.
    let locked = directory.filter(|directory| lock_of(root, directory).is_some());
    if let Some(locked) = &locked {
        own.working_directory.clone_from(locked);
    }
    let project = project.unwrap_or_default();
    let (all_extras, all_groups) = extras::names(&project);

    let chosen = |one, all, names: &[String]| match values(all).next() {
        Some(_) => names.to_vec(),
        None => values(one)
            .flat_map(|list| list.split(','))
            .map(str::to_owned)
            .collect(),
    };
    let as_group = |name: String| match all_extras.contains(&extras::normalized(&name)) {
        true => format!("{}{name}", extras::GROUP_PREFIX),
        false => name,
    };
    own.extras = chosen("--extra", "--all-extras", &all_extras);
    own.extras
        .retain(|name| values("--no-extra").all(|excluded| extras::normalized(excluded) != *name));
    let groups = chosen("--group", "--all-groups", &all_groups);
    let is_given = |option| values(option).next().is_some();
    let is_excluded = |name: &String| {
        let is_default = default_groups(&project).contains(name)
            && !groups
                .iter()
                .any(|chosen| extras::normalized(chosen) == *name);
        values("--no-group").any(|excluded| extras::normalized(excluded) == *name)
            || (name == "dev" && is_given("--no-dev"))
            || (is_default && is_given("--no-default-groups"))
    };
    let excluded: Vec<_> = all_groups.iter().filter(|name| is_excluded(name)).collect();
    let groups = groups
        .iter()
        .filter(|name| !excluded.contains(&&extras::normalized(name)));
    own.extras.extend(groups.cloned().map(as_group));
    let excluded = excluded.iter().filter(|_| locked.is_some());
    own.extras
        .extend(excluded.map(|name| format!("{}{name}", extras::NO_GROUP_PREFIX)));
    Ok(own)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{UV_LOCK, options, write};
    use super::*;

    const PROJECT_TEXT: &str = "[project]\nname = 'own'\n[project.optional-dependencies]\ncpu = []\ndev = []\n[dependency-groups]\ndev = []\nlint = []\n";

    fn submit(line: &str) -> Found {
        let root = tempfile::tempdir().unwrap();
        for directory in ["", "baseline/"] {
            write(root.path(), &format!("{directory}uv.lock"), UV_LOCK);
            write(
                root.path(),
                &format!("{directory}pyproject.toml"),
                PROJECT_TEXT,
            );
        }
        write(root.path(), "old/requirements.txt", "six==1.12.0\n");
        let mut options = options(root.path(), "");
        options.code.command = shlex::split(line).unwrap();
        super::super::find(&options).unwrap()
    }

    #[test]
    fn options_of_uv_run_choose_the_project_its_extras_and_its_groups() {
        for (line, lock, extras, groups) in [
            ("uv run train.py --extra cpu", "uv.lock", "", ""),
            (
                "uv run --with six --extra=cpu --group dev train.py",
                "uv.lock",
                "cpu",
                "dev",
            ),
            (
                "uv run -q --link-mode copy -f wheels --frozen --extra cpu -m train",
                "uv.lock",
                "cpu",
                "",
            ),
            ("env A=1 uv run --extra cpu x.py", "uv.lock", "cpu", ""),
            (
                "uv run --all-extras --no-extra CPU x.py",
                "uv.lock",
                "dev",
                "",
            ),
            ("uv run --directory old x.py", "uv.lock", "", ""),
            (
                "uv run --all-extras --all-groups train.py",
                "uv.lock",
                "cpu,dev",
                "dev,lint",
            ),
            (
                "uv --directory baseline run train.py",
                "baseline/uv.lock",
                "",
                "",
            ),
            (
                "uv run --project ./baseline/ --extra dev x.py",
                "baseline/uv.lock",
                "dev",
                "",
            ),
        ] {
            let found = submit(line);
            let spec = found.spec.unwrap();
            let got = (
                &*spec.requirements[0],
                &*spec.extras.join(","),
                &*spec.groups.join(","),
            );
            assert_eq!(got, (lock, extras, groups), "{line}");
            assert_eq!(found.warnings, Vec::<String>::new(), "{line}");
        }
    }

    #[test]
    fn groups_without_a_lock_are_reported_only_to_uv_run() {
        let root = tempfile::tempdir().unwrap();
        let groups = "[dependency-groups]\ndev = ['ruff']";
        for (line, rest, warnings) in [
            ("uv run x.py", groups, 1),
            ("python x.py", groups, 0),
            ("uv run x.py", "", 0),
        ] {
            let project = format!("[project]\nname = 'own'\ndependencies = ['six']\n{rest}");
            write(root.path(), PROJECT, &project);
            let mut options = options(root.path(), "");
            options.code.command = shlex::split(line).unwrap();
            let found = super::super::find(&options).unwrap();
            assert_eq!(found.warnings.len(), warnings, "{line}");
        }
    }

    #[test]
    fn a_file_that_replaces_the_lock_of_uv_run_is_reported() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        write(&root, "uv.lock", UV_LOCK);
        write(&root, PROJECT, PROJECT_TEXT);
        for (file, warnings) in [(PROJECT, 1), ("uv.lock", 0)] {
            let mut options = options(&root, "");
            options.file = Some(root.join(file));
            options.code.command = shlex::split("uv run --extra cpu x.py").unwrap();
            let found = super::super::find(&options).unwrap();
            assert_eq!(found.warnings.len(), warnings, "{:?}", found.warnings);
        }
    }

    #[test]
    fn packages_that_an_option_cannot_leave_out_are_reported() {
        let warnings = submit("uv run -p 3.9 --only-dev train.py").warnings;
        assert!(
            warnings.concat().contains("uv's --only-dev leaves out"),
            "{warnings:?}"
        );
    }
}
