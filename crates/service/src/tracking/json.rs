//! Parses clients' JSON in bounded memory.

use serde_json::Value;

use crate::error::{ServiceError, invalid};

/// What an object or array allocates, and what each further item adds to it with the growth of its container.
const OBJECT_BYTES: usize = 700;
const ARRAY_BYTES: usize = 130;
const ITEM_BYTES: usize = 100;
/// Any body may take this much: a batch of 20,000 points.
const FREE_BYTES: usize = 24 << 20;
/// A larger one may take this many times its size, beside itself and the copies of its strings.
const FACTOR: usize = 7;

/// Parses a request body, unless its many small values would take too much memory.
///
/// # Errors
/// They would, or it is not JSON.
pub fn parse_json(body: &[u8]) -> Result<Value, ServiceError> {
    let (mut estimate, mut is_text, mut is_escaped) = (0, false, false);
    for byte in body {
        match (is_text, byte) {
            (true, _) if is_escaped => is_escaped = false,
            (true, b'\\') => is_escaped = true,
            (_, b'"') => is_text = !is_text,
            (false, b'{') => estimate += OBJECT_BYTES,
            (false, b'[') => estimate += ARRAY_BYTES,
            (false, b',') => estimate += ITEM_BYTES,
            _ => {}
        }
    }
    if estimate > FREE_BYTES.max(FACTOR * body.len()) {
        return Err(invalid(
            "the body has too many values: send them in several requests",
        ));
    }
    serde_json::from_slice(body).map_err(|error| invalid(&format!("the body is not JSON: {error}")))
}

/// Refuses the fields of a request that are not among the words of `known`. `inner` gives the fields of the objects in a field, if
/// they are fixed. A null counts as absent.
///
/// # Errors
/// It names the first such fields.
pub fn check_fields(
    input: &Value,
    known: &[&str],
    inner: fn(&str) -> Option<&'static str>,
) -> Result<(), ServiceError> {
    let mut unknown = Vec::new();
    collect_unknown((input, ""), known, inner, &mut unknown);
    if unknown.is_empty() {
        return Ok(());
    }
    Err(invalid(&format!(
        "unknown or unsupported fields: {}",
        unknown.join(", ")
    )))
}

fn collect_unknown(
    (value, prefix): (&Value, &str),
    known: &[&str],
    inner: fn(&str) -> Option<&'static str>,
    unknown: &mut Vec<String>,
) {
    const MAX_NAMED: usize = 20;
    for (number, item) in value.as_array().into_iter().flatten().enumerate() {
        collect_unknown((item, &format!("{prefix}{number}.")), known, inner, unknown);
    }
    let fields = value.as_object().into_iter().flatten();
    for (name, field) in fields.filter(|(_, field)| !field.is_null()) {
        let mut words = known.iter().flat_map(|words| words.split_whitespace());
        if !words.any(|word| word == name) {
            unknown.extend((unknown.len() < MAX_NAMED).then(|| format!("{prefix}{name}")));
        } else if let Some(known) = inner(name) {
            collect_unknown(
                (field, &format!("{prefix}{name}.")),
                &[known],
                inner,
                unknown,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_values_are_refused_but_not_text_that_looks_like_them() {
        let wide = format!("[{}0]", r#"{"a":0},"#.repeat(100_000));
        assert!(
            parse_json(wide.as_bytes())
                .unwrap_err()
                .message
                .contains("too many")
        );
        let text = Value::from(wide).to_string();
        assert!(parse_json(text.as_bytes()).unwrap().is_string());
    }
}
