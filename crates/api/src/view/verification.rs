//! Whether a repetition came to the same, in a form that is signed: every number is a text, so that it is written and read
//! alike everywhere.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Attestation, FactsView};

/// One of the two runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VerifiedRun {
    /// Id.
    pub id: String,
    /// Name.
    pub name: String,
    /// user@node of the submission.
    pub submitted_by: String,
    /// When it was submitted, milliseconds since the epoch.
    pub submitted_at: u64,
    /// Number of its last attempt, which is the one that is compared.
    pub attempt: u32,
    /// Where that ran, by rank.
    pub nodes: Vec<String>,
    /// When it started.
    pub started_at: Option<u64>,
    /// When it ended.
    pub ended_at: Option<u64>,
    /// Program and arguments, with parameters in their places.
    pub command: Vec<String>,
    /// Parameters.
    pub parameters: Vec<(String, String)>,
    /// Data sets that it read, with the hashes of the lists of their files.
    pub data: Vec<String>,
    /// Hash of its source tree; empty: none.
    pub source: String,
    /// Commit of it, with `+` for uncommitted changes.
    pub revision: String,
    /// Hash of the description of its packages, or `host`.
    pub environment: String,
    /// What was installed in them, name and version.
    pub installed: Vec<(String, String)>,
    /// What it ran on and with; of several ranks the first.
    pub facts: Option<FactsView>,
}

/// A thing that is not the same of both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Difference {
    /// What.
    pub what: String,
    /// Of the original.
    pub original: String,
    /// Of the repetition.
    pub repeat: String,
}

/// A metric of both, point by point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VerifiedMetric {
    /// Rank that reported it.
    pub rank: u32,
    /// Name.
    pub name: String,
    /// `identical`, `within-tolerance`, `different`, `ignored`, or `left-out`.
    pub verdict: String,
    /// Points of the original.
    pub original_points: u64,
    /// Points of the repetition.
    pub repeat_points: u64,
    /// Last value of the original; empty: it has none.
    pub original_last: String,
    /// Last value of the repetition.
    pub repeat_last: String,
    /// The greatest distance of two values at the same place; empty: not comparable, or none.
    pub greatest_difference: String,
    /// The step where that is.
    pub greatest_at_step: Option<i64>,
    /// The step of the first point that is not the same.
    pub first_different_step: Option<i64>,
    /// Why, where numbers do not say it.
    pub note: String,
}

/// An output of both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct VerifiedOutput {
    /// Rank that left it.
    pub rank: u32,
    /// Path.
    pub path: String,
    /// `identical`, `different`, `ignored`, or `left-out`.
    pub verdict: String,
    /// What the original left: BLAKE3 of a file, target of a link; empty: nothing.
    pub original: String,
    /// What the repetition left.
    pub repeat: String,
}

/// By what two runs are judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Tolerances {
    /// `|a - b| <= t + t * |a|` is within tolerance, a being of the original; `0`: only the same bits are.
    pub every: String,
    /// Others for single metrics.
    pub metrics: Vec<(String, String)>,
    /// Metrics and paths of outputs that are not judged; a `*` at the end stands for any end.
    pub ignored: Vec<String>,
}

impl Tolerances {
    /// Whether an item of [`Self::ignored`] stands for this name.
    #[must_use]
    pub fn covers(pattern: &str, name: &str) -> bool {
        (pattern.strip_suffix('*')).map_or(pattern == name, |start| name.starts_with(start))
    }
}

/// What came of a repetition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Verification {
    /// Version of this form: 1.
    pub version: u32,
    /// The cluster whose records were read.
    pub cluster: String,
    /// When they were read, milliseconds since the epoch.
    pub made_at: u64,
    /// Records of the ledger then.
    pub ledger_length: u64,
    /// Hash of the newest of them.
    pub ledger_hash: String,
    /// What was repeated.
    pub original: VerifiedRun,
    /// The repetition.
    pub repeat: VerifiedRun,
    /// By what it was judged.
    pub tolerances: Tolerances,
    /// `identical`, `within-tolerance`, `different`, or `nothing-to-compare`.
    pub verdict: String,
    /// The same in a sentence.
    pub summary: String,
    /// How they ended, if not in the same way.
    pub end: Option<Difference>,
    /// Metrics, by rank and name.
    pub metrics: Vec<VerifiedMetric>,
    /// Outputs, by rank and path.
    pub outputs: Vec<VerifiedOutput>,
    /// What else is not the same: what was asked for, what they ran on and with. It decides nothing.
    pub differences: Vec<Difference>,
}

/// A verification with the signature of the node that made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignedVerification {
    /// What was found.
    pub verification: Verification,
    /// Who says so: an Ed25519 signature over its compact JSON.
    pub signature: Attestation,
}
