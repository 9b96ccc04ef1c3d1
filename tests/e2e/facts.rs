//! What an attempt ran on and with: told by its node, shown and compared.

use std::fs;
use std::process::Command;

use fake_nvml::World;

use crate::gpus::{machine_with, wait_offered};
use crate::harness::{Lab, PATIENCE, wait_until};

/// What a program of this machine says.
fn said(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn an_attempt_says_what_it_ran_on_and_with_and_two_are_compared() {
    let lab = Lab::new();
    let world = World::named("4xa10g").unwrap();
    let (node, _fake) = machine_with(&lab, &world, &[]);
    wait_offered(&node, 4);
    // Asked for when the node starts; what runs before it is known does not tell it.
    wait_until(PATIENCE, "the node knows its python", || {
        node.log().contains("python of this machine").then_some(())
    });
    let options = |seed| {
        let seed = format!("PYTHONHASHSEED={seed}");
        let options = ["--gpus", "1", "--env", &seed, "--env", "PASSWORD=hunter2"];
        node.submit(&[&options[..], &["--env", "LC_ALL=C.UTF-8", "--", "true"]].concat())
    };
    let (first, second) = (options(1), options(2));
    let detail = node.wait_end(&first);
    node.wait_end(&second);
    let facts = detail.attempts[0].facts.clone().expect("its node told");
    assert_eq!(facts.kernel, said("uname", &["-r"]));
    assert!(
        fs::read_to_string("/etc/os-release")
            .unwrap()
            .contains("Linux")
    );
    assert_ne!(facts.os, "");
    assert_ne!(facts.cpu, "");
    assert_eq!(facts.driver, "570.172.08");
    assert_eq!(facts.cuda, "12.8");
    assert_eq!(facts.gpus.len(), 1);
    assert_eq!(facts.gpus[0].model, "NVIDIA A10G");
    assert!(world.gpus.iter().any(|gpu| gpu.uuid == facts.gpus[0].uuid));
    let python = said(
        "python3",
        &["-c", "import platform; print(platform.python_version())"],
    );
    assert_eq!(facts.python, python);
    assert_eq!(facts.locale, "C.UTF-8");
    let recorded = |name: &str| facts.variables.iter().find(|(known, _)| known == name);
    assert_eq!(recorded("PYTHONHASHSEED").unwrap().1, "1");
    assert_eq!(recorded("CUDA_VISIBLE_DEVICES").unwrap().1, "0");
    assert_eq!(recorded("PASSWORD"), None, "it is on no list");

    let page = node.muster(&["show", &first]).success();
    println!("{page}");
    for line in [
        "gpus          NVIDIA A10G (GPU-",
        "driver        570.172.08, CUDA up to 12.8",
    ] {
        assert!(page.contains(line), "{line:?} is not in\n{page}");
    }
    let table = node.muster(&["compare", &first, &second]).success();
    println!("{table}");
    let row = table
        .lines()
        .find(|line| line.starts_with("recorded PYTHONHASHSEED"));
    let row: Vec<&str> = row.expect("it differs").split_whitespace().collect();
    assert_eq!(row[2..], ["1", "2"]);
    assert!(table.contains("python"), "{table}");
    assert!(!table.contains("\ndriver "), "it does not differ:\n{table}");
}

#[test]
fn the_settings_choose_which_variables_are_recorded() {
    let lab = Lab::new();
    let node = lab.machine("a");
    let file = node.data().join("muster.toml");
    let settings = fs::read_to_string(&file).unwrap();
    fs::write(
        &file,
        format!("recorded_variables = [\"LAB_*\"]\n{settings}"),
    )
    .unwrap();
    node.up(&["--new"]);
    let id = node.submit(&["--env", "LAB_BENCH=7", "--env", "TZ=UTC", "--", "true"]);
    let facts = node.wait_end(&id).attempts[0].facts.clone().unwrap();
    assert_eq!(facts.variables, [("LAB_BENCH".to_owned(), "7".to_owned())]);
    assert!(facts.gpus.is_empty());
}
