//! Who asks: the user behind a Unix socket, or the bearer of a token.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use service::{Caller, CallerProof, Job};
use types::Role;

use crate::error::Refusal;
use crate::passwd;
use crate::routes::Api;
use crate::sources::source_of;

/// Smallest user id of people (`UID_MIN` of login.defs(5)).
const FIRST_PERSON: u32 = 1_000;
/// The user id that stands for nobody.
const NOBODY: u32 = 65_534;
/// Longest `Authorization` value: a token has about 100 bytes.
const MAX_AUTHORIZATION_BYTES: usize = 512;

/// The door through which a connection came. Each request carries that of its connection.
#[derive(Clone, Debug)]
pub(crate) enum Door {
    /// TCP: nobody is known yet, but where they are.
    Tcp {
        /// The client.
        source: IpAddr,
        /// This end, by which a client may call us.
        local: Option<IpAddr>,
    },
    /// Unix socket: the kernel told who connected.
    Socket {
        /// Who.
        caller: Arc<Caller>,
        /// The account is a person's, not a daemon's.
        is_person: bool,
    },
}

impl Door {
    /// The door of a process of `user_id`.
    pub(crate) async fn of_user(user_id: u32) -> Self {
        let role = role_of(user_id, rustix::process::geteuid().as_raw());
        let caller = Caller {
            user: passwd::user_name(user_id).await,
            role,
            proof: CallerProof::Socket,
        };
        Self::Socket {
            caller: Arc::new(caller),
            is_person: user_id >= FIRST_PERSON && user_id != NOBODY,
        }
    }
}

/// Root and the node's own user administrate, others are members. But where the node is root, they only read unless
/// their experiments run as themselves ([`submits`]): else whoever has an account could have another's rights.
fn role_of(user_id: u32, node_user_id: u32) -> Role {
    if user_id == 0 || user_id == node_user_id {
        Role::Admin
    } else if node_user_id == 0 {
        Role::Viewer
    } else {
        Role::Member
    }
}

/// A person of this machine whose experiments run as that person here submits some.
fn submits(caller: &Arc<Caller>, runs_as_themselves: bool) -> Arc<Caller> {
    if caller.role == Role::Viewer && runs_as_themselves {
        let role = Role::Member;
        return Arc::new(Caller {
            role,
            ..caller.as_ref().clone()
        });
    }
    Arc::clone(caller)
}

/// What decides the role of `caller`, in words.
pub(crate) fn reason(caller: &Caller) -> String {
    let node_is_root = rustix::process::geteuid().is_root();
    match (&caller.proof, caller.role) {
        (CallerProof::Token { .. }, _) => "the token has this role".to_owned(),
        (CallerProof::Socket, Role::Admin) => {
            "root and the user that runs the node are administrators on this machine".to_owned()
        }
        (CallerProof::Socket, Role::Member) if node_is_root => {
            "people with an account on this machine submit, since their experiments run as themselves here".to_owned()
        }
        (CallerProof::Socket, _) if node_is_root => {
            "other users of this machine only read, since their experiments would not run as themselves (run_as in the settings of its node); with a token they have that token's role".to_owned()
        }
        (CallerProof::Socket, _) => "other users of this machine are members".to_owned(),
    }
}

/// The caller of a request, known for sure, and the job that acts for them, if any.
pub(crate) struct Authenticated(pub(crate) Arc<Caller>, Option<Job>);

impl Authenticated {
    /// Links what was submitted to the job that submitted it.
    pub(crate) async fn note_submission(&self, api: &Api, what: &str) -> Result<(), Refusal> {
        if let Some(job) = &self.1 {
            api.service.note_submission(&self.0, job, what).await?;
        }
        Ok(())
    }

    /// Refuses those who may only read; `service` checks the finer rights.
    pub(crate) fn may_write(&self) -> Result<(), Refusal> {
        if self.0.role >= Role::Member {
            Ok(())
        } else {
            Err(Refusal::read_only())
        }
    }
}

impl FromRequestParts<Arc<Api>> for Authenticated {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Refusal> {
        if let Some(value) = parts.headers.get(header::AUTHORIZATION) {
            let source = name_of(parts.extensions.get());
            let token = bearer(value)?;
            if service::Handle::is_of_job(token) && is_open_to_jobs(parts) {
                let (owner, job) = api.service.owner_of_job(token).await?;
                return Ok(Self(Arc::new(owner), Some(job)));
            }
            let caller = api.service.authenticate(token, &source).await?;
            return Ok(Self(Arc::new(caller), None));
        }
        let door = parts.extensions.get();
        let caller = caller_of(door)?;
        let is_person = matches!(
            door,
            Some(Door::Socket {
                is_person: true,
                ..
            })
        );
        let themselves = is_person && api.service.executor().people_run_as_themselves();
        Ok(Self(submits(&caller, themselves), None))
    }
}

/// A job acts as its owner to submit, follow and fetch work. It gets no tokens or secrets, and no way into other jobs.
fn is_open_to_jobs(parts: &Parts) -> bool {
    let path = parts.uri.path().trim_start_matches("/api/v1");
    let (subject, action) = (
        path.split('/').nth(1).unwrap_or_default(),
        path.split('/').nth(3),
    );
    let is_read = [Method::GET, Method::HEAD].contains(&parts.method)
        && !parts.headers.contains_key(header::UPGRADE);
    match subject {
        "experiments" => {
            is_read
                || action.is_none_or(|action| ["clone", "rerun", "stop", "edit"].contains(&action))
                    && parts.method == Method::POST
        }
        "groups" | "blobs" | "models" => true,
        "data" => is_read || path == "/data",
        "projects" | "nodes" | "queues" => is_read,
        _ => false,
    }
}

/// Who reports something of an experiment: a person, or the job itself by the token in its environment.
pub(crate) enum Reporter {
    /// A person.
    Person(Arc<Caller>),
    /// A job that runs on this node.
    Job(Job),
}

impl FromRequestParts<Arc<Api>> for Reporter {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Refusal> {
        let value = parts.headers.get(header::AUTHORIZATION);
        if let Some(token) = value.and_then(|value| bearer(value).ok()) // told below what is wrong with it
            && service::Handle::is_of_job(token)
        {
            return Ok(Self::Job(api.service.job_of(token).await?));
        }
        let person = Authenticated::from_request_parts(parts, api).await?;
        person.may_write()?;
        Ok(Self::Person(person.0))
    }
}

/// Somebody who is known, or a machine that is about to join, by its join token.
pub(crate) struct KnownOrJoining;

impl FromRequestParts<Arc<Api>> for KnownOrJoining {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Refusal> {
        let value = parts.headers.get(header::AUTHORIZATION);
        if let Some(Ok(token)) = value.map(bearer).transpose()?.map(str::parse) {
            let source = name_of(parts.extensions.get());
            api.service.authenticate_joiner(&token, &source).await?;
        } else {
            Authenticated::from_request_parts(parts, api).await?;
        }
        Ok(Self)
    }
}

/// Where bad tokens of a connection are counted.
pub(crate) fn name_of(door: Option<&Door>) -> String {
    match door {
        Some(Door::Tcp { source, .. }) => source_of(*source).to_string(),
        Some(Door::Socket { caller, .. }) => format!("the socket, by {}", caller.user),
        None => "nowhere".to_owned(),
    }
}

/// The caller that a connection proves by itself.
fn caller_of(door: Option<&Door>) -> Result<Arc<Caller>, Refusal> {
    match door {
        Some(Door::Socket { caller, .. }) => Ok(Arc::clone(caller)),
        Some(Door::Tcp { .. }) | None => Err(Refusal::token_needed("this address needs a token")),
    }
}

/// The token in an `Authorization` value.
pub(crate) fn bearer(value: &HeaderValue) -> Result<&str, Refusal> {
    let token = value
        .to_str()
        .ok() // the reason does not matter: it is no token
        .filter(|text| text.len() <= MAX_AUTHORIZATION_BYTES)
        .and_then(|text| text.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, token)| token.trim())
        .filter(|token| !token.is_empty());
    token.ok_or_else(|| Refusal::token_needed("the Authorization header holds no bearer token"))
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;

    use super::*;

    #[test]
    fn only_a_bearer_token_is_taken() {
        let take = |text: &'static str| {
            bearer(&HeaderValue::from_static(text))
                .ok()
                .map(str::to_owned)
        };
        assert_eq!(take("Bearer mt1.a.b"), Some("mt1.a.b".to_owned()));
        assert_eq!(take("bearer  mt1.a.b "), Some("mt1.a.b".to_owned()));
        for bad in ["", "Bearer", "Bearer ", "Basic YTpi", "mt1.a.b"] {
            assert_eq!(take(bad), None, "{bad}");
        }
        let long = HeaderValue::from_str(&format!("Bearer {}", "x".repeat(600))).unwrap();
        assert!(bearer(&long).is_err());
    }

    #[tokio::test]
    async fn root_and_the_own_user_administrate_and_others_are_less() {
        let role = async |user_id| match Door::of_user(user_id).await {
            Door::Socket { caller, .. } => caller.role,
            Door::Tcp { .. } => panic!("a socket user came by TCP"),
        };
        assert_eq!(role(0).await, Role::Admin);
        assert_eq!(role(rustix::process::geteuid().as_raw()).await, Role::Admin);
        // A member, or only a viewer where this test runs as root.
        let own = rustix::process::geteuid().as_raw();
        let other = 3_999_999_999;
        assert_eq!(role(other).await, role_of(other, own));
        assert!(role(other).await < Role::Admin);
    }

    #[test]
    fn without_a_token_only_a_socket_user_is_somebody() {
        let caller = Arc::new(Caller {
            user: "ada".to_owned(),
            role: Role::Member,
            proof: CallerProof::Socket,
        });
        let door = Door::Socket {
            caller: Arc::clone(&caller),
            is_person: true,
        };
        let known = caller_of(Some(&door)).unwrap();
        assert_eq!(known.user, "ada");
        let tcp = Door::Tcp {
            source: [127, 0, 0, 1].into(),
            local: None,
        };
        for nobody in [Some(&tcp), None] {
            let refusal = caller_of(nobody).unwrap_err();
            assert_eq!(refusal.into_response().status(), 401);
        }
    }

    #[test]
    fn people_submit_where_they_run_as_themselves() {
        let caller = |role| {
            let (user, proof) = ("ada".to_owned(), CallerProof::Socket);
            Arc::new(Caller { user, role, proof })
        };
        assert_eq!(submits(&caller(Role::Viewer), true).role, Role::Member);
        assert_eq!(submits(&caller(Role::Viewer), false).role, Role::Viewer);
        assert_eq!(submits(&caller(Role::Admin), true).role, Role::Admin);
    }

    #[test]
    fn a_viewer_may_not_write_and_the_others_may() {
        let status = |role| {
            let user = "ada".to_owned();
            let proof = CallerProof::Socket;
            let caller = Authenticated(Arc::new(Caller { user, role, proof }), None);
            caller
                .may_write()
                .map_err(|refusal| refusal.into_response().status().as_u16())
        };
        assert_eq!(status(Role::Viewer), Err(403));
        assert_eq!(status(Role::Member), Ok(()));
        assert_eq!(status(Role::Admin), Ok(()));
    }
}
