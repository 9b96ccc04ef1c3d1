//! Commands in images, by the real podman, and by the real docker client with podman's service as its daemon: what runs
//! then has another parent than the holder; and by the real apptainer. Without them, busybox or root these tests say
//! `SKIPPED`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use executor::{
    ContainerKind, ContainerProgram, Containers, Event, Inside, JobUser, StartAttempt, StopReason,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use types::{
    CauseKind, ConsoleStream, DurationMs, GivenSecret, GpuIndex, GpuShare, HostMount, SecretUse,
    SecretValue, SessionFrame, SessionKind, SessionTerminal, TerminalSize,
};

use crate::lab::{
    Lab, Node, PATIENCE, console, processes_with, shell, start_of, token, wait_until,
};

const IMAGE: &str = "localhost/muster-test:1";

/// A container program with an image store of its own.
struct Images {
    program: ContainerProgram,
    /// The daemon, if there is one.
    service: Option<Child>,
}

impl Drop for Images {
    fn drop(&mut self) {
        if let Some(service) = &mut self.service {
            service.kill().unwrap();
            service.wait().unwrap();
        }
    }
}

fn script(path: &Path, text: &str) -> String {
    std::fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    let rights = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(path, rights).unwrap();
    path.to_str().unwrap().to_owned()
}

fn succeeds(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(arguments).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    output.status.success().then_some(()).ok_or(said)
}

impl Images {
    /// None, with a line that says why, where images cannot run.
    async fn new(lab: &Lab, kind: ContainerKind) -> Option<Self> {
        let root = lab.private().with_file_name("images");
        let made = match import(&root) {
            Ok(path) if kind == ContainerKind::Podman => Ok(Self {
                program: ContainerProgram { kind, path },
                service: None,
            }),
            Ok(podman) => Self::by_daemon(&root, &podman),
            Err(why) => Err(why),
        };
        match made {
            Ok(images) => {
                let path = images.program.path.clone();
                wait_until("it answers", || succeeds(&path, &["version"]).is_ok()).await;
                Some(images)
            }
            Err(why) => {
                println!("SKIPPED: no images here: {}", why.trim());
                None
            }
        }
    }

    fn by_daemon(root: &Path, podman: &str) -> Result<Self, String> {
        succeeds("docker", &["--version"])?;
        let address = format!("unix://{}", root.join("docker.sock").display());
        let service = Command::new(podman)
            .args(["system", "service", "--time", "0", &address])
            .stdin(Stdio::null())
            .spawn()
            .map_err(|error| error.to_string())?;
        let client = format!("export DOCKER_HOST={address}; exec docker \"$@\"");
        Ok(Self {
            program: ContainerProgram {
                kind: ContainerKind::Docker,
                path: script(&root.join("docker"), &client),
            },
            service: Some(service),
        })
    }

    fn names(&self) -> String {
        let all = Command::new(&self.program.path)
            .args(["ps", "--all", "--quiet"])
            .output();
        String::from_utf8_lossy(&all.unwrap().stdout).into_owned()
    }
}

/// What is in an image of busybox.
fn tree(root: &Path) -> Result<PathBuf, String> {
    if !rustix::process::geteuid().is_root() {
        return Err("not root".to_owned());
    }
    let tree = root.join("tree");
    for name in ["bin", "dev", "proc", "sys", "tmp", "var/tmp"] {
        std::fs::create_dir_all(tree.join(name)).unwrap();
    }
    let path = std::env::var("PATH").unwrap_or_default();
    let mut found = path
        .split(':')
        .map(|one| PathBuf::from(one).join("busybox"));
    let found = found.find(|file| file.is_file()).ok_or("no busybox")?;
    std::fs::copy(found, tree.join("bin/busybox")).unwrap();
    for name in [
        "sh", "sleep", "cat", "id", "touch", "pwd", "dd", "grep", "tty", "stty",
    ] {
        std::os::unix::fs::symlink("busybox", tree.join("bin").join(name)).unwrap();
    }
    Ok(tree)
}

/// An image of busybox in a store of its own; the podman that has it.
fn import(root: &Path) -> Result<String, String> {
    let (tree, tar) = (tree(root)?, root.join("image.tar"));
    // runc knows every layout of cgroups, crun not the mixed one.
    let runtime = match succeeds("runc", &["--version"]) {
        Ok(()) => "--runtime runc",
        Err(_none) => "",
    };
    let at = root.display();
    let store = format!("--root {at}/store --runroot {at}/run --storage-driver vfs");
    let text = format!("exec podman {store} {runtime} \"$@\"");
    let podman = script(&root.join("podman"), &text);
    let [tree, tar] = [tree, tar].map(|path| path.to_str().unwrap().to_owned());
    succeeds("tar", &["-C", &tree, "-cf", &tar, "."])?;
    succeeds(&podman, &["import", &tar, IMAGE])?;
    let limits = [
        "--ulimit",
        "nofile=1024:1024",
        "--ulimit",
        "nproc=1024:1024",
    ];
    let run = ["run", "--rm", "--init", "--network", "host"];
    succeeds(&podman, &[&run[..], &limits, &[IMAGE, "id"]].concat())?;
    Ok(podman)
}

/// apptainer, which needs neither root nor a daemon, and a directory that is its image; none, with a line that says why,
/// where it cannot run.
fn by_apptainer(lab: &Lab) -> Option<(Images, PathBuf)> {
    let made = tree(&lab.private().with_file_name("images"));
    match made.and_then(|tree| succeeds("apptainer", &["version"]).map(|()| tree)) {
        Ok(tree) => {
            let program = ContainerProgram {
                kind: ContainerKind::Apptainer,
                path: "apptainer".to_owned(),
            };
            let service = None;
            Some((Images { program, service }, tree))
        }
        Err(why) => {
            println!("SKIPPED: no images by apptainer here: {}", why.trim());
            None
        }
    }
}

/// All that a session shows, and the code at its end. `answer` is sent once `cue` is shown.
async fn attend(
    node: &Node,
    number: u32,
    kind: &SessionKind,
    (cue, answer): (&str, &[SessionFrame]),
) -> (String, i32) {
    let entered = node.handle.enter(&token(number), kind).await.unwrap();
    let Inside::Holder(mut stream) = entered else {
        panic!("{kind:?} leads to no holder");
    };
    let (mut arrived, mut shown) = (BytesMut::new(), String::new());
    let (mut is_answered, deadline) = (false, Instant::now() + PATIENCE);
    loop {
        while let Some(frame) = SessionFrame::take(&mut arrived).unwrap() {
            match frame {
                SessionFrame::Output(bytes) | SessionFrame::ErrorOutput(bytes) => {
                    shown.push_str(&String::from_utf8_lossy(&bytes));
                }
                SessionFrame::Said(line) => shown.push_str(&line),
                SessionFrame::End(code) => return (shown, code),
                other => panic!("{other:?}"),
            }
        }
        if !is_answered && shown.contains(cue) {
            let mut said = BytesMut::new();
            answer.iter().for_each(|frame| frame.write(&mut said));
            stream.write_all(&said).await.unwrap();
            is_answered = true;
        }
        let read = tokio::time::timeout(Duration::from_secs(1), stream.read_buf(&mut arrived));
        if let Ok(length) = read.await {
            assert!(length.unwrap() > 0, "no end after {shown:?}");
            continue;
        }
        assert!(Instant::now() < deadline, "no more than {shown:?}");
        // The docker client handles SIGWINCH only after it has sent the first size, and misses a resize before that.
        if is_answered && let Some(resize @ SessionFrame::Size(_)) = answer.first() {
            let mut said = BytesMut::new();
            SessionFrame::Size(size(1, 1)).write(&mut said);
            resize.write(&mut said);
            drop(stream.write_all(&said).await); // The session may just have ended; the next read tells.
        }
    }
}

fn size(columns: u16, rows: u16) -> TerminalSize {
    TerminalSize { columns, rows }
}

fn in_image(number: u32, script: &str, mount: &Path) -> StartAttempt {
    let mut start = start_of(number, shell(script));
    let sandbox = &mut start.wanted.spec.sandbox;
    sandbox.container = IMAGE.to_owned();
    sandbox.mounts = vec![HostMount::parse(mount.to_str().unwrap(), true).unwrap()];
    start
        .variables
        .push(("WORD".to_owned(), "a  'b' \"c\"".to_owned()));
    start
}

async fn node(lab: &Lab, images: &Images, lent: &Path) -> Node {
    std::fs::create_dir_all(lent).unwrap();
    std::fs::write(lent.join("file"), "lent\n").unwrap();
    let mount = HostMount::parse(lent.to_str().unwrap(), true).unwrap();
    let containers = Containers {
        program: Some(images.program.clone()),
        ..Containers::default()
    };
    Node::with(lab, |config| {
        config.job_user = JobUser::named("nobody");
        config.allowed_mounts = vec![mount];
        config.containers = containers;
        config.mps_directory = lent.with_file_name("mps");
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_in_an_image_is_run_recorded_and_ended_as_any_other() {
    for kind in [ContainerKind::Podman, ContainerKind::Docker] {
        let lab = Lab::passable();
        let Some(images) = Images::new(&lab, kind).await else {
            return;
        };
        let lent = lab.private().with_file_name("lent");
        let mut node = node(&lab, &images, &lent).await;
        let script = format!(
            "id -u; echo $USER $LOGNAME; pwd; echo \"$WORD\"; echo made > out; cat {lent}/file; touch {lent}/new; echo loud >&2; cat /etc/passwd; exit 7",
            lent = lent.display()
        );
        node.handle
            .start_attempt(in_image(1, &script, &lent))
            .await
            .unwrap();
        let ended = node.ended(1).await;
        let records = node.records(1).await;
        let out = console(&records, ConsoleStream::Stdout);
        let err = console(&records, ConsoleStream::Stderr);
        let work = lab.attempt(1).join("work");
        let expected = format!(
            "65534\nnobody nobody\n{}\na  'b' \"c\"\nlent\n",
            types::WORKSPACE_PATH
        );
        assert!(out.starts_with(&expected), "{kind:?} {out}{err}");
        assert_eq!(ended.cause.kind, CauseKind::ExitCode(7), "{ended:?} {err}");
        assert!(err.contains("loud\n") && err.contains("Read-only"), "{err}");
        assert_eq!(std::fs::read_to_string(work.join("out")).unwrap(), "made\n");
        let known = node.handle.surroundings(&token(1)).await.unwrap().image;
        assert!(err.contains(&format!(" {known}\n")), "{known} {err}");
        assert!(known.len() > 12, "{kind:?} {known:?}");
        // The same by what it is called there.
        let mut again = in_image(9, "echo again", &lent);
        again.wanted.spec.sandbox.container = known;
        node.handle.start_attempt(again).await.unwrap();
        assert_eq!(node.ended(9).await.cause.kind, CauseKind::Finished);

        // It ends by SIGTERM as outside, with what it started.
        let waits = "(sleep 1000 &); echo ready; sleep 1000";
        for number in [2, 3] {
            node.handle
                .start_attempt(in_image(number, waits, &lent))
                .await
                .unwrap();
            node.wait_for_console(number, "ready").await;
        }
        let by = "ann@lab".to_owned();
        let reason = StopReason::Requested { by: by.clone() };
        node.handle
            .stop(&token(2), reason, DurationMs(5_000))
            .await
            .unwrap();
        let ended = node.ended(2).await;
        assert_eq!(ended.cause.kind, CauseKind::Stopped { by }, "{ended:?}");
        assert_eq!(processes_with(&lab, 2), Vec::<u32>::new());
        // Nor does it outlive its holder.
        crate::lab::kill(lab.holder_pid(3));
        assert_eq!(node.ended(3).await.cause.kind, CauseKind::HolderFailed);
        assert_eq!(processes_with(&lab, 3), Vec::<u32>::new());
        assert_eq!(images.names(), "", "containers are left");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_cannot_be_had_is_the_cause() {
    let lab = Lab::passable();
    let Some(images) = Images::new(&lab, ContainerKind::Podman).await else {
        return;
    };
    let lent = lab.private().with_file_name("lent");
    let mut node = node(&lab, &images, &lent).await;
    let mut start = in_image(1, "true", &lent);
    start.wanted.spec.sandbox.container = "127.0.0.1:1/none:1".to_owned();
    node.handle.start_attempt(start).await.unwrap();
    let ended = node.ended(1).await;
    assert_eq!(ended.cause.kind, CauseKind::EnvironmentBuild, "{ended:?}");
    assert!(ended.cause.evidence[0].contains("podman"), "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn who_shares_a_gpu_from_an_image_finds_the_pipes_and_the_memory_of_mps() {
    let lab = Lab::passable();
    let Some(images) = Images::new(&lab, ContainerKind::Podman).await else {
        return;
    };
    let lent = lab.private().with_file_name("lent");
    let mut node = node(&lab, &images, &lent).await;
    let pipes = lent.with_file_name("mps");
    std::fs::create_dir(&pipes).unwrap();
    std::fs::write(pipes.join("control"), "here").unwrap();
    let memory = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let script = format!(
        "cat \"$CUDA_MPS_PIPE_DIRECTORY/control\" && [ -e {} ]",
        memory.path().display()
    );
    let mut start = in_image(1, &script, &lent);
    start.wanted.resources.gpus = vec![GpuShare {
        index: GpuIndex(0),
        milli: 500,
        vram_bytes: 1 << 30,
    }];
    node.handle.start_attempt(start).await.unwrap();
    let ended = node.ended(1).await;
    assert_eq!(ended.cause.kind, CauseKind::Finished, "{ended:?}");
    let out = console(&node.records(1).await, ConsoleStream::Stdout);
    assert_eq!(out, "here");
}

/// A container program whose command prints, and is asked to end, before anybody can tell that it is the command. One that
/// still fetches its image has none, and is not waited for.
#[tokio::test(flavor = "multi_thread")]
async fn a_stop_reaches_who_is_seen_in_a_container_only_later() {
    let lab = Lab::passable();
    let inits = r#"for last; do :; done
case "$last" in fetches) echo ready; exec sleep 1000;; esac
sh -c 'sh -c "$1" & sleep 1; printf appinit > /proc/$$/comm; wait' first "$last""#;
    let program = ContainerProgram {
        kind: ContainerKind::Apptainer,
        path: script(&lab.private().with_file_name("program"), inits),
    };
    let mut node = Node::with(&lab, |config| {
        config.containers = Containers {
            program: Some(program),
            ..Containers::default()
        };
    })
    .await;
    let catches = "trap 'echo bye; exit 0' TERM; echo ready; while :; do sleep 0.1; done";
    for (number, command, printed) in [(1, catches, "ready\nbye\n"), (2, "fetches", "ready\n")] {
        let mut start = start_of(number, shell(command));
        start.wanted.spec.sandbox.container = "any".to_owned();
        node.handle.start_attempt(start).await.unwrap();
        node.wait_for_console(number, "ready").await;
        let by = "ann@lab".to_owned();
        let reason = StopReason::Requested { by: by.clone() };
        let grace = DurationMs(3_600_000);
        let stopped = node.handle.stop(&token(number), reason, grace).await;
        stopped.unwrap();
        let ended = node.ended(number).await;
        assert_eq!(ended.cause.kind, CauseKind::Stopped { by }, "{ended:?}");
        let out = console(&node.records(number).await, ConsoleStream::Stdout);
        assert_eq!(out, printed, "{ended:?}");
    }
}

/// It runs them as the user of jobs, from a directory.
#[tokio::test(flavor = "multi_thread")]
async fn apptainer_runs_images_too() {
    let lab = Lab::passable();
    let Some((images, tree)) = by_apptainer(&lab) else {
        return;
    };
    let lent = lab.private().with_file_name("lent");
    let mut node = node(&lab, &images, &lent).await;
    let lent_file = lent.join("file");
    let script = format!(
        "id -u; pwd; echo \"$WORD\"; cat {}; echo made > out; echo x > \"$HOME/y\"; exit 7",
        lent_file.display()
    );
    let waits = "trap 'echo bye; exit 0' TERM; echo ready; while :; do sleep 0.1; done";
    let is_limited = executor::protections(&lab.config())
        .iter()
        .any(|line| line.starts_with("memory limit: cgroup"));
    // Once it is in its cgroup, if there are any.
    let takes = match is_limited {
        true => "while ! grep -q muster- /proc/self/cgroup; do sleep 0.05; done; ",
        false => "",
    };
    let takes = format!("{takes}dd if=/dev/zero of=/dev/null bs=200000000 count=1");
    for (number, image, script) in [
        (1, tree.clone(), script.as_str()),
        (2, tree.with_file_name("none"), "true"),
        (3, tree.clone(), waits),
        (4, tree, &takes),
    ] {
        let mut start = in_image(number, script, &lent);
        start.wanted.resources.memory_bytes = 64 << 20;
        start.wanted.spec.sandbox.container = image.to_str().unwrap().to_owned();
        node.handle.start_attempt(start).await.unwrap();
    }
    let ended = node.ended(1).await;
    let records = node.records(1).await;
    let [out, err] =
        [ConsoleStream::Stdout, ConsoleStream::Stderr].map(|one| console(&records, one));
    let work = lab.attempt(1).join("work");
    let expected = format!("65534\n{}\na  'b' \"c\"\nlent\n", types::WORKSPACE_PATH);
    assert_eq!(out, expected, "{err}");
    assert_eq!(ended.cause.kind, CauseKind::ExitCode(7), "{err}");
    assert_eq!(std::fs::read_to_string(work.join("out")).unwrap(), "made\n");
    let ended = node.ended(2).await;
    assert_eq!(ended.cause.kind, CauseKind::EnvironmentBuild, "{ended:?}");
    node.wait_for_console(3, "ready").await;
    let by = "ann@lab".to_owned();
    let reason = StopReason::Requested { by: by.clone() };
    let third = token(3);
    let stopped = node.handle.stop(&third, reason, DurationMs(5_000));
    stopped.await.unwrap();
    let ended = node.ended(3).await;
    assert_eq!(ended.cause.kind, CauseKind::Stopped { by });
    let out = console(&node.records(3).await, ConsoleStream::Stdout);
    assert_eq!(out, "ready\nbye\n");
    assert_eq!(processes_with(&lab, 3), Vec::<u32>::new());
    let ended = node.ended(4).await;
    let is_killed = ended.cause.kind == CauseKind::HostOutOfMemory;
    assert_eq!(is_killed, is_limited, "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn who_goes_into_what_apptainer_runs_is_where_its_command_is() {
    let lab = Lab::passable();
    let Some((images, tree)) = by_apptainer(&lab) else {
        return;
    };
    let lent = lab.private().with_file_name("lent");
    let mut node = node(&lab, &images, &lent).await;
    std::fs::write(tree.join("own"), "of the image\n").unwrap();
    let mut start = in_image(1, "echo $$ > pid; echo ready; exec sleep 1000", &lent);
    start.wanted.spec.sandbox.container = tree.to_str().unwrap().to_owned();
    start.secrets = vec![GivenSecret {
        used: SecretUse {
            name: "TOKEN".to_owned(),
            variable: "TOKEN".to_owned(),
        },
        value: SecretValue::new("hunter2".to_owned()).unwrap(),
    }];
    node.handle.start_attempt(start).await.unwrap();
    node.wait_for_console(1, "ready").await;

    let script = "id -u; pwd; cat /own; echo \"$WORD $TOKEN\"; kill -0 $(cat pid) && echo seen
        grep -e CapEff -e NoNewPrivs /proc/self/status; export -p | grep MUSTER_HOLD
        (sleep 1000 &); exit 7";
    let kind = SessionKind::Command {
        words: shell(script),
        terminal: None,
    };
    let (shown, code) = attend(&node, 1, &kind, ("", &[])).await;
    let expected = format!(
        "65534\n{}\nof the image\na  'b' \"c\" hunter2\nseen\nCapEff:\t0000000000000000\nNoNewPrivs:\t1\n",
        types::WORKSPACE_PATH
    );
    assert_eq!((shown, code), (expected, 7));

    let kind = SessionKind::Command {
        words: shell("stty size; echo $TERM; read word; echo got-$word; exit 5"),
        terminal: Some(SessionTerminal {
            name: "xterm-muster".to_owned(),
            size: size(101, 41),
        }),
    };
    let typed = [SessionFrame::Input(Bytes::from_static(b"hello\n"))];
    let (shown, code) = attend(&node, 1, &kind, ("xterm", &typed)).await;
    for part in ["41 101", "xterm-muster", "got-hello"] {
        assert!(shown.contains(part), "{part}: {shown:?}");
    }
    assert_eq!(code, 5, "{shown:?}");

    let by = "ann@lab".to_owned();
    let reason = StopReason::Requested { by };
    let now = DurationMs(0);
    node.handle.stop(&token(1), reason, now).await.unwrap();
    node.ended(1).await;
    assert_eq!(processes_with(&lab, 1), Vec::<u32>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_in_an_image_has_the_terminal_where_its_person_sits() {
    for kind in [
        ContainerKind::Podman,
        ContainerKind::Docker,
        ContainerKind::Apptainer,
    ] {
        let lab = Lab::passable();
        let found = match kind {
            ContainerKind::Apptainer => by_apptainer(&lab),
            ContainerKind::Podman | ContainerKind::Docker => {
                let images = Images::new(&lab, kind).await;
                images.map(|images| (images, PathBuf::from(IMAGE)))
            }
        };
        let Some((images, image)) = found else {
            continue;
        };
        let lent = lab.private().with_file_name("lent");
        let mut node = node(&lab, &images, &lent).await;
        let script = "[ -t 0 ] && tty; until [ \"$(stty size)\" = '41 101' ]; do sleep 0.05; done; read word; echo got-$word; exit 3";
        let mut start = in_image(1, script, &lent);
        let sandbox = &mut start.wanted.spec.sandbox;
        sandbox.container = image.to_str().unwrap().to_owned();
        sandbox.terminal = true;
        node.handle.start_attempt(start).await.unwrap();
        while !matches!(node.event().await, Event::Started { .. }) {}
        let answer = [
            SessionFrame::Size(size(101, 41)),
            // It begins with Ctrl-P Ctrl-Q, which elsewhere take people away from a container.
            SessionFrame::Input(Bytes::from_static(b"\x10\x11hello\n")),
        ];
        let sits = SessionKind::Terminal(size(80, 24));
        let (shown, code) = attend(&node, 1, &sits, ("/dev/", &answer)).await;
        assert!(shown.contains("got-"), "{kind:?} {shown:?}");
        assert_eq!(code, 3, "{kind:?} {shown:?}");
        let ended = node.ended(1).await;
        assert_eq!(ended.cause.kind, CauseKind::ExitCode(3), "{ended:?}");
        let recorded = console(&node.records(1).await, ConsoleStream::Stdout);
        assert!(recorded.contains("got-"), "{kind:?} {recorded:?}");
    }
}
