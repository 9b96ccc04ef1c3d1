//! Rented machines when it matters what comes first: they boot after they were given up, work comes while they leave, and
//! their cloud is down when they are to start and to end.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::Value;
use service::view::{InstanceView, LedgerEntryView, NodesView, ScaleView, WhyView};

use crate::harness::cloud::{
    all_gone, allow, cloud_of, history, offers, provide_by, renter, running, script, submit,
    submit_until, wait_history,
};
use crate::harness::{
    Lab, PATIENCE, cluster_of, entries, leader_and_others, read_lossy, wait_moment, wait_until,
};

const MUSTER: &str = env!("CARGO_BIN_EXE_muster");
/// Machines that are given back while others are still needed.
const GIVEN_BACK: usize = 5;
/// Longer than budgets keep money for, and as long as a machine has to become a member.
const OUTAGE: Duration = Duration::from_secs(600);

/// Between the node and the provider whose machines are processes: as long as there is a file `$0.down`, it fails all calls
/// with the word in it, and writes them down; with a file `$0.hangs` it does not even say so.
const FAILING: &str = r#"exec 3>&1
while read -r line; do
  if [ -e "$0.down" ] && printf '%s\n' "$line" | grep -qFf "$0.down"; then
    printf '%s\n' "$line" >>"$0.failed"
    [ -e "$0.hangs" ] && continue
    id=${line#*\"id\":}
    failed='"failed":{"kind":"temporary","message":"the cloud is down"}'
    printf '{"version":1,"id":%s,"outcome":{%s}}\n' "${id%%,*}" "$failed" >&3
  else
    printf '%s\n' "$line"
  fi
done | "#;

/// A cloud that is down when a test wants it to be.
struct Cloud {
    provider: String,
}

impl Cloud {
    fn new(lab: &Lab) -> Self {
        let text = format!("{FAILING}{MUSTER} \"$@\" 3>&-");
        Self {
            provider: script(lab, "provider", &text),
        }
    }

    /// Fails all calls with this word from now on; an empty one is in all.
    fn fail(&self, word: &str) {
        fs::write(format!("{}.down", self.provider), format!("{word}\n")).unwrap();
    }

    /// Leaves all calls without an answer until a moment, and fails them from then on.
    fn hang_until(&self, moment: Instant, meanwhile: impl FnOnce()) {
        let hangs = format!("{}.hangs", self.provider);
        fs::write(&hangs, "").unwrap();
        self.fail("");
        meanwhile();
        wait_moment(moment);
        fs::remove_file(hangs).unwrap();
    }

    fn recover(&self) {
        fs::remove_file(format!("{}.down", self.provider)).unwrap();
    }

    /// The machines that it was asked for and did not start, by their client tokens, once for each call.
    fn failed_launches(&self) -> Vec<String> {
        let failed = read_lossy(format!("{}.failed", self.provider).as_ref());
        let calls = failed.lines().map(|line| {
            let question: Value = serde_json::from_str(line).unwrap();
            question["call"]["launch"]["client_token"].clone()
        });
        // Other calls have none.
        let tokens = calls.filter_map(|token| Some(token.as_str()?.to_owned()));
        tokens.collect()
    }
}

#[test]
fn a_machine_that_boots_after_it_was_given_up_finds_the_door_closed_and_ends() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let power = lab.path().join("power");
    let boot = format!("until [ -e {} ]; do sleep 0.1; done", power.display());
    let machine = script(&lab, "late", &format!("{boot}\nexec {MUSTER} \"$@\""));
    let cloud = Cloud::new(&lab);
    // Given up, it cannot be ended either.
    cloud.fail("\"terminate\"");
    let offers = offers(&[("late", 36, false, 10)]);
    let renting = "boot_patience = \"2s\"";
    provide_by(&a, &lab, (&cloud.provider, &machine), &offers, renting);
    a.up(&["--new"]);
    allow(&a, "1");
    let id = submit(&a, &[], &["true"]);
    wait_history(&a, "it is given up and runs on", |all| {
        let runs_on = |one: &InstanceView| {
            one.phase == "terminating" && one.why.contains("did not terminate it")
        };
        all.iter().any(runs_on)
    });
    assert_eq!(running(&lab), 1);
    // So that no other is started for it.
    a.muster(&["stop", &id]).success();

    fs::write(&power, "").unwrap();
    let all = wait_history(&a, "it is gone", all_gone);
    assert_eq!((all.len(), running(&lab)), (1, 0), "{all:?}");
    let is_log = |path: &PathBuf| path.extension().is_some_and(|end| end == "log");
    let printed = entries(&cloud_of(&lab)).into_iter().find(is_log);
    let printed = read_lossy(&printed.expect("its console"));
    assert!(printed.contains("not admitted"), "{printed}");
    let nodes: NodesView = a.ask(&["nodes"]);
    assert_eq!(nodes.nodes.len(), 1, "{nodes:?}");
    let ended: Vec<LedgerEntryView> = a.ask(&["audit", "--action", "instance-terminated"]);
    assert!(ended[0].detail.contains("did not join within"), "{ended:?}");
}

#[test]
fn what_comes_while_machines_are_given_back_runs_once_and_on_none_that_leaves() {
    let lab = Lab::new();
    let a = renter(&lab, &offers(&[("small", 36, false, 10)]), "", "4");
    let mut ids = Vec::new();
    wait_until(PATIENCE * 2, "machines leave while work comes", || {
        let short = || submit(&a, &["--lease", "60s"], &["sleep", "0.3"]);
        let pair = [short(), short()];
        a.wait_state(&pair[0], &["running", "finished"]);
        ids.extend(pair);
        // The next come at another moment each time: while the machine works, is given back, or is gone.
        let pause = Duration::from_millis(ids.len() as u64 * 7_919 % 1_500);
        wait_moment(Instant::now() + pause);
        let leaves =
            |one: &InstanceView| ["draining", "terminating", "gone"].contains(&one.phase.as_str());
        let left = history(&a).into_iter().filter(leaves);
        (left.count() >= GIVEN_BACK).then_some(())
    });
    let runs = ids.iter().map(|id| a.wait_end(id));
    let runs: Vec<_> = runs.collect();
    wait_history(&a, "all machines are given back", all_gone);
    assert_eq!(running(&lab), 0);

    let ledger: Vec<LedgerEntryView> = a.ask(&["audit", "--limit", "10000"]);
    let of = |action: &'static str| ledger.iter().filter(move |entry| entry.action == action);
    let drained = of("instance-drained").map(|entry| {
        let (machine, _) = entry.detail.split_once(": ").expect("a machine and why");
        (machine, entry.sequence)
    });
    let drained: BTreeMap<&str, u64> = drained.collect();
    let placed = of("attempt-placed").map(|entry| {
        let experiment = entry.experiment.as_deref();
        (experiment.expect("what was placed"), entry.sequence)
    });
    let placed: BTreeMap<&str, u64> = placed.collect();
    for run in runs {
        assert_eq!(run.summary.state, "finished", "{:?}", run.cause);
        assert_eq!(run.attempts.len(), 1, "{:?}", run.attempts);
        let (id, machine) = (&run.summary.id, &run.attempts[0].nodes[0].name);
        assert!(
            placed[id.as_str()] < drained[machine.as_str()],
            "{id} was placed on {machine}, which was leaving"
        );
    }
}

#[test]
fn a_cloud_that_is_down_is_asked_ever_more_seldom_and_for_no_second_machine() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let cloud = Cloud::new(&lab);
    let offers = offers(&[("small", 36, false, 10)]);
    provide_by(&a, &lab, (&cloud.provider, MUSTER), &offers, "");
    a.up(&["--new"]);
    allow(&a, "3");
    // Long enough for the cloud to go down under it.
    let first = submit(&a, &[], &["sleep", "5"]);
    a.wait_state(&first, &["running"]);
    cloud.fail("");
    wait_history(&a, "its machine is to end", |all| {
        all.iter().all(|one| one.phase == "terminating")
    });
    let since = Instant::now();
    let second = submit(&a, &[], &["true"]);
    // The fourth call comes when three failures are written down.
    wait_until(PATIENCE, "a machine is asked for in vain", || {
        (cloud.failed_launches().len() > 3).then_some(())
    });
    let third = submit(&a, &["--cpus", "2"], &["true"]);
    let why: WhyView = a.ask(&["why", &third]);
    assert!(
        why.renting.contains("has not answered the request for"),
        "{why:?}"
    );
    wait_until(PATIENCE, "people are told which machine runs on", || {
        let view: ScaleView = a.ask(&["scale"]);
        let told =
            |one: &String| one.contains("may still run") && one.contains("the cloud is down");
        view.alerts.iter().any(told).then_some(())
    });
    let launches = cloud.failed_launches();
    // The pauses are 1 s, 2 s, 4 s and so on, each shortened by chance to half of that at most.
    let least_ms = ((1_u128 << (launches.len() - 1)) - 1) * 500;
    assert!(since.elapsed().as_millis() >= least_ms, "{launches:?}");
    assert!(
        launches.iter().all(|one| *one == launches[0]),
        "{launches:?}"
    );

    cloud.recover();
    for id in [&second, &third] {
        let done = a.wait_end(id);
        assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    }
    wait_history(&a, "all machines are given back", all_gone);
    assert_eq!(running(&lab), 0);
    let view: ScaleView = a.ask(&["scale"]);
    assert!(view.alerts.is_empty(), "{view:?}");
}

#[test]
fn what_was_given_up_while_the_cloud_was_down_is_served_when_it_is_back() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let cloud = Cloud::new(&lab);
    let offers = offers(&[("small", 36, false, 10)]);
    let renting = "boot_patience = \"3s\"";
    provide_by(&a, &lab, (&cloud.provider, MUSTER), &offers, renting);
    a.up(&["--new"]);
    allow(&a, "3");
    // So that the offers are known.
    let first = submit(&a, &[], &["true"]);
    a.wait_end(&first);
    wait_history(&a, "its machine is given back", all_gone);
    cloud.fail("");
    let waits = submit(&a, &[], &["true"]);
    wait_history(&a, "the machine for it is given up", |all| {
        all.iter().any(|one| one.phase == "terminating")
    });
    assert_eq!(running(&lab), 0);
    cloud.recover();
    let done = a.wait_end(&waits);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    wait_history(&a, "all machines are given back", all_gone);
    assert_eq!(running(&lab), 0);
}

#[test]
fn a_machine_over_the_budget_ends_without_its_cloud_and_the_ledger_has_the_sum() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let cloud = Cloud::new(&lab);
    // A cent a second.
    let offers = offers(&[("dear", 3_600, false, 10)]);
    let renting = "empty_within = \"1s\"";
    provide_by(&a, &lab, (&cloud.provider, MUSTER), &offers, renting);
    a.up(&["--new"]);
    allow(&a, "1");
    let stays = "trap '' TERM; echo stays; while :; do sleep 0.1; done";
    let id = submit(&a, &["--grace", "1h"], &["sh", "-c", stays]);
    wait_until(PATIENCE, "it hears no SIGTERM any more", || {
        a.logs(&id).contains("stays").then_some(())
    });
    cloud.fail("");
    a.muster(&["scale", "policy", "--max-per-day", "0.0001"])
        .success();
    wait_until(PATIENCE, "the machine ends itself", || {
        (running(&lab) == 0).then_some(())
    });

    cloud.recover();
    let all = wait_history(&a, "it is known to be gone", all_gone);
    assert!(all[0].why.contains("are spent"), "{all:?}");
    let view: ScaleView = a.ask(&["scale"]);
    // Midnight, UTC, may have begun another day's budget.
    let Some(over) = view.today_microdollars.checked_sub(101) else {
        return;
    };
    let sum = format!("exceeded by {} ", types::Dollars(over + 1));
    assert!(view.alerts.iter().any(|one| one.contains(&sum)), "{view:?}");
    let sum = format!("{} too much", types::Dollars(over + 1));
    wait_until(PATIENCE, "the ledger has the sum", || {
        let noted = a.muster(&["--json", "audit", "--action", "budget-alert"]);
        noted.success().contains(&sum).then_some(())
    });
}

/// First it answers nothing, then the leader dies, then it refuses everything. One machine works all the time, one is given
/// back at the beginning, and one is asked for.
#[test]
#[ignore = "twelve minutes: .ci/run slow"]
fn a_cloud_that_is_down_for_ten_minutes_costs_no_work_and_leaves_no_machine() {
    let lab = Lab::new();
    let machines = ["a", "b", "c"].map(|name| lab.machine(name));
    let cloud = Cloud::new(&lab);
    // A ten-thousandth of a dollar a second.
    let offers = offers(&[("small", 36, false, 10)]);
    provide_by(&machines[0], &lab, (&cloud.provider, MUSTER), &offers, "");
    let nodes = cluster_of(machines);
    let a = &nodes[0];
    allow(a, "5");
    let (works, end_work) = submit_until(a);
    let asked = Instant::now();
    let (ends, end) = submit_until(a);

    let (down, mut lived, mut waits) = (Instant::now(), Duration::ZERO, String::new());
    cloud.hang_until(down + OUTAGE / 2, || {
        end();
        wait_until(PATIENCE, "what is given back ends itself", || {
            (running(&lab) == 1).then_some(())
        });
        lived = asked.elapsed();
        waits = submit(a, &[], &["true"]);
    });
    let (leader, _) = leader_and_others(&nodes);
    leader.kill();
    leader.up(&[]);
    wait_moment(down + OUTAGE);
    wait_history(a, "the machine that never came is given up", |all| {
        all[0].phase == "terminating"
    });
    let said = a.muster(&["scale"]).success();
    println!("{said}\n{}", a.muster(&["why", &waits]).success());
    assert!(
        said.contains("attention") && said.contains("the cloud is down"),
        "{said}"
    );
    let mut launches = cloud.failed_launches();
    // Seven until the pauses are longest, then two a minute at most.
    assert!((4..30).contains(&launches.len()), "{launches:?}");
    launches.dedup();
    assert_eq!((launches.len(), running(&lab)), (1, 1), "{launches:?}");

    cloud.recover();
    // Lists are believed after a while, and a kind that failed rests.
    wait_until(PATIENCE * 3, "who waited gets a machine", || {
        (a.show(&waits).summary.state == "finished").then_some(())
    });
    end_work();
    let done = a.wait_end(&works);
    assert_eq!(
        (done.summary.state.as_str(), done.attempts.len()),
        ("finished", 1)
    );
    let all = wait_history(a, "all machines are given back", all_gone);
    assert_eq!(running(&lab), 0);
    println!("{}", a.muster(&["scale", "history"]).success());
    let papers = entries(&cloud_of(&lab));
    assert_eq!(
        papers.iter().filter(|path| path.is_dir()).count(),
        3,
        "{all:?}"
    );
    let early = all.iter().find(|one| one.serves.contains(&ends)).unwrap();
    assert!(
        early.cost_microdollars <= 2 * (lived.as_secs() + 1) * 100,
        "{early:?}"
    );
    assert_eq!(a.ask::<ScaleView>(&["scale"]).alerts, [""; 0]);
}
