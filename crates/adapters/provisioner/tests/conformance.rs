//! `provider-check` finds nothing wrong with the providers of this repository, and says what is wrong with another.
//!
//! `MUSTER_PROVIDER="PROGRAM ARGUMENT…" cargo test -p provisioner --test conformance -- given` tries one of yours.

use std::process::Command;

/// What it prints, and whether all was good.
fn check(provider: &[&str]) -> (String, bool) {
    let output = Command::new(env!("CARGO_BIN_EXE_provider-check"))
        .args(provider)
        .output()
        .expect("it runs");
    let text = String::from_utf8(output.stdout).expect("it prints text");
    (text, output.status.success())
}

/// From the directory in which cargo starts the test: clones share test binaries, so no path is compiled in.
fn example() -> String {
    let path = std::fs::canonicalize("../../../examples/provider/provider.py");
    path.expect("the example exists").display().to_string()
}

const SLEEPER: [&str; 3] = ["--", "-c", "exec sleep 1000"];

#[test]
fn the_local_cloud_is_a_provider() {
    let directory = tempfile::tempdir().unwrap();
    let state = directory.path().to_str().unwrap();
    let local = [env!("CARGO_BIN_EXE_provisioner-local"), "/bin/sh", state];
    let (text, good) = check(&[&local[..], &SLEEPER].concat());
    assert!(good && text.matches("ok     ").count() >= 15, "{text}");
}

#[test]
fn the_example_in_python_is_a_provider() {
    let directory = tempfile::tempdir().unwrap();
    let state = directory.path().join("machines.json");
    let program = example();
    let example = [&program, state.to_str().unwrap(), "/bin/sh"];
    let (text, good) = check(&[&example[..], &SLEEPER].concat());
    assert!(good, "{text}");
}

#[test]
fn a_machine_of_the_example_ends_itself() {
    let directory = tempfile::tempdir().unwrap();
    let launch = serde_json::json!({"version": 1, "id": 1, "call": {"launch": {
        "client_token": "one", "offer": "small", "variables": [], "tags": [], "end_after_ms": 3_000,
        "arguments": ["-c", "sleep 60; echo outlived >&2"],
    }}});
    let mut ask = Command::new("sh");
    ask.args([
        "-c",
        r#"echo "$0" | "$@" /bin/sh"#,
        &launch.to_string(),
        &example(),
    ]);
    // Until the machine has ended, which has the same standard error.
    let output = ask
        .arg(directory.path().join("machines.json"))
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("launched"),
        "{output:?}"
    );
    assert!(
        !String::from_utf8_lossy(&output.stderr).contains("outlived"),
        "{output:?}"
    );
}

#[test]
fn one_that_launches_twice_is_none() {
    let directory = tempfile::tempdir().unwrap();
    let text = std::fs::read_to_string(example()).unwrap();
    let forgetful = text.replace("if token not in machines:", "if True:");
    assert_ne!(text, forgetful);
    let program = directory.path().join("forgetful.py");
    std::fs::write(&program, forgetful).unwrap();
    let state = directory.path().join("machines.json");
    let program = [
        "python3",
        program.to_str().unwrap(),
        state.to_str().unwrap(),
        "/bin/sh",
    ];
    let (text, good) = check(&[&program[..], &["--", "-c", "exec sleep 20"]].concat());
    assert!(
        !good && text.contains("WRONG  a repeated launch starts nothing"),
        "{text}"
    );
}

#[test]
fn the_given_one_is_a_provider() {
    let Ok(given) = std::env::var("MUSTER_PROVIDER") else {
        return; // Nobody asked.
    };
    let words: Vec<_> = given.split_whitespace().collect();
    let (text, good) = check(&words);
    assert!(good, "{text}");
}
