//! Divides a job's console among the trials that Hydra's basic launcher announces there.

use std::collections::BTreeSet;

use formats::curves::lines::{Line, LineMetrics};
use formats::metric_pattern::MetricPattern;
use types::Timestamp;

use super::{Curves, MAX_POINTS, source_of};

struct Trial {
    overrides: String,
    /// `None` once it is taken.
    curves: Option<Curves>,
    /// No next trial marks its end.
    is_last: bool,
    /// For its notes.
    remark: String,
}

const UNCLEAR: &str = " It has no metrics from the console, where its lines cannot be told from those of another multirun.";

#[derive(Default)]
pub(super) struct Printed {
    pub(super) patterns: Vec<MetricPattern>,
    trials: Vec<Trial>,
    /// Reads the lines of the newest trial.
    current: Option<LineMetrics>,
    /// The trials that the newest multirun has yet to start. `None` with a launcher that runs several at once.
    remaining: Option<usize>,
    /// Several multiruns printed at the same time.
    is_interleaved: bool,
    /// The trials that any launcher has announced.
    announced: usize,
    count: usize,
    last_at: u64,
}

impl Printed {
    pub(super) fn new(patterns: Vec<MetricPattern>) -> Self {
        Self {
            patterns,
            ..Self::default()
        }
    }

    pub(super) fn read(&mut self, line: Line<'_>) {
        self.last_at = line.at_ms;
        let of_hydra = line.text.split_once("HYDRA").map_or("", |(_, rest)| rest);
        if let Some((start, _)) = of_hydra.split_once(" jobs locally") {
            self.end_multirun();
            let count = start.rsplit(' ').next().unwrap_or_default();
            self.remaining = Some(count.parse().unwrap_or(usize::MAX));
        }
        let start = of_hydra
            .split_once("\t#")
            .and_then(|(_, rest)| rest.split_once(" : "));
        self.announced += usize::from(start.is_some());
        if let Some(((_, overrides), remaining)) = start.zip(self.remaining) {
            self.keep(u64::MAX);
            self.is_interleaved |= remaining == 0;
            self.remaining = Some(remaining.saturating_sub(1));
            self.trials.push(Trial {
                overrides: overrides.trim_end_matches("\u{1b}[0m").trim().to_owned(),
                curves: Some(Curves::default()),
                is_last: false,
                remark: String::new(),
            });
            self.current = Some(LineMetrics::new(self.patterns.clone(), false));
        } else if let Some(metrics) = &mut self.current {
            metrics.read(line);
            self.keep(line.at_ms);
        }
    }

    /// A warning if some trials have no directory of their own.
    pub(super) fn count_warning(&self, directories: usize) -> Option<String> {
        (self.announced > directories).then(|| format!(
            "Hydra announced {} trials, but there are runs for only {directories}; each needs a directory of its own with `.hydra`, and trials that share one also share its logs", self.announced
        ))
    }

    pub(super) fn end_multirun(&mut self) {
        self.keep(u64::MAX);
        if let Some((trial, _)) = self.trials.last_mut().zip(self.current.take()) {
            trial.is_last = true;
        }
    }

    /// A script may go on after its multirun. What no other trial has printed is taken for that script's, and stays with the job.
    pub(super) fn drop_later_output(&mut self) {
        let (last, others): (Vec<_>, Vec<_>) =
            self.trials.iter_mut().partition(|trial| trial.is_last);
        let curves = others.iter().flat_map(|trial| &trial.curves);
        let names = BTreeSet::from_iter(curves.flat_map(|curves| curves.by_name.keys()));
        for trial in last {
            let Some(curves) = &mut trial.curves else {
                continue;
            };
            let is_later = |name: &String, _: &mut _| !others.is_empty() && !names.contains(name);
            let dropped = Vec::from_iter(
                curves
                    .by_name
                    .extract_if(.., is_later)
                    .map(|(name, _)| name),
            );
            " Hydra does not mark the end of its last trial, so this one has any results that the job printed afterwards"
                .clone_into(&mut trial.remark);
            trial.remark += &match &dropped[..] {
                [] => ".".to_owned(),
                names => format!(
                    ". Those that no other trial has are only in the job's metrics: {}.",
                    api::abridged(names)
                ),
            };
        }
    }

    /// The curves of the next trial with these overrides, if it is known which lines are its own, and a remark for its notes.
    ///
    /// Directories come in the order of their names. That is the order of the multiruns only with Hydra's default, which is their time.
    /// `later` directories have the same overrides.
    pub(super) fn take(
        &mut self,
        overrides: &str,
        directory: &str,
        later: usize,
    ) -> (Curves, String) {
        let mut same = Vec::from_iter(
            self.trials
                .iter_mut()
                .filter(|trial| trial.overrides == overrides),
        );
        // A resumed attempt also has the directories of earlier ones, whose lines are not in its log.
        if later >= same.len() {
            return (Curves::default(), " Its lines were not found in the console, so its metrics are only those of its files.".to_owned());
        }
        let is_ordered = same.len() < 2 || directory.starts_with("multirun/20");
        let next =
            (same.iter_mut()).find_map(|trial| Some((trial.curves.take()?, trial.remark.clone())));
        if is_ordered && !self.is_interleaved {
            next.unwrap_or_default()
        } else {
            (Curves::default(), UNCLEAR.to_owned())
        }
    }

    fn keep(&mut self, now_ms: u64) {
        let curves = self
            .trials
            .last_mut()
            .and_then(|trial| trial.curves.as_mut());
        let Some((metrics, curves)) = self.current.as_mut().zip(curves) else {
            return;
        };
        let room = MAX_POINTS.saturating_sub(self.count);
        for (scalar, form) in metrics.take(now_ms).into_iter().take(room) {
            curves.add((source_of(form), ""), scalar, Timestamp(self.last_at));
            self.count += 1;
        }
        if now_ms == u64::MAX {
            curves.add_warnings(metrics);
        }
    }
}
