//! The words of muster as types: ids, resources, experiments, reports, causes, and the one codec
//! for everything that is stored or sent.
//!
//! Nothing here does I/O or reads a clock. Types that are stored or sent change only through
//! [`codec::Since`] and [`codec::Requires`]; golden-byte tests in `tests/golden.rs` hold them still.

mod arguments;
mod author;
mod backup;
mod cause;
mod checkpoint;
pub mod codec;
mod data;
mod environment;
mod experiment;
mod facts;
mod group;
mod ids;
mod instance;
mod join;
mod level;
mod media;
mod outputs;
mod parameters;
mod placement;
mod points;
mod price;
mod records;
mod report;
mod resources;
mod sample;
mod sandbox;
mod scale_policy;
mod secret;
mod session;
mod source_tree;
mod stop_rule;
mod switches;
mod time;

pub use author::{Author, AuthorProof, Role};
pub use backup::{
    BackupError, BackupHeader, BackupItem, BackupPart, BackupReader, BackupSummary, BackupWriter,
    MAX_BACKUP_DATA_BYTES,
};
pub use cause::{Cause, CauseKind, Finding};
pub use checkpoint::{Checkpoint, CheckpointRequest, ParseCheckpointRequestError};
pub use data::{DataNameError, DataUse, check_data_name};
pub use environment::{
    Environment, EnvironmentFile, EnvironmentKind, EnvironmentRef, EnvironmentSpec,
    EnvironmentSpecV1, narrowed_python, python_fits,
};
pub use experiment::{
    ExperimentSpec, Overuse, ParseOveruseError, Policy, Prerequisite, SourceTreeRef, WORKSPACE_PATH,
};
pub use facts::{AttemptFacts, AttemptStart, GpuFact};
pub use group::{GroupId, Origin};
pub use ids::{
    AttemptToken, BlobHash, ClusterId, ExperimentId, IdError, Incarnation, LogIndex, NodeId,
    QueueName, RequestId, TokenId,
};
pub use instance::{InstanceId, MachineOffer, OfferedGpu};
pub use join::{
    JoinProof, JoinReply, JoinRequest, JoinTokenError, JoinTokenText, Member, MemberList,
    SignedMemberList, rejoin_bytes,
};
pub use level::ClusterLevel;
pub use media::{Media, MediaContent, MediaKind};
pub use outputs::{KeptOutputs, Outputs, OutputsError};
pub use parameters::{
    ParameterError, check_parameters, fill_parameters, filled_length, parameter_places,
    parameter_variable,
};
pub use placement::{RankPlacement, WantedAttempt, WantedSet};
pub use points::MetricPoint;
pub use price::{Dollars, ParsePriceError, parse_dollars};
pub use records::{
    ConsoleStream, FrameError, LogLevel, MAX_FRAME_BYTES, Record, RecordBody, RecordOrigin,
    SegmentRef, SegmentSummary, Source, decode_frames, encode_frame,
};
pub use report::{GpuReport, NodeFacts, NodeReport};
pub use resources::{
    Bytes, GpuIndex, GpuShare, ParseResourceError, ResourceRequest, Resources, accepts_model,
    parse_bytes, parse_cpus, parse_gpus,
};
pub use sample::{AttemptSample, DiskUse, GpuUse, NetworkOf, NetworkUse};
pub use sandbox::{
    CONDA_LABEL, CONTAINER_LABEL, HostMount, HostMountError, MOUNT_LABEL, Sandbox, SecretUse,
    conda_label, describe_missing_label, meets_label,
};
pub use scale_policy::{ScalePolicy, Spender, SpotUse};
pub use secret::{
    GivenSecret, SealedSecret, SecretError, SecretValue, check_secret_name, check_secret_uses,
};
pub use session::{
    SessionFrame, SessionFrameError, SessionKind, SessionTerminal, SessionTicket, TerminalSize,
};
pub use source_tree::{
    Chunk, GitFacts, InnerRepository, MAX_DATA_ENTRIES, MAX_TREE_ENTRIES, SourceTree, TreeEntry,
    TreeEntryKind, TreePathError, link_stays_inside, validate_tree_path,
};
pub use stop_rule::{Comparison, StopRule, StopRuleError};
pub use switches::switch_state;
pub use time::{DurationMs, ParseDurationError, Timestamp, parse_duration};
