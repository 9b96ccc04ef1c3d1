//! Nodes as processes: started, killed and started again, asked through the command line, gone at the end.
//!
//! Everything of a node, also the processes of its experiments, carries the node's directory as `HOME`; this is
//! how the harness finds what belongs to a machine and never touches anything else.

// With their paths, so that the laboratory of networks can take the same harness as a module of its own.
#[path = "harness/cloud.rs"]
pub(crate) mod cloud;
#[path = "harness/disk.rs"]
mod disk;
#[path = "harness/jobs.rs"]
mod jobs;
#[path = "harness/node.rs"]
mod node;
#[path = "harness/processes.rs"]
mod processes;
#[path = "harness/skip.rs"]
pub(crate) mod skip;
#[path = "harness/talk.rs"]
mod talk;
#[path = "harness/trace.rs"]
mod trace;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use service::view::{NodeView, NodesView};
use tempfile::TempDir;

pub(crate) use disk::Disk;
pub(crate) use jobs::{FAR, counted, counting, wait_lines};
pub(crate) use node::Node;
pub(crate) use processes::{ProcessFacts, processes_whose};
pub(crate) use skip::skip;
pub(crate) use talk::{Output, entries, read_lossy, run, run_within};
pub(crate) use trace::{Trace, can_trace};

/// Every wait ends by then: far beyond what a loaded machine takes, so that only what never comes fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(crate::TIMEOUT_SECONDS);
/// Time between two looks at a condition.
const LOOK: Duration = Duration::from_millis(20);
/// Longest time between two polls of an expensive condition.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Clusters that run at the same time.
const MOST_LABS: usize = crate::CONCURRENT_CLUSTERS;
/// Lines of each log that a failed test prints.
const TAIL_LINES: usize = 60;
/// A directory of each lab that comes first in `PATH`.
pub(crate) const STUBS: &str = "stubs";

/// Looks until `condition` gives something.
pub(crate) fn wait_until<T>(
    patience: Duration,
    what: &str,
    mut condition: impl FnMut() -> Option<T>,
) -> T {
    let deadline = Instant::now() + patience;
    loop {
        let polled = Instant::now();
        if let Some(found) = condition() {
            return found;
        }
        assert!(
            Instant::now() < deadline,
            "waited {patience:?} in vain: {what}"
        );
        // A poll that starts a process is expensive: leave most of the CPU time to the nodes.
        sleep((polled.elapsed() * 4).clamp(LOOK, MAX_POLL_INTERVAL));
    }
}

/// Lets time pass until a moment that the test has chosen for what it does next.
pub(crate) fn wait_moment(moment: Instant) {
    let left = moment.saturating_duration_since(Instant::now());
    wait_until(left + PATIENCE, "the moment comes", || {
        (Instant::now() >= moment).then_some(())
    });
}

fn pause() {
    sleep(LOOK);
}

#[expect(
    clippy::disallowed_methods,
    reason = "the test's own thread has nothing else to do, and no runtime"
)]
fn sleep(time: Duration) {
    std::thread::sleep(time);
}

/// The right to run so many of [`MOST_LABS`].
struct Turns(usize);

/// How many turns are free, and how many wait for all of them, before whom nobody gets one.
static TURNS: (Mutex<(usize, usize)>, Condvar) = (Mutex::new((MOST_LABS, 0)), Condvar::new());

impl Turns {
    fn take() -> Self {
        let is_full = |(free, alone): &mut (usize, usize)| *free == 0 || *alone > 0;
        let turns = TURNS.1.wait_while(lock(&TURNS.0), is_full);
        turns.unwrap_or_else(PoisonError::into_inner).0 -= 1;
        Self(1)
    }

    fn take_all() -> Self {
        let mut turns = lock(&TURNS.0);
        turns.1 += 1;
        let turns = TURNS.1.wait_while(turns, |(free, _)| *free < MOST_LABS);
        let mut turns = turns.unwrap_or_else(PoisonError::into_inner);
        *turns = (0, turns.1 - 1);
        Self(MOST_LABS)
    }
}

impl Drop for Turns {
    fn drop(&mut self) {
        lock(&TURNS.0).0 += self.0;
        TURNS.1.notify_all();
    }
}

/// A failed test must not fail the others by a poisoned lock.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A directory for the machines of one test. When it is dropped nothing is left of them.
pub(crate) struct Lab {
    directory: TempDir,
    _turns: Turns,
}

impl Lab {
    /// Waits for its turn.
    pub(crate) fn new() -> Self {
        Self::with(Turns::take())
    }

    /// Waits until no other test of this kind runs, and keeps them waiting: for those that measure times, or take all
    /// processors.
    pub(crate) fn alone() -> Self {
        Self::with(Turns::take_all())
    }

    fn with(turns: Turns) -> Self {
        // Under /tmp: the path of a socket has at most 108 bytes.
        let directory = tempfile::Builder::new()
            .prefix("muster-")
            .tempdir_in("/tmp")
            .expect("a directory for the test");
        hide_container_runtimes(&directory.path().join(STUBS));
        Self {
            directory,
            _turns: turns,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// A copy of a directory of `examples/`. git refuses to read the checkout itself if another user owns it.
    pub(crate) fn example(&self, name: &str) -> PathBuf {
        let mut copy = Command::new("cp");
        copy.arg("-R").arg(Path::new("examples").join(name));
        run(copy.arg(self.path()), "cp").success();
        self.path().join(name)
    }

    /// A machine with a name, nothing on it yet.
    pub(crate) fn machine(&self, name: &str) -> Node {
        Node::new(name, self.path())
    }

    /// A cluster of one node, `a`.
    pub(crate) fn one(&self) -> Node {
        let node = self.machine("a");
        node.up(&["--new"]);
        node
    }

    /// A cluster of three voters, `a`, `b` and `c`; `a` made it.
    pub(crate) fn three(&self) -> [Node; 3] {
        cluster_of(["a", "b", "c"].map(|name| self.machine(name)))
    }
}

/// Every node probes the host's container runtimes at startup, which costs more CPU time than the startup itself. Only
/// the tests of images need them.
fn hide_container_runtimes(stubs: &Path) {
    std::fs::create_dir(stubs).unwrap();
    for runtime in ["podman", "docker", "apptainer"] {
        std::os::unix::fs::symlink("/bin/false", stubs.join(runtime)).unwrap();
    }
}

/// A cluster of three voters out of given machines; the first made it.
pub(crate) fn cluster_of(machines: [Node; 3]) -> [Node; 3] {
    machines[0].up(&["--new"]);
    grown(machines)
}

/// The same where the first runs already.
pub(crate) fn grown([a, b, c]: [Node; 3]) -> [Node; 3] {
    let token = a.first_token();
    b.spawn(&["--join", &token]);
    c.spawn(&["--join", &token]);
    b.wait_up();
    c.wait_up();
    let nodes = [a, b, c];
    wait_three_voters(&nodes);
    nodes
}

pub(crate) fn wait_three_voters(nodes: &[Node; 3]) {
    for node in nodes {
        wait_until(PATIENCE, "each node lists three live voters", || {
            let output = node.muster(&["--json", "nodes"]);
            let view: NodesView = serde_json::from_str(&output.out).ok()?; // an election may be under way
            let votes = |node: &&NodeView| ["leader", "voter"].contains(&&*node.role);
            let live = view.nodes.iter().filter(|node| node.health == "live");
            (live.filter(votes).count() == 3).then_some(())
        });
    }
}

/// The same with the patience of long ways between machines: a leader that is not ended goes on leading, however busy this
/// machine is.
pub(crate) fn patient_three(lab: &Lab) -> [Node; 3] {
    let mut machines = ["a", "b", "c"].map(|name| lab.machine(name));
    machines[0].variables = vec![("MUSTER_TIMING".to_owned(), "wan".to_owned())];
    cluster_of(machines)
}

/// Splits off the node that leads.
pub(crate) fn leader_and_others(nodes: &[Node; 3]) -> (&Node, [&Node; 2]) {
    let leader = wait_until(PATIENCE, "somebody leads", || {
        let leader = nodes[0].cluster().leader?.name;
        nodes.iter().find(|node| node.name == leader)
    });
    let others: Vec<_> = nodes
        .iter()
        .filter(|node| node.name != leader.name)
        .collect();
    (leader, [others[0], others[1]])
}

impl Drop for Lab {
    fn drop(&mut self) {
        if std::thread::panicking() {
            print_tails(self.path());
        }
        let ended = processes::end_all(|facts| facts.belongs_below(self.path()));
        assert!(ended || std::thread::panicking(), "processes are left");
        processes::remove_cgroups(self.path());
        // Only root can delete from the read-only directories of environments and data sets.
        if std::fs::remove_dir_all(self.path()).is_err() {
            let mut chmod = Command::new("chmod");
            run(chmod.args(["-R", "u+rwX"]).arg(self.path()), "chmod");
        }
    }
}

/// The test runner shows it when the test fails.
fn print_tails(directory: &Path) {
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    for log in entries(directory).into_iter().filter(is_log) {
        let text = read_lossy(&log);
        let lines: Vec<&str> = text.lines().collect();
        let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
        eprintln!("--- the end of {} ---\n{}", log.display(), tail.join("\n"));
    }
}
