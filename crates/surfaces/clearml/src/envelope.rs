//! The envelope around every answer. The SDK retries without pause if it is missing, or if its code is above 500 while the
//! HTTP status is not 503.

use std::hash::{BuildHasher as _, RandomState};

use serde_json::{Value, json};
use service::{ErrorKind, ServiceError};

/// A refused call.
#[derive(Debug)]
pub struct Error {
    status: u16,
    subcode: u16,
    message: String,
}

impl Error {
    const fn new(status: u16, subcode: u16, message: String) -> Self {
        Self {
            status,
            subcode,
            message,
        }
    }

    /// The request is malformed.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(400, 12, message.into())
    }

    pub(crate) const fn wrong_status(message: String) -> Self {
        Self::new(400, 110, message)
    }

    pub(crate) const fn undeletable(message: String) -> Self {
        Self::new(400, 123, message)
    }

    /// A refusal with another of ClearML's codes.
    pub(crate) const fn with_subcode(subcode: u16, message: String) -> Self {
        Self::new(400, subcode, message)
    }

    pub(crate) fn unsupported() -> Self {
        Self::new(
            404,
            0,
            "muster does not support this ClearML endpoint".to_owned(),
        )
    }

    /// Names an unsupported endpoint.
    pub(crate) fn at(mut self, service: &str, action: &str) -> Self {
        if self.status == 404 {
            self.message = format!("{}: {service}.{action}", self.message);
        }
        self
    }
}

impl From<ServiceError> for Error {
    fn from(error: ServiceError) -> Self {
        let (status, subcode) = match (error.kind, error.code.as_str()) {
            (ErrorKind::NotFound, "unknown-model") => (400, 201),
            (ErrorKind::NotFound, "unknown-project") => (400, 401),
            (ErrorKind::NotFound, "unknown-queue") => (400, 701),
            (ErrorKind::NotFound, _) => (400, 101),
            (ErrorKind::Conflict, "name-taken") => (400, 801),
            (ErrorKind::Invalid | ErrorKind::Conflict | ErrorKind::TooLarge, _) => (400, 12),
            (ErrorKind::Unauthenticated | ErrorKind::TooMany, _) => (401, 22),
            (ErrorKind::Forbidden, _) => (403, 21),
            (ErrorKind::Internal, _) => (500, 0),
            (ErrorKind::Unavailable, _) => (503, 0),
        };
        Self::new(status, subcode, error.with_hint())
    }
}

/// The HTTP status and body of an answer.
#[must_use]
pub fn envelope((service, action): (&str, &str), answer: Result<Value, Error>) -> (u16, Value) {
    let (
        Error {
            status,
            subcode,
            message,
        },
        data,
    ) = match answer {
        Ok(data) => (Error::new(200, 0, "OK".to_owned()), data),
        Err(error) => (error, json!({})),
    };
    let call = format!("{:032x}", RandomState::new().hash_one(service::now().0));
    let mut body = json!({"meta": {
        "id": call,
        "trx": call,
        "endpoint": {"name": format!("{service}.{action}"), "requested_version": "2.23", "actual_version": "2.23"},
        "result_code": status,
        "result_subcode": subcode,
        "result_msg": message,
        "error_stack": "",
    }});
    body["data"] = data;
    (status, body)
}
