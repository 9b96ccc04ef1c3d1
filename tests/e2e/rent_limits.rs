//! What the one who pays for rented machines says and reads: limits that change under work, an end of all renting, bills.

use std::fs;
use std::time::{Duration, Instant};

use service::view::{CostView, ScaleView};

use crate::harness::cloud::{
    all_gone, allow, cloud_of, history, offers, provide, provide_by, renter, running, script,
    submit, submit_until, wait_history,
};
use crate::harness::{Lab, PATIENCE, entries, wait_moment, wait_until};

#[test]
fn machines_over_a_lowered_limit_finish_their_work_and_take_no_more() {
    let lab = Lab::new();
    let a = renter(&lab, &offers(&[("small", 36, false, 10)]), "", "2");
    let (_, end_first) = submit_until(&a);
    let (second, end_second) = submit_until(&a);
    let third = submit(&a, &[], &["true"]);
    a.muster(&["scale", "policy", "--max-per-hour", "0.5"])
        .success();
    let all = wait_history(&a, "the newer one takes nothing new", |all| {
        all[0].phase == "draining"
    });
    assert!(all[0].why.contains("over the limit of $0.5000"), "{all:?}");
    end_second();
    assert_eq!(a.wait_end(&second).attempts.len(), 1);
    wait_history(&a, "it is given back", |all| all[0].phase == "gone");
    assert_eq!(a.show(&third).summary.state, "queued");
    end_first();
    assert_eq!(a.wait_end(&third).summary.state, "finished");
    wait_history(&a, "all are given back", all_gone);
}

#[test]
fn scaling_to_zero_ends_what_is_empty_and_waits_for_work_unless_told_not_to() {
    let lab = Lab::new();
    let a = renter(&lab, &offers(&[("small", 36, false, 10)]), "", "2");
    let (id, end) = submit_until(&a);
    a.muster(&["scale", "policy", "--keep", "2"]).success();
    wait_history(&a, "a spare one is kept", |all| {
        all.len() == 2 && all[0].phase == "joined"
    });
    let said = a
        .muster(&["scale", "to-zero", "--reason", "holidays"])
        .success();
    println!("{said}");
    assert!(
        said.contains("paused by") && said.contains("holidays"),
        "{said}"
    );
    wait_history(&a, "the spare one is gone", |all| all[0].phase == "gone");
    assert_eq!(a.show(&id).summary.state, "running");

    a.muster(&["scale", "to-zero", "--now"]).success();
    let all = wait_history(&a, "all are gone", all_gone);
    assert_eq!((all.len(), running(&lab)), (2, 0), "{all:?}");
    assert_eq!(a.show(&id).summary.state, "queued");
    a.muster(&["scale", "resume"]).success();
    a.wait_state(&id, &["running"]);
    end();
    assert_eq!(a.wait_end(&id).summary.state, "finished");
    // What is kept always is not kept beyond the limit.
    allow(&a, "0");
    wait_history(&a, "all are gone again", all_gone);
}

#[test]
fn a_machine_that_ended_while_the_cluster_was_off_is_billed_until_its_end() {
    let lab = Lab::new();
    // A millionth of a dollar a millisecond.
    let a = renter(&lab, &offers(&[("small", 360, false, 10)]), "", "1");
    let asked = Instant::now();
    let (id, _) = submit_until(&a);
    // Its life is counted from the answer of the cloud, which came within this time.
    let unsure = asked.elapsed();
    a.muster(&["scale", "pause"]).success();
    a.kill();
    let papers = entries(&cloud_of(&lab));
    let machine = papers.iter().find(|path| path.is_dir()).unwrap();
    // Whole or not at all: an empty file means two minutes of notice.
    fs::write(machine.join("notice"), "0").unwrap();
    fs::rename(machine.join("notice"), machine.join("reclaim")).unwrap();
    wait_until(PATIENCE, "it ends", || (running(&lab) == 0).then_some(()));
    let most = u64::try_from((asked.elapsed() + unsure).as_millis()).unwrap();
    wait_moment(Instant::now() + unsure + Duration::from_secs(2));

    a.up(&[]);
    wait_history(&a, "it is known to be gone", all_gone);
    let cost = history(&a)[0].cost_microdollars;
    assert!((1..=most).contains(&cost), "{cost} for {most} ms");
    assert!(a.show(&id).cost_microdollars <= cost);
    let bill: CostView = a.ask(&["cost", "--since", "1d"]);
    assert_eq!(bill.rented_microdollars, cost);
    assert!(bill.always_on_microdollars >= cost + 2_000, "{bill:?}");
    let csv = a.muster(&["cost", "--since", "1d", "--by", "queue", "--csv"]);
    let (csv, used) = (csv.success(), bill.used_microdollars);
    assert!(
        csv.contains(&format!("\n\"default\",{used},{used},0,1,")),
        "{csv}"
    );
}

#[test]
fn the_loss_of_the_last_member_with_a_provider_is_told_wherever_people_look() {
    let lab = Lab::new();
    let (a, b) = (lab.one(), lab.machine("b"));
    provide(&b, &lab, &offers(&[("small", 36, false, 10)]), "");
    b.up(&["--join", &a.first_token()]);
    allow(&a, "1");
    wait_until(PATIENCE, "its offers are known", || {
        let view: ScaleView = a.ask(&["scale"]);
        (view.providers.first()?.offers == 1).then_some(())
    });
    b.kill_machine();
    let id = submit(&a, &[], &["true"]);
    for question in [&["scale"][..], &["nodes"], &["why", &id]] {
        wait_until(PATIENCE, &format!("{question:?} names it"), || {
            let said = a.muster(&[&["--json"], question].concat()).success();
            said.contains("provider cloud (missing: b)").then_some(())
        });
    }
    b.up(&[]);
    assert_eq!(a.wait_end(&id).summary.state, "finished");
    wait_history(&a, "its machine is given back", all_gone);
}

/// A real cloud is asked a dozen questions for it.
#[test]
fn the_doctor_waits_for_a_slow_provider_at_any_member_and_fails_when_something_is_missing() {
    let lab = Lab::new();
    let slow = r#"while read -r line; do
  id=${line#*\"id\":}
  case $line in *'"check"'*) sleep 6 ;; *) continue ;; esac
  checks='[{"name":"image","ok":false,"message":"it has no driver"}]'
  printf '{"version":1,"id":%s,"outcome":{"ok":{"checks":%s}}}\n' "${id%%,*}" "$checks"
done"#;
    let (a, b) = (lab.machine("a"), lab.machine("b"));
    provide_by(&a, &lab, (&script(&lab, "slow", slow), ""), "", "");
    a.up(&["--new"]);
    b.up(&["--join", &a.first_token()]);
    let said = b.muster(&["scale", "doctor"]);
    assert!(
        said.code == 1 && said.out.contains("it has no driver"),
        "{said:?}"
    );
}

#[test]
fn the_doctor_says_why_a_provider_does_not_run() {
    let lab = Lab::new();
    let a = lab.machine("a");
    let ends = script(&lab, "ends", "echo missing field region >&2; exit 1");
    provide_by(
        &a,
        &lab,
        (&ends, ""),
        "",
        "[providers.typo]\nprogram = '/no/such'",
    );
    a.up(&["--new"]);
    wait_until(PATIENCE, "both have been tried", || {
        let said = a.muster(&["scale", "doctor"]).out;
        println!("{said}");
        (said.contains("missing field region") && said.contains("No such file")).then_some(())
    });
}
