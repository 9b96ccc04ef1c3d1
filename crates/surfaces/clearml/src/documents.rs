//! How the fields of ClearML's JSON documents map to entities. What muster has no field for is an attribute that holds JSON.

use serde_json::{Map, Value, json};
use service::{ErrorKind, ServiceError, Tracker};
use tracking::{Edit, Entity, Id, Kind, Part, Section};
use types::Timestamp;

use crate::Error;

/// A cluster is one company.
pub(crate) const COMPANY: &str = "muster";
/// Prefix of small top-level fields.
pub(crate) const FIELDS: &str = "clearml/fields/";
/// A field: the client has deleted it. Its data stays until an administrator erases it.
pub(crate) const DELETED: &str = "deleted";
const ARCHIVED: &str = "archived";

pub(crate) fn required<'a>(input: &'a Value, name: &str) -> Result<&'a str, Error> {
    let text = input[name].as_str().filter(|text| !text.is_empty());
    text.ok_or_else(|| Error::invalid(format!("missing required field: {name}")))
}

/// The items of a list, or a single value as a list of one.
pub(crate) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

pub(crate) fn texts(value: &Value) -> impl Iterator<Item = &str> {
    items(value).iter().filter_map(Value::as_str)
}

pub(crate) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// An id, if the field holds one; the empty text clears a reference.
pub(crate) fn reference(value: &Value) -> Option<Option<Id>> {
    value.as_str().map(|text| text.parse().into_iter().next())
}

/// The SDK's optimizer cannot parse `Z`.
pub(crate) fn time(at: Timestamp) -> String {
    let time =
        jiff::Timestamp::from_millisecond(i64::try_from(at.0).unwrap_or(0)).unwrap_or_default();
    time.strftime("%Y-%m-%dT%H:%M:%S%.6f+00:00").to_string()
}

/// The attributes below `prefix`, as an object.
pub(crate) fn read_map(entity: &Entity, prefix: &str) -> Map<String, Value> {
    let stored = entity.attributes_under(prefix);
    stored
        .map(|(name, text)| {
            (
                name.to_owned(),
                serde_json::from_str(text).unwrap_or_default(),
            )
        })
        .collect()
}

pub(crate) fn field(entity: &Entity, name: &str) -> Value {
    serde_json::from_str(entity.attribute(&format!("{FIELDS}{name}"))).unwrap_or_default()
}

/// The entity of a call, unless its client has deleted it.
pub(crate) async fn get(
    tracker: &Tracker,
    kind: Kind,
    id: &str,
    mut parts: Vec<Part>,
) -> Result<Entity, Error> {
    parts.push(Part::Attributes(FIELDS.to_owned()));
    let entity = tracker.get(kind, id, parts).await?;
    check_exists(&entity).map(|()| entity)
}

pub(crate) fn check_exists(entity: &Entity) -> Result<(), Error> {
    if field(entity, DELETED) == true {
        let code = format!("unknown-{}", entity.kind.noun());
        return Err(ServiceError::new(
            ErrorKind::NotFound,
            &code,
            format!("{} was deleted", entity.id),
        )
        .into());
    }
    Ok(())
}

/// The fields that tasks, models and projects have in common, over `defaults` and the stored fields.
pub(crate) fn document(entity: &Entity, defaults: Value) -> Value {
    let mut document = defaults;
    for (name, value) in read_map(entity, FIELDS) {
        document[name] = value;
    }
    let system_tags = texts(&document["system_tags"]).chain(entity.archived.then_some(ARCHIVED));
    document["system_tags"] = system_tags.collect();
    document["tags"] = entity
        .tags
        .iter()
        .filter(|(name, value)| value.is_empty() || *name == Entity::DISCARDED_ATTEMPT)
        .map(|(name, _)| name.as_str())
        .collect();
    let common = json!({
        "id": entity.id,
        "name": entity.name,
        "user": entity.user,
        "company": COMPANY,
        "project": entity.project,
        "comment": entity.notes,
        "created": time(entity.created),
        "last_update": time(entity.last_update()),
        "last_change": time(entity.updated),
    });
    for (name, value) in entries(&common) {
        document[name] = value.clone();
    }
    document
}

/// Collects the edits that differ from an entity; the SDK sends whole sections for each small change.
pub(crate) struct Edits<'a> {
    pub(crate) before: Option<&'a Entity>,
    pub(crate) list: Vec<Edit>,
}

impl<'a> Edits<'a> {
    pub(crate) const fn of(entity: &'a Entity) -> Self {
        Self {
            before: Some(entity),
            list: Vec::new(),
        }
    }

    pub(crate) fn new_entity() -> Self {
        Self {
            before: None,
            list: vec![Edit::attribute(Entity::CLIENT, "clearml")],
        }
    }

    pub(crate) fn set_text(&mut self, section: Section, name: String, value: Option<String>) {
        let known = self.before.and_then(|entity| match section {
            Section::Parameter => entity.parameters.get(&name),
            Section::Tag => entity.tags.get(&name),
            Section::Attribute => entity.attributes.get(&name),
        });
        if known != value.as_ref() {
            self.list.push(Edit::Set(section, name, value));
        }
    }

    /// Sets `name` below `prefix`; `null` removes it.
    pub(crate) fn set(&mut self, prefix: &str, name: &str, value: &Value) {
        self.set_text(
            Section::Attribute,
            format!("{prefix}{name}"),
            (!value.is_null()).then(|| value.to_string()),
        );
    }

    /// Stores those of these fields that the input has.
    pub(crate) fn copy_fields(&mut self, input: &Value, names: &[&str]) {
        for name in names.iter().filter(|name| !input[**name].is_null()) {
            self.set(FIELDS, name, &input[*name]);
        }
    }

    /// Removes the attributes below `prefix` that `keep` rejects.
    pub(crate) fn retain(&mut self, prefix: &str, keep: impl Fn(&str) -> bool) {
        let stored = self
            .before
            .into_iter()
            .flat_map(|entity| entity.attributes.keys());
        let dropped =
            stored.filter(|name| name.strip_prefix(prefix).is_some_and(|name| !keep(name)));
        self.list
            .extend(dropped.map(|name| Edit::unset(Section::Attribute, name)));
    }

    pub(crate) fn merge(&mut self, prefix: &str, object: &Value) {
        entries(object).for_each(|(name, value)| self.set(prefix, name, value));
    }

    /// Makes the attributes below `prefix` those of `object`, if the input has it.
    pub(crate) fn replace(&mut self, prefix: &str, object: &Value) {
        if object.is_object() {
            self.retain(prefix, |name| object.get(name).is_some());
            self.merge(prefix, object);
        }
    }

    /// The inverse of [`document`].
    pub(crate) fn common(&mut self, input: &Value) {
        let before = self.before;
        let changed = |name: &str, own: fn(&Entity) -> &str| {
            input[name]
                .as_str()
                .filter(|text| before.map_or("", own) != *text)
        };
        self.list.extend(
            changed("name", |entity| &entity.name)
                .map(|name| Edit::Name(name.replace(char::is_control, " "))),
        );
        self.list.extend(
            changed("comment", |entity| &entity.notes).map(|notes| Edit::Notes(notes.to_owned())),
        );
        let project = reference(&input["project"])
            .filter(|project| *project != before.and_then(|entity| entity.project));
        self.list.extend(project.map(Edit::Project));
        if input["tags"].is_array() {
            let labels = before
                .into_iter()
                .flat_map(|entity| &entity.tags)
                .filter(|(_, value)| value.is_empty());
            let dropped = labels.filter(|(name, _)| texts(&input["tags"]).all(|tag| tag != *name));
            self.list
                .extend(dropped.map(|(name, _)| Edit::unset(Section::Tag, name)));
            // A client sends back the tags that it has read, and the mark must keep its value.
            let is_label = |tag: &&str| !["", Entity::DISCARDED_ATTEMPT].contains(tag);
            for tag in texts(&input["tags"]).filter(is_label) {
                self.set_text(Section::Tag, tag.to_owned(), Some(String::new()));
            }
        }
        if input["system_tags"].is_array() {
            let (archived, others): (Vec<_>, Vec<_>) =
                texts(&input["system_tags"]).partition(|tag| *tag == ARCHIVED);
            self.set(FIELDS, "system_tags", &others.into());
            if archived.is_empty() == before.is_some_and(|entity| entity.archived) {
                self.list.push(Edit::Archived(!archived.is_empty()));
            }
        }
    }

    pub(crate) fn delete(&mut self) {
        self.set(FIELDS, DELETED, &json!(true));
        self.list.push(Edit::Archived(true));
    }
}

/// Reads an entity and commits what `change` collects. Returns the entity as it was.
pub(crate) async fn update(
    tracker: &Tracker,
    kind: Kind,
    id: &str,
    mut change: impl FnMut(&Entity, &mut Edits<'_>) -> Result<(), Error>,
) -> Result<Entity, Error> {
    let decide = |entity: &Entity| {
        check_exists(entity)?;
        let mut edits = Edits::of(entity);
        change(entity, &mut edits).map(|()| edits.list)
    };
    tracker.update(kind, id, Part::metadata(), decide).await
}

/// The answer to a call that changes something.
pub(crate) fn updated() -> Value {
    json!({"updated": 1, "fields": {}})
}
