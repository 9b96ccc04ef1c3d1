//! The real packages, from the virtual environment that `E2E_CLIENTS` names.

mod imports;
mod remote;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use service::view::{ExperimentDetail, ExperimentList, ModelView, SubmitReply};

use super::{configure, names, steps, variables};
use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, leader_and_others, read_lossy, run_within, wait_until};
use crate::training::{index_variables, shell};

/// Importing the clients takes seconds, and the SDK waits several more whenever a task closes.
const TIMEOUT: Duration = Duration::from_mins(8);

struct Clients {
    bin: PathBuf,
    home: PathBuf,
}

/// A process group that ends with the test.
struct Daemon(Child);

impl Drop for Daemon {
    fn drop(&mut self) {
        kill_process_group(Pid::from_child(&self.0), Signal::KILL).unwrap();
        self.0.wait().unwrap();
    }
}

impl Clients {
    /// With the examples and the test scripts in its working directory.
    fn new(lab: &Lab) -> Option<Self> {
        let Some(environment) = std::env::var_os("E2E_CLIENTS") else {
            say_skipped("E2E_CLIENTS names no virtual environment with mlflow and clearml");
            return None;
        };
        let home = lab.example("tracking");
        for script in fs::read_dir("tests/tracking")
            .unwrap()
            .map(Result::unwrap)
            .filter(|entry| entry.path().is_file())
        {
            fs::copy(script.path(), home.join(script.file_name())).unwrap();
        }
        Some(Self {
            bin: Path::new(&environment).join("bin"),
            home,
        })
    }

    fn command(&self, node: &Node, words: &[&str]) -> Command {
        let mut command = node.with_environment(Command::new(self.bin.join(words[0])));
        command
            .args(&words[1..])
            .current_dir(&self.home)
            .envs(index_variables())
            .envs(variables(node));
        command.env("HOME", self.home.with_file_name("client-home"));
        command.envs([
            ("MLFLOW_DISABLE_TELEMETRY", "true"),
            ("CLEARML_SUPPRESS_UPDATE_MESSAGE", "1"),
            ("MPLBACKEND", "agg"),
        ]);
        command
    }

    fn run(&self, node: &Node, words: &[&str]) -> String {
        run_within(TIMEOUT, &mut self.command(node, words), words[1]).success()
    }

    fn daemon(&self, mut command: Command, log: &str) -> Daemon {
        use std::os::unix::process::CommandExt as _;
        let log = fs::File::create(self.home.with_file_name(log)).unwrap();
        Daemon(
            command
                .process_group(0)
                .stdout(Stdio::from(log.try_clone().unwrap()))
                .stderr(log)
                .spawn()
                .unwrap(),
        )
    }

    /// Makes the working directory a clone of a repository, with an uncommitted change.
    fn use_git(&self) {
        let script = "git init -q -b main . && git add . && git commit -qm all && git clone -q --bare . ../origin.git
            git -C ../origin.git symbolic-ref HEAD refs/heads/never-pushed
            git remote add origin \"$PWD/../origin.git\" && git fetch -q && git branch -qu origin/main
            sed -i 's/slope {slope/uncommitted {slope/' with_clearml.py";
        shell(&self.home, script);
    }
}

/// A node that can install packages.
fn builder(lab: &Lab, settings: &str) -> Node {
    let mut node = lab.machine("a");
    node.variables.extend(index_variables());
    configure(&node, settings);
    node.up(&["--new"]);
    node
}

fn finished(node: &Node, id: &str) -> ExperimentDetail {
    let done = wait_until(TIMEOUT, "it ends", || {
        Some(node.show(id)).filter(|one| one.cause.is_some())
    });
    assert_eq!(
        done.summary.state,
        "finished",
        "{:?}",
        node.muster(&["logs", id])
    );
    done
}

#[test]
fn both_examples_are_tracked_from_a_shell_and_as_jobs() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = lab.one();
    clients.use_git();
    let python = clients.bin.join("python").display().to_string();
    for (script, name, model) in [
        ("with_mlflow.py", "line-mlflow", "artifacts/model.json"),
        (
            "with_clearml.py",
            "line-clearml",
            "artifacts/model/model.json",
        ),
    ] {
        let job = node.submit_code(
            &clients.home,
            &[
                "--env",
                "MLFLOW_DISABLE_TELEMETRY=true",
                "--env",
                "CLEARML_SUPPRESS_UPDATE_MESSAGE=1",
                "--",
                &python,
                script,
                "--lr",
                "0.25",
            ],
        );
        finished(&node, &job);
        let printed = clients.run(&node, &["python", script, "--lr", "0.25"]);
        assert!(!printed.contains("analysis timed out"), "{printed}");
        let both: ExperimentList = node.ask(&[
            "ls",
            "--name",
            name,
            "--where",
            "params.lr = 0.25 and metrics.loss < 1e-6 and project = examples",
        ]);
        assert!(
            both.experiments.len() == 2 && both.experiments.iter().any(|one| one.id == job),
            "{both:?} {:?} {:?}",
            node.show(&job),
            node.muster(&["logs", &job])
        );
        for one in both.experiments {
            assert_eq!(
                (one.state.as_str(), steps(&node, &one.id, "loss")),
                ("finished", Vec::from_iter(0..20))
            );
            assert!(
                node.muster(&["get", &one.id, model, "--to", "-"])
                    .success()
                    .contains("slope")
            );
            assert!(name == "line-mlflow" || node.logs(&one.id).contains("uncommitted 3.000"));
        }
    }
    assert_eq!(names(&node, &["--all"]).len(), 4);
}

#[test]
#[ignore = "starts an MLflow server; run by the clients stage"]
fn mlflow_gets_the_same_answers_as_from_its_own_server() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = lab.one();
    let port = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
        .to_string();
    let mut server = clients.command(
        &node,
        &[
            "mlflow",
            "server",
            "--workers",
            "1",
            "--port",
            &port,
            "--backend-store-uri",
            "sqlite:///peer.db",
        ],
    );
    server
        .env_remove("MLFLOW_TRACKING_URI")
        .env("MLFLOW_SERVER_ENABLE_JOB_EXECUTION", "false");
    let _server = clients.daemon(server, "server.log");
    let ours = clients.run(&node, &["python", "mlflow_calls.py"]);
    wait_until(TIMEOUT, "the server listens", || {
        std::net::TcpStream::connect(format!("127.0.0.1:{port}")).ok()
    });
    let mut calls = clients.command(&node, &["python", "mlflow_calls.py"]);
    let theirs = run_within(
        TIMEOUT,
        calls.env("MLFLOW_TRACKING_URI", format!("http://127.0.0.1:{port}")),
        "calls",
    )
    .success();
    let answers = |text: &str| {
        text.lines()
            .filter(|line| !line.contains("View "))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let (ours, theirs) = (answers(&ours), answers(&theirs));
    let different: Vec<_> = ours
        .iter()
        .zip(&theirs)
        .filter(|(ours, theirs)| ours != theirs)
        .collect();
    assert!(
        different.is_empty() && ours.len() == theirs.len() && ours.len() > 60,
        "{different:#?}"
    );

    clients.run(&node, &["python", "mlflow_autolog.py"]);
    let models: Vec<ModelView> = node.ask(&["model", "ls"]);
    assert_eq!(
        models[0].versions[0].experiment,
        node.show("grid").summary.id
    );
    assert!(
        node.muster(&["get", "grid", "--list"])
            .success()
            .contains("MLmodel")
    );
}

#[test]
#[ignore = "takes a minute; run by the clients stage"]
fn clearml_reads_back_all_it_reports_although_the_leader_is_killed() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let nodes = lab.three();
    let (leader, [entry, other]) = leader_and_others(&nodes);
    let mut script = clients.command(entry, &["python", "clearml_sdk.py"]);
    let output = std::thread::scope(|scope| {
        let running = scope.spawn(|| run_within(TIMEOUT, &mut script, "clearml_sdk.py"));
        wait_until(TIMEOUT, "the task runs", || {
            (running.is_finished() || !names(entry, &[]).is_empty()).then_some(())
        });
        leader.kill();
        running.join().unwrap()
    });
    assert!(
        !format!("{output:?}").contains("Action failed"),
        "{output:?}"
    );
    output.success();
    let script = other.muster(&["show", "all features", "--diff"]).success();
    assert!(script.contains("+import tempfile"), "{script}");
    let read = "from clearml import Task; print(Task.get_task(task_name='all features').artifacts['settings'].get(force_download=True))";
    assert!(
        clients
            .run(other, &["python", "-c", read])
            .contains("{'k': 1}")
    );
    other
        .muster(&["edit", "copy", "--param", "lr=0.7"])
        .success();
    let read = "from clearml import Task; print(Task.get_task(task_name='copy').get_parameters(cast=True)['General/lr'])";
    assert_eq!(clients.run(entry, &["python", "-c", read]), "0.7\n");
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn clearml_tasks_optimizers_and_pipelines_run_on_the_cluster() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = builder(&lab, "");
    clients.use_git();
    clients.run(
        &node,
        &[
            "python",
            "with_clearml.py",
            "--lr",
            "0.25",
            "--queue",
            "default",
        ],
    );
    let base = finished(&node, "line-clearml").summary.id;
    assert!(
        node.logs(&base).contains("uncommitted 3.000"),
        "{}",
        node.logs(&base)
    );
    assert!(
        node.muster(&["show", &base, "--diff"])
            .success()
            .contains("+    print(f\"uncommitted")
    );
    assert!(
        node.muster(&["show", &base, "--packages"])
            .success()
            .contains("clearml==")
    );
    let again: SubmitReply = node.ask(&["rerun", &base]);
    finished(&node, &again.id);
    for id in [&base, &again.id] {
        assert_eq!(steps(&node, id, "loss"), Vec::from_iter(0..20));
    }
    clients.run(
        &node,
        &["python", "clearml_automation.py", &base, "optimize"],
    );
    clients.run(
        &node,
        &["python", "clearml_automation.py", &base, "pipeline"],
    );

    node.muster(&["queue", "resources", "gpu_2", "--gpus", "2"])
        .success();
    let task = [
        "clearml-task",
        "--project",
        "p",
        "--name",
        "on gpus",
        "--script",
        "with_clearml.py",
        "--packages",
        "clearml",
        "--queue",
        "gpu_2",
    ];
    clients.run(&node, &task);
    let waiting = node.show("on gpus");
    assert_eq!(
        (waiting.summary.state.as_str(), waiting.resources.gpu_milli),
        ("queued", Some(2_000))
    );
}

#[test]
#[ignore = "waits for the agent's heartbeat; run by the clients stage"]
fn a_real_agent_serves_a_queue_and_its_task_is_requeued_when_it_is_killed() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = builder(&lab, "tracking_heartbeat_timeout = \"40s\"");
    let (release, started) = (lab.path().join("release"), lab.path().join("started"));
    let script = format!(
        "import os, time\nopen({started:?}, 'w').write(str(os.getpgid(0)))\nwhile not os.path.exists({release:?}): time.sleep(0.1)\nprint('released')\n"
    );
    fs::write(clients.home.join("waits.py"), script).unwrap();
    let agent = |log| {
        let mut agent = clients.command(
            &node,
            &[
                "clearml-agent",
                "daemon",
                "--queue",
                "by_agent",
                "--create-queue",
                "--cpu-only",
                "--foreground",
            ],
        );
        agent.env("CLEARML_AGENT_SKIP_PYTHON_ENV_INSTALL", "1").env(
            "CLEARML_AGENT_SKIP_PIP_VENV_INSTALL",
            clients.bin.join("python"),
        );
        agent
            .env("PYTHONUNBUFFERED", "1")
            .env("CLEARML_AGENT_DISABLE_UPDATE_CHECK", "1");
        clients.daemon(agent, log)
    };
    let first = agent("first.log");
    wait_until(TIMEOUT, "the agent listens", || {
        read_lossy(&clients.home.with_file_name("first.log"))
            .contains("No tasks in")
            .then_some(())
    });
    clients.run(
        &node,
        &[
            "clearml-task",
            "--project",
            "p",
            "--name",
            "waits",
            "--script",
            "waits.py",
            "--packages",
            "clearml",
            "--queue",
            "by_agent",
        ],
    );
    wait_until(TIMEOUT, "the task starts", || {
        started.exists().then_some(())
    });
    drop(first);
    wait_until(TIMEOUT, "it is requeued", || {
        (node.show("waits").summary.state == "queued").then_some(())
    });
    fs::write(release, "").unwrap();
    let _second = agent("second.log");
    assert!(
        finished(&node, "waits").attempts.is_empty(),
        "muster did not run it"
    );
    assert!(node.logs("waits").contains("released"));
}

#[test]
#[ignore = "needs the real packages: .ci/run clients"]
fn tensorboard_media_are_what_tensorboard_reads() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = lab.one();
    let python = clients.bin.join("python");
    let command = [
        "--env-mode",
        "none",
        "--",
        python.to_str().unwrap(),
        "tensorboard_media.py",
        "write",
    ];
    let id = node.submit_code(&clients.home, &command);
    finished(&node, &id);
    for (command, directory) in [("get", "outputs"), ("media", "media")] {
        node.muster(&[
            command,
            &id,
            "--to",
            clients.home.join(directory).to_str().unwrap(),
        ])
        .success();
    }
    assert_eq!(
        clients.run(&node, &["python", "tensorboard_media.py", "check", "media"]),
        "12\n"
    );
}
