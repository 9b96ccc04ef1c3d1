//! A command in an image: a process between the holder and the container program, which makes the container, tells the
//! holder which of the machine's processes is inside, and how the command ended.
//!
//! podman keeps what runs below the holder; docker has it below its daemon. So the holder signals, counts and kills by the
//! process that it was told of, and at the end the container itself is removed by its name, whoever is left.

mod apptainer;
mod host;
mod setting;

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use nix::sys::signal::{SIGINT, SIGQUIT, SigSet};
use rustix::event::poll;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use rustix::time::Timespec;
use types::GivenSecret;

use self::setting::Setting;
use super::init::{News, ToHolder};
use super::launch::{LaunchError, input};
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::environments::BuildOrder;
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
/// The key that would take a person away from a terminal, in place of ctrl-p ctrl-q: a byte that is in no text. Without any
/// docker takes those.
const NO_DETACH_KEY: &[u8] = b"--detach-keys=\xff";

/// Runs the command in its image and returns when it is over.
pub(super) fn run(
    (directory, plan): (&AttemptDirectory, &WorkspacePlan),
    order: &OrderV1,
    (confinement, container, secrets): (&Confinement, &ContainerOrder, &[GivenSecret]),
    working_directory: &Path,
    holder: &mut ToHolder,
) -> Result<(), LaunchError> {
    let own = order
        .variables
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let mut setting = Setting {
        container,
        account: confinement.account.as_ref(),
        name: &order.cgroups.name,
        command: &order.command,
        variables: own.chain(delivery::variables(secrets)).collect(),
        has_secrets: !secrets.is_empty(),
        variables_file: directory.container_variables(),
        working_directory,
        temporary: text(&directory.home()),
        places: places(
            (
                &plan.writable(directory),
                plan.is_mounted.then(|| text(&directory.work())),
            ),
            (confinement, container),
        ),
        terminal: order.terminal,
        memory_bytes: order.memory_bytes,
    };
    let own = |error: io::Error| LaunchError::Preparation {
        error: format!("{}: {error}", container.program.path),
    };
    if container.program.kind == ContainerKind::Apptainer {
        let mut command = setting.apptainer().map_err(own)?;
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

/// Runs the steps of the build in `directory`, all in one container.
pub(super) fn build(
    directory: &Path,
    order: &BuildOrder,
    container: &ContainerOrder,
    secrets: &[GivenSecret],
) -> io::Result<ExitStatus> {
    let quoted = order
        .steps
        .iter()
        .map(|step| shlex::try_join(step.iter().map(String::as_str)));
    let script = quoted
        .collect::<Result<Vec<_>, _>>()
        .map_err(io::Error::other)?
        .join(" && ");
    let command = [
        "/bin/sh".to_owned(),
        "-c".to_owned(),
        format!("umask 022 && {script}"),
    ];
    let own = order
        .variables
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let writable: Vec<PathBuf> = order.writes.iter().map(PathBuf::from).collect();
    let name = build_name(directory);
    let mut setting = Setting {
        container,
        account: order.confinement.account.as_ref(),
        name: &name,
        command: &command,
        variables: own.chain(delivery::build_variables(secrets)).collect(),
        // The address of the node's index has a password.
        has_secrets: true,
        variables_file: PathBuf::new(),
        working_directory: Path::new(&order.working_directory),
        temporary: text(&directory.join("build/home")),
        places: places(
            (&writable, order.workspace.clone()),
            (&order.confinement, container),
        ),
        terminal: false,
        memory_bytes: 0,
    };
    if container.program.kind == ContainerKind::Apptainer {
        return setting.apptainer()?.stdin(Stdio::null()).status();
    }
    let failed = |error| match error {
        LaunchError::Command { error }
        | LaunchError::WorkingDirectory { error }
        | LaunchError::Preparation { error }
        | LaunchError::Image { error }
        | LaunchError::NotAllowed { error } => io::Error::other(error),
    };
    let memory = setting.write_variables().map_err(failed)?;
    setting.create().map_err(failed)?;
    drop(memory);
    Command::new(&container.program.path)
        .args(["start", "--attach", &name])
        .stdin(Stdio::null())
        .status()
}

/// The container of the build in `directory`.
pub(super) fn build_name(directory: &Path) -> String {
    let hash = blake3::hash(directory.as_os_str().as_bytes());
    format!("muster-build-{}", &hash.to_hex()[..16])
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

/// Bind mounts: the path on the machine, the path in the container, and whether it is read-only.
fn places(
    (writable, workspace): (&[PathBuf], Option<String>),
    (confinement, container): (&Confinement, &ContainerOrder),
) -> Vec<(String, String, bool)> {
    let own = writable.iter().map(|path| (text(path), false));
    let data = confinement.visible.iter().map(|path| (path.clone(), true));
    let mounts = (container.mounts.iter()).map(|mount| {
        (
            mount.path.clone(),
            mount.destination().to_owned(),
            mount.read_only,
        )
    });
    let same_path = own
        .chain(data)
        .map(|(path, read_only)| (path.clone(), path, read_only));
    same_path
        .chain(mounts)
        .chain(workspace.map(|work| (work, types::WORKSPACE_PATH.to_owned(), false)))
        .collect()
}

/// Paths in the data directory, which is text.
fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
