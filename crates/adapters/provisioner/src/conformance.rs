//! Whether a program is a provider: everything that the cluster relies on, tried on one machine that it starts and ends.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, sleep};
use types::{DurationMs, Incarnation, LogIndex};

use crate::protocol::{Check, FailureKind, Instance, InstanceState, Launch, Offer, Order};
use crate::{Error, Provider, ProviderConfig, start};

/// The machine ends itself, should this program be killed in between.
const END_AFTER: DurationMs = DurationMs(900_000);
/// Its node makes a cluster of its own, in which it votes and would have no end: it pushes one that no timer reads.
const VARIABLES: [(&str, &str); 3] = [
    ("MUSTER_LABELS", "[\"cloud=yes\"]"),
    ("MUSTER_SELF_END", "15m"),
    ("MUSTER_SELF_END_FILE", "/run/muster/unread"),
];
/// A cloud may list a new machine late, and takes minutes to end one.
const PATIENCE: Duration = Duration::from_secs(300);
/// Between two looks at the list.
const LOOK: Duration = Duration::from_millis(200);
/// An id that no provider has given.
const NOBODY: &str = "no-such-instance";

/// Tries a provider with its cheapest offer; the machine runs muster with these arguments. What is not `ok` must be repaired.
///
/// # Errors
/// The program cannot be started, or its orders cannot be remembered in `directory`.
pub async fn conformance(
    program: &Path,
    arguments: &[String],
    machine_arguments: &[String],
    directory: &Path,
) -> Result<Vec<Check>, Error> {
    let mut report = Report::default();
    report.note("version", other_version(program, arguments).await);
    let connect = || {
        let (provider, conversation) = start(ProviderConfig {
            program: program.to_owned(),
            arguments: arguments.to_vec(),
            variables: Vec::new(),
            orders_file: directory.join("orders.json"),
            deadline: ProviderConfig::DEFAULT_DEADLINE,
        })?;
        Ok::<_, Error>((provider, tokio::spawn(conversation)))
    };
    let (provider, conversation) = connect()?;
    let trial = Trial {
        provider,
        launch: Launch {
            client_token: format!("check-{}", std::process::id()),
            offer: String::new(),
            zone: String::new(),
            spot: false,
            arguments: machine_arguments.to_vec(),
            variables: VARIABLES
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into(),
            tags: vec![("muster-cluster".to_owned(), "conformance".to_owned())],
            end_after_ms: END_AFTER,
        },
    };
    let Some((trial, instance)) = trial.begin(&mut report).await else {
        return Ok(report.0);
    };
    // What it started must not be forgotten when it is started again.
    let launch = trial.launch;
    drop(trial.provider);
    let ended = conversation.await.map_err(Error::Task)?;
    let text = ended.map(|()| "it ended with its input".to_owned());
    report.note("ending", text.map_err(|error| error.to_string()));
    let (provider, _conversation) = connect()?;
    let trial = Trial { provider, launch };
    trial.finish(&mut report, &instance).await;
    Ok(report.0)
}

#[derive(Default)]
struct Report(Vec<Check>);

impl Report {
    fn note(&mut self, name: &str, found: Result<String, String>) {
        self.0.push(Check::new(name, found));
    }
}

/// A provider that is being tried, with what it is to launch.
struct Trial {
    provider: Provider,
    launch: Launch,
}

impl Trial {
    /// Up to a machine that runs; none: there is none.
    async fn begin(mut self, report: &mut Report) -> Option<(Self, Instance)> {
        let offers = self.provider.offers().await.map_err(|e| e.to_string());
        let cheapest = offers.and_then(|offers| cheapest(&offers));
        let text = cheapest.as_ref().map(|offer| {
            let dollars = offer.price_microdollars_per_hour / 10_000;
            let (dollars, cents) = (dollars / 100, dollars % 100);
            format!(
                "the cheapest is {} for ${dollars}.{cents:02} an hour",
                offer.name
            )
        });
        report.note("offers", text.map_err(Clone::clone));
        let offer = cheapest.ok()?; // noted above
        (self.launch.offer, self.launch.zone) = (offer.name, offer.zone);
        self.launch.spot = offer.spot;
        report.note("check", self.own_check().await);
        let unknown = Launch {
            client_token: format!("{}-none", self.launch.client_token),
            offer: "no-such-offer".to_owned(),
            ..self.launch.clone()
        };
        let unknown = self.provider.launch(order(), unknown).await;
        report.note("unknown offer", refused(unknown, FailureKind::Invalid));

        let launched = self.provider.launch(order(), self.launch.clone()).await;
        let launched = launched.map_err(|e| e.to_string());
        report.note(
            "launch",
            launched
                .as_ref()
                .map(|i| i.id.clone())
                .map_err(Clone::clone),
        );
        let instance = launched.ok()?; // noted above
        report.note(
            "a repeated launch starts nothing",
            self.repeat(&instance).await,
        );
        let other = Launch {
            arguments: vec!["other".to_owned()],
            ..self.launch.clone()
        };
        let other = self.provider.launch(order(), other).await;
        report.note(
            "a token stands for one launch",
            refused(other, FailureKind::Invalid),
        );
        report.note("list", self.listed(&instance).await);
        Some((self, instance))
    }

    /// After a new start of the program: the machine is known, and ends.
    async fn finish(&self, report: &mut Report, instance: &Instance) {
        report.note("list after a new start", self.listed(instance).await);
        report.note(
            "a launch repeated after a new start",
            self.repeat(instance).await,
        );
        let console = self.provider.console(instance.id.clone()).await;
        let console = console.map(|text| format!("{} bytes", text.len()));
        report.note("console", console.map_err(|e| e.to_string()));
        let unknown = self.provider.terminate(order(), NOBODY.to_owned()).await;
        report.note("unknown instance", refused(unknown, FailureKind::Unknown));
        for name in ["terminate", "a repeated terminate is fine"] {
            let done = self.provider.terminate(order(), instance.id.clone()).await;
            let done = done.map(|()| "done".to_owned());
            report.note(name, done.map_err(|e| e.to_string()));
        }
        report.note("the machine is gone", self.gone(instance).await);
    }

    async fn own_check(&self) -> Result<String, String> {
        let checks = self.provider.check().await.map_err(|e| e.to_string())?;
        let wrong = checks.iter().filter(|check| !check.ok);
        let wrong: Vec<_> = wrong
            .map(|check| format!("{}: {}", check.name, check.message))
            .collect();
        if wrong.is_empty() {
            Ok(format!("{} things are there", checks.len()))
        } else {
            Err(wrong.join("; "))
        }
    }

    async fn repeat(&self, instance: &Instance) -> Result<String, String> {
        let again = self.provider.launch(order(), self.launch.clone()).await;
        let again = again.map_err(|e| e.to_string())?;
        if again.id == instance.id {
            Ok("the same machine".to_owned())
        } else {
            Err(format!("{} was started beside {}", again.id, instance.id))
        }
    }

    async fn listed(&self, instance: &Instance) -> Result<String, String> {
        let all = self.provider.list().await.map_err(|e| e.to_string())?;
        let found: Vec<_> = all.iter().filter(|i| i.id == instance.id).collect();
        let [found] = found.as_slice() else {
            return Err(format!("{} is listed {} times", instance.id, found.len()));
        };
        if found.client_token != self.launch.client_token {
            return Err(format!("its client token became {:?}", found.client_token));
        }
        if !self.launch.tags.iter().all(|tag| found.tags.contains(tag)) {
            return Err(format!("its tags became {:?}", found.tags));
        }
        if found.state == InstanceState::Ended {
            return Err(format!("it has ended already: {}", found.ended_because));
        }
        Ok(format!("{:?}", found.state))
    }

    async fn gone(&self, instance: &Instance) -> Result<String, String> {
        let since = Instant::now();
        while since.elapsed() < PATIENCE {
            let all = self.provider.list().await.map_err(|e| e.to_string())?;
            let found = all.iter().find(|i| i.id == instance.id);
            if found.is_none_or(|i| i.state == InstanceState::Ended) {
                return Ok(format!("after {} s", since.elapsed().as_secs()));
            }
            sleep(LOOK).await;
        }
        Err(format!("it is still there after {} s", PATIENCE.as_secs()))
    }
}

fn order() -> Order {
    Order {
        incarnation: Incarnation(1),
        log_index: LogIndex(1),
    }
}

fn cheapest(offers: &[Offer]) -> Result<Offer, String> {
    let mut names = BTreeSet::new();
    for offer in offers {
        if !names.insert((&offer.name, &offer.zone, offer.spot)) {
            return Err(format!("{} is offered twice in one zone", offer.name));
        }
        if offer.cpu_milli == 0 || offer.memory_bytes == 0 {
            return Err(format!("{} has no processors or no memory", offer.name));
        }
    }
    let cheapest = offers
        .iter()
        .min_by_key(|offer| (offer.price_unknown, offer.price_microdollars_per_hour));
    cheapest
        .cloned()
        .ok_or_else(|| "it offers nothing".to_owned())
}

fn refused<T>(answer: Result<T, Error>, expected: FailureKind) -> Result<String, String> {
    match answer {
        Err(Error::Refused(failure)) if failure.kind == expected => {
            Ok(format!("refused: {failure}"))
        }
        Err(Error::Refused(failure)) => Err(format!(
            "refused as {:?}, not as {expected:?}: {failure}",
            failure.kind
        )),
        Err(error) => Err(error.to_string()),
        Ok(_) => Err(format!("accepted; it is {expected:?}")),
    }
}

/// A later version is refused in words, so that people learn which side to renew.
async fn other_version(program: &Path, arguments: &[String]) -> Result<String, String> {
    let child = Command::new(program)
        .args(arguments)
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .kill_on_drop(true)
        .spawn();
    let mut child = child.map_err(|e| format!("{} cannot be started: {e}", program.display()))?;
    let (Some(mut input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
        return Err("it has no pipes".to_owned());
    };
    let request = json!({"version": 999, "id": 1, "order": null, "call": "list", "unknown": 1});
    let mut line = String::new();
    let talk = async {
        input.write_all(format!("{request}\n").as_bytes()).await?;
        BufReader::new(output).read_line(&mut line).await?;
        drop(input);
        child.wait().await
    };
    let talked = tokio::time::timeout(ProviderConfig::DEFAULT_DEADLINE, talk).await;
    talked
        .map_err(|_elapsed| "it does not answer, or not end with its input".to_owned())?
        .map_err(|e| format!("it does not answer: {e}"))?;
    if line.contains("\"failed\"") && line.contains("invalid") {
        Ok("a later version is refused".to_owned())
    } else {
        Err(format!("asked in version 999 it answers {line:?}"))
    }
}
