//! Models and other results in a job's own `/dev/shm`. Only its first process sees them, so that process leaves a list for the supervisor.

use std::io::{self, Read as _};
use std::path::Path;

use super::Selection;
use super::outside::{
    BELOW_START, Contents, has_result_word, is_named_like_result, is_surely_model,
};
use crate::os::beneath;

pub(crate) const SHARED_MEMORY: &str = "/dev/shm";
/// In the job's temporary directory. Each path ends in NUL.
const LIST: &str = ".muster-shared-memory";
const MAX_LIST_BYTES: u64 = 1 << 20;

/// Call it inside the job's namespaces, once its command has ended.
pub(crate) fn list_models(temporary: &Path) -> io::Result<()> {
    // Directories there often hold a copy of the samples.
    let is_result = |path: &str| match path.contains('/') {
        _ if is_surely_model(path) => true,
        true => has_result_word(path) && !path.contains("train") && !path.contains("eval"),
        false => is_named_like_result(path),
    };
    let models = Contents::of(Path::new(SHARED_MEMORY), "", is_result).files;
    if models.is_empty() {
        return Ok(());
    }
    let list = String::from_iter(models.into_iter().map(|(path, _)| path + "\0"));
    std::fs::write(temporary.join(LIST), list)
}

impl Selection {
    pub(super) fn name_models_in_shared_memory(&mut self, temporary: &Path) {
        let mut list = String::new();
        let read = |file: std::fs::File| file.take(MAX_LIST_BYTES).read_to_string(&mut list);
        // Most jobs leave none.
        drop(beneath::open((temporary, ""), LIST).and_then(read));
        let paths = Vec::from_iter(list.split_terminator('\0').map(str::to_owned));
        self.name_outside(&paths, "in /dev/shm, which is deleted", BELOW_START);
    }
}
