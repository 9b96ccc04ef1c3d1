//! Keeps log files open between reads, so that their last entries can still be read after the job has renamed or deleted them.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use super::Roots;

/// Well below the usual limit of 1,024 descriptors. The file that was read longest ago is closed first.
const MAX_OPEN: usize = 128;

#[derive(Default)]
pub(super) struct OpenLogs(VecDeque<(String, Arc<File>)>);

impl OpenLogs {
    /// The file that had this path at the last call, if it has lost it, and the file that has it now.
    pub(super) fn reopen(&mut self, roots: &Roots, path: &str) -> [Option<Arc<File>>; 2] {
        let position = self.0.iter().position(|(known, _)| known == path);
        let former = position
            .and_then(|at| self.0.remove(at))
            .map(|(_, file)| file);
        let current = roots.open(path).ok().map(Arc::new); // The job may have deleted it.
        if let Some(file) = &current {
            self.0.truncate(MAX_OPEN - 1);
            self.0.push_front((path.to_owned(), Arc::clone(file)));
        }
        let has_lost_path = |former: &Arc<File>| !is_same(former, current.as_deref());
        [former.filter(has_lost_path), current]
    }

    /// The paths whose open files have lost them.
    pub(super) fn lost_paths(&self, roots: &Roots) -> Vec<String> {
        let lost = self.0.iter().filter(|(path, file)| {
            let current = roots.open(path).ok(); // As above.
            !is_same(file, current.as_ref())
        });
        lost.map(|(path, _)| path.clone()).collect()
    }
}

fn is_same(file: &File, other: Option<&File>) -> bool {
    let identity = |file: &File| file.metadata().map(|found| (found.dev(), found.ino())).ok(); // It is open.
    other.is_some_and(|other| identity(file) == identity(other))
}
