//! Turns a task into a job. muster builds and caches the packages; `launch.py` checks out the code and starts the script.

use api::{SourceView, SubmitRequest};
use serde_json::{Value, json};
use tracking::Entity;
use types::{
    EnvironmentFile, EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, validate_tree_path,
};

use crate::Error;
use crate::documents::{field, read_map, texts};
use crate::tasks::document::SCRIPT;

const LAUNCHER: &str = include_str!("launch.py");
const LAUNCHER_PATH: &str = ".muster-clearml/launch.py";
const REQUIREMENTS_PATH: &str = "requirements.txt";
/// Longest name of a scheduled experiment.
const MAX_NAME_BYTES: usize = 128;

/// Files by path, and the environment.
type Code = (Vec<(String, Vec<u8>)>, EnvironmentSpec);

pub(crate) fn job_of(task: &Entity) -> Result<(SubmitRequest, Code), Error> {
    let script = Value::from(read_map(task, SCRIPT));
    let text = |name: &str| script[name].as_str().unwrap_or_default();
    let (entry_point, repository) = (text("entry_point"), text("repository"));
    if entry_point.is_empty()
        || repository.is_empty() && text("diff").is_empty() && !entry_point.starts_with("-m ")
    {
        return Err(Error::invalid(format!(
            "{} has no script to run: its client recorded neither a repository nor its source",
            task.id
        )));
    }
    // The SDK sends one text, and an agent a list of lines.
    let listed = texts(&script["requirements"]["pip"])
        .collect::<Vec<_>>()
        .join("\n");
    let has_packages = listed
        .lines()
        .any(|line| !line.trim().is_empty() && !line.starts_with('#'));
    let mut launch = json!({"task": task.id, "install_from_repository": !has_packages});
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
    let mut files = vec![
        (LAUNCHER_PATH.to_owned(), LAUNCHER.into()),
        (
            ".muster-clearml/task.json".to_owned(),
            launch.to_string().into(),
        ),
    ];
    if !text("diff").is_empty() {
        let path = if repository.is_empty() {
            script_path(text("working_dir"), entry_point)?
        } else if !is_patch(text("diff")) {
            script_path(text("working_dir"), entry_point)?;
            ".muster-clearml/script".to_owned()
        } else {
            ".muster-clearml/changes.diff".to_owned()
        };
        files.push((path, text("diff").into()));
    }
    let request = SubmitRequest {
        name: task.name[..task.name.floor_char_boundary(MAX_NAME_BYTES)].to_owned(),
        command: vec!["python".to_owned(), LAUNCHER_PATH.to_owned()],
        source: Some(SourceView {
            revision: text("version_num").to_owned(),
            ..SourceView::default()
        }),
        container: field(task, "container")["image"]
            .as_str()
            .unwrap_or_default()
            .to_owned(),
        ..SubmitRequest::default()
    };
    let extra = if has_packages { "" } else { "pip\n" };
    Ok((
        request,
        (
            files,
            environment(format!("{listed}\nclearml\n{extra}"), text("binary")),
        ),
    ))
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
fn script_path(directory: &str, entry_point: &str) -> Result<String, Error> {
    let parts = directory.split('/').chain(entry_point.split('/'));
    let path = parts
        .filter(|part| !matches!(*part, "" | "."))
        .collect::<Vec<_>>()
        .join("/");
    validate_tree_path(&path).map_err(|error| Error::invalid(error.to_string()))?;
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
