//! Machines that the cluster rents: what is known of each, and what a provider has to offer.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use types::{
    DurationMs, ExperimentId, InstanceId, MachineOffer, NodeId, ScalePolicy, Timestamp, TokenId,
};

use crate::offers::OfferMemory;
use crate::price_history::PriceHistory;
use crate::queue::Word;
use crate::records::NodeRecord;
use crate::state::ClusterState;

/// Rented machines that are remembered after they are gone: about half a MiB.
pub(crate) const INSTANCES_KEPT: usize = 1_024;

/// Digits of the cluster's id that begin its client tokens: 48 bits, and short enough for every cloud.
const CLUSTER_DIGITS: usize = 12;

/// How far a rented machine is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum InstancePhase {
    /// Wanted; the provider may not know yet.
    Requested,
    /// The provider has promised it.
    Launching,
    /// It runs, and has not joined.
    Booted,
    /// It is a member.
    Joined,
    /// It takes nothing new, and ends when it is empty.
    Draining,
    /// Its end was asked for.
    Terminating,
    /// The provider says that it is no more.
    Gone,
}

/// A machine that the cluster asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// Which.
    pub id: InstanceId,
    /// What was asked for.
    pub offer: MachineOffer,
    /// Why it was started, with the arithmetic.
    pub reason: String,
    /// For whom.
    pub serves: Vec<ExperimentId>,
    /// From which its join secret is derived, with the cluster's key.
    pub ticket: [u8; 16],
    /// The join token that it comes with.
    pub token: TokenId,
    /// Where it finds members: part of the request, which is the same whoever leads when it is sent again.
    pub addresses: Vec<String>,
    /// When it was asked for: from then on it is paid.
    pub requested_at: Timestamp,
    /// When it was first known to exist: it was launched no later.
    pub promised_at: Option<Timestamp>,
    /// What it has cost an hour; its offer has the price of now.
    pub prices: PriceHistory,
    /// It ends itself when it has heard of no cluster for so long.
    pub end_after_ms: DurationMs,
    /// When it has ended, or will have by itself without another sign of life. It is not billed beyond that.
    pub ends_by: Timestamp,
    /// When that was last put off: it has not ended before.
    pub alive_at: Timestamp,
    /// Since when its member does not answer.
    pub silent_since: Option<Timestamp>,
    /// The provider's name of it, once known.
    pub provider_id: Option<String>,
    /// The member that it became.
    pub node: Option<NodeId>,
    /// Name of that member, for people.
    pub node_name: String,
    /// When it joined.
    pub joined_at: Option<Timestamp>,
    /// How far it is.
    pub phase: InstancePhase,
    /// Since when.
    pub since: Timestamp,
    /// Why it is there, for people.
    pub why: String,
    /// Calls to the provider about it that failed since the phase began.
    pub failures: u32,
    /// What the provider said to the last of them; empty if there was none.
    pub failure: String,
    /// The provider is not asked about it again before then, whoever leads.
    pub retry_at: Timestamp,
    /// What it printed while it booted, if it never joined.
    pub console: String,
}

impl Instance {
    /// It is not gone, so it may cost.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.phase != InstancePhase::Gone
    }

    /// It exists, or has existed: its provider has named it, or it became a member. Of others nobody knows that.
    #[must_use]
    pub fn is_promised(&self) -> bool {
        self.promised_at.is_some()
    }

    /// The member was there before it was asked for: one that slept, and stays a member when it is not needed.
    #[must_use]
    pub fn is_of_the_house(&self, node: &NodeRecord) -> bool {
        node.admitted_at < self.requested_at
    }

    /// It is asked for and no member yet.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.phase < InstancePhase::Joined
    }

    /// It takes work, or will.
    #[must_use]
    pub fn is_coming_or_there(&self) -> bool {
        self.phase <= InstancePhase::Joined
    }

    /// What is paid for it up to `now`, in millionths of a dollar.
    #[must_use]
    pub fn cost(&self, now: Timestamp) -> u64 {
        let until = self.paid_until(self.ends_by.min(now));
        self.prices.cost(self.requested_at, until)
    }

    /// Until when it is paid if it ends then.
    pub(crate) fn paid_until(&self, end: Timestamp) -> Timestamp {
        end.max(self.requested_at + self.offer.minimum_billed_ms)
    }
}

/// What a provider has to offer, as it last said.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderOffers {
    /// When it said so.
    pub at: Timestamp,
    /// The offers.
    pub offers: Vec<MachineOffer>,
}

/// A kind of machine, whatever it costs now.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OfferKey {
    /// Name of the provider.
    pub provider: String,
    /// The provider's name of the kind.
    pub name: String,
    /// Failure domain.
    pub zone: String,
    /// The provider may take it back.
    pub spot: bool,
}

impl OfferKey {
    /// Stands for all machines of a provider.
    pub(crate) fn any_of(provider: &str) -> Self {
        Self {
            provider: provider.to_owned(),
            name: String::new(),
            zone: String::new(),
            spot: false,
        }
    }

    /// It stands for all machines of its provider.
    #[must_use]
    pub fn is_any(&self) -> bool {
        self.name.is_empty()
    }
}

impl From<&MachineOffer> for OfferKey {
    fn from(offer: &MachineOffer) -> Self {
        Self {
            provider: offer.provider.clone(),
            name: offer.name.clone(),
            zone: offer.zone.clone(),
            spot: offer.spot,
        }
    }
}

impl ClusterState {
    /// All rented machines that are remembered, oldest first.
    pub fn instances(&self) -> impl DoubleEndedIterator<Item = &Instance> {
        self.instances.values()
    }

    /// A rented machine.
    #[must_use]
    pub fn instance(&self, id: InstanceId) -> Option<&Instance> {
        self.instances.get(&id)
    }

    /// What a machine is launched with, so that a repeat starts none: unique among all clusters of one cloud account.
    #[must_use]
    pub fn client_token(&self, id: InstanceId) -> String {
        let cluster = self.cluster().unwrap_or_default().to_string();
        format!("{}-{id}", &cluster[..CLUSTER_DIGITS])
    }

    /// The rented machine that a member is.
    #[must_use]
    pub fn instance_of(&self, node: &NodeId) -> Option<&Instance> {
        let mut live = self.instances.values().filter(|one| one.is_live());
        live.find(|one| one.node.as_ref() == Some(node))
    }

    /// The member that a machine is, unless that is one of the house, which stays when the machine is given back.
    #[must_use]
    pub fn rented_member(&self, instance: &Instance) -> Option<&NodeRecord> {
        let member = self.nodes.get(instance.node.as_ref()?);
        member.filter(|member| !instance.is_of_the_house(member))
    }

    /// Since when a member runs nothing; none: it runs something, or is no member.
    #[must_use]
    pub fn empty_since(&self, node: &NodeId) -> Option<Timestamp> {
        let record = self.nodes.get(node)?;
        let is_empty = !self.bookings.contains_key(node);
        let since = self.emptied.get(node).copied();
        is_empty.then(|| since.unwrap_or(record.admitted_at))
    }

    /// What may be rented.
    #[must_use]
    pub fn scale_policy(&self) -> &ScalePolicy {
        &self.scale_policy
    }

    /// Who wants no machines to be rented for now.
    #[must_use]
    pub fn scale_paused(&self) -> Option<&Word> {
        self.scale_paused.as_ref()
    }

    /// What each provider has said last.
    #[must_use]
    pub fn provider_offers(&self) -> &OrdMap<String, ProviderOffers> {
        &self.provider_offers
    }

    /// What is known of each kind of machine.
    #[must_use]
    pub fn offer_memories(&self) -> &OrdMap<OfferKey, OfferMemory> {
        &self.offer_memories
    }

    /// Stores a changed one; of those that are gone only the newest stay.
    pub(crate) fn put_instance(&mut self, instance: Instance) {
        self.instances.insert(instance.id, instance);
        if self.instances.len() > INSTANCES_KEPT {
            let mut gone = self.instances.values().filter(|one| !one.is_live());
            if let Some(oldest) = gone.next().map(|one| one.id) {
                self.instances.remove(&oldest);
            }
        }
    }
}
