//! The identity of a caller, and how the entry node proves it to the leader.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use state_machine::{UserToken, UserTokenTerms};
use types::{Author, AuthorProof, NodeId, RequestId, Role, TokenId, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, now};

/// How the entry node knew the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallerProof {
    /// By the user id on its Unix socket.
    Socket,
    /// By a token; the leader checks the hash of the secret again.
    Token {
        /// Public half.
        id: TokenId,
        /// BLAKE3 of the secret.
        secret_hash: [u8; 32],
    },
}

/// A person who asks for something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// Login name or the token's user.
    pub user: String,
    /// What they may do.
    pub role: Role,
    /// How that is known.
    pub proof: CallerProof,
}

impl Caller {
    /// This node, when it asks the leader for its own ends.
    pub(crate) fn node(role: Role) -> Self {
        Self {
            user: "node".to_owned(),
            role,
            proof: CallerProof::Socket,
        }
    }
}

/// A caller's request on its way to the leader, vouched for by the entry node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vouched {
    /// Who.
    pub caller: Caller,
    /// The client's name for the request.
    pub request_id: RequestId,
    /// Entry node's signature over (user, role, request id, request); empty for token callers.
    pub signature: Vec<u8>,
    /// JSON of the [`crate::rpc::call::Request`].
    pub request: Bytes,
}

/// Without the request, which may set a secret.
impl std::fmt::Debug for Vouched {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Vouched")
            .field("caller", &self.caller)
            .field("request_id", &self.request_id)
            .finish_non_exhaustive()
    }
}

/// A user token and what it is bound to, as one node tells another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownUserToken {
    pub(crate) token: UserToken,
    pub(crate) terms: UserTokenTerms,
}

impl Handle {
    /// Signs a socket caller's request as its entry node.
    pub(crate) fn vouch(&self, caller: &Caller, request_id: RequestId, request: Bytes) -> Vouched {
        let signature = match caller.proof {
            CallerProof::Socket => {
                self.inner
                    .network
                    .sign(&signed_bytes(caller, &request_id, &request))
            }
            CallerProof::Token { .. } => Vec::new(),
        };
        Vouched {
            caller: caller.clone(),
            request_id,
            signature,
            request,
        }
    }

    /// The author of a request that came through `entry`.
    pub(crate) fn author_of(
        &self,
        entry: &NodeId,
        vouched: &Vouched,
    ) -> Result<Author, ServiceError> {
        let forbidden =
            |code: &str, message: &str| ServiceError::new(ErrorKind::Forbidden, code, message);
        let proof = match &vouched.caller.proof {
            CallerProof::Socket => {
                let signed = signed_bytes(&vouched.caller, &vouched.request_id, &vouched.request);
                if entry != self.node_id() && !network::verify(entry, &signed, &vouched.signature) {
                    return Err(forbidden(
                        "bad-signature",
                        "the entry node's signature does not fit the request",
                    ));
                }
                AuthorProof::EntryNode {
                    signature: vouched.signature.clone(),
                }
            }
            CallerProof::Token { id, secret_hash } => {
                let state = self.inner.consensus.state();
                let known = state
                    .user_token(id)
                    .filter(|token| token.secret_hash == *secret_hash);
                // It was good at the door, a moment ago.
                let known = known.ok_or_else(|| refused("revoked", "the token was revoked"))?;
                if known.user != vouched.caller.user || known.role != vouched.caller.role {
                    return Err(refused("revoked", "the token belongs to somebody else"));
                }
                let end = state.user_token_terms(id).expires_at;
                if end.is_some_and(|end| now() >= end) {
                    return Err(refused("token-expired", "the token has expired"));
                }
                AuthorProof::Token { token: id.clone() }
            }
        };
        Ok(Author {
            user: vouched.caller.user.clone(),
            entry_node: entry.clone(),
            role: vouched.caller.role,
            proof,
        })
    }
}

/// What a token says does not hold.
pub(crate) fn refused(code: &str, message: &str) -> ServiceError {
    ServiceError::new(ErrorKind::Unauthenticated, code, message)
        .hint("make a token on a machine of the cluster with `muster user add NAME` and send it as `Authorization: Bearer …`")
}

fn signed_bytes(caller: &Caller, request_id: &RequestId, request: &Bytes) -> Vec<u8> {
    codec::encode(&(&caller.user, caller.role, request_id, request))
}
