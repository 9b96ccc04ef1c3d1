//! This node's knowledge of its cluster: role, leader, members, reports and time.

pub(crate) mod clock;
