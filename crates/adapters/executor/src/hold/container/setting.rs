//! The arguments with which podman and docker create a container.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{host, text};
use crate::hold::launch::LaunchError;
use crate::os::accounts::Account;
use crate::os::durable_file;
use crate::sandbox::containers::{ContainerKind, ContainerOrder};
use crate::secrets::delivery;

/// Shared memory of a container that asked for no memory.
const SHARED_MEMORY: u64 = 1 << 30;

/// The container of a job or of a build.
pub(super) struct Setting<'a> {
    pub(super) container: &'a ContainerOrder,
    pub(super) account: Option<&'a Account>,
    pub(super) name: &'a str,
    pub(super) command: &'a [String],
    pub(super) variables: Vec<(&'a str, &'a str)>,
    /// The variables must not be written to a disk.
    pub(super) has_secrets: bool,
    /// Where the container program reads the variables.
    pub(super) variables_file: PathBuf,
    pub(super) working_directory: &'a Path,
    /// A writable directory that serves as the home.
    pub(super) temporary: String,
    /// Bind mounts: the path on the machine, the path in the container, and whether it is read-only.
    pub(super) places: Vec<(String, String, bool)>,
    pub(super) terminal: bool,
    pub(super) memory_bytes: u64,
}

impl ContainerOrder {
    /// GPUs go by their uuids: our numbers are not the driver's once a card is split or missing.
    pub(super) fn gpu_arguments(&self) -> Vec<String> {
        let uuids = self.gpus.iter().map(String::as_str);
        match self.program.kind {
            _ if self.gpus.is_empty() => Vec::new(),
            // By the container device interface: `nvidia-ctk cdi generate` describes them to podman.
            ContainerKind::Podman => uuids
                .flat_map(|uuid| ["--device".to_owned(), format!("nvidia.com/gpu={uuid}")])
                .collect(),
            ContainerKind::Docker => {
                let uuids: Vec<&str> = uuids.collect();
                vec![
                    "--gpus".to_owned(),
                    format!("\"device={}\"", uuids.join(",")),
                ]
            }
            ContainerKind::Apptainer => vec!["--nv".to_owned()],
        }
    }
}

impl Setting<'_> {
    /// The variables of the command, for the container program to read: on its command line everybody would see them, and
    /// in its own environment they could change what it does. With secrets among them the file is in memory alone, as long as
    /// it is open.
    pub(super) fn write_variables(&mut self) -> Result<Option<File>, LaunchError> {
        let mut text = String::new();
        for (name, value) in &self.variables {
            if value.contains(['\n', '\r']) {
                return Err(LaunchError::Preparation {
                    error: format!(
                        "the value of {name} has several lines, which no container program takes from a file: put it into a file of the code"
                    ),
                });
            }
            text.push_str(&format!("{name}={value}\n"));
        }
        let failed = |error: io::Error| LaunchError::Preparation {
            error: format!("its variables: {error}"),
        };
        if !self.has_secrets {
            let written = durable_file::create(&self.variables_file, text.as_bytes());
            return written.map(|_| None).map_err(failed);
        }
        let memory = delivery::text_in_memory(&text).map_err(failed)?;
        self.variables_file =
            format!("/proc/{}/fd/{}", std::process::id(), memory.as_raw_fd()).into();
        Ok(Some(memory))
    }

    /// Makes the container, with its image if that is not there yet; what the program says of that goes into the records.
    pub(super) fn create(&self) -> Result<(), LaunchError> {
        let program = &self.container.program;
        let failed = |error: String| LaunchError::Image {
            error: format!("{}: {error}", program.kind.word()),
        };
        let mut child = Command::new(&program.path)
            .args(self.arguments())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| failed(error.to_string()))?;
        let mut last = String::new();
        for line in child
            .stderr
            .take()
            .map(BufReader::new)
            .into_iter()
            .flat_map(BufReader::lines)
        {
            let line = line.unwrap_or_default(); // not text
            if writeln!(io::stderr(), "{line}").is_err() {
                // The records are full or gone: the reason is kept all the same.
            }
            if !line.trim().is_empty() {
                last = line;
            }
        }
        match child.wait() {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err(failed(last)),
            Err(error) => Err(failed(error.to_string())),
        }
    }

    /// Of `podman create` and `docker create`, which are the same.
    fn arguments(&self) -> Vec<String> {
        let container = self.container;
        let mut all: Vec<String> = Vec::new();
        let mut add = |name: &str, value: String| all.extend([name.to_owned(), value]);
        add("create", "--init".to_owned());
        if self.terminal {
            add("--interactive", "--tty".to_owned());
        }
        add("--name", self.name.to_owned());
        add("--network", "host".to_owned());
        add("--security-opt", "label=disable".to_owned());
        add("--security-opt", "no-new-privileges".to_owned());
        add("--env-file", text(&self.variables_file));
        add("--workdir", text(self.working_directory));
        let shared = match self.memory_bytes {
            0 => SHARED_MEMORY,
            bytes => bytes,
        };
        add("--shm-size", shared.to_string());
        for (name, value) in host::options(Path::new(host::RDMA_DEVICES)) {
            add(name, value);
        }
        let is_root = rustix::process::geteuid().is_root();
        match self.account {
            Some(account) => {
                add("--user", format!("{}:{}", account.uid, account.gid));
                add("--cap-drop", "ALL".to_owned());
                for group in account.groups.iter().filter(|group| **group != account.gid) {
                    add("--group-add", group.to_string());
                }
            }
            None if !is_root && container.program.kind == ContainerKind::Podman => {
                add("--userns", "keep-id".to_owned());
            }
            None => {
                let (user, group) = (rustix::process::getuid(), rustix::process::getgid());
                add("--user", format!("{}:{}", user.as_raw(), group.as_raw()));
            }
        }
        for (source, path, read_only) in &self.places {
            let how = if *read_only { ",readonly" } else { "" };
            add(
                "--mount",
                format!("type=bind,source={source},destination={path}{how}"),
            );
        }
        all.extend(container.gpu_arguments());
        let (program, arguments) = self.command.split_first().expect("checked by the node");
        all.extend([
            "--entrypoint".to_owned(),
            program.clone(),
            container.image.clone(),
        ]);
        all.extend(arguments.iter().cloned());
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sandbox::containers::ContainerProgram;

    #[test]
    fn a_container_gets_its_gpus_by_their_uuids_whatever_their_numbers_are() {
        let arguments = |kind| {
            let order = ContainerOrder {
                program: ContainerProgram {
                    kind,
                    path: String::new(),
                },
                image: String::new(),
                mounts: Vec::new(),
                gpus: ["MIG-a", "GPU-b"].map(str::to_owned).to_vec(),
            };
            order.gpu_arguments().join(" ")
        };
        assert_eq!(
            arguments(ContainerKind::Podman),
            "--device nvidia.com/gpu=MIG-a --device nvidia.com/gpu=GPU-b"
        );
        assert_eq!(
            arguments(ContainerKind::Docker),
            "--gpus \"device=MIG-a,GPU-b\""
        );
    }
}
