//! What to do about each error.

use std::path::PathBuf;

use api::SamplesView;
use types::MAX_TREE_ENTRIES;

use super::Error;

/// What to do about `error`; empty if there is nothing to say.
pub(super) fn hint(error: &Error) -> String {
    match error {
            Error::NoNode { searched, left_over } => no_node_hint(searched, left_over),
            Error::SeveralNodes { names } => {
                let first = names.first().map_or("NAME", String::as_str);
                format!("choose one with --node {first} or MUSTER_NODE={first}")
            }
            Error::NoSuchNode { present, .. } if present.is_empty() => {
                "start one with `muster up`; a path or a URL works here too".to_owned()
            }
            Error::NoSuchNode { present, .. } => format!("these run: {}", present.join(", ")),
            Error::NodeAddress { .. } => {
                "write a name, the path of a socket, http://127.0.0.1:7717, or https://HOST:7717 with --pin".to_owned()
            }
            Error::NoTrust | Error::Pin { .. } | Error::Tls { .. } | Error::ReadableSecret { .. } => {
                trust_hint(error)
            }
            Error::ForeignDirectory { .. } => {
                "give the socket of your node with --node PATH".to_owned()
            }
            Error::Connect { .. } | Error::Talk { .. } | Error::TimedOut { .. } | Error::StreamEnded => {
                "is the node running? `muster up` starts it; --node chooses another".to_owned()
            }
            Error::Refused { view, .. } | Error::StreamFailed { view } => view.hint.clone(),
            Error::Environment { hint, .. } | Error::Setup { hint, .. } => hint.clone(),
            Error::NoSamples { view } => no_samples_hint(view),
            Error::Unreadable { .. } => "check that the node and this muster have the same version".to_owned(),
            Error::FileTooLarge { .. }
            | Error::TreeTooLarge { .. }
            | Error::TooManyFiles { .. }
            | Error::LinkLeavesData { .. }
            | Error::BadPath { .. }
            | Error::Changed { .. }
            | Error::IgnoreFile { .. }
            | Error::GitStart { .. }
            | Error::Git { .. }
            | Error::GitOutput { .. } => source_hint(error),
            Error::NoTerminal | Error::Terminal(_) | Error::Listen { .. } | Error::Session(_) | Error::SessionLost => inside_hint(error),
            Error::AuditFile { .. } => "export it again with `muster audit export FILE`, or use the original".to_owned(),
            Error::LedgerBroken { source: api::audit::Broken::Unsigned, .. } => {
                "it cannot be trusted; export it again while a voter of the cluster can be reached, or compare with an earlier export".to_owned()
            }
            Error::LedgerBroken { .. } => {
                "nothing after that record can be trusted; compare with another node: `muster audit verify --node OTHER`, or with an earlier export".to_owned()
            }
            Error::FileExists { .. }
            | Error::BadBackup { .. }
            | Error::BadReport { .. }
            | Error::NothingToRepeat { .. } => record_hint(error),
            Error::SecretArgument { name } => format!(
                "`muster secret set {name}` asks for it; if that was the real value, rotate it at its issuer"
            ),
            Error::NoSuchOutput { .. } | Error::NotOneFile { .. } | Error::Download { .. } => get_hint(error),
            Error::HeaderValue { .. }
            | Error::AnswerTooLong { .. }
            | Error::Source { .. }
            | Error::Parameters { .. } // says it itself
            | Error::Prices { .. }
            | Error::Secret { .. }
            | Error::Prompt(_)
            | Error::Worker(_)
            | Error::Signal(_)
            | Error::Simulation(_) | Error::WriteFile { .. } | Error::Output(_) => String::new(),
        }
}

/// About the code that is to be submitted.
fn source_hint(error: &Error) -> String {
    match error {
            Error::FileTooLarge { path, size, .. } => format!(
                "allow it with --max-file-size {}, or exclude it with the line /{path} in .musterignore",
                raised(*size)
            ),
            Error::TreeTooLarge { size, largest, .. } => format!(
                "allow it with --max-tree-size {}, or exclude files with lines such as /{largest} in .musterignore",
                raised(*size)
            ),
            Error::TooManyFiles { limit } if *limit > MAX_TREE_ENTRIES => {
                "pack small files into shards (tar, WebDataset, Parquet), which also load faster, or split the data set".to_owned()
            }
            Error::TooManyFiles { .. } => {
                "name a directory below, or exclude files with lines in .musterignore; many small files of a data set load faster from a few archives, too".to_owned()
            }
            Error::LinkLeavesData { path, .. } => format!(
                "put a copy that has the files themselves (`cp -rL DIR COPY`), or exclude it with the line /{path} in DIR/.musterignore; if it leads to a directory, `run --include DIR/{path}` then adds that"
            ),
            Error::BadPath { path, .. } => {
                format!("exclude it with the line /{path} in .musterignore")
            }
            Error::Changed { .. } => "try again when nothing writes to it".to_owned(),
            Error::IgnoreFile { .. } => {
                "patterns are paths with *, ** and ?, with / at the front (from the root) or at the end (a directory), or ! in front (not ignored)".to_owned()
            }
            Error::GitStart { .. } => "install git, or submit without the code, with --no-source".to_owned(),
            Error::Git { .. } => "--no-source submits without the code".to_owned(),
            Error::GitOutput { .. } => {
                "commit the large changes, or allow more with --max-file-size".to_owned()
            }
        _ => String::new(),
    }
}

/// About files that are kept as evidence, and what leads to them.
fn record_hint(error: &Error) -> String {
    let hint = match error {
        Error::FileExists { .. } => "write to another name, or remove it first",
        Error::BadBackup { .. } => {
            "the file was not changed; the node's log shows why a backup was interrupted"
        }
        Error::NothingToRepeat { .. } => {
            "verify an experiment that finished or failed by itself: `muster ls --all` lists them"
        }
        _ => "do not rely on it; ask whoever made it for the original",
    };
    hint.to_owned()
}

/// For those who go inside experiments.
fn inside_hint(error: &Error) -> String {
    let hint = match error {
        Error::NoTerminal => "omit -t to pass input, output and errors unchanged",
        Error::Listen { .. } => "choose another local port: LOCAL:REMOTE, or 0 for a free one",
        Error::Session(_) => "check that the node and this muster have the same version",
        Error::SessionLost => "`muster why` says whether the experiment still runs",
        _ => "",
    };
    hint.to_owned()
}

/// For `muster get`.
fn get_hint(error: &Error) -> String {
    match error {
        Error::NoSuchOutput { experiment, .. } => {
            format!("`muster get {experiment} --list` lists its outputs")
        }
        Error::NotOneFile { .. } => {
            "name the file after the experiment, or fetch them into --to DIR".to_owned()
        }
        _ => "try another node with --node: each keeps copies of its own".to_owned(),
    }
}

/// What to do where a node or a secret cannot be trusted.
fn trust_hint(error: &Error) -> String {
    match error {
        Error::NoTrust => "give the fingerprint that `muster up` printed on that machine with --pin sha256:… (MUSTER_PIN), or the file of the authority that signed the certificate with --ca FILE (MUSTER_CA)".to_owned(),
        Error::Pin { .. } => "it is sha256: and 64 hexadecimal digits, as `muster up` prints them".to_owned(),
        Error::ReadableSecret { path, .. } => format!(
            "run `chmod 600 {}`, and revoke the token if somebody may have read it",
            path.display()
        ),
        _ => "check that the node uses TLS there, with the certificate that its `muster up` printed; another certificate may mean that the connection is intercepted".to_owned(),
    }
}

/// When the first sample is due.
fn no_samples_hint(view: &SamplesView) -> String {
    let id = &view.experiment;
    match (view.started_at, view.ended_at) {
        (None, Some(_)) => format!("it never ran: `muster why {id}` says how it ended"),
        (Some(_), Some(_)) => {
            format!(
                "its node was lost before the first sample was stored: `muster why {id}` says more"
            )
        }
        (Some(_), None) => {
            "the first comes 5 s after the start, or at the end: try again in a few seconds"
                .to_owned()
        }
        (None, None) => format!("it has not started: `muster why {id}` says what it waits for"),
    }
}

fn no_node_hint(searched: &[PathBuf], left_over: &[PathBuf]) -> String {
    let list = |paths: &[PathBuf]| {
        let texts: Vec<String> = paths
            .iter()
            .map(|path| path.display().to_string())
            .collect();
        texts.join(", ")
    };
    let mut hint = format!("start one with `muster up` (looked in {}", list(searched));
    if !left_over.is_empty() {
        hint.push_str("; nothing listens on ");
        hint.push_str(&list(left_over));
    }
    hint.push(')');
    hint
}

/// The next whole GiB, as an option takes it.
fn raised(size: u64) -> String {
    format!("{}GiB", size.div_ceil(1 << 30).max(1))
}
