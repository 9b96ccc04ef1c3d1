//! Secrets as the cluster keeps them: sealed, by whose they are and what they are called.

use ledger::{Message, messages};
use serde::{Deserialize, Serialize};
use types::{ExperimentId, ExperimentSpec, SealedSecret, Timestamp};

use crate::records::Experiment;
use crate::state::{ClusterState, Context};

/// Where a secret is kept. What others keep under the same name is another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SecretPlace {
    /// The user whose own it is; none: all members may use it.
    pub user: Option<String>,
    /// Its name.
    pub name: String,
}

/// A secret. What is in it is known to who has the cluster's private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// Its value, sealed.
    pub value: SealedSecret,
    /// The user who set it first: of a shared one, only they and admins change it.
    pub owner: String,
    /// Who set its value, as user@node.
    pub set_by: String,
    /// When.
    pub set_at: Timestamp,
    /// The last attempt that was placed with it.
    pub used: Option<SecretUsed>,
}

/// When a secret was used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretUsed {
    /// Whose experiment, as user@node.
    pub by: String,
    /// Which.
    pub experiment: ExperimentId,
    /// When it was placed.
    pub at: Timestamp,
}

impl ClusterState {
    /// All secrets, by place.
    pub fn secrets(&self) -> impl Iterator<Item = (&SecretPlace, &Secret)> {
        self.secrets.iter()
    }

    /// What a name means to a user: an own secret, else a shared one.
    #[must_use]
    pub fn secret_for(&self, user: &str, name: &str) -> Option<(SecretPlace, &Secret)> {
        let places = [Some(user.to_owned()), None].map(|user| SecretPlace {
            user,
            name: name.to_owned(),
        });
        let mut places = places.into_iter();
        places.find_map(|place| self.secrets.get(&place).map(|secret| (place, secret)))
    }

    /// Whether a secret was sealed with the key that this cluster has: after a restore as a new cluster none was.
    #[must_use]
    pub fn can_open(&self, secret: &Secret) -> bool {
        self.cluster == Some(secret.value.key)
    }

    /// Why a user cannot run this with its secrets: there is no such, or nobody can open it.
    #[must_use]
    pub fn missing_secret(&self, user: &str, spec: &ExperimentSpec) -> Option<String> {
        self.missing_secret_reason(user, spec).map(|why| why.text())
    }

    pub(crate) fn missing_secret_reason(
        &self,
        user: &str,
        spec: &ExperimentSpec,
    ) -> Option<Message> {
        let names = spec.sandbox.secrets.iter().map(|used| &used.name);
        let mut missing = names.filter_map(|name| match self.secret_for(user, name) {
            None => Some(messages::secret_missing(&name, &user)),
            Some((_, secret)) if !self.can_open(secret) => {
                Some(messages::secret_needs_reset(&name))
            }
            Some(_) => None,
        });
        missing.next()
    }

    pub(crate) fn note_secret_uses(&mut self, context: &Context<'_>, experiment: &Experiment) {
        for used in &experiment.spec.sandbox.secrets {
            let found = self.secret_for(&experiment.author.user, &used.name);
            let Some((place, _)) = found else { continue };
            if let Some(secret) = self.secrets.get_mut(&place) {
                secret.used = Some(SecretUsed {
                    by: experiment.author.to_string(),
                    experiment: experiment.id,
                    at: context.now,
                });
            }
        }
    }
}
