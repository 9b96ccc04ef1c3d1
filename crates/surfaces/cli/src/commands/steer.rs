//! `muster hold`, `muster release`, `muster priority`, `muster migrate`.

use api::{ExperimentSummary, HoldRequest, MigrateRequest, PriorityRequest};
use hyper::Method;

use super::Session;
use crate::client::{Payload, Request, encode};
use crate::error::Error;
use crate::output::amounts::plain;

/// Options of `muster hold`.
#[derive(Debug, clap::Args)]
pub struct Hold {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// The reason, shown to other users
    #[arg(long, default_value = "")]
    reason: String,
}

/// Options of `muster release`.
#[derive(Debug, clap::Args)]
pub struct Release {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
}

/// Options of `muster priority`.
#[derive(Debug, clap::Args)]
pub struct Priority {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// The new priority; higher ones start first
    #[arg(allow_negative_numbers = true)]
    priority: i32,
}

/// Options of `muster migrate`.
#[derive(Debug, clap::Args)]
pub struct Migrate {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// Move it, or one of its ranks, to this node (default: any that fits)
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// Restart it if it has no checkpoints
    #[arg(long)]
    restart: bool,
}

pub(super) async fn migrate(arguments: &Migrate, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}/migrate", encode(&arguments.experiment));
    let body = MigrateRequest {
        to: arguments.to.clone(),
        restart: arguments.restart,
    };
    change(session, || Request::json(&path, &body)).await
}

pub(super) async fn hold(arguments: &Hold, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}/hold", encode(&arguments.experiment));
    let body = HoldRequest {
        reason: arguments.reason.clone(),
    };
    change(session, || Request::json(&path, &body)).await
}

pub(super) async fn release(arguments: &Release, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}/release", encode(&arguments.experiment));
    change(session, || {
        Request::new(Method::POST, path.clone(), Payload::empty())
    })
    .await
}

pub(super) async fn priority(arguments: &Priority, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}/priority", encode(&arguments.experiment));
    let body = PriorityRequest {
        priority: arguments.priority,
    };
    change(session, || Request::json(&path, &body)).await
}

async fn change(session: &Session, request: impl Fn() -> Request) -> Result<(), Error> {
    let bytes = session.change(request).await?;
    session.print(
        &bytes,
        "an experiment",
        |changed: &ExperimentSummary, _look| {
            let (id, state) = (plain(&changed.id), plain(&changed.state));
            format!(
                "{id}  {}  {state}: {}",
                plain(&changed.name),
                plain(&changed.reason)
            )
        },
    )
}
