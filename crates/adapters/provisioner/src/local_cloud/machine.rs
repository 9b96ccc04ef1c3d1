//! A machine: it boots, runs its node, answers as metadata service, and ends when its time is over, when the cloud takes it
//! back, or when its node has ended.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::metadata_service::{self, Announced};
use super::papers::{self, Papers};
use crate::local_process::sweep_instance;
use crate::machine_end::{is_over, push_end};
use crate::{Error, INSTANCE_VARIABLE};

/// Variable with the time by which a node pushes the end of its machine forward.
const SELF_END: &str = "MUSTER_SELF_END";
/// Variable with the file in which it does.
const SELF_END_FILE: &str = "MUSTER_SELF_END_FILE";
/// Between two looks at the files of the machine.
const LOOK: Duration = Duration::from_millis(100);
/// Notice of a machine that is taken back where the file names none: that of EC2.
const NOTICE: Duration = Duration::from_secs(120);
/// What a node does when it is told to end: its vote and its attempts are given up within it.
const NODE_GRACE: Duration = Duration::from_secs(9);

/// Is the machine with these papers, from power on to its end.
pub(super) async fn run(
    directory: PathBuf,
    program: &str,
    arguments: &[String],
) -> Result<(), Error> {
    let papers = Papers::read(&directory)?;
    let own = |source| Error::read(&directory, source);
    let mut terminate = signal(SignalKind::terminate()).map_err(own)?;
    let end_file = papers::end_file(&directory);
    let lives = (papers.end_after_ms.0 > 0).then(|| Duration::from_millis(papers.end_after_ms.0));
    push_end(&end_file, lives)?;
    tokio::select! {
        () = tokio::time::sleep(Duration::from_millis(papers.boot_ms.0)) => {}
        _ = terminate.recv() => return papers::note_end(&directory, "it was ended while it booted"),
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(own)?;
    let address = listener.local_addr().map_err(own)?;
    let announced = Announced::default();
    let service = tokio::spawn(metadata_service::serve(listener, announced.clone()));
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("MUSTER_INSTANCE_METADATA", format!("http://{address}"));
    if let Some(lives) = lives {
        // A launch may want its node to push by less than what the boot has, or not at all.
        if std::env::var_os(SELF_END_FILE).is_none() {
            command.env(SELF_END_FILE, &end_file);
        }
        if std::env::var_os(SELF_END).is_none() {
            command.env(SELF_END, format!("{}s", lives.as_secs().max(1)));
        }
    }
    loop {
        let node = command.spawn().map_err(|source| Error::Start {
            program: program.into(),
            source,
        })?;
        let reason = live(&directory, &end_file, node, &mut terminate, &announced).await?;
        if let Some(reason) = &reason {
            papers::note_end(&directory, reason)?;
        }
        // Switched off: nothing goes on.
        let id = std::env::var(INSTANCE_VARIABLE).unwrap_or_default();
        let swept = tokio::task::spawn_blocking(move || sweep_instance(&id));
        swept.await.map_err(Error::Task)??;
        if reason.is_some() {
            service.abort();
            return Ok(());
        }
    }
}

/// Until the machine has a reason to end; none: it is to boot again.
async fn live(
    directory: &Path,
    end_file: &Path,
    mut node: Child,
    terminate: &mut Signal,
    announced: &Announced,
) -> Result<Option<String>, Error> {
    let mut looks = interval(LOOK);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut taken_at: Option<Instant> = None;
    loop {
        tokio::select! {
            ended = node.wait() => return Ok(Some(match ended {
                Ok(status) => format!("its program ended: {status}"),
                Err(error) => format!("its program was lost: {error}"),
            })),
            _ = terminate.recv() => {
                stop(&mut node).await;
                return Ok(Some("it was ended from outside".to_owned()));
            }
            _ = looks.tick() => {}
        }
        if fs::remove_file(papers::reboot_file(directory)).is_ok() {
            return Ok(None);
        }
        if is_over(end_file)? {
            return Ok(Some("it shut down at its deadline".to_owned()));
        }
        if papers::rebalance_file(directory).exists() {
            announced.rebalance();
        }
        if taken_at.is_none()
            && let Some(notice) = reclaim(directory)
        {
            taken_at = Some(Instant::now() + notice);
            announced.reclaim(notice);
        }
        if taken_at.is_some_and(|at| Instant::now() >= at) {
            return Ok(Some("the provider reclaimed it (spot)".to_owned()));
        }
    }
}

/// How long the machine still has, if it is being taken back.
fn reclaim(directory: &Path) -> Option<Duration> {
    let text = fs::read_to_string(papers::reclaim_file(directory)).ok()?; // not there: not taken back
    let notice = text.trim().parse().map(Duration::from_millis);
    Some(notice.unwrap_or(NOTICE))
}

/// As a machine that shuts down ends what runs on it: politely, then not.
async fn stop(node: &mut Child) {
    let pid = node.id().and_then(|id| i32::try_from(id).ok()); // none: it has ended
    let Some(pid) = pid.and_then(rustix::process::Pid::from_raw) else {
        return;
    };
    if let Err(error) = rustix::process::kill_process(pid, rustix::process::Signal::TERM) {
        tracing::warn!(%error, "node was not told to end");
    }
    // Its end, or the end of all patience: the sweep takes the rest.
    drop(tokio::time::timeout(NODE_GRACE, node.wait()).await);
}
