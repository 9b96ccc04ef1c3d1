//! As whom jobs run, and what of their machine they cannot reach: decided once, at the start of the node.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use types::codec::Since;
use types::{HostMount, NodeId, WantedAttempt};

use crate::error::Error;
use crate::os::accounts::{Account, NOBODY, look_up, obstacle, person};
use crate::sandbox::containers::ContainerOrder;
use crate::sandbox::probe::{self, Depth};

/// The account that is taken first where the node runs as root and nobody has said another.
pub const JOB_ACCOUNT: &str = "muster-job";

/// 1 by default since Ubuntu 24.04.
const APPARMOR_RESTRICTION: &str = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";

fn namespace_remedy(is_restricted_by_apparmor: bool) -> String {
    match is_restricted_by_apparmor {
        true => "AppArmor restricts them: install the .deb package, or muster.apparmor as /etc/apparmor.d/muster (deploy/README.md)".to_owned(),
        false => format!("run the node as root, with an account {JOB_ACCOUNT} for experiments"),
    }
}

/// As whom jobs run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum JobUser {
    /// As whoever submitted, if that person has an account here ([`People`]), else as for `Pool`.
    #[default]
    Submitter,
    /// Where the node is root: as `muster-job` if there is that account, else as `nobody`. Else as the node.
    Pool,
    /// As this account.
    Account(String),
    /// As the node itself, beside everything else of the machine.
    Node,
}

impl JobUser {
    /// What a settings file says: `submitter`, `pool`, `node`, or the name of an account.
    #[must_use]
    pub fn named(text: &str) -> Self {
        match text {
            "submitter" | "auto" => Self::Submitter,
            "pool" => Self::Pool,
            "node" => Self::Node,
            account => Self::Account(account.to_owned()),
        }
    }
}

/// Which people of the cluster are which accounts of this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct People {
    /// This node: whoever came through its own socket is known by the kernel.
    pub node: Option<NodeId>,
    /// The machines of the cluster have one directory of users: who came through the socket of another is the same here.
    pub shared: bool,
    /// Accounts of those who come with a token, by their names in the cluster.
    pub accounts: BTreeMap<String, String>,
}

impl People {
    /// The account of whoever submitted an attempt. A name alone proves nothing: tokens are made for any name, and on a
    /// machine of their own people call themselves what they like.
    fn account_of(&self, wanted: &WantedAttempt) -> Option<Account> {
        let (name, _node) = wanted.submitted_by.rsplit_once('@')?;
        match &wanted.known_by {
            Some(node) if self.shared || self.node.as_ref() == Some(node) => person(name),
            Some(_) => None,
            None => person(self.accounts.get(name)?),
        }
    }
}

/// What keeps a job from the machine; part of the stored order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confinement {
    /// Becomes this user.
    pub(crate) account: Option<Account>,
    /// Sees nothing of this directory but its own work in it: path as text.
    pub(crate) hidden: Option<String>,
    /// Directories below the hidden one that it sees but cannot change: paths as text.
    pub(crate) visible: Vec<String>,
    /// It sees no processes but its own, and its temporary directory as `/tmp`.
    pub(crate) is_apart: bool,
    /// It shares memory with the server of MPS, which is outside.
    pub(crate) shares_memory: bool,
    /// Directories that it sees all the same where its own `/tmp` would hide them.
    pub(crate) shown: Vec<String>,
    /// It writes to these directories only, besides its own; none: wherever its user may.
    pub(crate) writes: Option<Vec<String>>,
    /// Processes and threads that it may have at once.
    pub(crate) max_processes: u32,
    /// It runs in an image, which hides more than all of this.
    pub(crate) container: Option<ContainerOrder>,
}

impl Confinement {
    /// Another process starts the command and tells of it.
    pub(crate) fn has_helper(&self) -> bool {
        self.is_apart || self.container.is_some()
    }
}

/// What was found out at the start of the node.
#[derive(Clone, Debug)]
pub(crate) struct Protection {
    choice: JobUser,
    people: People,
    /// Directories that experiments may use, if the settings name them.
    allowed: Vec<HostMount>,
    /// As whom jobs run whose submitter has no account here.
    account: Option<Account>,
    hidden: Option<String>,
    is_apart: bool,
    /// Jobs and builds can have a mount namespace.
    pub(crate) can_mount: bool,
    /// Why experiments are not kept from each other's processes; none: they are, or it is not wanted.
    pub(crate) not_apart: Option<String>,
    /// Whether the kernel lets a process say where it will write.
    pub(crate) limits_writes: Result<(), String>,
    /// For people: jobs can read the node's keys, and why.
    pub(crate) warning: Option<String>,
}

/// What is asked of [`Protection`].
#[derive(Clone, Debug)]
pub(crate) struct Wish<'a> {
    pub(crate) user: &'a JobUser,
    pub(crate) people: &'a People,
    pub(crate) allowed: &'a [HostMount],
    /// Jobs are kept apart where the kernel can.
    pub(crate) apart: bool,
}

impl Protection {
    /// Decides once for all attempts. `private` is the directory with the node's keys; attempts are below it.
    pub(crate) fn find(
        wish: &Wish<'_>,
        private: Option<&Path>,
        attempts: &Path,
        holder: &probe::Program,
    ) -> Result<Self, Error> {
        let is_root = rustix::process::geteuid().is_root();
        let mut protection = Self {
            choice: wish.user.clone(),
            people: wish.people.clone(),
            allowed: wish.allowed.to_vec(),
            account: None,
            hidden: None,
            is_apart: false,
            can_mount: false,
            not_apart: None,
            limits_writes: probe::can_limit_writes(holder),
            warning: None,
        };
        if is_root {
            protection.find_account(attempts)?;
        } else if matches!(wish.user, JobUser::Account(_)) {
            return Err(Error::JobUser {
                why: "only a node that runs as root can run experiments as somebody else: leave run_as out, or run the node as root".to_owned(),
            });
        }
        // Root in a namespace of its own could take the cover off again.
        if let Some(private) = private
            && (!is_root || protection.account.is_some())
        {
            protection.hide(private, holder, wish.apart);
        }
        protection.can_mount = protection.hidden.is_some()
            || (is_root && probe::can_hide(holder, attempts, Depth::Hidden).is_ok());
        Ok(protection)
    }

    fn find_account(&mut self, attempts: &Path) -> Result<(), Error> {
        let refused = |why: String| Error::JobUser { why };
        let (account, asked) = match &self.choice {
            JobUser::Node => {
                self.warning = Some(
                    "experiments run as root and can read this node's keys (run_as = \"node\")"
                        .to_owned(),
                );
                return Ok(());
            }
            JobUser::Account(name) => {
                let account = look_up(name).map_err(|why| refused(format!("run_as: {why}")))?;
                (account, true)
            }
            JobUser::Pool | JobUser::Submitter => {
                let account = look_up(JOB_ACCOUNT).or_else(|_none| look_up(NOBODY));
                (account.map_err(refused)?, false)
            }
        };
        if account.uid == 0 {
            return Err(refused(format!(
                "run_as: {} is root: experiments would read this node's keys; say run_as = \"node\" if that is meant",
                account.name
            )));
        }
        match obstacle(&account, attempts) {
            None => self.account = Some(account),
            Some(why) if asked => return Err(refused(why)),
            Some(why) => {
                self.warning = Some(format!(
                    "experiments run as root and can read this node's keys: {why}"
                ));
            }
        }
        Ok(())
    }

    /// Finds out how far the kernel goes along.
    fn hide(&mut self, private: &Path, holder: &probe::Program, apart: bool) {
        let Some(text) = private.to_str() else {
            return; // Not text: refused elsewhere.
        };
        let hidden = Some(text.to_owned());
        if apart && self.choice != JobUser::Node {
            match probe::can_hide(holder, private, Depth::Apart) {
                Ok(()) => {
                    (self.hidden, self.is_apart) = (hidden, true);
                    return;
                }
                Err(why) => self.not_apart = Some(why),
            }
        }
        match probe::can_hide(holder, private, Depth::Hidden) {
            Ok(()) => self.hidden = hidden,
            // Another user cannot read them anyway.
            Err(_) if self.account.is_some() => {}
            Err(why) => {
                let remedy = namespace_remedy(
                    std::fs::read(APPARMOR_RESTRICTION)
                        .unwrap_or_default()
                        .starts_with(b"1"),
                );
                self.warning = Some(format!(
                    "experiments run as this node's user and can read its keys: user namespaces are not permitted ({why}); {remedy}"
                ));
            }
        }
    }

    /// What a job becomes and sees.
    pub(crate) fn confine(&self, wanted: &WantedAttempt, max_processes: u32) -> Confinement {
        let own = self.account_of(wanted);
        let writes = (self.writes_are_limited()).then(|| self.writes(wanted, own.as_ref()));
        let sandbox = &wanted.spec.sandbox;
        let checkpoints = &wanted.spec.policy.checkpoint_directory;
        let used = sandbox.mounts.iter().map(|mount| &mount.path);
        let checkpoints = Some(checkpoints).filter(|path| path.starts_with('/'));
        Confinement {
            account: own.or_else(|| self.account.clone()),
            hidden: self.hidden.clone(),
            visible: Vec::new(),
            is_apart: self.is_apart,
            shares_memory: false,
            shown: used.chain(checkpoints).cloned().collect(),
            writes,
            max_processes,
            container: None,
        }
    }

    /// What the build of its environment becomes and sees.
    pub(crate) fn confine_build(&self, wanted: &WantedAttempt, max_processes: u32) -> Confinement {
        Confinement {
            account: self.account_of(wanted).or_else(|| self.account.clone()),
            hidden: self.hidden.clone().filter(|_| self.account.is_none()),
            max_processes,
            ..Confinement::default()
        }
    }

    /// The account of jobs whose submitter has none here; none if jobs run as the node's user.
    pub(crate) fn default_account(&self) -> Option<&Account> {
        self.account.as_ref()
    }

    fn account_of(&self, wanted: &WantedAttempt) -> Option<Account> {
        let own = self.choice == JobUser::Submitter && self.account.is_some();
        own.then(|| self.people.account_of(wanted)).flatten()
    }

    /// Whoever names the directories that experiments may use means that they write nowhere else.
    pub(crate) fn writes_are_limited(&self) -> bool {
        !self.allowed.is_empty() && self.choice != JobUser::Node && self.limits_writes.is_ok()
    }

    /// Where jobs are less confined than the settings ask.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let keys = self.warning.clone();
        keys.into_iter().chain(self.unlimited_writes())
    }

    /// A warning if `mounts.allowed` asks for write limits that the kernel cannot enforce.
    fn unlimited_writes(&self) -> Option<String> {
        let why = self.limits_writes.as_ref().err()?;
        (!self.allowed.is_empty())
            .then(|| format!("mounts.allowed does not limit where experiments write: {why}"))
    }

    fn writes(&self, wanted: &WantedAttempt, own: Option<&Account>) -> Vec<String> {
        let mounts = wanted.spec.sandbox.mounts.iter();
        let mounts = mounts.filter(|mount| !mount.read_only);
        let mut writes: Vec<String> = mounts.map(|mount| mount.path.clone()).collect();
        writes.extend(own.and_then(Account::own_home).map(str::to_owned));
        if own.is_none() && self.account.is_none() {
            // Of the node's user, whose other files are not for everybody's experiments: what libraries fetch.
            let home = std::env::var("HOME").ok(); // not text, or none: no caches
            writes.extend(home.map(|home| format!("{home}/.cache")));
        }
        let checkpoints = HostMount {
            path: wanted.spec.policy.checkpoint_directory.clone(),
            read_only: false,
            target: Since::default(),
        };
        if self.allowed.iter().any(|one| one.covers(&checkpoints)) {
            writes.push(checkpoints.path);
        }
        writes
    }

    /// Directories on the way to an attempt's work must let its user through.
    pub(crate) fn others_pass(&self) -> bool {
        self.account.is_some()
    }

    /// Experiments neither see nor end each other's processes.
    pub(crate) fn is_apart(&self) -> bool {
        self.is_apart
    }

    /// The directory that experiments do not see.
    pub(crate) fn hidden(&self) -> Option<&str> {
        self.hidden.as_deref()
    }

    pub(crate) fn people(&self) -> Option<&People> {
        (self.choice == JobUser::Submitter && self.account.is_some()).then_some(&self.people)
    }

    /// A line for a person: as whom experiments run.
    pub(crate) fn describe(&self) -> String {
        match &self.account {
            Some(account) if self.choice == JobUser::Submitter => format!(
                "experiments run as their submitter if that user has an account here and is not root, else as {}",
                account.name
            ),
            Some(account) => format!("experiments run as {} (uid {})", account.name, account.uid),
            None => "experiments run as this node's user".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_apparmor_profile_is_named_where_it_is_the_remedy() {
        assert!(namespace_remedy(true).contains("muster.apparmor"));
        assert!(namespace_remedy(false).contains("as root"));
    }
}
