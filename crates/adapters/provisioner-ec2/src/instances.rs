//! Machines that were launched: listed, ended, and asked what they printed.

use std::time::Duration;

use aws_sdk_ec2::error::SdkError;
use aws_sdk_ec2::primitives::{DateTime, DateTimeFormat};
use aws_sdk_ec2::types::{Filter, InstanceLifecycleType, InstanceStateName};
use aws_smithy_types::base64;
use provisioner::{Failure, FailureKind, Instance, InstanceState};
use types::Timestamp;

use crate::cloud::Cloud;
use crate::failures::failure;

/// Marks what this program launched, with the client token.
pub(crate) const LAUNCH_TAG: &str = "muster-launch";
/// EC2 lists a new instance within seconds; after so long it is believed that there is none.
const LISTED_AFTER: Duration = Duration::from_secs(300);
/// Instances of one page, the most that EC2 gives.
const PAGE: i32 = 1_000;

impl Cloud {
    pub(crate) async fn list(&self) -> Result<Vec<Instance>, Failure> {
        let mut instances = Vec::new();
        let mut next = None;
        loop {
            let filter = Filter::builder().name("tag-key").values(LAUNCH_TAG).build();
            let page = self.client.describe_instances().filters(filter);
            let page = page.max_results(PAGE).set_next_token(next).send().await;
            let page = page.map_err(|e| failure(&e))?;
            let reservations = page.reservations().iter();
            let found = reservations.flat_map(|reservation| reservation.instances());
            instances.extend(found.filter_map(to_instance));
            next = page.next_token().map(str::to_owned);
            if next.is_none() {
                break;
            }
        }
        let mut new = self.new_instances();
        let is_listed = |instance: &Instance| instances.iter().any(|known| known.id == instance.id);
        new.retain(|(instance, since)| !is_listed(instance) && since.elapsed() < LISTED_AFTER);
        instances.extend(new.iter().map(|(instance, _)| instance.clone()));
        Ok(instances)
    }

    pub(crate) async fn terminate(&self, id: &str) -> Result<(), Failure> {
        let asked = self
            .client
            .terminate_instances()
            .instance_ids(id)
            .send()
            .await;
        let Err(error) = asked else {
            return Ok(());
        };
        let mut refused = failure(&error);
        let is_new = self.new_instances().iter().any(|(new, _)| new.id == id);
        if refused.kind == FailureKind::Unknown && is_new {
            refused.kind = FailureKind::Temporary;
        }
        Err(refused)
    }

    /// EC2 keeps the end of it. Older types and ended machines have only a copy that is some minutes late.
    pub(crate) async fn console(&self, id: &str) -> Result<String, Failure> {
        let question = self.client.get_console_output().instance_id(id);
        let output = match question.clone().latest(true).send().await {
            Err(SdkError::ServiceError(_)) => question.send().await,
            newest => newest,
        };
        let output = output.map_err(|e| failure(&e))?;
        let bytes = base64::decode(output.output().unwrap_or_default()).map_err(|_no_base64| {
            let message = "EC2 sent a console output that is no base64".to_owned();
            let kind = FailureKind::Temporary;
            Failure { kind, message }
        })?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// None: EC2 left out what makes an instance.
pub(crate) fn to_instance(described: &aws_sdk_ec2::types::Instance) -> Option<Instance> {
    let all = described.tags().iter();
    let pairs = all.filter_map(|tag| Some((tag.key()?.to_owned(), tag.value()?.to_owned())));
    let (own, tags): (Vec<_>, Vec<_>) = pairs.partition(|(key, _)| key == LAUNCH_TAG);
    let token = own.into_iter().next().map(|(_, token)| token);
    let addresses = [
        described.public_ip_address(),
        described.private_ip_address(),
    ];
    let placement = described.placement();
    let launched = described.launch_time().map_or(0, DateTime::secs);
    Some(Instance {
        id: described.instance_id()?.to_owned(),
        client_token: token.unwrap_or_default(),
        offer: described.instance_type()?.as_str().to_owned(),
        zone: placement
            .and_then(|placement| placement.availability_zone())
            .unwrap_or_default()
            .to_owned(),
        spot: described.instance_lifecycle() == Some(&InstanceLifecycleType::Spot),
        state: state(described.state().and_then(|state| state.name())),
        addresses: addresses.into_iter().flatten().map(str::to_owned).collect(),
        launched_at: Timestamp(u64::try_from(launched).unwrap_or_default() * 1_000),
        ended_at: described.state_transition_reason().and_then(moment_in),
        tags,
        ended_because: why_ended(described),
    })
}

/// When a machine stopped is told in words alone, and not always: `User initiated (2026-12-24 18:00:05 GMT)`.
fn moment_in(reason: &str) -> Option<Timestamp> {
    let mut words = reason.split_once('(')?.1.split(' ');
    let text = format!("{}T{}Z", words.next()?, words.next()?);
    let moment = DateTime::from_str(&text, DateTimeFormat::DateTime).ok()?; // other words
    Some(Timestamp(moment.secs().unsigned_abs() * 1_000))
}

fn state(name: Option<&InstanceStateName>) -> InstanceState {
    match name {
        Some(InstanceStateName::Pending) => InstanceState::Starting,
        // A stopped one still costs its disks.
        Some(
            InstanceStateName::ShuttingDown
            | InstanceStateName::Stopping
            | InstanceStateName::Stopped,
        ) => InstanceState::Stopping,
        Some(InstanceStateName::Terminated) => InstanceState::Ended,
        _ => InstanceState::Running,
    }
}

/// EC2's codes (`StateReason`) in words.
fn why_ended(described: &aws_sdk_ec2::types::Instance) -> String {
    let reason = described.state_reason();
    let code = reason.and_then(|reason| reason.code()).unwrap_or_default();
    let message = reason.and_then(|reason| reason.message());
    let message = message.unwrap_or_default();
    let known = match code {
        "" | "pending" => return String::new(),
        "Server.SpotInstanceTermination" | "Server.SpotInstanceShutdown" => {
            "the provider reclaimed it (spot)"
        }
        "Server.InsufficientInstanceCapacity" => "EC2 had no such machine free after all",
        "Client.InstanceInitiatedShutdown" => "it shut down at its deadline",
        "Client.UserInitiatedShutdown" => "it was terminated on request or by hand",
        "Client.VolumeLimitExceeded" => "the account has no room for its disk",
        _ => return format!("{code}: {message}"),
    };
    known.to_owned()
}
