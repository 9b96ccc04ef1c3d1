//! The wire model: what every surface shows, as JSON.
//!
//! Times are milliseconds since the Unix epoch (UTC), sizes are bytes, shares are thousandths.

mod audit;
mod compare;
mod data;
mod doctor;
mod experiment;
mod facts;
mod group;
mod import;
mod links;
mod log;
mod machine;
mod media;
mod node;
mod options;
mod outputs;
mod plan;
mod request;
mod samples;
mod scale;
mod secret;
mod series;
mod session;
mod steer;
mod token;
mod tracking;
mod verification;

pub use audit::{Attestation, LedgerFilter, LedgerHead, LedgerPage, LedgerRecord, SilentReplica};
pub use compare::{
    CompareView, ComparedView, FileDifference, RepositoryView, SourceChanges, SourceDifference,
};
pub use data::{
    BlobsView, DataVersionView, DataView, NodeStorageView, PutDataRequest, StorageView,
};
pub use doctor::{CheckView, CheckedMachine, DoctorView};
pub use experiment::{
    AttemptView, CauseView, CheckpointView, ExperimentDetail, ExperimentFilter, ExperimentList,
    ExperimentSummary, FindingView, LedgerEntryView, RankView, WhyNodeView, WhyView,
};
pub use facts::{FactsView, GpuFactView, InstalledView};
pub use group::{
    GroupMemberView, GroupOriginal, GroupReply, GroupRequest, GroupSummary, GroupView, MetricView,
    OriginView, RerunRequest, StateCount,
};
pub use import::{
    ImportEvents, ImportFormat, ImportKind, ImportReply, ImportRequest, ImportState, ImportStep,
};
pub use links::{DownloadLink, DownloadRequest, LoginLink, LoginReply, LoginRequest};
pub use log::LogItem;
pub use machine::{
    DiskDetail, GpuDetail, GpuProcess, HostDetail, InterfaceDetail, MachineSample, MachineView,
    MachinesView, Pressure, Temperature,
};
pub use media::{MediaItem, MediaView};
pub use node::{
    ClusterView, DrainRequest, GpuView, NodeChangeView, NodeRefView, NodeView, NodesView,
    PinRequest, QueueView, RemoveNodeRequest,
};
pub use options::{CloneRequest, ExperimentOptions, SubmitRequest};
pub use outputs::{
    ArtifactAbout, ArtifactAccepted, KeptView, OutputView, OutputsView, output_name,
};
pub use plan::{
    PlanActual, PlanOption, PlanPoint, PlanRequest, PlanView, PlanWaits, WorkloadJob,
    WorkloadLimits, WorkloadMachine, WorkloadQueue, WorkloadView,
};
pub use request::{
    BlobHashes, CreateJoinTokenRequest, CreateQueueRequest, CreateUserTokenRequest, DataRequest,
    EnvironmentView, MoveRequest, ResourcesView, SourceView, SubmitReply, TaskInputs, TokenCreated,
    UploadView,
};
pub use samples::{RequestedView, SamplesView, UsagePoint, UsageSummary};
pub use scale::{
    CostLine, CostView, EndInstanceRequest, InstanceView, PauseScalingRequest, PricesRequest,
    ProviderCheckView, ProviderView, ScaleActionView, ScaleHistoryView, ScalePlanView,
    ScalePolicyView, ScaleToZeroRequest, ScaleView,
};
pub use secret::{SecretRequest, SecretView, SetSecretRequest};
pub use series::{
    MetricSummary, MetricsView, PointInput, PointPage, PointView, PointsAccepted, PointsRequest,
    PointsView, SeriesView,
};
pub use session::{EnterRequest, SessionRequest, SessionView, TerminalView};
pub use steer::{
    HoldRequest, LabelRequest, LimitsView, MigrateRequest, OrderRequest, PauseRequest,
    PriorityRequest, ReserveRequest, ShapeQueueRequest, WeightRequest,
};
pub use token::{CallerView, JoinTokenView, UserTokenView};
pub use tracking::{
    AliasRequest, ClientVariables, EditRequest, ErasureView, LoggedModelView, ModelVersionView,
    ModelView, PlotView, ProjectView, RegisterModelRequest,
};
pub use verification::{
    Difference, SignedVerification, Tolerances, Verification, VerifiedMetric, VerifiedOutput,
    VerifiedRun,
};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An answer of the state with the log index that it reflects. A client that sends the highest index it saw
/// back (`X-Muster-Index`) never goes back in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer<T> {
    /// Log index.
    pub index: u64,
    /// Milliseconds since this state was known to be current; 0 for a linearizable read.
    pub age_ms: u64,
    /// The answer.
    pub body: T,
}

/// An error, as every surface shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErrorView {
    /// Stable word.
    pub code: String,
    /// What is wrong.
    pub message: String,
    /// What to do; may be empty.
    pub hint: String,
}
