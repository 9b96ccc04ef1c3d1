//! HTTP with the source server.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::time::Duration;

use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value;

use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// A server may first fetch a large artifact from its own store.
const READ_TIMEOUT: Duration = Duration::from_mins(10);
/// Pauses before a request is repeated.
const RETRY_PAUSES: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
];
const RESUME: &str = "correct this and repeat the command, which continues where it stopped";

/// Why a part of an import failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The source does not have it.
    Missing(String),
    /// One item cannot be imported.
    Item(String),
    /// Nothing more can be imported.
    Fatal(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match &error {
            Error::Refused {
                status: 400 | 413, ..
            } => Self::Item(error.to_string()),
            Error::Refused { view, .. }
                if ["registered", "name-taken"].contains(&view.code.as_str()) =>
            {
                Self::Item(error.to_string())
            }
            _ => Self::Fatal(error),
        }
    }
}

impl Failure {
    /// The reason, if the other items can still be imported.
    pub(super) fn of_one_item(self) -> Result<String, Self> {
        match self {
            Self::Missing(reason) | Self::Item(reason) => Ok(reason),
            Self::Fatal(_) => Err(self),
        }
    }

    pub(super) fn into_error(self) -> Error {
        match self {
            Self::Missing(problem) => setup(
                problem,
                "check that this is the address of the server's API",
            ),
            Self::Item(problem) => setup(problem, RESUME),
            Self::Fatal(error) => error,
        }
    }
}

pub(super) fn setup(problem: impl Into<String>, hint: &str) -> Error {
    Error::Setup {
        problem: problem.into(),
        hint: hint.to_owned(),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(super) fn spool_error(error: std::io::Error) -> Error {
    setup(
        format!("cannot use a temporary file: {error}"),
        "set TMPDIR to a directory with room for the largest file",
    )
}

#[derive(Clone, Debug, Default)]
pub(super) enum Login {
    #[default]
    None,
    Basic(String, String),
    Bearer(String),
}

#[derive(Clone, Debug)]
pub(super) struct Server {
    http: reqwest::Client,
    /// Without credentials or a final slash.
    pub(super) url: String,
    pub(super) login: Login,
}

impl Server {
    /// Credentials in the URL take the place of `login`.
    pub(super) fn new(text: &str, mut login: Login) -> Result<Self, Error> {
        let invalid = || {
            setup(
                "the source's address must begin with http:// or https://",
                "for a local store, start `mlflow server` on it first",
            )
        };
        let parsed = Url::parse(text)
            .into_iter()
            .find(|url| ["http", "https"].contains(&url.scheme()));
        let mut url = parsed.ok_or_else(invalid)?;
        if !url.username().is_empty() {
            let decode = |text: &str| {
                percent_encoding::percent_decode_str(text)
                    .decode_utf8_lossy()
                    .into_owned()
            };
            login = Login::Basic(
                decode(url.username()),
                decode(url.password().unwrap_or_default()),
            );
            url.set_username("")
                .and(url.set_password(None))
                .map_err(|()| invalid())?;
        }
        url.set_fragment(None); // As in an address that was copied from the web UI.
        let http = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT);
        Ok(Self {
            http: http.build().map_err(|error| {
                setup(
                    format!("cannot create an HTTP client: {error}"),
                    "check the machine's CA certificates",
                )
            })?,
            url: url.as_str().trim_end_matches('/').to_owned(),
            login,
        })
    }

    /// `path` starts with a slash.
    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.url));
        match &self.login {
            Login::None => request,
            Login::Basic(user, password) => request.basic_auth(user, Some(password)),
            Login::Bearer(token) => request.bearer_auth(token),
        }
    }

    pub(super) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value, Failure> {
        json(self.request(Method::GET, path).query(query)).await
    }

    /// Both servers take searches as POST requests.
    pub(super) async fn search(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        json(self.request(Method::POST, path).json(body)).await
    }
}

async fn json(request: RequestBuilder) -> Result<Value, Failure> {
    let response = send(request).await?;
    let path = response.url().path().to_owned();
    let body = response.bytes().await.map_err(unreachable)?;
    match serde_json::from_slice(&body) {
        Ok(value @ Value::Object(_)) => Ok(value),
        _ => Err(Failure::Missing(format!(
            "the source's answer to {path} is not a JSON object"
        ))),
    }
}

/// The body in a temporary file, and its size.
pub(super) async fn download(request: RequestBuilder) -> Result<(File, u64), Failure> {
    let mut response = send(request).await?;
    let (mut file, mut size) = (tempfile::tempfile().map_err(spool_error)?, 0);
    let interrupted = |error: reqwest::Error| {
        Failure::Item(format!(
            "the download was interrupted: {}",
            error.without_url()
        ))
    };
    while let Some(chunk) = response.chunk().await.map_err(interrupted)? {
        file.write_all(&chunk).map_err(spool_error)?;
        size += chunk.len() as u64;
    }
    file.rewind().map_err(spool_error)?;
    Ok((file, size))
}

async fn send(request: RequestBuilder) -> Result<Response, Failure> {
    let is_transient = |response: &Response| matches!(response.status().as_u16(), 429 | 502..=504);
    let mut pauses = RETRY_PAUSES.into_iter();
    let response = loop {
        let attempt = request
            .try_clone()
            .ok_or_else(|| Failure::Item("its URL is invalid".to_owned()))?;
        match (attempt.send().await, pauses.next()) {
            (Ok(response), _) if !is_transient(&response) => break response,
            (_, Some(pause)) => tokio::time::sleep(pause).await,
            (last, None) => break last.map_err(unreachable)?,
        }
    };
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }

    let (path, is_down) = (response.url().path().to_owned(), is_transient(&response));
    let body: Value = response.json().await.unwrap_or_default(); // Proxies answer in HTML.
    let message = body["message"]
        .as_str()
        .or(body["meta"]["result_msg"].as_str());
    let message = message.map(|text| format!(": {}", text.chars().take(200).collect::<String>()));
    let problem = format!(
        "the source answered {path} with {status}{}",
        message.unwrap_or_default()
    );
    Err(match status {
        StatusCode::UNAUTHORIZED => Failure::Fatal(setup(
            problem,
            "check the credentials; `muster import help` says where they come from",
        )),
        _ if is_down => Failure::Fatal(setup(problem, RESUME)),
        StatusCode::NOT_FOUND => Failure::Missing(problem),
        _ => Failure::Item(problem),
    })
}

fn unreachable(error: reqwest::Error) -> Failure {
    let origin = error
        .url()
        .map(|url| url.origin().ascii_serialization())
        .unwrap_or_default();
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| {
        error.source()
    });
    let cause = causes.last().map(ToString::to_string).unwrap_or_default();
    Failure::Fatal(setup(
        format!("the source {origin} does not answer: {cause}"),
        RESUME,
    ))
}
