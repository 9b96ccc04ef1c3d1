//! The result of one check for `muster doctor`.

/// How a check came out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckState {
    /// As it should be.
    Ok,
    /// The node does without, or with less.
    Weak,
    /// The settings ask for it, and it is not there.
    Missing,
}

/// One thing that was looked at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// What.
    pub name: &'static str,
    /// How it came out.
    pub state: CheckState,
    /// What was found.
    pub found: String,
    /// What to do about it; empty: nothing.
    pub advice: String,
}

impl Check {
    pub(crate) fn ok(name: &'static str, found: impl Into<String>) -> Self {
        Self {
            name,
            state: CheckState::Ok,
            found: found.into(),
            advice: String::new(),
        }
    }

    pub(crate) fn weak(name: &'static str, found: impl Into<String>, advice: &str) -> Self {
        Self {
            state: CheckState::Weak,
            advice: advice.to_owned(),
            ..Self::ok(name, found)
        }
    }

    pub(crate) fn missing(name: &'static str, found: impl Into<String>, advice: &str) -> Self {
        Self {
            state: CheckState::Missing,
            ..Self::weak(name, found, advice)
        }
    }
}
