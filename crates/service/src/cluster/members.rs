//! What admins do with machines: drained, in use again, given a role, taken out.

use api::{
    Answer, DrainRequest, LabelRequest, NodeChangeView, PinRequest, RemoveNodeRequest,
    ReserveRequest,
};
use state_machine::{
    ClusterState, Command, DrainNode, LabelNode, PinRole, PinnedRole, ReserveNode,
    ResolveNodeError, UndrainNode,
};
use types::{Author, DurationMs, NodeId, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::{Handle, now};
use crate::rpc::arguments::NodeChange;
use crate::rpc::call::{Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::rpc::propose::small;
use crate::views::experiment::{node_ref, with_names};

/// Longest reason that is kept, in bytes: a line.
const MAX_REASON_BYTES: usize = 200;

impl Handle {
    /// Lets a node get empty and gives its vote back.
    ///
    /// # Errors
    /// The caller is no admin, no such node, or no majority answers.
    pub async fn drain_node(
        &self,
        caller: &Caller,
        node: &str,
        request: DrainRequest,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        self.change_node(caller, (node, None), NodeChange::Drain(request))
            .await
    }

    /// Takes a node into use again.
    ///
    /// # Errors
    /// The caller is no admin, no such node, or no majority answers.
    pub async fn undrain_node(
        &self,
        caller: &Caller,
        node: &str,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        self.change_node(caller, (node, None), NodeChange::Undrain)
            .await
    }

    /// Makes a node vote, or not vote, or leaves it to the rule again.
    ///
    /// # Errors
    /// The caller is no admin, no such node or role, the node may not vote, or no majority answers.
    pub async fn pin_node(
        &self,
        caller: &Caller,
        node: &str,
        request: &PinRequest,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        let role = match request.role.as_deref() {
            None => None,
            Some("voter") => Some(PinnedRole::Voter),
            Some("worker") => Some(PinnedRole::Worker),
            Some(other) => {
                return Err(invalid(&format!(
                    "there is no role {other:?}: voter, worker, or none"
                )));
            }
        };
        self.change_node(caller, (node, None), NodeChange::Pin(role))
            .await
    }

    /// Takes a node out of the cluster.
    ///
    /// # Errors
    /// The caller is no admin, no such node, it runs something, it answers though it is said to be dead, its vote cannot
    /// be given back, or no majority answers.
    ///
    /// `key` names the request: a repeat is answered as the first was.
    pub async fn remove_node(
        &self,
        caller: &Caller,
        node: &str,
        request: RemoveNodeRequest,
        key: Option<&str>,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        let key = key.map(|key| format!("remove node {node} {key}"));
        self.change_node(caller, (node, key.as_deref()), NodeChange::Remove(request))
            .await
    }

    /// Gives labels to a node, or takes them off.
    ///
    /// # Errors
    /// The caller is no admin, no such node, a label makes no sense, or no majority answers.
    pub async fn label_node(
        &self,
        caller: &Caller,
        node: &str,
        request: LabelRequest,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        self.change_node(caller, (node, None), NodeChange::Label(request))
            .await
    }

    /// Gives a node to one person for a time, or to all again.
    ///
    /// # Errors
    /// The caller is no admin, no such node, or no majority answers.
    pub async fn reserve_node(
        &self,
        caller: &Caller,
        node: &str,
        request: Option<ReserveRequest>,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        self.change_node(caller, (node, None), NodeChange::Reserve(request))
            .await
    }

    async fn change_node(
        &self,
        caller: &Caller,
        (node, key): (&str, Option<&str>),
        change: NodeChange,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        let request = Request::ChangeNode(node.to_owned(), change);
        match self.call(caller, request, key).await? {
            Reply::NodeChanged(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_change_node(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
        change: NodeChange,
    ) -> Result<Answer<NodeChangeView>, ServiceError> {
        need_admin(author)?;
        if matches!(change, NodeChange::Remove(_))
            && let Some(answer) = self.removed_already(request_id, text).await?
        {
            return Ok(answer);
        }
        let state = self.inner.consensus.state();
        let node = state
            .resolve_node(text)
            .map_err(|error| not_found(&error))?;
        let name = node_ref(&state, &node).name;
        let command = match change {
            NodeChange::Drain(request) => Command::DrainNode(DrainNode {
                node: node.clone(),
                evacuate: request.now,
                reason: line(request.reason)?,
            }),
            NodeChange::Undrain => Command::UndrainNode(UndrainNode { node: node.clone() }),
            NodeChange::Pin(role) => Command::PinRole(PinRole {
                node: node.clone(),
                role,
            }),
            NodeChange::Label(request) => Command::LabelNode(LabelNode {
                node: node.clone(),
                labels: request.labels.into_iter().collect(),
            }),
            NodeChange::Reserve(request) => {
                let until = |request: ReserveRequest| {
                    let until = self.cluster_time() + DurationMs(request.for_ms);
                    (request.user, until)
                };
                Command::ReserveNode(ReserveNode {
                    node: node.clone(),
                    reserved: request.map(until),
                })
            }
            NodeChange::Remove(request) => {
                return self
                    .execute_remove(author, request_id, &node, request)
                    .await;
            }
        };
        let is_drain = matches!(command, Command::DrainNode(_));
        let is_mark = matches!(command, Command::LabelNode(_) | Command::ReserveNode(_));
        let (index, _) = self
            .propose(author, Some(request_id), small(command)?)
            .await?;
        let state = self.inner.consensus.state();
        let text = if is_drain {
            drained(&state, &node, &name)
        } else if is_mark {
            marked(&state, &node, &name)
        } else {
            self.what_comes(&state, &node, &name)
        };
        Ok(Answer {
            index: index.0,
            age_ms: 0,
            body: NodeChangeView {
                node: node_ref(&state, &node),
                text,
            },
        })
    }

    /// The role that the rule now gives, in words.
    fn what_comes(&self, state: &ClusterState, node: &NodeId, name: &str) -> String {
        let (members, now, plan) = self.voter_plan(state);
        let member = members.iter().find(|member| member.node == *node);
        let role = member.map(|member| membership::role_of(member, &now, &plan));
        role.map_or_else(
            || format!("{name} is not a member"),
            |role| with_names(state, &format!("{name} is a {}: {}", role.word, role.why)),
        )
    }
}

fn need_admin(author: &Author) -> Result<(), ServiceError> {
    if author.role < Role::Admin {
        let message = format!("{author} is not an administrator");
        return Err(ServiceError::new(
            ErrorKind::Forbidden,
            "not-allowed",
            message,
        ));
    }
    Ok(())
}

fn drained(state: &ClusterState, node: &NodeId, name: &str) -> String {
    let running = state.booking(node).attempts.len();
    let drain = state.standing(node).drain;
    match (running, drain.is_some_and(|drain| drain.evacuate)) {
        (0, _) => format!("{name} is draining; nothing runs there"),
        (_, true) => format!("{name} is draining; its {running} attempts are moved"),
        (_, false) => {
            format!("{name} is draining; its {running} attempts finish there (--now moves them)")
        }
    }
}

/// What people have said about a node.
fn marked(state: &ClusterState, node: &NodeId, name: &str) -> String {
    let labels = state.node(node).map_or_else(Vec::new, |record| {
        let labels = record.labels.iter();
        labels
            .map(|(name, value)| format!("{name}={value}"))
            .collect()
    });
    let labels = match labels.is_empty() {
        true => "no labels".to_owned(),
        false => labels.join(" "),
    };
    let whose = reserved_text(state, node).unwrap_or_else(|| "everybody's".to_owned());
    format!("{name} carries {labels}; it is {whose}")
}

/// Whose a node is, in words; none: everybody's.
pub(crate) fn reserved_text(state: &ClusterState, node: &NodeId) -> Option<String> {
    let reserved = state.reserved(node)?;
    let left = reserved.until.since(now());
    let (user, by) = (&reserved.user, with_names(state, &reserved.by));
    Some(format!("reserved for {user} for another {left} (by {by})"))
}

pub(crate) fn line(text: String) -> Result<String, ServiceError> {
    if text.len() > MAX_REASON_BYTES || text.contains(char::is_control) {
        return Err(invalid(&format!(
            "a reason is one line of at most {MAX_REASON_BYTES} bytes"
        )));
    }
    Ok(text)
}

fn not_found(error: &ResolveNodeError) -> ServiceError {
    let (kind, code) = match error {
        ResolveNodeError::Unknown { .. } => (ErrorKind::NotFound, "unknown-node"),
        ResolveNodeError::Departed { .. } => (ErrorKind::NotFound, "removed"),
        ResolveNodeError::Ambiguous { .. } => (ErrorKind::Conflict, "ambiguous"),
    };
    ServiceError::new(kind, code, error.to_string())
}
