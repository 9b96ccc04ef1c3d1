//! What a request goes through before it reaches the service. Only `cargo fuzz` builds this.

use tracking::{Kind, Section};

use crate::input::Input;
use crate::{artifacts, experiments, metrics, search};

/// The body of any call.
pub fn body(text: &str) {
    drop(artifacts::locate(text));
    let Ok(input) = service::parse_json(text.as_bytes()) else {
        return;
    };
    let input = Input(&input);
    drop(metrics::Points::read(input.list("metrics").chain([input])));
    drop((
        input.edits("tags", Section::Tag),
        input.run_id(),
        experiments::members(input),
    ));
    for kind in [
        Kind::Run,
        Kind::Project,
        Kind::Model,
        Kind::RegisteredModel,
        Kind::ModelVersion,
    ] {
        drop(search::query(kind, input, Vec::new()));
    }
}
