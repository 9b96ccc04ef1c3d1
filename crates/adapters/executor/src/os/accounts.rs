//! Accounts of this machine: who is there, and which directories they may enter.

use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

/// The account that every system has.
pub(crate) const NOBODY: &str = "nobody";
/// Begins the name of a person whose account a machine does not name in its own files; the rest is the user id.
const BY_NUMBER: &str = "uid-";
/// Smallest user id of people: `UID_MIN` of every common login.defs(5). Below it are daemons.
const FIRST_PERSON: u32 = 1_000;
/// `CAP_CHOWN`, `CAP_SETGID` and `CAP_SETUID` of capabilities(7): what a node needs to become another user.
const NEEDED_CAPABILITIES: u64 = 1 | 1 << 6 | 1 << 7;

/// A user that a process can become.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Account {
    pub(crate) name: String,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) groups: Vec<u32>,
    pub(crate) home: String,
}

impl Account {
    /// Its home directory, if it has one of its own.
    pub(crate) fn own_home(&self) -> Option<&str> {
        let facts = Path::new(&self.home).metadata();
        let is_own = facts.is_ok_and(|facts| facts.is_dir() && facts.uid() == self.uid);
        is_own.then_some(self.home.as_str())
    }
}

/// The account of a person on this machine; none if there is none, or it is a daemon's.
pub(crate) fn person(name: &str) -> Option<Account> {
    let number = name.trim_prefix(BY_NUMBER);
    let account = passwd_entry(number).ok()?; // No account: the one for everybody is taken.
    let is_person = account.uid >= FIRST_PERSON && account.name != NOBODY;
    is_person.then(|| with_groups(account).ok()).flatten()
}

/// Asks the system, so that accounts of a directory service count too.
pub(crate) fn look_up(name: &str) -> Result<Account, String> {
    with_groups(passwd_entry(name)?)
}

fn passwd_entry(name: &str) -> Result<Account, String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || name.starts_with('-') || name.len() > 64 || !name.chars().all(plain) {
        return Err(format!("{name:?} is not a valid name for an account"));
    }
    let unknown = || {
        format!(
            "there is no account {name} on this machine: `useradd --system --no-create-home --shell /usr/sbin/nologin {name}` makes one"
        )
    };
    let entry = answer("getent", &["passwd", name])?.ok_or_else(unknown)?;
    parse_passwd(&entry).ok_or_else(unknown)
}

/// The name of this process's user, or its number if it has no account.
pub(crate) fn own_name() -> String {
    let number = rustix::process::getuid().as_raw().to_string();
    passwd_entry(&number).map_or(number, |account| account.name)
}

fn with_groups(mut account: Account) -> Result<Account, String> {
    let groups = answer("id", &["-G", &account.name])?.unwrap_or_default();
    let groups = groups.split_ascii_whitespace();
    account.groups = groups.filter_map(|group| group.parse().ok()).collect();
    // Whatever the account is a member of: the group of root opens files that are root's.
    account.groups.retain(|group| *group != 0);
    Ok(account)
}

fn parse_passwd(entry: &str) -> Option<Account> {
    let mut fields = entry.lines().next()?.split(':');
    let name = fields.next()?.to_owned();
    let (uid, gid) = (fields.nth(1)?.parse().ok()?, fields.next()?.parse().ok()?);
    let home = fields.nth(1)?.to_owned();
    Some(Account {
        name,
        uid,
        gid,
        groups: Vec::new(),
        home,
    })
}

/// What a program prints; none if it knows nothing.
fn answer(program: &str, arguments: &[&str]) -> Result<Option<String>, String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("{program} cannot be run: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    Ok((output.status.success() && !text.trim().is_empty()).then_some(text))
}

/// Why jobs cannot run as this user here.
pub(crate) fn obstacle(account: &Account, attempts: &Path) -> Option<String> {
    if effective_capabilities() & NEEDED_CAPABILITIES != NEEDED_CAPABILITIES {
        return Some(
            "this container lacks the capabilities SETUID, SETGID and CHOWN, which are needed to switch users".to_owned(),
        );
    }
    // Root of a user namespace, as in a container without root: it may become only whom the namespace knows.
    for (map, id) in [("uid_map", account.uid), ("gid_map", account.gid)] {
        let known = std::fs::read_to_string(format!("/proc/self/{map}")).unwrap_or_default();
        if !is_mapped(&known, id) {
            let name = &account.name;
            return Some(format!(
                "this user namespace knows no {name} ({id} is not in /proc/self/{map})"
            ));
        }
    }
    // The node makes its own directories passable; the way to them is the machine's.
    let above = attempts.parent().and_then(Path::parent)?;
    let closed = closed_to(account, above)?;
    Some(format!(
        "{} may not enter {}: put the data directory where it may (--data-dir), or allow access with chmod o+x",
        account.name,
        closed.display()
    ))
}

/// Whether a user namespace has this number: lines of first number inside, first outside, how many.
fn is_mapped(map: &str, id: u32) -> bool {
    map.lines().any(|line| {
        let words: Vec<u64> = line
            .split_whitespace()
            .filter_map(|word| word.parse().ok()) // the kernel writes nothing but numbers
            .collect();
        matches!(words[..], [first, _, count] if (first..first + count).contains(&u64::from(id)))
    })
}

fn effective_capabilities() -> u64 {
    // Not told: as if there were none, which is said.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    line.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok())
        .unwrap_or_default()
}

/// The directories of a `PATH` that the account may enter: one that it may not would make a command that is nowhere look
/// forbidden.
pub(crate) fn open_path(account: &Account, path: &str) -> String {
    let open = |directory: &&str| closed_to(account, Path::new(directory)).is_none();
    path.split(':').filter(open).collect::<Vec<_>>().join(":")
}

/// The first directory on the way to `path` that the account may not pass.
pub(crate) fn closed_to(account: &Account, path: &Path) -> Option<PathBuf> {
    let path = path.canonicalize().unwrap_or_else(|_gone| path.to_owned());
    let mut way: Vec<&Path> = path.ancestors().collect();
    way.reverse();
    let closed = way.into_iter().find(|directory| {
        let Ok(facts) = directory.metadata() else {
            return false; // Not there yet: made by the node, passable.
        };
        let mine = |group| group == account.gid || account.groups.contains(&group);
        let bit = if facts.uid() == account.uid {
            0o100
        } else if mine(facts.gid()) {
            0o010
        } else {
            0o001
        };
        facts.mode() & bit == 0
    });
    closed.map(Path::to_owned)
}

/// Lets everybody pass through a directory, and nobody but its owner look into it.
pub(crate) fn make_passable(directory: &Path) -> io::Result<()> {
    std::fs::set_permissions(directory, std::fs::Permissions::from_mode(0o711))
}

/// Gives a tree that no untrusted process has seen yet to its user; links themselves, not what they name.
pub(crate) fn give(path: &Path, account: &Account) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            match entry.file_type()?.is_dir() {
                true => give(&entry.path(), account)?,
                false => {
                    std::os::unix::fs::lchown(entry.path(), Some(account.uid), Some(account.gid))?
                }
            }
        }
    }
    std::os::unix::fs::lchown(path, Some(account.uid), Some(account.gid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_are_read_as_the_system_tells_them() {
        let account = parse_passwd("ann:x:1007:1008:Ann,,,:/home/ann:/bin/bash\n").unwrap();
        assert_eq!((account.uid, account.gid), (1_007, 1_008));
        assert_eq!(account.home, "/home/ann");
        assert_eq!(parse_passwd("broken"), None);
        let root = look_up("root").unwrap();
        assert_eq!((root.uid, root.groups), (0, Vec::new()));
        assert!(
            look_up("no-such-account-here")
                .unwrap_err()
                .contains("useradd")
        );
        for bad in ["", "--help", "a b", "x;y", "../x"] {
            assert!(look_up(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_user_namespace_knows_only_whom_it_maps() {
        assert!(is_mapped("         0          0 4294967295\n", 65_534));
        assert!(!is_mapped("0 1000 1\n", 65_534));
        assert!(is_mapped("0 1000 1\n1 100000 65536\n", 65_534));
        assert!(!is_mapped("", 0));
    }

    #[test]
    fn daemons_are_no_submitters() {
        for name in ["root", "uid-0", "daemon", "nobody", "no-such-account", ""] {
            assert_eq!(person(name), None, "{name}");
        }
    }

    #[test]
    fn a_closed_directory_on_the_way_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let closed = directory.path().join("closed");
        std::fs::create_dir_all(closed.join("open")).unwrap();
        let mode = |path: &Path, mode| {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        let account = Account {
            name: "somebody".to_owned(),
            uid: 3_999_999,
            gid: 3_999_999,
            groups: Vec::new(),
            home: String::new(),
        };
        mode(directory.path(), 0o711);
        mode(&closed, 0o700);
        let way = closed.join("open");
        assert_eq!(
            closed_to(&account, &way),
            Some(closed.canonicalize().unwrap())
        );
        mode(&closed, 0o711);
        assert_eq!(closed_to(&account, &way), None);
    }
}
