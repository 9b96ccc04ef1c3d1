//! Headings such as `Validation`, which describe the results below them.

use std::collections::BTreeSet;

use crate::curves::names::{is_split, parts};
use crate::curves::steps::Position;

pub(super) const BEST: &str = "best";
/// Of one heading.
const MAX_NAMES: usize = 256;

#[derive(Debug)]
struct Heading {
    split: String,
    /// Its logging prefix without digits, if that has a split too, as the name of a function `train` has.
    prefix: String,
    /// Of the results below it so far.
    names: BTreeSet<String>,
    /// The lines below it count their own batches.
    has_batches: bool,
}

#[derive(Debug, Default)]
pub(in crate::curves) struct Headings {
    current: Option<Heading>,
    /// The counters of the last line with results.
    last: Position,
}

impl Headings {
    pub(super) fn set(&mut self, split: Option<&str>) {
        self.current = split.map(|split| Heading {
            split: split.to_owned(),
            prefix: String::new(),
            names: BTreeSet::new(),
            has_batches: false,
        });
    }

    pub(super) fn set_prefix(&mut self, prefix: &str) {
        if let Some(heading) = self
            .current
            .as_mut()
            .filter(|_| parts(prefix).any(is_split))
        {
            heading.prefix = prefix.replace(char::is_numeric, "");
        }
    }

    /// What a line shares with the start of its heading says nothing about its split.
    pub(super) fn without_prefix(&self, line: String) -> String {
        // The next heading keeps its own.
        let heading = self
            .current
            .as_ref()
            .filter(|_| !line.trim_end().ends_with(':'));
        let prefix = heading.map_or("", |heading| &heading.prefix);
        let mut letters = line
            .char_indices()
            .filter(|(_, letter)| !letter.is_numeric());
        let mut expected = prefix.chars();
        let has_prefix =
            expected.all(|own| letters.next().is_some_and(|(_, letter)| letter == own));
        match letters.next().filter(|_| has_prefix && !prefix.is_empty()) {
            Some((at, _)) => format!("| {}", &line[at..]),
            None => line,
        }
    }

    /// Moves the heading `Best result:` into the line below it, if that names an epoch up to the `current` one.
    pub(super) fn label_best(
        &mut self,
        line: String,
        own: Position,
        current: Option<i64>,
    ) -> String {
        let looks_back = own.step.is_none() && own.epoch.is_some() && own.epoch <= current;
        let is_new_best = |heading: &mut Heading| heading.split == BEST && heading.names.is_empty();
        match self.current.take_if(|one| looks_back && is_new_best(one)) {
            Some(_) => format!("{BEST}: {}", line.trim_start()),
            None => line,
        }
    }

    /// The split of a heading, if no line with results has followed it yet.
    pub(in crate::curves) fn take_unused(&mut self) -> Option<String> {
        let heading = self.current.take_if(|heading| heading.names.is_empty())?;
        Some(heading.split)
    }

    /// The split of the heading above a line with results. `is_in_epoch`: the line belongs to an epoch that has already begun.
    ///
    /// A heading ends where a name is repeated or a counter changes. The exception is a new count of batches directly below it,
    /// which it describes for as long as that count rises.
    pub(super) fn above(
        &mut self,
        own: Position,
        values: &[(String, f64)],
        is_in_epoch: bool,
    ) -> Option<String> {
        let last = std::mem::replace(&mut self.last, own);
        let mut heading = self.current.take()?;
        let counts = own.step.zip(last.step).filter(|_| is_in_epoch);
        heading.has_batches = counts.is_some_and(|(step, last_step)| {
            let has_other_total = own.total != last.total;
            match heading.names.is_empty() {
                true => step < last_step || has_other_total && own.total.and(last.total).is_some(),
                false => heading.has_batches && step > last_step && !has_other_total,
            }
        });

        let is_new = values.iter().all(|(name, _)| !heading.names.contains(name));
        let is_in_place = own == Position::default() || own == last;
        if !(heading.has_batches || is_new && is_in_place) || heading.names.len() > MAX_NAMES {
            return None;
        }
        (heading.names).extend(values.iter().map(|(name, _)| name.clone()));
        Some(self.current.insert(heading).split.clone())
    }
}
