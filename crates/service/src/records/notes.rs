//! Warnings in the notes of a run.

use ::tracking::Entity;

/// Starts a line in the notes of a Hydra trial, which has no log.
pub(crate) const WARNING_NOTE: &str = "\nMetric warning: ";

pub(super) fn notice(run: &Entity) -> Option<String> {
    let text = "its notes have warnings about these metrics: muster show";
    (run.notes.contains(WARNING_NOTE)).then(|| format!("{text} {}", run.id))
}
