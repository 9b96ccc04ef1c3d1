//! Reads the parameters of a call. Protobuf's JSON form may write any number as text.

use serde_json::{Value, json};
use tracking::{Edit, Section};
use types::Timestamp;

use crate::Error;

#[derive(Clone, Copy)]
pub(crate) struct Input<'a>(pub(crate) &'a Value);

impl<'a> Input<'a> {
    /// A text, which may be empty.
    pub(crate) fn given(self, name: &str) -> Option<&'a str> {
        self.0[name].as_str()
    }

    /// A text that is not empty.
    pub(crate) fn text(self, name: &str) -> Option<&'a str> {
        self.given(name).filter(|text| !text.is_empty())
    }

    pub(crate) fn required(self, name: &str) -> Result<&'a str, Error> {
        self.text(name).ok_or_else(|| missing(name))
    }

    /// An id or version, which raw REST clients may send as a number.
    pub(crate) fn id(self, name: &str) -> Result<String, Error> {
        match &self.0[name] {
            Value::Number(number) => Ok(number.to_string()),
            _ => self.required(name).map(str::to_owned),
        }
    }

    pub(crate) fn run_id(self) -> Result<&'a str, Error> {
        self.text("run_uuid")
            .map_or_else(|| self.required("run_id"), Ok)
    }

    pub(crate) fn integer(self, name: &str) -> Result<Option<i64>, Error> {
        let number = match &self.0[name] {
            Value::Null => return Ok(None),
            Value::String(text) => text.parse().into_iter().next(),
            other => other.as_i64(),
        };
        number
            .map(Some)
            .ok_or_else(|| Error::invalid(format!("the parameter '{name}' must be an integer")))
    }

    /// A value of an enum, given by its name or its number, which counts from 1.
    pub(crate) fn choice(
        self,
        name: &str,
        words: &[&'static str],
    ) -> Result<Option<&'static str>, Error> {
        let Some(given) = self.texts(name).next().filter(|given| !given.is_empty()) else {
            return Ok(None);
        };
        let found = (1..)
            .zip(words)
            .find(|(number, word): &(u8, _)| given == **word || given == number.to_string());
        let unknown = || {
            Error::invalid(format!(
                "the parameter '{name}' must be one of {}, not {given:?}",
                words.join(", ")
            ))
        };
        found.map(|(_, word)| Some(*word)).ok_or_else(unknown)
    }

    pub(crate) fn time(self, name: &str) -> Result<Option<Timestamp>, Error> {
        let time = self.integer(name)?.map(u64::try_from).transpose();
        Ok(time
            .map_err(|_negative| {
                Error::invalid(format!("the parameter '{name}' must not be negative"))
            })?
            .map(Timestamp))
    }

    /// A repeated parameter; a query string cannot tell one value from a list of one.
    pub(crate) fn list(self, name: &str) -> impl Iterator<Item = Self> + use<'a> {
        let items = match &self.0[name] {
            Value::Null => &[],
            Value::Array(items) => items.as_slice(),
            one => std::slice::from_ref(one),
        };
        items.iter().map(Self)
    }

    pub(crate) fn texts(self, name: &str) -> impl Iterator<Item = String> + use<'a> {
        self.list(name).map(|item| {
            item.0
                .as_str()
                .map_or_else(|| item.0.to_string(), str::to_owned)
        })
    }

    /// This object as `key` and `value`.
    pub(crate) fn pair(self) -> Result<(&'a str, &'a str), Error> {
        match &self.0["value"] {
            Value::Null | Value::String(_) => Ok((
                self.required("key")?,
                self.given("value").unwrap_or_default(),
            )),
            _ => Err(Error::invalid("the parameter 'value' must be a string")),
        }
    }

    /// Sets each key and value in the list `name`.
    pub(crate) fn edits(self, name: &str, section: Section) -> Result<Vec<Edit>, Error> {
        self.list(name).map(|item| item.set(section)).collect()
    }

    /// Sets this key and value.
    pub(crate) fn set(self, section: Section) -> Result<Edit, Error> {
        let (key, value) = self.pair()?;
        Ok(Edit::Set(section, key.to_owned(), Some(value.to_owned())))
    }
}

pub(crate) fn missing(name: &str) -> Error {
    Error::invalid(format!("missing value for the required parameter '{name}'"))
}

/// The inverse of [`Input::edits`].
pub(crate) fn pairs<'a>(values: impl IntoIterator<Item = (&'a String, &'a String)>) -> Vec<Value> {
    values
        .into_iter()
        .map(|(key, value)| json!({"key": key, "value": value}))
        .collect()
}

/// Whether a field has its name in camel case, which Protobuf's JSON form also allows.
pub(crate) fn has_camel_case(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| name.contains(char::is_uppercase) || has_camel_case(value)),
        Value::Array(items) => items.iter().any(has_camel_case),
        _ => false,
    }
}

pub(crate) fn in_snake_case(value: &Value) -> Value {
    let spell = |letter: char| {
        letter
            .is_uppercase()
            .then_some('_')
            .into_iter()
            .chain(letter.to_lowercase())
    };
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| {
                (
                    name.chars().flat_map(spell).collect::<String>(),
                    in_snake_case(value),
                )
            })
            .collect(),
        Value::Array(items) => items.iter().map(in_snake_case).collect(),
        other => other.clone(),
    }
}
