//! The fields of each kind of document, and how a `get_all` call tests them.

use crate::Error;
use crate::events::STATISTICS;

/// Parameters that are not conditions on a field. `task_types` is here because the SDK's data set trigger sends it, and ClearML's
/// server ignores it.
const OPTIONS: &str = "method only_fields projection order_by page page_size size start scroll_id refresh_scroll search_hidden \
    shallow_search include_subprojects allow_public check_own_contents max_task_entries last_seen search_text task_types";
const COMMON: &str = "id name user company company_origin tags system_tags created last_update last_change last_changed_by comment";
/// Times and numbers.
const RANGES: &str = "created started completed published status_changed last_update last_change active_duration last_iteration last_metrics";
const PATTERNS: &str = "name basename comment description report";

/// The fields of one kind of document, beyond the common ones.
#[derive(Clone, Copy)]
pub(crate) struct Schema {
    fields: &'static str,
    /// Whether the system tag `hidden` hides a document.
    pub(super) hides: bool,
}

/// How the value of a parameter is read.
pub(super) enum Test {
    Pattern,
    Range,
    Equal,
    List,
}

pub(crate) const TASKS: Schema = Schema {
    fields: "type status status_reason status_message status_changed report report_assets started completed published active_duration \
        parent project output execution script last_worker last_worker_report last_iteration last_metrics unique_metrics metric_stats \
        duration hyperparams configuration runtime models container enqueue_status",
    hides: true,
};
pub(crate) const MODELS: Schema = Schema {
    fields: "parent project task uri framework design labels ready ui_cache metadata last_iteration last_metrics unique_metrics",
    hides: false,
};
pub(crate) const PROJECTS: Schema = Schema {
    fields: "basename description default_output_destination featured logo_url logo_blob parent path",
    hides: true,
};
pub(crate) const QUEUES: Schema = Schema {
    fields: "display_name entries metadata resources",
    hides: false,
};

fn has(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|known| known == word)
}

/// The first part of a path such as `-hyperparams.Args.lr`.
pub(super) fn top(path: &str) -> &str {
    path.trim_start_matches('-')
        .split('.')
        .next()
        .unwrap_or_default()
}

/// The fields inside a field of a task, if they are fixed.
pub(crate) fn inner_fields(name: &str) -> Option<&'static str> {
    Some(match name {
        "script" => {
            "binary repository tag branch version_num entry_point working_dir requirements diff"
        }
        "execution" => {
            "queue parameters model model_desc model_labels framework docker_cmd artifacts test_split dataviews"
        }
        "output" => "destination model result error view",
        "models" => "input output",
        _ => return None,
    })
}

pub(super) fn is_option(name: &str) -> bool {
    has(OPTIONS, name)
}

impl Schema {
    /// An error for a field that these documents cannot have.
    pub(super) fn check(self, path: &str) -> Result<(), Error> {
        let name = top(path);
        let inner = inner_fields(name).zip(path.split('.').nth(1));
        let is_inner_known = inner.is_none_or(|(known, part)| part == "*" || has(known, part));
        if !is_inner_known || !has(COMMON, name) && !has(self.fields, name) {
            return Err(Error::invalid(format!("unknown field or option: {path}")));
        }
        if name == "last_metrics"
            && path
                .rsplit('.')
                .next()
                .is_some_and(|last| STATISTICS.contains(&last))
        {
            return Err(Error::invalid(format!(
                "only tasks.get_by_id has the field {path}"
            )));
        }
        Ok(())
    }

    /// The test of a path that a call filters or sorts by.
    pub(super) fn test_of(self, path: &str) -> Result<Test, Error> {
        self.check(path)?;
        let name = top(path);
        // The depth of the items, whose names users choose, and the fields of each.
        let items = match name {
            "hyperparams" => Some((3, "section name value type description")),
            "configuration" => Some((2, "name value type description")),
            "metadata" => Some((2, "key value type")),
            "last_metrics" => Some((3, "metric variant value min_value max_value")),
            _ => None,
        };
        if let Some((depth, fields)) = items
            && let Some(last) = path.split('.').skip(depth).last()
            && last != "*"
            && !has(fields, last)
        {
            let fields = fields.replace(' ', ", ");
            return Err(Error::invalid(format!(
                "unknown field: {path} must end in one of {fields}"
            )));
        }
        Ok(match name {
            "ready" | "runtime" => Test::Equal,
            _ if has(PATTERNS, path) => Test::Pattern,
            _ if has(RANGES, name) => Test::Range,
            _ => Test::List,
        })
    }
}
