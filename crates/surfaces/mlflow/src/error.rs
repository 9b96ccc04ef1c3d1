//! Errors in the form that MLflow clients understand.

use serde_json::{Value, json};
use service::{ErrorKind, ServiceError};

const UNSUPPORTED: &str = "ENDPOINT_NOT_FOUND";

/// A refused call. Clients retry 429, 500 and 503, so only what may pass has one of them.
#[derive(Debug)]
pub struct Error {
    /// The HTTP status.
    pub status: u16,
    code: &'static str,
    message: String,
}

impl Error {
    /// A parameter is missing or wrong.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self {
            status: 400,
            code: "INVALID_PARAMETER_VALUE",
            message: message.into(),
        }
    }

    /// The endpoint is not implemented.
    #[must_use]
    pub fn unsupported() -> Self {
        Self {
            status: 404,
            code: UNSUPPORTED,
            message: "muster does not support this MLflow endpoint".to_owned(),
        }
    }

    pub(crate) fn missing(message: String) -> Self {
        ServiceError::new(ErrorKind::NotFound, "", message).into()
    }

    /// Names an unsupported endpoint.
    pub(crate) fn at(mut self, method: &str, path: &str) -> Self {
        if self.code == UNSUPPORTED {
            self.message = format!("{}: {method} {path}", self.message);
        }
        self
    }

    /// What went wrong.
    #[must_use]
    pub fn into_message(self) -> String {
        self.message
    }

    /// The response body.
    #[must_use]
    pub fn body(&self) -> Value {
        json!({"error_code": self.code, "message": self.message})
    }
}

impl From<ServiceError> for Error {
    fn from(error: ServiceError) -> Self {
        let (status, code) = match error.kind {
            ErrorKind::Conflict if error.code == "name-taken" => (400, "RESOURCE_ALREADY_EXISTS"),
            ErrorKind::Conflict => (400, "INVALID_STATE"),
            ErrorKind::Invalid | ErrorKind::TooLarge => (400, "INVALID_PARAMETER_VALUE"),
            // A lockout is for bad tokens, which a retry does not fix.
            ErrorKind::Unauthenticated | ErrorKind::TooMany => (401, "UNAUTHENTICATED"),
            ErrorKind::Forbidden => (403, "PERMISSION_DENIED"),
            ErrorKind::NotFound => (404, "RESOURCE_DOES_NOT_EXIST"),
            ErrorKind::Unavailable => (503, "TEMPORARILY_UNAVAILABLE"),
            ErrorKind::Internal => (500, "INTERNAL_ERROR"),
        };
        Self {
            status,
            code,
            message: error.with_hint(),
        }
    }
}

impl From<tracking::query::ParseError> for Error {
    fn from(error: tracking::query::ParseError) -> Self {
        Self::invalid(format!("invalid filter or order: {error}"))
    }
}
