//! Machines that the cluster rents from a cloud of processes: asked for, used, given back, and never left running.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use service::view::{CostView, NodesView, ScalePlanView, ScaleView, SubmitReply, WhyView};

use crate::harness::cloud::{
    RENTED, all_gone, allow, cloud_of, history, offers, provide, provide_by, renter, running,
    script, submit, wait_history,
};
use crate::harness::{
    Lab, Node, PATIENCE, ProcessFacts, cluster_of, entries, leader_and_others, processes_whose,
    skip, wait_moment, wait_until,
};

/// Moments between the wish for a machine and the answer of the provider at which the leader is killed; the whole set is 100.
const KILLS: u64 = 12;
/// So long after the death of a leader, at the latest, the cluster knows again what runs at the cloud.
const AGREE_WITHIN: Duration = Duration::from_secs(30);

#[test]
fn a_machine_is_rented_for_what_waits_and_given_back_and_billed() {
    let lab = Lab::new();
    let offers = offers(&[("small", 36, false, 300), ("large", 360, false, 300)]);
    let a = renter(&lab, &offers, "", "0");
    let id = submit(&a, &[], &["sleep", "1"]);
    let plan: ScalePlanView = wait_until(PATIENCE, "it is said why nothing is rented", || {
        let plan: ScalePlanView = a.ask(&["scale", "plan"]);
        (!plan.unserved.is_empty()).then_some(plan)
    });
    assert!(
        plan.actions.is_empty() && plan.unserved[0].what == id,
        "{plan:?}"
    );
    allow(&a, "2");
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    let [machine] = &history(&a)[..] else {
        panic!("one machine was enough: {:?}", history(&a))
    };
    assert_eq!(machine.offer, "small");
    assert_eq!(done.summary.node.unwrap().name, machine.node);
    assert!(machine.reason.contains("$0.36"), "{}", machine.reason);
    assert!(done.cost_microdollars > 0);

    // Nothing more for it, and another one would start in a moment.
    let gone = wait_history(&a, "the machine is given back", all_gone);
    assert!(gone[0].cost_microdollars > 0, "{gone:?}");
    assert_eq!(running(&lab), 0);
    let nodes: NodesView = a.ask(&["nodes"]);
    assert_eq!(nodes.nodes.len(), 1);
    // It is known by its name when it is no member any more.
    assert_eq!(a.show(&id).summary.node.unwrap().name, machine.node);
    let bill: CostView = a.ask(&["cost"]);
    assert!(
        bill.rented_microdollars >= bill.used_microdollars,
        "{bill:?}"
    );
    let text = a.muster(&["cost", "--by", "experiment"]).success();
    assert!(text.contains(&id) && text.contains("rented $0.0"), "{text}");
}

#[test]
fn a_machine_that_dies_while_it_boots_or_works_is_replaced() {
    let lab = Lab::new();
    let offers = offers(&[("small", 36, false, 2_000), ("other", 40, false, 300)]);
    let a = renter(&lab, &offers, "", "3");
    let id = submit(
        &a,
        &[],
        &[
            "sh",
            "-c",
            "[ $MUSTER_ATTEMPT -gt 1 ] || sleep 600; echo done",
        ],
    );
    wait_history(&a, "the machine boots", |all| {
        all.iter()
            .any(|one| one.phase == "launching" || one.phase == "booted")
    });
    kill_machines(&lab);
    let all = wait_history(&a, "another one works", |all| {
        all.iter().any(|one| one.phase == "joined")
    });
    assert!(
        all.iter()
            .any(|one| one.phase == "gone" && !one.why.is_empty()),
        "{all:?}"
    );
    a.wait_state(&id, &["running"]);
    // Ended by hand, outside of muster, while it works.
    kill_machines(&lab);
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    assert!(done.attempts.len() > 1, "{:?}", done.attempts);
    assert_eq!(a.logs(&id).lines().last(), Some("done"));
    wait_history(&a, "all machines are given back", all_gone);
    assert_eq!(running(&lab), 0);
}

/// Its node starts with the same words and the same token, which is used up.
#[test]
fn a_machine_that_boots_twice_is_the_same_member() {
    let lab = Lab::new();
    let a = renter(&lab, &offers(&[("small", 36, false, 50)]), "", "1");
    let script = "echo attempt $MUSTER_ATTEMPT; [ $MUSTER_ATTEMPT -gt 1 ] || sleep 600";
    let id = submit(&a, &[], &["sh", "-c", script]);
    wait_until(PATIENCE, "it runs there", || {
        a.muster(&["logs", &id])
            .out
            .contains("attempt 1")
            .then_some(())
    });
    let machines = fs::read_dir(cloud_of(&lab)).unwrap();
    let mut machines = machines.map(|entry| entry.unwrap().path());
    let machine = machines.find(|path| path.is_dir()).unwrap();
    fs::write(machine.join("reboot"), "").unwrap();
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    assert_eq!(done.attempts.len(), 2, "{:?}", done.attempts);
    assert_eq!(
        done.attempts[0].nodes[0].name,
        done.attempts[1].nodes[0].name
    );
    let all = wait_history(&a, "the machine is given back", all_gone);
    assert_eq!((all.len(), running(&lab)), (1, 0), "{all:?}");
}

/// What a person does at the console of the cloud: the machines are off at once, with all that runs on them.
fn kill_machines(lab: &Lab) {
    let cloud = cloud_of(lab);
    end_processes(|facts| facts.belongs_below(&cloud));
}

fn end_processes(wanted: impl Fn(&ProcessFacts) -> bool) {
    let found = processes_whose(wanted);
    assert!(!found.is_empty(), "such processes run");
    for pid in found {
        // Gone already is as good.
        match rustix::process::kill_process(pid, rustix::process::Signal::KILL) {
            Ok(()) | Err(_) => {} // An error means that it is gone.
        }
    }
}

#[test]
fn a_machine_that_never_joins_is_ended_with_what_it_printed() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let hangs = script(&lab, "hangs", "echo no root file system; exec sleep 600");
    let offers = offers(&[("bad", 36, false, 10)]);
    let programs = (env!("CARGO_BIN_EXE_muster"), hangs.as_str());
    provide_by(&a, &lab, programs, &offers, "boot_patience = \"2s\"");
    a.up(&["--new"]);
    allow(&a, "1");
    let id = submit(&a, &[], &["true"]);
    let all = wait_history(&a, "it is given up", |all| !all.is_empty() && all_gone(all));
    assert!(all[0].console.contains("no root file system"), "{all:?}");
    assert!(all[0].why.contains("did not join"), "{all:?}");
    assert_eq!(running(&lab), 0);
    // Its kind is left alone for a while, and people read why.
    let view: ScaleView = a.ask(&["scale"]);
    assert!(view.providers[0].blocked[0].contains("bad"), "{view:?}");
    assert_eq!(a.show(&id).summary.state, "queued");
}

#[test]
fn a_provider_that_is_away_for_a_while_costs_time_and_no_machine() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let muster = env!("CARGO_BIN_EXE_muster");
    let away = lab.path().join("away");
    let text = format!("[ -e {} ] && exit 1\nexec {muster} \"$@\"", away.display());
    let provider = script(&lab, "provider", &text);
    let offers = offers(&[("small", 36, false, 10)]);
    provide_by(&a, &lab, (&provider, muster), &offers, "");
    a.up(&["--new"]);
    wait_until(PATIENCE, "its offers are known", || {
        let view: ScaleView = a.ask(&["scale"]);
        (view.providers[0].offers == 1).then_some(())
    });
    fs::write(&away, "").unwrap();
    end_processes(|facts| {
        facts.belongs_below(&a.home) && facts.arguments.contains("provide-local")
    });
    allow(&a, "1");
    let id = submit(&a, &[], &["true"]);
    wait_history(&a, "it is asked for in vain", |all| {
        all.iter()
            .any(|one| one.phase == "requested" && one.why.contains("provider"))
    });
    fs::remove_file(&away).unwrap();
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    assert_eq!(history(&a).len(), 1);
    // The autoscaler may already have terminated the idle machine.
    a.muster(&["scale", "to-zero"]).success();
    wait_history(&a, "it is gone", all_gone);
}

#[test]
fn what_nobody_asked_for_is_ended_after_a_while_and_only_that() {
    let lab = Lab::new();
    let offers = offers(&[("small", 36, false, 10)]);
    let a = renter(&lab, &offers, "orphan_after = \"1s\"", "1");
    let own = a.cluster().cluster.expect("it has one");
    assert!(a.terminate().success());
    // As if the state had been put back to a time before these were asked for.
    let program = env!("CARGO_BIN_EXE_muster");
    let mut provider = a
        .with_environment(Command::new(program))
        .args(["provide-local", "/bin/sleep"])
        .arg(cloud_of(&lab))
        .arg(&offers)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut questions = provider.stdin.take().unwrap();
    for (token, cluster) in [("i-dead", own.as_str()), ("i-beef", "another")] {
        let launch = serde_json::json!({
            "client_token": token, "offer": "small", "arguments": ["600"], "variables": [],
            "tags": [["muster-cluster", cluster]],
        });
        let order = serde_json::json!({ "incarnation": 1, "log_index": 1 });
        let question = serde_json::json!({
            "version": 1, "id": 1, "order": order, "call": { "launch": launch },
        });
        writeln!(questions, "{question}").unwrap();
    }
    wait_until(PATIENCE, "two strangers run", || {
        (running(&lab) == 2).then_some(())
    });
    drop(questions);
    provider.wait().unwrap();
    a.up(&[]);
    wait_until(PATIENCE, "the orphaned instance terminated", || {
        (running(&lab) == 1).then_some(())
    });
    let said = a.muster(&["audit"]).success();
    assert!(said.contains("was not requested"), "{said}");
    assert!(!cloud_of(&lab).join("i-beef/ended").exists());
}

#[test]
fn an_experiment_ends_when_it_has_cost_what_it_may() {
    let lab = Lab::new();
    let a = lab.machine("a");
    provide(&a, &lab, &offers(&[]), "");
    a.up(&["--new"]);
    // 4 of 4 cores of a machine at 60 cents an hour: a second is 167 millionths.
    let id = a.submit(&["--cpus", "4", "--max-cost", "0.0003", "--", "sleep", "600"]);
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "stopped");
    let why = a.muster(&["why", &id]).success();
    assert!(why.contains("limit of cost"), "{why}");
    assert!((300..100_000).contains(&done.cost_microdollars), "{done:?}");
}

/// Ids of the machines that the cloud has started and not ended.
fn at_cloud(lab: &Lab) -> BTreeSet<String> {
    let papers = entries(&cloud_of(lab)).into_iter();
    let open = papers.filter(|path| path.is_dir() && !path.join("ended").exists());
    // A client token begins with digits of the cluster's id.
    let id = |path: PathBuf| Some(path.file_name()?.to_str()?.split_once('-')?.1.to_owned());
    open.filter_map(id).collect()
}

/// Ids of the machines that the cluster believes to be there.
fn known(node: &Node) -> BTreeSet<String> {
    let all = history(node).into_iter();
    let there = all.filter(|one| one.provider_id.is_some() && one.phase != "gone");
    there.map(|one| one.id).collect()
}

/// Around a provider: a launch takes effect 0.2 s after it was asked for, and if there is a file `$0.armed` then, nothing is
/// answered until `$0.asked` is removed.
const HELD_UP: &str = r#"while read -r line; do
  case $line in *'"launch"'*) [ -e "$0.armed" ] && mv "$0.armed" "$0.asked" && sleep 0.2 ;; esac
  printf '%s\n' "$line"
done | MUSTER "$@" | while read -r line; do
  while [ -e "$0.asked" ]; do sleep 0.05; done
  printf '%s\n' "$line"
done"#;

#[test]
#[ignore = "over two minutes: .ci/run slow"]
fn no_machine_is_lost_or_doubled_when_leaders_die_between_wish_and_answer() {
    let kills = std::env::var("MUSTER_RENT_KILLS").map_or(KILLS, |text| text.parse().unwrap());
    let lab = Lab::new();
    let machines = ["a", "b", "c"].map(|name| lab.machine(name));
    let offers = offers(&[("small", 10, false, 50)]);
    // One of them speaks with the cloud, whoever leads.
    let muster = env!("CARGO_BIN_EXE_muster");
    let provider = script(&lab, "provider", &HELD_UP.replace("MUSTER", muster));
    let [armed, asked] = ["provider.armed", "provider.asked"].map(|name| lab.path().join(name));
    provide_by(&machines[0], &lab, (&provider, muster), &offers, "");
    for other in &machines[1..] {
        let path = other.data().join("muster.toml");
        let mut file = fs::OpenOptions::new().append(true).open(path).unwrap();
        writeln!(file, "[renting]\nlist_every = \"300ms\"").unwrap();
    }
    let nodes = cluster_of(machines);
    allow(&nodes[0], "1");
    for kill in 0..kills {
        let (leader, [other, _]) = leader_and_others(&nodes);
        fs::write(&armed, "").unwrap();
        let id = submit(other, &["--retries-node-lost", "9"], &["true"]);
        wait_until(PATIENCE, "the cloud is asked", || {
            asked.exists().then_some(())
        });
        // Before the launch takes effect or after, the same for each number.
        let killed = Instant::now() + Duration::from_millis(kill * 7_919 % 400);
        wait_moment(killed);
        leader.kill();
        fs::remove_file(&asked).unwrap();
        leader.up(&[]);
        let left = AGREE_WITHIN.saturating_sub(killed.elapsed());
        wait_until(left, "the cluster knows what runs at the cloud", || {
            let machines = at_cloud(&lab);
            // Without a machine there is nothing to know yet, unless its work is done already.
            let is_served = !machines.is_empty() || other.show(&id).summary.state == "finished";
            (is_served && machines == known(other)).then_some(())
        });
        let done = other.wait_end(&id);
        assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
        let all = wait_history(other, "all machines are given back", all_gone);
        assert_eq!(running(&lab), 0, "kill {kill}: {all:?}");
    }
    // Every machine of the cloud was one that the cluster had asked for, and none was started twice.
    let all = history(&nodes[1]);
    let mut launched: Vec<_> = all
        .iter()
        .filter_map(|one| one.provider_id.clone())
        .collect();
    launched.sort();
    let before = launched.len();
    launched.dedup();
    assert_eq!(launched.len(), before, "{all:?}");
    let papers = fs::read_dir(cloud_of(&lab)).unwrap();
    let directories = papers.filter(|entry| entry.as_ref().unwrap().path().is_dir());
    assert_eq!(directories.count(), before, "{all:?}");
}

/// Its clock says when machines were launched; what they cost and how long they may take goes by the cluster's.
#[test]
fn a_provider_whose_clock_is_off_by_an_hour_costs_no_more() {
    rent_by_a_wrong_clock("+1h");
    rent_by_a_wrong_clock("-1h");
}

fn rent_by_a_wrong_clock(offset: &str) {
    let lab = Lab::new();
    let muster = env!("CARGO_BIN_EXE_muster");
    if Command::new("faketime").arg("--version").output().is_err() {
        skip("no program faketime here (package faketime)");
        return;
    }
    let provider = script(
        &lab,
        "late",
        &format!("exec faketime -f {offset} {muster} \"$@\""),
    );
    // The machines themselves have the right time.
    let machine = format!("unset LD_PRELOAD FAKETIME FAKETIME_SHARED\nexec {muster} \"$@\"");
    let machine = script(&lab, "right", &machine);
    let node = lab.machine("a");
    let offers = offers(&[("small", 360, false, 50)]);
    provide_by(&node, &lab, (&provider, &machine), &offers, "");
    node.up(&["--new"]);
    allow(&node, "1");
    let id = submit(&node, &[], &["true"]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
    let all = wait_history(&node, "the machine is given back", all_gone);
    assert_eq!((all.len(), running(&lab)), (1, 0), "{all:?}");
    // An hour is $3.60: what it took is a minute at most.
    assert!((1..120_000).contains(&all[0].cost_microdollars), "{all:?}");
}

#[test]
fn a_member_that_sleeps_is_woken_for_what_only_it_can_run_and_stays_a_member() {
    let lab = Lab::new();
    let (a, b) = (lab.machine("a"), lab.machine("b"));
    let file = |name: &str| lab.path().join(name);
    // Its network card, and where its node answers while it is awake.
    let card = UdpSocket::bind("127.0.0.1:0").unwrap();
    card.set_read_timeout(Some(PATIENCE)).unwrap();
    let door = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = door.local_addr().unwrap();
    drop(door);
    let machine = format!(
        "broadcast = \"{}\"\nstate = {:?}\n[[machines]]\nname = \"b\"\nmac = \"aa:bb:cc:00:11:22\"\naddress = \"{address}\"\ncpus = \"8\"\nmemory = \"4GiB\"\n",
        card.local_addr().unwrap(),
        file("woken.json"),
    );
    fs::write(file("wake.toml"), machine).unwrap();
    let settings = |node: &Node, change: &dyn Fn(String) -> String| {
        let path = node.data().join("muster.toml");
        let text = fs::read_to_string(&path).unwrap();
        fs::write(path, change(text)).unwrap();
    };
    let muster = env!("CARGO_BIN_EXE_muster");
    settings(&a, &|text| {
        format!(
            "{text}\n[providers.house]\nprogram = {muster:?}\narguments = [\"provide-wake\", {:?}]\n[renting]\nlist_every = \"300ms\"\n",
            file("wake.toml")
        )
    });
    let asleep = "touch asleep; until [ -e awake ]; do sleep 0.1; done; rm asleep";
    let asleep = script(&lab, "suspend", &format!("cd {:?}; {asleep}", lab.path()));
    b.settings("sleeps=yes", "64MiB");
    settings(&b, &|text| {
        let text = text.replace("cpus = \"4\"", "cpus = \"8\"");
        format!("suspend_after = \"2s\"\nsuspend_command = [{asleep:?}]\n{text}")
    });
    a.up(&["--new"]);
    allow(&a, "1");
    b.up(&["--join", &a.first_token()]);
    wait_until(PATIENCE, "it sleeps", || {
        file("asleep").exists().then_some(())
    });

    let id = a.submit(&["--cpus", "8", "--", "true"]);
    let mut packet = [0; 200];
    let length = card.recv(&mut packet).expect("a magic packet");
    assert_eq!(
        (length, &packet[..7]),
        (102, &[255, 255, 255, 255, 255, 255, 0xaa][..])
    );
    let door = TcpListener::bind(address).unwrap();
    fs::write(file("awake"), "").unwrap();
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    // A short job can end before the leader has matched the machine with its member.
    let woken = wait_history(&a, "it has its member", |woken| {
        woken.iter().all(|one| !one.node.is_empty())
    });
    assert_eq!((woken.len(), woken[0].node.as_str()), (1, "b"), "{woken:?}");

    // Nothing more to do: it sleeps again, and is given back by that.
    fs::remove_file(file("awake")).unwrap();
    wait_until(PATIENCE, "it sleeps again", || {
        file("asleep").exists().then_some(())
    });
    drop(door);
    wait_history(&a, "it counts as given back", all_gone);
    let nodes: NodesView = a.ask(&["nodes"]);
    assert_eq!(nodes.nodes.len(), 2, "{nodes:?}");
}

#[test]
fn clusters_with_one_account_leave_each_others_machines_alone() {
    let lab = Lab::new();
    let offers = offers(&[("small", 36, false, 10)]);
    // Both do the same steps, so that their machines have the same numbers.
    let a = renter(&lab, &offers, "", "1");
    let id = submit(&a, &["--lease", "60s"], &["sleep", "8"]);
    a.wait_state(&id, &["running"]);
    // Its provider ends with it: a directory of machines has one at a time.
    a.kill();
    let b = lab.machine("b");
    provide(&b, &lab, &offers, "");
    b.up(&["--new"]);
    allow(&b, "1");
    let other = submit(&b, &[], &["true"]);
    assert_eq!(b.wait_end(&other).summary.state, "finished");
    wait_history(&b, "its own machine is given back", all_gone);
    assert_eq!(running(&lab), 1, "that of the other cluster");
    assert!(b.terminate().success());

    a.up(&[]);
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    assert_eq!(done.attempts.len(), 1, "{:?}", done.attempts);
}

#[test]
fn who_does_not_leave_a_machine_that_is_given_back_ends_with_it() {
    let lab = Lab::new();
    let offers = offers(&[("small", 36, false, 10)]);
    let a = renter(&lab, &offers, "empty_within = \"1s\"", "1");
    let stays =
        "[ $MUSTER_ATTEMPT -gt 1 ] && exit; trap '' TERM; echo stays; while :; do sleep 0.1; done";
    let id = submit(&a, &["--grace", "1h"], &["sh", "-c", stays]);
    wait_until(PATIENCE, "it hears no SIGTERM any more", || {
        a.logs(&id).contains("stays").then_some(())
    });
    let first = history(&a)[0].id.clone();
    a.muster(&["scale", "end", &first]).success();
    let all = wait_history(&a, "it is gone", |all| {
        all.iter().any(|one| one.id == first && one.phase == "gone")
    });
    let why = &all.iter().find(|one| one.id == first).unwrap().why;
    assert!(why.contains("did not exit"), "{why}");
    let done = a.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{:?}", done.cause);
    assert_eq!(done.attempts.len(), 2, "{:?}", done.attempts);
}

#[test]
fn who_waits_for_a_rented_machine_is_told_so() {
    let lab = Lab::new();
    let a = renter(&lab, &offers(&[("slow", 36, false, 600_000)]), "", "0");
    let run = ["run", "--no-source", "--fail-if-impossible"];
    let run = [&run[..], &RENTED, &["--", "true"]].concat();
    wait_until(PATIENCE, "its offers are known", || {
        let view: ScaleView = a.ask(&["scale"]);
        (view.providers[0].offers == 1).then_some(())
    });
    let refused = a.muster(&run).failure(1);
    assert!(refused.contains("no node could ever run it"), "{refused}");
    let id = submit(&a, &[], &["true"]);
    let why: WhyView = a.ask(&["why", &id]);
    assert!(
        why.renting.contains("the policy allows no instances"),
        "{why:?}"
    );
    assert!(!why.possible_ever, "{why:?}");

    allow(&a, "1");
    let next: SubmitReply = a.ask(&run);
    let warned = next
        .warnings
        .iter()
        .any(|one| one.contains("could not run it"));
    assert!(!warned, "{next:?}");
    let machine = wait_history(&a, "a machine starts", |all| !all.is_empty());
    let why: WhyView = a.ask(&["why", &id]);
    assert!(why.possible_ever, "{why:?}");
    let starts = format!("{} (slow of cloud) starts for it", machine[0].id);
    assert!(why.renting.starts_with(&starts), "{why:?}");
    let summary = a.show(&id).summary;
    assert!(summary.reason.contains(&machine[0].id), "{summary:?}");
    // It is started for both, or has room for the second, whoever was first: the leader or the submission.
    let why: WhyView = a.ask(&["why", &next.id]);
    assert!(why.renting.contains(&machine[0].id), "{why:?}");
    // This one has none there, and gets no machine: one is allowed.
    let large = submit(&a, &["--cpus", "2"], &["true"]);
    let why: WhyView = a.ask(&["why", &large]);
    assert!(why.renting.contains("1 of at most 1 instances"), "{why:?}");
    wait_until(PATIENCE, "it is said how long they wait", || {
        let view: ScaleView = a.ask(&["scale"]);
        assert!(view.demand.contains("3 wait"), "{view:?}");
        (!view.demand.ends_with("for 0 ms")).then_some(())
    });
}

#[test]
fn what_a_person_has_to_see_to_is_carried_out_of_the_cluster() {
    let lab = Lab::new();
    let a = lab.machine("a");
    // A cloud that bills an hour at once, and one whose account may start nothing.
    let refuses = script(
        &lab,
        "refuses",
        r#"while read -r line; do
  id=$(echo "$line" | sed 's/.*"id":\([0-9]*\).*/\1/')
  case "$line" in
    *'"offers"'*) answer='{"ok":{"offers":[{"name":"cheap","cpu_milli":2000,"memory_bytes":4294967296,"price_microdollars_per_hour":10}]}}' ;;
    *'"launch"'*) answer='{"failed":{"kind":"unauthorized","message":"you may not"}}' ;;
    *) answer='{"ok":{"instances":[]}}' ;;
  esac
  echo "{\"version\":1,\"id\":$id,\"outcome\":$answer}"
done"#,
    );
    let hooks = TcpListener::bind("127.0.0.1:0").unwrap();
    let path = a.data().join("muster.toml");
    let before = fs::read_to_string(&path).unwrap();
    let hook = format!(
        "webhook = \"http://{}/alerts\"\n",
        hooks.local_addr().unwrap()
    );
    fs::write(&path, hook + &before).unwrap();
    let hourly = offers(&[("small", 36, false, 10)]);
    let hourly = hourly.replace("\"boot_ms\"", "\"minimum_billed_ms\":3600000,\"boot_ms\"");
    provide(
        &a,
        &lab,
        &hourly,
        &format!("[providers.other]\nprogram = {refuses:?}"),
    );
    a.up(&["--new"]);
    let policy = [
        "scale",
        "policy",
        "--max-instances",
        "1",
        "--max-per-day",
        "0.5",
    ];
    a.muster(&policy).success();
    let run = ["--constraint", "provider=other", "--", "true"];
    a.submit(&run);
    let heard = hear(&hooks);
    assert!(
        heard.contains("you may not") && heard.contains("other"),
        "{heard}"
    );
    let view: ScaleView = a.ask(&["scale"]);
    assert!(
        view.alerts.iter().any(|one| one.contains("you may not")),
        "{view:?}"
    );
    // Budgets count UTC days, so an hour that is billed across midnight is split.
    let minute_of_day = service::now().0 / 60_000 % (24 * 60);
    if minute_of_day >= 22 * 60 + 55 {
        return skip::say_skipped("the billed hour would cross midnight UTC");
    }
    submit(&a, &[], &["true"]);
    let heard = hear(&hooks);
    assert!(heard.contains("50 % of the day's budget"), "{heard}");
    assert!(heard.contains("$0.3600 of $0.5000"), "{heard}");
}

/// The next request that comes, answered.
pub(crate) fn hear(hooks: &TcpListener) -> String {
    let (mut stream, _) = hooks.accept().unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut heard = Vec::new();
    while !heard.ends_with(b"}") {
        let mut bytes = [0; 4_096];
        let read = stream.read(&mut bytes).unwrap();
        assert!(read > 0, "{}", String::from_utf8_lossy(&heard));
        heard.extend_from_slice(&bytes[..read]);
    }
    stream
        .write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")
        .unwrap();
    String::from_utf8(heard).unwrap()
}
