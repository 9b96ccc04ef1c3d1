//! What the log holds. Variants are only appended; additions declare their data level (`types::codec`).

use serde::{Deserialize, Serialize};
use types::{Author, RequestId, Timestamp};

use crate::commands::{
    AcceptLate, AdmitNode, ChangeData, ChooseMirror, ConfirmErasure, CreateJoinToken, CreateQueue,
    CreateUserToken, DrainNode, EndOverCost, Erase, EvictNode, ExtendLease, FoundCluster,
    HoldExperiment, IndexArchive, IssueUserToken, KeepArtifacts, LabelNode, LoseAttempt,
    MigrateExperiment, MoveExperiment, NoteBackup, NoteBudget, NoteInstance, NoteOffers,
    NoteRefusals, NoteTokenUses, OpenSession, OrderExperiment, PauseQueue, PauseScaling, PinRole,
    PlaceAttempt, PreemptFor, PurgeOutputs, PutData, RaiseLevel, ReapInstance, RecordCheckpoint,
    ReleaseExperiment, ReleasePlacements, RemoveNode, RemoveSecret, RemoveUser, ReplaceNode,
    ReportAttempt, RequestInstance, ReserveNode, RevokeToken, ScaleToZero, SealSegment, SetPrices,
    SetPriority, SetScalePolicy, SetSecret, ShapeQueue, StopExperiment, StopGroup,
    SubmitExperiment, SubmitGroup, Track, UndrainNode, UpdateNode, WeighUser,
};

/// One entry of the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The leader's clock when it proposed; state time is the maximum of these.
    pub time: Timestamp,
    /// Who asked for it.
    pub author: Author,
    /// The client's name for the request; a repeat gets the first outcome.
    pub request: Option<RequestId>,
    /// What to do.
    pub command: Command,
}

/// A change of the cluster's state. One file each under `commands/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// First entry of a cluster.
    FoundCluster(FoundCluster),
    /// Make a join token.
    CreateJoinToken(CreateJoinToken),
    /// End a join or user token.
    RevokeToken(RevokeToken),
    /// Let a node in.
    AdmitNode(AdmitNode),
    /// Replace a node's facts.
    UpdateNode(UpdateNode),
    /// Take a node out.
    RemoveNode(RemoveNode),
    /// Put an experiment into a queue.
    SubmitExperiment(Box<SubmitExperiment>),
    /// Ask for the end of an experiment.
    StopExperiment(StopExperiment),
    /// Place an attempt on nodes.
    PlaceAttempt(PlaceAttempt),
    /// A node says how an attempt goes.
    ReportAttempt(Box<ReportAttempt>),
    /// Lengthen the lease of an attempt.
    ExtendLease(ExtendLease),
    /// The lease of an attempt ran out, or its end is proven otherwise.
    LoseAttempt(LoseAttempt),
    /// A segment of records has become a blob.
    SealSegment(SealSegment),
    /// Make a queue, or change its priority.
    CreateQueue(CreateQueue),
    /// Move a waiting experiment.
    MoveExperiment(MoveExperiment),
    /// Make a token for a person.
    CreateUserToken(CreateUserToken),
    /// Make a token for a person that may end by itself.
    IssueUserToken(IssueUserToken),
    /// End all tokens of a person.
    RemoveUser(RemoveUser),
    /// Remember when tokens were last used.
    NoteTokenUses(NoteTokenUses),
    /// Write down that somebody tries to get in.
    NoteRefusals(NoteRefusals),
    /// End the hold after a new history began.
    ReleasePlacements(ReleasePlacements),
    /// Let a node get empty.
    DrainNode(DrainNode),
    /// Take a node into use again.
    UndrainNode(UndrainNode),
    /// Give a node a role.
    PinRole(PinRole),
    /// Take a node out whatever it runs.
    EvictNode(Box<EvictNode>),
    /// Let a node in under a new key and take its old identity out.
    ReplaceNode(Box<ReplaceNode>),
    /// Take a late success for the result.
    AcceptLate(AcceptLate),
    /// Write down that a backup is made.
    NoteBackup(NoteBackup),
    /// Keep a waiting experiment from being placed.
    HoldExperiment(HoldExperiment),
    /// Let a held experiment go on.
    ReleaseExperiment(ReleaseExperiment),
    /// Give a waiting experiment another place in its queue.
    OrderExperiment(OrderExperiment),
    /// Change the priority of a waiting experiment.
    SetPriority(SetPriority),
    /// Pause a queue, or let it go on.
    PauseQueue(PauseQueue),
    /// Set the part and the limits of a queue.
    ShapeQueue(ShapeQueue),
    /// Give a user a part.
    WeighUser(WeighUser),
    /// Give a machine labels.
    LabelNode(LabelNode),
    /// Give a machine to one person for a time.
    ReserveNode(ReserveNode),
    /// End attempts so that an experiment gets their place.
    PreemptFor(Box<PreemptFor>),
    /// Put a group of experiments into a queue.
    SubmitGroup(Box<SubmitGroup>),
    /// Ask for the end of all experiments of a group.
    StopGroup(StopGroup),
    /// Have a running experiment go on elsewhere.
    MigrateExperiment(MigrateExperiment),
    /// Keep what later attempts go on from.
    RecordCheckpoint(Box<RecordCheckpoint>),
    /// Add a version of a data set.
    PutData(PutData),
    /// Pin, unpin or remove a version of a data set.
    ChangeData(ChangeData),
    /// Say what may be rented.
    SetScalePolicy(SetScalePolicy),
    /// Rent nothing for now, or go on.
    PauseScaling(PauseScaling),
    /// Remember what a provider has to offer.
    NoteOffers(NoteOffers),
    /// Ask for a machine.
    RequestInstance(Box<RequestInstance>),
    /// Tell what is new about a rented machine.
    NoteInstance(NoteInstance),
    /// Write down that a machine is ended that nobody asked for.
    ReapInstance(ReapInstance),
    /// Replace the table of prices.
    SetPrices(SetPrices),
    /// Write down that a part of a budget is spent.
    NoteBudget(NoteBudget),
    /// End an experiment that has cost what it may.
    EndOverCost(EndOverCost),
    /// Keep a secret, or give it another value.
    SetSecret(SetSecret),
    /// Forget a secret.
    RemoveSecret(RemoveSecret),
    /// Write down that somebody goes inside a running experiment.
    OpenSession(OpenSession),
    /// Delete what an ended experiment left.
    PurgeOutputs(PurgeOutputs),
    /// Give a running attempt another keeper of its second copy.
    ChooseMirror(ChooseMirror),
    /// Keep the artifacts that a running attempt has so far.
    KeepArtifacts(Box<KeepArtifacts>),
    /// Rent nothing for now, and give back all rented machines.
    ScaleToZero(ScaleToZero),
    /// Switch the cluster to a higher data level.
    RaiseLevel(RaiseLevel),
    /// Reserve the ids of an archive that was sealed before data level 8.
    IndexArchive(IndexArchive),
    /// Create or edit a tracked run, project or model.
    Track(Box<Track>),
    /// Erase an experiment.
    Erase(Erase),
    /// A node has erased an experiment from its disk.
    ConfirmErasure(ConfirmErasure),
}
