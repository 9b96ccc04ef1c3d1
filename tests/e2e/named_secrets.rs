//! Secrets by name: a command and the build of its packages have them, and nothing that is kept or shown does.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use service::view::{SecretView, SubmitReply, TokenCreated};

use crate::environments::{make_wheel, project};
use crate::harness::{Lab, Node, PATIENCE, read_lossy, run, wait_until};

/// Found nowhere but where it is meant to be.
const VALUE: &str = "xK9-canary/4711+zq";
/// The same as base64.
const ENCODED: &str = "eEs5LWNhbmFyeS80NzExK3px";

pub(crate) fn set(node: &Node, name: &str, value: &str, more: &[&str]) -> String {
    let mut arguments = vec!["secret", "set", name];
    arguments.extend(more);
    let mut command = node.client(&arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("muster starts");
    let mut stdin = child.stdin.take().unwrap();
    writeln!(stdin, "{value}").unwrap();
    drop(stdin);
    let done = child.wait_with_output().unwrap();
    assert!(done.status.success(), "{done:?}");
    String::from_utf8(done.stdout).unwrap()
}

/// Files below a directory that hold one of these texts.
fn holding(directory: &Path, texts: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            let path = entry.path();
            // Gone meanwhile, or a link, or a socket: holds nothing of its own.
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => directories.push(path),
                Ok(kind) if kind.is_file() => {
                    let text = read_lossy(&path);
                    if texts.iter().any(|secret| text.contains(secret)) {
                        found.push(path);
                    }
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
    found
}

/// Prints its secret in several forms, waits until a file is there, and dies with the secret on its lips.
fn printing(go: &Path) -> String {
    format!(
        "test \"$TOKEN\" = \"$OTHER\" && echo length ${{#TOKEN}}; echo it is $TOKEN
        printf %s $TOKEN | base64; printf 'metric: %s=1 step=1\\n' $TOKEN
        printf %.9s \"$TOKEN\"; sleep 0.2; echo \"$TOKEN\" | cut -c10-
        while [ ! -e {} ]; do sleep 0.05; done
        echo \"ValueError: no $TOKEN\" >&2; exit 3",
        go.display()
    )
}

#[test]
fn a_job_on_another_node_has_its_secret_and_no_disk_and_no_answer_does() {
    let lab = Lab::new();
    let a = lab.machine("a");
    a.up(&["--new"]);
    let b = lab.machine("b");
    b.up(&["--join", &a.first_token()]);
    let said = set(&a, "TOKEN", VALUE, &[]);
    assert!(said.contains("TOKEN is set, for you alone"), "{said}");
    let go = lab.path().join("go");
    let script = printing(&go);
    let id = a.submit(&[
        "--constraint",
        "machine=b",
        "--secret",
        "TOKEN",
        "--secret",
        "OTHER=TOKEN",
        "--",
        "sh",
        "-c",
        &script,
    ]);
    let shown =
        "length 18\nit is ***TOKEN***\n***TOKEN***\nmetric: ***TOKEN***=1 step=1\n***TOKEN***\n";
    wait_until(PATIENCE, "it has printed all", || {
        let output = a.muster(&["logs", &id]).out;
        (output == shown).then_some(())
    });
    // Also while it runs.
    assert_eq!(
        holding(lab.path(), &[VALUE, ENCODED]),
        Vec::<PathBuf>::new()
    );
    fs::write(&go, "").unwrap();
    let detail = a.wait_end(&id);
    let cause = detail.cause.as_ref().unwrap();
    assert_eq!(cause.exit_code, 3, "{cause:?}");
    let evidence = cause.evidence.join("\n");
    assert!(
        evidence.contains("ValueError: no ***TOKEN***"),
        "{evidence}"
    );
    assert_eq!(detail.attempts[0].nodes[0].name, "b");

    let secrets: Vec<SecretView> = b.ask(&["secret", "ls"]);
    assert_eq!(secrets[0].used_for.as_ref(), Some(&id));
    let again: SubmitReply = a.ask(&["rerun", &id]);
    assert_eq!(a.wait_end(&again.id).cause.unwrap().exit_code, 3);
    for asked in [
        vec!["--json", "show", &id],
        vec!["--json", "why", &id],
        vec!["--json", "metrics", &id],
        vec!["--json", "audit", "--limit", "1000"],
    ] {
        let answer = a.muster(&asked).success();
        assert!(
            !answer.contains(VALUE) && !answer.contains(ENCODED),
            "{answer}"
        );
    }
    a.muster(&["secret", "rm", "TOKEN"]).success();
    let refused = a.muster(&["rerun", &id]).failure(1);
    assert!(refused.contains("muster secret set TOKEN"), "{refused}");
    let refused = a.muster(&["secret", "set", "TOKEN", VALUE]).failure(1);
    assert!(
        refused.contains("not accepted on the command line"),
        "{refused}"
    );
    assert_eq!(
        holding(lab.path(), &[VALUE, ENCODED]),
        Vec::<PathBuf>::new()
    );
}

#[test]
fn what_somebody_keeps_for_themselves_is_nobody_elses_and_not_told() {
    let lab = Lab::new();
    let a = lab.one();
    let bearer = |name: &str| {
        let token: TokenCreated = a.ask(&["user", "add", name]);
        format!("Bearer {}", token.token)
    };
    let (ada, eve) = (bearer("ada"), bearer("eve"));
    let ask = |who: &str, method: &str, path: &str, body: &str| {
        let headers = [("Authorization", who), ("Content-Type", "application/json")];
        a.http(method, &format!("/api/v1/{path}"), &headers, body)
    };
    let value = format!(r#"{{"value":"{VALUE}"}}"#);
    let (status, said) = ask(&ada, "POST", "secrets/TOKEN", &value);
    assert_eq!(status, 200, "{said}");
    assert!(said.contains("TOKEN") && !said.contains(VALUE), "{said}");
    let shared = format!(r#"{{"value":"{VALUE}","shared":true}}"#);
    assert_eq!(ask(&ada, "POST", "secrets/INDEX", &shared).0, 200);

    let list = |who: &str| -> Vec<String> {
        let (_, said) = ask(who, "GET", "secrets", "");
        let views: Vec<SecretView> = serde_json::from_str(&said).unwrap();
        views.into_iter().map(|view| view.name).collect()
    };
    assert_eq!(list(&ada), ["INDEX", "TOKEN"]);
    assert_eq!(list(&eve), ["INDEX"]);
    let submit = |who: &str, secret: &str| {
        let body = format!(
            r#"{{"command":["sh","-c","echo ${{#{secret}}}"],"secrets":[{{"name":"{secret}"}}]}}"#
        );
        ask(who, "POST", "experiments", &body)
    };
    let (status, foreign) = submit(&eve, "TOKEN");
    let (_, unknown) = submit(&eve, "TOKEM");
    assert_eq!(status, 404, "{foreign}");
    assert_eq!(foreign, unknown.replace("TOKEM", "TOKEN"));
    assert_eq!(ask(&eve, "DELETE", "secrets/TOKEN", "").0, 404);
    assert_eq!(ask(&eve, "POST", "secrets/INDEX", &shared).0, 403);
    for (who, secret) in [(&ada, "TOKEN"), (&eve, "INDEX")] {
        let (status, said) = submit(who, secret);
        assert!(status < 300, "{status} {said}");
        let reply: SubmitReply = serde_json::from_str(&said).unwrap();
        assert_eq!(a.wait_end(&reply.id).summary.state, "finished");
        assert_eq!(a.logs(&reply.id), "18\n");
    }

    // A copy of the cluster has another key: it says what it cannot open.
    let file = lab.path().join("all.backup").display().to_string();
    a.muster(&["backup", &file]).success();
    let copy = lab.machine("r");
    let mut command = copy.program();
    command
        .args(["restore", &file, "--data-dir"])
        .arg(copy.data());
    let said = run(&mut command, "muster restore").success();
    assert!(said.contains("must be set again"), "{said}");
    assert!(
        said.contains("TOKEN (ada)") && said.contains("INDEX (shared by ada)"),
        "{said}"
    );
    assert_eq!(
        holding(lab.path(), &[VALUE, ENCODED]),
        Vec::<PathBuf>::new()
    );
}

/// Serves a directory to who has a login, and prints its port.
const GUARDED_INDEX: &str = r"
import base64, functools, http.server, sys
root, login = sys.argv[1:3]
wanted = 'Basic ' + base64.b64encode(login.encode()).decode()
class Guarded(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.headers.get('Authorization') == wanted:
            return super().do_GET()
        self.send_response(401)
        self.send_header('WWW-Authenticate', 'Basic realm=index')
        self.send_header('Content-Length', '0')
        self.end_headers()
    def log_message(self, *words):
        pass
server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), functools.partial(Guarded, directory=root))
print(server.server_port, flush=True)
server.serve_forever()
";

struct GuardedIndex {
    server: Child,
    address: String,
}

impl GuardedIndex {
    fn new(root: &Path, login: &str) -> Self {
        let mut server = Command::new("python3")
            .args(["-c", GUARDED_INDEX])
            .arg(root)
            .arg(login)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("python3 serves a directory");
        let mut port = String::new();
        let stdout = server.stdout.take().unwrap();
        BufReader::new(stdout).read_line(&mut port).unwrap();
        let host = format!("127.0.0.1:{}", port.trim());
        let mut stranger = TcpStream::connect(&host).unwrap();
        write!(stranger, "GET /simple/ HTTP/1.0\r\n\r\n").unwrap();
        let mut said = String::new();
        stranger.read_to_string(&mut said).unwrap();
        assert!(said.contains("401"), "{said}");
        let address = format!("{host}/simple");
        Self { server, address }
    }
}

impl Drop for GuardedIndex {
    fn drop(&mut self) {
        drop(self.server.kill()); // it may be gone
        drop(self.server.wait());
    }
}

#[test]
fn packages_of_a_private_index_are_built_with_its_password_which_is_in_no_record() {
    let lab = Lab::new();
    let root = lab.path().join("index");
    fs::create_dir_all(root.join("simple")).unwrap();
    make_wheel(&root, "tiny", "1.0");
    let password = "s3cr3t-canary-0815";
    let index = GuardedIndex::new(&root, &format!("ada:{password}"));
    let mut a = lab.machine("a");
    // Without a login it says no.
    let open = format!("http://{}", index.address);
    a.variables.push(("PIP_INDEX_URL".to_owned(), open));
    a.up(&["--new"]);
    let with_login = format!("http://ada:{password}@{}", index.address);
    set(&a, "INDEX", &with_login, &["--shared"]);
    let code = project(&lab, "code", "tiny==1.0\n");
    let directory = code.to_str().unwrap();
    let submit = |more: &[&str]| {
        let mut line = vec!["run", "--source", directory];
        line.extend(more);
        line.extend(["--", "python", "show.py"]);
        a.wait_end(&a.ask::<SubmitReply>(&line).id)
    };
    let built = submit(&["--secret", "PIP_INDEX_URL=INDEX"]);
    let id = built.summary.id;
    let said = a.muster(&["--json", "logs", &id]).success();
    assert_eq!(built.summary.state, "finished", "{said}");
    assert!(said.contains("environment: built in"), "{said}");
    // What it was built with is no part of what it is known by: who has no login finds it.
    assert_eq!(submit(&[]).summary.state, "finished");
    assert_eq!(holding(lab.path(), &[password]), Vec::<PathBuf>::new());
}
