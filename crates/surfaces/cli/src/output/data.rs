//! `muster data`.

use std::collections::BTreeMap;

use api::{BlobsView, DataView, OutputView, OutputsView, StorageView};

use super::amounts::{ago, bytes, plain};
use super::look::Look;
use super::sheet::{Sheet, cell};

/// The table of all versions.
pub(crate) fn data(view: &DataView, look: &Look) -> String {
    if view.versions.is_empty() {
        return "no data sets: `muster data put DIR --name NAME` creates one\n".to_owned();
    }
    let mut sheet = Sheet::new(
        &["DATA SET", "FILES", "SIZE", "UPLOADED", "BY", "PINNED BY"],
        look,
    );
    for version in &view.versions {
        sheet.row(vec![
            cell(format!("{}@{}", version.name, version.version)),
            cell(version.files.to_string()),
            cell(bytes(version.bytes)),
            cell(ago(look.now_ms, version.at)),
            cell(&version.by),
            cell(version.pinned_by.as_deref().unwrap_or("-")),
        ]);
    }
    sheet.text()
}

/// What the stored files of each machine are there for.
pub(crate) fn storage(view: &StorageView, look: &Look) -> String {
    let last = if view.removed { "REMOVED" } else { "WOULD GO" };
    let mut sheet = Sheet::new(&["NODE", "NEEDED", "NEW", last], look);
    let part = |part: &BlobsView| match part.count {
        0 => "-".to_owned(),
        count => format!("{count}, {}", bytes(part.bytes)),
    };
    for node in &view.nodes {
        sheet.row(vec![
            cell(&node.node),
            cell(match node.silent.as_str() {
                "" => part(&node.named),
                why => format!("not known: {why}"),
            }),
            cell(part(&node.fresh)),
            cell(part(&node.removable)),
        ]);
    }
    let mut text = sheet.text();
    text.push_str("needed: referenced by experiments, data sets or cached packages; new: uploaded within the last 24 h\n");
    for node in view.nodes.iter().filter(|node| !node.far.is_empty()) {
        text.push_str(&format!(
            "object storage of {}: {}\n",
            plain(&node.node),
            plain(&node.far)
        ));
    }
    text
}

/// Files that are not the same in two versions.
pub(crate) fn data_difference(old: &OutputsView, new: &OutputsView) -> String {
    let by_path = |view: &OutputsView| -> BTreeMap<String, OutputView> {
        let entries = view.entries.iter();
        entries
            .map(|entry| (entry.path.clone(), entry.clone()))
            .collect()
    };
    let (before, after) = (by_path(old), by_path(new));
    let mut text = String::new();
    let what = |entry: &OutputView| match entry.kind.as_str() {
        "file" => bytes(entry.bytes),
        "link" => format!("-> {}", entry.target),
        kind => kind.to_owned(),
    };
    for (path, entry) in &after {
        let line = match before.get(path) {
            None => format!("added    {path} ({})", what(entry)),
            Some(known) if known == entry => continue,
            Some(known) => format!("changed  {path} ({}, was {})", what(entry), what(known)),
        };
        text.push_str(&format!("{}\n", plain(&line)));
    }
    for (path, entry) in before.iter().filter(|(path, _)| !after.contains_key(*path)) {
        text.push_str(&format!(
            "{}\n",
            plain(&format!("removed  {path} ({})", what(entry)))
        ));
    }
    if text.is_empty() {
        text.push_str("they are the same\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_is_named_with_sizes() {
        let file = |path: &str, size: u64, hash: &str| OutputView {
            path: path.to_owned(),
            kind: "file".to_owned(),
            bytes: size,
            hash: hash.to_owned(),
            ..OutputView::default()
        };
        let view = |entries: Vec<OutputView>| OutputsView {
            entries,
            ..OutputsView::default()
        };
        let old = view(vec![
            file("a", 1, "1"),
            file("b", 2, "2"),
            file("c", 3, "3"),
        ]);
        let new = view(vec![
            file("a", 1, "1"),
            file("b", 5, "4"),
            file("d", 9, "9"),
        ]);
        let expected = "changed  b (5 B, was 2 B)\nadded    d (9 B)\nremoved  c (3 B)\n";
        assert_eq!(data_difference(&old, &new), expected);
        assert_eq!(data_difference(&old, &old), "they are the same\n");
    }
}
