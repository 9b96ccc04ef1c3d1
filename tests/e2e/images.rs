//! Packages on top of an image, with the real podman and apptainer. The executor's tests cover images themselves.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::environments::{Index, project};
use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, STUBS, run};
use crate::secrets::{is_root, leave_out_job_user};

/// Gives the lab's nodes this runtime, and returns the name of an image with Python.
pub(crate) fn python_image(lab: &Lab, runtime: &str) -> Option<String> {
    let find = |program: &str| {
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path)
            .map(|directory| directory.join(program))
            .find(|file| file.is_file())
    };
    let Some(program) =
        find(runtime).filter(|_| is_root() && find("busybox").is_some() && find("runc").is_some())
    else {
        say_skipped(&format!("an image takes root, busybox, runc and {runtime}"));
        return None;
    };
    let tree = lab.path().join("image").display().to_string();
    run(
        Command::new("python3").args(["tests/e2e/images/python_image.py", &tree]),
        "the image is assembled",
    )
    .success();
    let options = match runtime {
        "podman" => {
            format!("--root {tree}.store --runroot {tree}.run --storage-driver vfs --runtime runc")
        }
        _ => String::new(),
    };
    let stub = lab.path().join(STUBS).join(runtime);
    fs::remove_file(&stub).unwrap();
    fs::write(
        &stub,
        format!("#!/bin/sh\nexec {} {options} \"$@\"\n", program.display()),
    )
    .unwrap();
    fs::set_permissions(&stub, fs::Permissions::from_mode(0o755)).unwrap();
    if runtime != "podman" {
        return Some(tree);
    }
    let import = format!(
        "tar -C {tree} -cf {tree}.tar . && sh {} import {tree}.tar localhost/python:1",
        stub.display()
    );
    run(
        Command::new("sh").args(["-c", &import]),
        "the image is imported",
    )
    .success();
    Some("localhost/python:1".to_owned())
}

fn adds_packages(runtime: &str) {
    let lab = Lab::new();
    let Some(image) = python_image(&lab, runtime) else {
        return;
    };
    let index = Index::new(&lab);
    index.offer("tiny", "1.0");
    let node: Node = index.told(lab.machine("a"));
    fs::set_permissions(lab.path(), fs::Permissions::from_mode(0o755)).unwrap();
    leave_out_job_user(&node);
    node.up(&["--new"]);
    // No index has `base`, so it can only be the image's.
    let code = project(&lab, "code", "tiny\nbase>=7\n");
    let file = code.join("requirements.txt");
    let line = [
        "--container",
        &image,
        "--env-file",
        file.to_str().unwrap(),
        "--",
        "base-run",
    ];
    let ids = [(); 2].map(|()| {
        let id = node.submit_code(&code, &line);
        let state = node.wait_end(&id).summary.state;
        let log = node.muster(&["logs", &id]);
        assert!(
            state == "finished" && node.logs(&id).contains("base with 1.0"),
            "{log:?}"
        );
        (id, format!("{log:?}").contains("environment: built"))
    });
    assert_eq!([ids[0].1, ids[1].1], [true, false]);
    let packages = node.muster(&["show", &ids[1].0, "--packages"]).success();
    assert!(
        packages.contains("tiny==1.0") && !packages.contains("base=="),
        "{packages}"
    );
}

#[test]
#[ignore = "takes a minute; run by the clients stage"]
fn podman_adds_packages_to_an_image_once() {
    adds_packages("podman");
}

#[test]
#[ignore = "takes a minute; run by the clients stage"]
fn apptainer_adds_packages_to_an_image_once() {
    adds_packages("apptainer");
}

#[test]
#[ignore = "needs podman and apptainer; run by the clients stage"]
fn a_mounted_directory_can_have_another_path_in_an_image() {
    for runtime in ["podman", "apptainer"] {
        let lab = Lab::new();
        let Some(image) = python_image(&lab, runtime) else {
            continue;
        };
        let (node, nas) = (lab.machine("a"), lab.path().join("nas"));
        fs::create_dir(&nas).unwrap();
        fs::write(nas.join("video"), "frames").unwrap();
        for directory in [lab.path(), &nas] {
            fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
        }
        leave_out_job_user(&node);
        let settings = node.data().join("muster.toml");
        let allowed = format!("\n[mounts]\nallowed = [{nas:?}]\n");
        fs::write(&settings, fs::read_to_string(&settings).unwrap() + &allowed).unwrap();
        node.up(&["--new"]);

        let mount = format!("{}:/input/videos:ro", nas.display());
        let command = [
            "--container",
            &image,
            "--mount",
            &mount,
            "--",
            "/bin/sh",
            "-c",
            "read -r word </input/videos/video; echo got $word",
        ];
        let id = node.submit(&command);
        assert_eq!(node.wait_end(&id).mounts, [mount]);
        assert!(
            node.logs(&id).contains("got frames"),
            "{runtime}: {:?}",
            node.muster(&["logs", &id])
        );
    }
}
