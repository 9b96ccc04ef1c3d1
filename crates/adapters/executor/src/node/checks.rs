//! The checks of this machine that `muster doctor` shows.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::checks::Check;
use crate::node::Config;
use crate::os::accounts::person;
use crate::sandbox::containers::Containers;
use crate::sandbox::protection::{JobUser, Protection};
use crate::workspace::mount_point;

/// A sync that takes longer than this delays records and, on the disk of the log, elections.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// As whom experiments run and what they cannot reach.
pub(crate) fn of_protection(protection: &Protection, config: &Config) -> Vec<Check> {
    let mut checks = vec![
        Check::ok("run as", protection.describe()),
        of_keys(protection, config),
        of_workspace(protection),
    ];
    checks.extend(of_people(protection));
    checks.push(match (protection.is_apart(), &protection.not_apart) {
        (true, _) => Check::ok(
            "apart",
            "experiments see no processes and no /tmp but their own",
        ),
        (false, Some(why)) => Check::weak(
            "apart",
            format!("experiments see each other's processes and share /tmp: {why}"),
            "allow PID and mount namespaces: run as root with CAP_SYS_ADMIN, or enable user namespaces",
        ),
        (false, None) => Check::weak(
            "apart",
            "experiments see each other's processes and share /tmp, because of its settings or the two checks above",
            "sandbox = \"full\", and run_as other than \"node\"",
        ),
    });
    checks.push(match (&protection.limits_writes, config.allowed_mounts.is_empty()) {
        (Ok(()), false) if protection.writes_are_limited() => Check::ok(
            "writes",
            "Landlock: experiments write to their own directories and to what they --mount",
        ),
        (Ok(()), _) => Check::ok(
            "writes",
            "experiments write wherever their user may: Landlock is available, and limits them to their mounts once mounts.allowed is set",
        ),
        (Err(why), true) => Check::ok("writes", format!("experiments write wherever their user may; Landlock could not change that: {why}")),
        (Err(why), false) => Check::weak(
            "writes",
            format!("experiments write wherever their user may, also where they --mount read-only: {why}"),
            "use Linux 5.19 or later, with landlock among its security modules (lsm=)",
        ),
    });
    checks
}

fn of_keys(protection: &Protection, config: &Config) -> Check {
    match (&protection.warning, protection.hidden()) {
        (Some(why), _) if config.job_user == JobUser::Node => Check::weak(
            "keys",
            why.clone(),
            "remove run_as, so that jobs run as another user",
        ),
        (Some(why), _) => Check::missing("keys", why.clone(), "as it says"),
        (None, Some(hidden)) => Check::ok("keys", format!("experiments do not see {hidden}")),
        (None, None) => Check::ok(
            "keys",
            "closed to the user that experiments run as, who sees the names of other experiments",
        ),
    }
}

fn of_workspace(protection: &Protection) -> Check {
    match protection.is_apart() || (protection.can_mount && mount_point::prepare().is_ok()) {
        true => Check::ok(
            "working directory",
            format!("always {}", types::WORKSPACE_PATH),
        ),
        false => Check::weak(
            "working directory",
            "differs between attempts, so absolute paths in checkpoints break",
            "run the node as root, or allow unprivileged user namespaces",
        ),
    }
}

fn of_people(protection: &Protection) -> Vec<Check> {
    let Some(people) = protection.people() else {
        return Vec::new();
    };
    let from = match people.shared {
        true => "of any machine of the cluster (shared_accounts)",
        false => "of this machine",
    };
    let mut checks = vec![Check::ok(
        "accounts",
        format!(
            "users of the Unix socket {from} run as the same account here; {} token users are mapped to accounts",
            people.accounts.len()
        ),
    )];
    let strangers = people.accounts.iter();
    let strangers = strangers.filter(|(_, account)| person(account).is_none());
    checks.extend(strangers.map(|(name, account)| {
        Check::missing(
            "accounts",
            format!("{name} is mapped to {account}, which is not a user account here"),
            "create the account with a user id of at least 1000, or remove the line from [accounts]",
        )
    }));
    checks
}

/// How jobs that are kept apart end.
pub(crate) fn of_namespace() -> Check {
    let found = "the kernel kills it with its PID namespace";
    Check::ok("end of a process tree", found)
}

/// Directories and container programs.
pub(crate) fn of_machine(config: &Config) -> Vec<Check> {
    let mut checks: Vec<Check> = config
        .allowed_mounts
        .iter()
        .map(|mount| match Path::new(&mount.path).is_dir() {
            true => Check::ok("mount", format!("experiments may mount {mount}")),
            false => Check::missing(
                "mount",
                format!("{} is allowed, but is not a directory here", mount.path),
                "mount it, or remove it from mounts.allowed",
            ),
        })
        .collect();
    if checks.is_empty() {
        let found = "experiments may not mount directories of this machine";
        checks.push(Check::ok("mount", found));
    }
    checks.extend(of_containers(&config.containers));
    checks
}

fn of_containers(containers: &Containers) -> Vec<Check> {
    let mut checks = Vec::new();
    for (name, found) in &containers.looked_for {
        let name = name.word();
        let chosen = containers
            .program
            .as_ref()
            .map(|program| program.kind.word());
        match found {
            Ok(version) if chosen == Some(name) => {
                checks.push(Check::ok(
                    "container",
                    format!("{name} {version} runs images"),
                ));
            }
            Ok(version) => checks.push(Check::ok(
                "container",
                format!("{name} {version} is there, too, and not used"),
            )),
            Err(why) if containers.is_asked => checks.push(Check::missing(
                "container",
                format!("{name}: {why}"),
                "install or start it, or remove it from `containers`, and restart the node",
            )),
            // What is not there and nobody asked for is told only if there is none.
            Err(why) if chosen.is_some() && !why.is_empty() => {
                checks.push(Check::ok(
                    "container",
                    format!("{name} does not work, and is not needed: {why}"),
                ));
            }
            Err(why) if !why.is_empty() => {
                checks.push(Check::weak(
                    "container",
                    format!("{name}: {why}"),
                    "start it, and then the node again",
                ));
            }
            Err(_) => {}
        }
    }
    if checks.is_empty() {
        let found = "no podman, docker or apptainer: experiments with --container run elsewhere";
        checks.push(Check::ok("container", found));
    }
    checks
}

/// How long the disk of attempts takes for a sync. Blocking.
pub(crate) fn of_sync(config: &Config) -> Check {
    let path = config.directory.join(".doctor");
    let begun = Instant::now();
    let synced = std::fs::File::create(&path).and_then(|mut file| {
        std::io::Write::write_all(&mut file, &[0; 4_096])?;
        file.sync_data()
    });
    let took = begun.elapsed();
    let synced = synced.and_then(|()| std::fs::remove_file(&path));
    let took_text = format!("{}.{} ms", took.as_millis(), took.as_micros() / 100 % 10);
    match synced {
        Ok(()) if took < SLOW_SYNC => Check::ok("disk sync", took_text),
        Ok(()) => Check::weak(
            "disk sync",
            took_text,
            "put the data directory on a less busy local disk",
        ),
        Err(error) => Check::missing("disk sync", error.to_string(), "check the disk (dmesg)"),
    }
}
