//! Takes from a job's own run what a new MLflow run would not have, when a later attempt starts it over.

use serde_json::Value;
use service::Tracker;
use tracking::{Edit, Entity, Id, Kind, Part, Section};

use crate::Error;
use crate::runs::{DATASET, DATASET_INPUT, MODEL_INPUT, MODEL_OUTPUT};

/// The tables that `log_table` has written, as a JSON list.
const TABLES_TAG: &str = "mlflow.loggedArtifacts";

pub(crate) async fn start_over(tracker: &Tracker, id: Id) -> Result<(), Error> {
    let decide = |run: &Entity| Ok::<_, Error>(without_links(run));
    let run = tracker
        .update(Kind::Run, &id.to_string(), Part::metadata(), decide)
        .await?;

    // `log_table` appends to the table that it finds, which would hold the rows of a failed attempt.
    let lists =
        (run.tags.iter()).filter(|(name, _)| name.trim_prefix(Entity::EARLIER) == TABLES_TAG);
    let tables =
        lists.flat_map(|(_, list)| serde_json::from_str::<Vec<Value>>(list).unwrap_or_default());
    let paths = tables.filter_map(|table| Some(format!("artifacts/{}", table["path"].as_str()?)));
    Ok(tracker.restart_files(id, &Vec::from_iter(paths)).await?)
}

/// Removes the links to data sets and models. A tag remains of each input, so that the run still shows what it has read.
fn without_links(run: &Entity) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (prefix, noun) in [(DATASET_INPUT, "dataset"), (MODEL_INPUT, "model")] {
        let tags = (run.attributes_under(prefix))
            .map(|(input, _)| Edit::tag(format!("{}{noun}/{input}", Entity::EARLIER), ""));
        edits.extend(tags.filter(|tag| tag.check().is_ok()));
    }
    let links = run.attributes.keys().filter(|name| {
        [DATASET, DATASET_INPUT, MODEL_INPUT, MODEL_OUTPUT]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    });
    edits.extend(links.map(|name| Edit::unset(Section::Attribute, name)));
    edits
}
