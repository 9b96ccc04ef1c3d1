//! Which program runs images on this machine.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use types::{CONTAINER_LABEL, HostMount};

use crate::os::programs::conda_label;

/// Longest time for a program to say its version: a daemon may just be starting.
const PATIENCE: Duration = Duration::from_secs(10);

/// A program that runs images.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContainerKind {
    /// Without a daemon.
    Podman,
    /// By its daemon.
    Docker,
    /// Without a daemon and without root; also as `singularity`.
    Apptainer,
}

impl ContainerKind {
    /// All, those that keep what runs below the holder first.
    const ALL: [Self; 3] = [Self::Podman, Self::Docker, Self::Apptainer];

    /// Its name.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Podman => "podman",
            Self::Docker => "docker",
            Self::Apptainer => "apptainer",
        }
    }

    /// Asks for a version in a way that fails if it could run nothing.
    const fn question(self) -> &'static [&'static str] {
        match self {
            Self::Podman => &["version", "--format", "{{.Client.Version}}"],
            Self::Docker => &["version", "--format", "{{.Server.Version}}"],
            Self::Apptainer => &["version"],
        }
    }
}

/// The one that is used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerProgram {
    /// Which.
    pub kind: ContainerKind,
    /// Its file.
    pub path: String,
}

/// What was found at the start of the node.
#[derive(Clone, Debug, Default)]
pub struct Containers {
    /// The one that is used; none: images cannot be run here.
    pub program: Option<ContainerProgram>,
    /// The settings name those to look for.
    pub is_asked: bool,
    /// Each with its version, or why it cannot be used; empty: it is not there.
    pub looked_for: Vec<(ContainerKind, Result<String, String>)>,
}

/// The word names no container program.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0:?} is not a container runtime: use podman, docker or apptainer")]
pub struct ContainerNameError(String);

impl Containers {
    /// Looks for the programs that the settings name, in their order; for all if there are none.
    ///
    /// # Errors
    /// A word names none.
    pub async fn find(names: &[String]) -> Result<Self, ContainerNameError> {
        let kind = |name: &String| {
            let mut all = ContainerKind::ALL.into_iter();
            let found = all.find(|kind| kind.word() == name);
            found.ok_or_else(|| ContainerNameError(name.clone()))
        };
        let asked: Vec<_> = names.iter().map(kind).collect::<Result<_, _>>()?;
        let is_asked = !asked.is_empty();
        let wanted = match is_asked {
            true => asked,
            false => ContainerKind::ALL.to_vec(),
        };
        let mut found = Self {
            is_asked,
            ..Self::default()
        };
        // At once: each may take its time, and the node's work waits to be adopted.
        let answers = join_all(wanted.iter().map(|kind| ask(*kind))).await;
        for (kind, (path, version)) in wanted.into_iter().zip(answers) {
            if let (Some(path), Ok(_)) = (path, &version) {
                found.program.get_or_insert(ContainerProgram { kind, path });
            }
            found.looked_for.push((kind, version));
        }
        Ok(found)
    }

    /// The labels by which the cluster knows that images run here, and that environments of conda can be made.
    #[must_use]
    pub fn labels(&self) -> Vec<(String, String)> {
        let program = self.program.as_ref().map(|program| program.kind.word());
        let own = program.map(|word| (CONTAINER_LABEL.to_owned(), word.to_owned()));
        let path = std::env::var("PATH").unwrap_or_default(); // without one nothing is found
        own.into_iter().chain(conda_label(&path)).collect()
    }
}

/// Its file and version.
async fn ask(kind: ContainerKind) -> (Option<String>, Result<String, String>) {
    let path = std::env::var("PATH").unwrap_or_default(); // without one nothing is found
    let file = |name: &str| {
        let mut files = path.split(':').map(|one| PathBuf::from(one).join(name));
        let file = files.find(|file| file.is_absolute() && file.is_file())?;
        file.to_str().map(str::to_owned)
    };
    let Some(file) = file(kind.word()) else {
        return (None, Err(String::new()));
    };
    let output = Command::new(&file)
        .args(kind.question())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let said = match tokio::time::timeout(PATIENCE, output).await {
        Ok(Ok(output)) if output.status.success() => Ok(first_line(&output.stdout)),
        Ok(Ok(output)) => Err(first_line(&output.stderr)),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_late) => Err(format!("no answer within {} s", PATIENCE.as_secs())),
    };
    (Some(file), said)
}

fn first_line(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    let line = text.lines().find(|line| !line.trim().is_empty());
    line.unwrap_or("it printed nothing").trim().to_owned()
}

/// What is run besides the command; part of the stored order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContainerOrder {
    pub(crate) program: ContainerProgram,
    pub(crate) image: String,
    /// Directories of the machine.
    pub(crate) mounts: Vec<HostMount>,
    /// GPUs as the driver calls them.
    pub(crate) gpus: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_is_not_there_is_named_only_where_it_was_asked_for() {
        let error = Containers::find(&["lxc".to_owned()]).await.unwrap_err();
        assert!(error.to_string().contains("podman, docker or apptainer"));
        let found = Containers::find(&["apptainer".to_owned()]).await.unwrap();
        assert!(found.is_asked && found.looked_for.len() == 1);
        let is_offered = found.labels().iter().any(|(name, _)| name == "container");
        assert_eq!(is_offered, found.looked_for[0].1.is_ok());
    }
}
