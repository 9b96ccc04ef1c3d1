//! Pure conversions from replicated state to API types, shared by the other folders.

pub(crate) mod experiment;
pub(crate) mod outputs;
pub(crate) mod overuse;
pub(crate) mod tracking;
