//! Settings that a node does not know.

use crate::harness::{Lab, run};

#[test]
fn an_unrelated_variable_is_ignored_and_a_misspelt_setting_gets_the_nearest_name() {
    let lab = Lab::new();
    let node = lab.machine("a");
    let file = lab.path().join("settings.toml");
    let refusal = |settings: &str, variables: &[(&str, &str)]| {
        std::fs::write(&file, settings).unwrap();
        let mut command = node.program();
        command
            .arg("up")
            .arg("--config")
            .arg(&file)
            .arg("--data-dir")
            .arg(node.data());
        // Checked after all names, so that no case starts a node.
        command
            .env("MUSTER_TIMING", "moon")
            .envs(variables.iter().copied());
        run(&mut command, "muster up").failure(1)
    };
    let said = refusal(
        "",
        &[("MUSTER_BIN", "/usr/bin/muster"), ("MUSTER_CI__URL", "x")],
    );
    assert!(said.contains("timing is lan or wan"), "{said}");
    let said = refusal("", &[("MUSTER_TAKE_WORK", "false")]);
    assert!(
        said.contains("MUSTER_TAKE_WORK; did you mean takes_work?"),
        "{said}"
    );
    let said = refusal("[resources]\ncpu = 4", &[]);
    assert!(
        said.contains("resources.cpu in") && said.contains("did you mean cpus?"),
        "{said}"
    );
    let said = refusal("bin = 1", &[]);
    assert!(
        said.contains("unknown setting bin in") && !said.contains("takes_work"),
        "{said}"
    );
}
