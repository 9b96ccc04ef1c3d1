//! Random names for values that can be taken once, for a limited time. They live in this node's memory.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// With more, the oldest is dropped.
const MAX_TICKETS: usize = 1_024;

pub(crate) struct Tickets<T> {
    lifetime: Duration,
    issued: Mutex<BTreeMap<String, (Instant, T)>>,
}

impl<T> Tickets<T> {
    pub(crate) const fn new(lifetime: Duration) -> Self {
        Self {
            lifetime,
            issued: Mutex::new(BTreeMap::new()),
        }
    }

    pub(crate) fn issue(&self, value: T) -> String {
        let mut issued = self.issued.lock().unwrap_or_else(PoisonError::into_inner);
        if issued.len() >= MAX_TICKETS
            && let Some(oldest) = issued
                .iter()
                .min_by_key(|(_, (at, _))| *at)
                .map(|(ticket, _)| ticket.clone())
        {
            issued.remove(&oldest);
        }
        let ticket = uuid::Uuid::new_v4().simple().to_string();
        issued.insert(ticket.clone(), (Instant::now(), value));
        ticket
    }

    pub(crate) fn take(&self, ticket: &str) -> Option<T> {
        let (at, value) = self
            .issued
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(ticket)?;
        (at.elapsed() < self.lifetime).then_some(value)
    }
}

/// Without the tickets, which are secrets.
impl<T> std::fmt::Debug for Tickets<T> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Tickets").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_works_once_until_it_expires_or_is_displaced() {
        let tickets = Tickets::new(Duration::from_hours(1));
        let (displaced, first) = (tickets.issue(0), tickets.issue(1));
        assert_eq!(
            (tickets.take(&first), tickets.take(&first)),
            (Some(1), None)
        );
        (0..MAX_TICKETS).for_each(|value| drop(tickets.issue(value)));
        assert_eq!(tickets.take(&displaced), None);
        let expiring = Tickets::new(Duration::ZERO);
        assert_eq!(expiring.take(&expiring.issue(1)), None);
    }
}
