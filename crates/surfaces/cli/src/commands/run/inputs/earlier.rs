//! Results of earlier runs that are inputs, because the command evaluates a model.

use std::path::Path;

use formats::weights::is_model;

use super::Scan;
use super::source::source_of;

/// The start of the name of a script that uses a model.
const USERS: [&str; 10] = [
    "predict", "test", "eval", "infer", "generate", "sample", "demo", "detect", "export", "valid",
];
const LOADS: [&str; 8] = [
    "torch.load(",
    "load_state_dict(",
    "load_model(",
    "load_weights(",
    "load_checkpoint(",
    "load_from_checkpoint(",
    "joblib.load(",
    "pickle.load(",
];
const TRAINS: [&str; 6] = ["backward(", "fit(", "train(", "save(", "dump(", "Trainer("];
/// Entries of one directory tree among which a model is looked for.
const MAX_ENTRIES: usize = 2_000;

fn only_uses_model(script: &Path) -> bool {
    let (kind, text) = source_of(script);
    let name = script.file_name().unwrap_or_default().to_string_lossy();
    let has = |calls: &[&str]| calls.iter().any(|call| text.contains(call));
    let is_named_so = USERS.iter().any(|start| name.starts_with(start)) && !name.contains("train");
    kind == "py" && (is_named_so || has(&LOADS) && !has(&TRAINS))
}

impl Scan<'_> {
    /// If the first script uses a model, the paths that look like outputs and hold one are inputs.
    pub(super) fn add_earlier_models(&mut self) {
        let mut scripts = self.files.iter().filter(|file| source_of(file).0 == "py");
        if !scripts.next().is_some_and(|script| only_uses_model(script)) {
            return;
        }
        let models = self
            .written
            .iter()
            .filter(|path| self.holds_absent_model(path));
        for path in Vec::from_iter(models.cloned()) {
            self.written.remove(&path);
            self.read.insert(path);
        }
    }

    fn holds_absent_model(&self, path: &Path) -> bool {
        let (mut paths, mut next) = (vec![path.to_owned()], 0);
        while let Some(path) = paths.get(next).cloned() {
            if is_model(&path.to_string_lossy()) && !self.is_available(&path) {
                return true;
            }
            // What cannot be read is not named.
            let entries = path.read_dir().into_iter().flatten().flatten();
            let room = MAX_ENTRIES - paths.len();
            paths.extend(entries.map(|entry| entry.path()).take(room));
            next += 1;
        }
        false
    }
}
