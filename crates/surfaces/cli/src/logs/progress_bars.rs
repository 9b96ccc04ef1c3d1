//! Reduces a line that was redrawn with carriage returns to its last state.

use std::collections::BTreeMap;

use api::LogItem;

use super::ReadItem;

/// Holds back the unfinished line of each stream and rank.
#[derive(Debug, Default)]
pub(crate) struct ProgressBars {
    unfinished: BTreeMap<(String, Option<u32>), ReadItem>,
}

impl ProgressBars {
    /// Returns the item with only its finished lines, collapsed.
    pub(crate) fn collapse(&mut self, mut read: ReadItem) -> ReadItem {
        let mut held = read.clone();
        if let LogItem::Console {
            stream, rank, text, ..
        } = &mut read.item
        {
            let key = (stream.clone(), *rank);
            let before = self
                .unfinished
                .remove(&key)
                .map(|mut before| take_text(&mut before));
            let all = before.unwrap_or_default() + text;
            let (finished, rest) = all.split_at(all.rfind('\n').map_or(0, |end| end + 1));
            *text = finished.split_inclusive('\n').map(last_state).collect();
            if let LogItem::Console { text, .. } = &mut held.item {
                last_state(rest).clone_into(text);
            }
            self.unfinished.insert(key, held);
        }
        read
    }

    /// The lines that never ended.
    pub(crate) fn finish(self) -> impl Iterator<Item = ReadItem> {
        self.unfinished.into_values()
    }
}

fn take_text(read: &mut ReadItem) -> String {
    match &mut read.item {
        LogItem::Console { text, .. } => std::mem::take(text),
        _ => String::new(),
    }
}

/// Keeps the line's ending, because a carriage return there takes effect only with the next text.
fn last_state(line: &str) -> &str {
    let visible = line.trim_end_matches(['\r', '\n']);
    &line[visible.rfind('\r').map_or(0, |at| at + 1)..]
}
