//! Providers of machines: programs beside some members, asked through them by whoever leads.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use membership::Health;
use provisioner::{Call, Order, Provider, Reply};
use types::NodeId;

use crate::handle::{Handle, lock, view_now};
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Time for a provider that another member asks: its own deadline and the way there.
const CALL_DEADLINE: Duration = Duration::from_secs(100);

/// The providers of this node by their names.
pub type Providers = BTreeMap<String, Provider>;

impl Handle {
    /// The providers of this node.
    #[must_use]
    pub fn own_providers(&self) -> Providers {
        lock(&self.inner.cloud.providers).clone()
    }

    /// Replaces them.
    pub fn set_own_providers(&self, providers: Providers) {
        *lock(&self.inner.cloud.providers) = providers;
        self.inner.cloud.provider_answered.notify_one();
    }

    /// Names of all providers that some member has, each with a member that is there, this node first.
    #[must_use]
    pub fn provider_hosts(&self) -> BTreeMap<String, Option<NodeId>> {
        let (view, now) = (self.view(), view_now());
        let own = self.own_providers().into_keys();
        let mut hosts: BTreeMap<_, _> = own
            .map(|name| (name, Some(self.node_id().clone())))
            .collect();
        for (node, facts) in self.member_facts() {
            let is_there = view.health(&node, now) == Health::Live;
            for name in facts.providers {
                let host = hosts.entry(name).or_default();
                if host.is_none() && is_there {
                    *host = Some(node.clone());
                }
            }
        }
        hosts
    }

    /// Why nobody can ask a provider now, and what helps; none: a member that is there has it.
    pub(crate) fn lost_provider(&self, provider: &str) -> Option<String> {
        let hosts = self.provider_hosts();
        if hosts.get(provider).is_some_and(Option::is_some) {
            return None;
        }
        let facts = self.member_facts().into_values();
        let having = facts.filter(|facts| facts.providers.iter().any(|one| one == provider));
        let names: Vec<_> = having.map(|facts| facts.name).collect();
        Some(lost(provider, &names))
    }

    /// Asks a provider, here or at a member that has it.
    ///
    /// # Errors
    /// No member that is there has it, or it refused; the message is the provider's own.
    pub(crate) async fn ask_provider(
        &self,
        provider: &str,
        order: Option<Order>,
        call: Call,
    ) -> Result<Reply, ProviderError> {
        if let Some(own) = self.own_providers().remove(provider) {
            return own.ask(order, call).await.map_err(ProviderError::from);
        }
        let hosts = self.provider_hosts();
        let Some(host) = hosts.get(provider).cloned().flatten() else {
            return Err(ProviderError::Unreachable(format!(
                "no live node has the provider {provider}"
            )));
        };
        let question = serde_json::to_vec(&(order, &call))
            .map_err(|error| ProviderError::unreadable(&error))?;
        let message = PeerMessage::Provider {
            provider: provider.to_owned(),
            question: question.into(),
        };
        let answer = self.ask(&host, &message, CALL_DEADLINE).await;
        match answer.map_err(|error| ProviderError::Unreachable(error.to_string()))? {
            PeerReply::Provider(answer) => {
                let answer: Result<Reply, ProviderError> = serde_json::from_slice(&answer)
                    .map_err(|error| ProviderError::unreadable(&error))?;
                answer
            }
            other => Err(ProviderError::Unreachable(format!(
                "{host} answered {other:?}"
            ))),
        }
    }

    /// A provider of this node, asked by the leader: others are told nothing.
    pub(crate) async fn answer_provider(
        &self,
        from: &NodeId,
        provider: &str,
        question: &[u8],
    ) -> Bytes {
        let answer = self.answer_question(from, provider, question).await;
        serde_json::to_vec(&answer)
            .expect("answers of providers have text keys only")
            .into()
    }

    async fn answer_question(
        &self,
        from: &NodeId,
        provider: &str,
        question: &[u8],
    ) -> Result<Reply, ProviderError> {
        if !self.could_lead(from) {
            let message = format!("{from} cannot become leader, so it may not call providers");
            return Err(ProviderError::Unreachable(message));
        }
        let Some(own) = self.own_providers().remove(provider) else {
            let message = format!("this node has no provider {provider} any more");
            return Err(ProviderError::Unreachable(message));
        };
        let (order, call): (Option<Order>, Call) =
            serde_json::from_slice(question).map_err(|error| ProviderError::unreadable(&error))?;
        own.ask(order, call).await.map_err(ProviderError::from)
    }
}

/// A provider is out of reach since these members, which have it, are not there.
fn lost(provider: &str, missing: &[String]) -> String {
    if missing.is_empty() {
        return format!("no member has the provider {provider}: name it in the settings of one");
    }
    format!(
        "no live node can call the provider {provider} (missing: {}): start muster there, or name the provider in the settings of another member",
        missing.join(", ")
    )
}

/// Why a provider did not do it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
pub(crate) enum ProviderError {
    /// It said so.
    #[error("{0}")]
    Refused(provisioner::Failure),
    /// It was not reached, or did not answer: what was asked may have been done.
    #[error("{0}")]
    Unreachable(String),
}

impl ProviderError {
    fn unreadable(error: &serde_json::Error) -> Self {
        Self::Unreachable(format!("what was sent cannot be read: {error}"))
    }
}

impl From<provisioner::Error> for ProviderError {
    fn from(error: provisioner::Error) -> Self {
        match error {
            provisioner::Error::Refused(failure) => Self::Refused(failure),
            other => Self::Unreachable(other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_misses_a_provider_learns_which_member_lacks_and_what_to_do() {
        let told = lost("cloud", &["ada".to_owned(), "bob".to_owned()]);
        assert!(told.contains("missing: ada, bob"), "{told}");
        assert!(told.contains("start muster there"), "{told}");
        let told = lost("cloud", &[]);
        assert!(
            told.starts_with("no member has the provider cloud"),
            "{told}"
        );
    }
}
