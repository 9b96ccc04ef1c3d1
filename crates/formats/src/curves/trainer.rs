//! The steps of the Hugging Face Trainer, which prints its results without them.
//!
//! It prints through tqdm, which erases the progress bar, writes the line, and draws the bar again with the current step. The bar
//! and the line may arrive through different pipes, in either order.

use std::collections::{BTreeSet, VecDeque};

use super::series::RESTORED;

/// How long a line waits for its bar, and a bar for its line.
const WAIT_MS: u64 = 1_000;
/// A bar that was drawn this long before a line may belong to another line, which the script wrote through tqdm itself.
const EARLY_MS: u64 = 20;
const MAX_WAITING: usize = 10_000;
/// Moves the cursor up, after a bar below the first.
const CURSOR_UP: &str = "\u{1b}[A";

/// Stands among the steps for a bar that no line has interrupted, as that of an evaluation between two trainings.
const LONE_BAR: i64 = 0;
/// Stands among the steps for a bar that a line has interrupted before its first update. It shows 0 even after a resume.
const UNSTARTED_BAR: i64 = -1;

pub(super) type Values = Vec<(String, f64)>;

/// Whether a dict is one of the Trainer's evaluations.
pub(super) fn is_evaluation(values: &Values) -> bool {
    let mut names = values.iter().map(|(name, _)| name);
    names.any(|name| name.starts_with("eval_") && name.ends_with("_runtime"))
}

pub(super) fn epoch_of(values: &Values) -> Option<u32> {
    let (_, epoch) = values.iter().find(|(name, _)| name == "epoch")?;
    // The Trainer rounds what it prints, and a script does not.
    format!("{epoch:.2}").replace('.', "").parse().ok() // It is negative, or no number.
}

/// A dict that waits for its step.
#[derive(Debug)]
pub(super) struct Logged {
    pub(super) values: Values,
    pub(super) at_ms: u64,
    /// Its epoch is the integer 0. Transformers 4 rounds later epochs, so `0.0` may follow many steps.
    pub(super) is_start: bool,
}

#[derive(Debug, Default)]
pub(super) struct Trainer {
    lines: VecDeque<Logged>,
    steps: VecDeque<(i64, u64)>,
    is_erased: bool,
    /// When the latest other lines of standard output arrived.
    others: VecDeque<u64>,
    /// The totals of evaluation bars.
    nested: BTreeSet<i64>,
    /// The total of the training bar, if that is not in the first row.
    lower_total: Option<i64>,
    /// The rows below the first that were erased, and are about to be drawn again.
    erased_rows: BTreeSet<usize>,
    /// The total of the bar in the first row, and whether it was ever drawn partly done.
    top: Option<(i64, bool)>,
    /// The total of a bar that was above the training bar, and so counts something else.
    outer_total: Option<i64>,
    /// The latest entry that the bar in the first row has added to `steps`.
    top_step: Option<i64>,
    last_step: Option<i64>,
    /// Of the last line, in hundredths.
    last_epoch: Option<u32>,
    /// A line has waited in vain, and no bar has appeared since.
    lacks_bar: bool,
    /// An evaluation before the training. It is at step 0 once later lines have steps.
    baseline: Option<Values>,
    /// The last lines were a heading such as `***** eval metrics *****` and its fields.
    is_in_summary: bool,
    /// The values below such headings. They may be of the best model, and so do not extend the curves of the training.
    summary: Values,
}

impl Trainer {
    pub(super) fn add_line(&mut self, line: Logged) {
        let now_ms = line.at_ms;
        let is_of_other = |drawn: u64| {
            drawn + EARLY_MS <= now_ms
                && self
                    .others
                    .iter()
                    .any(|other| other.abs_diff(drawn) < now_ms - drawn)
        };
        // The first steps are those of the lines that still wait.
        let mut later = self.steps.split_off(self.lines.len().min(self.steps.len()));
        later.retain(|(_, drawn)| !is_of_other(*drawn));
        self.steps.append(&mut later);
        self.others.clear();
        self.lines.push_back(line);
    }

    pub(super) fn has_started(&self) -> bool {
        self.last_step.is_some() || !self.lines.is_empty() || self.lacks_bar
    }

    /// For a dict without any counter.
    pub(super) fn see_uncounted(&mut self, values: &Values) {
        if !self.has_started() && is_evaluation(values) {
            // Each data set has its own dict.
            let baseline = self.baseline.get_or_insert_default();
            let is_new = baseline.iter().all(|(name, _)| *name != values[0].0);
            if is_new && baseline.len() < MAX_WAITING {
                baseline.extend_from_slice(values);
            }
        }
    }

    /// Whether this is a line of the blocks that `log_metrics` prints after a training.
    pub(super) fn read_summary(&mut self, text: &str) -> bool {
        let field = text
            .strip_prefix("  ")
            .and_then(|rest| rest.split_once(" = "));
        let Some((name, value)) = field.filter(|_| self.is_in_summary) else {
            let is_heading = text.starts_with("***** ") && text.ends_with(" metrics *****");
            self.is_in_summary = is_heading && self.has_started();
            return self.is_in_summary;
        };
        let name = name.trim_end();
        let is_result = !["epoch", "_samples", "_per_second", "_time"]
            .iter()
            .any(|ending| name.ends_with(ending));
        // Durations and sizes have units.
        if let Ok(value) = value.trim().parse()
            && is_result
            && self.summary.len() < MAX_WAITING
        {
            self.summary.push((format!("summary/{name}"), value));
        }
        true
    }

    pub(super) fn add_other_line(&mut self, now_ms: u64) {
        if self.others.back() != Some(&now_ms) {
            self.others.push_back(now_ms);
        }
        while self.others.front().is_some_and(|at| at + WAIT_MS < now_ms) {
            self.others.pop_front();
        }
    }

    /// Looks at the text after a line break or carriage return. It is not complete until the next one arrives.
    pub(super) fn watch(&mut self, text: &str, is_complete: bool, now_ms: u64) {
        if is_complete && text.len() > 10 && text.bytes().all(|byte| byte == b' ') {
            self.is_erased = true;
        }
        if is_complete && self.is_erased && text.trim_start_matches(CURSOR_UP).is_empty() {
            self.erased_rows.insert(text.len() / CURSOR_UP.len());
        }
        let Some((label, step, total)) = bar(text) else {
            return;
        };
        let is_training = label.trim().bytes().all(|byte| byte.is_ascii_digit());
        if text.contains(CURSOR_UP) && !text.starts_with(CURSOR_UP) {
            self.nested
                .extend((self.nested.len() < MAX_WAITING).then_some(total));
            if self.erased_rows.remove(&text.matches(CURSOR_UP).count()) && is_training {
                self.see_lower_bar(step, total, now_ms);
            }
        } else if self.lower_total.is_some() || self.outer_total == Some(total) {
            // A finished bar is drawn in the first row.
            self.lower_total.take_if(|own| is_complete && *own == total);
        } else if is_complete || !self.nested.contains(&total) {
            let was_unstarted = self.top == Some((total, false));
            let has_progress = is_training && (1..total).contains(&step);
            self.top = Some((total, has_progress || self.top == Some((total, true))));
            self.lacks_bar &= !is_training;
            self.top_step.take_if(|_| step == 0);
            let is_redrawn = std::mem::take(&mut self.is_erased) && is_training;
            if is_redrawn && step > 0 {
                self.top_step = Some(step);
                self.steps.push_back((step, now_ms));
            } else if is_redrawn && was_unstarted {
                self.steps.push_back((UNSTARTED_BAR, now_ms));
            } else if is_training && is_complete && step == total && self.top_step.is_none() {
                self.top_step = Some(LONE_BAR);
                self.steps.push_back((LONE_BAR, now_ms));
            }
        }
    }

    /// For a bar below the first that is drawn after a line. That of an evaluation is finished by then.
    fn see_lower_bar(&mut self, step: i64, total: i64, now_ms: u64) {
        if self.lower_total.is_none()
            && (1..total).contains(&step)
            && !matches!(self.top, Some((_, true)))
        {
            self.lower_total = Some(total);
            self.outer_total = self.top.map(|(total, _)| total);
            self.steps.clear();
        }
        if self.lower_total == Some(total) {
            self.lacks_bar = false;
            self.steps.push_back((step, now_ms));
        }
    }

    /// The lines whose steps are known, or will not become known.
    pub(super) fn ready(&mut self, now_ms: u64) -> Vec<(Values, Option<i64>)> {
        let mut ready = Vec::new();
        while let Some(line) = self.lines.front() {
            let (values, at, is_start) = (&line.values, line.at_ms, line.is_start);
            self.steps
                .retain(|(_, drawn)| drawn.saturating_add(WAIT_MS) >= at);
            let epoch = epoch_of(values);
            let may_be_own = epoch == self.last_epoch
                && self.last_step.is_some()
                && (values.iter()).all(|(name, _)| name != "loss" && name != "train_runtime");
            let is_of_other = |(step, _): &mut (i64, u64)| match *step {
                LONE_BAR => !may_be_own,
                UNSTARTED_BAR => !is_evaluation(values),
                _ => false,
            };
            while self.steps.pop_front_if(is_of_other).is_some() {}

            let is_unstarted = |(step, _): &mut (i64, u64)| *step == UNSTARTED_BAR;
            let is_opening = self.steps.pop_front_if(is_unstarted).is_some();
            if is_opening && !is_start {
                // Nothing shows the step of the checkpoint.
                let restored =
                    |(name, value): &(String, f64)| (format!("{RESTORED}{name}"), *value);
                ready.push((values.iter().map(restored).collect(), Some(0)));
                self.lines.pop_front();
                continue;
            }
            let step = match self.steps.front() {
                _ if is_opening => Some(0),
                // The script has printed an evaluation of the finished training, and the next bar is not this line's.
                Some((LONE_BAR, _)) => self.steps.pop_front().and(self.last_step),
                // The script has printed an evaluation before the training.
                Some(_) if is_start => Some(0),
                Some(_) => self.steps.pop_front().map(|(step, _)| step),
                None if self.lacks_bar
                    || at.saturating_add(WAIT_MS) < now_ms
                    || self.lines.len() > MAX_WAITING =>
                {
                    self.lacks_bar = true;
                    // A script prints an evaluation itself when the training is over.
                    self.last_step
                        .or(is_start.then_some(0).filter(|_| !self.nested.is_empty()))
                }
                None => break,
            };
            (self.last_step, self.last_epoch) = (step, epoch);
            ready.extend(
                self.baseline
                    .take()
                    .filter(|_| step > Some(0))
                    .map(|values| (values, Some(0))),
            );
            ready.extend(self.lines.pop_front().map(|line| (line.values, step)));
        }
        if self.lines.is_empty() && !self.summary.is_empty() {
            ready.push((std::mem::take(&mut self.summary), self.last_step));
        }
        self.steps
            .retain(|(_, drawn)| drawn.saturating_add(WAIT_MS) >= now_ms);
        ready
    }
}

/// The text before the percent sign, the step and the total of ` 33%|###   | 4/12 [00:01<00:02]`.
fn bar(text: &str) -> Option<(&str, i64, i64)> {
    let (label, rest) = text.split_once("%|")?;
    let (counts, _) = rest.split_once("| ")?.1.split_once(" [")?;
    let (step, total) = counts.split_once('/')?;
    // Other bars count bytes, with units.
    Some((
        label.trim_start_matches(CURSOR_UP),
        step.parse().ok()?,
        total.parse().ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    #[test]
    fn a_training_bar_below_another_bar_gives_the_steps() {
        let bar = |counts: &str| format!("\r 33%|###   | {counts} [00:01<00:02, 3it/s]");
        let erased = format!("\r{}\r", " ".repeat(40));
        // A loop over folds, and an evaluation that has taken the free first row.
        for above in ["0/5", "4/4"].map(bar) {
            let mut text = format!("{above}\n{}\u{1b}[A", bar("0/12"));
            for step in [3, 6, 12] {
                let own = bar(&format!("{step}/12"));
                let result = format!("{{'loss': 2.0, 'epoch': {step}.5}}");
                text += &format!("{erased}\n{erased}\u{1b}[A{above}\n{own}\u{1b}[A\n{result}\n");
            }
            let text = text.replace('\r', "\n");
            let points = LineMetrics::points_in(&text);
            let steps = points
                .filter(|point| point.tag == "loss")
                .map(|point| point.step);
            assert_eq!(Vec::from_iter(steps), [3, 6, 12], "{above}");
        }
    }

    #[test]
    fn an_evaluation_that_the_script_prints_takes_no_step_of_the_next_training() {
        let bar =
            |step: i64, total: i64| format!(" 33%|###   | {step}/{total} [00:01<00:02, 3it/s]\n");
        let logged =
            |step, total, fields: &str| format!("{:40}\n{{{fields}}}\n{}", "", bar(step, total));
        let evaluation = "{'eval_loss': 0.5, 'eval_runtime': 0.1, 'epoch': 1.0}\n";
        for (printed, expected) in [(evaluation, &[10, 10, 15, 20][..]), ("", &[10, 15, 20])] {
            let text = [
                bar(0, 10),
                logged(10, 10, "'loss': '2.0', 'epoch': '1.0'"),
                bar(0, 5),
                bar(5, 5),
                printed.to_owned(),
                bar(0, 20),
                logged(
                    15,
                    20,
                    "'eval_loss': '0.4', 'eval_runtime': '0.1', 'epoch': '1.5'",
                ),
                logged(20, 20, "'loss': '1.0', 'epoch': '2.0'"),
            ];
            let points =
                LineMetrics::points_in(&text.concat()).filter(|point| point.tag.ends_with("loss"));
            assert_eq!(Vec::from_iter(points.map(|point| point.step)), expected);
        }
    }

    #[test]
    fn the_opening_evaluation_of_a_resumed_training_takes_no_later_step() {
        let bar = |step: i64| format!(" 33%|###   | {step}/18 [00:01<00:02, 3it/s]\n");
        let logged = |step, fields: &str| format!("{:40}\n{{{fields}}}\n{}", "", bar(step));
        let evaluation = |name, epoch| {
            format!("'eval_{name}loss': '2.5', 'eval_{name}runtime': '0.1', 'epoch': {epoch}")
        };
        for (epoch, first) in [
            ("0", "eval_a_loss@0 eval_b_loss@0"),
            ("'1.182'", "restored/eval_a_loss@0 restored/eval_b_loss@0"),
        ] {
            let text = [
                bar(0),
                logged(0, &evaluation("a_", epoch)),
                logged(0, &evaluation("b_", epoch)),
                logged(9, "'loss': '2.0', 'epoch': '1.545'"),
                logged(12, &evaluation("a_", "'2'")),
            ];
            let points = LineMetrics::points_in(&text.concat())
                .filter(|point| point.tag.ends_with("loss"))
                .map(|point| format!("{}@{}", point.tag, point.step));
            assert_eq!(
                Vec::from_iter(points).join(" "),
                format!("{first} loss@9 eval_a_loss@12")
            );
        }
    }

    #[test]
    fn an_early_evaluation_whose_epoch_is_rounded_to_zero_has_its_step() {
        let bar = |step: i64| format!("  1%|      | {step}/4000 [00:01<00:02, 3it/s]\n");
        let logged = |step, fields| format!("{:40}\n{{{fields}, 'epoch': 0.0}}\n{}", "", bar(step));
        let text = [
            bar(0),
            logged(6, "'eval_loss': 2.5, 'eval_runtime': 0.1"),
            logged(10, "'loss': 2.0"),
        ];
        let points = LineMetrics::points_in(&text.concat());
        let steps = points.filter_map(|point| point.tag.ends_with("loss").then_some(point.step));
        assert_eq!(Vec::from_iter(steps), [6, 10]);
    }

    #[test]
    fn the_final_evaluation_has_curves_of_its_own() {
        let text = "{'eval_loss': 1.25, 'epoch': 3.0}\n***** eval metrics *****\n  epoch     =  3.0\n  eval_loss = 0.75\n  \
            eval_runtime = 0:00:00.03\n  eval_samples_per_second = 12.5\ndone\n  width = 0.5";
        let points =
            LineMetrics::points_in(text).map(|point| format!("{}={}", point.tag, point.value));
        assert_eq!(
            Vec::from_iter(points),
            ["eval_loss=1.25", "epoch=3", "summary/eval_loss=0.75"]
        );
    }

    #[test]
    fn a_loss_within_a_name_makes_a_dict_with_an_epoch_one_of_results() {
        assert!(LineMetrics::has_points(
            "{'epoch': 0, 'aap_loss_avg': '390.7043'}"
        ));
        assert!(!LineMetrics::has_points(
            "{'epoch': 9, 'aap_loss_weight': 0.2}"
        ));
    }

    #[test]
    fn a_line_that_the_script_writes_through_tqdm_shifts_no_step() {
        let mut metrics = LineMetrics::default();
        for (at_ms, step, text) in [
            (100, 3, "sampled a batch"),
            (200, 4, "{'loss': 2.0, 'epoch': 0.5}"),
            (500, 7, "note: 5 clips"),
            (600, 8, "{'loss': 1.0, 'epoch': 1.0}"),
        ] {
            let bar = format!(" 33%|###   | {step}/12 [00:01<00:02, 3it/s]");
            for (text, is_stdout) in [(&*" ".repeat(40), false), (text, true), (&bar, false)] {
                if !metrics.skips(text.as_bytes(), is_stdout, at_ms) || !is_stdout {
                    metrics.read(Line {
                        text,
                        is_stdout,
                        is_redrawn: !is_stdout,
                        at_ms,
                    });
                }
            }
        }
        let losses = metrics
            .take(u64::MAX)
            .into_iter()
            .filter(|(point, _)| point.tag == "loss");
        assert_eq!(Vec::from_iter(losses.map(|(point, _)| point.step)), [4, 8]);
    }
}
