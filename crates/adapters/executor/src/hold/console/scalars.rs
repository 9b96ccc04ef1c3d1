//! Points of metrics, from any source into records.

use formats::curves::lines::{WARNED, WARNED_OF_FILES};
use types::{MetricPoint, RecordBody, Source};

use super::{Console, say};
use crate::hold::metric::files::Timed;
use crate::hold::points;
use crate::hold::recorder::Recorder;
use crate::os::clock::boottime_ms;

impl Console {
    /// Takes points that came by a request.
    pub(in crate::hold) fn take_points(
        &mut self,
        points: Vec<MetricPoint>,
        recorder: &mut Recorder,
    ) {
        for point in points {
            if let Some(scalar) = self.scalar_of(point, recorder) {
                self.take_scalar(Source::Api, (scalar, None), recorder);
            }
        }
    }

    /// Checks points that a tracking client has stored elsewhere. From now on they alone count for their metrics.
    pub(in crate::hold) fn observe(&mut self, points: Vec<MetricPoint>) {
        for point in points {
            if self.of_clients.len() < points::MAX_NAMES {
                self.of_clients.insert(point.name.clone());
            }
            self.lines.see_logged(&point);
            self.judge(&point.name, point.step, point.value_bits);
        }
    }

    /// `None` if its name is invalid, of which it warns once.
    pub(super) fn scalar_of(
        &mut self,
        mut point: MetricPoint,
        recorder: &mut Recorder,
    ) -> Option<RecordBody> {
        if let Some((_, hidden)) = &self.hidden {
            point.name = hidden.hide(&point.name).into_owned();
        }
        let is_valid = MetricPoint::is_name(&point.name);
        if !is_valid && self.warned.insert("name") {
            let (name, limit) = (
                String::from_iter(point.name.chars().take(100)),
                MetricPoint::MAX_NAME_BYTES,
            );
            let rule =
                format!("a name has 1 to {limit} bytes and no control characters (shown once)");
            say(
                recorder,
                &format!("warning: skipped the metric {name:?}: {rule}"),
            );
        }
        is_valid.then_some(RecordBody::Scalar {
            name: point.name,
            step: point.step,
            value_bits: point.value_bits,
        })
    }

    /// Takes a point of a metric, wherever it came from.
    pub(super) fn take_scalar(
        &mut self,
        source: Source,
        (scalar, at): Timed<RecordBody>,
        recorder: &mut Recorder,
    ) {
        // Without a source in its record, such a point would mix with better ones.
        if !self.records_sources && matches!(source, Source::Text | Source::Table) {
            return;
        }
        if let RecordBody::Scalar {
            name,
            step,
            value_bits,
        } = &scalar
        {
            if source == Source::Text {
                self.printed.add(name, *step, *value_bits);
            }
            if !self.sources.admits(name, source, *step, *value_bits) {
                // A file may have only some of the printed steps, and pandas writes no NaN.
                return self.apply_rule_to_hidden(name, *step, *value_bits);
            }
            if !self.of_clients.contains(name) {
                self.judge(name, *step, *value_bits);
            }
            self.warn_of_uncovered_curve(name, *step, f64::from_bits(*value_bits), recorder);
            if let Some(latest) = self.restarts.note(name, source, *step)
                && !["epoch", "iter"].contains(&&*name.to_ascii_lowercase())
                && self.warned.insert("steps")
            {
                let is_of_file = matches!(source, Source::File | Source::Table);
                self.notices
                    .insert(if is_of_file { WARNED_OF_FILES } else { WARNED });
                say(
                    recorder,
                    &format!(
                        "warning: {name:?} is logged at step {step} after step {latest}: all points are in one curve, \
                    whose last value is that of the highest step (shown once)"
                    ),
                );
            }
        }
        self.record_scalar(source, (scalar, at), recorder);
    }

    /// Records a point, if the quota has room for it.
    fn record_scalar(
        &mut self,
        source: Source,
        (scalar, at): Timed<RecordBody>,
        recorder: &mut Recorder,
    ) {
        let (keeps, said) = match self.points.judge(&scalar, boottime_ms()) {
            points::Verdict::Keep(said) => (true, said),
            points::Verdict::Drop(said) => (false, said),
        };
        if let Some(line) = said {
            say(recorder, &line);
        }
        if keeps {
            let source = if self.records_sources {
                source
            } else {
                Source::Printed
            };
            recorder.append_from(source, scalar, at);
        }
    }

    /// Gives a printed curve a name of its own where a better source hides values that it lacks. Returns a warning about those.
    pub(super) fn record_hidden_curves(&mut self, recorder: &mut Recorder) -> Option<String> {
        let names = self.sources.incomplete();
        let mut recorded = Vec::new();
        for name in &names {
            let new_name = format!("printed/{name}");
            let is_free = MetricPoint::is_name(&new_name) && !self.sources.has(&new_name);
            if let Some(points) = self.printed.take(name, &new_name).filter(|_| is_free) {
                for point in points {
                    self.record_scalar(Source::Text, (point, None), recorder);
                }
                recorded.push(new_name);
            }
        }
        let remedy = match &recorded[..] {
            [] => "give them different names, for example with --metric-pattern".to_owned(),
            names => format!("they are recorded as {:.400}", names.join(", ")),
        };
        (!names.is_empty()).then(|| format!(
            "warning: a pattern, table, dict or log file with other values or far fewer points hides other printed values of {:.400}; {remedy}",
            names.join(", ")
        ))
    }
}
