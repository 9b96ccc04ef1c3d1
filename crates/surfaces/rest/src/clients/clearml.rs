//! Requests of the ClearML SDK and agent. They send JSON bodies with any method, including `GET`.

use std::io;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use clearml::{Error, envelope, files};
use futures::{StreamExt as _, TryStreamExt as _};
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};
use service::{ErrorKind, Tracker};
use tokio_util::io::StreamReader;
use tracking::Id;

use super::{MAX_BODY_BYTES, authenticate, decode_path, json_response};
use crate::body::{Patience, paced, read_whole};
use crate::error::Refusal;
use crate::routes::{Api, download};

/// Most bytes of a multipart body outside its files.
const MAX_FORM_OVERHEAD: usize = 1 << 20;

fn header_text(parts: &Parts, name: header::HeaderName) -> &str {
    parts
        .headers
        .get(name)
        .into_iter()
        .flat_map(|value| value.to_str())
        .next()
        .unwrap_or_default()
}

pub(super) async fn answer(api: &Api, endpoint: (&str, &str), request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let answered = async {
        let (tracker, token) = authenticate(api, &parts).await?;
        let origin = format!("{}://{}", api.scheme, header_text(&parts, header::HOST));
        let body = read_whole(Request::from_parts(parts, body), MAX_BODY_BYTES).await;
        let body = body.map_err(|refusal| Error::invalid(refusal.into_message()))?;
        match endpoint {
            ("auth", "login") => Ok(clearml::auth::login(tracker.user(), &token)),
            _ => clearml::call(&tracker, endpoint, &body, &origin).await,
        }
    };
    let (status, body) = envelope(endpoint, answered.await);
    closing(json_response(status, &Ordered(&body)))
}

/// An answer whose labels are in the order of their numbers, because scripts use `list(labels)` as the names of their classes.
struct Ordered<'a>(&'a Value);

impl Serialize for Ordered<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(items) => serializer.collect_seq(items.iter().map(Ordered)),
            Value::Object(fields) => {
                let mut map = serializer.serialize_map(Some(fields.len()))?;
                for (name, value) in fields {
                    match value
                        .as_object()
                        .filter(|_| ["labels", "model_labels"].contains(&name.as_str()))
                    {
                        Some(labels) => map.serialize_entry(name, &ByNumber(labels))?,
                        None => map.serialize_entry(name, &Ordered(value))?,
                    }
                }
                map.end()
            }
            other => other.serialize(serializer),
        }
    }
}

struct ByNumber<'a>(&'a Map<String, Value>);

impl Serialize for ByNumber<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut labels = Vec::from_iter(self.0);
        labels.sort_by_key(|(_, number)| number.as_i64());
        serializer.collect_map(labels)
    }
}

/// The SDK keeps its connections when it forks, and its processes would then read each other's answers.
fn closing(mut response: Response) -> Response {
    response.headers_mut().insert(
        header::CONNECTION,
        header::HeaderValue::from_static("close"),
    );
    response
}

/// The file server has no envelope.
pub(super) async fn answer_files(api: &Api, path: &str, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let answered = async {
        let (tracker, _) = authenticate(api, &parts).await?;
        let path = decode_path(path);
        match parts.method.as_str() {
            "POST" => upload(&tracker, &path, &parts, body).await?,
            "GET" | "HEAD" => {
                let (id, file) = locate(&tracker, &path).await?;
                return download(tracker.open_file(id, &file).await?, &parts.headers).await;
            }
            "DELETE" => {
                let (id, file) = locate(&tracker, &path).await?;
                tracker.remove_files(id, &file).await?;
            }
            _ => return Err(Refusal::wrong_method()),
        }
        Ok(json_response(200, &json!([])))
    };
    closing(
        answered
            .await
            .unwrap_or_else(|refusal: Refusal| refusal.into_response()),
    )
}

async fn locate(tracker: &Tracker, path: &str) -> Result<(Id, String), Refusal> {
    for (id, file) in files::owners(path) {
        if tracker.exists(id).await? {
            return Ok((id, file.to_owned()));
        }
    }
    if let Some((id, file)) = clearml::import::owner(tracker, path).await? {
        return Ok((id, file.to_owned()));
    }
    let message = format!(
        "{path:?} is not in the directory of a task or model, and muster stores no other ClearML files"
    );
    Err(service::ServiceError::new(ErrorKind::NotFound, "no-task", message).into())
}

/// Each field of the form is a file, named by its path.
async fn upload(
    tracker: &Tracker,
    directory: &str,
    parts: &Parts,
    body: Body,
) -> Result<(), Refusal> {
    let malformed = |error: multer::Error| Refusal::invalid("bad-form", error.to_string(), "");
    let boundary =
        multer::parse_boundary(header_text(parts, header::CONTENT_TYPE)).map_err(malformed)?;
    // multer buffers a preamble or headers without limit, so count what it has read but not yet handed out.
    let buffered = &std::sync::atomic::AtomicUsize::new(0);
    let order = std::sync::atomic::Ordering::Relaxed;
    let frames = paced(body, Patience::default()).0.and_then(async |frame| {
        // Yielding ends multer's eager reading, so that it hands out what it has.
        tokio::task::yield_now().await;
        match buffered.fetch_add(frame.len(), order) > MAX_FORM_OVERHEAD {
            true => Err(io::Error::other("the form's headers are too long")),
            false => Ok(frame),
        }
    });
    // multer reports a truncated form if it reads the last frame and the end in one poll.
    let end = futures::stream::once(tokio::task::yield_now()).filter_map(async |()| None);
    let mut form = multer::Multipart::new(frames.chain(end), boundary);
    while let Some(field) = form.next_field().await.map_err(malformed)? {
        let name = field.file_name().or(field.name()).unwrap_or_default();
        let (id, file) = locate(
            tracker,
            &format!("{directory}/{}", name.trim_start_matches('/')),
        )
        .await?;
        let content = field
            .inspect_ok(|_| buffered.store(0, order))
            .map_err(io::Error::other);
        tracker
            .put_file(id, &file, StreamReader::new(Box::pin(content)))
            .await?;
    }
    Ok(())
}
