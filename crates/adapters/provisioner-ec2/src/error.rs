//! Why this program cannot start. What the cloud refuses later is a `Failure` of the protocol.

use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("give the settings file as only argument: deploy/ec2.toml is a sample")]
    Usage,
    #[error("{} could not be read", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("invalid settings in {}", path.display())]
    Settings {
        path: PathBuf,
        #[source]
        source: Box<toml::de::Error>,
    },
    #[error("invalid settings in {}: {what}", path.display())]
    Wrong { path: PathBuf, what: String },
    #[error("line {line} of the table of prices {table} is wrong: {what}")]
    Prices {
        table: String,
        line: usize,
        what: String,
    },
    #[error("cannot write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{0}")]
    Setup(String),
    #[error("cannot ask for confirmation")]
    Terminal(#[source] io::Error),
    #[error("the provider protocol failed")]
    Serve(#[source] provisioner::Error),
}
