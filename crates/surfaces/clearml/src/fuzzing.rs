//! What a request goes through before it reaches the service. Only `cargo fuzz` builds this.

use serde_json::json;

use crate::documents::Edits;
use crate::tasks::document;
use crate::{events, files, query};

/// The body of any call.
pub fn body(text: &str) {
    text.lines().for_each(|line| drop(events::parse(line)));
    drop((
        files::owners(text),
        crate::endpoint(text),
        crate::auth::token_of(text),
    ));
    let Ok(mut input) = service::parse_json(files::to_portable(text).as_bytes()) else {
        return;
    };
    document::edit(&mut Edits::new_entity(), &input);
    let task = json!({"id": "a", "name": "b", "tags": ["c"], "last_metrics": {"d": {"value": 1}}});
    drop(query::answer(
        ("tasks", query::schema::TASKS),
        &input,
        [task, input.clone()],
    ));
    files::localize(&mut input, "http://node");
}
