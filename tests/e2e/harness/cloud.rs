//! A cloud whose machines are processes here, and nodes that rent them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use service::view::{InstanceView, ScaleHistoryView};

use super::{Lab, Node, PATIENCE, ProcessFacts, processes_whose, wait_until};

/// What only a rented machine carries.
pub(crate) const RENTED: [&str; 2] = ["--constraint", "provider=cloud"];

/// Offers of a cloud, as its file has them: name, cents an hour, spot, milliseconds to boot.
pub(crate) fn offers(kinds: &[(&str, u64, bool, u64)]) -> String {
    let offer = |(name, cents, spot, boot_ms): &(&str, u64, bool, u64)| {
        serde_json::json!({
            "name": name, "cpu_milli": 2000, "memory_bytes": 4_u64 << 30, "spot": spot, "boot_ms": boot_ms,
            "price_microdollars_per_hour": cents * 10_000,
        })
    };
    let offers: Vec<_> = kinds.iter().map(offer).collect();
    serde_json::json!({ "offers": offers }).to_string()
}

/// Where the cloud keeps the papers of its machines.
pub(crate) fn cloud_of(lab: &Lab) -> PathBuf {
    lab.path().join("cloud")
}

/// Gives a machine that has not started the provider of this cloud.
pub(crate) fn provide(node: &Node, lab: &Lab, offers: &str, renting: &str) {
    let program = env!("CARGO_BIN_EXE_muster");
    provide_by(node, lab, (program, program), offers, renting);
}

/// The same with another provider program, or other programs on its machines.
pub(crate) fn provide_by(
    node: &Node,
    lab: &Lab,
    (provider, machine): (&str, &str),
    offers: &str,
    renting: &str,
) {
    let cloud = cloud_of(lab).display().to_string();
    let text = format!(
        "price_per_hour = \"0.60\"\n{}\n[providers.cloud]\nprogram = {provider:?}\narguments = [\"provide-local\", {machine:?}, {cloud:?}, {offers:?}]\n[renting]\nlist_every = \"300ms\"\n{renting}\n",
        fs::read_to_string(node.data().join("muster.toml")).unwrap()
    );
    fs::write(node.data().join("muster.toml"), text).unwrap();
}

/// A program of the test's own.
pub(crate) fn script(lab: &Lab, name: &str, text: &str) -> String {
    let path = lab.path().join(name);
    fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    path.display().to_string()
}

/// One node that may rent up to `machines`.
pub(crate) fn renter(lab: &Lab, offers: &str, renting: &str, machines: &str) -> Node {
    let node = lab.machine("a");
    provide(&node, lab, offers, renting);
    node.up(&["--new"]);
    allow(&node, machines);
    node
}

/// Lets the cluster have so many machines at once.
pub(crate) fn allow(node: &Node, machines: &str) {
    let policy = [
        "scale",
        "policy",
        "--max-instances",
        machines,
        "--max-per-day",
        "20",
    ];
    node.muster(&policy).success();
}

/// Submits what only a rented machine runs; gives the id.
pub(crate) fn submit(node: &Node, more: &[&str], command: &[&str]) -> String {
    node.submit(&[&RENTED, more, &["--"], command].concat())
}

/// Has one run that fills a rented machine; gives its id, and what lets it finish.
pub(crate) fn submit_until(node: &Node) -> (String, impl Fn()) {
    let script = "until [ -e done ]; do sleep 0.2; done";
    let whole = ["--cpus", "2", "--lease", "60s"];
    let id = submit(node, &whole, &["sh", "-c", script]);
    node.wait_state(&id, &["running"]);
    let own = id.clone();
    // It sees no file of the test, and its end may cut the session short.
    (id, move || {
        println!("{:?}", node.muster(&["exec", &own, "--", "touch", "done"]))
    })
}

/// All machines that were asked for, newest first.
pub(crate) fn history(node: &Node) -> Vec<InstanceView> {
    node.ask::<ScaleHistoryView>(&["scale", "history"])
        .instances
}

/// Waits until what the state says about machines is so.
pub(crate) fn wait_history(
    node: &Node,
    what: &str,
    is_so: impl Fn(&[InstanceView]) -> bool,
) -> Vec<InstanceView> {
    wait_until(PATIENCE, what, || {
        let ScaleHistoryView { instances, .. } =
            node.poll("/api/v1/scale/history", &["scale", "history"]);
        is_so(&instances).then_some(instances)
    })
}

pub(crate) fn all_gone(instances: &[InstanceView]) -> bool {
    instances.iter().all(|one| one.phase == "gone")
}

/// Machines of the cloud that run: each is a process with its papers' directory as home.
pub(crate) fn running(lab: &Lab) -> usize {
    let cloud = cloud_of(lab);
    let is_machine = |facts: &ProcessFacts| {
        facts.belongs_below(&cloud) && facts.arguments.contains("provide-local machine")
    };
    processes_whose(is_machine).len()
}
