//! The replicated state machine: commands in, outcomes and events out.
//!
//! [`ClusterState::apply`] is total, deterministic and pure: it uses only the state and the command
//! (invariant 2). Whatever depends on time, chance or soft state was resolved by the leader and is in
//! the command.
#![deny(clippy::float_arithmetic, clippy::wildcard_enum_match_arm)]

mod archive;
mod archived_ids;
mod bills;
mod claimed_length;
mod command;
mod commands;
mod copies;
mod data;
mod event;
mod gang;
mod group;
mod holdings;
mod instances;
mod invariants;
mod machine_bills;
mod money;
mod new_history;
mod offers;
mod outcome;
mod overuse;
mod prerequisites;
mod price_history;
mod queries;
mod queue;
mod records;
mod resuming;
mod secret;
mod snapshot;
mod standing;
mod state;
mod tracking;
mod usage;
mod waiting;

pub use archive::{
    ARCHIVE_ENTRIES, ARCHIVE_EXPERIMENTS, ArchiveContent, ArchiveFile, ArchiveRef, decode_archive,
    redact_archive,
};
pub use bills::{CostKey, CostSum, Spending};
pub use command::{Command, LogEntry};
pub use commands::{
    AcceptLate, AdmitNode, AttemptReport, Blame, Budget, ChangeData, ChooseMirror, ConfirmErasure,
    CreateJoinToken, CreateQueue, CreateUserToken, DataChange, DrainNode, EndOverCost, Entrance,
    Erase, EvictNode, EvictedAttempts, ExtendLease, FoundCluster, HoldExperiment, IndexArchive,
    InstanceNews, IssueUserToken, KeepArtifacts, LabelNode, LinePlace, LoseAttempt,
    MAX_GROUP_MEMBERS, MAX_MEMBER_PRIORITY, MigrateExperiment, MoveExperiment, NoteBackup,
    NoteBudget, NoteInstance, NoteOffers, NoteRefusals, NoteTokenUses, OpenSession,
    OrderExperiment, PauseQueue, PauseScaling, PinRole, PlaceAttempt, PreemptFor, PurgeOutputs,
    PutData, RaiseLevel, RankCapacity, ReapInstance, RecordCheckpoint, ReleaseExperiment,
    ReleasePlacements, RemoveNode, RemoveSecret, RemoveUser, ReplaceNode, ReportAttempt,
    RequestInstance, ReserveNode, RevokeToken, ScaleToZero, SealSegment, SetPrices, SetPriority,
    SetScalePolicy, SetSecret, ShapeQueue, StopExperiment, StopGroup, SubmitExperiment,
    SubmitGroup, Target, Track, UndrainNode, UpdateNode, WeighUser,
};
pub use copies::NamedBlobs;
pub use data::{DataSet, DataVersion};
pub use event::Event;
pub use group::Group;
pub use instances::{Instance, InstancePhase, OfferKey, ProviderOffers};
pub use invariants::check_invariants;
pub use ledger::{Action, LedgerEntry, Message, verify_chain};
pub use machine_bills::{Fleet, MachineBill};
pub use money::{Day, EMPTYING, RESERVE, part_of_price, price_of};
pub use new_history::{HISTORY_STRIDE, NewHistory, Survivors};
pub use offers::{Capacity, OfferMemory, RestingOffer};
pub use outcome::{Outcome, Refusal, RefusalCode};
pub use overuse::VramOveruse;
pub use price_history::PriceHistory;
pub use queries::{Demand, ResolveError};
pub use queue::{Holding, Limits, OverLimit, Queue, Word};
pub use records::{
    Attempt, AttemptEnd, Booking, Experiment, ExperimentPhase, GroupPlace, JoinToken, KeptPlace,
    Moving, NodeRecord, PlacementHold, RankRecord, StopRequest, UserToken, UserTokenTerms, Yield,
};
pub use secret::{Secret, SecretPlace, SecretUsed};
pub use standing::{
    Departure, Drain, NodeStanding, Pin, PinnedRole, Reserved, ResolveNodeError, Steadiness,
    fleeting_label,
};
pub use state::{Applied, ClusterState, REQUEST_WINDOW};
pub use tracking::{Erasure, TRACKING_LEVEL};
pub use usage::{Consumer, HOUR, HOURS_KEPT, Hours, Lesson, Usage};
pub use waiting::{Band, WaitingChange, WaitingKey, WaitingList, class};
