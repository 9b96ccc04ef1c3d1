//! Chooses the packages of a submission, and uploads their description.

use std::path::{Path, PathBuf};

use api::{NodesView, ScaleView};

use super::{Arguments, included, spelling};
use crate::capture::{Capture, Content};
use crate::client::parse;
use crate::commands::Session;
use crate::environment::{
    Active, CapturedEnvironment, Code, EnvironmentOptions, Found, Mode, activation_warning,
    active_python, find, inactive_warning, managed_python, outside_warning, second_python_warning,
    uncertain_warning,
};
use crate::error::Error;
use crate::output::amounts::plain;
use crate::upload::upload;

/// Returns the interpreter of a leading `poetry run` or `pipenv run`.
///
/// `poetry run` is removed: it only activates the environment, which the node does too, and nodes rarely have Poetry.
pub(super) fn take_manager(arguments: &mut Arguments) -> Option<PathBuf> {
    let is_built = arguments.packages.mode != Mode::None
        && arguments.options.machine.container.is_none()
        && !arguments.source.without_code();
    if !is_built {
        return None;
    }

    let start = arguments.source.directory().unwrap_or(Path::new("."));
    let python = managed_python(start, &arguments.command)?;
    if matches!(&arguments.command[..], [tool, _, program, ..] if tool == "poetry" && !program.starts_with('-'))
    {
        arguments.command.drain(..2);
    }
    Some(python)
}

/// About the environments that the command may use here, and that the job lacks.
fn environment_warnings(
    arguments: &Arguments,
    source: Option<&Capture>,
    active: Option<&Active>,
) -> Vec<String> {
    let (packages, command) = (&arguments.packages, &arguments.command);
    let is_detected =
        packages.mode == Mode::Auto && packages.file.is_none() && packages.extras.is_empty();
    let unused = source
        .filter(|_| packages.mode != Mode::None)
        .and_then(|code| {
            let (root, directory) = (&code.root, &code.working_directory);
            let inactive =
                || inactive_warning(root, directory, command, active).filter(|_| is_detected);
            let second = || second_python_warning(root, directory, command, active?);
            let uncertain = || uncertain_warning(root, directory, command, active?);
            outside_warning(root, directory, command, active)
                .or_else(inactive)
                .or_else(uncertain)
                .or_else(second)
        });
    Vec::from_iter(
        unused
            .into_iter()
            .chain(active.and_then(activation_warning)),
    )
}

/// Finds the packages, says in a line which, and brings their description to the node.
pub(super) async fn store_environment(
    arguments: &Arguments,
    (source, active): (Option<&Capture>, Option<Active>),
    session: &Session,
) -> Result<Option<CapturedEnvironment>, Error> {
    let packages = &arguments.packages;
    if arguments.options.machine.container.is_some()
        && packages.mode == Mode::Auto
        && packages.file.is_none()
    {
        session
            .terminal
            .note("packages: those of the image; --env-file adds others");
        return Ok(None);
    }
    let link = active.as_ref().and_then(|active| active.link.clone());
    let origin = (link
        .as_ref()
        .filter(|_| packages.mode != Mode::None && packages.file.is_none()))
    .map(|link| format!("; your environment is {link}, which the command names"));
    let warnings = environment_warnings(arguments, source, active.as_ref());
    let options = EnvironmentOptions {
        mode: arguments.packages.mode,
        file: arguments.packages.file.clone(),
        extras: arguments.packages.extras.clone(),
        root: source.map(|captured| captured.root.clone()),
        working_directory: source
            .map(|captured| captured.working_directory.clone())
            .unwrap_or_default(),
        code: Code {
            scripts: source.map(scripts).unwrap_or_default(),
            command: Vec::from_iter(arguments.command.iter().map(|word| {
                source.map_or_else(
                    || word.clone(),
                    |code| spelling::canonical(word, &code.root),
                )
            })),
            start: (source.map(|captured| captured.root.join(&captured.working_directory)))
                .unwrap_or_default(),
            interpreter: None,
            python_path: (arguments.options.variables.iter())
                .rfind(|(name, _)| name == "PYTHONPATH")
                .map(|(_, value)| value.clone()),
            active,
        },
        job_variables: (arguments.options.variables.iter())
            .map(|(name, _)| name.clone())
            .collect(),
        active_python,
    };
    let mut found = find_buildable(options, session).await?;
    for warning in found.warnings.iter().chain(&warnings) {
        session.terminal.warn(&plain(warning));
    }
    let summary = format!("packages: {}{}", found.summary, origin.unwrap_or_default());
    session.terminal.note(&plain(&summary));
    let mut variables = arguments.options.variables.iter();
    if found.spec.is_some() && variables.any(|(name, _)| name == "PATH") {
        let note = "the environment's programs come before your --env PATH; --env-mode none uses PATH as it is";
        session.terminal.note(note);
    }
    found.check_local_paths(|path| source.is_some_and(|code| code.contains(path)))?;
    found.check_uv_commands(packages.file.is_some() || packages.mode == Mode::Live);
    if let Some(path) = link {
        found.link_at(&path);
    }
    let captured = found.captured()?;
    if let Some(captured) = &captured {
        let blobs = std::slice::from_ref(&captured.blob);
        upload(blobs, &session.client, &session.terminal).await?;
    }
    Ok(captured)
}

/// The captured and included files that may import something.
fn scripts(captured: &Capture) -> Vec<PathBuf> {
    let files = captured
        .blobs
        .iter()
        .filter_map(|blob| match &blob.content {
            Content::File(path) if Code::is_script(path) => Some(path.clone()),
            Content::File(_) | Content::Memory(_) => None,
        });
    let mut scripts = Vec::from_iter(files);
    let mut included = included::scripts(&captured.included);
    included.retain(|path| !scripts.contains(path));
    scripts.append(&mut included);
    scripts
}

async fn find_buildable(options: EnvironmentOptions, session: &Session) -> Result<Found, Error> {
    let found = tokio::task::spawn_blocking(move || find(&options))
        .await
        .map_err(Error::Worker)??;
    Ok(match found.without_conda() {
        // If the cluster does not say, the file stays, and the submission reports a missing conda.
        Some(other) if matches!(may_have_conda(session).await, Ok(false)) => other,
        Some(_) | None => found,
    })
}

/// A machine that is still to be rented may have it.
async fn may_have_conda(session: &Session) -> Result<bool, Error> {
    let view: NodesView = parse(&session.read("/nodes").await?, "a list of nodes")?;
    let mut labels = view.nodes.iter().flat_map(|node| &node.labels);
    if labels.any(|label| label.split('=').next() == Some(types::CONDA_LABEL)) {
        return Ok(true);
    }
    let scale: ScaleView = parse(&session.read("/scale").await?, "the scaling policy")?;
    Ok(!scale.providers.is_empty())
}
