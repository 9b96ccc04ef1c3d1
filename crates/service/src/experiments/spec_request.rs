//! What a request asks for, as an experiment is written down: defaults and checks that need no state.

use api::{ResourcesView, SubmitRequest};
use formats::metric_pattern::MetricPattern;
use types::codec::Since;
use types::{
    BlobHash, CheckpointRequest, DurationMs, ExperimentSpec, Outputs, Policy, QueueName,
    ResourceRequest, Sandbox, SourceTreeRef, validate_tree_path,
};

use crate::auth::secrets::secret_uses;
use crate::error::{ServiceError, invalid};
use crate::experiments::sandbox::sandbox_of;
use crate::storage::environment::environment_of;

/// Longest lease that a submitter gets: a machine that is lost late in the evening is given up the next day.
const LONGEST_LEASE: DurationMs = DurationMs::from_secs(24 * 3_600);

/// Its specification.
///
/// # Errors
/// Something in it makes no sense.
pub(crate) fn spec_of(request: SubmitRequest) -> Result<ExperimentSpec, ServiceError> {
    let policy = policy_of(&request)?;
    let sandbox = sandbox_of(&request)?;
    let mut resources = resources_of(request.resources)?;
    resources.constraints.extend(sandbox.labels());
    let stored_path = |path| stored_output(path, &request.working_directory);
    let outputs = Outputs {
        paths: request.outputs.into_iter().map(stored_path).collect(),
        disabled: Since(request.no_outputs),
        max_bytes: request.output_max_bytes.unwrap_or(0),
        kept_for: DurationMs(request.outputs_kept_ms.unwrap_or(0)),
    };
    let outputs = outputs.checked();
    let name = if request.name.is_empty() {
        name_from(&request.command)
    } else {
        request.name
    };
    if !request.working_directory.is_empty() {
        validate_tree_path(&request.working_directory)
            .map_err(|error| invalid(&error.to_string()))?;
    }
    let queue = match request.queue {
        Some(queue) => queue
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?,
        None => QueueName::default(),
    };
    let source = request.source.map(|source| {
        let tree: BlobHash = source
            .tree
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?;
        let (files, bytes) = (source.files, source.bytes);
        Ok(SourceTreeRef {
            tree,
            files,
            bytes,
            revision: source.revision,
            remote: source.remote,
        })
    });
    check_words(&request.variables, &request.command)?;
    Ok(ExperimentSpec {
        omitted_paths: omitted_paths_of(request.omitted_paths)?,
        omitted_names: Since(request.omitted_names),
        absolute_paths: absolute_paths_of(request.absolute_paths)?,
        begins_from: None,
        after: Since::default(), // Resolved by the leader.
        name,
        command: request.command,
        source: source.transpose()?,
        working_directory: request.working_directory,
        variables: request.variables,
        data: Vec::new(), // Versions are those of now: filled in by the leader.
        environment: environment_of(request.environment)?,
        parameters: request.parameters,
        resources,
        learned: Vec::new(),
        prefer_nodes: Vec::new(),
        queue,
        policy,
        sandbox: Sandbox {
            secrets: secret_uses(request.secrets),
            ..sandbox
        },
        outputs: outputs.map_err(|error| invalid(&error.to_string()))?,
        origin: None,
    })
}

/// A path of `--output` as it is stored. Only one inside the checkout can be selected.
fn stored_output(path: String, start: &str) -> String {
    match path.as_str() {
        "." | "./" => Outputs::CHANGED.to_owned(),
        _ => api::output_name(&path, start)
            .filter(|name| !name.starts_with("@tmp/"))
            .unwrap_or(path),
    }
}

fn omitted_paths_of(paths: Vec<String>) -> Result<Since<9, Vec<String>>, ServiceError> {
    for path in &paths {
        let beside = path.strip_prefix("../").map(|rest| rest.trim_suffix('/'));
        validate_tree_path(beside.unwrap_or(path)).map_err(|error| invalid(&error.to_string()))?;
    }
    Ok(Since(paths))
}

fn absolute_paths_of(paths: Vec<String>) -> Result<Since<9, Vec<String>>, ServiceError> {
    match paths.iter().find(|path| !path.starts_with('/')) {
        Some(path) => Err(invalid(&format!("{path:?} is not an absolute path"))),
        None => Ok(Since(paths)),
    }
}

/// Validates the output and checkpoint paths as they are after substitution of the parameters, `varied` ones included.
pub(crate) fn check_filled_paths(
    spec: &ExperimentSpec,
    varied: impl Iterator<Item = (String, String)>,
) -> Result<(), ServiceError> {
    let mut filled = spec.clone();
    filled.parameters.extend(varied);
    for (name, value) in &filled.parameters {
        if filled.has_switch(name) && types::switch_state(value).is_none() {
            return Err(invalid(&format!(
                "the parameter {name} turns an option on and off, so it must be true or false, not {value:?}"
            )));
        }
    }
    filled.fill_paths();
    check_checkpoint_directory(&filled.policy.checkpoint_directory)?;
    checkpoint_directory_of(&filled.policy.checkpoint_directory)?;
    filled
        .outputs
        .checked()
        .map(drop)
        .map_err(|error| invalid(&error.to_string()))
}

/// Whether a process can be started with these.
fn check_words(variables: &[(String, String)], command: &[String]) -> Result<(), ServiceError> {
    let good_name = |name: &str| {
        !name.is_empty()
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
            && !name.as_bytes()[0].is_ascii_digit()
    };
    let mut variables = variables.iter();
    let bad = variables.find(|(name, value)| !good_name(name) || value.contains('\0'));
    if let Some((bad, _)) = bad {
        return Err(invalid(&format!(
            "{bad:?} cannot be a variable: names have letters, digits and _, values no NUL"
        )));
    }
    if command.iter().any(|word| word.contains('\0')) {
        return Err(invalid("an argument of the command contains a NUL byte"));
    }
    Ok(())
}

fn policy_of(request: &SubmitRequest) -> Result<Policy, ServiceError> {
    let default = Policy::default();
    if let Some(lease) = request.lease_ms.filter(|lease| *lease > LONGEST_LEASE.0) {
        return Err(invalid(&format!(
            "a lease of {} is too long: at most {LONGEST_LEASE}, because the jobs of a lost node wait that long",
            DurationMs(lease)
        )));
    }
    let overuse = request.vram_overuse.as_deref();
    let overuse = overuse.map_or(Ok(default.overuse), str::parse);
    let stop_rule = request.stop_when.as_ref().map(|text| {
        text.parse()
            .map_err(|error: types::StopRuleError| invalid(&error.to_string()))
    });
    check_checkpoint_directory(&request.checkpoint_directory)?;
    for pattern in &request.metric_patterns {
        pattern
            .parse::<MetricPattern>()
            .map_err(|error| invalid(&error.to_string()))?;
    }
    Ok(Policy {
        metric_patterns: Since(request.metric_patterns.clone()),
        overuse: overuse.map_err(|error| invalid(&error.to_string()))?,
        retries_node_lost: request
            .retries_node_lost
            .unwrap_or(default.retries_node_lost),
        retries_failed: request.retries_failed.unwrap_or(default.retries_failed),
        time_limit_ms: DurationMs(request.time_limit_ms.unwrap_or(0)),
        idle_limit_ms: DurationMs(request.idle_limit_ms.unwrap_or(0)),
        lease_ms: DurationMs(request.lease_ms.unwrap_or(0)),
        stop_grace_ms: request
            .stop_grace_ms
            .map_or(default.stop_grace_ms, DurationMs),
        priority: request.priority,
        checkpoint_directory: checkpoint_directory_of(&request.checkpoint_directory)?,
        checkpoint_request: checkpoint_request_of(request)?,
        stop_rule: stop_rule.transpose()?,
        max_cost_microdollars: request.max_cost_microdollars.unwrap_or(0),
        ..default
    })
}

/// Below the directory in which the command starts, or an absolute one, which all machines share.
fn checkpoint_directory_of(named: &str) -> Result<String, ServiceError> {
    if named.is_empty() || named.starts_with('/') {
        return Ok(named.to_owned());
    }
    let inside = named.trim_end_matches('/');
    let inside = inside.trim_prefix("./");
    validate_tree_path(inside).map_err(|error| {
        invalid(&format!(
            "{named:?} cannot be a directory of checkpoints: {error}; name one below the directory in which the command starts, or an absolute one on storage that all machines share"
        ))
    })?;
    Ok(inside.to_owned())
}

/// Directories of a machine that each experiment has for itself, and that go with it.
const PASSING: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

fn check_checkpoint_directory(directory: &str) -> Result<(), ServiceError> {
    let path = std::path::Path::new(directory);
    match PASSING.iter().find(|passing| path.starts_with(passing)) {
        None => Ok(()),
        Some(passing) => Err(invalid(&format!(
            "checkpoints in {directory} would be lost: {passing} is each experiment's own; name a directory below that in which the command starts, such as ckpt, or one on storage that all machines share"
        ))),
    }
}

fn checkpoint_request_of(
    request: &SubmitRequest,
) -> Result<Option<CheckpointRequest>, ServiceError> {
    let Some(text) = request
        .checkpoint_request
        .as_deref()
        .filter(|text| !text.is_empty())
    else {
        return Ok(None);
    };
    if request.checkpoint_directory.is_empty() {
        return Err(invalid(
            "a checkpoint request needs a checkpoint directory: add --checkpoint",
        ));
    }
    let way = text.parse();
    way.map(Some)
        .map_err(|error: types::ParseCheckpointRequestError| invalid(&error.to_string()))
}

pub(crate) fn resources_of(view: ResourcesView) -> Result<ResourceRequest, ServiceError> {
    let default = ResourceRequest::default();
    let constraints = view.constraints.iter().map(|constraint| {
        let pair = constraint
            .split_once('=')
            .filter(|(name, _)| !name.is_empty());
        pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
            .ok_or_else(|| {
                invalid(&format!(
                    "{constraint:?} is not a constraint: write name=value, a label of the node"
                ))
            })
    });
    Ok(ResourceRequest {
        cpu_milli: view.cpu_milli.unwrap_or(default.cpu_milli),
        memory_bytes: view.memory_bytes.unwrap_or(default.memory_bytes),
        memory_open: view.memory_bytes.is_none(),
        gpu_milli: view.gpu_milli.unwrap_or(0),
        vram_bytes: view.vram_bytes.unwrap_or(0),
        disk_bytes: view.disk_bytes.unwrap_or(0),
        constraints: constraints.collect::<Result<_, _>>()?,
        gpu_models: view.gpu_models,
        nodes: view.nodes.unwrap_or(1),
        exclusive: view.exclusive,
    })
}

/// `python3 train.py --lr 1` is named `train.py`; the text of `sh -c` is no file.
fn name_from(command: &[String]) -> String {
    let file_name = |word: &String| {
        word.rsplit('/')
            .next()
            .unwrap_or_default()
            .chars()
            .take(64)
            .collect::<String>()
    };
    let script = command.iter().skip(1).find(|word| {
        !word.starts_with('-')
            && word.contains('.')
            && !word.contains(|c: char| c == '=' || c.is_whitespace())
    });
    // The values of uv's options, such as `-p 3.12`, come before the script.
    let of_uv = (command.iter())
        .find(|word| command[0] == "uv" && word.ends_with(".py") && !word.contains(' '));
    let name = of_uv
        .or(script)
        .or(command.first())
        .map(file_name)
        .unwrap_or_default();
    name.chars().filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_made_from_the_script_or_else_from_the_program() {
        let name = |words: &[&str]| {
            name_from(
                &words
                    .iter()
                    .map(|word| (*word).to_owned())
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(
            name(&["python3", "-u", "src/train.py", "--lr", "0.1"]),
            "train.py"
        );
        assert_eq!(name(&["sh", "-c", "cat /etc/a.conf; done"]), "sh");
        assert_eq!(name(&["/usr/bin/true"]), "true");
        assert_eq!(
            name(&["env", "PYTHONPATH=..", "python", "train.py"]),
            "train.py"
        );
        assert_eq!(name(&["uv", "run", "-p", "3.12", "train.py"]), "train.py");
    }
}

/// The specification that a request asks for.
#[cfg(fuzzing)]
pub(crate) fn fuzz(request: SubmitRequest) -> Result<ExperimentSpec, ServiceError> {
    spec_of(request)
}
