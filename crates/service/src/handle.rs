//! The handle that surfaces and loops share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use types::{NodeId, Overuse, SignedMemberList, Timestamp};

use crate::storage::copies::CopyTimes;
use crate::{
    admin, auth, cloud, cluster, records, replica, rpc, scheduling, storage, tracking, worker,
};

/// Stores a cluster key durably, readable by the node alone.
pub type KeepClusterKey = Box<dyn Fn(&[u8]) -> std::io::Result<()> + Send + Sync>;

/// What the service needs to know about its node.
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of the node.
    pub node_name: String,
    /// How long a write waits for a leader before it is refused.
    pub write_patience: Duration,
    /// When copies of blobs are looked after.
    pub copies: CopyTimes,
    /// What is done here with an attempt that holds more GPU memory than it was given.
    pub vram_overuse: Overuse,
    /// Where it is remembered which packages are kept: `<data dir>/packages`. Made with the first.
    pub packages_directory: std::path::PathBuf,
    /// A bucket for what must outlive the cluster.
    pub far_store: Option<storage::far::FarStore>,
    /// How long a leader waits for machines and providers.
    pub rent: cloud::rent::RentTimes,
    /// Experiment tracking.
    pub tracking: tracking::TrackingConfig,
}

/// The use cases over the adapters' handles. Cloneable.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) inner: Arc<Inner>,
}

/// The settings, the adapters, and the state of each folder, whose fields only that folder can access.
pub(crate) struct Inner {
    pub(crate) config: Config,
    pub(crate) network: network::Handle,
    pub(crate) consensus: consensus::Handle,
    pub(crate) blobs: blobs::Handle,
    pub(crate) executor: executor::Handle,
    pub(crate) mirror: executor::mirror::Mirror,
    pub(crate) telemetry: telemetry::Handle,
    pub(crate) replica: replica::State,
    pub(crate) rpc: rpc::State,
    pub(crate) auth: auth::State,
    pub(crate) storage: storage::State,
    pub(crate) records: records::State,
    pub(crate) cluster: cluster::State,
    pub(crate) scheduling: scheduling::State,
    pub(crate) worker: worker::State,
    pub(crate) cloud: cloud::State,
    pub(crate) tracking: tracking::State,
    pub(crate) admin: admin::State,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner")
            .field("node", self.network.node_id())
            .finish_non_exhaustive()
    }
}

/// The adapters that a service is made over.
pub struct Adapters {
    /// libp2p.
    pub network: network::Handle,
    /// openraft and sled.
    pub consensus: consensus::Handle,
    /// Content-addressed store.
    pub blobs: blobs::Handle,
    /// Attempts of this node.
    pub executor: executor::Handle,
    /// Tails of other nodes' attempts.
    pub mirror: executor::mirror::Mirror,
    /// What the machine does.
    pub telemetry: telemetry::Handle,
    /// The cluster's signing key, on voters.
    pub cluster_key: Option<network::ClusterKey>,
    /// Last known member list.
    pub members: Option<SignedMemberList>,
    /// Stores a cluster key that the leader handed over, durably and readable by the node alone.
    pub keep_cluster_key: KeepClusterKey,
    /// Who starts machines for the cluster.
    pub providers: cloud::providers::Providers,
}

impl std::fmt::Debug for Adapters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Adapters")
    }
}

impl Handle {
    /// Makes the service of a node.
    #[must_use]
    pub fn new(config: Config, adapters: Adapters) -> Self {
        let inner = Inner {
            replica: replica::State::new(
                adapters.cluster_key,
                adapters.members,
                adapters.keep_cluster_key,
            ),
            rpc: rpc::State::default(),
            auth: auth::State::default(),
            storage: storage::State::new(&config),
            records: records::State::default(),
            cluster: cluster::State::new(),
            scheduling: scheduling::State::new(),
            worker: worker::State::default(),
            cloud: cloud::State::new(adapters.providers),
            tracking: tracking::State::default(),
            admin: admin::State::default(),
            config,
            network: adapters.network,
            consensus: adapters.consensus,
            blobs: adapters.blobs,
            executor: adapters.executor,
            mirror: adapters.mirror,
            telemetry: adapters.telemetry,
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// This node.
    #[must_use]
    pub fn node_id(&self) -> &NodeId {
        self.inner.network.node_id()
    }

    /// The network adapter.
    #[must_use]
    pub fn network(&self) -> &network::Handle {
        &self.inner.network
    }

    /// The consensus adapter.
    #[must_use]
    pub fn consensus(&self) -> &consensus::Handle {
        &self.inner.consensus
    }

    /// The executor adapter.
    #[must_use]
    pub fn executor(&self) -> &executor::Handle {
        &self.inner.executor
    }

    /// The blob store.
    #[must_use]
    pub fn blob_store(&self) -> &blobs::Handle {
        &self.inner.blobs
    }
}

/// The clock of the view: since boot, so that a jump of the wall clock makes no node look dead.
#[must_use]
pub fn view_now() -> Timestamp {
    Timestamp(executor::boottime_ms())
}

/// The wall clock of the shell; the core is told the time.
#[must_use]
pub fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Locks; a panic elsewhere does not make the data worse than it is.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
