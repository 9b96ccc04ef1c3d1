//! Each rented machine a step further, as [`Reconciler`](autoscaler::Reconciler) decides.

use std::net::SocketAddr;
use std::time::Duration;

use autoscaler::{ListedMachine, Sight, Step};
use membership::Health;
use provisioner::{Call, FailureKind, Reply};
use state_machine::{
    Blame, ClusterState, Command, EvictedAttempts, Instance, InstanceNews, InstancePhase,
    RemoveNode,
};
use tokio::time::Instant;
use types::DurationMs;

use super::Renting;
use super::listing::order;
use crate::cloud::providers::ProviderError;
use crate::cluster::removal::evict;
use crate::error::ServiceError;
use crate::handle::{Handle, lock, view_now};

/// The first pause before a provider is asked again about a machine; it doubles up to the longest.
const FIRST_PAUSE: DurationMs = DurationMs::from_secs(1);
/// The longest.
const LONGEST_PAUSE: DurationMs = DurationMs::from_secs(60);
/// How often a machine that starts is called.
const DIAL_EVERY: Duration = Duration::from_secs(3);
/// Where nodes listen for each other, if nothing else is said.
const PEER_PORT: u16 = 7718;

impl Handle {
    /// Writes down what new machines teach about others of their kind, before any is started.
    pub(super) async fn learn_of_machines(&self, renting: &Renting, state: &ClusterState) {
        let times = (self.cluster_time(), view_now());
        for (instance, news) in autoscaler::lessons(state, &self.view(), times) {
            if let Err(error) = self.tell_of(renting, instance, news).await {
                tracing::debug!(%instance, %error, "what a machine has is not noted");
            }
        }
    }

    /// Takes every machine that is not gone a step further.
    pub(super) async fn advance_machines(&self, renting: &mut Renting, state: &ClusterState) {
        let lists = lock(&renting.lists).clone();
        let (view, voters) = (self.view(), self.consensus().voters());
        for instance in state.instances().filter(|one| one.is_live()) {
            let provider = &instance.offer.provider;
            let listing = lists.get(provider);
            let node = instance.node.as_ref();
            let sight = Sight {
                listing,
                is_heard: node.is_some_and(|node| view.health(node, view_now()) == Health::Live),
                is_voter: node.is_some_and(|node| voters.contains(node)),
            };
            let step =
                renting
                    .reconciler
                    .step(state, instance, sight, self.clocks(), &self.patience());
            if matches!(
                instance.phase,
                InstancePhase::Launching | InstancePhase::Booted
            ) && let Some(entry) = listing.and_then(|listing| listing.entry(state, instance))
            {
                self.dial_machine(renting, instance, entry);
            }
            let Some(step) = step else { continue };
            if let Err(error) = self.take_step(renting, state, instance, step).await {
                let instance_id = instance.id;
                tracing::debug!(%instance_id, %error, "machine not taken further");
            }
        }
    }

    async fn take_step(
        &self,
        renting: &Renting,
        state: &ClusterState,
        instance: &Instance,
        step: Step,
    ) -> Result<(), ServiceError> {
        let news = match step {
            Step::Launch => {
                self.launch(renting, state, instance);
                return Ok(());
            }
            Step::Terminate { provider_id } => {
                self.terminate(renting, state, instance, provider_id);
                return Ok(());
            }
            Step::Note(news) => news,
            Step::GiveUp { reason } => {
                let (handle, machine) = (self.clone(), instance.clone());
                self.ask_aside(renting, instance, async move {
                    let console = handle.console_of(&machine).await;
                    Some(InstanceNews::Terminate { reason, console })
                });
                return Ok(());
            }
            Step::Expel { node, reason } => {
                let expel = evict(&node, reason, EvictedAttempts::WhenLeasesEnd);
                return self.propose_in_term(expel, renting.term).await.map(drop);
            }
            Step::Evict { node, reason, then } => {
                self.evict_dead(&node, reason).await?;
                then
            }
            Step::Remove { node, reason, then } => {
                let remove = Command::RemoveNode(RemoveNode { node, reason });
                self.propose_in_term(remove, renting.term).await?;
                then
            }
        };
        self.tell_of(renting, instance.id, news).await
    }

    /// Calls a machine that starts at the addresses that its provider names: where this cluster is behind a router that
    /// translates addresses, the machine cannot call, and asks to join over this connection.
    fn dial_machine(&self, renting: &mut Renting, instance: &Instance, entry: &ListedMachine) {
        let last = renting.dialled.get(&instance.id);
        if last.is_some_and(|last| last.elapsed() < DIAL_EVERY) {
            return;
        }
        renting.dialled.insert(instance.id, Instant::now());
        for address in entry.addresses.iter().filter_map(|text| peer_address(text)) {
            let handle = self.clone();
            tokio::spawn(async move { handle.network().dial_stranger(&address).await });
        }
    }

    /// What a machine printed that never became a member. Never empty: by this it is told from one that a person ended while
    /// it booted.
    async fn console_of(&self, instance: &Instance) -> String {
        let Some(id) = &instance.provider_id else {
            return "its provider never confirmed the launch".to_owned();
        };
        let call = Call::Console {
            instance: id.clone(),
        };
        let answer = self.ask_provider(&instance.offer.provider, None, call);
        match answer.await {
            Ok(Reply::Console(text)) if !text.trim().is_empty() => text,
            Ok(_) => "it has printed nothing".to_owned(),
            Err(error) => format!("its console could not be read: {error}"),
        }
    }

    fn launch(&self, renting: &Renting, state: &ClusterState, instance: &Instance) {
        let call = match self.launch_of(state, instance) {
            Ok(launch) => Call::Launch(launch),
            Err(error) => {
                tracing::warn!(instance_id = %instance.id, %error, "instance cannot be launched yet");
                return;
            }
        };
        let (handle, order) = (self.clone(), Some(order(state)));
        let (provider, failures) = (instance.offer.provider.clone(), instance.failures);
        self.ask_aside(renting, instance, async move {
            Some(match handle.ask_provider(&provider, order, call).await {
                Ok(Reply::Launched(one)) => InstanceNews::Launched {
                    provider_id: one.id,
                },
                Ok(other) => handle.call_failed(format!("{provider} answered {other:?}"), failures),
                Err(error) => match blame(&error) {
                    Some(blame) => InstanceNews::Gone {
                        reason: error.to_string(),
                        blame,
                    },
                    None => handle.call_failed(error.to_string(), failures),
                },
            })
        });
    }

    fn terminate(&self, renting: &Renting, state: &ClusterState, instance: &Instance, id: String) {
        let (handle, order) = (self.clone(), Some(order(state)));
        let (provider, failures) = (instance.offer.provider.clone(), instance.failures);
        self.ask_aside(renting, instance, async move {
            let call = Call::Terminate { instance: id };
            let error = handle.ask_provider(&provider, order, call).await.err()?;
            Some(handle.call_failed(
                format!("{provider} did not terminate it: {error}"),
                failures,
            ))
        });
    }

    /// One more call has failed after so many. The pauses grow, and differ so that not all come back at once.
    fn call_failed(&self, message: String, failures: u32) -> InstanceNews {
        let most = (FIRST_PAUSE.0 << failures.min(6)).min(LONGEST_PAUSE.0);
        let retry_at = self.cluster_time() + DurationMs(rand::random_range(most / 2..=most));
        InstanceNews::CallFailed { message, retry_at }
    }

    /// Asks about a machine and writes down what is new, beside everything else: a provider may take minutes. Not while the
    /// same is being asked.
    fn ask_aside(
        &self,
        renting: &Renting,
        instance: &Instance,
        question: impl Future<Output = Option<InstanceNews>> + Send + 'static,
    ) {
        let (id, phase) = (instance.id, instance.phase);
        let Some(asking) = renting.busy.begin(format!("machine {id} {phase:?}")) else {
            return;
        };
        let (handle, renting) = (self.clone(), renting.term_only());
        tokio::spawn(async move {
            let pause = match question.await {
                Some(news) => {
                    if let Err(error) = handle.tell_of(&renting, id, news).await {
                        tracing::debug!(%error, "answer of a provider not noted");
                    }
                    // A look that is under way has the state of before.
                    Duration::from(FIRST_PAUSE) / 2
                }
                // Its next list shows whether it was done.
                None => handle.inner.config.rent.list_every,
            };
            tokio::time::sleep(pause).await;
            drop(asking);
            handle.inner.cloud.provider_answered.notify_one();
        });
    }
}

impl Renting {
    /// For answers that come later: they count in the term of the question only.
    fn term_only(&self) -> Self {
        Self {
            term: self.term,
            ..Self::default()
        }
    }
}

/// What is at fault if a launch was refused, which ends the intent; none: the provider may have got it, and is asked again.
fn blame(error: &ProviderError) -> Option<Blame> {
    let ProviderError::Refused(failure) = error else {
        return None;
    };
    match failure.kind {
        FailureKind::NoCapacity | FailureKind::Invalid | FailureKind::Unknown => Some(Blame::Kind),
        FailureKind::OverQuota | FailureKind::Unauthorized => Some(Blame::Account),
        FailureKind::Temporary => None,
    }
}

/// `IP` or `IP:PORT` as peers dial it; none for this machine itself, on which any node may listen there.
fn peer_address(text: &str) -> Option<String> {
    let address: SocketAddr = match text.parse() {
        Ok(address) => address,
        Err(_no_port) => SocketAddr::new(text.parse().ok()?, PEER_PORT), // a name: no address
    };
    let kind = if address.is_ipv4() { "ip4" } else { "ip6" };
    let is_own = address.ip().is_loopback() && !text.contains(':');
    (!is_own).then(|| format!("/{kind}/{}/tcp/{}", address.ip(), address.port()))
}
