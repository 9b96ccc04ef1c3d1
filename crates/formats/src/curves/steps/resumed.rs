//! Continues the steps of an earlier attempt.

use serde::{Deserialize, Serialize};

use super::{Epochs, Steps};

/// How far a counter got in an epoch that no other followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::curves) struct LastEpoch {
    epoch: i64,
    total: Option<i64>,
    highest: i64,
    length: i64,
    /// The program printed that length. Otherwise the log may have ended before the epoch did.
    is_stated: bool,
}

impl Steps {
    /// The first epoch that a resumed job prints does not show whether it counts from 0 or 1. Taking 0 may leave a gap of one
    /// epoch in the steps, but never repeats those of the earlier attempt.
    pub(in crate::curves) fn resumed() -> Self {
        Self {
            epochs: Epochs {
                base: Some(0),
                ..Epochs::default()
            },
            is_resumed: true,
            ..Self::default()
        }
    }

    pub(in crate::curves) fn count_as(&mut self, earlier: Epochs) {
        self.epochs.base = earlier.base.or(self.epochs.base);
        self.epochs.run_total = earlier.run_total;
        self.earlier_length = earlier.length;
        self.earlier_epoch = earlier.unfinished;
    }

    /// What a resumed attempt needs to know of the lines so far.
    pub(in crate::curves) fn epochs_so_far(&self) -> Epochs {
        let counters = (self.counters.iter()).filter(|(_, one)| one.offset == 0 && !one.spans_run);
        let longest = counters.max_by_key(|(_, counter)| counter.highest);
        let unfinished = longest.map(|(total, counter)| {
            let (length, _) = counter.epoch_length(*total, self.stated_length);
            LastEpoch {
                epoch: counter.epoch,
                total: *total,
                highest: counter.highest,
                length,
                is_stated: total
                    .or(self.stated_length.filter(|stated| *stated == length))
                    .is_some(),
            }
        });
        Epochs {
            unfinished: unfinished.filter(|_| self.epochs.length.is_none()),
            ..self.epochs
        }
    }

    /// Takes the length of the earlier attempt's epoch, if this first step shows that its counter starts over.
    pub(super) fn follow_earlier_epoch(&mut self, epoch: i64, step: i64, total: Option<i64>) {
        let Some(earlier) = self.earlier_epoch.take_if(|earlier| earlier.total == total) else {
            return;
        };
        if epoch > earlier.epoch && step <= earlier.highest {
            self.earlier_length = Some(earlier.length);
            self.epochs.run_total = None;
            self.estimate = (!earlier.is_stated).then_some(earlier.length);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Counting, LineMetrics};

    const FORMS: [&str; 7] = [
        "epoch [E/10], step [S/300], loss: 0.5",
        "epoch [E/4], step [S/320], loss: 0.5",
        "epoch E iter S loss 0.5",
        "[E, S] loss: 0.5",
        "epoch E/4 step G/1200 loss 0.5",
        "epoch E step G loss 0.5",
        "{'epoch': E, 'iter': S, 'loss': 0.5}",
    ];

    /// Four epochs of three lines.
    fn log(form: &str, first_epoch: i64, first_step: i64) -> Vec<String> {
        let line = |at: i64| {
            form.replace('E', &(first_epoch + at / 3).to_string())
                .replace('S', &(first_step + at % 3 * 100).to_string())
                .replace('G', &(first_step + at * 100).to_string())
        };
        Vec::from_iter((0..12).map(line))
    }

    fn steps(metrics: &mut LineMetrics, lines: &[String]) -> Vec<i64> {
        metrics.read_text(&lines.join("\n"));
        let points = metrics.take(u64::MAX).into_iter();
        let losses = points.filter(|(point, _)| point.tag == "loss");
        Vec::from_iter(losses.map(|(point, _)| point.step))
    }

    #[test]
    fn wherever_a_job_resumes_its_steps_are_those_of_one_run_or_get_a_warning() {
        let mut faults = Vec::new();
        for form in FORMS {
            for (epoch, step) in [(0, 0), (1, 0), (0, 50), (1, 50), (1, 1)] {
                let lines = log(form, epoch, step);
                let whole = steps(&mut LineMetrics::default(), &lines);
                // It goes on after its last line, or repeats that epoch.
                for (end, start) in (1..12).flat_map(|end| [(end, end), (end, end - end % 3)]) {
                    let mut earlier = Counting::default();
                    earlier.read(&lines[..end].join("\n"), Vec::new());
                    let mut metrics = LineMetrics::new(Vec::new(), true).counting(earlier);
                    let resumed = steps(&mut metrics, &lines[start..]);
                    if resumed != whole[start..] && metrics.disorder().is_empty() {
                        faults.push(format!(
                            "{end} lines, then {}: {resumed:?} of {whole:?}",
                            lines[start]
                        ));
                    }
                }
            }
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}
