//! Commands that use `uv run`. In a job, uv uses the environment that the node built and installs nothing, so the
//! options that choose packages must take effect at submission.

use std::path::Path;

use types::{EnvironmentKind, EnvironmentSpecV1};

use super::detect::{below, detect, upwards};
use super::requirements::joined;
use super::workspace::{LOCK, PROJECT, lock_of};
use super::{EnvironmentOptions, Found, extras};
use crate::error::Error;

const APPLIED: [&str; 4] = ["--extra", "--group", "--project", "--directory"];
const APPLIED_FLAGS: [&str; 2] = ["--all-extras", "--all-groups"];
/// Options that leave the choice of packages as it is. Every option that is neither here nor applied is reported.
const HARMLESS: &str = "--with -w --with-editable --with-requirements --env-file --index --default-index --index-url -i \
    --extra-index-url --find-links -f --index-strategy --keyring-provider --config-file --cache-dir --color --link-mode \
    --allow-insecure-host --refresh-package --reinstall-package";
const HARMLESS_FLAGS: &str = "--module -m --script -s --gui-script --no-env-file --active --no-sync --locked --frozen --exact \
    --inexact --no-index --reinstall --refresh --compile-bytecode --no-cache -n --offline --quiet -q -qq --verbose -v -vv -vvv \
    --no-progress --no-config --native-tls --system-certs --no-python-downloads --preview --help -h";
/// Reported options whose value must not be mistaken for the program.
const UNSUPPORTED: &str = "--package --only-group --no-group --no-extra --python -p --python-platform --upgrade-package -P \
    --upgrade-group --resolution --prerelease --prerelease-package --fork-strategy --exclude-newer --exclude-newer-package \
    --no-sources-package --no-editable-package --config-setting -C --config-settings-package --no-build-isolation-package \
    --no-build-package --no-binary-package --no-install-package";
/// uv's variables that choose packages or a project.
const VARIABLES: &str = "UV_NO_DEV UV_DEV UV_NO_GROUP UV_NO_DEFAULT_GROUPS UV_PROJECT UV_WORKING_DIR UV_WORKING_DIRECTORY \
    UV_NO_PROJECT UV_NO_SOURCES UV_PYTHON";
const REMEDY: &str = "choose the packages with --env-file and --env-extra";

/// Finds the packages as the command's `uv run` would, and warns about what it cannot follow.
pub(super) fn find(options: &EnvironmentOptions, root: &Path) -> Result<Found, Error> {
    if options.file.is_some() || !options.extras.is_empty() {
        return detect(options, root);
    }
    let command = &options.code.command;
    let uses_uv = package_options(command).is_some();
    let (mut ignored, applied): (Vec<_>, Vec<_>) = package_options(command)
        .into_iter()
        .flatten()
        .partition(|(name, _)| !APPLIED.contains(name) && !APPLIED_FLAGS.contains(name));
    let mut failure = String::new();
    let mut found = match apply(options, root, &applied).and_then(|own| detect(&own, root)) {
        Ok(found) => found,
        Err(error) if applied.is_empty() => return Err(error),
        Err(error) => {
            failure = format!(" ({error})");
            ignored.extend(applied);
            detect(options, root)?
        }
    };

    let mut ignored: Vec<String> = (ignored.iter())
        .map(|(name, value)| format!("{name} {value}").trim().to_owned())
        .collect();
    ignored.extend(in_shell_code(command, root, &options.working_directory));
    if uses_uv {
        ignored.extend(variables_in_use(command));
        let is_unlocked = |spec: &EnvironmentSpecV1| spec.kind != EnvironmentKind::UvLock;
        if found.spec.as_ref().is_some_and(is_unlocked)
            && nearest_project(root, &options.working_directory).is_some()
        {
            let warning =
                "without a uv.lock, the job lacks uv's default groups and settings: run `uv lock`";
            found.warnings.push(warning.to_owned());
        }
    }
    if !ignored.is_empty() && found.spec.is_some() {
        let ignored = ignored.join(", ");
        let warning =
            format!("uv installs nothing in a job, and ignores {ignored}{failure}: {REMEDY}");
        found.warnings.push(warning);
    }
    Ok(found)
}

/// Those of [`VARIABLES`] that the shell or the command sets.
fn variables_in_use(command: &[String]) -> impl Iterator<Item = String> {
    let is_set = |name: &&str| {
        let assigns = |word: &String| word.split_once('=').is_some_and(|(left, _)| left == *name);
        std::env::var_os(name).is_some() || command.iter().any(assigns)
    };
    VARIABLES.split(' ').filter(is_set).map(str::to_owned)
}

/// The directory of the project that uv would use.
fn nearest_project<'a>(root: &Path, directory: &'a str) -> Option<&'a str> {
    upwards(directory).find(|above| root.join(below(above, PROJECT)).is_file())
}

/// The options of `uv run` or `uv sync` that may choose packages, with their values. It may follow a wrapper such as `env`.
/// `None` for any other command.
fn package_options(words: &[String]) -> Option<Vec<(&str, &str)>> {
    let mut words = words.iter().map(String::as_str);
    words.find(|word| word.rsplit('/').next() == Some("uv"))?;
    let (mut found, mut has_verb) = (Vec::new(), false);
    while let Some(word) = words.next() {
        if !has_verb && ["run", "sync"].contains(&word) {
            has_verb = true;
            continue;
        }
        if !word.starts_with('-') || word == "--" {
            break;
        }
        let (name, attached) = word
            .split_once('=')
            .map_or((word, None), |(name, value)| (name, Some(value)));
        let is_in = |list: &str| list.split(' ').any(|listed| listed == name);
        let takes_value = APPLIED.contains(&name) || is_in(HARMLESS) || is_in(UNSUPPORTED);
        let value = attached.or_else(|| takes_value.then(|| words.next())?);
        if !is_in(HARMLESS) && !is_in(HARMLESS_FLAGS) {
            found.push((name, value.unwrap_or_default()));
        }
    }
    has_verb.then_some(found)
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
    let directory = nearest_project(root, &own.working_directory).map(str::to_owned);
    let project = (directory.as_ref())
        .and_then(|directory| formats::text::read(&root.join(below(directory, PROJECT))).ok()); // Reported by `detect`.
    // uv ignores a requirements file that is nearer than the project.
    if package_options(&options.code.command).is_some()
        && let Some(locked) = directory.filter(|directory| lock_of(root, directory).is_some())
    {
        own.working_directory = locked;
    }
    let (all_extras, all_groups) = extras::names(&project.unwrap_or_default());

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
    let groups = chosen("--group", "--all-groups", &all_groups);
    own.extras.extend(groups.into_iter().map(as_group));
    Ok(own)
}

/// What uv is told in `sh -c` code or in a shell script. It is not applied, because it may depend on conditions and variables.
fn in_shell_code(command: &[String], root: &Path, directory: &str) -> Vec<String> {
    let code = command.iter().filter_map(|word| {
        let is_script = [".sh", ".bash", ".sbatch", ".slurm"]
            .iter()
            .any(|end| word.ends_with(end));
        let script = is_script.then(|| formats::text::read(&root.join(directory).join(word)).ok()); // Not a file.
        script
            .flatten()
            .or_else(|| word.contains(' ').then(|| word.clone()))
    });
    let code = code.collect::<Vec<_>>().join("\n").replace("\\\n", " ");
    let (mut found, mut other_project) = (Vec::new(), None);
    for statement in code.split(['\n', ';', '&', '|']) {
        let words = shlex::split(statement).unwrap_or_default();
        if let [verb, path] = &words[..]
            && verb == "cd"
        {
            let is_other = path != "." && root.join(directory).join(path).join(LOCK).is_file();
            other_project = is_other.then(|| format!("the project in {path}"));
        }
        if let Some(options) = package_options(&words) {
            let options = options.into_iter();
            found.extend(options.map(|(name, value)| format!("{name} {value}").trim().to_owned()));
            found.extend(other_project.take());
        }
    }
    found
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
        write(
            root.path(),
            "job.sh",
            "# uv run --extra dev\nexec uv run \\\n  --extra cpu train.py\n",
        );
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
    fn a_project_without_a_lock_is_reported_only_to_uv_run() {
        let root = tempfile::tempdir().unwrap();
        write(
            root.path(),
            PROJECT,
            "[project]\nname = 'own'\ndependencies = ['six']\n",
        );
        for (line, warnings) in [("uv run x.py", 1), ("python x.py", 0)] {
            let mut options = options(root.path(), "");
            options.code.command = shlex::split(line).unwrap();
            let found = super::super::find(&options).unwrap();
            assert_eq!(found.warnings.len(), warnings, "{line}");
        }
    }

    #[test]
    fn what_cannot_be_applied_is_reported() {
        for (line, ignored) in [
            ("uv run -p 3.9 train.py", "ignores -p 3.9:"),
            ("uv run -p3.9 --no-dev train.py", "ignores -p3.9, --no-dev:"),
            ("uv run --resolution lowest x.py", "--resolution lowest:"),
            ("uv run --unknown 1 --extra cpu x.py", "ignores --unknown:"),
            ("env UV_NO_DEV=1 uv run x.py", "ignores UV_NO_DEV:"),
            ("uv run --extra gpu train.py", "no extra or group \"gpu\""),
            (
                "sh -c 'cd baseline && uv run train.py'",
                "ignores the project in baseline:",
            ),
            (
                "sh -c 'uv sync --group lint; python train.py'",
                "ignores --group lint:",
            ),
            ("bash job.sh", "ignores --extra cpu:"),
        ] {
            let warnings = submit(line).warnings.join("\n");
            assert!(warnings.contains(ignored), "{line}: {warnings}");
        }
    }
}
