//! An office and the machines that it rents, with a bad line between them.

use std::time::Duration;

use service::view::ScaleHistoryView;

use crate::harness::{Node, PATIENCE, wait_until};
use crate::lab::{NetLab, found, say};
use crate::nat::{host_behind_router, in_namespace};

/// What only a rented machine runs.
const IN_THE_CLOUD: [&str; 2] = ["--constraint", "provider=cloud"];

/// The provider of the examples, whose machines have an address that others dial.
fn provider_at(lab: &NetLab, address: &str) -> String {
    let text = include_str!("../../examples/provider/provider.py");
    let told = format!("\"tags\": order[\"tags\"], \"addresses\": [\"{address}\"],");
    let text = text.replace("\"tags\": order[\"tags\"],", &told);
    assert!(text.contains(&told), "the example has changed");
    let path = lab.shared().join("provider.py");
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// A host that a node of the office, which has not started, rents: its node starts when the provider is asked for it.
fn rented_by(lab: &NetLab, office: &Node, (machine, public): (Node, Option<String>)) -> Node {
    let namespace = lab.lan.namespace("m");
    let start = lab.shared().join("start");
    let line = format!(
        "#!/bin/sh\nexec nsenter --net={} {} \"$@\" --no-mdns --listen {} --port 0 --data-dir {} --socket {}\n",
        namespace.display(),
        env!("CARGO_BIN_EXE_muster"),
        machine.listen,
        machine.data().display(),
        machine.socket.display()
    );
    std::fs::write(&start, line).unwrap();
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&start, executable).unwrap();
    std::fs::remove_file(machine.data().join("muster.toml")).unwrap();
    let settings = office.data().join("muster.toml");
    let text = format!(
        "{}\n[providers.cloud]\nprogram = \"python3\"\narguments = [{:?}, {:?}, {:?}]\n[renting]\nlist_every = \"1s\"\n",
        std::fs::read_to_string(&settings).unwrap(),
        provider_at(lab, public.as_ref().unwrap_or(&machine.listen)),
        lab.shared().join("machines.json"),
        start,
    );
    std::fs::write(&settings, text).unwrap();
    machine
}

/// A host that listens on a private address, to which its public one is translated, as on EC2. Also returns the public one.
fn behind_one_to_one_nat(lab: &NetLab) -> (Node, Option<String>) {
    let mut machine = lab.host("m");
    let public = std::mem::replace(&mut machine.listen, "10.88.0.2:7718".to_owned());
    let ip = public.split(':').next().unwrap();
    lab.lan.in_host("m", "addr add 10.88.0.2/32 dev lo\n");
    let rules = format!(
        "nft 'add table ip nat; add chain ip nat pre {{ type nat hook prerouting priority -100; }}; add rule ip nat pre ip daddr {ip} dnat to 10.88.0.2; \
         add chain ip nat post {{ type nat hook postrouting priority 100; }}; add rule ip nat post oifname \"eth0\" snat to {ip}'"
    );
    in_namespace(lab, "m", &rules);
    (machine, Some(public))
}

fn may_rent_one(office: &Node) {
    let limits = ["--max-instances", "1", "--max-per-day", "5"];
    let policy = [&["scale", "policy"], &limits[..]].concat();
    office.muster(&policy).success();
}

/// The one machine that was rented is gone, and no other was.
fn wait_given_back(office: &Node, machine: &Node) {
    wait_until(PATIENCE, "the machine is given back", || {
        let history: ScaleHistoryView = office.ask(&["scale", "history"]);
        assert_eq!(history.instances.len(), 1, "{history:?}");
        (history.instances[0].phase == "gone").then_some(())
    });
    wait_until(PATIENCE, "nothing of it runs", || {
        machine.processes().is_empty().then_some(())
    });
}

/// An office calls out, and nobody calls it: a machine of a cloud joins over the connection that the office makes.
#[test]
fn a_rented_machine_joins_a_cluster_behind_a_router_and_works() {
    let Some(lab) = NetLab::new() else { return };
    let office = host_behind_router(&lab, "o");
    // The router lets nothing in that was not asked for.
    in_namespace(
        &lab,
        "router",
        "nft 'add table ip gate; add chain ip gate in { type filter hook forward priority 0; }; add rule ip gate in iifname \"eth0\" ct state new drop'",
    );
    let machine = rented_by(&lab, &office, behind_one_to_one_nat(&lab));
    office.up(&["--new"]);
    may_rent_one(&office);
    let code = lab.shared().join("code");
    std::fs::create_dir(&code).unwrap();
    let script = "echo $MUSTER_ATTEMPT >> ckpt/state; echo weights > model.pt; echo from the cloud; test $MUSTER_ATTEMPT = 2";
    std::fs::write(code.join("train.sh"), script).unwrap();
    let command = [
        "--retries",
        "1",
        "--checkpoint",
        "ckpt",
        "--",
        "sh",
        "train.sh",
    ];
    let id = office.submit_code(&code, &[&IN_THE_CLOUD[..], &command].concat());
    let done = office.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{done:?}");
    assert!(office.logs(&id).ends_with("from the cloud\n"));
    wait_given_back(&office, &machine);
    let fetch = |path| office.muster(&["get", &id, path, "--to", "-"]).success();
    assert_eq!(
        [fetch("model.pt"), fetch("ckpt/state")],
        ["weights\n", "1\n2\n"]
    );
}

/// The machine works on, alone, until its lease is over; the office neither forgets it nor rents another beyond the limit.
#[test]
fn a_cut_between_office_and_cloud_costs_an_attempt_and_no_machine() {
    let Some(lab) = NetLab::new() else { return };
    let office = ["a", "b", "c"].map(|name| lab.host(name));
    let machine = rented_by(&lab, &office[0], (lab.host("m"), None));
    found(&office);
    let [a, b, c] = &office;
    may_rent_one(b);
    let command = ["--", "sh", "-c", "echo begins; sleep 8; echo done"];
    let id = b.submit(&[&IN_THE_CLOUD[..], &command].concat());
    wait_until(PATIENCE, "it runs in the cloud", || {
        b.muster(&["logs", &id])
            .out
            .contains("begins")
            .then_some(())
    });
    lab.lan.cut(&[a, b, c], &[&machine]);
    let lost = wait_until(PATIENCE, "its attempt is given up", || {
        let first = b.show(&id).attempts.into_iter().next()?;
        first.cause
    });
    assert_eq!(lost.kind, "node-lost", "{lost:?}");
    let own = c.submit(&["--", "true"]);
    assert_eq!(c.wait_end(&own).summary.state, "finished");
    // Long enough for several lists of the provider.
    crate::lab::stay(Duration::from_secs(5));
    lab.lan.heal();
    let done = b.wait_end(&id);
    assert_eq!(done.summary.state, "finished", "{done:?}");
    say(&format!("after the cut: {} attempts", done.attempts.len()));
    assert!(b.logs(&id).ends_with("done\n"));
    wait_given_back(b, &machine);
}
