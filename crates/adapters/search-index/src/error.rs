//! What can go wrong in the index.

/// A failed index operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The query is at fault.
    #[error("{0}")]
    Query(String),
    /// The database is damaged or cannot be written. Rebuild it.
    #[error("the search index failed: {0}")]
    Database(#[from] rusqlite::Error),
}

/// A stored value that this build never writes.
pub(crate) fn damaged(error: impl std::fmt::Display) -> rusqlite::Error {
    rusqlite::Error::FromSqlConversionFailure(
        0,
        rusqlite::types::Type::Text,
        error.to_string().into(),
    )
}
