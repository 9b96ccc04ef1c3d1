//! An experiment once more: with changes, or exactly as it was.

use ::tracking::{Entity, Part};
use api::{CloneRequest, DataRequest, RerunRequest, SubmitReply};
use scheduler::{NODE_LABEL, wants_gpus};
use state_machine::Experiment;
use types::{
    Author, Checkpoint, DataUse, Environment, ExperimentId, ExperimentSpec, Origin, RequestId,
    conda_label,
};

use crate::error::{ErrorKind, ServiceError};
use crate::experiments::spec_request::{check_filled_paths, spec_of};
use crate::experiments::spec_views::request_of;
use crate::handle::Handle;
use crate::rpc::arguments::Again;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::storage::data::check_data_count;
use crate::storage::safe_trees::REPLICATION_PATIENCE;
use crate::worker::attempt_facts::{image_of, packages_of};

/// Files of a source that are named when they are gone.
const NAMED_FILES: usize = 3;

pub(super) fn is_read_from(task: Option<&Entity>, name: &str) -> bool {
    task.is_some_and(|task| task.parameters.contains_key(name) || name.starts_with("Hydra/"))
}

/// Whether the command, rather than only a variable, gives the job this parameter.
pub(super) fn is_passed(spec: &ExperimentSpec, name: &str) -> bool {
    spec.has_placeholder(name) || spec.argument(name).is_some()
}

/// `batch_size` changes the original's `batch-size`, and takes that spelling so that filters and tables match the two.
pub(super) fn respell(name: &mut String, original: &ExperimentSpec) {
    let switch = original.fixed_switch(name);
    let mut known = original
        .parameters_and_arguments()
        .into_iter()
        .map(|(known, _)| known)
        .chain(switch.map(|option| option.trim_start_matches('-').to_owned()));
    if let Some(known) = known.find(|known| known.replace('-', "_") == name.replace('-', "_"))
        && (!original.has_placeholder(name) || original.has_switch(name))
    {
        *name = known;
    }
}

/// Whether a `{name}` in the command is for the program to fill, as in `--lr 0.1 --checkpoint {epoch}-{lr}`: the original got it as text.
fn is_own_template(original: &ExperimentSpec, name: &str) -> bool {
    let is_fixed = |value: &String| !types::parameter_places(value).contains(&name);
    original.parameters.iter().all(|(known, _)| known != name)
        && original.argument(name).as_ref().is_some_and(is_fixed)
}

impl Handle {
    /// Submits an experiment that is another with changes; its source is not sent again.
    ///
    /// # Errors
    /// Nothing or several fit the text, its source is gone, the changes make no sense, or no majority answers.
    pub async fn clone_experiment(
        &self,
        caller: &Caller,
        id: &str,
        request: CloneRequest,
        key: Option<&str>,
    ) -> Result<SubmitReply, ServiceError> {
        let key = key.map(|key| format!("clone {id} {key}"));
        let again = Again::Clone(Box::new(request));
        self.again(caller, id, again, key.as_deref()).await
    }

    /// Submits an experiment exactly as it was.
    ///
    /// # Errors
    /// Nothing or several fit the text, its source is gone, there is no such node, or no majority answers.
    pub async fn rerun(
        &self,
        caller: &Caller,
        id: &str,
        request: RerunRequest,
        key: Option<&str>,
    ) -> Result<SubmitReply, ServiceError> {
        let key = key.map(|key| format!("rerun {id} {key}"));
        let again = Again::Rerun(request);
        self.again(caller, id, again, key.as_deref()).await
    }

    async fn again(
        &self,
        caller: &Caller,
        id: &str,
        again: Again,
        key: Option<&str>,
    ) -> Result<SubmitReply, ServiceError> {
        let mut request = Request::Again(id.to_owned(), again);
        request.check_role(caller.role)?;
        let (_, original) = self.latest_job(caller, id, ReadOptions::default()).await?;
        let replaced = match &request {
            Request::Again(_, Again::Clone(changes)) => changes.data.as_slice(),
            _ => &[],
        };
        self.secure_code_of(&original, replaced).await?;
        if let Request::Again(id, _) = &mut request {
            // By its whole id: a name may be another's by then.
            *id = original.id.to_string();
        }
        match self.call(caller, request, key).await? {
            Reply::Submit(reply) => Ok(reply),
            other => Err(unexpected(&other)),
        }
    }

    /// Makes sure that what it ran is still there and stored as that of a new one would be, or says what is gone.
    pub(super) async fn secure_code_of(
        &self,
        original: &Experiment,
        replaced: &[DataRequest],
    ) -> Result<(), ServiceError> {
        let spec = &original.spec;
        if let Environment::Locked(lock) = &spec.environment {
            let secured = self.secure_environment(lock.spec, REPLICATION_PATIENCE);
            secured.await.map_err(|error| match error.code.as_str() {
                "blobs-missing" | "unknown-blob" => gone(original, "the list of its packages"),
                _ => error,
            })?;
        }
        let gives_way = |data: &DataUse| {
            let mut replaced = replaced.iter();
            replaced.any(|new| takes_place((&new.name, &new.path), data))
        };
        for data in spec.data.iter().filter(|data| !gives_way(data)) {
            let what = format!("data set {}@{}", data.name, data.version);
            // Its files stay where they are: they may be more than this machine has room for.
            let stored = self.stored_tree(data.tree).await;
            let stored = stored.map_err(|error| match error.code.as_str() {
                "blobs-missing" | "unknown-blob" => gone(original, &what),
                _ => error,
            })?;
            if !stored.lost.is_empty() {
                return Err(gone(original, &what));
            }
        }
        let Some(source) = &spec.source else {
            return Ok(());
        };
        let stored = self.stored_tree(source.tree).await;
        let stored = stored.map_err(|error| match error.code.as_str() {
            "blobs-missing" => gone(original, "the list of its files"),
            _ => error,
        })?;
        if !stored.lost.is_empty() {
            return Err(gone(original, &listed(&stored.lost)));
        }
        match stored.is_safe {
            true => Ok(()),
            false => self.secure_tree(source.tree, REPLICATION_PATIENCE).await,
        }
    }

    pub(crate) async fn execute_again(
        &self,
        author: &Author,
        request_id: RequestId,
        id: &str,
        again: Again,
    ) -> Result<SubmitReply, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let (mut spec, fail_if_impossible, mut warnings) = match again {
            Again::Clone(changes) => {
                let fail = changes.fail_if_impossible;
                let original = self.find(id).await?;
                let spec = self.clone_spec(&original, *changes).await?;
                let warnings = self.clone_warnings(id, &original.spec, &spec).await?;
                (spec, fail, warnings)
            }
            Again::Tracked(_, request) => {
                let fail = request.fail_if_impossible;
                let (mut spec, _) = self.spec_for(*request).await?;
                spec.origin = Some(Origin::Clone(self.find_subject(id, Vec::new()).await?.id));
                let warnings = self
                    .clone_warnings(id, &ExperimentSpec::default(), &spec)
                    .await?;
                (spec, fail, warnings)
            }
            Again::Rerun(wish) => {
                let original = self.find(id).await?;
                let mut spec = self.rerun_spec(&original, wish.node.as_deref())?;
                if wish.from_checkpoint {
                    spec.begins_from = self.begins_from(&original, true)?;
                }
                (spec, wish.fail_if_impossible, Vec::new())
            }
        };
        warnings.extend(self.without_lost_pins(&mut spec).await);
        self.check_secrets(author, request_id, &spec).await?;
        let prospects = self.prospects(request_id, &spec.resources, fail_if_impossible);
        warnings.extend(prospects.await?);
        self.propose_spec(author, request_id, spec, warnings).await
    }

    pub(super) async fn clone_spec(
        &self,
        original: &Experiment,
        mut changes: CloneRequest,
    ) -> Result<ExperimentSpec, ServiceError> {
        let uses_placeholder = |name: &str| {
            let mut texts = changes
                .command
                .iter()
                .chain(changes.variables.iter().map(|(_, value)| value));
            texts.any(|text| types::parameter_places(text).contains(&name))
        };
        for (name, _) in &mut changes.parameters {
            if !uses_placeholder(name) {
                respell(name, &original.spec);
            }
        }
        let preferred = self.preferred(&changes.prefer_nodes)?;
        let goes_on = changes.from_checkpoint;
        let data = self.resolve_data(&changes.data)?;
        let after = self.resolve_prerequisites(&changes.after).await?;
        let changed = changes.parameters.clone();
        let keeps_command = changes.command.is_empty();
        let mut spec = cloned(&original.spec, original.id, changes)?;
        for (name, value) in &changed {
            if keeps_command && is_own_template(&original.spec, name) {
                for word in &mut spec.command {
                    *word = word.replace(&format!("{{{name}}}"), &format!("{{{{{name}}}}}"));
                }
            }
            spec.bind_argument(name, Some(value));
            self.bind_switch(&mut spec, name, [value]);
        }
        // A new command may pass another value than the original's parameter had.
        for at in 0..spec.parameters.len() {
            let name = &spec.parameters[at].0;
            let is_inherited = changed.iter().all(|(other, _)| other != name);
            if is_inherited
                && is_passed(&original.spec, name)
                && !spec.has_placeholder(name)
                && let Some(value) = spec.argument(name)
            {
                spec.parameters[at].1 = types::fill_parameters(&value, &spec.parameters);
            }
        }
        check_filled_paths(&spec, std::iter::empty())?;
        if !after.is_empty() {
            *spec.after = after;
        }
        replace_data(&mut spec.data, data)?;
        spec.begins_from = self.begins_from(original, goes_on)?;
        as_it_ran(original, &mut spec);
        if !preferred.is_empty() {
            spec.prefer_nodes = preferred;
        }
        Ok(spec)
    }

    /// Lets a parameter whose `values` are all booleans turn the switch of its name on and off.
    pub(super) fn bind_switch<'a>(
        &self,
        spec: &mut ExperimentSpec,
        name: &str,
        values: impl IntoIterator<Item = &'a String>,
    ) {
        // Nodes of earlier releases would pass the placeholder to the program.
        let mut values = values.into_iter();
        if self.data_level() >= 9 && values.all(|value| types::switch_state(value).is_some()) {
            spec.bind_switch(name);
        }
    }

    /// The ClearML task from which the script of `id` reads its parameters, if there is one.
    pub(super) async fn parameter_source(&self, id: &str) -> Result<Option<Entity>, ServiceError> {
        let parts = vec![Part::Parameters, Part::Attributes(Entity::QUEUE.to_owned())];
        let entity = self.find_subject(id, parts).await?.entity;
        Ok(
            entity
                .filter(|run| run.execution.is_none() || !run.attribute(Entity::QUEUE).is_empty()),
        )
    }

    /// Fetches the list of versions that it is to have; does without, and says so, if no machine that answers has it.
    pub(super) async fn without_lost_pins(&self, spec: &mut ExperimentSpec) -> Option<String> {
        let Environment::Locked(lock) = &mut spec.environment else {
            return None;
        };
        let error = self.list_of_packages(lock.pins?).await.err()?;
        lock.pins = None;
        Some(format!(
            "its original package versions are no longer known ({error}), so current ones are installed"
        ))
    }

    /// The last checkpoint of an experiment, for one that goes on from there.
    fn begins_from(
        &self,
        original: &Experiment,
        goes_on: bool,
    ) -> Result<Option<Checkpoint>, ServiceError> {
        if !goes_on {
            return Ok(None);
        }
        let id = original.id;
        let state = self.inner.consensus.state();
        let gone = state.outputs_gone(original, self.cluster_time());
        let last = original.checkpoints.last().filter(|_| gone.is_none());
        let last = last.ok_or_else(|| {
            let why = gone.unwrap_or_else(|| "none was kept".to_owned());
            let message = format!("{id} has no checkpoint to resume from: {why}");
            let error = ServiceError::new(ErrorKind::Conflict, "no-checkpoint", message);
            error.hint(format!("only unfinished experiments with --checkpoint DIR can be resumed; after success, `muster get {id}` downloads the last checkpoint, and `--after {id}:.` starts a job with it"))
        })?;
        Ok(Some(Checkpoint {
            attempt: 0,
            ..last.clone()
        }))
    }

    fn rerun_spec(
        &self,
        original: &Experiment,
        node: Option<&str>,
    ) -> Result<ExperimentSpec, ServiceError> {
        let mut spec = original.spec.as_ref().clone();
        as_it_ran(original, &mut spec);
        spec.origin = Some(Origin::Rerun(original.id));
        let Some(text) = node else {
            return Ok(spec);
        };
        if spec.resources.nodes > 1 {
            let message = format!(
                "{} runs on {} nodes at the same time, so it cannot run on a single one",
                original.id, spec.resources.nodes
            );
            let error = ServiceError::new(ErrorKind::Invalid, "several-nodes", message);
            return Err(
                error.hint("leave out --on, or clone it with --nodes 1 --constraint node=NAME")
            );
        }
        let state = self.inner.consensus.state();
        let found = state.resolve_node(text);
        let node = found.map_err(|error| {
            ServiceError::new(ErrorKind::NotFound, "unknown-node", error.to_string())
        })?;
        let name = state.node(&node).map(|record| record.facts.name.clone());
        // Several nodes may have one name.
        let name = name.map(|name| match state.resolve_node(&name) {
            Ok(named) if named == node => name,
            Ok(_) | Err(_) => node.to_string(),
        });
        let constraints = &mut spec.resources.constraints;
        // That of an earlier rerun would keep it from everywhere.
        constraints.retain(|(label, _)| label != NODE_LABEL);
        constraints.extend(name.map(|name| (NODE_LABEL.to_owned(), name)));
        Ok(spec)
    }
}

/// Has it run with the packages that the original had, in their versions, and in the same image, whatever their names mean now.
fn as_it_ran(original: &Experiment, spec: &mut ExperimentSpec) {
    spec.environment = original.spec.environment.clone();
    // Conda has other builds for machines with GPUs, which it chooses by itself.
    let is_other_build = spec.resources.constraints.contains(&conda_label())
        && wants_gpus(&original.spec.resources) != wants_gpus(&spec.resources);
    if let Environment::Locked(lock) = &mut spec.environment {
        lock.pins = packages_of(original).or(lock.pins);
        lock.pins.take_if(|_| is_other_build);
        if let Some(python) = python_of(original) {
            lock.python = python;
        }
    }
    if let Some(image) = image_of(original)
        && spec.sandbox.container == original.spec.sandbox.container
    {
        image.clone_into(&mut spec.sandbox.container);
    }
}

/// The Python that its packages are for: `3.11` of `3.11.7`; none: it had none yet.
fn python_of(original: &Experiment) -> Option<String> {
    let facts = original.attempts.iter().rev();
    let mut facts = facts.filter_map(|attempt| attempt.ranks.first()?.facts.as_deref());
    let version = facts
        .find(|facts| !facts.python.is_empty())?
        .python
        .as_str();
    let parts: Vec<_> = version.split('.').take(2).collect();
    Some(parts.join("."))
}

/// The original with the changes, checked as a submission is.
fn cloned(
    original: &ExperimentSpec,
    id: ExperimentId,
    changes: CloneRequest,
) -> Result<ExperimentSpec, ServiceError> {
    let memory_open = original.resources.memory_open && changes.resources.memory_bytes.is_none();
    let mut request = request_of(original);
    if changes.no_outputs == Some(true) {
        request.outputs.clear();
    } else if !changes.outputs.is_empty() {
        // They are added to the default selection too.
        request.outputs = original.outputs.selection();
    }
    let mut spec = spec_of(request.with_changes(changes))?;
    spec.resources.memory_open = memory_open;
    // Other constraints than before are no other packages.
    let constraints = &mut spec.resources.constraints;
    if original.resources.constraints.contains(&conda_label())
        && !constraints.contains(&conda_label())
    {
        constraints.push(conda_label());
    }
    let mut policy = spec.policy;
    policy.expected_ms = original.policy.expected_ms;
    Ok(ExperimentSpec {
        after: original.after.clone(),
        data: original.data.clone(),
        prefer_nodes: original.prefer_nodes.clone(),
        origin: Some(Origin::Clone(id)),
        policy,
        ..spec
    })
}

/// Whether a data set of this name, read at this path, is read instead of another.
fn takes_place((name, path): (&str, &str), old: &DataUse) -> bool {
    DataUse::variable_of(name) == old.variable() || (!path.is_empty() && path == old.path)
}

/// Puts each in the place of what has its name or its path, and adds the others.
fn replace_data(data: &mut Vec<DataUse>, mut changes: Vec<DataUse>) -> Result<(), ServiceError> {
    for new in changes.iter_mut().filter(|new| new.path.is_empty()) {
        let same = data.iter().find(|old| old.variable() == new.variable());
        new.path = same.map_or_else(String::new, |same| same.path.clone());
    }
    data.retain(|old| {
        let mut changes = changes.iter();
        !changes.any(|new| takes_place((&new.name, &new.path), old))
    });
    data.extend(changes);
    check_data_count(data.len())
}

/// `a, b, c and 4 more files`.
fn listed(names: &[String]) -> String {
    let first = names[..names.len().min(NAMED_FILES)].join(", ");
    match names.len().saturating_sub(NAMED_FILES) {
        0 => format!("{first} of its code"),
        more => format!("{first} and {more} more files of its code"),
    }
}

fn gone(original: &Experiment, what: &str) -> ServiceError {
    let id = original.id;
    let message =
        format!("{what} is unavailable: no reachable node has it, so {id} cannot run again");
    let source = original.spec.source.as_ref();
    let revision = source.map_or("", |source| source.revision.as_str());
    let hint = match revision {
        "" => {
            "start the nodes that are down (`muster nodes`), or submit it again from its directory"
                .to_owned()
        }
        commit => format!(
            "start the nodes that are down (`muster nodes`), or submit it again from a checkout of commit {commit}"
        ),
    };
    ServiceError::new(ErrorKind::Unavailable, "code-gone", message).hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::{ResourcesView, SubmitRequest};

    #[test]
    fn what_is_gone_is_named_and_the_rest_counted() {
        assert_eq!(listed(&["a".to_owned()]), "a of its code");
        assert_eq!(
            listed(&["a", "b", "c", "d", "e"].map(str::to_owned)),
            "a, b, c and 2 more files of its code"
        );
    }

    #[test]
    fn another_data_set_takes_the_place_of_its_name_or_path() {
        let set = |name: &str, version, path: &str| DataUse {
            name: name.to_owned(),
            version,
            tree: types::BlobHash::of(name.as_bytes()),
            path: path.to_owned(),
        };
        let mut data = vec![
            set("train", 1, "in"),
            set("test", 1, ""),
            set("words", 1, "w"),
        ];
        let changes = vec![
            set("train", 2, ""),
            set("names", 1, "w"),
            set("more", 1, ""),
        ];
        replace_data(&mut data, changes).unwrap();
        let expected = [
            set("test", 1, ""),
            set("train", 2, "in"),
            set("names", 1, "w"),
            set("more", 1, ""),
        ];
        assert_eq!(data, expected);
        let many = (0..DataUse::MAX).map(|number| set(&format!("n{number}"), 1, ""));
        assert!(replace_data(&mut data, many.collect()).is_err());
    }

    #[test]
    fn a_clone_for_other_machines_still_needs_one_with_conda() {
        let original = spec_of(SubmitRequest {
            command: vec!["solver".to_owned()],
            resources: constrained(&["conda=*", "zone=a"]),
            ..SubmitRequest::default()
        });
        let changes = CloneRequest {
            resources: constrained(&["zone=b"]),
            ..CloneRequest::default()
        };
        let clone = cloned(&original.unwrap(), ExperimentId::from_bits(1), changes).unwrap();
        let zone = ("zone".to_owned(), "b".to_owned());
        assert_eq!(clone.resources.constraints, [zone, conda_label()]);
    }

    fn constrained(constraints: &[&str]) -> ResourcesView {
        ResourcesView {
            constraints: constraints.iter().map(|one| (*one).to_owned()).collect(),
            ..ResourcesView::default()
        }
    }
}
