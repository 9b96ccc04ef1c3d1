//! Routes each request to the folder that serves it.

pub(crate) mod bulk;
pub(crate) mod control;
#[cfg(test)]
mod golden;
pub(crate) mod requests;
