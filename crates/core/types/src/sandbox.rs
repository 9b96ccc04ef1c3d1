//! What an attempt gets of its machine and its submitter beyond its own files.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::codec::Since;

/// What is let into the sandbox of an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    /// Secrets of the cluster that the command gets as variables.
    pub secrets: Vec<SecretUse>,
    /// Directories of the machine that it uses.
    pub mounts: Vec<HostMount>,
    /// Image that the command runs in, as its container program writes it; empty: none.
    pub container: String,
    /// The command gets a terminal, and waits until somebody is at it.
    pub terminal: bool,
}

/// A secret by its name; its value is in no record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretUse {
    /// Name in the cluster.
    pub name: String,
    /// Variable that carries it.
    pub variable: String,
}

/// A directory of the machine that the command uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostMount {
    /// Absolute path on the machine.
    pub path: String,
    /// The command may not write there.
    pub read_only: bool,
    /// Its path in the container; empty if that is the same.
    pub target: Since<9, String>,
}

/// Begins the name of a label by which a node offers a directory; the rest is its path, the value `ro` or `rw`.
pub const MOUNT_LABEL: &str = "mount:";
/// Name of the label by which a node offers a container program; the value is the program.
pub const CONTAINER_LABEL: &str = "container";
/// Name of the label by which a node offers a program of conda; the value is the program.
pub const CONDA_LABEL: &str = "conda";
/// Value that any value of the same label meets.
const ANY: &str = "*";
const READ_ONLY: &str = "ro";
const READ_WRITE: &str = "rw";

/// The text names no directory that could be used.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "{0:?} is no directory of a machine: write an absolute path without . or .., such as /data, /data:ro or /nas/videos:/data:ro"
)]
pub struct HostMountError(String);

impl HostMount {
    /// Reads `PATH[:TARGET][:ro|:rw]`; without a mode it is `read_only` as given.
    ///
    /// # Errors
    /// It is not absolute, not in its shortest form, or the root itself.
    pub fn parse(text: &str, read_only: bool) -> Result<Self, HostMountError> {
        let (path, read_only) = match text.rsplit_once(':') {
            Some((path, READ_ONLY)) => (path, true),
            Some((path, READ_WRITE)) => (path, false),
            Some(_) | None => (text, read_only),
        };
        let (path, target) = path.split_once(':').unwrap_or((path, path));
        let [path, target] = [path, target].map(|path| path.trim_end_matches('/'));
        let plain = |part: &str| !matches!(part, "" | "." | "..");
        let good =
            |below: &str| below.split('/').all(plain) && !below.contains([':', ',', '\0', '\n']);
        if ![path, target]
            .iter()
            .all(|path| path.strip_prefix('/').is_some_and(good))
        {
            return Err(HostMountError(text.to_owned()));
        }
        Ok(Self {
            path: path.to_owned(),
            read_only,
            target: Since(if target == path { "" } else { target }.to_owned()),
        })
    }

    /// Where the job sees the directory.
    #[must_use]
    pub fn destination(&self) -> &str {
        if self.target.is_empty() {
            &self.path
        } else {
            &self.target
        }
    }

    /// Whether its destination is `path`, or above or below it.
    #[must_use]
    pub fn overlaps(&self, path: &str) -> bool {
        is_below(self.destination(), path) || is_below(path, self.destination())
    }

    /// Whether a node that offers `self` lets `wanted` be used.
    #[must_use]
    pub fn covers(&self, wanted: &Self) -> bool {
        is_below(&wanted.path, &self.path) && (wanted.read_only || !self.read_only)
    }

    /// The label by which a node offers it, and an experiment asks for it.
    #[must_use]
    pub fn label(&self) -> (String, String) {
        let value = if self.read_only {
            READ_ONLY
        } else {
            READ_WRITE
        };
        (format!("{MOUNT_LABEL}{}", self.path), value.to_owned())
    }

    fn of_label((name, value): &(String, String)) -> Option<Self> {
        Some(Self {
            path: name.strip_prefix(MOUNT_LABEL)?.to_owned(),
            read_only: value != READ_WRITE,
            target: Since::default(),
        })
    }
}

/// `path` is `directory` or something in it.
fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl FromStr for HostMount {
    type Err = HostMountError;

    /// As an experiment asks for it: to write, too, unless it says otherwise.
    fn from_str(text: &str) -> Result<Self, HostMountError> {
        Self::parse(text, false)
    }
}

impl fmt::Display for HostMount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)?;
        if !self.target.is_empty() {
            write!(f, ":{}", *self.target)?;
        }
        if self.read_only {
            write!(f, ":{READ_ONLY}")?;
        }
        Ok(())
    }
}

impl Sandbox {
    /// The labels that a node must carry for it.
    #[must_use]
    pub fn labels(&self) -> Vec<(String, String)> {
        let mut labels: Vec<_> = self.mounts.iter().map(HostMount::label).collect();
        labels.dedup();
        if !self.container.is_empty() {
            labels.push((CONTAINER_LABEL.to_owned(), ANY.to_owned()));
        }
        labels
    }

    /// Whether a label that is asked for comes from the sandbox, and not from a person.
    #[must_use]
    pub fn is_own_label((name, value): &(String, String)) -> bool {
        name.starts_with(MOUNT_LABEL) || name == CONTAINER_LABEL && value == ANY
    }
}

/// Whether a node with these labels meets one that is asked for: a directory also by one above it.
#[must_use]
pub fn meets_label(labels: &[(String, String)], wanted: &(String, String)) -> bool {
    if labels.contains(wanted) {
        return true;
    }
    if let Some(mount) = HostMount::of_label(wanted) {
        let mut offered = labels.iter().filter_map(HostMount::of_label);
        return offered.any(|offered| offered.covers(&mount));
    }
    [CONTAINER_LABEL, CONDA_LABEL].contains(&wanted.0.as_str())
        && wanted.1 == ANY
        && labels.iter().any(|(name, _)| *name == wanted.0)
}

/// The label that asks for any program of conda.
#[must_use]
pub fn conda_label() -> (String, String) {
    (CONDA_LABEL.to_owned(), ANY.to_owned())
}

/// What is asked for by a label, as people ask for it.
pub(crate) fn describe_label(wanted: &(String, String)) -> String {
    match HostMount::of_label(wanted) {
        Some(mount) => format!("--mount {mount}"),
        None if Sandbox::is_own_label(wanted) => "a program for images".to_owned(),
        None if *wanted == conda_label() => "micromamba, mamba or conda".to_owned(),
        None => format!("{}={}", wanted.0, wanted.1),
    }
}

/// What a node lacks that does not carry this label, in words.
#[must_use]
pub fn describe_missing_label(wanted: &(String, String)) -> String {
    if let Some(mount) = HostMount::of_label(wanted) {
        let how = if mount.read_only {
            ""
        } else {
            " to be written (perhaps it does with :ro)"
        };
        return format!("does not allow --mount {}{how}", mount.path);
    }
    if Sandbox::is_own_label(wanted) {
        return "has no container program that works: docker, podman or apptainer".to_owned();
    }
    if *wanted == conda_label() {
        return "has no program of conda on the node's PATH: micromamba, mamba or conda".to_owned();
    }
    format!("has no label {}={}", wanted.0, wanted.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(text: &str) -> HostMount {
        text.parse().unwrap()
    }

    #[test]
    fn directories_are_written_in_one_way() {
        assert_eq!(mount("/data/").path, "/data");
        assert!(mount("/data:ro").read_only && !mount("/data:rw").read_only);
        assert!(HostMount::parse("/data", true).unwrap().read_only);
        assert_eq!(mount("/data/sets:ro").to_string(), "/data/sets:ro");
        assert_eq!(mount("/nas/:/data/:ro").to_string(), "/nas:/data:ro");
        assert_eq!(mount("/data:/data"), mount("/data"));
        for bad in [
            "",
            "/a:/",
            "/a:/b:/c",
            "/",
            "data",
            "/data/../etc",
            "/data//x",
            "./x",
            "/a:b",
            "/a\nb",
            "/a,b",
            "/.",
        ] {
            assert!(bad.parse::<HostMount>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_node_offers_what_is_below_and_not_more_than_reading() {
        let node = [
            HostMount::parse("/data", true).unwrap().label(),
            mount("/scratch").label(),
            ("container".to_owned(), "podman".to_owned()),
        ];
        let meets = |text: &str| meets_label(&node, &mount(text).label());
        for good in ["/data:ro", "/data/sets/a:ro", "/scratch", "/scratch/ann:ro"] {
            assert!(meets(good), "{good}");
        }
        for bad in ["/data", "/database:ro", "/scratc", "/home:ro"] {
            assert!(!meets(bad), "{bad}");
        }
        let sandbox = Sandbox {
            container: "debian:12".to_owned(),
            ..Sandbox::default()
        };
        assert!(meets_label(&node, &sandbox.labels()[0]));
        assert!(!meets_label(&node[..2], &sandbox.labels()[0]));
        let docker = ("container".to_owned(), "docker".to_owned());
        assert!(
            !meets_label(&node, &docker),
            "a person may ask for one program"
        );
        assert!(!Sandbox::is_own_label(&docker));
        assert!(!meets_label(&node, &conda_label()));
        let mamba = [("conda".to_owned(), "mamba".to_owned())];
        assert!(meets_label(&mamba, &conda_label()));
    }
}
