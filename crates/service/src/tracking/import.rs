//! Stores the items of another tracking server, so that an import can be interrupted and repeated.
//!
//! A run or model is created as running, gets its events and files, and then its own status and the source's revision.

mod projects;

use std::collections::BTreeMap;

use ::records::journal;
use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Section, Status};
use api::{ImportReply, ImportRequest, ImportState, ImportStep};
use types::Timestamp;

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::lock;
use crate::tracking::client::Tracker;
use crate::tracking::registry::VERSION;

/// Attribute: the revision of the source's events that were copied, a space, and their number.
const SOURCE_EVENTS: &str = "imported/events";

/// An item of another server, translated by the API of its client.
#[derive(Debug, Default)]
pub struct Imported {
    /// What it is.
    pub kind: Kind,
    /// Its id there.
    pub source_id: String,
    /// Its author there; if empty, the importing user.
    pub user: String,
    /// When it was created there.
    pub created: Option<Timestamp>,
    /// When it last changed there.
    pub updated: Option<Timestamp>,
    /// Make it from nothing.
    pub edits: Vec<Edit>,
    /// How many of its references are to items that are not imported.
    pub unresolved: usize,
    /// Only points whose names start with this are counted, because the others repeat them.
    pub counted_points: &'static str,
    /// What the translation left out.
    pub skipped: Vec<String>,
}

impl Imported {
    const fn has_content(&self) -> bool {
        matches!(self.kind, Kind::Run | Kind::Model)
    }

    /// It changes with the item at the source, and when a project or another item that it refers to is imported later.
    fn revision(&self, request: &ImportRequest) -> String {
        let project = request.project.as_deref().unwrap_or_default();
        format!("{} {project} {}", request.revision, self.unresolved)
    }

    /// The edits that end every change of an import. An entity whose time differs from this one has been changed by a user.
    fn closing_edits(&self, request: &ImportRequest) -> [Edit; 2] {
        let updated = self.updated.or(self.created).unwrap_or_else(crate::now);
        [
            Edit::attribute(Entity::SOURCE_REVISION, self.revision(request)),
            Edit::attribute(Entity::SOURCE_UPDATED, updated.0.to_string()),
        ]
    }
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// Refuses anyone but an administrator, because an import chooses authors and times.
    pub fn may_import(&self) -> Result<(), ServiceError> {
        if !self.is_admin() {
            let message = "permission denied: only an administrator may import";
            return Err(
                ServiceError::new(ErrorKind::Forbidden, "not-allowed", message)
                    .hint("ask an administrator"),
            );
        }
        if self.handle.data_level() < 9 {
            let message = "importing needs release 0.3 on every node";
            let error = ServiceError::new(ErrorKind::Conflict, "upgrade-required", message);
            return Err(error.hint("upgrade the nodes that `muster nodes` names"));
        }
        Ok(())
    }

    /// The entity that was imported from the one with this UUID.
    pub async fn imported(
        &self,
        kind: Kind,
        source_id: &str,
        parts: Vec<Part>,
    ) -> Result<Option<Entity>, ServiceError> {
        if source_id.len() < 32 {
            return Ok(None);
        }
        let query = Query::all(kind, vec![Field::Id.equals(source_id)]).with(parts);
        Ok(self.page(query).await?.entities.pop())
    }

    /// The run or model whose id is `text`, which is about to get imported events or files.
    pub async fn import_target(&self, text: &str) -> Result<Id, ServiceError> {
        self.may_import()?;
        let parts = vec![Part::Attributes(Entity::SOURCE_ID.to_owned())];
        let found = match text.parse() {
            Ok(id) => self.handle.entity(id, parts).await?,
            Err(_) => None,
        };
        let found = found.filter(|entity| entity.attributes.contains_key(Entity::SOURCE_ID));
        let missing = || {
            ServiceError::new(
                ErrorKind::NotFound,
                "not-imported",
                format!("{text} was not imported"),
            )
        };
        Ok(found.ok_or_else(missing)?.id)
    }

    /// Takes one step in the import of an item.
    pub async fn import(
        &self,
        request: &ImportRequest,
        mut item: Imported,
    ) -> Result<ImportReply, ServiceError> {
        self.may_import()?;
        if item.has_content() && item.source_id.len() < 32 {
            let error = invalid(&format!(
                "{:?} is not an id of MLflow or ClearML",
                item.source_id
            ));
            return Err(error.hint("check that the source is not a muster cluster"));
        }
        let mut skipped = std::mem::take(&mut item.skipped);
        item.edits.retain(|edit| {
            edit.check()
                .map_err(|error| skipped.push(error.to_string()))
                .is_ok()
        });

        let (id, state) = match self.find_earlier(request, &item).await? {
            None => self.create_imported(request, &item).await?,
            Some(project) if item.kind == Kind::Project => (
                project.id,
                self.import_into_project(request, &item, &project, &mut skipped)
                    .await?,
            ),
            Some(entity) if request.step != ImportStep::Begin => (
                entity.id,
                self.finish_import(request, &item, &entity).await?,
            ),
            Some(entity) => match reason_to_keep(request, &item, &entity) {
                Some(reason) => {
                    skipped = Vec::from_iter(reason);
                    (entity.id, ImportState::Kept)
                }
                None => (
                    entity.id,
                    self.resume_import(request, &item, &entity).await?,
                ),
            },
        };

        let parts = vec![
            Part::Attributes(SOURCE_EVENTS.to_owned()),
            Part::Files(String::new()),
        ];
        let entity = self.get(item.kind, &id.to_string(), parts).await?;
        let source_events = copied_events(request, &entity);
        let has_events = item.has_content()
            && (source_events.is_some()
                || request.step != ImportStep::Begin
                || state == ImportState::Kept);
        Ok(ImportReply {
            id: id.to_string(),
            state,
            source_events,
            events: if has_events {
                self.count_events(&item, id).await?
            } else {
                0
            },
            files: (entity.files.into_iter())
                .map(|(path, file)| (path, file.bytes))
                .collect(),
            skipped,
        })
    }

    /// What an earlier import made of the item, or else the entity that has its name or number.
    async fn find_earlier(
        &self,
        request: &ImportRequest,
        item: &Imported,
    ) -> Result<Option<Entity>, ServiceError> {
        if item.has_content() {
            return self
                .imported(item.kind, &item.source_id, Part::metadata())
                .await;
        }
        // Only a project keeps its id when it is renamed.
        if item.kind == Kind::Project
            && let Some(project) = self
                .imported_project(&request.server, &item.source_id)
                .await?
        {
            return Ok(Some(project));
        }
        let place = item.edits.iter().filter_map(|edit| match edit {
            Edit::Name(name) => Some(Field::Name.equals(name)),
            Edit::Set(Section::Attribute, name, Some(number)) if name == VERSION => {
                Some(Field::Attribute(VERSION.to_owned()).equals(number))
            }
            _ => None,
        });
        let place = Vec::from_iter(place);
        if place.is_empty() {
            return Err(invalid(
                "its name is empty, too long or has control characters",
            ));
        }
        let query = Query::all(item.kind, place).with(Part::metadata());
        Ok(self.page(query).await?.entities.pop())
    }

    async fn create_imported(
        &self,
        request: &ImportRequest,
        item: &Imported,
    ) -> Result<(Id, ImportState), ServiceError> {
        // These come first, because many edits take several log entries.
        let mut edits = vec![
            Edit::attribute(Entity::SOURCE_ID, &item.source_id),
            Edit::attribute(Entity::SOURCE_SERVER, &request.server),
        ];
        let user = item.user.replace(char::is_control, " ");
        edits.extend((!user.is_empty()).then(|| Edit::attribute(Entity::SOURCE_USER, user)));
        edits.extend(
            (item.created).map(|at| Edit::attribute(Entity::SOURCE_CREATED, at.0.to_string())),
        );
        if !item.has_content() {
            edits.extend(
                item.edits
                    .iter()
                    .cloned()
                    .chain(item.closing_edits(request)),
            );
            return Ok((self.create(item.kind, edits).await?, ImportState::Imported));
        }

        edits.push(Edit::Status(Status::Running));
        let is_final =
            |edit: &&Edit| matches!(edit, Edit::Status(_) | Edit::Ended(_) | Edit::Archived(_));
        edits.extend(item.edits.iter().filter(|edit| !is_final(edit)).cloned());
        Ok((
            self.create(item.kind, edits).await?,
            ImportState::Incomplete,
        ))
    }

    async fn resume_import(
        &self,
        request: &ImportRequest,
        item: &Imported,
        entity: &Entity,
    ) -> Result<ImportState, ServiceError> {
        let state = match entity.attribute(Entity::SOURCE_REVISION) {
            "" => ImportState::Incomplete,
            revision if revision == item.revision(request) => ImportState::Unchanged,
            _ => ImportState::Outdated,
        };
        if !item.has_content() && state != ImportState::Unchanged {
            return self.finish_import(request, item, entity).await;
        }
        if !item.has_content() || copied_events(request, entity).is_some() {
            return Ok(state);
        }

        let mut edits = vec![
            Edit::Status(Status::Running),
            Edit::Archived(false),
            Edit::ClearEvents,
        ];
        edits.extend(
            [Entity::SOURCE_REVISION, SOURCE_EVENTS]
                .map(|name| Edit::unset(Section::Attribute, name)),
        );
        self.edit(entity.id, edits).await?;
        Ok(if state == ImportState::Incomplete {
            state
        } else {
            ImportState::Outdated
        })
    }

    async fn finish_import(
        &self,
        request: &ImportRequest,
        item: &Imported,
        entity: &Entity,
    ) -> Result<ImportState, ServiceError> {
        // Sealing a journal would change the entity's time, and a heartbeat its status.
        self.handle.close_journals(entity.id).await?;
        lock(&self.handle.inner.tracking.alive).remove(&entity.id);

        let copied =
            (request.source_events).map(|count| format!("{} {count}", request.events_revision));
        let mut edits = vec![Edit::Set(
            Section::Attribute,
            SOURCE_EVENTS.to_owned(),
            copied,
        )];
        if item.unresolved > 0 && request.step == ImportStep::TryFinish {
            edits.push(Edit::unset(Section::Attribute, Entity::SOURCE_REVISION));
            return self
                .edit(entity.id, edits)
                .await
                .map(|()| ImportState::Incomplete);
        }
        edits.extend(difference(entity, &item.edits));
        edits.extend(item.closing_edits(request));
        self.edit(entity.id, edits)
            .await
            .map(|()| ImportState::Imported)
    }

    /// Reads the events back, so that the comparison with the source covers their storage.
    async fn count_events(&self, item: &Imported, id: Id) -> Result<u64, ServiceError> {
        let (_, run) = self.open(item.kind, &id.to_string()).await?;
        let mut count = 0;
        run.scan(|name, _| count += u64::from(name.starts_with(item.counted_points)))
            .await?;
        run.scan_others(|_, record, _| {
            count += u64::from(journal::event_of(record.clone()).is_some())
        })
        .await?;
        Ok(count)
    }
}

/// `detail`, the text of the audit entry for a new entity, with its origin if `edits` import it.
pub(super) fn marked(detail: String, edits: &[Edit]) -> String {
    let origin = edits.iter().find_map(|edit| match edit {
        Edit::Set(Section::Attribute, name, Some(server)) if name == Entity::SOURCE_SERVER => {
            Some(server)
        }
        _ => None,
    });
    match origin {
        Some(server) => format!("{detail} imported from {server}")
            .trim_start()
            .to_owned(),
        None => detail,
    }
}

/// The number of events at the source, if they were copied and have not changed.
fn copied_events(request: &ImportRequest, entity: &Entity) -> Option<u64> {
    let (revision, count) = entity.attribute(SOURCE_EVENTS).split_once(' ')?;
    count
        .parse()
        .into_iter()
        .find(|_| revision == request.events_revision)
}

/// `Some` if an import must not write to the entity, with a message if the source has something that it lacks.
fn reason_to_keep(
    request: &ImportRequest,
    item: &Imported,
    entity: &Entity,
) -> Option<Option<String>> {
    let has_id = matches!(entity.kind, Kind::Run | Kind::Model);
    if !has_id && entity.attribute(Entity::SOURCE_SERVER) != request.server {
        return Some(Some(
            "this cluster already has one of that name: rename either".to_owned(),
        ));
    }
    // Its versions would mix with those of the old one.
    let created = entity
        .attributes
        .get(Entity::SOURCE_CREATED)
        .zip(item.created);
    if entity.kind == Kind::RegisteredModel
        && created.is_some_and(|(old, new)| *old != new.0.to_string())
    {
        let message =
            "it was deleted and created again at the source: rename or delete the old one here";
        return Some(Some(message.to_owned()));
    }
    let revision = entity.attributes.get(Entity::SOURCE_REVISION)?;
    let is_changed = entity.attribute(Entity::SOURCE_UPDATED) != entity.updated.0.to_string();
    let message = "it has changed both at the source and here, and stays as it is here";
    is_changed.then(|| (*revision != item.revision(request)).then(|| message.to_owned()))
}

/// The edits that turn `entity` into what `edits` would make from nothing.
fn difference(entity: &Entity, edits: &[Edit]) -> Vec<Edit> {
    let (mut notes, mut parent, mut project, mut archived, mut ended) =
        (String::new(), None, None, false, None);
    let mut texts = [Section::Parameter, Section::Tag, Section::Attribute]
        .map(|section| (section, BTreeMap::new()));
    let mut changes = Vec::new();
    for edit in edits {
        match edit {
            Edit::Notes(text) => notes.clone_from(text),
            Edit::Parent(id) => parent = *id,
            Edit::Project(id) => project = *id,
            Edit::Archived(value) => archived = *value,
            Edit::Ended(at) => ended = *at,
            Edit::Set(section, name, Some(value)) => {
                for (_, wanted) in texts.iter_mut().filter(|(own, _)| own == section) {
                    wanted.insert(name, value);
                }
            }
            Edit::Set(.., None) => {}
            Edit::Name(name) if *name == entity.name => {}
            Edit::Status(status) if *status == entity.status => {}
            other => changes.push(other.clone()),
        }
    }
    changes.extend((notes != entity.notes).then_some(Edit::Notes(notes)));
    changes.extend((parent != entity.parent).then_some(Edit::Parent(parent)));
    changes.extend((project != entity.project).then_some(Edit::Project(project)));
    changes.extend((archived != entity.archived).then_some(Edit::Archived(archived)));
    changes.extend((ended != entity.ended).then_some(Edit::Ended(ended)));

    for ((section, wanted), stored) in
        texts
            .into_iter()
            .zip([&entity.parameters, &entity.tags, &entity.attributes])
    {
        let is_own = |name: &str| {
            section == Section::Attribute
                && (name == Entity::EDITED || name.starts_with(Entity::IMPORTED))
        };
        let removed = stored
            .keys()
            .filter(|name| !wanted.contains_key(name) && !is_own(name));
        changes.extend(removed.map(|name| Edit::unset(section, name)));
        let changed = wanted
            .into_iter()
            .filter(|(name, value)| stored.get(*name) != Some(value));
        changes.extend(
            changed.map(|(name, value)| Edit::Set(section, name.clone(), Some(value.clone()))),
        );
    }
    changes
}
