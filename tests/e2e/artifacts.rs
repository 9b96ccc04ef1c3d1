//! Artifacts: sent while an experiment runs, by itself and by its owner, and kept with what it leaves.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use service::view::{ErrorView, OutputsView};

use crate::harness::{Lab, Node, PATIENCE, entries, leader_and_others, wait_until};

/// Sends a plot of itself and says how it went, then waits.
const SENDER: &str = r#"
import json, os, sys, time, urllib.error, urllib.parse, urllib.request
def send(name, content, token=os.environ["MUSTER_TOKEN"]):
    url = os.environ["MUSTER_API"] + "/experiments/self/artifacts?name=" + urllib.parse.quote(name, "")
    request = urllib.request.Request(url, content, {"Authorization": "Bearer " + token}, method="PUT")
    try:
        return json.loads(urllib.request.urlopen(request).read())["path"]
    except urllib.error.HTTPError as error:
        return str(error.code) + " " + json.loads(error.read())["code"]
print(send("plots/loss.png", b"first"))
print(send("plots/loss.png", b"\x89PNG second"))
print(send("../order", b"x"))
print(send("plots", b"x"))
print("ready", flush=True)
while not os.path.exists(sys.argv[1]): time.sleep(0.05)
sys.exit(1)
"#;

/// Both are fetched as they were sent last.
fn expect_fetched(node: &Node, id: &str, to: &Path, table: &Path) {
    node.muster(&["get", id, "--to", to.to_str().unwrap()])
        .success();
    let plot = fs::read(to.join("artifacts/plots/loss.png")).unwrap();
    assert_eq!(plot, b"\x89PNG second");
    let copy = fs::read(to.join("artifacts/tables/all.csv")).unwrap();
    assert_eq!(copy, fs::read(table).unwrap());
}

#[test]
fn artifacts_of_a_job_and_of_its_owner_are_kept_with_its_outputs() {
    let lab = Lab::new();
    let [a, b, c] = lab.three();
    let release = lab.path().join("release");
    let id = a.submit(&[
        "--constraint",
        "machine=a",
        // The node is away for a while.
        "--lease",
        "60s",
        "--",
        "python3",
        "-c",
        SENDER,
        release.to_str().unwrap(),
    ]);
    let said = wait_until(PATIENCE, "it has sent them", || {
        let said = a.logs(&id);
        said.contains("ready").then_some(said)
    });
    let lines: Vec<&str> = said.lines().collect();
    let expected = [
        "artifacts/plots/loss.png",
        "artifacts/plots/loss.png",
        "400 bad-name",
        "400 bad-artifact",
        "ready",
    ];
    assert_eq!(lines, expected);
    // Its owner, through another node.
    let table = lab.path().join("table.csv");
    fs::write(&table, "a,b\n1,2\n".repeat(100_000)).unwrap();
    let said = b
        .muster(&[
            "artifact",
            &id,
            table.to_str().unwrap(),
            "--name",
            "tables/all.csv",
        ])
        .success();
    assert!(said.contains("muster get"), "{said}");
    // The next node process knows them too.
    a.kill();
    a.up(&[]);
    fs::write(&release, "").unwrap();
    b.wait_end(&id);
    let path = format!("/api/v1/experiments/{id}/outputs");
    let (status, body) = c.get(&path);
    assert_eq!(status, 200, "{body}");
    let view: OutputsView = serde_json::from_str(&body).unwrap();
    let kinds: Vec<(&str, &str)> = view
        .entries
        .iter()
        .map(|entry| (entry.path.as_str(), entry.holds.as_str()))
        .collect();
    let expected = [
        ("artifacts/plots/loss.png", "image"),
        ("artifacts/tables/all.csv", "table"),
    ];
    assert_eq!(kinds, expected);
    expect_fetched(&c, &id, &lab.path().join("to"), &table);
    let late = b
        .muster(&["artifact", &id, table.to_str().unwrap()])
        .failure(1);
    assert!(late.contains("does not run now"), "{late}");
    let (status, body) = b.http_put(
        &format!("/api/v1/experiments/{id}/artifacts?name=a%2F..%2Fb"),
        "x",
    );
    let error: ErrorView = serde_json::from_str(&body).unwrap();
    assert_eq!((status, error.code.as_str()), (400, "bad-name"));
}

#[test]
fn artifacts_are_seen_while_it_runs_and_outlive_its_machine() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [lost, other]) = leader_and_others(&nodes);
    let script = "echo loss > plot.txt; echo 'artifact: plot.txt step=3'; exec sleep 1000";
    let options = [
        "--constraint",
        &format!("machine={}", lost.name),
        "--output",
        "model.pt",
    ];
    let id = leader.submit(&[&options[..], &["--", "sh", "-c", script]].concat());
    let list = wait_until(PATIENCE, "it is kept", || {
        let list = other.muster(&["get", &id, "--list"]);
        // What is said of it is a file of its own, and may come later.
        let is_whole = list.out.contains("artifacts/plot.txt  step 3");
        is_whole.then_some(list.out)
    });
    println!("{list}");
    assert!(
        list.contains("model.pt (it still runs: kept after 30 s without writes)"),
        "{list}"
    );
    lost.burn_down(leader);
    let plot = ["get", &id, "artifacts/plot.txt", "--to", "-"];
    assert_eq!(other.muster(&plot).success(), "loss\n");
}

#[test]
fn outputs_and_large_artifacts_of_one_that_still_runs_outlive_its_machine() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [lost, other]) = leader_and_others(&nodes);
    let script = "mkdir out; echo weights > out/model.pt; touch -d '1 hour ago' out/model.pt; \
        yes 0123456789 | head -c 9000000 > big.txt; echo 'artifact: big.txt'; \
        while :; do echo step >> out/log.txt; sleep 0.2; done";
    let options = [
        "--constraint",
        &format!("machine={}", lost.name),
        "--output",
        "out",
    ];
    let id = leader.submit(&[&options[..], &["--", "sh", "-c", script]].concat());
    let plain = "mkdir out; echo 1 > out/a; touch -d '1 hour ago' out/a; sleep 600";
    let plain = leader.submit(&["--cpus", "0.1", "--output", "out", "--", "sh", "-c", plain]);
    let big = wait_until(PATIENCE, "the artifact is taken", || {
        let attempts = entries(&lost.data().join("attempts")).into_iter();
        let mut files = attempts.map(|attempt| attempt.join("artifacts/big.txt"));
        files.find(|file| file.exists())
    });
    // As if nobody had written to it for long.
    let long_ago = SystemTime::now() - Duration::from_mins(10);
    File::open(big).unwrap().set_modified(long_ago).unwrap();
    let path = format!("/api/v1/experiments/{id}/outputs");
    wait_until(
        PATIENCE,
        "both are kept, and not what is written to",
        || {
            let (status, body) = other.get(&path);
            let view = serde_json::from_str::<OutputsView>(&body);
            let view = view.ok().filter(|_| status == 200)?; // There is nothing yet.
            let paths: Vec<_> = view.entries.iter().map(|entry| &*entry.path).collect();
            (paths == ["artifacts/big.txt", "out/model.pt"]).then_some(())
        },
    );
    let listed = wait_until(PATIENCE, "a job without artifacts has its output", || {
        let listed = other.muster(&["get", &plain, "--list"]).out;
        listed.contains("out/a").then_some(listed)
    });
    assert!(!listed.contains("not kept"), "{listed}");
    lost.burn_down(leader);
    let to = lab.path().join("to");
    other
        .muster(&["get", &id, "--to", to.to_str().unwrap()])
        .success();
    let weights = fs::read_to_string(to.join("out/model.pt")).unwrap();
    assert_eq!(weights, "weights\n");
    let big = fs::metadata(to.join("artifacts/big.txt")).unwrap();
    assert_eq!(big.len(), 9_000_000);
}

/// Prints artifacts, changes one as soon as it was named, and names some that cannot be.
const PRINTER: &str = r#"
import json, pathlib, sys, time
pathlib.Path("plots").mkdir()
for step in (1, 2):
    pathlib.Path(f"plots/{step}.png").write_text(f"plot {step}")
    print(f"artifact: plots/{step}.png step={step} caption=loss by epoch", flush=True)
print(json.dumps({"name": "sample", "text": "Once upon a time", "step": 2}))
print(json.dumps({"name": "wrong", "table": [["cat", 2**64 + 1], ["dog", float("nan")]]}))
print("artifact: " + str(pathlib.Path("plots/1.png").absolute()))
print("artifact: none.png")
print("artifact: ../../order")
print("artifact: /etc/hostname", flush=True)
sys.exit(3)
"#;

#[test]
fn a_program_names_and_prints_artifacts_on_standard_output() {
    let lab = Lab::new();
    let a = lab.one();
    let id = a.submit(&["--no-outputs", "--", "python3", "-c", PRINTER]);
    a.wait_end(&id);
    let said = a.muster(&["logs", &id]).err;
    for why in [
        "artifact \"none.png\" is not kept: No such file",
        "artifact \"../../order\" is not kept: ",
        "artifact \"/etc/hostname\" is not kept: only files below ",
    ] {
        assert!(said.contains(why), "{why} in {said}");
    }
    let (status, body) = a.get(&format!("/api/v1/experiments/{id}/outputs"));
    assert_eq!(status, 200, "{body}");
    let view: OutputsView = serde_json::from_str(&body).unwrap();
    let told = view.entries.iter().map(|entry| {
        let (path, holds) = (entry.path.as_str(), entry.holds.as_str());
        (path, holds, entry.step, entry.caption.as_str())
    });
    let expected = [
        ("artifacts/plots/1.png", "image", Some(1), "loss by epoch"),
        ("artifacts/plots/2.png", "image", Some(2), "loss by epoch"),
        ("artifacts/sample/2.txt", "text", Some(2), ""),
        ("artifacts/wrong.json", "table", None, ""),
    ];
    assert_eq!(told.collect::<Vec<_>>(), expected);
    let to = lab.path().join("to");
    a.muster(&["get", &id, "--to", to.to_str().unwrap()])
        .success();
    for (path, content) in [
        ("plots/1.png", "plot 1"),
        ("sample/2.txt", "Once upon a time"),
        (
            "wrong.json",
            r#"[["cat", 18446744073709551617], ["dog", NaN]]"#,
        ),
    ] {
        let path = to.join("artifacts").join(path);
        assert_eq!(fs::read_to_string(path).unwrap(), content);
    }
}
