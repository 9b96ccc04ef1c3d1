//! The program that this node runs, for machines that are to run the same.

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures::StreamExt as _;
use service::{ErrorKind, ServiceError};
use tokio::fs::File;
use tokio::sync::Semaphore;
use tokio_util::io::ReaderStream;

use crate::error::Refusal;
use crate::identity::KnownOrJoining;

/// This process's program, also after the file was replaced by a newer one.
pub(super) const ITSELF: &str = "/proc/self/exe";
/// Sent at the same time: each is some ten megabytes.
const MOST_SENT: usize = 4;

/// Read at a time: each read is a turn of another thread.
const PART_BYTES: usize = 512 << 10;

static SENDING: Semaphore = Semaphore::const_new(MOST_SENT);

/// Sends the program that this node runs, also to the bearer of a join token; whoever fetches it checks its hash.
#[utoipa::path(get, path = "/api/v1/program", tag = "program",
    responses((status = 200, description = "The program", content_type = "application/octet-stream")))]
pub(super) async fn get(_asker: KnownOrJoining) -> Result<Response, Refusal> {
    let Ok(turn) = SENDING.try_acquire() else {
        return Err(Refusal::too_many_connections());
    };
    let unreadable = |error: std::io::Error| {
        let message = format!("{ITSELF} could not be read: {error}");
        ServiceError::new(ErrorKind::Internal, "no-program", message)
    };
    let file = File::open(ITSELF).await.map_err(unreadable)?;
    let length = file.metadata().await.map_err(unreadable)?.len();
    // The turn ends with the body.
    let parts = ReaderStream::with_capacity(file, PART_BYTES).map(move |part| {
        let _held = &turn;
        part
    });
    let kind = (header::CONTENT_TYPE, "application/octet-stream".to_owned());
    let length = (header::CONTENT_LENGTH, length.to_string());
    Ok(([kind, length], Body::from_stream(parts)).into_response())
}
