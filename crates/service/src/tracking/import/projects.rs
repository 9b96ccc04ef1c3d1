//! Imports a project that the cluster already has: from an earlier import, or under the same name.

use ::tracking::query::{Field, Filter, Query};
use ::tracking::{Edit, Entity, Kind, Part};
use api::{ImportRequest, ImportState};

use super::{Imported, reason_to_keep};
use crate::error::{ErrorKind, ServiceError};
use crate::tracking::client::Tracker;

impl Tracker {
    /// The project that the one with this id became, or joined.
    pub(super) async fn imported_project(
        &self,
        server: &str,
        id: &str,
    ) -> Result<Option<Entity>, ServiceError> {
        let has = |name: &str, value: &str| Field::Attribute(name.to_owned()).equals(value);
        let same = Filter::Any(vec![
            Filter::All(vec![
                has(Entity::SOURCE_ID, id),
                has(Entity::SOURCE_SERVER, server),
            ]),
            has(&format!("{}{id}", Entity::JOINED), server),
        ]);
        let query = Query::all(Kind::Project, vec![same]).with(Part::metadata());
        Ok(self.page(query).await?.entities.pop())
    }

    /// Whatever cannot be changed goes into `skipped`, because the runs must stay in their project.
    pub(super) async fn import_into_project(
        &self,
        request: &ImportRequest,
        item: &Imported,
        project: &Entity,
        skipped: &mut Vec<String>,
    ) -> Result<ImportState, ServiceError> {
        let origin = [Entity::SOURCE_SERVER, Entity::SOURCE_ID].map(|name| project.attribute(name));
        if origin != [&request.server, &item.source_id] {
            self.join_project(request, item, project).await?;
            let is_hidden = project.archived && !item.edits.contains(&Edit::Archived(true));
            let message =
                "its runs are in the deleted project of that name: restore that to see them";
            *skipped = Vec::from_iter(is_hidden.then(|| message.to_owned()));
            return Ok(ImportState::Kept);
        }
        if let Some(reason) = reason_to_keep(request, item, project) {
            *skipped = Vec::from_iter(reason);
            return Ok(ImportState::Kept);
        }
        match self.resume_import(request, item, project).await {
            Err(error) if matches!(error.kind, ErrorKind::Conflict | ErrorKind::Invalid) => {
                skipped.push(format!(
                    "its changes, so it is still {:?} here: {}",
                    project.name, error.message
                ));
                Ok(ImportState::Kept)
            }
            state => state,
        }
    }

    async fn join_project(
        &self,
        request: &ImportRequest,
        item: &Imported,
        project: &Entity,
    ) -> Result<(), ServiceError> {
        let name = format!("{}{}", Entity::JOINED, item.source_id);
        if project.attributes.contains_key(&name) {
            return Ok(());
        }
        let mut edits = vec![Edit::attribute(name, &request.server)];
        // If the project was imported itself, this must not look like a user's change.
        let updated = project.updated.0.to_string();
        if project.attribute(Entity::SOURCE_UPDATED) == updated {
            edits.push(Edit::attribute(Entity::SOURCE_UPDATED, updated));
        }
        self.edit(project.id, edits).await
    }
}
