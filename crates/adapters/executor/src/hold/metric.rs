//! Console lines that carry metrics or artifacts.

pub(super) mod files;

use std::collections::BTreeMap;

use formats::curves::json;
use formats::curves::lines::{Form, Line, LineBuffer, LineMetrics, PREFIX};
use serde_json::value::RawValue;
use types::{ConsoleStream, MetricPoint};

use super::printed::{self, Printed};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::clock::boottime_ms;

const MAX_ARTIFACT_LINE_BYTES: usize = 64 << 10;
/// An unfinished line that is longer is no progress bar.
const MAX_BAR_BYTES: usize = 2_000;

/// What a line says that is a record.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Told {
    /// A point of a metric.
    Scalar(MetricPoint, Form),
    /// An artifact.
    Artifact(Printed),
    /// A `metric:` line with a field that is not `name=number`.
    Unread(String),
    /// A limit was reached for the first time.
    Warning(std::borrow::Cow<'static, str>),
}

/// Assembles lines from whatever pieces the pipes give.
#[derive(Debug, Default)]
pub(super) struct RecordLines {
    /// Of standard output and of standard error.
    buffers: [LineBuffer; 2],
    metrics: LineMetrics,
    has_had_long_line: bool,
    was_full: bool,
}

impl RecordLines {
    pub(super) fn new(plan: &WorkspacePlan) -> Self {
        // They were validated at submission.
        let patterns = plan
            .metric_patterns
            .iter()
            .flat_map(|text| text.parse())
            .collect();
        Self {
            metrics: LineMetrics::new(patterns, plan.has_earlier_outputs)
                .continuing(plan.additions.earlier_metrics.clone())
                .counting(plan.additions.counting.clone()),
            ..Self::default()
        }
    }

    /// Takes console bytes and returns what the lines that they complete say. A carriage return ends a line too.
    pub(super) fn take(&mut self, stream: ConsoleStream, bytes: &[u8]) -> Vec<Told> {
        let (is_stdout, at_ms) = (stream == ConsoleStream::Stdout, boottime_ms());
        let Self {
            buffers,
            metrics,
            has_had_long_line,
            ..
        } = self;
        let buffer = &mut buffers[usize::from(!is_stdout)];
        let mut told = Vec::new();
        buffer.add(bytes, |line, is_redrawn| {
            if line.len() > LineBuffer::MAX_BYTES {
                if states_metrics(line) && !std::mem::replace(has_had_long_line, true) {
                    told.push(Told::Warning(
                        "warning: lines of more than 1 MiB give no metrics (shown once)".into(),
                    ));
                }
                return;
            }
            if !is_redrawn && metrics.skips(line, is_stdout, at_ms) {
                return;
            }
            let mut text = String::from_utf8_lossy(line);
            if let Some((artifact, rest)) = is_stdout.then(|| artifact(text.trim_end())).flatten() {
                told.push(Told::Artifact(artifact));
                text = rest.into();
            }
            if !metrics.read(Line {
                text: &text,
                is_stdout,
                is_redrawn,
                at_ms,
            }) {
                told.push(Told::Unread(text.trim_end().to_owned()));
            }
            told.extend(scalars(metrics, at_ms));
        });
        if buffer.rest().len() <= MAX_BAR_BYTES {
            metrics.peek(&String::from_utf8_lossy(buffer.rest()), at_ms);
        }
        told.extend(self.waiting(at_ms));
        told
    }

    pub(super) fn has_unfinished_metrics(&self, stream: ConsoleStream) -> bool {
        let rest = self.buffers[usize::from(stream != ConsoleStream::Stdout)].rest();
        states_metrics(rest) || LineMetrics::has_points(&String::from_utf8_lossy(rest))
    }

    /// The points that waited for their step, and wait no longer at this time.
    pub(super) fn waiting(&mut self, now_ms: u64) -> Vec<Told> {
        let mut told = Vec::from_iter(scalars(&mut self.metrics, now_ms));
        if self.metrics.is_full() && !std::mem::replace(&mut self.was_full, true) {
            told.push(Told::Warning("warning: too many different lines look like metrics, so further kinds give none; --metric-pattern selects them".into()));
        }
        told.extend(self.warnings(boottime_ms()));
        told
    }

    /// `u64::MAX` also takes those that wait for points from other sources.
    pub(super) fn warnings(&mut self, now_ms: u64) -> Vec<Told> {
        let warnings = self.metrics.take_due_warnings(now_ms).into_iter();
        Vec::from_iter(warnings.map(|text| Told::Warning(format!("warning: {text}").into())))
    }

    pub(super) fn see_logged(&mut self, point: &MetricPoint) {
        self.metrics
            .see_logged(&point.name, f64::from_bits(point.value_bits));
    }

    pub(super) fn overwritten(&self) -> (&[String], usize) {
        (
            self.metrics.overwritten(),
            self.metrics.overwritten_points(),
        )
    }

    pub(super) fn shown_by_lightning(&self) -> Vec<&str> {
        self.metrics.shown_by_lightning()
    }

    pub(super) fn unnamed_warning(&self, has_curve: bool) -> Option<String> {
        let of_any = self.metrics.unnamed().filter(|_| !has_curve);
        let row = of_any.or(self.metrics.unnamed_among_results())?;
        Some(format!(
            "warning: the numbers in `{row}` and lines like it have no names, so they give no curve; --metric-pattern can read them"
        ))
    }

    /// The remaining points and warnings at the end of the job.
    pub(super) fn finish(&mut self) -> Vec<Told> {
        let mut told = self.waiting(u64::MAX);
        let warnings = self.metrics.disorder().into_iter();
        let warnings = warnings.chain(self.metrics.unparsed().map(str::to_owned));
        told.extend(warnings.map(|text| Told::Warning(format!("warning: {text}").into())));
        let names = self.metrics.ended().join(", ");
        if !names.is_empty() {
            let line = format!(
                "warning: the last lines have no number for {names}, so the last value shown is an earlier one. The run may have diverged"
            );
            told.push(Told::Warning(line.into()));
        }
        told
    }
}

fn states_metrics(line: &[u8]) -> bool {
    line.starts_with(b"{") || line.starts_with(PREFIX.as_bytes())
}

fn scalars(metrics: &mut LineMetrics, now_ms: u64) -> impl Iterator<Item = Told> + use<> {
    metrics.take(now_ms).into_iter().map(|(scalar, form)| {
        let (name, step, value_bits) = (scalar.tag, scalar.step, scalar.value.to_bits());
        Told::Scalar(
            MetricPoint {
                name,
                step,
                value_bits,
            },
            form,
        )
    })
}

/// The artifact of a line, and the rest of the line, which may have metrics.
fn artifact(line: &str) -> Option<(Printed, String)> {
    let Some(mut object) = line.starts_with('{').then(|| json::read(line)).flatten() else {
        let artifact = printed::parse(line).filter(|_| line.len() <= MAX_ARTIFACT_LINE_BYTES);
        return Some((artifact?, String::new()));
    };
    let artifact = printed::of_object(&object, || printed_table(line))?;
    object
        .retain(|key, _| !["artifact", "caption", "name", "table", "text"].contains(&key.as_str()));
    Some((artifact, serde_json::Value::Object(object).to_string()))
}

/// The text of the member `table`. Parsing it would round large integers and reorder columns.
fn printed_table(line: &str) -> Option<String> {
    let quoted = json::with_quotes(line);
    let members: BTreeMap<String, &RawValue> =
        serde_json::from_str(quoted.as_deref().unwrap_or(line)).ok()?; // It was read before.
    Some(json::without_quotes(members.get("table")?.get().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scalar(name: &str, step: i64, value: f64) -> Told {
        Told::Scalar(
            MetricPoint {
                name: name.to_owned(),
                step,
                value_bits: value.to_bits(),
            },
            Form::Stated,
        )
    }

    #[test]
    fn a_line_cut_anywhere_gives_the_same_scalars() {
        let text =
            b"epoch 1\nmetric: loss=0.5 val/acc=1e-1 step=3\nmetric: oops\nartifact: a.png\n";
        for cut in 0..text.len() {
            let mut lines = RecordLines::default();
            let mut found = lines.take(ConsoleStream::Stdout, &text[..cut]);
            found.extend(lines.take(ConsoleStream::Stdout, &text[cut..]));
            let plot = Told::Artifact(printed::parse("artifact: a.png").unwrap());
            assert_eq!(
                found,
                [
                    scalar("loss", 3, 0.5),
                    scalar("val/acc", 3, 0.1),
                    Told::Unread("metric: oops".to_owned()),
                    plot
                ]
            );
        }
    }

    #[test]
    fn lines_of_two_processes_that_run_together_keep_their_own_steps() {
        let line = b"metric: train=1.5 step=1metric: eval=9.5 step=900\n";
        let found = RecordLines::default().take(ConsoleStream::Stdout, line);
        assert_eq!(found, [scalar("train", 1, 1.5), scalar("eval", 900, 9.5)]);
    }

    #[test]
    fn a_step_is_read_as_programs_print_it_and_never_replaced_by_a_count() {
        let lines = b"metric: a=1 step=1,000\nmetric: a=2 step=1e+06\nmetric: a=3 step=7.0/9\nmetric: a=4 step=8done\n";
        let found = RecordLines::default().take(ConsoleStream::Stdout, lines);
        let unread = Told::Unread("metric: a=4 step=8done".to_owned());
        assert_eq!(
            found,
            [
                scalar("a", 1_000, 1.0),
                scalar("a", 1_000_000, 2.0),
                scalar("a", 7, 3.0),
                unread
            ]
        );
    }

    #[test]
    fn lines_without_a_step_are_counted_by_metric() {
        let mut lines = RecordLines::default();
        let found = lines.take(
            ConsoleStream::Stdout,
            b"metric: a=1\nmetric: b=1\nmetric: a=2 b=3\nmetric: a=3 step=9\n",
        );
        let expected = [
            ("a", 0, 1.0),
            ("b", 0, 1.0),
            ("a", 1, 2.0),
            ("b", 1, 3.0),
            ("a", 9, 3.0),
        ];
        assert_eq!(
            found,
            expected.map(|(name, step, value)| scalar(name, step, value))
        );
    }

    #[test]
    fn lines_of_json_state_metrics_only_with_a_whole_step() {
        let text =
            br#"{"step": 3, "loss": 0.5, "val": {"acc": 1e-1, "n": 7}, "note": "x", "ok": true}
{"loss": 0.5}
{"step": 4, "loss": NaN, "scale": -Infinity, "text": "NaN", "val": {"n": "NaN"}}
{"step": "five", "loss": 1}
{"step": 1.5, "loss": 1}
{"step": 6.0, "loss": 2
not {"step": 7, "loss": 3}
"#;
        for cut in [0, 1, 20, 100, text.len()] {
            let mut lines = RecordLines::default();
            let mut found = lines.take(ConsoleStream::Stdout, &text[..cut]);
            found.extend(lines.take(ConsoleStream::Stdout, &text[cut..]));
            let ordinary = found.extract_if(.., |told| matches!(told, Told::Scalar(_, Form::Text)));
            assert_eq!(
                ordinary.count(),
                2,
                "those without a step, and with a prefix"
            );
            let found: Vec<String> = found.iter().map(|scalar| format!("{scalar:?}")).collect();
            let expected = [
                scalar("loss", 3, 0.5),
                scalar("val/acc", 3, 0.1),
                scalar("val/n", 3, 7.0),
                scalar("loss", 4, f64::NAN),
                scalar("scale", 4, f64::NEG_INFINITY),
                scalar("val/n", 4, f64::NAN),
                Told::Warning(r#"warning: no curve has 2 from `{"step": 6.0, "loss": 2` and lines like it; --metric-pattern can read them"#.into()),
            ];
            let expected = expected.map(|scalar| format!("{scalar:?}"));
            assert_eq!(found, expected, "cut at {cut}");
        }
    }

    #[test]
    fn a_line_with_an_artifact_keeps_its_metrics_at_any_depth() {
        let line = br#"{"step": 5, "name": "t", "table": {"cat": 3}, "a": {"b": {"c": {"d": {"acc": 0.5}}}}}
"#;
        let found = RecordLines::default().take(ConsoleStream::Stdout, line);
        let expected = scalar("a/b/c/d/acc", 5, 0.5);
        assert!(matches!(&found[..], [Told::Artifact(_), point] if *point == expected));
    }

    #[test]
    fn a_line_without_end_keeps_memory_small() {
        let mut lines = RecordLines::default();
        let mut long = b"metric: ".to_vec();
        long.resize(8 * LineBuffer::MAX_BYTES, b'x');
        assert!(lines.take(ConsoleStream::Stdout, &long).is_empty());
        assert!(lines.buffers[0].rest().len() <= LineBuffer::MAX_BYTES + 1);
        let found = lines.take(ConsoleStream::Stdout, b"\nmetric: a=1\n");
        assert!(matches!(&found[..], [Told::Warning(_), point] if *point == scalar("a", 0, 1.0)));
    }

    #[test]
    fn the_parts_of_a_nested_dict_are_different_metrics() {
        let line = b"{'val': {'loss': 4.0, 'acc': 0.5}, 'train': {'loss': 3.0}, 'step': 10}\n";
        let expected = [("val/loss", 4.0), ("val/acc", 0.5), ("train/loss", 3.0)];
        let found = RecordLines::default().take(ConsoleStream::Stdout, line);
        assert_eq!(found, expected.map(|(name, value)| scalar(name, 10, value)));
    }

    #[test]
    fn the_trainers_lines_get_the_step_of_the_bar_that_is_drawn_after_them() {
        let bar = |step: u32| format!("\r 33%|###   | {step}/12 [00:01<00:02, 3it/s]");
        let erased = format!("\r{}\r", " ".repeat(40));
        let nested = "\n\r 50%|##  | 1/2 [00:01<00:01]\u{1b}[A";
        let errors = format!(
            "{}{erased}{}{}{nested}{erased}{nested}{}",
            bar(3),
            bar(4),
            bar(7),
            bar(8)
        );
        let output = "{'loss': 2.0, 'epoch': 0.5}\n{'eval_loss': 1.0, 'epoch': 1.0}\n".to_owned();
        let streams = [
            (ConsoleStream::Stdout, output),
            (ConsoleStream::Stderr, errors),
        ];
        for order in [[0, 1], [1, 0]] {
            let mut lines = RecordLines::default();
            let found = order
                .map(|at| lines.take(streams[at].0, streams[at].1.as_bytes()))
                .concat();
            assert_eq!(
                [&found[0], &found[2]],
                [&scalar("loss", 4, 2.0), &scalar("eval_loss", 8, 1.0)]
            );
        }
    }
}
