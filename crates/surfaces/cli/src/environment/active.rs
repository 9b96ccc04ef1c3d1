//! The environment in which the user runs the code, and what it adds to the project's own list of packages.

mod builds;
mod conda_file;
mod conda_pins;
mod locked;
mod named;
mod unchosen;
mod warnings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use formats::installed_package::CHECKSUMS;
use types::{EnvironmentFile, EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, python_fits};

pub(super) use self::builds::is_other_build;
pub(crate) use self::locked::managed_python;
use self::named::named_environments;
pub(crate) use self::named::uncertain_warning;
pub(super) use self::unchosen::unchosen_warning;
pub(crate) use self::warnings::{
    activation_warning, inactive_warning, outside_warning, second_python_warning,
};
use super::declared::{fits, only_constrained, requirements_of, split_requirement};
use super::describe::UNLOCKED_POETRY;
use super::imports::{Code, Needs};
use super::live::{self, Installed, Live};
use super::local::Local;
use super::shell::{
    before_bin, has_uv, makes_environment, prefers_existing, shell_code, shell_words, starts_of,
};
use super::{EnvironmentOptions, Found, uv_run};

/// The list of the active environment's packages, beside the project's own.
const ACTIVE_LIST: &str = "muster-active.txt";

/// A virtual or conda environment.
#[derive(Clone, Debug)]
pub(crate) struct Active {
    pub(super) python: PathBuf,
    /// It is inside the checkout, so it was made for this code.
    is_own: bool,
    /// The command, or a shell script that it names, starts Python.
    pub(super) is_started: bool,
    /// Poetry or Pipenv starts the whole command in it.
    is_managed: bool,
    /// Its path from the root of the code, if the command or its script names it.
    pub(crate) link: Option<String>,
}

impl Active {
    /// The one that the command names, or else the shell's. uv chooses its own for a locked project, and where it starts the command.
    pub(crate) fn find(root: &Path, working_directory: &str, command: &[String]) -> Option<Self> {
        let code = shell_code(&root.join(working_directory), command);
        let runs_uv = has_uv(&code, "run");
        let starts = starts_of(&code, working_directory);
        let is_locked = || starts.iter().any(|start| uv_run::is_locked(root, start));
        let names_environment = || {
            let mut places = shell_words(&code).filter_map(before_bin);
            places.any(|place| !["", "/usr"].contains(&place))
        };
        let named = named_environments(&code, root, working_directory);
        let uses_new = makes_environment(&code)
            && (runs_uv || names_environment())
            && (named.is_empty() || !prefers_existing(&code));
        if uses_new || uv_run::starts(command) || runs_uv && is_locked() {
            return None;
        }

        let is_started = code.contains("python") || code.contains(".py");
        if let Some(path) = named.into_iter().next() {
            return Some(Self {
                python: root.join(&path).join("bin/python"),
                is_own: true,
                is_started,
                is_managed: false,
                link: Some(path),
            });
        }
        let mut starts = starts.iter().filter(|_| runs_uv);
        if let Some(python) = starts.find_map(|start| uv_run::python_without_lock(root, start)) {
            return Self::of(python, root, true);
        }
        Self::of(shells_python()?, root, is_started)
    }

    /// The environment that has this interpreter, if any.
    pub(super) fn of(python: PathBuf, root: &Path, is_started: bool) -> Option<Self> {
        let prefix = python.parent()?.parent()?;
        let is_own = prefix
            .canonicalize()
            .is_ok_and(|prefix| prefix.starts_with(root));
        is_environment(prefix).then_some(Self {
            python,
            is_own,
            is_started,
            is_managed: false,
            link: None,
        })
    }

    /// That of a leading `poetry run` or `pipenv run`.
    pub(crate) fn managed(python: PathBuf, root: &Path) -> Option<Self> {
        Some(Self {
            is_managed: true,
            ..Self::of(python, root, true)?
        })
    }
}

/// The Python that runs the code here.
pub(crate) fn own_python(active: Option<&Active>) -> Option<PathBuf> {
    active
        .map(|active| active.python.clone())
        .or_else(shells_python)
}

/// The first Python on the shell's `PATH`.
fn shells_python() -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH")?)
        .flat_map(|place| ["python3", "python"].map(|name| place.join(name)))
        .find(|path| path.is_file())
}

fn is_environment(prefix: &Path) -> bool {
    ["pyvenv.cfg", "conda-meta"]
        .iter()
        .any(|name| prefix.join(name).exists())
}

/// The version of Python that runs the code here, such as `3.11`.
pub(super) fn minor_version(options: &EnvironmentOptions) -> Option<String> {
    let named = options
        .code
        .active
        .as_ref()
        .filter(|active| active.link.is_some());
    let named = named.and_then(|active| live::version_of(active.python.to_str()?));
    named.or_else(options.active_python)
}

/// Adds the versions and further packages of the active environment to the declared ones, if it has what the code imports.
///
/// A version that the project's files rule out is taken only from an environment inside the checkout. If the node cannot build the
/// combination, it tries that without unused packages, then the files alone, and then the environment alone.
pub(super) fn complete(mut declared: Found, root: &Path, code: &Code) -> Found {
    let (Some(active), Some(spec)) = (&code.active, &mut declared.spec) else {
        return declared;
    };
    let needs = code.needs(root);
    let live = match live::needed(&needs, code) {
        Ok(live) => live,
        Err(why) => {
            declared.summary += &format!(", without your environment: {why}");
            return declared;
        }
    };
    let own = match live::describe_needed(&live, root) {
        Ok(own) => own,
        // A local package cannot be read, and the files may name it.
        Err(error) => {
            let warning = format!("the job does not get the packages of your environment: {error}");
            declared.warnings.push(warning);
            return declared;
        }
    };
    keep_editable(spec, &live, root);
    if spec.kind == EnvironmentKind::Conda {
        return conda_file::choose(declared, own, (active, &live));
    }
    locked::add_installed(&mut declared, &live, root);
    choose(declared, own, (active, &live), (root, &needs))
}

/// Decides between the declared packages, those of the environment, and their combination.
fn choose(
    mut declared: Found,
    mut own: Found,
    (active, live): (&Active, &Live),
    (root, needs): (&Path, &Needs),
) -> Found {
    let Some(spec) = &declared.spec else {
        return declared;
    };
    let requirements = binding_requirements(spec, live);
    let conflicts = conflicts(live, needs, &requirements);
    let mut imported = left_out(live, needs, &requirements);
    let is_open = [EnvironmentKind::Requirements, EnvironmentKind::Project].contains(&spec.kind)
        && !declared.summary.contains("with hashes")
        || (spec.requirements.iter()).any(|path| path.ends_with(UNLOCKED_POETRY));
    let has_its_python = has_python(live, &spec.python);
    let files = String::from_iter(declared.summary.split(',').take(1));

    let is_absent = |name: &&String| {
        let provides =
            |package: &Installed| package.name == **name || is_other_build(&package.name, name);
        !live.packages.iter().any(provides)
    };
    let absent = Vec::from_iter(requirements.keys().filter(is_absent).filter(|_| is_open));

    let used = live::describe_used(live, root, |name| requirements.contains_key(name));

    // The files are no fallback here: the index may have an unrelated package of that name.
    let copies = own_copies(live, root, spec, &requirements);
    if !copies.is_empty() {
        own.summary += &format!(
            ", because {files} lacks your copy of {}",
            api::abridged(&copies)
        );
        return with_names(own.clone(), absent.into_iter())
            .or_else(own)
            .or_else(used);
    }
    if !is_open && !imported.is_empty() {
        own.summary += &format!(", because {files} lacks {}", api::abridged(&imported));
        return own.or_else(used).or_else(declared);
    }
    if active.is_own && is_open && (!conflicts.is_empty() || !has_its_python) {
        own.summary += &format!(", because they differ from {files}");
        let mut completed = with_names(own.clone(), absent.iter().copied());
        if !absent.is_empty() {
            completed.summary +=
                &format!("; its {} other packages come in any version", absent.len());
        }
        return completed.or_else(own).or_else(used).or_else(declared);
    }
    imported.retain(|name| conflicts.iter().all(|package| package.name != *name));
    let python = (!has_its_python).then_some(live.python.as_str());
    // The `.venv` beside a `uv.lock` has a warning of its own.
    let is_closed = !(is_open || active.is_own && spec.kind == EnvironmentKind::UvLock);
    let unlocked = warnings::unlocked_warning(live, &requirements, &files).filter(|_| is_closed);
    let different = difference_warning(&conflicts, python, &files);
    declared
        .warnings
        .extend(unlocked.into_iter().chain(different));
    if !is_open || !has_its_python {
        return with_names(declared, imported.iter().filter(|_| is_open))
            .or_else(own)
            .or_else(used);
    }
    (declared.warnings).extend(warnings::added_warning(live, needs, &absent, &files));
    declared.summary += &lacking_note(&absent);
    // The list of the environment leaves out pip.
    let has_all = absent.is_empty() && !requirements.contains_key("pip");
    let combine = |own| combination(&declared, own, &conflicts, has_all);
    let named = live::describe_named(live, root, |name| requirements.contains_key(name));
    combine(&own)
        .or_else(combine(&used))
        .or_else(combination(&declared, &named, &conflicts, false))
        .or_else(with_names(declared, imported.iter()))
        .or_else(own)
        .or_else(used)
}

/// A package that only the job has can change what another one does.
fn lacking_note(absent: &[&String]) -> String {
    let names = absent.iter().copied().filter(|name| *name != "pip");
    match api::abridged(&Vec::from_iter(names.cloned())) {
        names if names.is_empty() => names,
        names => format!(" (you lack {names})"),
    }
}

fn has_python(live: &Live, wanted: &str) -> bool {
    (0..=40).any(|patch| python_fits(wanted, &format!("{}.{patch}", live.python)) != Some(false))
}

/// What the files ask for. A constraint counts only if it rules out an installed version.
fn binding_requirements(spec: &EnvironmentSpecV1, live: &Live) -> BTreeMap<String, String> {
    let mut requirements = requirements_of(spec, &live.python);
    for name in only_constrained(spec, &live.python) {
        let installed = live.packages.iter().find(|package| package.name == name);
        if installed.is_none_or(|package| fits(&requirements[&name], &package.version)) {
            requirements.remove(&name);
        }
    }
    requirements
}

/// `has_all`: the environment has every declared package.
fn combination(declared: &Found, own: &Found, conflicts: &[&Installed], has_all: bool) -> Found {
    let specs = declared.spec.as_ref().zip(own.spec.as_ref());
    let others = Vec::from_iter(conflicts.iter().map(|package| package.name.clone()));
    let exceptions = match others.is_empty() {
        true => String::new(),
        false => format!(" (not your {})", api::abridged(&others)),
    };
    Found {
        spec: specs.map(|(declared, own)| {
            match has_all && conflicts.is_empty() && is_plain_list(declared) {
                // Projects that share an environment then share its build too.
                true => own.clone(),
                false => combined(declared, own, conflicts),
            }
        }),
        summary: format!(
            "{}, with the versions and further packages of your environment where they fit{exceptions}",
            declared.summary
        ),
        warnings: [declared.warnings.clone(), own.warnings.clone()].concat(),
        libraries: own.libraries.clone(),
    }
}

/// The installed packages that the requirements rule out, by their version or by naming another build. Imported ones come first, since a warning names only a few.
fn conflicts<'a>(
    live: &'a Live,
    needs: &Needs,
    requirements: &BTreeMap<String, String>,
) -> Vec<&'a Installed> {
    let is_absent = |name: &&String| live.packages.iter().all(|package| package.name != **name);
    let absent = Vec::from_iter(requirements.keys().filter(is_absent));
    let conflicts = live
        .packages
        .iter()
        .filter(|package| match requirements.get(&package.name) {
            Some(wanted) => !fits(wanted, &package.version),
            None => absent
                .iter()
                .any(|name| is_other_build(&package.name, name)),
        });
    let mut conflicts: Vec<_> = conflicts.collect();
    conflicts.sort_by_key(|package| (!needs.all.contains(&package.name), package.name.len()));
    conflicts
}

fn difference_warning(
    conflicts: &[&Installed],
    python: Option<&str>,
    files: &str,
) -> Option<String> {
    let used = conflicts
        .iter()
        .filter(|package| package.used)
        .map(|package| format!("{} {}", package.name, package.version));
    let differences = Vec::from_iter(used.chain(python.map(|version| format!("Python {version}"))));
    let names = api::abridged(&differences);
    (!names.is_empty()).then(|| format!("your environment has {names}, but the job gets what {files} asks for, if that can be installed; --env-mode live uses yours"))
}

/// The packages from an index that the script cannot start without, and that the files do not name.
fn left_out(live: &Live, needs: &Needs, requirements: &BTreeMap<String, String>) -> Vec<String> {
    let is_imported = |package: &&Installed| {
        package
            .modules
            .iter()
            .any(|module| needs.unsearched.contains(module))
    };
    let imported = live
        .packages
        .iter()
        .filter(is_imported)
        .filter(|package| package.is_from_index());
    imported
        .map(|package| package.name.clone())
        .filter(|name| !requirements.contains_key(name))
        .collect()
}

/// The packages in use that the files would take from an index, and that the environment has from their source.
fn own_copies(
    live: &Live,
    root: &Path,
    spec: &EnvironmentSpecV1,
    requirements: &BTreeMap<String, String>,
) -> Vec<String> {
    let is_copy = |package: &&Installed| {
        let is_outside =
            || (package.directory()).is_some_and(|place| !Path::new(&place).starts_with(root));
        let is_replaced = match spec.kind {
            EnvironmentKind::Requirements => package.is_from_source(),
            // That lock is compared elsewhere.
            EnvironmentKind::UvLock => false,
            // These name the packages inside the code too.
            _ => is_outside(),
        };
        let wanted = requirements.get(&package.name);
        package.used && is_replaced && wanted.is_some_and(|wanted| !wanted.starts_with('@'))
    };
    let copies = live.packages.iter().filter(is_copy);
    Vec::from_iter(copies.map(|package| package.name.clone()))
}

/// Makes the local requirements editable that are so in the environment. A copy would not find the files beside its source.
fn keep_editable(spec: &mut EnvironmentSpecV1, live: &Live, root: &Path) {
    let editable = live.packages.iter().filter(|package| package.is_editable());
    let places = Vec::from_iter(editable.filter_map(Installed::directory).map(PathBuf::from));
    let lists = [EnvironmentSpec::LOCAL, EnvironmentSpec::EDITABLE];
    for file in (spec.files.iter_mut()).filter(|file| lists.contains(&file.path.as_str())) {
        let line = |line: &str| match Local::parse(line) {
            Some(mut local) if places.contains(&root.join(&local.path)) => {
                local.is_editable = true;
                local.path = local.path.trim_start_matches("./").to_owned();
                local.line()
            }
            Some(_) | None => format!("{line}\n"),
        };
        let lines = String::from_iter(String::from_utf8_lossy(&file.content).lines().map(line));
        file.content = lines.into();
    }
}

/// Whether it names only packages of the usual index, without extras.
fn is_plain_list(spec: &EnvironmentSpecV1) -> bool {
    let is_plain = |line: &str| {
        line.trim().is_empty()
            || line.starts_with('#')
            || split_requirement(line).is_some() && !line.contains('[')
    };
    spec.kind == EnvironmentKind::Requirements
        && spec.files.iter().all(|file| {
            !file.path.contains("muster-")
                && String::from_utf8_lossy(&file.content).lines().all(is_plain)
        })
}

fn add_list(spec: &mut EnvironmentSpecV1, lines: String) {
    // uv warns of an empty list.
    if lines.is_empty() {
        return;
    }
    spec.files.push(EnvironmentFile {
        path: ACTIVE_LIST.to_owned(),
        content: lines.into(),
    });
    spec.requirements.push(ACTIVE_LIST.to_owned());
}

/// Adds packages in whatever version fits.
fn with_names<'a>(mut found: Found, names: impl Iterator<Item = &'a String>) -> Found {
    let lines: String = names.flat_map(|name| [name, "\n"]).collect();
    if let Some(spec) = found.spec.as_mut() {
        add_list(spec, lines);
    }
    found
}

fn combined(
    declared: &EnvironmentSpecV1,
    own: &EnvironmentSpecV1,
    conflicts: &[&Installed],
) -> EnvironmentSpecV1 {
    let mut spec = declared.clone();
    let has_project = [EnvironmentSpec::LOCAL, EnvironmentSpec::EDITABLE]
        .iter()
        .any(|name| declared.files.iter().any(|file| file.path == *name));
    for file in &own.files {
        if file.path == live::LIST {
            let is_ruled_out = |line: &&str| {
                split_requirement(line)
                    .is_some_and(|(name, _)| conflicts.iter().any(|package| package.name == name))
            };
            let text = String::from_utf8_lossy(&file.content);
            let mut constrained = only_constrained(declared, &own.python);
            constrained.retain(|name| conflicts.iter().any(|one| one.used && one.name == *name));
            add_list(
                &mut spec,
                text.lines()
                    .filter(|line| !is_ruled_out(line))
                    .chain(constrained.iter().map(String::as_str))
                    .flat_map(|line| [line, "\n"])
                    .collect(),
            );
        } else if file.path == EnvironmentSpec::EDITABLE && !has_project {
            spec.files.push(file.clone());
            spec.import_paths.clone_from(&own.import_paths);
        } else if file.path.starts_with("packages/") || file.path == CHECKSUMS {
            spec.files.push(file.clone());
        }
    }
    spec.packages.clone_from(&own.packages);
    spec
}
