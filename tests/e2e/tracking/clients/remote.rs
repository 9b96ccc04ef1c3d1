//! ClearML tasks that were recorded or defined elsewhere, and run on the cluster.

use std::fs;

use service::view::SubmitReply;

use super::{Clients, Daemon, TIMEOUT, builder, finished};
use crate::harness::{Lab, Node, read_lossy, wait_until};
use crate::images::python_image;
use crate::training::shell;

const TRAIN: &str = r#"import argparse
from clearml import Task
task = Task.init("examples", "laptop")
parser = argparse.ArgumentParser()
parser.add_argument("--lr", type=float, default=0.5)
parser.add_argument("--epochs", type=int, default=1)
arguments = parser.parse_args()
task.connect(vars(arguments))
model = task.connect({"depth": 2}, name="model")
open("result.txt", "w").write(f"committed {arguments.lr} {arguments.epochs} {model['depth']}")
"#;

const NOTEBOOK: &str = r#"{"nbformat": 4, "nbformat_minor": 4, "metadata": {}, "cells": [{"cell_type": "code", "metadata": {}, "outputs": [],
"execution_count": null, "source": ["import os, six\n", "%time open('result.txt', 'w').write(six.__version__ + os.environ['SITE'])"]}]}"#;

fn result(node: &Node, id: &str) -> String {
    finished(node, id);
    let listed = node.muster(&["get", id, "--list"]).success();
    assert!(
        !listed.contains(".py") && !listed.contains(".git"),
        "{listed}"
    );
    node.muster(&["get", id, "result.txt", "--to", "-"])
        .success()
}

/// Serves the origin of the working directory over HTTP, behind a password. Returns its port.
fn serve_git(clients: &Clients, node: &Node) -> (Daemon, String) {
    let port = clients.home.with_file_name("port");
    let script = clients.home.join("git_server.py");
    let mut server = clients.command(
        node,
        &["python", script.to_str().unwrap(), port.to_str().unwrap()],
    );
    server.current_dir(clients.home.parent().unwrap());
    let daemon = clients.daemon(server, "git.log");
    let port = wait_until(TIMEOUT, "git is served", || {
        Some(read_lossy(&port)).filter(|port| !port.is_empty())
    });
    (daemon, port)
}

fn parameters(node: &Node, id: &str) -> String {
    let all = node.show(id).parameters.into_iter();
    Vec::from_iter(all.map(|(name, value)| format!("{name}={value}"))).join(" ")
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_run_from_a_laptop_is_cloned_onto_the_cluster_with_other_parameters() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = builder(&lab, "");
    fs::write(clients.home.join("train.py"), TRAIN).unwrap();
    fs::write(
        clients.home.join("metrics.csv"),
        "step,of_last_year\n1,0.9\n",
    )
    .unwrap();
    clients.use_git();
    shell(&clients.home, "sed -i s/committed/changed/ train.py");
    clients.run(&node, &["python", "train.py", "--epochs", "7"]);
    let laptop = node.show("laptop").summary.id;

    let clone = |id: &str, changes: &[&str]| {
        let reply: SubmitReply = node.ask(&[&["clone", id], changes].concat());
        assert!(
            !format!("{:?}", reply.warnings).contains("parameter"),
            "{reply:?}"
        );
        reply.id
    };
    let changes = "--param Args/lr=0.1 --param model.depth=5 --cpus 0.5";
    let first = clone(&laptop, &Vec::from_iter(changes.split(' ')));
    assert_eq!(result(&node, &first), "changed 0.1 7 5");
    let second = clone(&first, &["--param", "epochs=9"]);
    assert_eq!(result(&node, &second), "changed 0.1 9 5");

    assert!(parameters(&node, &laptop).ends_with("lr=0.5 epochs=7 lr=0.5 model/depth=2"));
    assert!(parameters(&node, &second).ends_with("lr=0.1 epochs=9 lr=0.1 model/depth=5"));
    let shown = node.show(&first);
    assert_eq!(
        (
            shown.summary.project.as_str(),
            shown.origin.unwrap().experiment
        ),
        ("examples", laptop.clone())
    );
    assert!(
        node.muster(&["show", &second, "--diff"])
            .success()
            .contains("+open(\"result.txt\", \"w\").write(f\"changed")
    );
    assert!(
        !node
            .muster(&["metrics", &first])
            .success()
            .contains("of_last_year")
    );

    clients.run(&node, &["python", "with_mlflow.py"]);
    for (words, reason) in [
        (
            &["clone", "line-mlflow"][..],
            "neither the command line nor the packages",
        ),
        (&["clone", &laptop, "--", "python", "train.py"], "--param"),
        (&["clone", &laptop, "--param=model/depth=2.5"], "an integer"),
        (&["clone", &second, "--param=model/depth=x"], "an integer"),
    ] {
        let refusal = format!("{:?}", node.muster(words));
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_queue_gives_its_tasks_a_private_repository_and_a_rerun_keeps_commit_and_packages() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = builder(&lab, "");
    fs::write(clients.home.join("study.ipynb"), NOTEBOOK).unwrap();
    fs::write(clients.home.join("more.txt"), "six==1.16.0\n").unwrap();
    clients.use_git();
    shell(&clients.home, "git -C ../origin.git update-server-info");
    let (_server, port) = serve_git(&clients, &node);

    let password = lab.path().join("password");
    fs::write(&password, "s3cret pass").unwrap();
    node.muster(&[
        "secret",
        "set",
        "GIT",
        "--from-file",
        password.to_str().unwrap(),
    ])
    .success();
    node.muster(&[
        "queue",
        "inputs",
        "default",
        "--secret",
        "CLEARML_AGENT_GIT_PASS=GIT",
        "--env",
        "SITE=old",
    ])
    .success();
    node.muster(&[
        "queue",
        "inputs",
        "default",
        "--env",
        "CLEARML_AGENT_GIT_USER=reader",
        "--env",
        "SITE= here",
    ])
    .success();
    let enqueue = format!(
        "from clearml import Task
task = Task.create('examples', 'private')
task.set_script(repository='http://127.0.0.1:{port}/origin.git', branch='main', entry_point='study.ipynb', working_dir='.')
task.set_packages(['-r more.txt'])
Task.enqueue(task, 'default')"
    );
    clients.run(&node, &["python", "-c", &enqueue]);
    let task = node.show("private").summary.id;
    assert_eq!(result(&node, &task), "1.16.0 here");

    let commit = read_lossy(&clients.home.join(".git/refs/heads/main"));
    shell(
        &clients.home,
        "echo six==1.17.0 > more.txt; git commit -qam later; git push -q; git -C ../origin.git update-server-info",
    );
    let again: SubmitReply = node.ask(&["rerun", &task]);
    assert_eq!(result(&node, &again.id), "1.16.0 here");
    for id in [&task, &again.id] {
        assert_eq!(node.show(id).source.unwrap().revision, commit.trim());
        assert!(
            node.muster(&["show", id, "--packages"])
                .success()
                .contains("six==1.16.0")
        );
    }
    assert_runs_an_older_tag(&clients, &node, &enqueue);
}

fn assert_runs_an_older_tag(clients: &Clients, node: &Node, enqueue: &str) {
    shell(
        &clients.home,
        "git tag v1 HEAD~; git push -q --tags; git -C ../origin.git update-server-info",
    );
    let by_tag = enqueue
        .replace("'main'", "'v1'")
        .replace("private", "tagged");
    clients.run(node, &["python", "-c", &by_tag]);
    assert_eq!(result(node, &node.show("tagged").summary.id), "1.16.0 here");
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_task_runs_in_its_image_with_its_packages_arguments_and_setup_script() {
    let lab = Lab::new();
    let Some((clients, image)) = Clients::new(&lab).zip(python_image(&lab, "podman")) else {
        return;
    };
    let node = builder(&lab, "");
    let script = "import os, base, clearml\nclearml.Task.init()\nopen('result.txt', 'w').write(os.environ['A'] + os.environ['B'])";
    let enqueue = format!(
        "from clearml import Task
for name, arguments in [('image', '--ipc=host -e A=given'), ('escape', '--privileged')]:
    task = Task.create('examples', name)
    task.set_script(diff={script:?}, entry_point='train.py', working_dir='.')
    task.set_packages(['base'])
    task.set_base_docker(docker_image='{image}', docker_arguments=arguments, docker_setup_bash_script=['cd /', 'export B=-set-up'])
    try:
        Task.enqueue(task, 'default')
    except Exception as error:
        print(error)"
    );
    let printed = clients.run(&node, &["python", "-c", &enqueue]);
    assert!(
        printed.contains("does not allow the Docker argument --privileged"),
        "{printed}"
    );
    assert_eq!(result(&node, "image"), "given-set-up");
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_clone_of_a_module_gets_changed_parameters_and_keeps_its_subcommand() {
    let lab = Lab::new();
    let Some(clients) = Clients::new(&lab) else {
        return;
    };
    let node = builder(&lab, "");
    let with_subcommand = TRAIN
        .replace("laptop", "staged")
        .replace(
            "arguments = ",
            "parser.add_subparsers(dest='stage').add_parser('fit')\narguments = ",
        )
        .replace("committed", "{arguments.stage}");
    fs::write(clients.home.join("train.py"), TRAIN).unwrap();
    fs::write(clients.home.join("staged.py"), with_subcommand).unwrap();
    let option =
        "parser.add_argument('--ema', action=argparse.BooleanOptionalAction)\narguments = ";
    let with_switch = TRAIN
        .replace("arguments = ", option)
        .replace("committed", "{arguments.ema}")
        .replace("laptop", "switched");
    fs::write(clients.home.join("switched.py"), with_switch).unwrap();
    clients.use_git();
    for (words, name, expected) in [
        (&["train", "--epochs", "7"], "laptop", "committed 0.5 8 2"),
        (&["staged", "--lr=0.3", "fit"], "staged", "fit 0.3 8 2"),
        (
            &["switched", "--epochs=3", "--no-ema"],
            "switched",
            "False 0.5 8 2",
        ),
    ] {
        clients.run(&node, &[&["python", "-m"][..], words].concat());
        let clone: SubmitReply = node.ask(&["clone", name, "--param", "epochs=8"]);
        assert_eq!(node.show(&clone.id).summary.project, "examples");
        assert_eq!(result(&node, &clone.id), expected);
    }
}

#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_task_that_is_enqueued_again_keeps_every_earlier_console() {
    let lab = Lab::new();
    let node = builder(&lab, "");
    let client = crate::tracking::Client::of(&node);
    let call =
        |endpoint: &str, body| client.post(&format!("/v2.23/{endpoint}"), &body)["data"].take();
    let script = serde_json::json!({"entry_point": "t.py", "diff": "print('MARK job'); raise SystemExit(1)", "requirements": {"pip": "clearml"}});
    let task = call(
        "tasks.create",
        serde_json::json!({"name": "retried", "script": script}),
    )["id"]
        .take();
    let id = task.as_str().unwrap();
    call(
        "events.add",
        serde_json::json!({"task": task, "type": "log", "msg": "MARK laptop", "timestamp": 1_000}),
    );
    for _ in 0..2 {
        call("tasks.enqueue", serde_json::json!({"task": task}));
        wait_until(TIMEOUT, "it fails", || {
            (node.show(id).summary.state == "failed").then_some(())
        });
    }
    let log = call(
        "events.get_task_log",
        serde_json::json!({"task": task, "order": "asc"}),
    )
    .to_string();
    let marks = Vec::from_iter(log.split("MARK ").skip(1).map(|rest| &rest[..3]));
    assert_eq!(marks, ["lap", "job", "job"], "{log}");
    let first_job = format!("job:{id}");
    assert!(node.logs(&first_job).contains("MARK job"));

    let repeated = |text: &str| {
        let rerun: SubmitReply = node.ask(&["rerun", text]);
        (node.show(&rerun.id).origin.unwrap().experiment, rerun.id)
    };
    assert_ne!(repeated(id).0, id, "the task means its latest job");
    let (original, rerun) = repeated(&first_job);
    assert_eq!(original, id);
    wait_until(TIMEOUT, "the rerun fails", || {
        (node.show(&rerun).summary.state == "failed").then_some(())
    });
    let refused = node.muster(&["verify", &first_job, "--against", &rerun]);
    assert!(refused.failure(1).contains("was enqueued again"));
}

const MARKS_ITSELF: &str = r#"import os, time
from clearml import Task
task = Task.init()
def save():
    time.sleep(12)
    print("saved")
task.register_abort_callback(save, 60) if task.name == "aborted" else None
print("ready", flush=True)
if task.name == "crashes":
    os.abort()
if task.name.startswith("marks"):
    task.mark_failed(status_message="diverged") if "failed" in task.name else task.mark_stopped()
time.sleep(0 if task.name.endswith("exits") else 600)
"#;

/// `clearml-agent` gives these tasks the same statuses.
#[test]
#[ignore = "installs packages; run by the clients stage"]
fn a_task_that_is_marked_as_stopped_or_failed_ends_with_that_status() {
    let lab = Lab::new();
    let node = builder(&lab, "");
    let client = crate::tracking::Client::of(&node);
    let call =
        |endpoint: &str, body| client.post(&format!("/v2.23/{endpoint}"), &body)["data"].take();
    let script = serde_json::json!({"entry_point": "t.py", "diff": MARKS_ITSELF, "requirements": {"pip": "clearml"}});
    for (name, outside_call, state, printed) in [
        ("marks-stopped", None, "stopped", "ready"),
        ("marks-failed", None, "failed", "marked as failed"),
        ("marks-failed-exits", None, "failed", "marked as failed"),
        ("waits", Some("tasks.failed"), "failed", "marked as failed"),
        ("aborted", Some("tasks.stop"), "stopped", "saved"),
        ("crashes", None, "failed", "signal 6"),
    ] {
        let task = call(
            "tasks.create",
            serde_json::json!({"name": name, "script": script}),
        )["id"]
            .take();
        let id = task.as_str().unwrap();
        call("tasks.enqueue", serde_json::json!({"task": task}));
        wait_until(TIMEOUT, "it runs", || {
            node.muster(&["logs", id])
                .out
                .contains("ready")
                .then_some(())
        });
        if let Some(endpoint) = outside_call {
            call(endpoint, serde_json::json!({"task": task}));
        }
        assert_eq!(node.wait_end(id).summary.state, state, "{name}");
        assert_eq!(
            call("tasks.get_by_id", serde_json::json!({"task": task}))["task"]["status"],
            state,
            "{name}"
        );
        let said = format!(
            "{:?} {:?}",
            node.muster(&["logs", id]),
            node.muster(&["show", id])
        );
        assert!(said.contains(printed), "{name}: {said}");
    }
}
