//! Decides whether a line without results announces the epoch that it names, or only remarks on another.
//!
//! Words settle few cases, so each decision is checked against the next epoch that is certain.

use std::collections::BTreeMap;

use crate::curves::names::{is_among, is_evaluation};

/// Kinds of lines that are remembered.
const MAX_KINDS: usize = 256;
pub(super) const SAVING: &str = "save saved saving";

/// A line that names an epoch and has no result, or only that of a saved model.
pub(super) struct Mention<'a> {
    pub(super) epoch: i64,
    pub(super) words: &'a [&'a str],
    pub(super) is_start: bool,
    pub(super) is_end: bool,
}

#[derive(Debug)]
struct Guess {
    kind: String,
    previous: i64,
    named: i64,
    is_followed: bool,
    is_heading: bool,
    /// It goes back to a saved model, whose number may count from 0 although the printed epochs count from 1.
    may_be_file_number: bool,
    /// The first curve whose step depended on it.
    curve: Option<String>,
}

impl Guess {
    fn is_refuted_by(&self, next: i64) -> bool {
        if !self.is_followed {
            self.previous < self.named && self.named < next
        } else if self.named < self.previous {
            next >= self.previous && next - 1 > self.named
        } else {
            (self.previous..self.named).contains(&next) || next == self.named && !self.is_heading
        }
    }

    fn warning(&self) -> Option<String> {
        let (curve, kind) = (self.curve.as_ref()?, &self.kind);
        let (taken, other) = match self.is_followed {
            true => (self.named, self.previous),
            false => (self.previous, self.named),
        };
        Some(format!(
            "after a line with the words `{kind:.80}`, {curve} got epoch {taken} but may be of epoch {other}, and later points may be shifted too; print the epoch in the same line"
        ))
    }
}

#[derive(Debug, Default)]
pub(super) struct Mentions {
    /// Whether each kind of line is known to name the current epoch.
    kinds: BTreeMap<String, bool>,
    first: Option<i64>,
    certain: Option<i64>,
    /// The certain epochs leave gaps, which other lines may fill.
    has_gaps: bool,
    guess: Option<Guess>,
    pub(super) warning: Option<String>,
}

impl Mentions {
    /// For an epoch that is certain, such as one beside a result.
    pub(super) fn confirm(&mut self, epoch: i64) {
        if let Some(guess) = self.guess.take().filter(|guess| guess.is_refuted_by(epoch)) {
            self.warning = self.warning.take().or_else(|| guess.warning());
        }
        if self.certain != Some(epoch) {
            self.has_gaps = epoch.saturating_sub(self.certain.unwrap_or(0)) > 1;
        }
        self.first.get_or_insert(epoch);
        self.certain = Some(epoch);
    }

    /// For a point whose line has no epoch.
    pub(super) fn see_point(&mut self, curve: &str) {
        if let Some(guess) = &mut self.guess {
            guess.curve.get_or_insert_with(|| curve.to_owned());
            if guess.may_be_file_number {
                let epoch = guess.named;
                self.warning.get_or_insert_with(|| format!(
                    "{curve} got epoch {epoch} from a line about a loaded model; if the program numbers its files from 0, it belongs to the next printed epoch"
                ));
            }
        }
    }

    /// Whether the next results are of the epoch that the line names.
    pub(super) fn announces(&mut self, line: &Mention<'_>, current: Option<i64>) -> bool {
        let (named, previous) = (line.epoch, current.unwrap_or(line.epoch));
        let kind = line.words.join(" ").replace(char::is_numeric, "");
        if self.kinds.len() == MAX_KINDS {
            self.kinds.clear();
        }
        let is_reliable = self
            .kinds
            .entry(kind.clone())
            .or_insert(named == previous && self.guess.is_none());
        // No other line counts the epochs.
        if let Some(guess) = self
            .guess
            .take_if(|guess| guess.kind == kind && guess.named < named)
        {
            *is_reliable = true;
            let missed = guess.warning().filter(|_| !guess.is_followed);
            self.warning = self.warning.take().or(missed);
        }
        if line.words.is_empty() || *is_reliable && named >= previous {
            self.confirm(named);
            return true;
        }
        if named == previous {
            return true;
        }

        let has_any = |list| line.words.iter().any(|word| is_among(word, list));
        let is_phase = line.is_start
            || has_any("result results metrics stats summary report")
            || line.words.iter().any(|word| is_evaluation(word));
        // A checkpoint is often numbered from another start than the printed epochs.
        let is_of_file = has_any(SAVING) || has_any("checkpoint ckpt");
        let is_plausible = match named.saturating_sub(previous) {
            ..=0 => !has_any(SAVING),
            1 => self.has_gaps || !is_of_file,
            2.. => self.has_gaps || line.is_end || is_of_file,
        };
        let is_followed = *is_reliable || is_phase || is_plausible;
        // One that points depend on must still be checked.
        self.guess
            .take_if(|guess| guess.curve.is_none() && !guess.is_followed && is_followed);
        self.guess.get_or_insert(Guess {
            kind,
            previous,
            named,
            is_followed,
            is_heading: is_phase && line.words.len() <= 2,
            may_be_file_number: is_followed
                && named < previous
                && self.first == Some(1)
                && has_any("load loading loaded restore restoring restored"),
            curve: None,
        });
        is_followed
    }
}
