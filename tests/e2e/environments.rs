//! Packages of experiments: built on the node from a local index of tiny wheels, once, and said when they cannot be.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use service::view::SubmitReply;

use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, PATIENCE, run, skip, wait_until};
use crate::secrets::{is_root, leave_out_job_user, node_of_nobody};

/// Makes a wheel of a package `name` whose module says its version, and the page of the index that links to it.
const MAKE_WHEEL: &str = r"
import base64, hashlib, os, sys, zipfile
root, name, version, module_version, dependency = sys.argv[1:]
directory = os.path.join(root, 'simple', name.replace('_', '-'))
os.makedirs(directory, exist_ok=True)
wheel = f'{name}-{version}-py3-none-any.whl'
info = f'{name}-{version}.dist-info'
files = {
    f'{name}.py': f'version = {module_version!r}\n',
    f'{info}/METADATA': f'Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n' + (dependency and f'Requires-Dist: {dependency}\n'),
    f'{info}/WHEEL': 'Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
}
sums = {path: base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode().rstrip('=') for path, text in files.items()}
record = ''.join(f'{path},sha256={sums[path]},{len(files[path])}\n' for path in files) + f'{info}/RECORD,,\n'
with zipfile.ZipFile(os.path.join(directory, wheel), 'w') as out:
    for path, text in {**files, f'{info}/RECORD': record}.items():
        out.writestr(path, text)
digest = hashlib.sha256(open(os.path.join(directory, wheel), 'rb').read()).hexdigest()
with open(os.path.join(directory, 'index.html'), 'a') as page:
    page.write(f'<a href={wheel}#sha256={digest}>{wheel}</a>\n')
print(digest)
";
/// Makes an archive of a package whose build says that it began, and then waits until it is told to fail.
const MAKE_ENDLESS: &str = r#"
import io, os, sys, tarfile
root, began = sys.argv[1:3]
directory = os.path.join(root, 'simple', 'endless')
os.makedirs(directory, exist_ok=True)
setup = f"import os, sys, time\nopen({began!r}, 'w').write(str(os.getpid()))\nprint('endless', flush=True)\nwhile not os.path.exists({began!r} + '.go'):\n    time.sleep(0.05)\nsys.exit('told to fail')\n"
backend = 'def _wait(*a, **k):\n    exec(open("setup_wait.py").read())\nget_requires_for_build_wheel = prepare_metadata_for_build_wheel = build_wheel = _wait\n'
files = {
    'PKG-INFO': 'Metadata-Version: 2.1\nName: endless\nVersion: 1.0\n',
    'pyproject.toml': '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n[project]\nname = "endless"\nversion = "1.0"\n',
    'backend.py': backend,
    'setup_wait.py': setup,
}
with tarfile.open(os.path.join(directory, 'endless-1.0.tar.gz'), 'w:gz') as out:
    for path, text in files.items():
        member = tarfile.TarInfo(f'endless-1.0/{path}')
        member.size = len(text)
        out.addfile(member, io.BytesIO(text.encode()))
open(os.path.join(directory, 'index.html'), 'w').write('<a href=endless-1.0.tar.gz>endless-1.0.tar.gz</a>\n')
"#;

/// A package index on loopback: a directory, served by Python.
pub(crate) struct Index {
    root: PathBuf,
    server: Child,
    pub(crate) url: String,
}

impl Index {
    pub(crate) fn new(lab: &Lab) -> Self {
        Self::at(lab.path())
    }

    pub(crate) fn at(directory: &Path) -> Self {
        Self::served_by(directory, &["-m", "http.server"])
    }

    /// The download of uv takes 20 s, which is longer than pip's default timeout. With a file `overloaded`, it answers 503.
    pub(crate) fn with_slow_uv(lab: &Lab) -> Self {
        let server = "import os, runpy, shutil, socketserver, sys, time
def setup(handler, real=socketserver.StreamRequestHandler.setup):
    real(handler)
    if os.path.exists(sys.argv[-1] + '/overloaded'): handler.do_GET = lambda: handler.send_error(503)
socketserver.StreamRequestHandler.setup = setup
def trickle(source, target, copy=shutil.copyfileobj):
    for _ in range(5 * ('/uv-' in getattr(source, 'name', ''))):
        target.write(source.read(1)); time.sleep(4)
    copy(source, target)
shutil.copyfileobj = trickle
runpy.run_module('http.server', run_name='__main__')";
        Self::served_by(lab.path(), &["-c", server])
    }

    fn served_by(directory: &Path, program: &[&str]) -> Self {
        let root = directory.join("index");
        fs::create_dir_all(root.join("simple")).unwrap();
        let mut server = Command::new("python3")
            .arg("-u")
            .args(program)
            .args(["0", "--bind", "127.0.0.1"])
            .arg("--directory")
            .arg(&root)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("python3 serves a directory");
        let mut line = String::new();
        let stdout = server.stdout.take().unwrap();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        // Serving HTTP on 127.0.0.1 port 4711 (http://127.0.0.1:4711/) ...
        let port: u16 = line.split(' ').nth(5).unwrap().parse().unwrap();
        Self {
            root,
            server,
            url: format!("http://127.0.0.1:{port}/simple"),
        }
    }

    pub(crate) fn script(&self, script: &str, arguments: &[&str]) -> String {
        run_script(script, &self.root, arguments)
    }

    /// Offers a package; the SHA-256 of its wheel.
    pub(crate) fn offer(&self, name: &str, version: &str) -> String {
        make_wheel(&self.root, name, version)
    }

    pub(crate) fn offer_with_dependency(&self, name: &str, dependency: &str) {
        self.script(MAKE_WHEEL, &[name, "1.0", "1.0", dependency]);
    }

    /// A node that knows no other index.
    pub(crate) fn told(&self, mut node: Node) -> Node {
        node.variables
            .push(("PIP_INDEX_URL".to_owned(), self.url.clone()));
        node
    }
}

fn run_script(script: &str, root: &Path, arguments: &[&str]) -> String {
    let mut command = Command::new("python3");
    command.args(["-c", script]).arg(root).args(arguments);
    run(&mut command, "python3").success().trim().to_owned()
}

/// Makes `simple/NAME/NAME-VERSION-py3-none-any.whl` below `root`; its SHA-256.
pub(crate) fn make_wheel(root: &Path, name: &str, version: &str) -> String {
    make_wheel_with(root, name, version, [version, ""])
}

/// The same, with the `version` that its module has and a dependency, which may be empty.
pub(crate) fn make_wheel_with(
    root: &Path,
    name: &str,
    version: &str,
    [module_version, dependency]: [&str; 2],
) -> String {
    run_script(
        MAKE_WHEEL,
        root,
        &[name, version, module_version, dependency],
    )
}

impl Drop for Index {
    fn drop(&mut self) {
        drop(self.server.kill()); // it may be gone
        drop(self.server.wait());
    }
}

/// A directory with requirements and a program that says which version it imports, and from where.
pub(crate) fn project(lab: &Lab, name: &str, requirements: &str) -> PathBuf {
    let directory = lab.path().join(name);
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join("requirements.txt"), requirements).unwrap();
    let program = "import sys, tiny; print(tiny.version, sys.prefix)\n";
    fs::write(directory.join("show.py"), program).unwrap();
    directory
}

pub(crate) fn submit(node: &Node, directory: &Path) -> String {
    let directory = directory.to_str().unwrap();
    let line = ["run", "--source", directory, "--", "python", "show.py"];
    node.ask::<SubmitReply>(&line).id
}

/// Lines of the build that an experiment saw.
fn build_lines(node: &Node, id: &str) -> String {
    let items = node.muster(&["--json", "logs", id]).success();
    let lines = items.lines().filter(|line| {
        line.contains("\"stream\":\"build\"") || line.contains("\"stream\":\"muster\"")
    });
    lines.collect()
}

fn builds_begun(node: &Node) -> usize {
    node.log().matches("building an environment").count()
}

fn environments(node: &Node) -> Vec<PathBuf> {
    let entries = fs::read_dir(node.data().join("environments"));
    let entries = entries.into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn packages_are_built_once_and_the_next_experiment_finds_them() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    let hash = index.offer("tiny", "1.0");
    let a = index.told(lab.machine("a"));
    a.up(&["--new"]);
    let code = project(&lab, "code", &format!("tiny==1.0 --hash=sha256:{hash}\n"));
    let directory = code.to_str().unwrap();
    let line = [
        "run", "-f", "--source", directory, "--", "python", "show.py",
    ];
    let first = a.muster(&line);
    assert_eq!(first.code, 0, "{first:?}");
    assert!(
        first
            .err
            .contains("packages: requirements.txt, 1 requirement, with hashes"),
        "{first:?}"
    );
    assert!(first.err.contains("environment: built in"), "{first:?}");
    let [place] = &environments(&a)[..] else {
        panic!("{:?}", environments(&a));
    };
    let expected = format!("1.0 {}\n", place.join("env").display());
    assert_eq!(first.out, expected);
    let second = a.muster(&line);
    assert_eq!((second.code, second.out), (0, expected), "{}", second.err);
    assert!(
        !second.err.contains("environment: built in"),
        "{}",
        second.err
    );
    assert_eq!(builds_begun(&a), 1);
    let shown = a.muster(&["show", "show.py"]).success();
    assert!(
        shown.contains("packages      requirements.txt, 1 requirement, with hashes"),
        "{shown}"
    );
}

#[test]
fn neither_bash_nor_a_given_path_hides_the_environment() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let a = index.told(lab.machine("a"));
    a.up(&["--new"]);
    let code = project(&lab, "code", "tiny==1.0\n");
    fs::write(code.join("rc"), "PATH=/usr/bin:$PATH").unwrap();
    for script in [
        "bash -lc 'python3 show.py'",
        "echo python3 show.py | bash --rcfile rc -i",
    ] {
        let id = a.submit_code(&code, &["--", "sh", "-c", script]);
        a.wait_end(&id);
        assert!(
            a.logs(&id).contains("1.0 /"),
            "{:?}",
            a.muster(&["logs", &id])
        );
    }
    let script = "python3 show.py; bash -lc 'python3 show.py'; echo $PATH";
    let path = "PATH=/opt/cuda/bin:/usr/bin:/bin";
    let id = a.submit_code(&code, &["--env", path, "--", "sh", "-c", script]);
    a.wait_end(&id);
    let logs = a.logs(&id);
    assert_eq!(logs.matches("1.0 /").count(), 2, "{logs}");
    assert!(
        logs.contains("/env/bin:/opt/cuda/bin:/usr/bin:/bin"),
        "{logs}"
    );
}

#[test]
fn two_that_need_the_same_at_once_build_once_and_both_see_it() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "2.0");
    let a = index.told(lab.machine("a"));
    a.up(&["--new"]);
    let code = project(&lab, "code", "tiny\n");
    let ids = [submit(&a, &code), submit(&a, &code)];
    for id in &ids {
        assert_eq!(a.wait_end(id).summary.state, "finished");
        assert!(a.logs(id).starts_with("2.0 "));
    }
    assert_eq!(environments(&a).len(), 1);
    let builds: Vec<String> = ids.iter().map(|id| build_lines(&a, id)).collect();
    let seen = builds
        .iter()
        .filter(|lines| lines.contains("environment: built in"));
    // The second waited for the build of the first, or came when it was there.
    assert_eq!(builds_begun(&a), 1);
    let times: std::collections::BTreeSet<_> = seen
        .filter_map(|lines| lines.split("built in ").nth(1)?.split(',').next())
        .collect();
    assert_eq!(times.len(), 1, "{builds:?}");
}

#[test]
fn what_cannot_be_resolved_ends_with_the_resolvers_lines_and_leaves_nothing() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let a = index.told(lab.machine("a"));
    a.up(&["--new"]);
    let code = project(&lab, "code", "tiny==7.0\n");
    let detail = a.wait_end(&submit(&a, &code));
    let cause = detail.cause.unwrap();
    assert_eq!(cause.kind, "environment-build");
    assert_eq!(detail.attempts.len(), 1, "no other machine would do better");
    let evidence = cause.evidence.join("\n");
    assert!(evidence.contains("tiny==7.0"), "{evidence}");
    assert_eq!(environments(&a), Vec::<PathBuf>::new());
    // The wrong content under the right name is no better.
    let wrong = "0".repeat(64);
    let code = project(&lab, "other", &format!("tiny==1.0 --hash=sha256:{wrong}\n"));
    let cause = a.wait_end(&submit(&a, &code)).cause.unwrap();
    assert_eq!(cause.kind, "environment-build");
    let evidence = cause.evidence.join("\n").to_lowercase();
    assert!(evidence.contains("hash"), "{evidence}");
}

/// A node, an experiment whose build waits, and the process of that build.
pub(crate) fn endless(lab: &Lab, options: &[&str]) -> (Index, Node, String, PathBuf) {
    endless_on(lab, lab.machine("a"), options)
}

/// The same on a node that is not started yet.
pub(crate) fn endless_on(
    lab: &Lab,
    node: Node,
    options: &[&str],
) -> (Index, Node, String, PathBuf) {
    let index = Index::new(lab);
    let began = lab.path().join("began");
    index.script(MAKE_ENDLESS, &[began.to_str().unwrap()]);
    let a = index.told(node);
    a.up(&["--new"]);
    let code = project(lab, "code", "endless\n");
    let mut line = vec!["run", "--source", code.to_str().unwrap()];
    line.extend(options);
    line.extend(["--", "python", "show.py"]);
    let id = a.ask::<SubmitReply>(&line).id;
    let pid = wait_until(PATIENCE, "the build runs", || {
        let pid = fs::read_to_string(&began).ok()?; // not yet
        (!pid.is_empty()).then_some(pid)
    });
    (index, a, id, PathBuf::from(format!("/proc/{pid}")))
}

#[test]
fn an_experiment_that_is_stopped_while_it_is_built_stops_the_build() {
    let lab = Lab::new();
    let (_index, a, id, process) = endless(&lab, &[]);
    assert!(process.exists());
    a.muster(&["stop", &id]).success();
    assert_eq!(a.wait_end(&id).summary.state, "stopped");
    wait_until(PATIENCE, "nothing of the build is left", || {
        (!process.exists() && environments(&a).is_empty()).then_some(())
    });
}

#[test]
fn a_build_ends_with_its_node_and_the_next_one_leaves_nothing_of_it() {
    let lab = Lab::new();
    let (_index, a, id, process) = endless(&lab, &["--retries-node-lost", "0"]);
    assert!(process.exists());
    a.kill();
    wait_until(PATIENCE, "the build is gone with its node", || {
        (!process.exists()).then_some(())
    });
    assert_eq!(environments(&a).len(), 1, "nobody cleared it yet");
    a.up(&[]);
    wait_until(PATIENCE, "what is left of it is cleared", || {
        environments(&a).is_empty().then_some(())
    });
    let cause = a.wait_end(&id).cause.unwrap();
    assert_eq!(cause.kind, "node-restarted", "{cause:?}");
}

#[test]
fn a_build_that_outlasts_the_lease_keeps_it() {
    let lab = Lab::new();
    let lease = std::time::Duration::from_secs(5);
    let (_index, a, id, process) = endless(&lab, &["--lease", "5s"]);
    let since = std::time::Instant::now();
    wait_until(PATIENCE, "three leases passed", || {
        (since.elapsed() > 3 * lease).then_some(())
    });
    assert!(process.exists());
    assert_eq!(a.show(&id).summary.state, "placed");
    let why = a.muster(&["why", &id]).success();
    assert!(why.contains(&format!("`muster logs {id}` shows")), "{why}");
    fs::write(lab.path().join("began.go"), "").unwrap();
    let detail = a.wait_end(&id);
    let cause = detail.cause.unwrap();
    assert_eq!(
        (cause.kind.as_str(), detail.attempts.len()),
        ("environment-build", 1)
    );
    let lines = build_lines(&a, &id);
    assert!(lines.contains("told to fail"), "{lines}");
}

/// Whether an experiment on `node` runs as nobody with packages that it can read and not change, and without a way to
/// what else the node has.
fn check_for_nobody(lab: &Lab, node: &Node) {
    let code = project(lab, "code", "tiny\n");
    let data = node.data();
    let program = format!(
        "import os, sys, tiny
print(os.getuid(), tiny.version)
for path in [sys.prefix + '/planted', tiny.__file__, '{0}/planted']:
    try:
        open(path, 'w')
        print('wrote', path)
    except OSError:
        pass
try:
    os.listdir('{0}/blobs')
    print('listed')
except OSError:
    pass
",
        data.display()
    );
    fs::write(code.join("show.py"), program).unwrap();
    let id = submit(node, &code);
    let detail = node.wait_end(&id);
    let all = node.muster(&["logs", &id]);
    assert_eq!(detail.summary.state, "finished", "{detail:?} {all:?}");
    assert_eq!(node.logs(&id), "65534 1.0\n");
    let [place] = &environments(node)[..] else {
        panic!("{:?}", environments(node));
    };
    let left: Vec<_> = fs::read_dir(place)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    for gone in ["build", "order"] {
        assert!(!left.iter().any(|name| name == gone), "{left:?}");
    }
}

#[test]
fn a_root_node_builds_as_the_user_of_jobs_and_keeps_what_it_built() {
    if !is_root() {
        return;
    }
    let lab = Lab::new();
    fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let a = index.told(lab.machine("a"));
    leave_out_job_user(&a);
    a.up(&["--new"]);
    check_for_nobody(&lab, &a);
    let owner = environments(&a)[0]
        .join("env/bin")
        .metadata()
        .unwrap()
        .uid();
    assert_eq!(owner, 0);
}

#[test]
fn an_ordinary_users_node_shows_a_job_its_packages_and_nothing_else() {
    if !is_root() {
        return;
    }
    let lab = Lab::new();
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let a = index.told(node_of_nobody(&lab));
    a.up(&["--new"]);
    let told = a.muster(&["--json", "nodes"]).success();
    if told.contains("no user make a namespace") {
        skip("this kernel gives no namespaces to users");
        return;
    }
    check_for_nobody(&lab, &a);
}

#[test]
fn code_without_a_list_has_the_packages_that_it_imports_here() {
    let lab = Lab::new();
    let index = Index::new(&lab);
    for version in ["1.0", "2.0"] {
        index.offer("tiny", version);
    }
    let a = index.told(lab.machine("a"));
    a.up(&["--new"]);
    let code = project(&lab, "code", "");
    fs::remove_file(code.join("requirements.txt")).unwrap();
    let own = lab.path().join("own");
    let mut python = Command::new("python3");
    python.args(["-m", "venv", "--without-pip"]).arg(&own);
    run(&mut python, "python3 -m venv").success();
    let mut inside = fs::read_dir(own.join("lib")).unwrap();
    let site = inside.next().unwrap().unwrap().path().join("site-packages");
    let wheel = index.root.join("simple/tiny/tiny-1.0-py3-none-any.whl");
    let mut unpack = Command::new("python3");
    unpack.args(["-m", "zipfile", "-e"]).args([&wheel, &site]);
    run(&mut unpack, "python3 -m zipfile").success();

    let directory = code.to_str().unwrap();
    let submit = |program: &str| {
        let line = ["run", "-f", "--source", directory, "--", "python", program];
        let mut client = a.client(&line);
        let path = std::env::var("PATH").unwrap();
        client.env("PATH", format!("{}:{path}", own.join("bin").display()));
        run(&mut client, program)
    };
    let shown = submit("show.py");
    assert!(shown.out.starts_with("1.0 "), "not the newest: {shown:?}");
    assert!(shown.err.contains(", 1 package\n"), "{shown:?}");
    // What imports nothing needs no packages, but the same Python.
    fs::write(code.join("show.py"), "import sys; print(sys.prefix)\n").unwrap();
    let plain = submit("show.py");
    assert!(
        plain.err.contains("packages: none, on Python "),
        "{plain:?}"
    );
}

/// Does what `conda env update` does, with packages that it invents.
const CONDA: &str = r#"#!/bin/sh
set -e
test "$1" != shell.posix || exit 0
test "$1 $2 $3 $5" = "env update --prefix --file"
test -e "$4/conda-meta/history"
mkdir -p "$4/bin"
for line in $(sed -n 's/^  - \([a-z]*=[0-9.]*\)$/\1/p' "$6"); do
    name=${line%%=*} version=${line#*=}
    echo "{}" > "$4/conda-meta/$name-$version-0.json"
    printf '#!/bin/sh\necho "%s %s in $CONDA_PREFIX"\n' "$name" "$version" > "$4/bin/$name"
    chmod +x "$4/bin/$name"
done
echo "solved by a stand-in"
"#;

/// A path that begins with `tools` and leads to no real program of conda.
fn without_conda(tools: &Path) -> String {
    let path = std::env::var("PATH").unwrap();
    let has = |directory: &str, program: &str| Path::new(directory).join(program).exists();
    let (with, without): (Vec<_>, Vec<_>) = path.split(':').partition(|directory| {
        ["micromamba", "mamba", "conda"]
            .iter()
            .any(|program| has(directory, program))
    });
    if let Some(python) = with.iter().find(|directory| has(directory, "python3")) {
        symlink(Path::new(python).join("python3"), tools.join("python3")).unwrap();
    }
    format!("{}:{}", tools.display(), without.join(":"))
}

#[test]
fn an_environment_of_conda_is_made_by_the_conda_of_the_machine_and_else_the_end_says_so() {
    let lab = Lab::new();
    let mut node = lab.machine("a");
    let tools = lab.path().join("tools");
    fs::create_dir(&tools).unwrap();
    fs::write(tools.join("conda"), CONDA).unwrap();
    fs::set_permissions(tools.join("conda"), fs::Permissions::from_mode(0o755)).unwrap();
    let path = without_conda(&tools);
    node.variables.push(("PATH".to_owned(), path));
    node.up(&["--new"]);
    let code = lab.path().join("conda-code");
    fs::create_dir(&code).unwrap();
    let text = "channels:\n  - nowhere\ndependencies:\n  - solver=1.5\n";
    fs::write(code.join("environment.yml"), text).unwrap();
    let id = node.submit_code(&code, &["--", "solver"]);
    let detail = node.wait_end(&id);
    let logs = node.logs(&id);
    println!("{logs}");
    assert_eq!(detail.summary.state, "finished");
    assert!(logs.contains("solver 1.5 in /"), "{logs}");

    fs::remove_file(tools.join("conda")).unwrap();
    fs::write(code.join("environment.yml"), text.replace("1.5", "1.6")).unwrap();
    let id = node.submit_code(&code, &["--retries-node-lost", "0", "--", "solver"]);
    let cause = node.wait_end(&id).cause.unwrap();
    assert!(
        cause
            .evidence
            .join("\n")
            .contains("needs micromamba, mamba or conda"),
        "{cause:?}"
    );
}

/// A channel of conda in a directory, with a program `solver` of these versions and builds, such as `1.0-a`.
pub(crate) const CHANNEL: &str = r##"
import hashlib, io, json, pathlib, sys, tarfile
channel, versions = pathlib.Path(sys.argv[1]), sys.argv[2:]
packages = {}
for version in versions:
    version, build = version.split("-")
    about = dict(name="solver", version=version, build=build, build_number=0, depends=[], subdir="noarch", noarch="generic")
    program = f"#!/bin/sh\necho solver {version} {build}\n".encode()
    paths = dict(paths_version=1, paths=[dict(_path="bin/solver", path_type="hardlink", size_in_bytes=len(program), sha256=hashlib.sha256(program).hexdigest())])
    files = {"bin/solver": program, "info/index.json": json.dumps(about).encode(), "info/paths.json": json.dumps(paths).encode(), "info/files": b"bin/solver\n"}
    for path, content in {
        "etc/conda/activate.d/solver.sh": b'[[ -d $CONDA_PREFIX ]] && export FROM_SCRIPT="$HOME/solver" CHOSEN=script\n',
        "etc/conda/env_vars.d/solver.json": b'{"FROM_PACKAGE": "package"}',
    }.items():
        files[path] = content
        paths["paths"].append(dict(_path=path, path_type="hardlink", size_in_bytes=len(content), sha256=hashlib.sha256(content).hexdigest()))
    files["info/paths.json"] = json.dumps(paths).encode()
    written = io.BytesIO()
    with tarfile.open(fileobj=written, mode="w:bz2") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    content, name = written.getvalue(), f"solver-{version}-{build}.tar.bz2"
    packages[name] = dict(about, size=len(content), md5=hashlib.md5(content).hexdigest(), sha256=hashlib.sha256(content).hexdigest())
    (channel / "noarch").mkdir(parents=True, exist_ok=True)
    (channel / "noarch" / name).write_bytes(content)
for subdir in ["noarch", "linux-64", "linux-aarch64"]:
    (channel / subdir).mkdir(parents=True, exist_ok=True)
    listed = packages if subdir == "noarch" else {}
    (channel / subdir / "repodata.json").write_text(json.dumps(dict(info=dict(subdir=subdir), packages=listed)))
"##;

#[test]
fn a_repetition_has_the_packages_of_conda_that_the_original_had() {
    if Command::new("micromamba")
        .arg("--version")
        .output()
        .is_err()
    {
        say_skipped("no program micromamba here");
        return;
    }
    let lab = Lab::new();
    let channel = lab.path().join("channel");
    let offer = |versions: &[&str]| {
        let mut command = Command::new("python3");
        command.args(["-c", CHANNEL]).arg(&channel).args(versions);
        run(&mut command, "a channel").success();
    };
    offer(&["1.0-a"]);
    let node = lab.machine("a");
    node.up(&["--new"]);
    let code = lab.path().join("conda-code");
    fs::create_dir(&code).unwrap();
    let submit = |note: &str| {
        let channel = channel.display();
        let text = format!(
            "# {note}\nchannels:\n  - file://{channel}\n  - nodefaults\ndependencies:\n  - solver\n"
        );
        fs::write(code.join("environment.yml"), text).unwrap();
        node.submit_code(&code, &["--", "solver"])
    };
    let says = |id: &str, words: &str| {
        let state = node.wait_end(id).summary.state;
        let logs = node.muster(&["logs", id]);
        assert!(state == "finished" && logs.out == words, "{logs:?}");
        logs.err
    };
    let again = |id: &str| node.ask::<SubmitReply>(&["rerun", id]).id;
    let first = submit("first");
    says(&first, "solver 1.0 a\n");
    offer(&["1.0-a", "1.0-b", "2.0-a"]);
    says(&again(&first), "solver 1.0 a\n");
    // What is for other machines only, or gone, gives way to the same version.
    let second = submit("second");
    says(&second, "solver 2.0 a\n");
    offer(&["2.0-b", "3.0-a"]);
    says(&again(&second), "solver 2.0 a\n");
    let mut evict = Command::new("sh");
    evict.args(["-c", "chmod -R u+w . && rm -r ./*"]);
    run(evict.current_dir(node.data().join("environments")), "rm").success();
    let said = says(&again(&second), "solver 2.0 b\n");
    assert!(said.contains("others of the same versions"), "{said}");
}

#[test]
fn a_conda_environment_is_activated_and_explicit_variables_win() {
    let has = |program: &&str| Command::new(program).arg("--version").output().is_ok();
    if !["micromamba", "conda"].iter().any(has) {
        say_skipped("neither micromamba nor conda is installed");
        return;
    }
    let lab = Lab::new();
    let channel = lab.path().join("channel");
    let mut command = Command::new("python3");
    command.args(["-c", CHANNEL]).arg(&channel).arg("1.0-a");
    run(&mut command, "a channel").success();
    let node = lab.machine("a");
    node.up(&["--new"]);
    let code = lab.path().join("conda-code");
    fs::create_dir(&code).unwrap();
    let text = format!(
        "channels:\n  - file://{}\n  - nodefaults\ndependencies:\n  - solver\nvariables:\n  FROM_FILE: lr='0.1' Ada's $a \"b\"\n",
        channel.display()
    );
    fs::write(code.join("environment.yml"), text).unwrap();
    let script = r#"solver; echo "$FROM_FILE,$FROM_PACKAGE,${FROM_SCRIPT#"$HOME"},$CHOSEN""#;
    let id = node.submit_code(
        &code,
        &[
            "--env",
            "CHOSEN=job",
            "--env",
            "PATH=/bin",
            "--",
            "sh",
            "-c",
            script,
        ],
    );
    node.wait_end(&id);
    let logs = node.muster(&["logs", &id]);
    assert_eq!(
        logs.out, "solver 1.0 a\nlr='0.1' Ada's $a \"b\",package,/solver,job\n",
        "{logs:?}"
    );
}
