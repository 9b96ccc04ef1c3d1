//! Where a job may write, by Landlock: it holds for the process and all that it starts, whoever they are.

use std::io;

use landlock::{
    ABI, AccessFs, CompatLevel, Compatible as _, Ruleset, RulesetAttr as _,
    RulesetCreatedAttr as _, RulesetStatus, path_beneath_rules,
};

/// Rights of Linux 6.2; an older kernel holds to those that it knows, from 5.19 on.
const RIGHTS: ABI = ABI::V3;
/// Devices, among them GPUs, terminals and shared memory, and what a process says of itself.
const ALWAYS: [&str; 2] = ["/dev", "/proc"];

/// From now on this process changes nothing but what is below these directories. Those that are not there are left out.
pub(super) fn limit(directories: &[&str]) -> io::Result<()> {
    let access = AccessFs::from_write(RIGHTS);
    let places = ALWAYS.iter().chain(directories);
    // ABI 1 cannot grant `Refer`, so it would deny every rename between directories.
    let status = Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessFs::Refer)
        .map_err(|_unsupported| io::Error::other("this kernel lacks Landlock ABI 2 (Linux 5.19)"))?
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(access)
        .and_then(Ruleset::create)
        .and_then(|rules| rules.add_rules(path_beneath_rules(places, access)))
        .and_then(|rules| rules.restrict_self())
        .map_err(io::Error::other)?;
    match status.ruleset {
        RulesetStatus::FullyEnforced | RulesetStatus::PartiallyEnforced => Ok(()),
        RulesetStatus::NotEnforced => Err(io::Error::other("this kernel has no Landlock")),
    }
}
