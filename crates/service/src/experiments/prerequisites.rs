//! Resolves `--after` at submission.

use state_machine::ExperimentPhase;
use types::{ExperimentId, Prerequisite, validate_tree_path};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;

impl Handle {
    /// Each text is `ID[,ID…][:PATH]`, where an id may name a sweep.
    pub(crate) async fn resolve_prerequisites(
        &self,
        texts: &[String],
    ) -> Result<Vec<Prerequisite>, ServiceError> {
        let mut resolved = Vec::new();
        for text in texts {
            self.freshen(ReadOptions::default()).await?;
            let (names, path) = text.split_once(':').unwrap_or((text, ""));
            let path = path.trim_end_matches('/').trim_start_matches("./");
            if text.contains(':') && path != "." {
                validate_tree_path(path)
                    .map_err(|error| invalid(&format!("--after {text}: {error}")))?;
            }
            let mut experiments = Vec::new();
            for name in names.split(',') {
                experiments.extend(self.experiments_named(name, !path.is_empty()).await?);
            }
            resolved.push(Prerequisite {
                experiments,
                path: path.to_owned(),
            });
        }
        Ok(resolved)
    }

    /// Names the earlier stages whose files this job will not have in place.
    pub(crate) async fn omitted_stages(&self, after: &[Prerequisite]) -> Vec<String> {
        let in_place = |after: &[Prerequisite]| {
            let stages = after
                .iter()
                .filter(|one| one.path == "." && one.experiments.len() == 1);
            Vec::from_iter(stages.map(|one| one.experiments[0]))
        };
        let several = after
            .iter()
            .filter(|one| one.path == "." && one.experiments.len() > 1);
        let mut warnings = Vec::from_iter(several.map(|Prerequisite { experiments, path }| {
            let id = experiments[0];
            format!("--after names several experiments, so each has a directory such as {path}/{id}; `--after {id}:{path}` puts the files of one directly there")
        }));
        for id in in_place(after) {
            // An unknown prerequisite fails the submission itself.
            let Ok(stage) = self.find(&id.to_string()).await else {
                continue;
            };
            let omitted = in_place(&stage.spec.after)
                .into_iter()
                .filter(|earlier| !after.iter().any(|one| one.experiments.contains(earlier)));
            warnings.extend(omitted.map(|earlier| {
                format!("the job gets only the files that {id} wrote, not those that it had from {earlier}; if it needs them, add `--after {earlier}:.` first")
            }));
        }
        warnings
    }

    async fn experiments_named(
        &self,
        name: &str,
        needs_outputs: bool,
    ) -> Result<Vec<ExperimentId>, ServiceError> {
        let state = self.inner.consensus.state();
        let sweep = match Box::pin(self.find_sweep(name)).await {
            _ if self.resolve(name).is_ok() => None,
            Err(error) if error.kind == ErrorKind::NotFound && !name.starts_with("g-") => None,
            found => Some(found?),
        };
        let names: Vec<String> = match sweep {
            Some(sweep) => self
                .sweep_members(&sweep)
                .await?
                .iter()
                .map(|member| member.id.to_string())
                .collect(),
            None => vec![name.to_owned()],
        };
        let mut ids = Vec::new();
        for name in names {
            let found = self.find(&name).await?;
            // The state machine checks the rest, but cannot see archived experiments.
            let has_failed = matches!(&found.phase, ExperimentPhase::Ended { cause, .. } if !state.lets_dependents_start(cause));
            if has_failed && state.experiment(found.id).is_none() {
                return Err(invalid(&format!(
                    "--after {name}: that experiment did not succeed"
                )));
            }
            if let Some(why) = state
                .outputs_gone(&found, self.cluster_time())
                .filter(|_| needs_outputs)
            {
                return Err(invalid(&format!(
                    "--after {name}: its outputs are gone: {why}"
                )));
            }
            ids.push(found.id);
        }
        Ok(ids)
    }
}
