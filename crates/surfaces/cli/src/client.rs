//! HTTP with one node, over its Unix socket or TCP.

mod early_response;
mod lines;
mod locate;
mod payload;
mod stream;
mod tls;

use std::os::unix::fs::MetadataExt as _;
use std::pin::Pin;
use std::time::Duration;

use api::ErrorView;
use hyper::body::{Body as _, Bytes, Incoming};
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderName, HeaderValue, UPGRADE,
};
use hyper::upgrade::Upgraded;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tls::Trust;
use tokio::net::{TcpStream, UnixStream};

use self::early_response::EarlyResponse;
use crate::error::Error;
use crate::globals::Globals;
use crate::surroundings::Surroundings;

pub(crate) use lines::LineBuffer;
pub(crate) use locate::Address;
pub(crate) use payload::Payload;
pub(crate) use stream::{EventReader, LineReader};

/// Root of the interface.
const BASE: &str = "/api/v1";
/// Longest answer that is read into memory: the files of the largest data set, 300 bytes each and their paths.
const ANSWER_LIMIT_BYTES: u64 = 192 << 20;
/// Longest wait for an answer: the node itself gives up on the cluster sooner.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// The same where the node first copies files to another machine: it answers after 600 s even if that goes on.
const COPY_LIMIT: Duration = Duration::from_secs(630);
/// Slowest acceptable upload, for the time limit of large bodies: a poor disk.
const UPLOAD_BYTES_PER_SECOND: u64 = 1 << 20;

/// A node, as one asks it. Each request has a connection of its own: on a Unix socket that costs some 50 µs.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    address: Address,
    trust: Option<Trust>,
    stale: bool,
}

/// What is asked.
#[derive(Debug)]
pub(crate) struct Request {
    method: Method,
    path: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    payload: Payload,
    limit: Duration,
}

impl Request {
    /// A request without headers of its own; `path` starts after `/api/v1`.
    pub(crate) fn new(method: Method, path: String, payload: impl Into<Payload>) -> Self {
        Self {
            method,
            path,
            headers: Vec::new(),
            payload: payload.into(),
            limit: ANSWER_LIMIT,
        }
    }

    /// A request with a JSON body.
    pub(crate) fn json(path: &str, body: &impl Serialize) -> Self {
        let bytes = serde_json::to_vec(body).expect("wire types have string keys only");
        Self::new(Method::POST, path.to_owned(), Bytes::from(bytes))
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
    }

    /// The same, if the node has files copied to another machine before it answers.
    pub(crate) fn making_copies(mut self) -> Self {
        self.limit = COPY_LIMIT;
        self
    }

    /// Longest wait for its answer.
    fn limit(&self) -> Duration {
        let sent = self.payload.size_hint().exact();
        self.limit + Duration::from_secs(sent.unwrap_or(0) / UPLOAD_BYTES_PER_SECOND)
    }

    /// The same with a header.
    pub(crate) fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }
}

impl Client {
    /// Finds the node that `globals` mean. Inside a job, the default is a node of that job's cluster.
    ///
    /// # Errors
    /// There is none, or several.
    pub(crate) async fn locate(
        globals: &Globals,
        surroundings: &Surroundings,
    ) -> Result<Self, Error> {
        let client = |address, pin: Option<&str>| {
            Ok(Self {
                address,
                trust: Trust::read(pin, globals.ca.as_deref())?,
                stale: globals.stale,
            })
        };
        let found = locate::locate(globals.node.as_deref(), surroundings)
            .and_then(|address| client(address, globals.pin.as_deref()));
        let Some(job) = surroundings.job.as_ref().filter(|_| globals.node.is_none()) else {
            return found;
        };
        // The account's own socket permits more than the job's token does.
        if let Ok(found) = found
            && found.is_socket_of(surroundings.uid)
            && !found.lacks(&job.experiment_id).await
        {
            return Ok(found);
        }
        client(
            locate::locate(Some(&job.url), surroundings)?,
            job.pin.as_deref(),
        )
    }

    fn is_socket_of(&self, uid: u32) -> bool {
        matches!(&self.address, Address::Socket(path) if path.metadata().is_ok_and(|socket| socket.uid() == uid))
    }

    /// Whether the node says that its cluster has no such experiment.
    async fn lacks(&self, experiment_id: &str) -> bool {
        let path = format!("/experiments/{}?consistency=stale", encode(experiment_id));
        let answer = self
            .ask(Request::new(Method::GET, path, Payload::empty()))
            .await;
        answer.is_err_and(|error| error.is_unknown())
    }

    /// A client of a known address.
    #[cfg(test)]
    pub(crate) fn at(address: Address) -> Self {
        Self {
            address,
            trust: None,
            stale: false,
        }
    }

    /// The node's URL and the token, if this client uses HTTP.
    pub(crate) fn url_and_token(&self) -> Option<(String, &str)> {
        match &self.address {
            Address::Tcp { token, .. } => Some((
                self.address.to_string(),
                token.as_deref().unwrap_or_default(),
            )),
            Address::Socket(_) => None,
        }
    }

    /// The path of a read, with what `--stale` asks for.
    pub(crate) fn consistent(&self, path: &str) -> String {
        match (self.stale, path.contains('?')) {
            (false, _) => path.to_owned(),
            (true, false) => format!("{path}?consistency=stale"),
            (true, true) => format!("{path}&consistency=stale"),
        }
    }

    /// Asks for the state under `path`; the JSON as it came.
    pub(crate) async fn get(&self, path: &str) -> Result<Bytes, Error> {
        let request = Request::new(Method::GET, self.consistent(path), Payload::empty());
        self.ask(request).await
    }

    /// Sends a request and reads the answer.
    pub(crate) async fn ask(&self, request: Request) -> Result<Bytes, Error> {
        let limit = request.limit();
        let answer = async {
            let response = self.open(request).await?;
            read_whole(response.into_body()).await
        };
        tokio::time::timeout(limit, answer)
            .await
            .unwrap_or(Err(Error::TimedOut {
                seconds: limit.as_secs(),
            }))
    }

    /// Sends a request after which the connection speaks something else.
    pub(crate) async fn upgrade(&self, request: Request) -> Result<TokioIo<Upgraded>, Error> {
        let request = request
            .header(CONNECTION, HeaderValue::from_static("upgrade"))
            .header(UPGRADE, HeaderValue::from_static("muster-session"));
        let response = tokio::time::timeout(ANSWER_LIMIT, self.open(request)).await;
        let response = response.unwrap_or(Err(Error::TimedOut {
            seconds: ANSWER_LIMIT.as_secs(),
        }))?;
        let upgraded = hyper::upgrade::on(response).await;
        upgraded.map(TokioIo::new).map_err(|source| Error::Talk {
            step: "going inside",
            source,
        })
    }

    /// Sends a request; the body of a good answer is still to be read.
    pub(crate) async fn open(&self, request: Request) -> Result<Response<Incoming>, Error> {
        let request = self.complete(request)?;
        let response = match &self.address {
            Address::Socket(path) => {
                let stream = UnixStream::connect(path).await;
                self.exchange(stream.map_err(|error| self.unreachable(error))?, request)
                    .await?
            }
            Address::Tcp {
                authority, is_tls, ..
            } => {
                let stream = TcpStream::connect(authority.as_str()).await;
                let stream = stream.map_err(|error| self.unreachable(error))?;
                if *is_tls {
                    let trust = self.trust.as_ref().ok_or(Error::NoTrust)?;
                    let stream = tls::connect(stream, authority, trust).await?;
                    self.exchange(stream, request).await?
                } else {
                    self.exchange(stream, request).await?
                }
            }
        };
        if response.status().is_success() || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        let status = response.status().as_u16();
        let body = read_whole(response.into_body()).await?;
        Err(refusal(status, &body))
    }

    fn complete(&self, request: Request) -> Result<hyper::Request<Payload>, Error> {
        let (host, token) = match &self.address {
            Address::Socket(_) => ("localhost", None),
            Address::Tcp {
                authority, token, ..
            } => (authority.as_str(), token.as_deref()),
        };
        let mut complete = hyper::Request::new(request.payload);
        *complete.method_mut() = request.method;
        let path = format!("{BASE}{}", request.path);
        *complete.uri_mut() = path
            .parse()
            .map_err(|_invalid| Error::HeaderValue { name: "the path" })?;
        let headers = complete.headers_mut();
        headers.insert(HOST, header_value(host, "the address")?);
        if let Some(token) = token {
            let mut value = header_value(&format!("Bearer {token}"), "MUSTER_TOKEN")?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        headers.extend(
            request
                .headers
                .into_iter()
                .map(|(name, value)| (Some(name), value)),
        );
        Ok(complete)
    }

    async fn exchange<S>(
        &self,
        stream: S,
        request: hyper::Request<Payload>,
    ) -> Result<Response<Incoming>, Error>
    where
        S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static,
    {
        let broken = |source| Error::Talk {
            step: "asking",
            source,
        };
        let stream = TokioIo::new(EarlyResponse(stream));
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream)
            .await
            .map_err(broken)?;
        // Its error is also the error of the request or of its body, which are looked at.
        tokio::spawn(async move { drop(connection.with_upgrades().await) });
        sender.send_request(request).await.map_err(broken)
    }

    fn unreachable(&self, source: std::io::Error) -> Error {
        Error::Connect {
            address: self.address.to_string(),
            source,
        }
    }
}

/// Makes a header's value.
///
/// # Errors
/// The text holds control characters.
pub(crate) fn header_value(text: &str, name: &'static str) -> Result<HeaderValue, Error> {
    HeaderValue::from_str(text).map_err(|_invalid| Error::HeaderValue { name })
}

/// Reads a JSON answer.
///
/// # Errors
/// It is not `what`.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, Error> {
    serde_json::from_slice(bytes).map_err(|source| Error::Unreadable { what, source })
}

/// Writes a text as a part of a path or a query.
pub(crate) fn encode(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'~' => {
                encoded.push(char::from(byte));
            }
            // A part that is only dots would be taken for a way up.
            b'.' if !text.bytes().all(|byte| byte == b'.') => encoded.push('.'),
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}

/// The next piece of a body; none at its end.
pub(crate) async fn next_piece(body: &mut Incoming) -> Result<Option<Bytes>, Error> {
    loop {
        let frame = std::future::poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await;
        match frame {
            None => return Ok(None),
            Some(Err(source)) => {
                return Err(Error::Talk {
                    step: "reading",
                    source,
                });
            }
            Some(Ok(frame)) => {
                if let Ok(bytes) = frame.into_data() {
                    return Ok(Some(bytes));
                }
            }
        }
    }
}

async fn read_whole(mut body: Incoming) -> Result<Bytes, Error> {
    let mut whole = Vec::new();
    while let Some(piece) = next_piece(&mut body).await? {
        if (whole.len() + piece.len()) as u64 > ANSWER_LIMIT_BYTES {
            return Err(Error::AnswerTooLong {
                limit: ANSWER_LIMIT_BYTES,
            });
        }
        whole.extend_from_slice(&piece);
    }
    Ok(whole.into())
}

/// The error in an answer; something that is not muster may answer too.
fn refusal(status: u16, body: &[u8]) -> Error {
    let view = serde_json::from_slice(body).unwrap_or_else(|_not_json| ErrorView {
        code: "unknown".to_owned(),
        message: format!("the node answered with HTTP status {status}"),
        hint: "is that a muster node?".to_owned(),
    });
    Error::Refused {
        status,
        view: Box::new(view),
    }
}

#[cfg(test)]
mod tests;
