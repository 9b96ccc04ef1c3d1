//! Compares the job's packages with those of the Pythons that were not chosen, and that the command may use here.

use std::path::{Path, PathBuf};

use types::{EnvironmentKind, EnvironmentSpecV1};

use super::named_environments;
use crate::environment::declared::{fits, requirements_of};
use crate::environment::shell::{
    has_subcommand, has_uv, makes_environment, shell_code, shell_words,
};
use crate::environment::{Code, EnvironmentOptions, live};

/// Names the imported packages that the job may lack.
pub(in crate::environment) fn unchosen_warning(
    spec: &EnvironmentSpecV1,
    root: &Path,
    options: &EnvironmentOptions,
) -> Option<String> {
    let code = &options.code;
    let text = shell_code(&code.start, &code.command);
    let of_checkout = || {
        let place = unused_in_checkout(&text, root, options)
            .filter(|_| spec.kind != EnvironmentKind::UvLock)?;
        let names = differences(spec, root, code, Some(place.join("bin/python")))?;
        Some(format!(
            "{} has {names}, which the job may lack or get in other versions; if the command uses it, activate it before `muster run`, and leave it out of the command and its scripts",
            place.display()
        ))
    };
    let of_shell = || {
        let is_compared = spec.kind != EnvironmentKind::Live && uses_shell_python(&text, code);
        let names = is_compared.then(|| differences(spec, root, code, None))??;
        Some(format!(
            "your shell's Python has {names}, which the job may lack or get in other versions; --env-mode live uses yours"
        ))
    };
    of_checkout().or_else(of_shell)
}

/// An environment in the checkout that the command creates unless it exists, or that its Python code may start.
fn unused_in_checkout(text: &str, root: &Path, options: &EnvironmentOptions) -> Option<PathBuf> {
    let code = &options.code;
    if code.active.as_ref().is_some_and(|active| active.is_own) {
        return None;
    }
    let usual = code.start.join(".venv");
    let usual = usual.join("pyvenv.cfg").is_file().then_some(usual);
    if makes_environment(text) {
        let named = named_environments(text, root, &options.working_directory);
        return named.first().map(|path| root.join(path)).or(usual);
    }

    let mut scripts = code.command.iter().filter(|word| word.ends_with(".py"));
    let starts_it = |script: &String| {
        let source = formats::text::read(&code.start.join(script)).unwrap_or_default(); // It is no file.
        source.contains(".venv") || has_uv(&source.replace([',', '[', ']'], " "), "run")
    };
    usual.filter(|_| scripts.any(starts_it))
}

/// Whether the command may run the first Python on `PATH`, and that was not chosen.
fn uses_shell_python(text: &str, code: &Code) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_on_path =
        |python: &Path| std::env::split_paths(&path).any(|place| python.parent() == Some(&place));
    // One that the command names has a warning of its own.
    if (code.active.as_ref()).is_some_and(|active| {
        active.link.is_some() || active.is_managed || is_on_path(&active.python)
    }) {
        return false;
    }

    let has_active = std::env::var_os("VIRTUAL_ENV").is_some();
    let is_managed =
        |line: &str| has_subcommand(line, "poetry", "run") || has_subcommand(line, "pipenv", "run");
    let is_used = |line: &str| match has_uv(line, "run") {
        true => has_active && (line.contains("--active") || line.contains("--no-project")),
        false if is_managed(line) => has_active,
        false => shell_words(line).any(|word| {
            let word = word.trim_start_matches('@');
            word.starts_with("python") || word.ends_with(".py") || word.ends_with(".ipynb")
        }),
    };
    (has_active || !makes_environment(text)) && text.lines().any(is_used)
}

/// The imported packages of a Python, by default the shell's, whose versions the job's list does not pin.
fn differences(
    spec: &EnvironmentSpecV1,
    root: &Path,
    code: &Code,
    interpreter: Option<PathBuf>,
) -> Option<String> {
    let code = Code {
        interpreter,
        active: None,
        ..code.clone()
    };
    let live = live::needed(&code.needs(root), &code).ok()?; // Then the code does not run in it.
    let wanted = requirements_of(spec, &live.python);
    let different = live.packages.iter().filter(|package| {
        let is_pinned =
            |version: &String| version.starts_with("==") && fits(version, &package.version);
        !package.modules.is_empty()
            && package.directory().is_none()
            && !wanted.get(&package.name).is_some_and(is_pinned)
    });
    let mut names =
        Vec::from_iter(different.map(|package| format!("{} {}", package.name, package.version)));
    names.sort();
    (!names.is_empty()).then(|| api::abridged(&names))
}
