//! Messages about tracked entities. Append only: see [`crate::messages`].

catalog! {
    unknown_entity(id) = "{id} does not exist";
    entity_changed(id) = "{id} was changed by another request";
    entity_name_taken(kind, name) = "a {kind} named '{name}' already exists";
    entity_created(kind, id) = "{kind} {id}";
    entity_edited(kind, id, subjects) = "{kind} {id}: {subjects}";
    erasing_prerequisite(id, dependent) = "{dependent} has not ended and needs the outputs of {id}";
}
