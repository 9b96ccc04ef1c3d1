//! Secrets: set and removed. Only sealed values come here, and the ledger has none at all.

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{Role, SealedSecret, SecretValue, check_secret_name};

use crate::outcome::{Outcome, RefusalCode};
use crate::secret::{Secret, SecretPlace};
use crate::state::{ClusterState, Context};

/// Most secrets of one user: tokens of a dozen services for each of a dozen projects.
const MAX_SECRETS_OF_USER: usize = 128;
/// Most bytes of all: each snapshot carries them.
const MAX_ALL_BYTES: usize = 8 << 20;
/// What sealing may add to a value.
const MAX_SEAL_BYTES: usize = 256;

/// Keeps a secret, or gives it another value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSecret {
    /// Its name.
    pub name: String,
    /// All members may use it; else its author alone.
    pub shared: bool,
    /// Its value.
    pub value: SealedSecret,
}

fn place(context: &Context<'_>, name: &str, shared: bool) -> SecretPlace {
    SecretPlace {
        user: (!shared).then(|| context.author.user.clone()),
        name: name.to_owned(),
    }
}

/// For the ledger, which everybody reads: a user's own ones are not told by name.
fn described(name: &str, shared: bool) -> Message {
    match shared {
        true => messages::shared_secret(&name),
        false => messages::private_secret(),
    }
}

/// Why the author may not change this one, if so.
fn foreign(context: &Context<'_>, name: &str, secret: &Secret) -> Option<Outcome> {
    let author = context.author;
    if author.role == Role::Admin || author.user == secret.owner {
        return None;
    }
    let message = messages::not_owner_of_secret(&name, &secret.owner);
    Some(Outcome::refused(RefusalCode::NotAllowed, message))
}

impl SetSecret {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let invalid = |message| Outcome::refused(RefusalCode::Invalid, message);
        if let Err(error) = check_secret_name(&self.name) {
            return invalid(Message::verbatim(error));
        }
        if self.value.sealed.len() > SecretValue::MAX_BYTES + MAX_SEAL_BYTES {
            return invalid(messages::secret_too_long(&self.name));
        }
        if state.cluster != Some(self.value.key) {
            return invalid(messages::secret_of_other_cluster(&self.name));
        }
        let place = place(context, &self.name, self.shared);
        let known = state.secrets.get(&place).cloned();
        if let Some(refused) = known
            .as_ref()
            .and_then(|secret| foreign(context, &self.name, secret))
        {
            return refused;
        }
        if let Some(why) = full(state, context, &place, self.value.sealed.len()) {
            return invalid(why);
        }
        let (owner, used) = match known {
            Some(known) => (known.owner, known.used),
            None => (context.author.user.clone(), None),
        };
        let secret = Secret {
            value: self.value.clone(),
            owner,
            set_by: context.author.to_string(),
            set_at: context.now,
            used,
        };
        state.secrets.insert(place, secret);
        let detail = described(&self.name, self.shared);
        state.record(context, Action::SecretSet, None, detail);
        Outcome::Done
    }
}

/// Why there is no room for one more, if so.
fn full(
    state: &ClusterState,
    context: &Context<'_>,
    place: &SecretPlace,
    bytes: usize,
) -> Option<Message> {
    let others = || state.secrets().filter(|(other, _)| *other != place);
    let is_own = |secret: &Secret| secret.owner == context.author.user;
    if others().filter(|(_, secret)| is_own(secret)).count() >= MAX_SECRETS_OF_USER {
        return Some(messages::too_many_secrets(
            &context.author.user,
            &MAX_SECRETS_OF_USER,
        ));
    }
    let held: usize = others().map(|(_, secret)| secret.value.sealed.len()).sum();
    (held + bytes > MAX_ALL_BYTES).then(|| messages::secret_store_full(&(MAX_ALL_BYTES >> 20)))
}

/// Forgets a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveSecret {
    /// Its name.
    pub name: String,
    /// The one that all members may use; else the author's own.
    pub shared: bool,
}

impl RemoveSecret {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let name = &self.name;
        let place = place(context, name, self.shared);
        let Some(secret) = state.secrets.get(&place) else {
            let other = SecretPlace {
                user: None,
                name: name.clone(),
            };
            let message = match (self.shared, state.secrets.contains_key(&other)) {
                (true, _) => messages::unknown_shared_secret(&name),
                (false, true) => messages::secret_is_shared(&name),
                (false, false) => messages::unknown_private_secret(&context.author.user, &name),
            };
            return Outcome::refused(RefusalCode::UnknownSecret, message);
        };
        if let Some(refused) = foreign(context, name, secret) {
            return refused;
        }
        state.secrets.remove(&place);
        let detail = described(name, self.shared);
        state.record(context, Action::SecretRemoved, None, detail);
        Outcome::Done
    }
}

/// Forgets what a user who is gone kept for themselves: another one of that name must not get it. How many there were.
pub(super) fn forget_secrets_of(state: &mut ClusterState, user: &str) -> usize {
    let is_theirs = |place: &SecretPlace| place.user.as_deref() == Some(user);
    let places = state.secrets.keys().filter(|place| is_theirs(place));
    let places: Vec<_> = places.cloned().collect();
    for place in &places {
        state.secrets.remove(place);
    }
    places.len()
}
