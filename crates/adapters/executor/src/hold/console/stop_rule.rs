//! Checks the points of a job against its `--stop-when` rule.

use super::{Console, say};
use crate::hold::recorder::Recorder;

impl Console {
    /// Looks at a value for the diagnosis, and with the rule to stop by; only the first that meets it counts.
    pub(super) fn judge(&mut self, name: &str, step: i64, value_bits: u64) {
        let value = f64::from_bits(value_bits);
        self.losses.see(name, step, value);
        self.apply_rule(name, step, value);
    }

    /// For a value that a better source hides.
    pub(super) fn apply_rule_to_hidden(&mut self, name: &str, step: i64, value_bits: u64) {
        if !self.of_clients.contains(name) {
            self.apply_rule(name, step, f64::from_bits(value_bits));
        }
    }

    fn apply_rule(&mut self, name: &str, step: i64, value: f64) {
        self.awaits_rule_metric &= self
            .stop_rule
            .as_ref()
            .is_none_or(|rule| rule.metric != name);
        let Some(rule) = self.stop_rule.take_if(|rule| rule.ends(name, step, value)) else {
            return;
        };
        self.met_rule = Some(format!("{rule} ({name} = {value} at step {step})"));
    }

    /// The rule by which it must end, once.
    pub(in crate::hold) fn take_met_rule(&mut self) -> Option<String> {
        self.met_rule.take()
    }

    /// Warns, once, if the metric of the stop rule has not appeared.
    pub(in crate::hold) fn warn_of_unused_rule(&mut self, recorder: &mut Recorder) {
        if let Some(rule) = self.stop_rule.as_ref().filter(|_| self.awaits_rule_metric) {
            let (metric, seen) = (&rule.metric, self.points.some_names());
            let line = format!(
                "warning: --stop-when '{rule}' has no effect, because the job has reported no metric {metric:?} (seen: {seen})"
            );
            say(recorder, &line);
            self.awaits_rule_metric = false;
        }
    }

    /// Warns, once, if a further curve such as `loss/2` meets the rule.
    pub(super) fn warn_of_uncovered_curve(
        &mut self,
        name: &str,
        step: i64,
        value: f64,
        recorder: &mut Recorder,
    ) {
        if let Some(rule) = &self.stop_rule
            && rule.passes_over(name, step, value)
            && self.warned.insert("rule")
        {
            let line = format!(
                "warning: {name} = {value} at step {step} does not stop the job: the rule `{rule}` is for another curve"
            );
            say(recorder, &line);
        }
    }
}
