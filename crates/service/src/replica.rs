//! This node's knowledge of its cluster: role, leader, members, reports and time.

pub(crate) mod clock;
pub(crate) mod index;
pub(crate) mod lookup;
pub(crate) mod member_list;
pub(crate) mod reports;
pub(crate) mod role;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use membership::View;
use tokio::sync::Notify;
use types::{NodeId, SignedMemberList};

use crate::handle::KeepClusterKey;

/// In-memory state, private to this folder.
pub(crate) struct State {
    cluster_key: Mutex<Option<network::ClusterKey>>,
    members: Mutex<Option<SignedMemberList>>,
    leader_hint: Mutex<Option<NodeId>>,
    view: Mutex<View>,
    view_changed: Notify,
    members_pushed: Notify,
    told_replicas: Mutex<role::ToldReplicas>,
    keep_cluster_key: KeepClusterKey,
    /// Since this log index this node holds no replica, by the leader's word; its own Raft was not told.
    released_at: AtomicU64,
    started_at: tokio::time::Instant,
    index: Arc<tokio::sync::Mutex<index::Indexed>>,
}

impl State {
    pub(crate) fn new(
        cluster_key: Option<network::ClusterKey>,
        members: Option<SignedMemberList>,
        keep_cluster_key: KeepClusterKey,
    ) -> Self {
        Self {
            cluster_key: Mutex::new(cluster_key),
            members: Mutex::new(members),
            leader_hint: Mutex::new(None),
            view: Mutex::new(View::asking()),
            view_changed: Notify::new(),
            members_pushed: Notify::new(),
            told_replicas: Mutex::default(),
            keep_cluster_key,
            released_at: AtomicU64::new(0),
            started_at: tokio::time::Instant::now(),
            index: Arc::default(),
        }
    }
}
