//! Posts alerts and ended experiments to the addresses in the settings.

mod payload;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use service::Handle;
use service::view::ExperimentSummary;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;
use types::{DurationMs, Timestamp};

/// Time for one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The delay before a retry doubles from the first to the longest.
const FIRST_DELAY: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(300);
/// How much of a rejection is shown.
const MAX_QUOTED_CHARACTERS: usize = 500;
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
            Box::pin(post_endings(&handle, url)).await;
        }
    };
    cancel
        .run_until_cancelled(async { tokio::join!(alerts, experiments, cancel.cancelled()) })
        .await;
}

async fn post_alerts(handle: &Handle, url: &str) {
    let (mut alerts, client) = (handle.alerts(), client());
    loop {
        match alerts.recv().await {
            Ok(alert) => drop(post(&client, url, &json!(alert), || true, async {}).await),
            Err(RecvError::Lagged(count)) => tracing::warn!(count, "undelivered alerts dropped"),
            Err(RecvError::Closed) => return,
        }
    }
}

async fn post_endings(handle: &Handle, url: &str) {
    let client = client();
    let before = |length: DurationMs| Timestamp(service::now().0.saturating_sub(length.0));
    let (mut since, mut posted) = (service::now(), BTreeSet::new());
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !handle.is_leader() {
            since = since.max(before(OVERLAP));
            continue;
        }
        let undelivered = handle.undelivered_since().await.unwrap_or_default(); // Tried again in the next round.
        since = since.min(undelivered.unwrap_or(since));
        let next = since.max(before(WINDOW));
        let ended = match handle.ended_since(since).await {
            Ok(ended) => ended,
            Err(error) => {
                tracing::debug!(%error, "ended experiments not read");
                continue;
            }
        };
        let mut is_behind = undelivered.is_some();
        for experiment in ended {
            if posted.insert((experiment.ended_at, experiment.id.clone())) {
                let is_wanted = || !handle.is_erased(&experiment.id);
                let note = note_undelivered(handle, experiment.ended_at.map(Timestamp));
                is_behind |= post(&client, url, &message(&experiment), is_wanted, note).await;
            }
        }
        if is_behind {
            // Those that ended during the delay come next.
            let is_posted =
                |one: &ExperimentSummary| posted.contains(&(one.ended_at, one.id.clone()));
            if !handle
                .ended_since(since)
                .await
                .is_ok_and(|ended| ended.iter().all(is_posted))
            {
                continue;
            }
            note_undelivered(handle, None).await;
        }
        since = next;
        posted.retain(|(at, _)| *at >= Some(since.0));
    }
}

async fn note_undelivered(handle: &Handle, since: Option<Timestamp>) {
    if let Err(error) = handle.set_undelivered_since(since).await {
        tracing::warn!(%error, "the position of undelivered webhook messages was not stored");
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

/// Follows only the redirects that repeat the POST. After the others, a GET without the message would look like a delivery.
fn client() -> reqwest::Client {
    let policy = reqwest::redirect::Policy::custom(|attempt| match attempt.status().as_u16() {
        307 | 308 => reqwest::redirect::Policy::default().redirect(attempt),
        _ => attempt.stop(),
    });
    reqwest::Client::builder()
        .redirect(policy)
        .build()
        .expect("only the redirect policy differs from the default client")
}

/// `muster test-webhook`: posts one message, and reports the receiver's answer.
pub(crate) async fn send_test(url: &str, as_json: bool) -> anyhow::Result<()> {
    anyhow::ensure!(
        url.starts_with("http://") || url.starts_with("https://"),
        "the test message was not delivered: the address must begin with https:// or http://"
    );
    let message = json!({"kind": "test", "text": "This is a test message from muster."});
    let request = client().post(url).timeout(TIMEOUT);
    let sent = request
        .json(&payload::for_receiver(url, message))
        .send()
        .await;
    let response = sent
        .map_err(reqwest::Error::without_url)
        .context("the test message was not delivered")?;
    let status = response.status();
    if !status.is_success() {
        let answer = response.text().await.unwrap_or_default();
        let answer: String = answer.chars().take(MAX_QUOTED_CHARACTERS).collect();
        anyhow::bail!("the receiver answered {status}: {answer:?}");
    }
    let result = match as_json {
        true => json!({"status": status.as_u16()}).to_string(),
        false => format!("the receiver answered {status}; check that the message appeared there"),
    };
    Ok(writeln!(std::io::stdout(), "{result}")?)
}

/// Retries until the message is delivered, rejected for good or no longer wanted. Later messages wait.
/// `before_retry` runs before the first delay. Returns whether it did.
async fn post(
    client: &reqwest::Client,
    url: &str,
    body: &Value,
    is_wanted: impl Fn() -> bool,
    before_retry: impl Future<Output = ()>,
) -> bool {
    let body = payload::for_receiver(url, body.clone());
    let (mut delay, mut before_retry) = (FIRST_DELAY, Some(before_retry));
    while is_wanted() {
        let mut asked = None;
        match client.post(url).timeout(TIMEOUT).json(&body).send().await {
            Ok(response) if response.status().is_success() => break,
            Ok(response) => {
                let status = response.status();
                tracing::warn!(%status, "webhook not delivered");
                if !status.is_server_error() && !matches!(status.as_u16(), 408 | 429) {
                    break;
                }
                let seconds = response.headers().get(reqwest::header::RETRY_AFTER);
                asked = seconds.and_then(|value| value.to_str().ok()?.parse().ok()); // A date gets the usual delay.
            }
            // Without the address, which may hold a password.
            Err(error) => tracing::warn!(error = %error.without_url(), "webhook not delivered"),
        }
        futures::future::OptionFuture::from(before_retry.take()).await;
        let asked = Duration::from_secs(asked.unwrap_or(0));
        tokio::time::sleep(delay.max(asked).min(LONGEST_DELAY)).await;
        delay = (delay * 2).min(LONGEST_DELAY);
    }
    before_retry.is_none()
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::time::Instant;

    use super::*;

    /// Posts once to a server with these responses. Returns when each request arrived.
    async fn arrivals(responses: &[&str]) -> Vec<Instant> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let serve = async {
            let mut times = Vec::new();
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                while stream.read_u8().await.unwrap() != b'}' {}
                times.push(Instant::now());
                let response = format!(
                    "HTTP/1.1 {response}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
                );
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            times
        };
        let body = json!({});
        let both = async { tokio::join!(serve, post(&client, &url, &body, || true, async {})).0 };
        tokio::time::timeout(Duration::from_secs(120), both)
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn a_message_is_retried_until_it_is_delivered_and_not_before_the_server_allows() {
        let times = arrivals(&[
            "429 Slow\r\nRetry-After: 2",
            "503 Down",
            "500 Oops",
            "200 OK",
        ])
        .await;
        assert!(times[1] - times[0] >= Duration::from_secs(2));
    }

    #[tokio::test]
    async fn a_redirect_that_would_drop_the_message_is_no_delivery() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.read_u8().await.unwrap() != b'}' {}
            let response = "HTTP/1.1 302 Found\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(response.as_bytes()).await.unwrap();
        };
        let error = tokio::join!(serve, send_test(&url, false)).1.unwrap_err();
        assert!(error.to_string().contains("302 Found"), "{error:#}");
    }

    #[tokio::test]
    async fn a_rejected_message_does_not_block_later_ones() {
        assert_eq!(arrivals(&["400 Bad"]).await.len(), 1);
    }
}
