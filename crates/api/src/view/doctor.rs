//! What machines find on themselves, as people see it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One thing that was looked at.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckView {
    /// What.
    pub name: String,
    /// `ok`; `weak`: the machine does with less; `missing`: its settings ask for it and it is not there.
    pub state: String,
    /// What was found.
    pub found: String,
    /// What to do; empty: nothing.
    pub advice: String,
}

/// The checks of one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckedMachine {
    /// Host name.
    pub name: String,
    /// Id.
    pub id: String,
    /// In the order in which they are read.
    pub checks: Vec<CheckView>,
    /// Why it says nothing.
    pub silent: Option<String>,
}

/// `muster doctor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DoctorView {
    /// One for each node, by name.
    pub machines: Vec<CheckedMachine>,
}
