//! The last step of a dict, a table row or a `metric:` line, for the results below it that have none.

use std::collections::BTreeMap;

/// Kinds of lines that are remembered.
const MAX_KINDS: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct StatedStep {
    pub(super) step: Option<i64>,
    /// It has equalled the step of an ordinary line, so it also continues that.
    pub(super) is_same_counter: bool,
    /// The step that each kind of line took last, or `None` once it is counted.
    taken: BTreeMap<Vec<String>, Option<i64>>,
}

impl StatedStep {
    /// A kind of line that comes twice within one step has its own loop, and gets no further ones.
    pub(super) fn take(&mut self, kind: Vec<String>) -> Option<i64> {
        let step = self.step.filter(|_| self.taken.len() < MAX_KINDS)?;
        let taken = self.taken.entry(kind);
        *taken
            .and_modify(|last| *last = last.filter(|last| *last != step).and(Some(step)))
            .or_insert(Some(step))
    }
}
