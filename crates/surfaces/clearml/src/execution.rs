//! Turns a task into a job. muster builds and caches the packages; `launch.py` checks out the code and starts the script.

mod arguments;
mod container;
pub(crate) mod overrides;

use api::{CloneRequest, SourceView, SubmitReply, SubmitRequest};
use serde_json::{Value, json};
use service::{ErrorKind, ServiceError, TaskCode, Tracker};
use tracking::{Entity, Kind};
use types::{
    EnvironmentFile, EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, validate_tree_path,
};

use crate::documents::{field, read_map, texts};
use crate::queues;
use crate::tasks::document::{SCRIPT, view};

const LAUNCHER: &str = include_str!("launch.py");
const LAUNCHER_PATH: &str = ".muster-clearml/launch.py";
const SETUP_PATH: &str = ".muster-clearml/setup.sh";
/// Sources the setup script, so that the task gets its variables. Unlike the agent, it stops at the first command that fails.
const WITH_SETUP: &str = r#"exec "$(command -v bash || echo sh)" -ec 'start=$PWD; trap "echo muster: the setup script failed, which runs without root >&2" EXIT; . "./$0"; cd "$start"; trap - EXIT; exec "$@"' "$@""#;
const REQUIREMENTS_PATH: &str = "requirements.txt";
/// Tells `launch.py` to install the repository's requirements, if it has any.
const OPTIONAL_FILE: &str = "# -r requirements.txt";
/// Longest name of a scheduled experiment.
const MAX_NAME_BYTES: usize = 128;
/// What the SDK records in place of a diff of more than 500 kB.
const SKIPPED_DIFF: &str = "# WARNING! git diff too large to store";

/// What the SDK prints when it records no diff at all.
const LOST_DIFF: &str = "Can't get diff information";

/// Submits a job that repeats a run which muster did not execute, with changes.
///
/// # Errors
/// The run's code was not recorded, the changes are invalid, or the service refuses the submission.
pub async fn clone_run(
    tracker: &Tracker,
    id: &str,
    mut changes: CloneRequest,
    key: Option<&str>,
) -> Result<SubmitReply, ServiceError> {
    let run = tracker.find_run(id).await?;
    if run.attribute(Entity::CLIENT) == "mlflow" {
        let commit = run.tags.get("mlflow.source.git.commit");
        let checkout = commit.map_or_else(
            || "its directory".to_owned(),
            |commit| format!("a checkout of commit {commit}"),
        );
        let error = unrunnable(
            &run,
            "MLflow records neither the command line nor the packages of a run",
        );
        return Err(error.hint(format!("submit it with `muster run` from {checkout}")));
    }
    if !changes.command.is_empty() {
        let error = unrunnable(
            &run,
            "its script takes its arguments from the task, not from a command",
        );
        return Err(error.hint("change them with --param"));
    }
    if changes.from_checkpoint {
        return Err(unrunnable(&run, "muster has no checkpoint of it"));
    }
    if read_map(&run, SCRIPT)
        .get("diff")
        .is_none_or(|diff| diff == "")
        && tracker.has_printed_early(run.id, LOST_DIFF).await?
    {
        let error = unrunnable(
            &run,
            "ClearML could not record its uncommitted changes, probably because a changed file is not UTF-8",
        );
        return Err(error.hint("commit and push them, and run it once more"));
    }
    let (request, code) = job_of(&run)?;
    let queue = changes
        .queue
        .clone()
        .unwrap_or_else(|| queues::DEFAULT.to_owned());
    let request = tracker.in_queue(request, &queue).await?;
    // A queue that only tasks know gives its resources, and its jobs wait in the default queue.
    if request.queue.is_none()
        && tracker
            .named(Kind::Queue, &queue, Vec::new())
            .await?
            .is_some()
    {
        changes.queue = None;
    }
    let mut reply = tracker
        .submit_clone(run.id, request.with_changes(changes), code, key)
        .await?;
    // The job does this too when it starts, so a failure only delays it.
    if let Ok(job) = reply.id.parse()
        && Box::pin(crate::tasks::copy_into(tracker, &run, job, &queue))
            .await
            .is_err()
    {
        reply
            .warnings
            .push("it gets the original's project and other values when it starts".to_owned());
    }
    Ok(reply)
}

fn unrunnable(task: &Entity, why: &str) -> ServiceError {
    ServiceError::new(
        ErrorKind::Invalid,
        "not-runnable",
        format!("{} cannot run on the cluster: {why}", task.id),
    )
}

pub(crate) fn job_of(task: &Entity) -> Result<(SubmitRequest, TaskCode), ServiceError> {
    let script = Value::from(read_map(task, SCRIPT));
    let text = |name: &str| script[name].as_str().unwrap_or_default();
    let (entry_point, repository, diff) = (text("entry_point"), text("repository"), text("diff"));
    check_code(task, &script)?;
    if diff.starts_with('\u{1b}') {
        return Err(unrunnable(
            task,
            "its diff has colours: set git's color.ui to auto, and run it once more",
        ));
    }

    let (built, deferred) = requirements(&script);
    let launch = launch_settings(task, &script, deferred);
    let mut files = vec![
        (LAUNCHER_PATH.to_owned(), LAUNCHER.into()),
        // A script may check that its checkout is clean.
        (".muster-clearml/.gitignore".to_owned(), "*\n".into()),
        (
            ".muster-clearml/task.json".to_owned(),
            launch.to_string().into(),
        ),
    ];
    if !diff.is_empty() {
        let own =
            || script_path(text("working_dir"), entry_point).map_err(|why| unrunnable(task, &why));
        let path = if repository.is_empty() {
            own()?
        } else if is_patch(diff) {
            ".muster-clearml/changes.diff".to_owned()
        } else {
            own()?;
            ".muster-clearml/script".to_owned()
        };
        files.push((path, diff.into()));
    }

    let commit = text("version_num");
    let has_changes = !commit.is_empty() && !diff.is_empty();
    let mut request = SubmitRequest {
        name: task.name[..task.name.floor_char_boundary(MAX_NAME_BYTES)].to_owned(),
        command: vec!["python".to_owned(), LAUNCHER_PATH.to_owned()],
        source: Some(SourceView {
            revision: format!("{commit}{}", if has_changes { "+" } else { "" }),
            remote: without_credentials(repository),
            ..SourceView::default()
        }),
        ..SubmitRequest::default()
    };
    let container = field(task, "container");
    container::apply(&container, &mut request).map_err(|why| unrunnable(task, &why))?;
    let setup = container["setup_shell_script"]
        .as_str()
        .filter(|_| !request.container.is_empty());
    if let Some(setup) = setup.filter(|setup| !setup.trim().is_empty()) {
        files.push((SETUP_PATH.to_owned(), setup.into()));
        request.command = [
            "sh",
            "-c",
            WITH_SETUP,
            "sh",
            SETUP_PATH,
            "python",
            LAUNCHER_PATH,
        ]
        .map(str::to_owned)
        .into();
    }
    // The launcher ignores it. Resources are estimated from earlier jobs with the same command.
    request.command.push(entry_point.to_owned());
    Ok((request, (files, environment(built, text("binary")))))
}

/// What `launch.py` reads from `task.json`.
fn launch_settings(task: &Entity, script: &Value, deferred: Option<String>) -> Value {
    let text = |name: &str| script[name].as_str().unwrap_or_default();
    let mut launch = json!({"task": task.id, "requirements": deferred.unwrap_or_default()});
    for name in [
        "binary",
        "repository",
        "branch",
        "tag",
        "version_num",
        "entry_point",
        "working_dir",
    ] {
        launch[name] = text(name).into();
    }
    if let Some((module, recorded)) = arguments::split(text("entry_point")) {
        let kept = arguments::without_parameters(recorded, &view(task)["hyperparams"]["Args"]);
        launch["entry_point"] = format!("{module} {kept}").trim_end().into();
        if !kept.is_empty() {
            launch["note"] = format!(
                "the recorded arguments {kept} stay, and win over any changes of their parameters"
            )
            .into();
        }
    }
    launch
}

fn check_code(task: &Entity, script: &Value) -> Result<(), ServiceError> {
    let text = |name: &str| script[name].as_str().unwrap_or_default();
    let (entry_point, repository, diff) = (text("entry_point"), text("repository"), text("diff"));
    if entry_point.is_empty()
        || repository.is_empty() && diff.is_empty() && !entry_point.starts_with("-m ")
    {
        let error = unrunnable(
            task,
            "it has no script to run, because neither a repository nor its source was recorded",
        );
        return Err(match task.parent {
            Some(parent) => error.hint(format!(
                "if it is a trial of {parent}, clone that with this trial's parameters"
            )),
            None => error,
        });
    }
    if diff.starts_with(SKIPPED_DIFF) {
        let error = unrunnable(
            task,
            "its uncommitted changes were too large for ClearML to record",
        );
        return Err(error.hint("commit and push them, and start the script again"));
    }
    if repository.is_empty() && !text("version_num").is_empty() && is_patch(diff) {
        let error = unrunnable(
            task,
            "its git repository has no remote from which a node could fetch the code",
        );
        return Err(error.hint("add a remote and push, or submit it with `muster run`"));
    }
    Ok(())
}

/// What the node builds and caches, and what `launch.py` installs because it names files of the checkout.
fn requirements(script: &Value) -> (String, Option<String>) {
    // The SDK sends one text, and an agent a list of lines.
    let listed = Vec::from_iter(texts(&script["requirements"]["pip"])).join("\n");
    let lines = listed.lines().map(str::trim);
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#')));
    let is_notebook = script["entry_point"]
        .as_str()
        .is_some_and(|path| path.ends_with(".ipynb"));
    // Without its own pip, a script that calls `pip` would get the node's.
    let own = if is_notebook {
        "clearml\npip\nnbconvert\nipython\n"
    } else {
        "clearml\npip\n"
    };
    let names_files = |line: &&str| {
        let starts = [
            "-r",
            "--requirement",
            "-c",
            "--constraint",
            "-e .",
            "--editable .",
            ".",
        ];
        starts.iter().any(|start| line.starts_with(start))
    };
    if lines.is_empty() {
        (own.to_owned(), Some(format!("{OPTIONAL_FILE}\n{own}")))
    } else if lines.iter().any(names_files) {
        (own.to_owned(), Some(format!("{listed}\n{own}")))
    } else {
        (format!("{listed}\n{own}"), None)
    }
}

fn without_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let authority = rest.split('/').next().unwrap_or_default();
    format!(
        "{scheme}://{}",
        &rest[authority.rfind('@').map_or(0, |at| at + 1)..]
    )
}

/// Otherwise it is the source of a script, as for a pipeline's function step.
fn is_patch(diff: &str) -> bool {
    let mut lines = diff
        .trim_start()
        .lines()
        .skip_while(|line| line.starts_with("Submodule "));
    lines.next().is_none_or(|line| {
        ["diff ", "--- "]
            .iter()
            .any(|start| line.starts_with(start))
    })
}

/// Where a script without a repository goes.
fn script_path(directory: &str, entry_point: &str) -> Result<String, String> {
    let parts = directory.split('/').chain(entry_point.split('/'));
    let path = parts
        .filter(|part| !matches!(*part, "" | "."))
        .collect::<Vec<_>>()
        .join("/");
    validate_tree_path(&path).map_err(|error| error.to_string())?;
    Ok(path)
}

fn environment(requirements: String, binary: &str) -> EnvironmentSpec {
    let version = binary
        .rsplit_once("python")
        .map_or("", |(_, version)| version);
    let is_minor = version
        .split_once('.')
        .is_some_and(|(major, minor)| major == "3" && minor.parse::<u8>().is_ok());
    EnvironmentSpec::V1(EnvironmentSpecV1 {
        kind: EnvironmentKind::Requirements,
        python: if is_minor {
            version.to_owned()
        } else {
            String::new()
        },
        files: vec![EnvironmentFile {
            path: REQUIREMENTS_PATH.to_owned(),
            content: requirements.into(),
        }],
        requirements: vec![REQUIREMENTS_PATH.to_owned()],
        packages: Vec::new(),
        import_paths: Vec::new(),
        extras: Vec::new(),
        groups: Vec::new(),
    })
}
