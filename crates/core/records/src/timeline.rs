//! The attempts of a run, as far as they decide what its records mean.

use types::{AttemptToken, Timestamp};

/// One attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptSpan {
    /// Its identity.
    pub token: AttemptToken,
    /// The earlier attempt whose checkpoint it started from.
    pub restored_from: Option<u32>,
    /// It changed a parameter that an earlier attempt had set.
    pub changes_parameters: bool,
    /// When it was placed.
    pub placed_at: Timestamp,
    /// When it ended.
    pub ended_at: Option<Timestamp>,
}

/// The attempts of a run, oldest first. It is empty if muster did not execute the run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline(pub Vec<AttemptSpan>);

impl Timeline {
    /// The number of one of these attempts; 0 for any other.
    #[must_use]
    pub fn number_of(&self, token: Option<AttemptToken>) -> u32 {
        let own = token.filter(|token| self.0.iter().any(|span| span.token == *token));
        own.map_or(0, |token| token.attempt)
    }

    /// The attempt that ran at this time.
    pub(crate) fn running_at(&self, at: Timestamp) -> Option<AttemptToken> {
        let span = self.0.iter().rfind(|span| span.placed_at <= at)?;
        span.ended_at
            .is_none_or(|end| at <= end)
            .then_some(span.token)
    }
}

#[cfg(test)]
pub(crate) fn token(attempt: u32) -> AttemptToken {
    AttemptToken {
        incarnation: types::Incarnation(1),
        experiment: types::ExperimentId::from_bits(1),
        attempt,
        placed_at: types::LogIndex(attempt.into()),
    }
}
