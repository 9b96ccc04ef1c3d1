//! Packages that stand in for a dependency, as `opencv-python-headless` does for `opencv-python`.
//!
//! An installer would add the dependency, and overwrite their files.

use std::collections::BTreeSet;

use super::{Installed, Live};
use crate::environment::active::is_other_build;

fn stands_in(package: &Installed, absent: &String) -> bool {
    package.replaces.contains(absent) || is_other_build(&package.name, absent)
}

/// A substitute is in use if a package that needs the original is.
pub(super) fn mark_used(live: &mut Live) {
    let used = live.packages.iter().filter(|package| package.used);
    let absent = BTreeSet::from_iter(used.flat_map(|package| package.lacks.clone()));
    for package in &mut live.packages {
        package.used |= absent.iter().any(|name| stands_in(package, name));
    }
}

/// The end of its requirement, which tells the node what to leave out.
pub(super) fn comment(live: &Live, package: &Installed) -> String {
    let absent = BTreeSet::from_iter(live.packages.iter().flat_map(|other| &other.lacks));
    let replaced = absent.into_iter().filter(|name| stands_in(package, name));
    replaced
        .flat_map(|name| [" # muster-replaces ", name])
        .collect()
}
