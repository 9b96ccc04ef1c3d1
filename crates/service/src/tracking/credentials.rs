//! Tokens for tracking clients.

use api::ClientVariables;
use state_machine::{Command, IssueUserToken};
use types::{Author, DurationMs, Role, TokenId};

use crate::auth::tokens::random_token_id;
use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::{Handle, lock, now};
use crate::records::points::Job;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::{Caller, CallerProof};
use crate::rpc::tracking::TrackingRequest;
use crate::tracking::client::Tracker;

/// Lifetime of a token that `muster env` issues.
const LIFETIME: DurationMs = DurationMs::from_secs(90 * 86_400);
/// A token with less time left is not handed out again, so that it outlasts a long training run.
const MIN_REMAINING: DurationMs = DurationMs::from_secs(30 * 86_400);
/// Owners of jobs that are cached.
const MAX_OWNERS: usize = 4_096;

impl Handle {
    /// Tracking on behalf of an authenticated user.
    #[must_use]
    pub fn tracker(&self, caller: &Caller) -> Tracker {
        Tracker {
            handle: self.clone(),
            caller: caller.clone(),
            job: None,
        }
    }

    /// Tracking on behalf of the holder of a user's or a job's token. A job acts as its owner, with the role of a member.
    ///
    /// # Errors
    /// As for [`Self::authenticate`] and [`Self::job_of`].
    pub async fn tracker_of(&self, token: &str, source: &str) -> Result<Tracker, ServiceError> {
        if !Self::is_of_job(token) {
            return Ok(self.tracker(&self.authenticate(token, source).await?));
        }
        let (caller, job) = self.owner_of_job(token).await?;
        Ok(Tracker {
            job: Some(job),
            ..self.tracker(&caller)
        })
    }

    /// The job that has this token, and its owner with the role of a member.
    ///
    /// # Errors
    /// As for [`Self::job_of`].
    pub async fn owner_of_job(&self, token: &str) -> Result<(Caller, Job), ServiceError> {
        let job = self.job_of(token).await?;
        let id = job.token().experiment;
        let cached = lock(&self.inner.tracking.owners).get(&id).cloned();
        let user = match cached {
            Some(user) => user,
            None => {
                let record = self
                    .record(
                        &Caller::node(Role::Viewer),
                        &id.to_string(),
                        ReadOptions::default(),
                    )
                    .await?;
                let mut owners = lock(&self.inner.tracking.owners);
                if owners.len() >= MAX_OWNERS {
                    owners.clear();
                }
                owners.entry(id).or_insert(record.author.user).clone()
            }
        };
        let caller = Caller {
            user,
            ..Caller::node(Role::Member)
        };
        Ok((caller, job))
    }

    /// Notes what a job has submitted, so that its erasure and its verification can name it. `owner` is from [`Self::owner_of_job`].
    ///
    /// # Errors
    /// There is no quorum.
    pub async fn note_submission(
        &self,
        owner: &Caller,
        job: &Job,
        what: &str,
    ) -> Result<(), ServiceError> {
        if self.require_tracking().is_err() {
            return Ok(());
        }
        let name = format!("{}{what}", ::tracking::Entity::SUBMITTED);
        self.tracker(owner)
            .note_on(job.token().experiment, name)
            .await
    }

    /// The variables with which a user of this node's socket reaches its HTTP port. Repeated calls return the same token.
    ///
    /// # Errors
    /// The caller came with a token, the node has no HTTP port, or there is no quorum.
    pub async fn client_variables(&self, caller: &Caller) -> Result<ClientVariables, ServiceError> {
        let (url, token) = self.url_and_token(caller).await?;
        Ok(ClientVariables::new(&url, &token))
    }

    /// This node's HTTP address, and a token for a user of its socket.
    ///
    /// # Errors
    /// As for [`Self::client_variables`].
    pub async fn url_and_token(&self, caller: &Caller) -> Result<(String, String), ServiceError> {
        if caller.proof != CallerProof::Socket {
            return Err(invalid(
                "a token cannot be used to create another: use the same token in the tracking clients",
            ));
        }
        let url = self.api_url().ok_or_else(|| {
            ServiceError::new(
                ErrorKind::Conflict,
                "no-http-port",
                "this node has no HTTP port, which tracking clients and the web UI need",
            )
            .hint("start it with an api_address")
        })?;
        let tokens = self.user_tokens(caller, ReadOptions::default()).await?.body;
        let lasting = tokens.iter().filter(|token| {
            token
                .expires_at
                .is_some_and(|end| end > (now() + MIN_REMAINING).0)
        });
        for id in lasting.filter_map(|token| token.id.parse::<TokenId>().into_iter().next()) {
            let (token, _) = self.derived_token(&id);
            if self
                .check_bearer(&token)
                .await
                .is_ok_and(|holder| (&holder.user, holder.role) == (&caller.user, caller.role))
            {
                return Ok((url, token));
            }
        }
        let id = random_token_id()?;
        let (token, secret_hash) = self.derived_token(&id);
        self.ask_tracking(caller, TrackingRequest::IssueToken(id, secret_hash))
            .await?;
        // A follower authenticates from its own state.
        self.user_tokens(caller, ReadOptions::default()).await?;
        Ok((url, token))
    }

    /// The token and the hash of its secret. Only this node can derive it, because Ed25519 signatures are deterministic.
    fn derived_token(&self, id: &TokenId) -> (String, [u8; 32]) {
        let signature = self
            .inner
            .network
            .sign(format!("muster env token {id}").as_bytes());
        let secret = blake3::hash(&signature).to_hex();
        (
            format!("mt1.{id}.{secret}"),
            *blake3::hash(secret.as_bytes()).as_bytes(),
        )
    }

    /// Issues a token with the author's own name and role.
    pub(crate) async fn execute_issue_token(
        &self,
        author: &Author,
        id: TokenId,
        secret_hash: [u8; 32],
    ) -> Result<(), ServiceError> {
        if author.known_by().is_none() {
            return Err(invalid(
                "only a user of a node's socket can get a token this way",
            ));
        }
        if self
            .user_token_here(&id)
            .is_some_and(|known| known.token.secret_hash == secret_hash)
        {
            return Ok(()); // A repeat of the request.
        }
        let command = IssueUserToken {
            id,
            secret_hash,
            user: author.user.clone(),
            role: author.role,
            expires_at: Some(now() + LIFETIME),
        };
        self.propose(
            &Author::node(author.entry_node.clone()),
            None,
            Command::IssueUserToken(command),
        )
        .await
        .map(drop)
    }
}
