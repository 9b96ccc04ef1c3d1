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

/// Names an environment outside the checkout that the command or its script uses, and that is not active in the shell.
pub(crate) fn outside_warning(
    root: &Path,
    working_directory: &str,
    command: &[String],
) -> Option<String> {
    let start = root.join(working_directory);
    let home = std::env::var("HOME").unwrap_or_default();
    let code = shell_code(&start, command)
        .replace("${HOME}", &home)
        .replace("$HOME", &home)
        .replace("~/", &format!("{home}/"));
    let first_active = std::env::split_paths(&std::env::var_os("PATH")?)
        .find(|place| place.join("python").is_file());
    let first_active = first_active.and_then(|place| place.canonicalize().into_iter().next());
    let prefixes = shell_words(&code).filter_map(before_bin);
    let mut places = prefixes.flat_map(|prefix| start.join(prefix).canonicalize());
    let place = places.find(|place| {
        place.join("pyvenv.cfg").is_file()
            && !place.starts_with(root)
            && first_active != Some(place.join("bin"))
    })?;
    Some(format!(
        "the command uses the environment {}, which is outside the checkout and only on this machine; activate it before `muster run` to give the job its packages",
        place.display()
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
