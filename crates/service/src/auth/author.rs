//! Who asks, and how the leader knows.

use state_machine::Entrance;
use types::{JoinTokenText, Role, TokenId};

use crate::auth::doorkeeper::refuse_wrong_clock;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, now};
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::{Caller, CallerProof, KnownUserToken, refused};

/// What the entry node keeps of a bearer token: never the secret.
struct Bearer {
    id: TokenId,
    secret_hash: [u8; 32],
}

impl Bearer {
    fn read(text: &str) -> Option<Self> {
        let mut parts = text.split('.');
        let (Some("mt1"), Some(id), Some(secret), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return None;
        };
        Some(Self {
            id: id.parse().ok()?, // the reason does not matter: it is no token
            secret_hash: *blake3::hash(secret.as_bytes()).as_bytes(),
        })
    }
}

impl Handle {
    /// The person behind a bearer token `mt1.<id>.<secret>` that came from `source`, an address.
    ///
    /// # Errors
    /// The text is no token, no such token is good, or too many bad ones came from there.
    pub async fn authenticate(&self, bearer: &str, source: &str) -> Result<Caller, ServiceError> {
        let key = *blake3::hash(bearer.as_bytes()).as_bytes();
        self.refuse_locked_out(Entrance::Http, source, &key)?;
        match self.check_bearer(bearer).await {
            Ok(caller) => {
                if let CallerProof::Token { id, .. } = &caller.proof {
                    self.note_good_token(id, key);
                }
                Ok(caller)
            }
            Err(error) => {
                if error.kind == ErrorKind::Unauthenticated {
                    tracing::debug!(%source, code = %error.code, "bad user token");
                    self.note_bad_token(Entrance::Http, source);
                }
                Err(error)
            }
        }
    }

    /// Checks the join token of a machine that is no member yet, without using it up.
    ///
    /// # Errors
    /// It would let nobody in, `source` has guessed too often, or no majority answers.
    pub async fn authenticate_joiner(
        &self,
        token: &JoinTokenText,
        source: &str,
    ) -> Result<(), ServiceError> {
        self.refuse_locked_out(Entrance::Http, source, &token.verifier())?;
        let request = Request::JoinTokenHolds(token.token.clone(), token.verifier());
        match self
            .call(&Caller::node(Role::Viewer), request, None)
            .await?
        {
            Reply::JoinTokenHolds(true) => Ok(()),
            Reply::JoinTokenHolds(false) => {
                self.note_bad_token(Entrance::Http, source);
                let message = "this join token is unknown, used up or expired: `muster token new` makes another";
                Err(refused("unauthenticated", message))
            }
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn join_token_holds(
        &self,
        id: &TokenId,
        verifier: [u8; 32],
    ) -> Result<Reply, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let state = self.inner.consensus.state();
        let holds = state.join_token(id).is_some_and(|known| {
            // In constant time.
            let is_it = blake3::Hash::from_bytes(known.verifier) == verifier;
            is_it && known.uses_left > 0 && now() < known.expires_at
        });
        Ok(Reply::JoinTokenHolds(holds))
    }

    pub(crate) async fn check_bearer(&self, bearer: &str) -> Result<Caller, ServiceError> {
        refuse_wrong_clock()?;
        let given = Bearer::read(bearer).ok_or_else(|| {
            refused(
                "unauthenticated",
                "the bearer token does not have the form mt1.<id>.<secret>",
            )
        })?;
        let unknown = || refused("unauthenticated", "this token is unknown or was revoked");
        let known = match self.user_token_here(&given.id) {
            Some(token) => token,
            None if self.is_replica() => return Err(unknown()),
            None => self.ask_user_token(&given.id).await?.ok_or_else(unknown)?,
        };
        let known_hash = blake3::Hash::from_bytes(known.token.secret_hash);
        // In constant time.
        if known_hash != blake3::Hash::from_bytes(given.secret_hash) {
            return Err(unknown());
        }
        if known.terms.expires_at.is_some_and(|end| now() >= end) {
            return Err(refused(
                "token-expired",
                "this token has expired: ask an administrator for another",
            ));
        }
        Ok(Caller {
            user: known.token.user,
            role: known.token.role,
            proof: CallerProof::Token {
                id: given.id,
                secret_hash: given.secret_hash,
            },
        })
    }

    /// For a request that stays open: a check that fails once the caller's token is revoked. Only a replica can tell.
    pub(crate) fn token_check(
        &self,
        caller: &Caller,
    ) -> impl Fn() -> Result<(), ServiceError> + use<> {
        let id = match &caller.proof {
            CallerProof::Token { id, .. } => self.user_token_here(id).map(|_| id.clone()),
            CallerProof::Socket => None,
        };
        let handle = self.clone();
        move || match (id.as_ref()).is_some_and(|id| handle.user_token_here(id).is_none()) {
            true => Err(refused("unauthenticated", "this token was revoked")),
            false => Ok(()),
        }
    }

    /// A user token as this node's state knows it.
    pub(crate) fn user_token_here(&self, id: &TokenId) -> Option<KnownUserToken> {
        let state = self.inner.consensus.state();
        let token = state.user_token(id)?.clone();
        let terms = state.user_token_terms(id);
        Some(KnownUserToken { token, terms })
    }
}
