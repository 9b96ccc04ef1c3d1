//! What each machine says of its own health: one list of checks, with what to do.

use std::time::Duration;

use api::{Answer, CheckView, CheckedMachine, DoctorView, NodeView};
use executor::CheckState;
use futures::StreamExt as _;
use types::{Bytes, NodeId, Timestamp};

use crate::cluster::machines::choose;
use crate::error::ServiceError;
use crate::handle::{Handle, now};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Machines asked at the same time.
const ASKED_AT_ONCE: usize = 64;
/// How long a machine may take: it syncs its disk, and asks programs that it finds.
const PATIENCE: Duration = Duration::from_secs(20);
/// Clocks that differ by more confuse people who read times; by 5 s a leader gives up the lead.
const CLOCK_TOLERANCE_MS: u64 = 1_000;

impl Handle {
    /// Asks machines for their checks: all, or those whose name or id is, or begins with, one of `wanted`.
    ///
    /// # Errors
    /// No majority answers (unless a stale answer will do), or no node is called so.
    pub async fn doctor(
        &self,
        caller: &Caller,
        wanted: &[String],
        read: ReadOptions,
    ) -> Result<Answer<DoctorView>, ServiceError> {
        let nodes = self.nodes(caller, read).await?;
        let mut chosen = choose(nodes.body.nodes, wanted)?;
        chosen.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        let asked = chosen.into_iter().map(|node| self.checked(node));
        let machines: Vec<_> = futures::stream::iter(asked)
            .buffered(ASKED_AT_ONCE)
            .collect()
            .await;
        Ok(Answer {
            index: nodes.index,
            age_ms: nodes.age_ms,
            body: DoctorView { machines },
        })
    }

    async fn checked(&self, node: NodeView) -> CheckedMachine {
        let (mut checks, silent) = match self.checks_of(&node.id).await {
            Ok(checks) => (checks, None),
            Err(why) => (Vec::new(), Some(why)),
        };
        add_withheld_gpus(&mut checks, &node);
        CheckedMachine {
            name: node.name,
            id: node.id,
            checks,
            silent,
        }
    }

    async fn checks_of(&self, id: &str) -> Result<Vec<CheckView>, String> {
        let node: NodeId = id.parse().map_err(|_not_an_id| format!("{id} is no id"))?;
        if node == *self.node_id() {
            let mut checks = self.own_checks().await;
            let found = "the reference for the other nodes' clocks";
            checks.push(check("clock", CheckState::Ok, found, ""));
            return Ok(checks);
        }
        match self.ask(&node, &PeerMessage::Checks, PATIENCE).await {
            Ok(PeerReply::Checks { at, mut checks }) => {
                checks.push(clock(at, now()));
                Ok(checks)
            }
            Ok(_other) => Err("unexpected response: does it run another version?".to_owned()),
            Err(error) => Err(error.message),
        }
    }

    /// To another machine that was asked.
    pub(crate) async fn answer_checks(&self) -> PeerReply {
        let checks = self.own_checks().await;
        PeerReply::Checks { at: now(), checks }
    }

    /// What this machine finds on itself.
    async fn own_checks(&self) -> Vec<CheckView> {
        let checks = self.inner.executor.checks().await;
        let mut checks: Vec<_> = checks
            .into_iter()
            .map(|one| check(one.name, one.state, &one.found, &one.advice))
            .collect();
        checks.extend(self.package_index_failure().map(|why| {
            check(
                "package index",
                CheckState::Weak,
                &format!("{why}, so expect only packages that the cluster has cached"),
                "set PIP_INDEX_URL or https_proxy in the node's environment",
            )
        }));
        checks.push(self.gpu_check());
        checks.push(self.disk_check());
        checks
    }

    fn gpu_check(&self) -> CheckView {
        let telemetry = &self.inner.telemetry;
        let (machine, facts) = (telemetry.machine(), telemetry.facts());
        let count = machine.gpus.len();
        let said = machine.gpu_warnings.join("; ");
        if facts.driver.is_empty() && count == 0 {
            // A machine without the driver is a CPU node; one whose driver fails is not.
            let state = if said.starts_with("the NVIDIA driver") {
                CheckState::Weak
            } else {
                CheckState::Ok
            };
            return check("gpus", state, &said, "");
        }
        let found = format!(
            "{count} GPU{}, driver {}, CUDA {}",
            if count == 1 { "" } else { "s" },
            facts.driver,
            facts.cuda
        );
        match said.is_empty() {
            true => check("gpus", CheckState::Ok, &found, ""),
            false => check(
                "gpus",
                CheckState::Weak,
                &format!("{found}: {said}"),
                "`muster top` shows each of them",
            ),
        }
    }

    fn disk_check(&self) -> CheckView {
        let latest = self.inner.telemetry.latest();
        let report = latest.borrow();
        let found = format!("{} free", Bytes(report.disk_free_bytes));
        match report.refuses_work {
            false => check("disk room", CheckState::Ok, &found, ""),
            true => check(
                "disk room",
                CheckState::Missing,
                &format!("{found}, less than disk_reserve: it takes no experiments"),
                "free disk space, or move the data directory to another disk",
            ),
        }
    }
}

/// Adds the node's warnings about GPUs that its own check lacks: exclusions, desktops and outside processes.
fn add_withheld_gpus(checks: &mut [CheckView], node: &NodeView) {
    let Some(own) = checks.iter_mut().find(|check| check.name == "gpus") else {
        return;
    };
    for warning in node
        .warnings
        .iter()
        .filter(|warning| warning.starts_with("GPU"))
    {
        if own.found.contains(warning.as_str()) {
            continue;
        }
        own.found = format!("{}; {warning}", own.found);
        let is_expected = warning.contains("): excluded ") || warning.contains("): a desktop ");
        if !is_expected {
            "weak".clone_into(&mut own.state);
        }
    }
}

fn clock(told: Timestamp, here: Timestamp) -> CheckView {
    let off = told.0.abs_diff(here.0);
    let found = format!("{off} ms from the reference clock, including network delay");
    match off > CLOCK_TOLERANCE_MS {
        true => check(
            "clock",
            CheckState::Weak,
            &found,
            "enable time synchronization (timedatectl set-ntp true)",
        ),
        false => check("clock", CheckState::Ok, &found, ""),
    }
}

fn check(name: &str, state: CheckState, found: &str, advice: &str) -> CheckView {
    CheckView {
        name: name.to_owned(),
        state: match state {
            CheckState::Ok => "ok",
            CheckState::Weak => "weak",
            CheckState::Missing => "missing",
        }
        .to_owned(),
        found: found.to_owned(),
        advice: advice.to_owned(),
    }
}
