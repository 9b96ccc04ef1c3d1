//! Warnings about environments that a command may use here, and that its job lacks.

use std::path::Path;

use super::{Active, before_bin, makes_environment, shell_code, shell_words};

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

/// Names an environment outside the checkout that the command or its script uses. The job then bypasses the one that its node builds.
pub(crate) fn outside_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
) -> Option<String> {
    let start = root.join(working_directory);
    let home = std::env::var("HOME").unwrap_or_default();
    let code = (shell_code(&start, command) + "\n" + &shebang(&start.join(command.first()?)))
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
    let name = activated.or(place.map(|place| place.display().to_string()))?;
    Some(format!(
        "the command uses the environment {name}, which is outside the checkout: the job takes whatever its node has there, and muster neither records nor pins those packages; \
        activate it before `muster run`, and leave it out of the command and its script"
    ))
}

/// The interpreter of a script. Empty for any other program.
fn shebang(program: &Path) -> String {
    let is_small = program
        .metadata()
        .is_ok_and(|file| file.is_file() && file.len() <= super::MAX_SCRIPT_BYTES);
    if !is_small {
        return String::new();
    }
    let text = formats::text::read(program).unwrap_or_default();
    text.lines()
        .next()
        .and_then(|line| line.strip_prefix("#!"))
        .unwrap_or_default()
        .to_owned()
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
    if is_direct || is_chosen || makes_environment(&shell_code(&start, command)) {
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
