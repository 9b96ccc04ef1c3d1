//! What nodes say to each other: stored nowhere, sent between versions; variants are appended.

use ::tracking::{Id, Summary};
use api::{BlobsView, CheckView};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use state_machine::{Command, Erasure, Outcome};
use types::codec::Requires;
use types::{
    AttemptToken, BlobHash, DurationMs, GivenSecret, LogIndex, MetricPoint, NodeId, SegmentRef,
    SignedMemberList, Timestamp, WantedSet,
};

use crate::error::ServiceError;
use crate::rpc::blob_names::BlobNames;
use crate::rpc::caller::Vouched;

/// A control-plane request. Appended only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerMessage {
    /// A person's request, vouched for by the sender.
    Call(Vouched),
    /// A command of the sender itself: a report, a seal, its own facts.
    Propose(Box<Command>),
    /// The sender runs or wants to run these; also asks for the sender's wanted set and, if newer, the member list.
    Lease {
        /// Attempts to hold.
        tokens: Vec<AttemptToken>,
        /// Version of the member list that the sender has.
        members_version: u64,
    },
    /// From the leader: what the receiver should run.
    Wanted(WantedSet),
    /// From the leader: the member list changed.
    Members(SignedMemberList),
    /// From the leader, to a voter: the cluster's signing key.
    ClusterKey(Bytes),
    /// Sign the head of the ledger, if the receiver has the same.
    AttestLedger {
        /// How many entries there are.
        length: u64,
        /// Hash of the newest.
        hash: [u8; 32],
    },
    /// Is the receiver there?
    Ping {
        /// The sender has missed an answer: the receiver tells everybody that it is there.
        in_doubt: bool,
    },
    /// The receiver was taken out of the cluster; the sender cuts it off after this.
    Removed {
        /// The list without it, signed by the cluster: the proof.
        members: SignedMemberList,
        /// By whom and why, for people.
        message: String,
    },
    /// From the leader, to a node without state: it holds none since this change of voters or learners, which it was
    /// not told any more.
    Released {
        /// Log index of the change.
        at: LogIndex,
        /// Who holds it since then: these the receiver keeps links with.
        replicas: Vec<NodeId>,
    },
    /// Does the receiver reach this member, which the sender does not?
    Reach {
        /// Whom.
        node: NodeId,
        /// How long the sender waits.
        within: DurationMs,
    },
    /// As `Lease`, to a member that is not asked to lead: the sender does not reach the leader.
    RelayLease {
        /// Attempts to hold.
        tokens: Vec<AttemptToken>,
        /// Version of the member list that the sender has.
        members_version: u64,
    },
    /// As `Lease`, for another member, which does not reach the leader.
    LeaseFor {
        /// Who runs or wants to run these.
        node: NodeId,
        /// Attempts to hold.
        tokens: Vec<AttemptToken>,
        /// Version of the member list that it has.
        members_version: u64,
    },
    /// What does the receiver's machine do?
    Machine,
    /// Which files of this project does the receiver keep?
    Packages(String),
    /// A member shall dial another one, which cannot dial it; to itself, or to a replica that it is linked with.
    Dial {
        /// Who.
        node: NodeId,
        /// Whom.
        to: NodeId,
    },
    /// From the leader: a question to a provider that the receiver has, as JSON.
    Provider {
        /// Name of the provider.
        provider: String,
        /// Order and call.
        question: Bytes,
    },
    /// To the leader: the secrets of an attempt that the sender runs.
    Secrets(AttemptToken),
    /// What does the receiver find on its machine?
    Checks,
    /// Which of these members does the receiver's machine reach directly?
    Contacts(Vec<NodeId>),
    /// From the leader, to another replica: who reaches whom.
    ContactsAre {
        /// Those of which it is known.
        nodes: Vec<NodeId>,
        /// Pairs of them, by their places, of which one does not reach the other.
        cut_off: Vec<(u32, u32)>,
    },
    /// Which data level does the running process support?
    DataLevel(Requires<8>),
    /// The sender cannot dial the receiver on the bulk plane, and asks to be dialled.
    DialBulk(Requires<8>),
}

/// The answer to a lease request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseAnswer {
    /// Granted, with their length from the sending of the request.
    pub granted: Vec<(AttemptToken, DurationMs)>,
    /// Not current any more, and why.
    pub refused: Vec<(AttemptToken, String)>,
    /// What the sender should run, confirmed by a quorum.
    pub wanted: WantedSet,
    /// The member list, when the sender's is older.
    pub members: Option<SignedMemberList>,
    /// The leader.
    pub leader: NodeId,
}

/// A control-plane answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerReply {
    /// JSON of the answer.
    Call(Result<Bytes, ServiceError>),
    /// What became of it.
    Propose(Result<Outcome, ServiceError>),
    /// Leases.
    Lease(Result<LeaseAnswer, ServiceError>),
    /// Taken in.
    Done,
    /// The signature under a ledger head.
    Attested(Result<Vec<u8>, ServiceError>),
    /// Whether the member was reached.
    Reached(bool),
    /// What the machine does.
    Machine(Box<telemetry::MachineSample>),
    /// What is kept of a project.
    Packages(Vec<KeptPackage>),
    /// What the provider answered, as JSON.
    Provider(Bytes),
    /// The values, on a connection that nobody else can read.
    Secrets(Result<Vec<GivenSecret>, ServiceError>),
    /// What was found.
    Checks {
        /// Wall clock of the machine.
        at: Timestamp,
        /// In the order in which they are read.
        checks: Vec<CheckView>,
    },
    /// Those that are reached.
    Contacts(Vec<NodeId>),
    /// The highest supported data level.
    DataLevel(Requires<8>, u32),
}

/// A bulk-plane request. Appended only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkMessage {
    /// Frames of an attempt that the receiver runs (or mirrors), from a record on; waits up to `wait_ms` for news.
    Tail {
        /// Which.
        token: AttemptToken,
        /// Which rank of it.
        rank: u32,
        /// From the copy that the receiver keeps; else it runs the rank itself.
        is_copy: bool,
        /// First record.
        from_sequence: u64,
        /// Longest wait for news.
        wait_ms: u64,
    },
    /// Bytes of an unsealed segment, to be kept durably by the receiver.
    Mirror {
        /// Whose.
        token: AttemptToken,
        /// Number of the segment.
        segment: u32,
        /// Number of the first record of the segment.
        first_sequence: u64,
        /// Where they go.
        offset: u64,
        /// Frames.
        bytes: Bytes,
    },
    /// Seal the mirrored tail and store it as blobs.
    SealMirror {
        /// Whose.
        token: AttemptToken,
    },
    /// The attempt is over and all its records are blobs: forget the tail.
    DropMirror {
        /// Whose.
        token: AttemptToken,
    },
    /// A piece of a backup that the receiver opened for the sender.
    BackupPiece {
        /// Which backup.
        session: [u8; 16],
        /// Which part of it.
        source: BackupSource,
        /// From where on.
        offset: u64,
    },
    /// The backup is read.
    CloseBackup {
        /// Which.
        session: [u8; 16],
    },
    /// Which blobs does the state name, and who keeps blobs?
    BlobNames,
    /// Points of metrics for the records of an attempt that the receiver runs.
    Points {
        /// Which.
        token: AttemptToken,
        /// At most some thousand.
        points: Vec<MetricPoint>,
    },
    /// An artifact of an attempt that the receiver runs; the sender has the blob.
    Artifact {
        /// Which.
        token: AttemptToken,
        /// Its path below the artifacts.
        name: String,
        /// Its content.
        hash: BlobHash,
    },
    /// What are the receiver's blobs there for? With `remove`, those that nothing needs go.
    Storage {
        /// They go.
        remove: bool,
    },
    /// The receiver's first journal file of an entity whose number is at least this.
    Journal(Requires<8>, Id, u64),
    /// The metric summaries of the receiver's journal of an entity.
    JournalMetrics(Requires<8>, Id),
    /// From the leader: erase this. With `true`, the same content may have been submitted again since.
    Erase(Requires<8>, Erasure, bool),
    /// Seals and closes the journal of a run.
    SealJournal(Requires<9>, Id),
    /// Record an artifact of an attempt that runs there.
    Media(Requires<9>, AttemptToken, Box<types::Media>),
    /// A piece of an event file of an attempt that runs there: its path, the offset and the length.
    EventFile(Requires<9>, AttemptToken, String, u64, u64),
    /// These blobs were purged, and need no protection as recent uploads.
    Release(Requires<9>, Vec<BlobHash>),
    /// Check these points, which a client has stored elsewhere, against the stop rule of an attempt that runs there.
    Observe(Requires<9>, AttemptToken, Vec<MetricPoint>),
    /// Store the artifacts of an attempt that runs there now, for a backup.
    KeepArtifacts(Requires<9>, AttemptToken),
}

/// A bulk-plane answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkReply {
    /// Frames from `from_sequence` on.
    Tail {
        /// Whole frames.
        frames: Bytes,
        /// Number after the last.
        next_sequence: u64,
        /// No more will come.
        ended: bool,
    },
    /// What the mirror has durably.
    Mirrored {
        /// Its newest segment.
        segment: u32,
        /// Bytes of that.
        length: u64,
    },
    /// Sealed segments, now blobs at the answering node.
    Sealed(Vec<SegmentRef>),
    /// Done.
    Done,
    /// It cannot, and why.
    Failed(String),
    /// A piece and the length of the whole.
    Piece {
        /// The piece.
        bytes: Bytes,
        /// Bytes of the whole.
        total: u64,
    },
    /// Names of blobs and nodes that keep them.
    BlobNames(BlobNames),
    /// What blobs are there for.
    Storage(StoredBlobs),
    /// The number and frames of a journal file, if there is one.
    Journal(Requires<8>, Option<(u64, Bytes)>),
    /// Metric summaries by name.
    JournalMetrics(Requires<8>, Vec<(String, Summary)>),
}

/// A part of a backup that a replica has. Appended only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupSource {
    /// The encoded state.
    State,
    /// An archive in its stored form.
    Archive(String),
    /// Names of blobs, each a byte (1: a source tree) and a hash.
    BlobNames,
}

/// A file of a project that a node keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPackage {
    /// Normal name of the project.
    pub project: String,
    /// Name of the file.
    pub filename: String,
    /// Which Python it needs; empty: any.
    pub requires_python: String,
    /// SHA-256 of its bytes, in hexadecimal digits.
    pub sha256: String,
    /// Its bytes.
    pub blob: BlobHash,
    /// How many.
    pub bytes: u64,
}

/// Blobs of a machine, by what they are there for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBlobs {
    /// Named by experiments, data sets, packages.
    pub(crate) named: BlobsView,
    /// Named by nothing, and so new that a submission may be about to name them.
    pub(crate) fresh: BlobsView,
    /// Named by nothing for a day.
    pub(crate) removable: BlobsView,
    /// How the far store stands.
    pub(crate) far: String,
}
