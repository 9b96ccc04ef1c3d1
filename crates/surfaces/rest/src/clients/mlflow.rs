//! Requests of MLflow clients.

use axum::body::Body;
use axum::extract::{Query, Request};
use axum::http::request::Parts;
use axum::response::Response;
use mlflow::{Error, artifacts};
use serde_json::{Value, json};
use service::Tracker;
use tokio_util::io::StreamReader;

use super::{MAX_BODY_BYTES, authenticate, decode_path, json_response};
use crate::body::{Patience, paced, read_whole};
use crate::routes::{Api, download};

pub(super) async fn answer(api: &Api, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let answered = async {
        let (tracker, _) = authenticate(api, &parts).await?;
        let path = decode_path(parts.uri.path());
        if let Some(file) = path.strip_prefix(artifacts::ROUTE) {
            return answer_artifacts(&tracker, file, &parts, body).await;
        }
        let mut input = query_of(&parts)?;
        let method = parts.method.clone();
        let body = read_whole(Request::from_parts(parts, body), MAX_BODY_BYTES).await;
        let body = body.map_err(|refusal| Error::invalid(refusal.into_message()))?;
        if !body.is_empty() {
            input = service::parse_json(&body)?;
        }
        Ok(json_response(
            200,
            &mlflow::call(&tracker, method.as_str(), &path, &input).await?,
        ))
    };
    answered
        .await
        .unwrap_or_else(|error: Error| json_response(error.status, &error.body()))
}

/// A repeated name becomes a list.
fn query_of(parts: &Parts) -> Result<Value, Error> {
    let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
        .map_err(|error| Error::invalid(error.body_text()))?;
    let mut input = json!({});
    for (name, value) in pairs {
        match &mut input[name] {
            Value::Array(values) => values.push(value.into()),
            slot @ Value::Null => *slot = value.into(),
            slot => *slot = json!([slot.take(), value]),
        }
    }
    Ok(input)
}

async fn answer_artifacts(
    tracker: &Tracker,
    path: &str,
    parts: &Parts,
    body: Body,
) -> Result<Response, Error> {
    if path.is_empty() {
        let query = query_of(parts)?;
        return Ok(json_response(
            200,
            &artifacts::list(tracker, query["path"].as_str().unwrap_or_default()).await?,
        ));
    }
    let (id, file) = artifacts::resolve(tracker, path).await?;
    match parts.method.as_str() {
        "GET" | "HEAD" => {
            let file = artifacts::stored_path(tracker, id, &file).await?;
            let response = download(tracker.open_file(id, &file).await?, &parts.headers).await;
            return response.map_err(|refusal| Error::invalid(refusal.into_message()));
        }
        // The client refuses to list a directory that has such a name.
        "PUT" if file.contains('#') => {
            return Err(Error::invalid(format!(
                "invalid path {file:?}: MLflow does not allow # in it"
            )));
        }
        "PUT" => {
            tracker
                .put_file(
                    id,
                    &file,
                    StreamReader::new(Box::pin(paced(body, Patience::default()).0)),
                )
                .await?
        }
        "DELETE" => {
            let file = artifacts::stored_path(tracker, id, &file).await?;
            tracker.remove_files(id, &file).await?;
        }
        _ => return Err(Error::unsupported()),
    }
    Ok(json_response(200, &json!({})))
}
