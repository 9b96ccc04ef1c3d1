//! Posts alerts and ended experiments to the addresses in the settings.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use service::Handle;
use service::view::ExperimentSummary;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;
use types::{DurationMs, Timestamp};

/// Time for one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Seconds before each try.
const DELAYS: [u64; 3] = [0, 1, 5];
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A new leader repeats what ended this long before, in case its predecessor did not post it.
const OVERLAP: DurationMs = DurationMs::from_secs(10);
/// How late an end is still noticed. A tracking client reports it by its own clock.
const WINDOW: DurationMs = DurationMs::from_secs(600);

/// The addresses.
#[derive(Clone, Debug)]
pub(crate) struct Webhooks {
    pub(crate) alerts: Option<String>,
    pub(crate) experiments: Option<String>,
}

pub(crate) async fn run(handle: Handle, webhooks: Webhooks, cancel: CancellationToken) {
    let alerts = async {
        if let Some(url) = &webhooks.alerts {
            post_alerts(&handle, url).await;
        }
    };
    let experiments = async {
        if let Some(url) = &webhooks.experiments {
            post_endings(&handle, url).await;
        }
    };
    cancel
        .run_until_cancelled(async {
            tokio::join!(alerts, Box::pin(experiments), cancel.cancelled())
        })
        .await;
}

async fn post_alerts(handle: &Handle, url: &str) {
    let (mut alerts, client) = (handle.alerts(), reqwest::Client::new());
    loop {
        match alerts.recv().await {
            Ok(alert) => post(&client, url, &json!(alert)).await,
            Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

async fn post_endings(handle: &Handle, url: &str) {
    let client = reqwest::Client::new();
    let before = |length: DurationMs| Timestamp(service::now().0.saturating_sub(length.0));
    let (mut since, mut posted) = (service::now(), BTreeSet::new());
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !handle.is_leader() {
            since = since.max(before(OVERLAP));
            continue;
        }
        let next = since.max(before(WINDOW));
        let ended = match handle.ended_since(since).await {
            Ok(ended) => ended,
            Err(error) => {
                tracing::debug!(%error, "ended experiments not read");
                continue;
            }
        };
        for experiment in ended {
            if posted.insert((experiment.ended_at, experiment.id.clone())) {
                post(&client, url, &message(&experiment)).await;
            }
        }
        since = next;
        posted.retain(|(at, _)| *at >= Some(since.0));
    }
}

/// Chat services show `text`, and would read `<…>` in it as a link or a mention.
fn message(experiment: &ExperimentSummary) -> Value {
    let ExperimentSummary {
        name,
        id,
        user,
        state,
        reason,
        ..
    } = experiment;
    let cause = if state == "failed" {
        format!(": {reason}")
    } else {
        String::new()
    };
    let text = format!("{name} ({id}) of {user} {state}{cause}")
        .replace('<', "‹")
        .replace('>', "›");
    json!({"kind": format!("experiment-{state}"), "text": text, "experiment": experiment})
}

async fn post(client: &reqwest::Client, url: &str, body: &Value) {
    for delay in DELAYS {
        tokio::time::sleep(Duration::from_secs(delay)).await;
        match client
            .post(url)
            .timeout(TIMEOUT)
            .json(body)
            .send()
            .await
            .and_then(reqwest::Response::error_for_status)
        {
            Ok(_) => return,
            // Without the address, which may hold a password.
            Err(error) => tracing::warn!(error = %error.without_url(), "webhook not delivered"),
        }
    }
}
