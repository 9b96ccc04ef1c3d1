//! A command in an image: a process between the holder and the container program, which makes the container, tells the
//! holder which of the machine's processes is inside, and how the command ended.
//!
//! podman keeps what runs below the holder; docker has it below its daemon. So the holder signals, counts and kills by the
//! process that it was told of, and at the end the container itself is removed by its name, whoever is left.

mod apptainer;
mod host;

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use nix::sys::signal::{SIGINT, SIGQUIT, SigSet};
use rustix::event::poll;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use rustix::time::Timespec;
use types::GivenSecret;

use super::init::{News, ToHolder};
use super::launch::{LaunchError, become_user, input};
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::durable_file;
use crate::sandbox::containers::{ContainerKind, ContainerOrder, ContainerProgram};
use crate::sandbox::probe::ROLE_VARIABLE;
use crate::sandbox::protection::Confinement;
use crate::secrets::delivery;

pub(super) use apptainer::{APPTAINER_INIT, OLD_APPTAINER_INIT, first_inside};

/// Between two looks whether the command runs.
const LOOK: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 30_000_000,
};
/// Tries to remove a container before its end goes out without that.
const REMOVALS: u32 = 20;
/// Shared memory of a container that asked for no memory.
const SHARED_MEMORY: u64 = 1 << 30;
/// The key that would take a person away from a terminal, in place of ctrl-p ctrl-q: a byte that is in no text. Without any
/// docker takes those.
const NO_DETACH_KEY: &[u8] = b"--detach-keys=\xff";

impl ContainerOrder {
    /// GPUs go by their uuids: our numbers are not the driver's once a card is split or missing.
    fn gpu_arguments(&self) -> Vec<String> {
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

/// All that the arguments of a container program are made of.
struct Setting<'a> {
    directory: &'a AttemptDirectory,
    plan: &'a WorkspacePlan,
    order: &'a OrderV1,
    confinement: &'a Confinement,
    container: &'a ContainerOrder,
    working_directory: &'a Path,
    secrets: &'a [GivenSecret],
    /// Where the container program reads the variables of the command.
    variables: String,
}

/// Runs the command in its image and returns when it is over.
pub(super) fn run(
    (directory, plan): (&AttemptDirectory, &WorkspacePlan),
    order: &OrderV1,
    (confinement, container, secrets): (&Confinement, &ContainerOrder, &[GivenSecret]),
    working_directory: &Path,
    holder: &mut ToHolder,
) -> Result<(), LaunchError> {
    let mut setting = Setting {
        directory,
        plan,
        order,
        confinement,
        container,
        working_directory,
        secrets,
        variables: text(&directory.container_variables()),
    };
    let own = |error: io::Error| LaunchError::Preparation {
        error: format!("{}: {error}", container.program.path),
    };
    if container.program.kind == ContainerKind::Apptainer {
        // It runs as whoever calls it.
        if let Some(account) = &confinement.account {
            become_user(account).map_err(own)?;
        }
        rustix::thread::set_no_new_privs(true).map_err(|error| own(error.into()))?;
        let mut command = setting.apptainer();
        command.stdin(input(order).map_err(own)?);
        return apptainer::run(&mut command, holder).map_err(own);
    }
    let memory = setting.write_variables()?;
    setting.create()?;
    drop(memory);
    let name = &order.cgroups.name;
    // So that the records tell what a name like `latest` meant.
    let image = image_of(&container.program, name).map_err(own)?;
    let line = format!("image: {} {image}", container.program.kind.word());
    writeln!(io::stderr(), "{line}").map_err(own)?;
    let kept = durable_file::create(&directory.image(), image.as_bytes());
    kept.map_err(own)?;
    let mut client = Command::new(&container.program.path);
    client.args(["start", "--attach"]);
    if order.terminal {
        let keys = OsStr::from_bytes(NO_DETACH_KEY);
        client.arg("--interactive").arg(keys);
    }
    client.arg(name).stdin(input(order).map_err(own)?);
    let client = client.spawn().map_err(own)?;
    let code = wait(&container.program, name, client, holder).map_err(own)?;
    remove(&container.program, name);
    let news = match code.checked_sub(128) {
        Some(signal @ 1..=64) => News::Signal(signal),
        Some(_) | None => News::Code(code),
    };
    holder.tell(news).map_err(own)
}

/// What a container was made of: `name@sha256:…`, by which another machine gets the same, or the id of an image that no
/// registry has.
fn image_of(program: &ContainerProgram, name: &str) -> io::Result<String> {
    let first = |words: &[&str]| -> io::Result<String> {
        let said = ask(program, words)?;
        let said = String::from_utf8_lossy(&said.stdout).into_owned();
        // podman has such a name for what was built here, too, which no other machine can fetch.
        let mut lines = said.lines().filter(|line| !line.starts_with("localhost/"));
        Ok(lines.next().unwrap_or_default().trim().to_owned())
    };
    let id = first(&["inspect", "--format", "{{.Image}}", name])?;
    let names = "{{range .RepoDigests}}{{println .}}{{end}}";
    let named = first(&["image", "inspect", "--format", names, &id])?;
    Ok(if named.is_empty() { id } else { named })
}

/// What runs `words` in the running container of podman or docker, once more with its variables and as its user.
pub(super) fn inside(
    program: &ContainerProgram,
    name: &str,
    working_directory: &Path,
    words: &[OsString],
    with_terminal: bool,
) -> Command {
    let mut command = Command::new(&program.path);
    command.args(["exec", "--interactive"]);
    if with_terminal {
        command.arg("--tty").arg(OsStr::from_bytes(NO_DETACH_KEY));
    }
    command.arg("--workdir").arg(working_directory);
    command.arg(name).args(words).env_remove(ROLE_VARIABLE);
    command
}

/// Waits for the end of a container program. The holder is told who is inside as soon as there is somebody.
fn wait_for(
    client: &mut Child,
    holder: &mut ToHolder,
    inside: impl Fn() -> io::Result<Option<u32>>,
) -> io::Result<ExitStatus> {
    // At a terminal Ctrl-C is for the command; this process has to tell its end.
    SigSet::from_iter([SIGINT, SIGQUIT]).thread_block()?;
    loop {
        if let Some(status) = client.try_wait()? {
            return Ok(status);
        }
        if let Some(pid) = inside()? {
            holder.tell(News::Inside(pid))?;
            return end_of(client);
        }
        rest()?;
    }
}

/// How it ended. At Ctrl-Z apptainer stops itself and leaves it to a shell to wake it: there is none here.
fn end_of(client: &Child) -> io::Result<ExitStatus> {
    let client = Pid::from_child(client);
    loop {
        match waitpid(Some(client), WaitOptions::UNTRACED) {
            Ok(Some((_, status))) if status.stopped() => kill_process(client, Signal::CONT)?,
            Ok(Some((_, status))) => return Ok(ExitStatus::from_raw(status.as_raw())),
            Ok(None) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// The exit code of the command in a container.
fn wait(
    program: &ContainerProgram,
    name: &str,
    mut client: Child,
    holder: &mut ToHolder,
) -> io::Result<i32> {
    let state = |what: &str| -> io::Result<Option<i32>> {
        let wanted = format!("{{{{.State.{what}}}}}");
        let said = ask(program, &["inspect", "--format", &wanted, name])?;
        Ok(String::from_utf8_lossy(&said.stdout).trim().parse().ok()) // no number: it is gone
    };
    let inside = || Ok(state("Pid")?.filter(|pid| *pid > 0).map(i32::cast_unsigned));
    let status = wait_for(&mut client, holder, inside)?;
    match state("ExitCode")? {
        // What never ran has this code as well.
        Some(0) if !status.success() => Err(io::Error::other(
            "it did not start the container: the end of the output says why",
        )),
        code => Ok(code.or(status.code()).unwrap_or(1)),
    }
}

/// Removes a container and all that runs in it. That it is not there is as good.
pub(crate) fn remove(program: &ContainerProgram, name: &str) -> bool {
    if program.kind == ContainerKind::Apptainer {
        return true; // It leaves nothing.
    }
    for _try in 0..REMOVALS {
        let removed = ask(program, &["rm", "--force", name]);
        let is_gone = |output: &Output| {
            let said = String::from_utf8_lossy(&output.stderr).to_lowercase();
            output.status.success() || said.contains("no such container")
        };
        if removed.as_ref().is_ok_and(is_gone) {
            return true;
        }
        if rest().is_err() {
            return false;
        }
    }
    false
}

/// Until the next look; in a process without a runtime, or in a thread for what blocks.
fn rest() -> io::Result<()> {
    match poll(&mut [], Some(&LOOK)) {
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn ask(program: &ContainerProgram, arguments: &[&str]) -> io::Result<Output> {
    let mut command = Command::new(&program.path);
    command.args(arguments).stdin(Stdio::null()).output()
}

impl Setting<'_> {
    /// The variables of the command, for the container program to read: on its command line everybody would see them, and
    /// in its own environment they could change what it does. With secrets among them the file is in memory alone, as long as
    /// it is open.
    fn write_variables(&mut self) -> Result<Option<File>, LaunchError> {
        let mut text = String::new();
        for (name, value) in self.all_variables() {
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
        if self.secrets.is_empty() {
            let written =
                durable_file::create(&self.directory.container_variables(), text.as_bytes());
            return written.map(|_| None).map_err(failed);
        }
        let memory = delivery::text_in_memory(&text).map_err(failed)?;
        self.variables = format!("/proc/{}/fd/{}", std::process::id(), memory.as_raw_fd());
        Ok(Some(memory))
    }

    /// Those of the order, and those that carry secrets.
    fn all_variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.order.variables.iter();
        let own = own.map(|(name, value)| (name.as_str(), value.as_str()));
        own.chain(delivery::variables(self.secrets))
    }

    /// Makes the container, with its image if that is not there yet; what the program says of that goes into the records.
    fn create(&self) -> Result<(), LaunchError> {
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
        let (order, container) = (self.order, self.container);
        let mut all: Vec<String> = Vec::new();
        let mut add = |name: &str, value: String| all.extend([name.to_owned(), value]);
        add("create", "--init".to_owned());
        if order.terminal {
            add("--interactive", "--tty".to_owned());
        }
        add("--name", order.cgroups.name.clone());
        add("--network", "host".to_owned());
        add("--security-opt", "label=disable".to_owned());
        add("--security-opt", "no-new-privileges".to_owned());
        add("--env-file", self.variables.clone());
        add("--workdir", text(self.working_directory));
        let shared = match order.memory_bytes {
            0 => SHARED_MEMORY,
            bytes => bytes,
        };
        add("--shm-size", shared.to_string());
        for (name, value) in host::options(Path::new(host::RDMA_DEVICES)) {
            add(name, value);
        }
        let is_root = rustix::process::geteuid().is_root();
        match &self.confinement.account {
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
        for (source, path, read_only) in self.places() {
            let how = if read_only { ",readonly" } else { "" };
            add(
                "--mount",
                format!("type=bind,source={source},destination={path}{how}"),
            );
        }
        all.extend(container.gpu_arguments());
        let (program, arguments) = order.command.split_first().expect("checked by the node");
        all.extend([
            "--entrypoint".to_owned(),
            program.clone(),
            container.image.clone(),
        ]);
        all.extend(arguments.iter().cloned());
        all
    }

    /// Bind mounts: the path on the machine, the path in the container, and whether it is read-only.
    fn places(&self) -> Vec<(String, String, bool)> {
        let own = self.plan.writable(self.directory);
        let own = own.iter().map(|path| (text(path), false));
        let data = self
            .confinement
            .visible
            .iter()
            .map(|path| (path.clone(), true));
        let mounts = self.container.mounts.iter();
        let mounts = mounts.map(|mount| (mount.path.clone(), mount.read_only));
        let same_path = own.chain(data).chain(mounts);
        let same_path = same_path.map(|(path, read_only)| (path.clone(), path, read_only));
        let workspace = (
            text(&self.directory.work()),
            types::WORKSPACE_PATH.to_owned(),
            false,
        );
        same_path
            .chain(self.plan.is_mounted.then_some(workspace))
            .collect()
    }
}

/// Paths in the data directory, which is text.
fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
