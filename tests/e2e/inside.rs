//! Going inside running experiments through another node: commands, terminals and ports.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use crate::harness::{Lab, Node, PATIENCE, run, wait_until};
use crate::secrets::{is_root, leave_out_job_user, node_of_nobody};
use crate::sharing::Person;

/// Two nodes; what is submitted with [`FAR`] runs on the second.
fn two(lab: &Lab) -> [Node; 2] {
    let (a, mut b) = (lab.machine("a"), lab.machine("b"));
    leave_out_job_user(&b);
    // As below `nohup`, and as a script starts it with `&`: what runs on it hears its signals all the same.
    b.wrapper = ["env", "--ignore-signal=HUP,INT,QUIT"]
        .map(str::to_owned)
        .to_vec();
    a.up(&["--new"]);
    b.up(&["--join", &a.first_token()]);
    [a, b]
}

const FAR: [&str; 2] = ["--constraint", "machine=b"];

fn start(node: &Node, arguments: &[&str]) -> String {
    let id = node.submit(&[&FAR, arguments].concat());
    node.wait_state(&id, &["running"]);
    id
}

/// Runs the client in a terminal of 101 columns and 41 lines, in which `typed` is typed.
fn in_terminal(node: &Node, arguments: &[&str], typed: &str) -> Command {
    let client = node.client(arguments);
    let words = std::iter::once(client.get_program()).chain(client.get_args());
    let quoted: Vec<String> = words
        .map(|word| format!("'{}'", word.to_str().unwrap()))
        .collect();
    let line = format!("stty rows 41 cols 101; exec {}", quoted.join(" "));
    let typed_file = node.home.join("typed");
    fs::write(&typed_file, typed).unwrap();
    let mut command = node.with_environment(Command::new("script"));
    command
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .env("TERM", "xterm-muster")
        .stdin(File::open(typed_file).unwrap());
    command
}

/// Whether a process lives that has this among its arguments.
fn is_alive(argument: &str) -> bool {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let mut arguments = processes.filter_map(|one| fs::read(one.path().join("cmdline")).ok());
    let wanted = argument.as_bytes();
    arguments.any(|all| all.split(|byte| *byte == 0).any(|one| one == wanted))
}

#[test]
fn a_command_runs_inside_an_experiment_on_another_node_and_ends_with_it() {
    let lab = Lab::new();
    let [a, _b] = two(&lab);
    let id = start(&a, &["--env", "COLOUR=blue", "--", "sleep", "600"]);
    let exec = |words: &[&str]| a.muster(&[&["exec", &id, "--"], words].concat());

    // Every byte, more than all that waits on the way, each stream for itself, and the code.
    let (sent, got) = (lab.path().join("sent"), lab.path().join("got"));
    let bytes: Vec<u8> = (0..750_000_u32).flat_map(u32::to_le_bytes).collect();
    fs::write(&sent, &bytes).unwrap();
    let mut carrying = a.client(&["exec", &id, "--", "sh", "-c", "cat; echo done >&2; exit 7"]);
    let mut carrying = carrying
        .stdin(File::open(&sent).unwrap())
        .stdout(File::create(&got).unwrap())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut errors = String::new();
    let mut stderr = carrying.stderr.take().unwrap();
    stderr.read_to_string(&mut errors).unwrap();
    assert_eq!(carrying.wait().unwrap().code(), Some(7), "{errors}");
    assert_eq!(errors, "done\n");
    assert!(fs::read(&got).unwrap() == bytes, "what came back differs");

    let seen = exec(&["sh", "-c", "echo $COLOUR $MUSTER_EXPERIMENT_ID; pwd"]).success();
    let (variables, directory) = seen.split_once('\n').unwrap();
    assert_eq!(variables, format!("blue {id}"));
    assert!(
        ["/work", types::WORKSPACE_PATH]
            .iter()
            .any(|end| directory.trim().ends_with(end)),
        "{directory}"
    );
    let missing = exec(&["no-such-program"]).failure(127);
    assert!(missing.contains("no-such-program"), "{missing}");

    // What it leaves behind does not hold it up, and goes with the experiment.
    let left = format!("600.{}", std::process::id());
    exec(&["sh", "-c", &format!("setsid sleep {left} &")]).success();
    wait_until(PATIENCE, "it runs", || is_alive(&left).then_some(()));
    a.muster(&["stop", &id]).success();
    a.wait_end(&id);
    assert!(!is_alive(&left), "it outlived its experiment");

    let over = exec(&["true"]).failure(1);
    assert!(over.contains("is over"), "{over}");
    let ledger = a.muster(&["audit"]).success();
    assert!(ledger.contains("on b: runs: no-such-program"), "{ledger}");
}

/// Where experiments are kept apart from their machine, so is whoever goes inside one.
#[test]
fn who_goes_inside_sees_what_the_experiment_sees() {
    if !is_root() {
        return;
    }
    let (lab, other) = (Lab::new(), Lab::new());
    let of_root = lab.machine("b");
    leave_out_job_user(&of_root);
    for node in [of_root, node_of_nobody(&other)] {
        node.up(&["--new"]);
        let id = node.submit(&["--", "sleep", "654321"]);
        node.wait_state(&id, &["running"]);
        let user = node.muster(&["exec", &id, "--", "id", "-u"]).success();
        assert_ne!(user.trim(), "0");
        let script =
            "for p in /proc/[0-9]*; do tr '\\0' ' ' <$p/cmdline; echo; done; touch here; exit 3";
        let seen = node.muster(&["exec", &id, "--", "sh", "-c", script]);
        assert_eq!(seen.code, 3, "{seen:?}");
        assert!(seen.out.contains("sleep 654321"), "{seen:?}");
        // The first process of the experiment, its command, the shell, and its own children.
        assert!(seen.out.lines().count() < 6, "{seen:?}");
        let key = node.data().join("node.key");
        let key = key.to_str().unwrap();
        assert_ne!(node.muster(&["exec", &id, "--", "cat", key]).code, 0);
        node.muster(&["stop", &id]).success();
    }
}

#[test]
fn only_the_owner_and_administrators_go_inside_and_only_where_it_runs() {
    let lab = Lab::new();
    let a = lab.one();
    let (ann, eve) = (Person::of(&a, "ann"), Person::of(&a, "eve"));
    let id = ann.submit(&["--", "sleep", "600"]);
    a.wait_state(&id, &["running"]);
    let words = ["exec", &id, "--", "echo", "inside"];
    assert_eq!(run(&mut ann.client(&words), "exec").success(), "inside\n");
    assert_eq!(a.muster(&words).success(), "inside\n");
    let refused = run(&mut eve.client(&words), "exec").failure(1);
    assert!(refused.contains("another user"), "{refused}");
    let refused = run(&mut eve.client(&["forward", &id, "0:80"]), "forward").failure(1);
    assert!(refused.contains("another user"), "{refused}");

    let rank = a
        .muster(&["exec", "--rank", "1", &id, "--", "true"])
        .failure(1);
    assert!(rank.contains("has no rank 1"), "{rank}");
    let terminal = a.muster(&["exec", "-t", &id, "--", "true"]).failure(1);
    assert!(terminal.contains("terminal"), "{terminal}");
    let waiting = a.submit(&["--cpus", "1000", "--", "true"]);
    let early = a.muster(&["exec", &waiting, "--", "true"]).failure(1);
    assert!(early.contains("is queued"), "{early}");
    // A ticket of nobody.
    let (status, body) = a.post("/api/v1/sessions", r#"{"ticket":"00"}"#);
    assert_eq!(status, 400, "{body}");
}

#[test]
fn a_command_with_a_terminal_knows_its_size_and_takes_what_is_typed() {
    let lab = Lab::new();
    let [a, _b] = two(&lab);
    let id = start(&a, &["--", "sleep", "600"]);
    let script = "stty size; echo $TERM; read word; echo got-$word; exit 5";
    let words = ["exec", "-t", &id, "--", "sh", "-c", script];
    let seen = run(&mut in_terminal(&a, &words, "hello\n"), "exec -t");
    assert_eq!(seen.code, 5, "{seen:?}");
    for part in ["41 101", "xterm-muster", "got-hello"] {
        assert!(seen.out.contains(part), "{part}: {seen:?}");
    }
}

#[test]
fn an_experiment_with_a_terminal_begins_with_its_person_and_ends_when_the_terminal_is_closed() {
    let lab = Lab::new();
    let [a, _b] = two(&lab);
    let submit = |name: &str, script: &str| {
        let words = ["run", "--no-source", "--tty", "--name", name];
        let words = [&words, &FAR[..], &["--", "sh", "-c", script]].concat();
        in_terminal(&a, &words, "hello\n")
    };
    let mut talking = submit("talks", "stty size; read word; echo got-$word; exit 3");
    let seen = run(&mut talking, "run --tty");
    assert_eq!(seen.code, 3, "{seen:?}");
    assert!(
        seen.out.contains("41 101") && seen.out.contains("got-hello"),
        "{seen:?}"
    );
    a.wait_end("talks");
    assert!(a.logs("talks").contains("got-hello"), "it is recorded too");

    let mut left = submit(
        "left",
        "trap \"echo hung-up; exit 4\" HUP; echo here; while :; do sleep 0.1; done",
    );
    let mut left = left.stdout(Stdio::null()).spawn().unwrap();
    wait_until(PATIENCE, "its first words", || {
        let out = a.muster(&["logs", "left"]);
        out.out.contains("here").then_some(())
    });
    // With it goes the terminal that it made.
    left.kill().unwrap();
    left.wait().unwrap();
    let ended = a.wait_end("left");
    assert_eq!(ended.summary.state, "stopped", "{ended:?}");
    assert!(ended.summary.reason.contains("its terminal"), "{ended:?}");
    let said = a.logs("left");
    assert!(said.contains("hung-up"), "{said:?}: {ended:?}");
}

#[test]
fn a_port_of_an_experiment_is_reached_through_another_node_and_no_other_port_is() {
    let lab = Lab::new();
    let [a, b] = two(&lab);
    let script = "import http.server as h; s = h.ThreadingHTTPServer(('127.0.0.1', 0), h.SimpleHTTPRequestHandler); print('port', s.server_port, flush=True); s.serve_forever()";
    let id = start(&a, &["--", "python3", "-c", script]);
    let port = wait_until(PATIENCE, "its port", || {
        Some(a.logs(&id).split("port ").nth(1)?.trim().to_owned())
    });
    let mut forward = a.client(&["forward", &id, &format!("0:{port}")]);
    let forward = forward.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut forward = forward.spawn().unwrap();
    let mut url = String::new();
    let stdout = forward.stdout.take().unwrap();
    BufReader::new(stdout).read_line(&mut url).unwrap();
    let address = url.trim().strip_prefix("http://").unwrap().to_owned();
    let asking: Vec<_> = (0..8)
        .map(|_| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
            stream
        })
        .collect();
    for mut stream in asking {
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(
            answer.contains("200 OK") && answer.contains("Directory listing"),
            "{answer}"
        );
    }

    // The node's own interface listens there too, and is none of its business.
    let own = b.tcp();
    let own = own.rsplit(':').next().unwrap();
    let mut other = a.client(&["forward", &id, &format!("0:{own}")]);
    let mut other = other
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut url = String::new();
    BufReader::new(other.stdout.take().unwrap())
        .read_line(&mut url)
        .unwrap();
    let mut stream = TcpStream::connect(url.trim().strip_prefix("http://").unwrap()).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    assert!(answer.is_empty());
    let mut said = String::new();
    BufReader::new(other.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok)
        .find(|line| line.contains("nothing of this experiment listens"))
        .inspect(|line| said.push_str(line));
    assert!(said.contains(&format!("{port} (python3)")), "{said}");
    other.kill().unwrap();
    other.wait().unwrap();

    a.muster(&["stop", &id]).success();
    assert!(
        forward.wait().unwrap().success(),
        "it ends with the experiment"
    );
    let mut told = String::new();
    forward
        .stderr
        .take()
        .unwrap()
        .read_to_string(&mut told)
        .unwrap();
    assert!(told.contains(&format!("{id} is stopped")), "{told}");
}
