//! The files that only an earlier attempt of an experiment wrote.

use std::collections::BTreeMap;

use api::OutputsView;
use state_machine::Experiment;
use types::{CauseKind, SourceTree, TreeEntry, TreeEntryKind};

use crate::handle::Handle;
use crate::views::outputs::{last_kept, output_view};

/// Whether each attempt starts with the files of the one before, so that its outputs include those that it did not delete.
pub(crate) fn resumes(experiment: &Experiment) -> bool {
    !experiment.spec.policy.checkpoint_directory.is_empty()
}

impl Handle {
    /// What the last attempt wrote. The further files that `muster get` gives are named as left out.
    pub(crate) async fn last_attempts_outputs(
        &self,
        experiment: &Experiment,
    ) -> Result<OutputsView, crate::ServiceError> {
        let outputs = async |number| match self.kept_outputs(experiment, number).await {
            Err(error) if error.code == "no-outputs" => Ok(OutputsView::default()),
            view => view,
        };
        let last = experiment.attempts.last().map(|last| last.token.attempt);
        let (mut written, all) = (outputs(last).await?, outputs(None).await?);
        let earlier = Some(all.attempt).filter(|attempt| Some(*attempt) != last);
        for entry in &all.entries {
            let attempt = entry.earlier_attempt.or(earlier);
            written
                .left_out
                .extend(attempt.map(|attempt| format!("{} (of attempt {attempt})", entry.path)));
        }
        Ok(written)
    }

    /// Completes the outputs of one attempt with the files that only earlier ones wrote, and marks those.
    pub(super) async fn add_earlier_outputs(
        &self,
        experiment: &Experiment,
        view: &mut OutputsView,
    ) {
        let last = experiment.attempts.last().map(|last| last.token.attempt);
        if resumes(experiment) {
            return add_losses(experiment, view.attempt, &mut view.left_out);
        }
        if experiment.attempts.len() < 2 {
            return;
        }
        for entry in &mut view.entries {
            entry.earlier_attempt = Some(view.attempt).filter(|own| Some(*own) != last);
        }

        let mut trees: BTreeMap<u32, BTreeMap<String, TreeEntry>> = BTreeMap::new();
        for attempt in experiment.attempts.iter().rev() {
            let number = attempt.token.attempt;
            for (rank, kept) in last_kept(attempt) {
                let entries = match self.source_tree(kept.tree, &[]).await {
                    Ok(SourceTree::V1 { entries, .. }) => entries,
                    Err(error) => {
                        let line = format!("outputs of attempt {number} ({error})");
                        view.left_out.push(line);
                        continue;
                    }
                };
                let tree = trees.entry(rank).or_default();
                for entry in entries {
                    if !is_free(tree, &entry.path) {
                        continue;
                    }
                    tree.insert(entry.path.clone(), entry.clone());
                    if number < view.attempt {
                        let mut earlier = output_view(rank, entry);
                        earlier.earlier_attempt = Some(number);
                        view.entries.push(earlier);
                    }
                }
            }
        }
        view.entries
            .sort_by(|one, other| (one.rank, &one.path).cmp(&(other.rank, &other.path)));
    }
}

/// Adds what was not kept of the attempts before `before` whose files are passed on.
pub(crate) fn add_losses(experiment: &Experiment, before: u32, lines: &mut Vec<String>) {
    let skipped = if resumes(experiment) {
        0
    } else {
        experiment.attempts.len().saturating_sub(1)
    };
    for attempt in &experiment.attempts[skipped..] {
        let number = attempt.token.attempt;
        if number >= before {
            break;
        }
        if attempt
            .end
            .as_ref()
            .is_some_and(|end| end.cause.kind == CauseKind::NodeLost)
        {
            lines.push(format!("attempt {number}: its latest changes to files outside the checkpoint, such as a log or best model (its node was lost)"));
        }
        for line in last_kept(attempt).flat_map(|(_, kept)| &kept.left_out) {
            if !executor::is_absence(line) && !lines.iter().any(|known| known.ends_with(line)) {
                lines.push(format!("attempt {number}: {line}"));
            }
        }
    }
}

/// Adds the entries whose paths are free.
pub(crate) fn add_absent(tree: &mut BTreeMap<String, TreeEntry>, entries: Vec<TreeEntry>) {
    for entry in entries {
        if is_free(tree, &entry.path) {
            tree.insert(entry.path.clone(), entry);
        }
    }
}

/// Whether an entry at this path would leave it a tree.
fn is_free(tree: &BTreeMap<String, TreeEntry>, path: &str) -> bool {
    let below = format!("{path}/");
    let has_children = tree
        .range(below.clone()..)
        .next()
        .is_some_and(|(other, _)| other.starts_with(&below));
    let mut parents = path
        .match_indices('/')
        .filter_map(|(end, _)| tree.get(&path[..end]));
    let is_below_leaf = parents.any(|parent| parent.kind != TreeEntryKind::Directory);
    !has_children && !is_below_leaf && !tree.contains_key(path)
}
