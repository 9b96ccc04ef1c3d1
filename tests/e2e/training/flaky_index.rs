//! A private package index that fails now and then.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use super::follow;
use crate::environments::{make_wheel, project};
use crate::harness::Lab;

/// Requires a lone token, answers each page with 503 first, cuts each file short first, and offers metadata. Its links have a
/// query and no hash. It prints its port, then every request, and exits when its input closes.
const SERVER: &str = r"
import base64, http.server, sys, threading, zipfile
wheel, seen = sys.argv[1], set()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.path.split('?')[0]
        print(path, flush=True)
        if self.headers['Authorization'] != 'Basic ' + base64.b64encode(b'token:').decode(): return self.send_error(403)
        if 'tiny' not in path: return self.send_error(404)
        first = path not in seen
        seen.add(path)
        if path.endswith('/') and first: return self.send_error(503)
        if path.endswith('/'): body = b'<a href=/tiny-1.0-py3-none-any.whl?sig=a/b data-core-metadata=true>x</a>'
        elif path.endswith('.whl'): body = open(wheel, 'rb').read()
        else: body = zipfile.ZipFile(wheel).read('tiny-1.0.dist-info/METADATA')
        self.send_response(200)
        self.send_header('Content-Length', len(body))
        self.end_headers()
        self.wfile.write(body[:9] if first else body)
server = http.server.HTTPServer(('127.0.0.1', 0), Handler)
print(server.server_port, flush=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
sys.stdin.read()
";

#[test]
fn a_build_survives_a_failing_private_index_and_reads_metadata_first() {
    let lab = Lab::new();
    make_wheel(lab.path(), "tiny", "1.0");
    let wheel = lab.path().join("simple/tiny/tiny-1.0-py3-none-any.whl");
    let mut command = Command::new("python3");
    command.args(["-c", SERVER]).arg(wheel);
    let mut server = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    let mut node = lab.machine("a");
    let url = format!("http://token@127.0.0.1:{}/simple", lines.next().unwrap());
    node.variables.push(("PIP_INDEX_URL".to_owned(), url));
    let has_uv = super::projects::add_uv(&mut node);
    node.up(&["--new"]);
    let output = follow(
        &node,
        &project(&lab, "code", "tiny\n"),
        &["--", "python", "show.py"],
    );
    server.wait().unwrap();
    assert!(output.success().starts_with("1.0 "));
    assert!(!has_uv || lines.any(|path| path.ends_with(".whl.metadata")));
}
