//! Warnings about environments that a command may use here, and that its job lacks.

use std::collections::BTreeMap;
use std::path::Path;

use super::Active;
use crate::environment::declared::normalized;
use crate::environment::imports::Needs;
use crate::environment::live::Live;
use crate::environment::shell::{before_bin, has_uv, makes_environment, shell_code, shell_words};

/// Names the packages that the code may import, and that a lock lacks. Code often works without them, but differently.
pub(super) fn unlocked_warning(
    live: &Live,
    locked: &BTreeMap<String, String>,
    files: &str,
) -> Option<String> {
    let unlocked = live.packages.iter().filter(|package| {
        !package.modules.is_empty()
            && package.is_from_index()
            && !["pip", "setuptools"].contains(&package.name.as_str())
            && !locked.contains_key(&package.name)
    });
    let names = Vec::from_iter(unlocked.map(|package| package.name.clone()));
    (!names.is_empty()).then(|| {
        format!(
            "the code imports {}, which your environment has and {files} lacks; if the job needs it, lock it or use --env-mode live",
            api::abridged(&names)
        )
    })
}

/// Names the declared packages that the environment lacks, and that the code may import. A direct run has worked without them.
pub(super) fn added_warning(
    live: &Live,
    needs: &Needs,
    absent: &[&String],
    files: &str,
) -> Option<String> {
    let modules = (live.missing.iter()).filter(|module| needs.outside_tests.contains(*module));
    let names = modules.map(|module| normalized(module));
    let names = Vec::from_iter(names.filter(|name| absent.contains(&name)));
    (!names.is_empty()).then(|| {
        format!(
            "the code imports {}, which your environment lacks and the job gets from {files}; --env-mode live uses only yours",
            api::abridged(&names)
        )
    })
}

/// Names the variables that the user has added to the activation script of the environment that the command names.
pub(crate) fn activation_warning(active: &Active) -> Option<String> {
    active.link.as_ref()?;
    let script = formats::text::read(&active.python.with_file_name("activate")).unwrap_or_default(); // Then it sets none.
    let exported = script
        .lines()
        .filter_map(|line| line.strip_prefix("export ")?.split_once('='));
    let added = exported
        .filter(|(name, _)| !name.starts_with("VIRTUAL_ENV") && !["PATH", "PS1"].contains(name));
    let names = Vec::from_iter(added.map(|(name, _)| name)).join(", ");
    (!names.is_empty()).then(|| format!("your environment's activation script exports {names}, and the job's does not; use --env"))
}

/// For a command that names an environment in the checkout, and also starts the shell's Python, which is another.
pub(crate) fn second_python_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
    active: &Active,
) -> Option<String> {
    let link = active.link.as_ref()?;
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let own = root.join(link).join("bin").canonicalize().ok()?; // Then nothing runs in it.
    let mut directories =
        std::env::split_paths(&search_path).flat_map(|place| place.canonicalize());
    if directories.any(|place| place == own) {
        return None;
    }

    // The Python that only creates the environment does not matter.
    let code = shell_code(&root.join(working_directory), command).replace(" -m venv ", "-m-venv ");
    let mut is_activated = false;
    let starts_other = shell_words(&code).any(|word| {
        if word.ends_with("/bin/activate") || word.ends_with("/bin") || word == "deactivate" {
            is_activated = word != "deactivate";
        }
        !is_activated && ["python", "python3"].contains(&word)
    });
    starts_other.then(|| format!(
        "the command also starts Python outside {link}, but a job has one environment and uses {link} there too; to keep both, submit two jobs with --after"
    ))
}

/// Names an environment outside the checkout that the command or its script uses. The job then bypasses the one that its node builds.
pub(crate) fn outside_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
    active: Option<&Active>,
) -> Option<String> {
    let start = root.join(working_directory);
    let home = std::env::var("HOME").unwrap_or_default();
    let code = shell_code(&start, command)
        .replace("${HOME}", &home)
        .replace("$HOME", &home)
        .replace("~/", &format!("{home}/"));
    let prefixes = shell_words(&code).filter_map(before_bin);
    let mut places = prefixes.flat_map(|prefix| start.join(prefix).canonicalize());
    let place = places.find(|place| super::is_environment(place) && !place.starts_with(root));
    let words = Vec::from_iter(shell_words(&code));
    let activated = words.windows(3).find_map(|words| match words {
        [
            "conda" | "mamba" | "micromamba" | "source" | "pyenv",
            "activate",
            name,
        ] => Some((*name).to_owned()),
        _ => None,
    });
    let has_environment = active.is_some_and(|active| {
        active
            .python
            .ancestors()
            .nth(2)
            .is_some_and(super::is_environment)
    });
    let is_of_system = |word: &&&str| {
        ["/usr/bin/python", "/usr/local/bin/python", "/bin/python"]
            .iter()
            .any(|start| word.trim_start_matches("#!").starts_with(start))
    };
    let system =
        (words.iter().find(is_of_system)).filter(|_| has_environment && !words.contains(&"venv"));
    let system = system.map(|word| format!("of {}", word.trim_start_matches("#!")));
    let name = activated
        .or(place.map(|place| place.display().to_string()))
        .or(system)?;
    Some(format!(
        "the command uses the environment {name}, which is outside the checkout: the job takes whatever its node has there, and muster neither records nor pins those packages; \
        activate it before `muster run`, and leave it out of the command and its script"
    ))
}

/// Names an environment in the checkout that was not chosen, since a script can select one in more ways than are recognized.
pub(crate) fn inactive_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
    active: Option<&Active>,
) -> Option<String> {
    let start = root.join(working_directory);
    let is_direct = command.first()?.starts_with("python");
    let is_chosen = active.is_some_and(|active| active.is_own);
    let code = shell_code(&start, command);
    if is_direct || is_chosen || makes_environment(&code) || has_uv(&code, "run") {
        return None;
    }
    let directories = start
        .ancestors()
        .take_while(|place| place.starts_with(root));
    // A lock decides the versions, and has a warning of its own if they differ.
    let is_locked = |place: &Path| {
        ["uv.lock", "poetry.lock"]
            .iter()
            .any(|name| place.join(name).exists())
    };
    let place = (directories.take_while(|place| !is_locked(place)))
        .flat_map(|place| [".venv", "venv", "env"].map(|name| place.join(name)))
        .find(|place| place.join("pyvenv.cfg").is_file())?;
    Some(format!(
        "the job does not get the packages of {}, which is not active; if the command uses it, activate it before `muster run`",
        place.display()
    ))
}
