//! What a submission wants of its machine: directories, and an image to run in.

use api::SubmitRequest;
use types::{HostMount, HostMountError, Sandbox};

use crate::error::{ServiceError, invalid};

/// Most directories of one experiment.
const MAX_MOUNTS: usize = 32;
/// Longest name of an image: a registry, a path of 255 bytes and a digest fit.
const MAX_IMAGE_BYTES: usize = 512;

pub(crate) fn sandbox_of(request: &SubmitRequest) -> Result<Sandbox, ServiceError> {
    let mounts = request.mounts.iter().map(|text| text.parse());
    let mut mounts: Vec<HostMount> = mounts
        .collect::<Result<_, _>>()
        .map_err(|error: HostMountError| invalid(&error.to_string()))?;
    mounts.sort();
    // Read-only comes last: who asks for both may write.
    mounts.dedup_by(|later, earlier| later.path == earlier.path);
    if mounts.len() > MAX_MOUNTS {
        return Err(invalid(&format!(
            "{} directories are too many: name at most {MAX_MOUNTS}, or one above them",
            mounts.len()
        )));
    }
    let image = request.container.as_str();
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
        for (mount, image) in [("data", ""), ("/data", "--privileged"), ("/data", "a b")] {
            assert!(sandbox(&[mount], image).is_err(), "{mount} {image}");
        }
    }
}
