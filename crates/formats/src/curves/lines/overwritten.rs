//! Results in lines that a carriage return overwrites. Those of a progress bar give no points, because which states are drawn depends on timing.

use std::collections::BTreeSet;

use crate::curves::names::{has_named_fraction, may_have_result};
use crate::curves::steps::Position;
use crate::curves::text::{KERAS_BAR, TextCurves, position_in};

/// Kinds of lines that are parsed in search of results.
const MAX_KINDS: usize = 200;

/// States whose counters are compared.
const MAX_STATES: usize = 2_000;

/// Parts of the bars of tqdm, Keras, Rich and others.
const BAR_PARTS: [&str; 10] = [
    "%|", "it [", "/s]", "it/s,", "s/it", "[=", "[>", "[.", "[#", "|#",
];

/// Whether the program itself prints it for a step, as it would with a line break.
pub(super) fn is_report(line: &str) -> bool {
    own_position(line).step.is_some()
}

/// The counters of a line that may have results. A progress bar has none.
fn own_position(line: &str) -> Position {
    let is_own = may_have_result(line.as_bytes())
        && !line
            .contains(|letter| ('\u{2500}'..='\u{25ff}').contains(&letter) || letter == '\u{8}')
        && !BAR_PARTS.iter().any(|part| line.contains(part));
    if is_own {
        position_in(line)
    } else {
        Position::default()
    }
}

#[derive(Debug, Default)]
pub(super) struct Overwritten {
    /// The letters of each line that was parsed.
    kinds: BTreeSet<String>,
    /// The results of such lines, in the order of their appearance.
    pub(super) names: Vec<String>,
    /// An earlier state of the current bar had the first of them.
    is_pending: bool,
    /// A bar has ended without it.
    has_lost: bool,
    /// The counters that the program wrote into the last state of the current bar.
    position: Option<Position>,
    states: usize,
    /// How often those changed within a bar, which loses a point.
    pub(super) lost_points: usize,
    /// The line of one epoch has overwritten that of another.
    pub(super) counts_epochs: bool,
}

impl Overwritten {
    /// Whether `line`, which `next` overwrites, is the last state of its epoch.
    pub(super) fn ends_epoch(&mut self, line: &str, next: &str) -> bool {
        let Some(epoch) = own_position(line).epoch else {
            return false;
        };
        let next = own_position(next).epoch;
        self.counts_epochs |= next.is_some_and(|next| next > epoch);
        self.counts_epochs && next != Some(epoch)
    }

    pub(super) fn see(&mut self, line: &str) {
        self.find_names(line);
        self.is_pending = self.is_pending && !line.contains(" 0%|") || self.has_result(line);
        if self.states < MAX_STATES && self.has_result(line) {
            self.states += 1;
            // The bar's own count lies between its description and its statistics.
            let own = line.split_once("%|").map(|(start, rest)| {
                format!("{start}% {}", rest.split_once(", ").unwrap_or_default().1)
            });
            let position = position_in(own.as_deref().unwrap_or(line));
            let position = Position {
                step: position.step.filter(|_| own.is_some()),
                ..position
            };
            self.lost_points += usize::from(
                self.position
                    .replace(position)
                    .is_some_and(|last| last != position),
            );
        }
    }

    /// Takes the state of a line that stays on the screen.
    pub(super) fn see_last(&mut self, line: &str) {
        if line.contains("100%|") {
            self.position = None;
            self.has_lost |= std::mem::take(&mut self.is_pending) && !self.has_result(line);
        } else if line.contains("%|")
            && let Some((bar, _)) = line.rsplit_once(']')
        {
            self.find_names(bar);
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let names = self.names.join(", ");
        self.has_lost.then(|| format!("some progress bars no longer showed {names:.200} when they ended, so their points are missing, perhaps also the last"))
    }

    fn has_result(&self, line: &str) -> bool {
        let word = self
            .names
            .first()
            .and_then(|name| name.rsplit(['_', '/']).next());
        word.is_some_and(|word| line.to_ascii_lowercase().contains(word))
    }

    fn find_names(&mut self, line: &str) {
        if line.is_empty() || self.kinds.len() == MAX_KINDS {
            return;
        }
        // A bar has a rate such as `1.5it/s`, or `?it/s` until it has measured one.
        let has_rate = line.contains("%|") && !line.contains(", ?");
        let has_value = || {
            has_named_fraction(line.as_bytes()) || line.matches('.').count() > usize::from(has_rate)
        };
        let letters = || String::from_iter(line.chars().filter(char::is_ascii_alphabetic));
        // A whole number gives fewer names, so a fraction gets its own try.
        let kind = || format!("{}{}", letters(), if has_value() { "." } else { "" });
        if may_have_result(line.as_bytes()) && self.kinds.insert(kind()) {
            let finished = line.split_once("%|").map(|(start, bar)| {
                format!("{} 100%|#{bar}", start.trim_end_matches(char::is_numeric))
            });
            // Keras prints its results after the bar.
            let of_keras = line
                .split_once(" - ")
                .filter(|(bar, _)| KERAS_BAR.is_match(bar));
            let line = of_keras.map_or(line, |(_, results)| results);
            let points =
                TextCurves::default().read(finished.as_deref().unwrap_or(line).trim_start());
            for point in points {
                if point.tag != "lr" && !self.names.contains(&point.tag) {
                    self.names.push(point.tag);
                }
            }
        }
    }
}

/// The last state of a line with backspaces. They mostly erase all of it, but may erase only a number or a remark.
pub(super) fn after_backspaces(line: &str) -> std::borrow::Cow<'_, str> {
    let line = line.trim_end_matches('\u{8}');
    let last = line.rsplit('\u{8}').next().unwrap_or_default();
    let is_number = last.trim().trim_end_matches('%').parse::<f64>().is_ok();
    if last.len() == line.len() || !is_number && last.contains(char::is_numeric) {
        return last.into();
    }
    let mut shown = String::new();
    for letter in line.chars() {
        match letter {
            '\u{8}' => drop(shown.pop()),
            letter => shown.push(letter),
        }
    }
    shown.into()
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::{Line, LineMetrics};

    pub(in crate::curves) fn read(text: &str) -> LineMetrics {
        let mut metrics = LineMetrics::default();
        for line in text.split_inclusive(['\r', '\n']) {
            metrics.read(Line {
                text: line.trim_end_matches(['\r', '\n']),
                is_stdout: true,
                is_redrawn: line.ends_with('\r'),
                at_ms: 0,
            });
        }
        metrics
    }

    #[test]
    fn a_bar_that_ends_without_its_result_gets_a_warning() {
        for (last, count) in [("Logging", 1), ("Epoch 1, loss 0.4", 0)] {
            let text = format!(
                "Epoch 1, loss 0.5:  50%|# | 1/2 [00:01, 1.0it/s]\r{last}: 100%|##| 2/2\nVal: 100%|##| 2/2\n"
            );
            assert_eq!(read(&text).disorder().len(), count, "{last}");
        }
    }

    #[test]
    fn only_a_bar_whose_own_counter_changes_loses_points() {
        for (start, end, lost) in [
            ("Epoch N loss 0.N", "", 4),
            ("Training", ", epoch=N, loss=0.N", 4),
            ("Epoch 1", ", loss=0.N", 0),
        ] {
            let state = format!("{start}:  N0%|# | N/9 [00:01, 1.0it/s{end}]\r");
            let bar = ["1", "2", "3"]
                .map(|count| state.replace('N', count))
                .concat()
                + "100%|##| 9/9\n";
            assert_eq!(read(&bar.repeat(2)).overwritten_points(), lost, "{start}");
        }
    }

    #[test]
    fn the_result_of_a_bar_without_a_rate_is_noticed() {
        for rate in ["?it/s", "12.50it/s"] {
            let text = format!("Walk (Loss=56.07):   0%|   | 0/20 [00:00<?, {rate}]\r").repeat(2);
            assert_eq!(read(&text).overwritten(), ["loss"], "{rate}");
        }
    }

    #[test]
    fn a_bar_with_whole_results_is_noticed() {
        let text = "Unlabeled Accuracy:0:  33%|#  | 1/3 [00:01<00:02,  1.00it/s]\r".repeat(2);
        assert_eq!(read(&text).overwritten(), ["unlabeled_accuracy"]);
    }

    #[test]
    fn the_results_of_every_kind_of_bar_are_noticed() {
        let bar = |field| {
            format!(
                " 50%|# | 1/2 [00:01<00:01, 1.0it/s, {field}=0.5]\r{:20}\r",
                ""
            )
        };
        let text = ["loss", "val_acc", "loss"].map(bar).concat();
        assert_eq!(read(&text).overwritten(), ["loss", "val_acc"]);
    }

    #[test]
    fn an_overwritten_line_counts_if_it_states_its_step_and_is_no_bar() {
        for (text, expected) in [
            (
                "\rstep 1 loss 0.5\rstep 2 loss 0.4\rstep 3 loss 0.3\n",
                &[1, 2, 3][..],
            ),
            ("step 1 loss 0.5\rstep 2 loss 0.4\r\n", &[1, 2]),
            ("step 1 loss 0.5\rstep 2 loss 0.4\rdone\n", &[1, 2]),
            ("step 1 loss 0.5\rstep 2 loss 0.4\r", &[1, 2]),
            ("epoch 1 loss 0.5\repoch 1 loss 0.4\n", &[1]),
            ("\repoch 1 loss 0.5\repoch 2 loss 0.4\n", &[1, 2]),
            ("epoch 1 loss 0.5\repoch 2 loss 0.4\r", &[1, 2]),
            (
                "epoch 1 loss 9\repoch 1 loss 5\repoch 2 loss 4\repoch 2 loss 3\rdone\n",
                &[1, 2],
            ),
            ("epoch 1 loss 5\repoch 2 loss 4\rmetric: a=1\n", &[1, 0, 2]),
            ("epoch 1 loss 0.5\rsaving\repoch 1 loss 0.4\n", &[1]),
            ("step 1/3 [=>..] loss 0.5\rstep 2/3 [==>.] loss 0.4\n", &[2]),
            ("step 1 loss 0.5: 1it [00:01, 1.0it/s]\r", &[]),
        ] {
            let points = read(text).take(u64::MAX);
            assert_eq!(
                Vec::from_iter(points.iter().map(|(point, _)| point.step)),
                expected,
                "{text:?}"
            );
        }
    }

    #[test]
    fn backspaces_over_a_remark_leave_the_results_before_it() {
        let line = "epoch 1 loss 0.5 saving...\u{8}\u{8}\u{8} ok";
        assert_eq!(Vec::from_iter(LineMetrics::points_in(line)).len(), 1);
    }

    #[test]
    fn a_number_that_backspaces_replace_keeps_its_name() {
        let line = format!("epoch 1 loss 9.9{}0.5", "\u{8}".repeat(3));
        let points = Vec::from_iter(LineMetrics::points_in(&line));
        assert_eq!(
            points,
            [crate::events::Scalar::new("loss".to_owned(), 1, 0.5)]
        );
    }
}
