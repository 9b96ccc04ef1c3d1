//! Directories of the machine that an attempt asked for: the leader went by what the node said when it started.

use std::path::Path;

use types::HostMount;

use super::Shared;

/// Whether each is still allowed, there, and where it says.
pub(super) fn check(mounts: &[HostMount], shared: &Shared) -> Result<(), String> {
    let allowed = &shared.config.allowed_mounts;
    let private = shared.config.private_directory.as_deref();
    mounts
        .iter()
        .try_for_each(|mount| check_one(mount, allowed, private))
}

fn check_one(
    mount: &HostMount,
    allowed: &[HostMount],
    private: Option<&Path>,
) -> Result<(), String> {
    let path = &mount.path;
    let Some(above) = allowed.iter().find(|one| one.covers(mount)) else {
        return Err(format!(
            "this machine does not allow --mount {mount} any more"
        ));
    };
    let real = |path: &str| Path::new(path).canonicalize();
    let found = real(path).map_err(|error| format!("--mount {path}: {error}"))?;
    let above = real(&above.path).map_err(|error| format!("--mount {path}: {error}"))?;
    if !found.starts_with(&above) {
        return Err(format!(
            "--mount {path} leads to {}, which is outside of what is allowed",
            found.display()
        ));
    }
    if private.is_some_and(|private| found.starts_with(private) || private.starts_with(&found)) {
        return Err(format!(
            "--mount {path}: the data directory of the node is there"
        ));
    }
    if !mount.target.is_empty()
        && private
            .and_then(Path::to_str)
            .is_some_and(|private| mount.overlaps(private))
    {
        return Err(format!(
            "--mount {mount}: the container needs that path for the data directory of the node"
        ));
    }
    match found.is_dir() {
        true => Ok(()),
        false => Err(format!("--mount {path}: it is no directory")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_allowed_and_lies_there_is_lent() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name).to_str().unwrap().to_owned();
        for name in ["data/sets", "data/muster", "other"] {
            std::fs::create_dir_all(path(name)).unwrap();
        }
        std::fs::write(path("data/file"), "").unwrap();
        std::os::unix::fs::symlink(path("other"), path("data/out")).unwrap();
        let allowed = [HostMount::parse(&path("data"), true).unwrap()];
        let private = root.path().join("data/muster");
        let check = |name: &str| {
            let mount = HostMount::parse(&path(name), true).unwrap();
            check_one(&mount, &allowed, Some(&private)).map_err(|why| why.replace(&path(""), ""))
        };
        assert_eq!(check("data/sets"), Ok(()));
        for (name, why) in [
            ("other", "not allow"),
            ("data/out", "leads to other"),
            ("data/none", "No such file"),
            ("data/file", "no directory"),
            ("data/muster", "data directory"),
            ("data", "data directory"),
        ] {
            let said = check(name).unwrap_err();
            assert!(said.contains(why), "{name}: {said}");
        }
    }
}
