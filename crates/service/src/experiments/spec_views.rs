//! What a person asked for, in the form in which it was asked.

use api::{DataRequest, OriginView, ResourcesView, SourceView, SubmitRequest};
use types::{
    DataUse, ExperimentSpec, Origin, Outputs, Prerequisite, ResourceRequest, Sandbox, SourceTreeRef,
};

use crate::auth::secrets::secret_request;
use crate::storage::environment::environment_view;

/// Directories of the machine, as `--mount` has them.
pub(crate) fn mount_texts(sandbox: &Sandbox) -> Vec<String> {
    sandbox.mounts.iter().map(ToString::to_string).collect()
}

/// What a job reads beside its code, data sets, parameters and variables, by title.
pub(crate) fn other_inputs(spec: &ExperimentSpec) -> Vec<(String, String)> {
    let prerequisites = spec.after.iter().map(|one| {
        let ids = Vec::from_iter(one.experiments.iter().map(ToString::to_string)).join(",");
        match one.path.as_str() {
            "" => ids,
            path => format!("{ids}:{path}"),
        }
    });
    let secrets = spec.sandbox.secrets.iter();
    let checkpoint = spec.begins_from.iter().map(|one| one.tree.to_string());
    let all = [
        ("prerequisites", prerequisites.collect()),
        ("first checkpoint", checkpoint.collect()),
        ("mounts", mount_texts(&spec.sandbox)),
        (
            "secrets",
            secrets
                .map(|one| format!("{}={}", one.variable, one.name))
                .collect(),
        ),
    ];
    let given = all.into_iter().filter(|(_, values)| !values.is_empty());
    given
        .map(|(title, values)| (title.to_owned(), values.join(" ")))
        .collect()
}

pub(crate) fn source_view(source: &SourceTreeRef) -> SourceView {
    SourceView {
        tree: source.tree.to_string(),
        files: source.files,
        bytes: source.bytes,
        revision: source.revision.clone(),
        remote: source.remote.clone(),
    }
}

pub(crate) fn resources_view(resources: &ResourceRequest) -> ResourcesView {
    ResourcesView {
        cpu_milli: Some(resources.cpu_milli),
        memory_bytes: Some(resources.memory_bytes),
        gpu_milli: Some(resources.gpu_milli),
        vram_bytes: Some(resources.vram_bytes),
        disk_bytes: Some(resources.disk_bytes),
        gpu_models: resources.gpu_models.clone(),
        constraints: resources
            .constraints
            .iter()
            .filter(|label| !Sandbox::is_own_label(label))
            .map(|(name, value)| format!("{name}={value}"))
            .collect(),
        nodes: Some(resources.nodes),
        exclusive: resources.exclusive,
    }
}

pub(crate) fn origin_view(origin: Origin) -> OriginView {
    let (how, experiment) = match origin {
        Origin::Clone(id) => ("clone", id),
        Origin::Rerun(id) => ("rerun", id),
    };
    OriginView {
        how: how.to_owned(),
        experiment: experiment.to_string(),
    }
}

pub(crate) fn data_request(used: &DataUse) -> DataRequest {
    DataRequest {
        name: used.name.clone(),
        version: Some(used.version),
        path: used.written_path(),
    }
}

/// Output paths as `--output` takes them.
pub(crate) fn output_texts(outputs: &Outputs) -> Vec<String> {
    let text = |path: &String| {
        if path == Outputs::CHANGED {
            ".".to_owned()
        } else {
            path.clone()
        }
    };
    outputs.paths.iter().map(text).collect()
}

fn prerequisite_text(prerequisite: &Prerequisite) -> String {
    let ids: Vec<String> = prerequisite
        .experiments
        .iter()
        .map(ToString::to_string)
        .collect();
    match prerequisite.path.as_str() {
        "" => ids.join(","),
        path => format!("{}:{path}", ids.join(",")),
    }
}

/// The request that asks for just this. Learned estimates are not part of a request.
pub(crate) fn request_of(spec: &ExperimentSpec) -> SubmitRequest {
    let policy = &spec.policy;
    let rule = policy.stop_rule.as_ref();
    SubmitRequest {
        name: spec.name.clone(),
        command: spec.command.clone(),
        source: spec.source.as_ref().map(source_view),
        data: spec.data.iter().map(data_request).collect(),
        environment: environment_view(&spec.environment),
        terminal: spec.sandbox.terminal,
        omitted_paths: spec.omitted_paths.to_vec(),
        omitted_names: spec.omitted_names.to_vec(),
        absolute_paths: spec.absolute_paths.to_vec(),
        working_directory: spec.working_directory.clone(),
        variables: spec.variables.clone(),
        secrets: spec.sandbox.secrets.iter().map(secret_request).collect(),
        parameters: spec.parameters.clone(),
        resources: resources_view(&spec.resources),
        queue: Some(spec.queue.to_string()),
        priority: policy.priority,
        retries_node_lost: Some(policy.retries_node_lost),
        retries_failed: Some(policy.retries_failed),
        time_limit_ms: Some(policy.time_limit_ms.0),
        idle_limit_ms: Some(policy.idle_limit_ms.0),
        lease_ms: Some(policy.lease_ms.0),
        stop_grace_ms: Some(policy.stop_grace_ms.0),
        prefer_nodes: spec.prefer_nodes.iter().map(ToString::to_string).collect(),
        checkpoint_directory: policy.checkpoint_directory.clone(),
        checkpoint_request: policy.checkpoint_request.map(|way| way.to_string()),
        vram_overuse: Some(policy.overuse.to_string()),
        stop_when: rule.map(ToString::to_string),
        max_cost_microdollars: Some(policy.max_cost_microdollars),
        metric_patterns: policy.metric_patterns.to_vec(),
        after: spec.after.iter().map(prerequisite_text).collect(),
        outputs: output_texts(&spec.outputs),
        no_outputs: *spec.outputs.disabled,
        output_max_bytes: Some(spec.outputs.max_bytes),
        outputs_kept_ms: Some(spec.outputs.kept_for.0),
        mounts: mount_texts(&spec.sandbox),
        container: spec.sandbox.container.clone(),
        fail_if_impossible: false,
    }
}

/// The outermost omitted paths within the checkout, and the omitted names that no clone has supplied since.
pub(super) fn not_submitted(spec: &ExperimentSpec) -> Vec<String> {
    let paths = &spec.omitted_paths;
    let is_supplied = |name: &str| {
        let variables = spec.variables.iter().map(|(variable, _)| variable);
        let secrets = spec.sandbox.secrets.iter().map(|secret| &secret.variable);
        (variables.chain(secrets)).any(|variable| name.strip_prefix('$') == Some(variable))
    };
    let names = spec.omitted_names.iter().filter(|name| !is_supplied(name));
    let is_outermost = |path: &&str| {
        path.rsplit_once('/')
            .is_none_or(|(parent, _)| !paths.iter().any(|other| other == parent))
    };
    let inside = paths
        .iter()
        .map(String::as_str)
        .filter(|path| !path.starts_with("../"));
    Vec::from_iter(
        inside
            .filter(is_outermost)
            .map(str::to_owned)
            .chain(names.cloned()),
    )
}
