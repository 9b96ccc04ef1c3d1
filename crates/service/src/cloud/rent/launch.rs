//! What a provider is sent to start a machine: the same bytes whoever leads, since a client token stands for one request.

use provisioner::Launch;
use state_machine::{ClusterState, Instance};
use types::{JoinTokenText, TokenId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

/// Use of the cluster's key for join secrets of rented machines.
const CONTEXT: &str = "muster 2026 join secret of a rented machine";
/// Tag with the cluster of a machine.
pub(super) const CLUSTER_TAG: &str = "muster-cluster";
/// Tag with the id of a machine.
const INSTANCE_TAG: &str = "muster-instance";

impl Handle {
    /// The token with which a rented machine joins; its secret is in no log.
    pub(super) fn instance_token(
        &self,
        ticket: &[u8; 16],
        token: &TokenId,
        addresses: Vec<String>,
    ) -> Result<JoinTokenText, ServiceError> {
        let missing = || {
            let message = "this node does not have the cluster key yet";
            ServiceError::new(ErrorKind::Unavailable, "no-key", message)
        };
        let state = self.consensus().state();
        let cluster = state.cluster().ok_or_else(missing)?;
        let key = self.cluster_key();
        let key = key.as_ref().ok_or_else(missing)?;
        let secret = key.derive_secret(CONTEXT, ticket);
        let mut half = [0; 16];
        half.copy_from_slice(&secret[..16]);
        Ok(JoinTokenText {
            cluster,
            token: token.clone(),
            secret: half,
            addresses,
        })
    }

    /// The request for a machine, made of what is written down about it.
    pub(super) fn launch_of(
        &self,
        state: &ClusterState,
        instance: &Instance,
    ) -> Result<Launch, ServiceError> {
        let id = instance.id.to_string();
        let addresses = instance.addresses.clone();
        let token = self.instance_token(&instance.ticket, &instance.token, addresses)?;
        let offer = &instance.offer;
        let own = [("cloud", offer.provider.as_str()), ("instance", &id)];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let labels = own.into_iter().chain(offer.labels());
        let labels: Vec<_> = labels
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let labels = serde_json::to_string(&labels).map_err(|error| {
            ServiceError::new(ErrorKind::Internal, "unwritable", error.to_string())
        })?;
        let variables = [
            ("MUSTER_JOIN", token.to_string()),
            ("MUSTER_NAME", id.clone()),
            ("MUSTER_LABELS", labels),
            // It comes and goes: it holds no vote, and no copies for others.
            ("MUSTER_MAY_VOTE", "false".to_owned()),
            ("MUSTER_KEEPS_BLOBS", "false".to_owned()),
        ];
        let cluster = state
            .cluster()
            .map_or_else(String::new, |id| id.to_string());
        let tags = [(CLUSTER_TAG, cluster), (INSTANCE_TAG, id.clone())];
        let owned = |(name, value): (&str, String)| (name.to_owned(), value);
        Ok(Launch {
            client_token: state.client_token(instance.id),
            offer: offer.name.clone(),
            zone: offer.zone.clone(),
            spot: offer.spot,
            arguments: vec!["up".to_owned()],
            variables: variables.into_iter().map(owned).collect(),
            tags: tags.into_iter().map(owned).collect(),
            end_after_ms: instance.end_after_ms,
        })
    }
}
