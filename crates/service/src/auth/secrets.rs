//! Secrets by name: set, listed, removed, and handed to the node that runs an attempt with them.

use std::time::Duration;

use api::{Answer, SecretRequest, SecretView, SetSecretRequest};
use state_machine::{ClusterState, Command, RemoveSecret, Secret, SecretPlace, SetSecret};
use tokio::time::Instant;
use types::{
    AttemptToken, Author, ExperimentSpec, GivenSecret, NodeId, RequestId, SealedSecret, SecretUse,
    SecretValue, WantedAttempt, check_secret_name, check_secret_uses, codec,
};

use crate::error::{ErrorKind, SECRET_MISSING, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::arguments::SecretAsk;
use crate::rpc::call::{FORWARD_DEADLINE, ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{PeerMessage, PeerReply};
use crate::views::experiment::with_names;

/// Time for the leader to make sure that it leads.
const READ_PATIENCE: Duration = Duration::from_secs(2);

impl Handle {
    /// The secrets that the caller may use, without their values.
    ///
    /// # Errors
    /// No majority answers.
    pub async fn secrets(
        &self,
        caller: &Caller,
        read: ReadOptions,
    ) -> Result<Answer<Vec<SecretView>>, ServiceError> {
        self.ask_secrets(caller, SecretAsk::List(read), None).await
    }

    /// Keeps a secret, or gives it another value. What the caller may use from then on.
    ///
    /// # Errors
    /// The name is none, it is another user's, or no majority answers.
    pub async fn set_secret(
        &self,
        caller: &Caller,
        (name, request): (&str, SetSecretRequest),
        key: Option<&str>,
    ) -> Result<Answer<Vec<SecretView>>, ServiceError> {
        check_secret_name(name).map_err(|error| invalid(&error.to_string()))?;
        let key = key.map(|key| format!("set secret {name} {key}"));
        let ask = SecretAsk::Set {
            name: name.to_owned(),
            request,
            salt: rand::random(),
        };
        self.ask_secrets(caller, ask, key.as_deref()).await
    }

    /// Forgets a secret.
    ///
    /// # Errors
    /// There is no such secret, it is another user's, or no majority answers.
    pub async fn remove_secret(
        &self,
        caller: &Caller,
        (name, shared): (&str, bool),
        key: Option<&str>,
    ) -> Result<Answer<Vec<SecretView>>, ServiceError> {
        let key = key.map(|key| format!("remove secret {name} {key}"));
        let name = name.to_owned();
        let ask = SecretAsk::Remove { name, shared };
        self.ask_secrets(caller, ask, key.as_deref()).await
    }

    async fn ask_secrets(
        &self,
        caller: &Caller,
        ask: SecretAsk,
        key: Option<&str>,
    ) -> Result<Answer<Vec<SecretView>>, ServiceError> {
        match self.call(caller, Request::Secret(ask), key).await? {
            Reply::Secrets(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_secret(
        &self,
        author: &Author,
        request_id: RequestId,
        ask: SecretAsk,
    ) -> Result<Answer<Vec<SecretView>>, ServiceError> {
        let (command, read) = match ask {
            SecretAsk::List(read) => (None, read),
            SecretAsk::Set { name, request, .. } => {
                let shared = request.shared;
                let place = SecretPlace {
                    user: (!shared).then(|| author.user.clone()),
                    name: name.clone(),
                };
                let value = self.seal(&place, &request.value)?;
                let set = SetSecret {
                    name,
                    shared,
                    value,
                };
                (Some(Command::SetSecret(set)), ReadOptions::default())
            }
            SecretAsk::Remove { name, shared } => {
                let remove = RemoveSecret { name, shared };
                (Some(Command::RemoveSecret(remove)), ReadOptions::default())
            }
        };
        let age_ms = self.change_or_freshen((author, request_id), command, read);
        let age_ms = age_ms.await?;
        let state = self.inner.consensus.state();
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body: secret_views(&state, &author.user),
        })
    }

    fn seal(&self, place: &SecretPlace, value: &SecretValue) -> Result<SealedSecret, ServiceError> {
        let key = self.cluster_key();
        let key = key.as_ref().ok_or_else(no_key)?;
        Ok(key.seal(&codec::encode(place), value.reveal()))
    }

    fn open(&self, place: &SecretPlace, secret: &Secret) -> Result<SecretValue, ServiceError> {
        let key = self.cluster_key();
        let key = key.as_ref().ok_or_else(no_key)?;
        let text = key.open(&codec::encode(place), &secret.value);
        let missing = |why: String| missing(&format!("the secret {}: {why}", place.name));
        let text = text.map_err(|error| missing(error.to_string()))?;
        SecretValue::new(text).map_err(|error| missing(error.to_string()))
    }

    /// Refuses a submission whose secrets are not to be had before anything of it is written down: whoever misunderstands
    /// `--secret` may have given the value for the name.
    pub(crate) async fn check_secrets(
        &self,
        author: &Author,
        request_id: RequestId,
        spec: &ExperimentSpec,
    ) -> Result<(), ServiceError> {
        let secrets = &spec.sandbox.secrets;
        if secrets.is_empty() {
            return Ok(());
        }
        check_secret_uses(secrets, &spec.variables).map_err(|error| invalid(&error.to_string()))?;
        // A repeat of one that was accepted is answered with that, whatever was removed since.
        if self.has_answered(request_id).await? {
            return Ok(());
        }
        let state = self.inner.consensus.state();
        match state.missing_secret(&author.user, spec) {
            None => Ok(()),
            Some(why) => Err(ServiceError::new(
                ErrorKind::NotFound,
                "unknown-secret",
                why,
            )),
        }
    }

    /// The secrets of an attempt that this node is to run, from the leader. They are written to no file.
    ///
    /// # Errors
    /// One is gone, the attempt is not this node's any more, or nobody leads for long.
    pub async fn secrets_of(
        &self,
        wanted: &WantedAttempt,
    ) -> Result<Vec<GivenSecret>, ServiceError> {
        if wanted.spec.sandbox.secrets.is_empty() {
            return Ok(Vec::new());
        }
        let deadline = Instant::now() + self.inner.config.write_patience;
        loop {
            match self.ask_for_secrets(wanted.token).await {
                Err(error) if error.kind == ErrorKind::Unavailable => {
                    if !self.wait_for_leader(deadline).await {
                        return Err(error);
                    }
                }
                answer => return answer,
            }
        }
    }

    async fn ask_for_secrets(&self, token: AttemptToken) -> Result<Vec<GivenSecret>, ServiceError> {
        if self.is_leader() {
            return self.answer_secrets(self.node_id(), token).await;
        }
        let message = PeerMessage::Secrets(token);
        match self.ask_leader(&message, FORWARD_DEADLINE).await? {
            PeerReply::Secrets(answer) => answer.map_err(|error| self.follow_hint(error)),
            other => Err(ServiceError::new(
                ErrorKind::Internal,
                "bad-answer",
                format!("the leader answered {other:?}"),
            )),
        }
    }

    /// Only for the node that runs a rank of this attempt now, by the word of a majority. What names mean is decided by
    /// who submitted it.
    pub(crate) async fn answer_secrets(
        &self,
        from: &NodeId,
        token: AttemptToken,
    ) -> Result<Vec<GivenSecret>, ServiceError> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        let read = self.inner.consensus.read_index_as_leader(READ_PATIENCE);
        read.await.map_err(|error| {
            ServiceError::new(ErrorKind::Unavailable, "no-quorum", error.to_string())
        })?;
        let state = self.inner.consensus.state();
        let mut attempts = state.wanted_set(from).attempts.into_iter();
        let wanted = attempts.find(|attempt| attempt.token == token);
        let experiment = state.experiment(token.experiment);
        let (Some(wanted), Some(experiment)) = (wanted, experiment) else {
            tracing::warn!(node_id = %from, %token, "secrets refused: the attempt is not that node's");
            let message =
                format!("{token} is not assigned to this node, which cannot read its secrets");
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "not-yours",
                message,
            ));
        };
        let user = &experiment.author.user;
        if let Some(why) = state.missing_secret(user, &wanted.spec) {
            return Err(missing(&why));
        }
        let mut given = Vec::with_capacity(wanted.spec.sandbox.secrets.len());
        for used in wanted.spec.sandbox.secrets {
            if let Some((place, secret)) = state.secret_for(user, &used.name) {
                let value = self.open(&place, secret)?;
                given.push(GivenSecret { used, value });
            }
        }
        let bytes: usize = given.iter().map(|one| one.value.reveal().len()).sum();
        if bytes > SecretValue::MAX_TOTAL_BYTES {
            return Err(missing(&format!(
                "its secrets have {bytes} bytes together, more than {}: use fewer or shorter ones",
                SecretValue::MAX_TOTAL_BYTES
            )));
        }
        Ok(given)
    }
}

fn missing(why: &str) -> ServiceError {
    let error = ServiceError::new(ErrorKind::NotFound, SECRET_MISSING, why);
    error.hint("then `muster rerun` runs it again")
}

fn no_key() -> ServiceError {
    let message = "the leader does not have the cluster key yet, which encrypts secrets";
    ServiceError::new(ErrorKind::Unavailable, "no-cluster-key", message)
        .hint("try again in a moment")
}

/// What a submission names; a variable of the same name unless it says another.
pub(crate) fn secret_uses(asked: Vec<SecretRequest>) -> Vec<SecretUse> {
    let used = asked.into_iter().map(|one| SecretUse {
        variable: match one.variable.is_empty() {
            true => one.name.clone(),
            false => one.variable,
        },
        name: one.name,
    });
    used.collect()
}

pub(crate) fn secret_request(used: &SecretUse) -> SecretRequest {
    SecretRequest {
        name: used.name.clone(),
        variable: used.variable.clone(),
    }
}

/// Those that a user may use: what others keep for themselves is not even counted.
fn secret_views(state: &ClusterState, user: &str) -> Vec<SecretView> {
    let may_use = |place: &SecretPlace| place.user.as_ref().is_none_or(|owner| owner == user);
    let known = state.secrets().filter(|(place, _)| may_use(place));
    let mut views: Vec<SecretView> = known
        .map(|(place, secret)| {
            let used = secret.used.as_ref();
            SecretView {
                name: place.name.clone(),
                shared: place.user.is_none(),
                set_by: with_names(state, &secret.set_by),
                set_at: secret.set_at.0,
                used_by: used.map(|used| with_names(state, &used.by)),
                used_at: used.map(|used| used.at.0),
                used_for: used.map(|used| used.experiment.to_string()),
                is_lost: !state.can_open(secret),
            }
        })
        .collect();
    views.sort_by(|one, other| (&one.name, one.shared).cmp(&(&other.name, other.shared)));
    views
}
