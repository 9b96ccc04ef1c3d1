//! Options of `muster run`.

use std::path::{Path, PathBuf};

use types::parse_bytes;

use crate::commands::options::Options;
use crate::environment::Mode;

/// Options of `muster run`.
#[derive(Debug, clap::Args)]
#[command(mut_arg("checkpoint_on", |flag| flag.requires("checkpoint_directory")))]
pub struct Arguments {
    /// Names this submission: the same key submits once (default: a random one)
    #[arg(long, value_name = "KEY")]
    pub(super) key: Option<String>,
    /// Refuse at once when no node of the cluster could ever run it
    #[arg(long)]
    pub(super) fail_if_impossible: bool,
    /// Print the output until the end, and exit as the command does
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Give the command a terminal, and sit down at it as soon as it has a place: a shell, a debugger
    #[arg(short, long, conflicts_with_all = ["follow", "sweep", "nodes"])]
    pub(super) tty: bool,
    #[command(flatten)]
    pub(super) options: Options,
    #[command(flatten)]
    pub(super) sweep: Sweep,
    #[command(flatten)]
    pub(super) source: Source,
    #[command(flatten)]
    pub(super) packages: Packages,
    /// The command and its arguments, run without a shell; or a notebook (.ipynb), whose cells are run in order
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    pub(super) command: Vec<String>,
}

/// Many experiments at once.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Sweep")]
pub(super) struct Sweep {
    /// One experiment for each combination, such as 'lr=log:1e-4..1e-1:8 bs=32,64': lists, and ranges lin:, log: and
    /// int: with a number of points
    #[arg(long, value_name = "SWEEP", conflicts_with = "follow")]
    pub(super) sweep: Option<String>,
    /// So many combinations of the sweep at random, instead of all; its ranges then have no number of points
    #[arg(long, value_name = "NUMBER", requires = "sweep")]
    pub(super) samples: Option<u64>,
    /// Of what the samples are drawn: the same seed draws the same ones (default: a random one, which is shown)
    #[arg(long, value_name = "NUMBER", requires = "samples")]
    pub(super) seed: Option<u64>,
}

/// Which code goes with it.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Its code")]
pub(super) struct Source {
    /// Take no code: the command starts in an empty directory
    #[arg(long, conflicts_with = "directory")]
    no_source: bool,
    /// Start in this directory instead of the current one, with its git checkout, or itself, as the code
    #[arg(long = "source", value_name = "DIR", id = "directory")]
    directory: Option<PathBuf>,
    /// Largest file of the code
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = parse_bytes)]
    pub(super) max_file_size: u64,
    /// Most code in all
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = parse_bytes)]
    pub(super) max_tree_size: u64,
}

impl Source {
    pub(super) fn without_code(&self) -> bool {
        self.no_source
    }

    pub(super) fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }
}

/// Which packages go with it.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Its packages")]
pub(super) struct Packages {
    /// Where its Python packages come from
    #[arg(long = "env-mode", value_name = "MODE", value_enum, default_value_t)]
    pub(super) mode: Mode,
    /// The lock or requirements file, where the nearest one is not meant
    #[arg(long = "env-file", value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// Optional dependencies of the project, extras or groups; several with commas
    #[arg(long = "env-extra", value_name = "NAME", value_delimiter = ',')]
    pub(super) extras: Vec<String>,
}
