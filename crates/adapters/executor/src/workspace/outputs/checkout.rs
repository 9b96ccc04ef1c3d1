//! The code that a ClearML task's launcher checks out after the job has started. It is no more a result than submitted code is.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;

use super::LeftKind;
use super::walk::Found;
use crate::os::durable_file::read_of_others;

/// The launcher creates it empty before the checkout, and fills it afterwards.
const LIST: &str = ".muster-clearml/checkout.json";
const MAX_LIST_BYTES: u64 = 64 << 20;

/// Path, inode, modification time in nanoseconds, size and link target.
type Entry = (String, u64, i128, u64, Option<String>);

/// When the checkout was complete, if there is one.
pub(super) fn time(work: &Path) -> Option<SystemTime> {
    let list = work.join(LIST).symlink_metadata();
    list.and_then(|list| list.modified()).ok() // Most jobs have none.
}

/// The fingerprints of what was checked out, if anything. `None` while the list is incomplete.
pub(crate) fn fingerprints(work: &Path) -> Option<BTreeSet<u64>> {
    let Ok(Some(text)) = read_of_others(work, LIST, MAX_LIST_BYTES) else {
        return Some(BTreeSet::new());
    };
    let mut fingerprints = BTreeSet::new();
    for (path, inode, modified_ns, bytes, target) in
        serde_json::from_str::<Vec<Entry>>(&text).ok()?
    {
        let file = LeftKind::File {
            bytes,
            executable: false,
        };
        let kind = target.map_or(file, |target| LeftKind::Symlink { target });
        // An empty directory is known by its path alone.
        for kind in [kind, LeftKind::Directory] {
            fingerprints.insert(
                Found {
                    kind,
                    modified_ns,
                    changed_ns: modified_ns,
                    inode,
                }
                .fingerprint(&path),
            );
        }
    }
    Some(fingerprints)
}
