//! Which Python of this machine an environment is built with.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize;
use tokio::process::Command;
use types::python_fits;

use super::image::Image;
use crate::os::accounts::{Account, closed_to};
use crate::os::programs::on_path;

/// What an interpreter says about itself: of an environment, the one that it was made from.
const QUESTION: &str = "import json, platform, sys; print(json.dumps({'executable': getattr(sys, '_base_executable', None) or sys.executable, 'version': platform.python_version(), 'platform': platform.platform() + ' ' + platform.machine()}))";
/// The names of interpreters: the machine's own first, then the newest.
const NAMES: [&str; 11] = [
    "python3",
    "python3.15",
    "python3.14",
    "python3.13",
    "python3.12",
    "python3.11",
    "python3.10",
    "python3.9",
    "python3.8",
    "python3.7",
    "python",
];
/// Longest time for an interpreter to answer: one on a network file system is slow the first time.
const PATIENCE: Duration = Duration::from_secs(30);

/// An interpreter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Python {
    pub(super) executable: String,
    pub(super) version: String,
    /// System, libc and processor: packages are made for one.
    pub(super) platform: String,
    /// It is that of a container image.
    pub(super) image: Option<Image>,
}

/// The first interpreter on `path` that is what `wanted` says.
///
/// # Errors
/// There is none: what there is, and what to do.
pub(super) async fn find(
    wanted: &str,
    variables: &[(String, String)],
) -> Result<Python, Vec<String>> {
    let path = variables.iter().rev().find(|(name, _)| name == "PATH");
    let path = path.map_or("", |(_, value)| value.as_str());
    let mut others = Vec::new();
    // A later directory counts only if no name fits where the shell would find it.
    let searches = std::iter::once(path).chain(path.split(':'));
    let mut programs: Vec<PathBuf> = Vec::new();
    for program in searches
        .flat_map(|path| NAMES.map(|name| on_path(name, path)))
        .flatten()
    {
        if !programs.contains(&program) {
            programs.push(program);
        }
    }
    for program in programs {
        let Some(python) = ask(&program, variables).await else {
            others.push(format!("{} does not answer", program.display()));
            continue;
        };
        match python_fits(wanted, &python.version) {
            Some(true) => return Ok(python),
            Some(false) => others.push(format!("{} is {}", program.display(), python.version)),
            None => {
                return Err(vec![format!(
                    "{wanted:?} is not a Python version that muster can parse: write 3.11 or >=3.10,<3.13"
                )]);
            }
        }
    }
    let wish = if wanted.is_empty() {
        "a Python"
    } else {
        wanted
    };
    let mut lines = vec![format!(
        "this node has no Python that matches {wish}; install it on the node's PATH where the job's account can read it, choose another node (--prefer-node, --constraint), or submit again with another version in .python-version, or with --env-mode none to use the node's packages"
    )];
    lines.extend(others);
    Err(lines)
}

/// The first matching interpreter that the node's user has installed with pyenv, uv or conda, and that `account` can reach.
pub(super) async fn find_managed(
    wanted: &str,
    account: Option<&Account>,
    variables: &[(String, String)],
) -> Option<Python> {
    let home = std::env::home_dir()?;
    let pyenv = std::env::var_os("PYENV_ROOT").map_or_else(|| home.join(".pyenv"), PathBuf::from);
    let roots = [pyenv.join("versions"), home.join(".local/share/uv/python")];
    // A tool that is not installed has no directory.
    let entries = roots.iter().flat_map(std::fs::read_dir).flatten().flatten();
    let mut prefixes = Vec::from_iter(entries.map(|entry| entry.path()));
    prefixes.sort();
    let conda = std::fs::read_to_string(home.join(".conda/environments.txt")).unwrap_or_default();
    prefixes.extend(conda.lines().map(PathBuf::from));
    // Conda's list keeps removed environments, whose paths another user may have taken.
    let user = rustix::process::geteuid().as_raw();
    prefixes.retain(|prefix| {
        (prefix.symlink_metadata()).is_ok_and(|found| found.uid() == user)
            && account.is_none_or(|account| closed_to(account, prefix).is_none())
    });

    for prefix in prefixes {
        if let Some(python) = ask(&prefix.join("bin/python3"), variables).await
            && python_fits(wanted, &python.version) == Some(true)
        {
            return Some(python);
        }
    }
    None
}

/// An interpreter for the node's own programs.
pub(super) async fn any(variables: &[(String, String)]) -> Result<Python, Vec<String>> {
    match find("", variables).await {
        Err(missing) => find_managed("", None, variables).await.ok_or(missing),
        found => found,
    }
}

/// What it says of itself; none: it does not answer.
pub(super) async fn ask(program: &PathBuf, variables: &[(String, String)]) -> Option<Python> {
    let answer = Command::new(program)
        .args(["-I", "-c", QUESTION])
        .env_clear()
        .envs(variables.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    // One that hangs, fails or says something else is none that could be used: none, told by the caller.
    let output = tokio::time::timeout(PATIENCE, answer).await.ok()?.ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> Vec<(String, String)> {
        std::env::vars()
            .filter(|(name, _)| name == "PATH" || name == "HOME")
            .collect()
    }

    #[tokio::test]
    async fn what_python_is_wanted_is_found_or_said_to_be_missing() {
        let any = find("", &variables()).await.unwrap();
        assert!(any.version.starts_with("3."), "{any:?}");
        assert_eq!(find(">=3.6", &variables()).await.unwrap(), any);
        let missing = find("2.4", &variables()).await.unwrap_err();
        assert!(missing[0].contains("that matches 2.4"), "{missing:?}");
        assert!(
            missing.iter().any(|line| line.contains(&any.version)),
            "{missing:?}"
        );
        let nonsense = find("latest", &variables()).await.unwrap_err();
        assert!(nonsense[0].contains("not a Python version"), "{nonsense:?}");
    }
}
