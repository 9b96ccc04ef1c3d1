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
    assert!(said.contains("timing must be lan or wan"), "{said}");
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

/// The EC2 provider has its own tests. Here the local provider takes its place, so that the rented job really runs.
#[test]
fn scale_init_adds_a_provider_to_a_running_node_and_the_next_job_is_rented() {
    use crate::harness::cloud::{cloud_of, offers, script};

    let lab = Lab::new();
    let (muster, cloud) = (env!("CARGO_BIN_EXE_muster"), cloud_of(&lab));
    let offers = offers(&[("small", 10, false, 0)]);
    let provider = format!(
        r#"if [ "$1" = init ]; then case "$*" in *"--region eu-west-1 --yes") exit 0;; *) exit 1;; esac; fi
[ "$AWS_PROFILE" = lab ] && exec {muster} provide-local {muster} {} '{offers}'"#,
        cloud.display()
    );
    script(&lab, "stubs/provisioner-ec2", &provider);
    let node = lab.one();
    let (data, file) = (
        node.data().display().to_string(),
        node.data().join("muster.toml"),
    );
    let before = format!("# mine\n{}", std::fs::read_to_string(&file).unwrap());
    std::fs::write(&file, &before).unwrap();
    let init = |more: &[&str]| {
        let mut command =
            node.client(&[&["scale", "init", "ec2", "--region", "eu-west-1"], more].concat());
        run(command.env("AWS_PROFILE", "lab"), "scale init")
    };
    let max_instances = || {
        node.ask::<service::view::ScaleView>(&["scale"])
            .policy
            .max_instances
    };

    assert!(
        init(&["--data-dir", "/nonexistent"])
            .failure(1)
            .contains("cannot find a node")
    );
    assert!(
        init(&["--data-dir", &data])
            .failure(1)
            .contains("at most $10")
    );
    assert_eq!(
        (std::fs::read_to_string(&file).unwrap(), max_instances()),
        (before.clone(), Some(0))
    );

    init(&["--data-dir", &data, "--yes"]).success();
    assert!(std::fs::read_to_string(&file).unwrap().starts_with(&before));
    assert_eq!(max_instances(), Some(1));
    let id = node.submit(&["--constraint", "provider=ec2", "--", "true"]);
    assert_eq!(node.wait_end(&id).summary.state, "finished");
}

#[test]
fn scale_init_as_root_uses_only_credentials_that_the_user_of_the_node_has() {
    use crate::harness::cloud::{cloud_of, offers, script};
    use crate::secrets::{is_root, node_of_nobody};

    if !is_root() {
        return;
    }
    let lab = Lab::new();
    let node = node_of_nobody(&lab);
    let (muster, cloud) = (lab.path().join("muster"), cloud_of(&lab));
    let (muster, offers) = (muster.display(), offers(&[("small", 10, false, 0)]));
    // Like the real one, it takes credentials from variables or the home directory, and then writes its settings.
    let provider = format!(
        r#"[ -n "$AWS_ACCESS_KEY_ID" ] || [ -r "$HOME/.aws" ] || exit 1
if [ "$1" = init ]; then id -u >"$3"; exit; fi
exec {muster} provide-local {muster} {} '{offers}'"#,
        cloud.display()
    );
    script(&lab, "stubs/provisioner-ec2", &provider);
    node.up(&["--new"]);
    let home_of_root = lab.path().join("root");
    std::fs::create_dir_all(home_of_root.join(".aws")).unwrap();
    let init = |variables: &[(&str, &str)]| {
        let mut command = node.client(&["scale", "init", "ec2", "--yes", "--data-dir"]);
        command.arg(node.data()).env("HOME", &home_of_root);
        run(command.envs(variables.iter().copied()), "scale init")
    };
    let written = node.data().join("ec2.toml");

    let said = init(&[]).failure(1);
    assert!(said.contains("sudo --preserve-env="), "{said}");
    assert!(!written.exists());

    let output = init(&[("AWS_ACCESS_KEY_ID", "key"), ("AWS_SESSION_TOKEN", "token")]);
    assert!(output.err.contains("are temporary"), "{}", output.err);
    output.success();
    assert_eq!(std::fs::read_to_string(written).unwrap(), "65534\n");
}
