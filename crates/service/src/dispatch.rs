//! Routes each request to the folder that serves it.

pub(crate) mod bulk;
pub(crate) mod control;
pub(crate) mod requests;
