//! The node's side of going inside a running attempt.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::OwnedSemaphorePermit;
use types::{AttemptToken, SessionKind};

use super::Phase;
use super::attempt::Attempt;
use super::handle::Handle;
use crate::attempt::protocol::frame;
use crate::error::Error;
use crate::os::listeners::{self, Listener};

/// Connections to what one attempt serves, at once: several browsers with a notebook each.
pub(super) const MAX_CONNECTIONS: usize = 128;
/// Longest wait for a connection on the same machine.
const CONNECT_PATIENCE: Duration = Duration::from_secs(5);
/// Other ports that are told.
const MAX_TOLD: usize = 6;

/// A way into an attempt.
#[derive(Debug)]
pub enum Inside {
    /// To its holder, which speaks [`types::SessionFrame`].
    Holder(UnixStream),
    /// To something that it serves, as bytes; with its place among the connections.
    Port(TcpStream, OwnedSemaphorePermit),
}

impl Handle {
    /// Opens a session inside a running attempt.
    ///
    /// # Errors
    /// It is not known here, does not run, or nothing of it listens at the port.
    pub async fn enter(&self, token: &AttemptToken, kind: &SessionKind) -> Result<Inside, Error> {
        let attempt = self.attempt(token)?;
        if attempt.known().phase != Phase::Running {
            return Err(Error::NotRunning { token: *token });
        }
        match kind {
            SessionKind::Port(port) => connect(&attempt, *port).await,
            SessionKind::Command { .. } | SessionKind::Terminal(_) => {
                let opening = async {
                    let (_open, path) = attempt.directory.session_socket()?;
                    let mut stream = UnixStream::connect(path).await?;
                    stream.write_all(&frame(kind)).await?;
                    Ok(Inside::Holder(stream))
                };
                let token = *token;
                opening
                    .await
                    .map_err(|source| Error::Door { token, source })
            }
        }
    }
}

/// Connects to a server that the attempt itself runs: others on the machine, muster's own among them, are none of its
/// business, and take whoever comes from there for somebody of the machine.
async fn connect(attempt: &Arc<Attempt>, port: u16) -> Result<Inside, Error> {
    let token = attempt.token;
    let not_running = || Error::NotRunning { token };
    let door = |source| Error::Door { token, source };
    let holder = attempt.known().holder_pid.ok_or_else(not_running)?;
    let place = Arc::clone(&attempt.connections).try_acquire_owned();
    let place = place.map_err(|_full| {
        let line = format!("{MAX_CONNECTIONS} connections to it are open already");
        door(std::io::Error::other(line))
    })?;
    let found = tokio::task::spawn_blocking(move || listeners::below(holder));
    let found = found.await.map_err(Error::Task)?.map_err(door)?;
    let address = found
        .iter()
        .filter(|listener| listener.address.port() == port)
        .find_map(Listener::loopback);
    let address = address.ok_or_else(|| Error::Port {
        port,
        others: others(&found),
    })?;
    let connecting = tokio::time::timeout(CONNECT_PATIENCE, TcpStream::connect(address));
    let stream = connecting
        .await
        .unwrap_or_else(|_late| Err(std::io::ErrorKind::TimedOut.into()))
        .map_err(door)?;
    stream.set_nodelay(true).map_err(door)?;
    Ok(Inside::Port(stream, place))
}

fn others(found: &[Listener]) -> String {
    if found.is_empty() {
        return "it listens on none".to_owned();
    }
    let mut told: Vec<String> = found
        .iter()
        .map(|listener| format!("{} ({})", listener.address, listener.process))
        .collect();
    told.truncate(MAX_TOLD);
    format!("it listens on {}", told.join(", "))
}
