//! Options of `muster run`.

use std::path::{Path, PathBuf};

use types::parse_bytes;

use crate::commands::edit::Labels;
use crate::commands::options::Options;
use crate::environment::Mode;

const EXAMPLES: &str = "\
Examples:
  muster run -f -- python train.py
  muster run --gpus 1 --checkpoint ckpt --time 12h -- python train.py
  muster run --sweep 'lr=0.1,0.01' -- python train.py --lr {lr}
  muster run --after ID:trained -- python evaluate.py trained/model.pt";

/// Options of `muster run`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(mut_arg("checkpoint_on", |flag| flag.requires("checkpoint_directory")))]
pub struct Arguments {
    /// Idempotency key: the same key submits only once (default: random)
    #[arg(long, value_name = "KEY")]
    pub(super) key: Option<String>,
    /// Reject the submission if no node of the cluster could ever run it
    #[arg(long)]
    pub(super) fail_if_impossible: bool,
    /// Follow the output, and exit with the command's exit code
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Allocate a terminal and attach to it, for a shell or debugger
    #[arg(short, long, conflicts_with_all = ["follow", "sweep", "nodes"])]
    pub(super) tty: bool,
    #[command(flatten)]
    pub(super) options: Options,
    #[command(flatten)]
    pub(super) labels: Labels,
    #[command(flatten)]
    pub(super) sweep: Sweep,
    #[command(flatten)]
    pub(super) source: Source,
    #[command(flatten)]
    pub(super) packages: Packages,
    /// The command and its arguments, run without a shell, or a notebook (.ipynb)
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND", help_heading = None)]
    pub(super) command: Vec<String>,
}

/// Many experiments at once.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Sweep")]
pub(in crate::commands) struct Sweep {
    /// Run one experiment per combination, such as 'lr=log:1e-4..1e-1:8 bs=32,64'. Values are lists, or lin:, log: and
    /// int: ranges
    #[arg(long, value_name = "SWEEP")]
    pub(in crate::commands) sweep: Option<String>,
    /// Draw this many random combinations instead of the full grid; ranges then take no number of points
    #[arg(long, value_name = "NUMBER", requires = "sweep")]
    pub(super) samples: Option<u64>,
    /// Random seed for sweep sampling (default: generated and printed)
    #[arg(long, value_name = "NUMBER", requires = "samples")]
    pub(super) seed: Option<u64>,
}

/// Which code goes with it.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Code")]
pub(super) struct Source {
    /// Submit no code; the command starts in an empty directory
    #[arg(long, conflicts_with = "directory")]
    no_source: bool,
    /// Start in this directory, and submit its git checkout or the directory itself
    #[arg(long = "source", value_name = "DIR", id = "directory")]
    directory: Option<PathBuf>,
    /// Also submit this ignored file or directory, or one beside the checkout. A directory becomes a data set (repeatable)
    #[arg(long = "include", value_name = "PATH", conflicts_with = "no_source")]
    pub(super) included: Vec<PathBuf>,
    /// Maximum size of one file of the code
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = parse_bytes)]
    pub(super) max_file_size: u64,
    /// Maximum total size of the code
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
#[command(next_help_heading = "Packages")]
pub(super) struct Packages {
    /// Where the job's Python packages come from
    #[arg(long = "env-mode", value_name = "MODE", value_enum, default_value_t)]
    pub(super) mode: Mode,
    /// Use this lock, requirements, project or conda file instead of the nearest one
    #[arg(long = "env-file", value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// Extras or dependency groups of the project, separated by commas
    #[arg(long = "env-extra", value_name = "NAME", value_delimiter = ',')]
    pub(super) extras: Vec<String>,
}
