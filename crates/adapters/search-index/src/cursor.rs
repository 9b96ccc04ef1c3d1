//! A cursor holds the sort values of the last row of a page, so that new rows do not shift later pages.

use rusqlite::types::Value;

use crate::Error;

pub(crate) fn encode(values: &[Value]) -> String {
    let part = |value: &Value| match value {
        Value::Integer(number) => format!("i{number}"),
        Value::Real(number) => format!("r{}", number.to_bits()),
        Value::Text(text) => format!(
            "t{}",
            text.bytes()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
        ),
        Value::Null | Value::Blob(_) => "n".to_owned(),
    };
    values.iter().map(part).collect::<Vec<_>>().join(".")
}

/// Reads a cursor of `count` values.
pub(crate) fn decode(cursor: &str, count: usize) -> Result<Vec<Value>, Error> {
    // Why a part is malformed does not matter: clients only pass cursors back.
    let value = |part: &str| match part.split_at_checked(1)? {
        ("n", "") => Some(Value::Null),
        ("i", digits) => digits.parse().ok().map(Value::Integer),
        ("r", digits) => digits.parse().ok().map(f64::from_bits).map(Value::Real),
        ("t", digits) => {
            let pairs = (0..digits.len()).step_by(2);
            let bytes: Option<Vec<u8>> = pairs
                .map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok())
                .collect();
            String::from_utf8(bytes?).ok().map(Value::Text)
        }
        _ => None,
    };
    let values: Option<Vec<Value>> = cursor.split('.').map(value).collect();
    let values = values.filter(|values| values.len() == count);
    values.ok_or_else(|| {
        Error::Query(
            "invalid cursor: pass the one from the previous page, with the same sort order"
                .to_owned(),
        )
    })
}
