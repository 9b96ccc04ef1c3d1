//! What a submission wants of its machine: directories, and an image to run in.

use api::SubmitRequest;
use types::{HostMount, HostMountError, Sandbox};

use crate::error::{ServiceError, invalid};

/// Most directories of one experiment.
const MAX_MOUNTS: usize = 32;
/// Longest name of an image: a registry, a path of 255 bytes and a digest fit.
const MAX_IMAGE_BYTES: usize = 512;
/// Where muster, the container runtime and NVIDIA's toolkit mount their own files.
const RESERVED_PATHS: [&str; 13] = [
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/proc",
    "/run",
    "/sys",
    "/usr/bin",
    "/usr/lib",
    "/usr/lib64",
    "/var/run",
    types::WORKSPACE_PATH,
];

pub(crate) fn sandbox_of(request: &SubmitRequest) -> Result<Sandbox, ServiceError> {
    let mounts = request.mounts.iter().map(|text| text.parse());
    let mut mounts: Vec<HostMount> = mounts
        .collect::<Result<_, _>>()
        .map_err(|error: HostMountError| invalid(&error.to_string()))?;
    mounts.sort_by(|one, other| {
        (&one.path, &one.target, one.read_only).cmp(&(&other.path, &other.target, other.read_only))
    });
    // Read-only comes last: who asks for both may write.
    mounts.dedup_by(|later, earlier| later.path == earlier.path && later.target == earlier.target);
    if mounts.len() > MAX_MOUNTS {
        return Err(invalid(&format!(
            "{} directories are too many: name at most {MAX_MOUNTS}, or one above them",
            mounts.len()
        )));
    }
    let image = request.container.as_str();
    check_targets(&mounts, image)?;
    if image.starts_with('-') || image.len() > MAX_IMAGE_BYTES || image.contains(is_no_image) {
        return Err(invalid(&format!(
            "{image:?} is not a valid image name: write it as podman or docker do, such as docker.io/pytorch/pytorch:2.9.1"
        )));
    }
    if request.terminal && request.resources.nodes.is_some_and(|nodes| nodes > 1) {
        return Err(invalid(
            "--tty needs a single node: remove --nodes, or open a shell in a rank with `muster exec -t --rank`",
        ));
    }
    Ok(Sandbox {
        terminal: request.terminal,
        mounts,
        container: image.to_owned(),
        ..Sandbox::default()
    })
}

/// A mount below another would make the container runtime create its mount point in the host's directory.
fn check_targets(mounts: &[HostMount], image: &str) -> Result<(), ServiceError> {
    for mount in mounts.iter().filter(|mount| !mount.target.is_empty()) {
        if image.is_empty() {
            return Err(invalid(&format!(
                "the mount {mount} needs --container: without one, a directory keeps its path"
            )));
        }
        let others = mounts
            .iter()
            .filter(|other| *other != mount)
            .map(HostMount::destination);
        if let Some(taken) = RESERVED_PATHS
            .into_iter()
            .chain(others)
            .find(|path| mount.overlaps(path))
        {
            return Err(invalid(&format!(
                "the mount {mount} overlaps {taken} in the container: choose another path"
            )));
        }
    }
    Ok(())
}

fn is_no_image(letter: char) -> bool {
    letter.is_whitespace() || letter.is_control()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sandbox(mounts: &[&str], container: &str) -> Result<Sandbox, ServiceError> {
        sandbox_of(&SubmitRequest {
            mounts: mounts.iter().map(|text| (*text).to_owned()).collect(),
            container: container.to_owned(),
            ..SubmitRequest::default()
        })
    }

    #[test]
    fn directories_and_images_are_checked_and_become_labels() {
        let good = sandbox(&["/scratch:ro", "/data/sets:ro", "/scratch"], "debian:12").unwrap();
        let texts: Vec<_> = good.mounts.iter().map(ToString::to_string).collect();
        assert_eq!(texts, ["/data/sets:ro", "/scratch"]);
        assert_eq!(good.labels().len(), 3);
        assert_eq!(
            sandbox(&["/nas:/a:ro", "/nas:/b"], "debian:12")
                .unwrap()
                .mounts
                .len(),
            2
        );
        for clash in [["/a:/c", "/b:/c"], ["/a", "/b:/a/b"]] {
            assert!(sandbox(&clash, "debian:12").is_err(), "{clash:?}");
        }
        for (mount, image) in [
            ("data", ""),
            ("/data", "--privileged"),
            ("/data", "a b"),
            ("/a:/b", ""),
            ("/a:/usr", "debian:12"),
        ] {
            assert!(sandbox(&[mount], image).is_err(), "{mount} {image}");
        }
    }
}
