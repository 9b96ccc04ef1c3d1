//! A job's arguments are its parameters until its client logs one.
//!
//! A client logs parameters in its own spelling, and may not change one. So it never sees the arguments, and its first parameter removes them.

use ::tracking::{Edit, Entity, Id, Part, Section};
use types::ExperimentSpec;

use crate::error::ServiceError;
use crate::tracking::client::Tracker;

/// The attribute that names the parameters which are only arguments, one on each line.
const ARGUMENTS: &str = "bound_arguments";

fn sets_parameter(edits: &[Edit]) -> bool {
    let is_set = |edit: &Edit| matches!(edit, Edit::Set(Section::Parameter, _, Some(_)));
    edits.iter().any(is_set)
}

fn removal(names: &str) -> Vec<Edit> {
    Vec::from_iter(
        names
            .lines()
            .map(|name| Edit::unset(Section::Parameter, name)),
    )
}

/// What precedes the `edits` with which a client first starts the job's own run.
pub(super) fn first_edits(spec: &ExperimentSpec, edits: &[Edit]) -> Vec<Edit> {
    let names = Vec::from_iter(spec.arguments().into_iter().map(|(name, _)| name)).join("\n");
    if names.is_empty() || sets_parameter(edits) {
        removal(&names)
    } else {
        vec![Edit::attribute(ARGUMENTS, names)]
    }
}

impl Tracker {
    /// Reads an entity as its client knows it.
    pub(super) async fn without_arguments(
        &self,
        id: Id,
        mut parts: Vec<Part>,
    ) -> Result<Option<Entity>, ServiceError> {
        if self.job() != Some(id) {
            return self.handle.entity(id, parts).await;
        }
        parts.push(Part::Attributes(ARGUMENTS.to_owned()));
        let mut entity = self.handle.entity(id, parts).await?;
        if let Some(own) = &mut entity {
            let names = own.attributes.remove(ARGUMENTS).unwrap_or_default();
            for name in names.lines() {
                own.parameters.remove(name);
            }
        }
        Ok(entity)
    }

    /// Makes `edits` remove the arguments first, if they set the first parameter of the job's own run.
    pub(super) async fn replace_arguments(
        &self,
        id: Id,
        edits: &mut Vec<Edit>,
    ) -> Result<(), ServiceError> {
        if self.job() != Some(id) || !sets_parameter(edits) {
            return Ok(());
        }
        let parts = vec![Part::Attributes(ARGUMENTS.to_owned())];
        let own = self.handle.entity(id, parts).await?;
        if let Some(names) = own.and_then(|mut own| own.attributes.remove(ARGUMENTS)) {
            edits.splice(..0, removal(&names));
            edits.push(Edit::unset(Section::Attribute, ARGUMENTS));
        }
        Ok(())
    }
}
