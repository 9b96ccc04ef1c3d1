//! The changes of a clone that may not do what its author expects.

use ::tracking::{Entity, Part};
use types::ExperimentSpec;

use super::again::{is_passed, is_read_from};
use super::places::{removed_switch, surprises, useless_parameters};
use crate::error::ServiceError;
use crate::handle::Handle;

/// A warning if the original logged another value than it got for an argument that is a parameter of the clone.
fn different_meaning(
    original: &ExperimentSpec,
    run: &Entity,
    clone: &ExperimentSpec,
) -> Option<String> {
    original.arguments().into_iter().find_map(|(name, given)| {
        let logged = run.parameters.get(&name)?;
        let is_same = logged.eq_ignore_ascii_case(&given)
            || logged.parse::<f64>().is_ok_and(|number| given.parse() == Ok(number));
        (!is_same && clone.parameters.iter().any(|(known, _)| *known == name)).then(|| {
            format!("the original got {name}={given} and logged {logged:.60}; the clone's {name} is its argument, so compare logged/{name} with the original's")
        })
    })
}

impl Handle {
    pub(super) async fn meaning_warning(
        &self,
        id: &str,
        original: &ExperimentSpec,
        clone: &ExperimentSpec,
    ) -> Result<Option<String>, ServiceError> {
        let run = self.find_subject(id, vec![Part::Parameters]).await?.entity;
        Ok(run.and_then(|run| different_meaning(original, &run, clone)))
    }

    pub(super) async fn clone_warnings(
        &self,
        id: &str,
        original: &ExperimentSpec,
        clone: &ExperimentSpec,
    ) -> Result<Vec<String>, ServiceError> {
        let task = self.parameter_source(id).await?;
        let is_known = |name: &str| {
            // A new command may have dropped the argument through which the script got it.
            original
                .parameters
                .iter()
                .any(|pair| pair.0 == name && clone.parameters.contains(pair))
                && !is_passed(original, name)
                || is_read_from(task.as_ref(), name)
        };
        let mut warnings = surprises(clone);
        warnings.extend(self.omitted_stages(&clone.after).await);
        warnings.extend(useless_parameters(is_known, clone));
        warnings.extend(self.meaning_warning(id, original, clone).await?);
        warnings.extend(clone.parameters.iter().filter_map(|(name, value)| {
            let option = original.fixed_switch(name)?;
            removed_switch(original, name, [value].into_iter())
                .filter(|_| clone.command.contains(&format!("{{{option}}}")))
        }));
        warnings.extend(clone.parameters.iter().filter_map(|(name, new)| {
            let old = original.argument(name)?;
            let is_boolean = |text: &str| types::switch_state(text).is_some() && text.len() > 1;
            if is_boolean(new) && !is_boolean(&old) && !original.has_placeholder(name) {
                return Some(format!("{name}={new} replaces `{old}`; if --{name} is a switch before a positional argument, give the whole command"));
            }
            let is_numbers = old.split(' ').all(|word| word.parse::<f64>().is_ok());
            (is_numbers && old.contains(' ') && !new.contains(' ')).then(|| {
                format!("{name}={new} replaces all of `{old}`; if a number there is a positional argument, give the whole command")
            })
        }));
        Ok(warnings)
    }
}
