//! Console lines that carry metrics or artifacts: `metric: loss=0.25 step=120`, a JSON object with a step, a printed Python
//! dict, or a match of the experiment's own patterns.

mod fields;
pub(super) mod files;
mod json;

use std::collections::BTreeMap;

use formats::metric_pattern::MetricPattern;
use types::{ConsoleStream, MetricPoint, RecordBody};

use self::fields::Fields;
use super::printed::{self, Printed};

/// Longest line that is looked at. JSON may have whole texts beside its numbers.
const MAX_LINE_BYTES: usize = 1 << 20;
const MAX_ARTIFACT_LINE_BYTES: usize = 64 << 10;
/// Most metrics whose steps are counted: more names are a mistake.
const MAX_COUNTED: usize = 1_000;

/// What a line says that is a record.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Told {
    /// A point of a metric.
    Scalar(RecordBody),
    /// An artifact.
    Artifact(Printed),
    /// A `metric:` line with a field that is not `name=number`.
    Unread(String),
    /// The first line that starts like one with metrics, and is too long to be read.
    TooLong,
}

/// Assembles lines from whatever pieces the pipes give.
#[derive(Debug, Default)]
pub(super) struct RecordLines {
    /// The unfinished line of standard output and of standard error.
    partial: [Vec<u8>; 2],
    patterns: Vec<MetricPattern>,
    has_had_long_line: bool,
    /// The next step of metrics whose lines have none.
    steps: BTreeMap<String, i64>,
}

impl RecordLines {
    pub(super) fn new(patterns: &[String]) -> Self {
        Self {
            // They were validated at submission.
            patterns: patterns.iter().flat_map(|text| text.parse()).collect(),
            ..Self::default()
        }
    }

    /// Takes console bytes and returns what the lines that they complete say. A carriage return ends a line too.
    pub(super) fn take(&mut self, stream: ConsoleStream, bytes: &[u8]) -> Vec<Told> {
        let is_stdout = stream == ConsoleStream::Stdout;
        let is_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
        let mut line = std::mem::take(&mut self.partial[usize::from(!is_stdout)]);
        let mut told = Vec::new();
        for piece in bytes.split_inclusive(is_end) {
            if line.len() <= MAX_LINE_BYTES {
                line.extend(piece.iter().take(MAX_LINE_BYTES + 1 - line.len()));
            }
            if piece.last().is_some_and(is_end) {
                // Every built-in form has a colon.
                if line.len() <= MAX_LINE_BYTES
                    && (line.contains(&b':') || !self.patterns.is_empty())
                {
                    told.extend(self.parse(String::from_utf8_lossy(&line).trim_end(), is_stdout));
                }
                let has_metrics =
                    line.starts_with(b"{") || line.starts_with(fields::PREFIX.as_bytes());
                if line.len() > MAX_LINE_BYTES
                    && has_metrics
                    && !std::mem::replace(&mut self.has_had_long_line, true)
                {
                    told.push(Told::TooLong);
                }
                line.clear();
            }
        }
        self.partial[usize::from(!is_stdout)] = line;
        told
    }

    fn parse(&mut self, line: &str, is_stdout: bool) -> Vec<Told> {
        if is_stdout && line.starts_with('{') {
            let told = json::parse(line);
            if !told.is_empty() {
                return told;
            }
        }
        if let Some(artifact) =
            printed::parse(line).filter(|_| is_stdout && line.len() <= MAX_ARTIFACT_LINE_BYTES)
        {
            return vec![Told::Artifact(artifact)];
        }
        let line = fields::without_escapes(line);
        let matched = self
            .patterns
            .iter()
            .map(|pattern| Fields::of(pattern.fields(&line)));
        let mut found: Vec<Fields> = matched.filter(|fields| !fields.values.is_empty()).collect();
        if found.is_empty() {
            found = fields::metric_lines(&line);
        }
        if found.is_empty() {
            found.extend(fields::python_dict(&line));
        }
        let is_odd = |fields: &Fields| fields.has_odd || fields.values.is_empty();
        let mut told = Vec::new();
        if line.starts_with(fields::PREFIX) && found.iter().any(is_odd) {
            told.push(Told::Unread(line.to_string()));
        }
        for Fields { step, values, .. } in found {
            for (name, value) in values
                .into_iter()
                .filter(|(name, _)| MetricPoint::is_name(name))
            {
                let step = step.unwrap_or_else(|| self.next_step(&name));
                let value_bits = value.to_bits();
                told.push(Told::Scalar(RecordBody::Scalar {
                    name,
                    step,
                    value_bits,
                }));
            }
        }
        told
    }

    /// Counts the lines of a metric: a curve needs steps.
    fn next_step(&mut self, name: &str) -> i64 {
        if !self.steps.contains_key(name) && self.steps.len() == MAX_COUNTED {
            return 0;
        }
        let next = self.steps.entry(name.to_owned()).or_default();
        let step = *next;
        *next += 1;
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scalar(name: &str, step: i64, value: f64) -> Told {
        Told::Scalar(RecordBody::Scalar {
            name: name.to_owned(),
            step,
            value_bits: value.to_bits(),
        })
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
    fn lines_of_json_with_a_step_are_metrics_and_others_are_not() {
        let text =
            br#"{"step": 3, "loss": 0.5, "val": {"acc": 1e-1, "n": 7}, "note": "x", "ok": true}
{"loss": 0.5}
{"step": 4, "loss": NaN, "scale": -Infinity, "text": "NaN"}
{"step": "five", "loss": 1}
{"step": 1.5, "loss": 1}
{"step": 6.0, "loss": 2
not {"step": 7, "loss": 3}
"#;
        for cut in [0, 1, 20, 100, text.len()] {
            let mut lines = RecordLines::default();
            let mut found = lines.take(ConsoleStream::Stdout, &text[..cut]);
            found.extend(lines.take(ConsoleStream::Stdout, &text[cut..]));
            let found: Vec<String> = found.iter().map(|scalar| format!("{scalar:?}")).collect();
            let expected = [
                scalar("loss", 3, 0.5),
                scalar("val/acc", 3, 0.1),
                scalar("val/n", 3, 7.0),
                scalar("loss", 4, f64::NAN),
                scalar("scale", 4, f64::NEG_INFINITY),
            ];
            let expected = expected.map(|scalar| format!("{scalar:?}"));
            assert_eq!(found, expected, "cut at {cut}");
        }
    }

    #[test]
    fn a_line_without_end_keeps_memory_small() {
        let mut lines = RecordLines::default();
        let mut long = b"metric: ".to_vec();
        long.resize(8 * MAX_LINE_BYTES, b'x');
        assert!(lines.take(ConsoleStream::Stdout, &long).is_empty());
        assert!(lines.partial[0].capacity() <= 2 * MAX_LINE_BYTES);
        assert_eq!(
            lines.take(ConsoleStream::Stdout, b"\nmetric: a=1\n"),
            [Told::TooLong, scalar("a", 0, 1.0)]
        );
    }
}
