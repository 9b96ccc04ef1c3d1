//! `muster media`.

use std::collections::BTreeMap;

use api::{MediaItem, MediaView};

use super::amounts::bytes;
use super::look::Look;
use super::sheet::{Sheet, cell};

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// One row for each name.
pub(crate) fn media_series(view: &MediaView, look: &Look) -> String {
    if view.items.is_empty() {
        return format!(
            "{} has no media: they come from TensorBoard files, artifacts and tracking clients\n",
            view.experiment
        );
    }
    let mut series = BTreeMap::<_, Vec<&MediaItem>>::new();
    for item in &view.items {
        series
            .entry((&item.name, &item.kind, &item.source))
            .or_default()
            .push(item);
    }
    let mut sheet = Sheet::new(&["NAME", "KIND", "ITEMS", "STEPS", "SOURCE"], look);
    for ((name, kind, source), items) in series {
        let steps = items.iter().filter_map(|item| item.step);
        let range = steps
            .clone()
            .min()
            .zip(steps.max())
            .map(|(first, last)| match first == last {
                true => first.to_string(),
                false => format!("{first} to {last}"),
            });
        sheet.short_row(vec![
            cell(name),
            cell(kind),
            cell(items.len().to_string()),
            cell(or_dash(range)),
            cell(or_dash(source.as_ref())),
        ]);
    }
    sheet.text()
}

/// One row for each item.
pub(crate) fn media_items(view: &MediaView, look: &Look) -> String {
    if view.items.is_empty() {
        return format!(
            "no media of this name: `muster media {}` lists them\n",
            view.experiment
        );
    }
    let mut sheet = Sheet::new(
        &[
            "STEP", "KIND", "SERIES", "SIZE", "ATTEMPT", "SOURCE", "CAPTION",
        ],
        look,
    );
    for item in &view.items {
        sheet.short_row(vec![
            cell(or_dash(item.step)),
            cell(&item.kind),
            cell(&item.series),
            cell(or_dash(item.link.is_empty().then(|| bytes(item.bytes)))),
            cell(or_dash(item.attempt)),
            cell(or_dash(item.source.as_ref())),
            cell(&item.caption),
        ]);
    }
    sheet.text()
}
