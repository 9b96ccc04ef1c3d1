//! Files. Clients store absolute URLs, so those are kept without their node and rewritten for whoever reads them.

use std::borrow::Cow;
use std::sync::LazyLock;

use api::ClientVariables;
use regex::Regex;
use serde_json::Value;
use tracking::Id;

const PORTABLE: &str = ClientVariables::CLEARML_STORED_FILES;

pub(crate) fn to_portable(text: &str) -> Cow<'_, str> {
    static FILE_SERVER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(&format!(
            r#"https?://[^/"\s]+{}\b"#,
            ClientVariables::CLEARML_FILES
        ))
        .expect("a constant pattern")
    });
    FILE_SERVER.replace_all(text, PORTABLE)
}

pub(crate) fn localize(value: &mut Value, origin: &str) {
    match value {
        Value::String(text) if text.contains(PORTABLE) => {
            *text = text.replace(
                PORTABLE,
                &format!("{origin}{}", ClientVariables::CLEARML_FILES),
            )
        }
        Value::Array(items) => items.iter_mut().for_each(|item| localize(item, origin)),
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| localize(field, origin)),
        _ => {}
    }
}

/// The tasks or models that a path such as `PROJECT/NAME.ID/artifacts/x` may belong to, each with the rest of the path. A
/// project or file name can look like `NAME.ID`, so the caller takes the first that exists.
#[must_use]
pub fn owners(path: &str) -> Vec<(Id, &str)> {
    let owner = |(slash, _): (usize, &str)| {
        let (_name, id) = path[..slash].rsplit_once('.')?;
        Some((id.parse().into_iter().next()?, &path[slash + 1..]))
    };
    path.match_indices('/').filter_map(owner).take(4).collect()
}
