//! Results that a job wrote outside its working tree.
//!
//! `/tmp`, which is also `..`, and a temporary home are deleted with the attempt. Models there are kept, with the files beside
//! them. Other files are only named, because jobs put secrets and scratch data there. A real home stays on the node.

mod contents;
mod listing;
mod names;

use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::SystemTime;

use formats::weights::integrity::{is_of_pytorch, is_serialized};

pub(super) use self::contents::Contents;
pub(super) use self::listing::listed;
use self::names::{
    directory_of, is_saved_among_downloads, is_state, is_table, is_trained_model, is_worth_naming,
};
pub(super) use self::names::{
    has_result_word, is_figure, is_named_like_result, is_surely_result, may_be_own,
    may_be_own_model,
};
pub(crate) use self::names::{is_scratch, is_surely_model};
use super::walk::{Found, Seen, Walk};
use super::{LeftKind, Selection};
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath::open_start;
use crate::workspace::data::is_unchanged_copy;

/// Prefix of outputs from the job's temporary directory.
pub(crate) const TEMPORARY: &str = "@tmp/";
/// Prefix of outputs from a temporary home.
pub(crate) const HOME: &str = "@home/";
/// Those prefixes with their directories, relative to the temporary one. The job may have replaced its home with a link.
pub(crate) const TEMPORARY_PLACES: [(&str, &str); 2] =
    [(TEMPORARY, ""), (HOME, AttemptDirectory::HOME)];
/// Prefix of outputs that the job added to its data sets through a variable or a symlink.
pub(crate) const ADDED: &str = "@data/";
/// The entries at the top of a virtual environment that its packages fill.
const OF_ENVIRONMENT: [&str; 8] = [
    "bin", "etc", "include", "lib", "lib64", "man", "share", "src",
];
const RESULT_DIRECTORIES: [&str; 7] = [
    "logs",
    "results",
    "output",
    "outputs",
    "models",
    "checkpoints",
    "runs",
];
/// Package managers and data set libraries nest their files more deeply.
const MAX_OWN_CACHE_DEPTH: usize = 3;
/// Files whose format is told from their content. More are an unpacked data set.
const MAX_OPENED: usize = 500;
/// The jobs of one user on a node share it.
pub(super) const HOME_CACHE: &str = "~/.cache";
pub(super) const BELOW_START: &str = "save results below the working directory";

/// Tests the first bytes of files below `at`, and fails all after [`MAX_OPENED`].
fn content_test(at: (&Path, &str), test: fn(&[u8]) -> bool) -> impl FnMut(&str) -> bool {
    let mut budget = 0..MAX_OPENED;
    move |path| {
        let mut start = Vec::new();
        let read = |file: std::fs::File| file.take(300).read_to_end(&mut start);
        budget.next().is_some()
            && crate::os::beneath::open(at, path.trim_start_matches('/'))
                .and_then(read)
                .is_ok()
            && test(&start)
    }
}

impl Selection {
    fn add_outside(&mut self, path: &str, found: Found) {
        let top = path.split('/').next().unwrap_or(path);
        for own in [path, top] {
            if self.candidates.remove(own).is_some() {
                self.leave_out_file(&format!(
                    "{own} (of the working directory; a file from outside it has that name)"
                ));
            }
        }
        self.add(path, Seen::Entry(found));
    }

    /// Keeps all that the job wrote into the inputs that are mounted beside its working tree.
    pub(super) fn add_beside_checkout(&mut self, temporary: &Path, plan: &WorkspacePlan) {
        for place in
            (plan.additions.data_mounts.iter()).filter_map(|mount| mount.place.strip_prefix("../"))
        {
            let visit = |path: &str, seen| match seen {
                Seen::Entry(found)
                    if found.kind == LeftKind::Directory
                        || plan.baseline.contains(
                            &found.fingerprint(&format!("{TEMPORARY}{place}/{path}")),
                        )
                        || found.is_unchanged_input(&format!("../{place}/{path}"), plan) => {}
                Seen::Entry(found) => {
                    self.add_outside(&format!("{TEMPORARY}{place}/{path}"), found)
                }
                Seen::Special | Seen::Unreadable(_) => {
                    self.add(&format!("{TEMPORARY}{place}/{path}"), seen)
                }
            };
            if let Err(error) = open_start(temporary, place)
                .and_then(|root| Walk::without_caches(visit).tree(&root))
            {
                self.leave_out_file(&format!("../{place} ({error})"));
            }
        }
    }

    pub(super) fn add_temporary(
        &mut self,
        temporary: &Path,
        below: &str,
        prefix: &str,
        plan: &WorkspacePlan,
    ) {
        let is_wanted =
            |path: &str| prefix == HOME || plan.input_at(&format!("../{path}")).is_none();
        let mut contents = Contents::of(temporary, below, is_wanted);
        for entries in [&mut contents.files, &mut contents.links] {
            entries.retain(|(path, found)| {
                !plan
                    .baseline
                    .contains(&found.fingerprint(&format!("{prefix}{path}")))
            });
        }
        self.add_temporary_files((temporary, below), prefix, contents.files);
        self.add_links_among_results((temporary, below), prefix, contents.links);
        for (path, error) in contents.unreadable {
            self.add(&format!("{prefix}{path}"), Seen::Unreadable(error));
        }
        // muster's own directories hold uv's cache and the home. The home is listed by itself, and so is its cache.
        let is_own =
            |path: &&String| !path.starts_with(".muster") && (prefix != HOME || *path != ".cache");
        let Some(start) = plan.written else { return };
        for path in contents.caches.iter().filter(is_own) {
            let cache = temporary.join(below).join(path);
            self.name_models_in_cache(&cache, &format!("{prefix}{path}"), start);
        }
    }

    /// Keeps the models and results among the files below `at`, and names the others.
    fn add_temporary_files(
        &mut self,
        at: (&Path, &str),
        prefix: &str,
        files: Vec<(String, Found)>,
    ) {
        let (scratch, files): (Vec<_>, Vec<_>) =
            (files.into_iter()).partition(|(path, _)| is_scratch(path) && !is_trained_model(path));
        let mut is_saved_by_pytorch = content_test(at, is_of_pytorch);
        let paths = files.iter().map(|(path, _)| path.clone());
        let models = BTreeSet::from_iter(
            paths.filter(|path| is_surely_model(path) || is_saved_by_pytorch(path)),
        );
        // Hydra's trials become child runs only if their files are kept.
        let multiruns = files
            .iter()
            .map(|(path, _)| path)
            .filter(|path| path.ends_with("/multirun.yaml"));
        let multiruns = Vec::from_iter(multiruns.cloned());
        let beside: BTreeSet<_> = (models.iter().chain(&multiruns))
            .map(|path| directory_of(path))
            .filter(|directory| !directory.is_empty())
            .collect();
        // Lightning and YOLO write their settings and logs one level above the models.
        let above = BTreeSet::from_iter(beside.iter().filter_map(|directory| {
            (directory.strip_suffix("/checkpoints")).or(directory.strip_suffix("/weights"))
        }));
        // At the top there is no directory to keep, but `model.opt` belongs to `model.pt`.
        let stem_of = |path: &str| path.split('.').next().unwrap_or_default().to_owned();
        let stems = BTreeSet::from_iter(models.iter().map(|path| stem_of(path)));
        let mut others = Vec::from_iter(scratch.into_iter().map(|(path, _)| path));
        let mut has_model_format = content_test(at, is_serialized);
        others.retain(|path| is_worth_naming(path) || may_be_own(path) && has_model_format(path));
        for (path, found) in files {
            let is_among_results = path
                .split_once('/')
                .is_some_and(|(top, _)| RESULT_DIRECTORIES.contains(&top));
            if models.contains(&path)
                || is_among_results
                || above.contains(directory_of(&path))
                || !path.contains('/') && stems.contains(&stem_of(&path))
                || path
                    .match_indices('/')
                    .any(|(end, _)| beside.contains(&path[..end]))
            {
                self.add_outside(&format!("{prefix}{path}"), found);
            } else if ![".lock", ".pid"].iter().any(|end| path.ends_with(end)) {
                others.push(path);
            }
        }
        let place = match prefix {
            HOME => "in ~, which is deleted",
            _ => "in /tmp or .., which are deleted",
        };
        self.name_outside(&others, place, BELOW_START);
    }

    /// Names what the job wrote above a working tree that is not mounted. There, `..` is the attempt's own directory.
    pub(super) fn name_files_above(&mut self, attempt: &Path) {
        let mut files = Vec::new();
        for entry in attempt.read_dir().into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.path().is_file() {
                let is_result = is_surely_model(&name) || is_named_like_result(&name);
                files.extend(is_result.then(|| format!("../{name}")));
            } else if !AttemptDirectory::is_own_directory(&name) {
                let found = Contents::of(attempt, &name, |_| true);
                let paths = (found.files.into_iter().map(|(path, _)| path))
                    .chain(found.unreadable.into_iter().map(|(path, _)| path))
                    .chain(found.caches);
                files.extend(paths.map(|path| format!("../{name}/{path}")));
            }
        }
        self.name_outside(&files, "in .., which is deleted", BELOW_START);
    }

    /// Keeps, or else names, the files below `added` that the job has written since `start`.
    pub(super) fn add_among_data(&mut self, added: &Path, start: Option<SystemTime>, keeps: bool) {
        // Those of a data set are read-only copies, or links to the node's own. Root can overwrite such a copy.
        let is_own = |file: std::fs::Metadata| {
            let is_newer =
                start.is_some_and(|start| file.modified().is_ok_and(|time| time > start));
            file.is_file()
                && file.nlink() == 1
                && !is_unchanged_copy(&file)
                && (is_newer || !file.permissions().readonly())
        };
        let mut others = Vec::new();
        let visit = |path: &str, seen| {
            if let Seen::Entry(found) = seen
                && added.join(path).symlink_metadata().is_ok_and(is_own)
            {
                match keeps {
                    true => self.add_outside(&format!("{ADDED}{path}"), found),
                    false => others.push(format!("{ADDED}{path}")),
                }
            }
        };
        // Most jobs have no such directory.
        drop(open_start(added, "").and_then(|root| Walk::without_caches(visit).tree(&root)));
        self.name_outside(
            &others,
            "added to a data set outside the working tree",
            "leave out --output to keep them",
        );
    }

    /// Names the models and tables that appeared in the directories of a real home since `start`.
    pub(super) fn name_models_at_home(
        &mut self,
        home: &Path,
        start: SystemTime,
        node_directory: &Path,
        already_named: &BTreeSet<String>,
    ) {
        // Other programs of the account write there too, so only the formats and names that are typical of results count.
        let is_result = |path: &str| {
            is_surely_model(path) || is_table(path) || has_result_word(path) || is_figure(path)
        };
        let is_in_new_directory = |path: &str| {
            let directory = Path::new(directory_of(path));
            let created = directory.metadata().and_then(|found| found.created());
            directory != home && created.is_ok_and(|time| time >= start)
        };
        let mut has_model_format = content_test((home, ""), is_serialized);
        let mut models = super::new_files::files_since(home, start, node_directory);
        models.retain(|path| !already_named.contains(path));
        models.retain(|path| {
            let inside = path.get(home.as_os_str().len()..).unwrap_or_default();
            // Programs keep their settings and state in hidden directories.
            if inside.contains("/.") {
                let is_report = || !is_state(inside) && is_in_new_directory(path);
                return may_be_own(inside)
                    && (is_surely_model(inside) || is_surely_result(inside) || is_report());
            }
            // Other programs rarely write to the top of a home, except for an editor or a shell.
            let is_at_top = directory_of(inside).is_empty()
                && ![".py", ".sh", "nohup.out", ".lock", ".pid", "~"]
                    .iter()
                    .any(|end| path.ends_with(end));
            is_result(path)
                || may_be_own(inside)
                    && (is_at_top || is_in_new_directory(path) || has_model_format(inside))
        });
        self.name_outside(
            &models,
            "written to the home directory while it ran, by it or another program, and still on its node",
            BELOW_START,
        );
    }

    /// Names the trained models and other results that appeared in a cache directory since `start`. The user knows it as `name`.
    pub(super) fn name_models_in_cache(&mut self, cache: &Path, name: &str, start: SystemTime) {
        // The job may have made it a link to a directory that only the node can read.
        if cache.is_symlink() {
            return;
        }
        let found = super::new_files::files_since(cache, start, Path::new(""));
        let mut has_model_format = content_test((cache, ""), is_serialized);
        let inside = found.iter().map(|path| &path[cache.as_os_str().len()..]);
        let is_of_tool = super::walk::is_of_tool(cache);
        let is_virtual_environment = cache.join("pyvenv.cfg").exists();
        let is_trained = |path: &&str| {
            let top = path.split('/').nth(1).unwrap_or_default();
            let is_own = is_virtual_environment && !OF_ENVIRONMENT.contains(&top);
            // The directories of tools are full of files that are named like results.
            if is_of_tool && !is_own {
                return may_be_own_model(path) || directory_of(path).is_empty() && is_table(path);
            }
            let is_shallow = path.matches('/').count() <= MAX_OWN_CACHE_DEPTH;
            is_trained_model(path)
                || is_saved_among_downloads(path)
                || may_be_own_model(path)
                    && (is_shallow || path.contains("/model.") || name != HOME_CACHE)
                || is_shallow && is_named_like_result(path)
                || (is_shallow || name.ends_with(".cache"))
                    && may_be_own(path)
                    && (!is_state(path) || is_surely_model(path) || has_model_format(path))
        };
        let mut models = Vec::from_iter(
            inside
                .filter(is_trained)
                .map(|path| format!("{name}{path}")),
        );
        models.retain(|path| !self.candidates.contains_key(path));
        let place = match name {
            HOME_CACHE => "in a cache directory, written while it ran, by it or another job",
            _ => "in a cache directory",
        };
        self.name_outside(
            &models,
            place,
            "save results elsewhere below the working directory",
        );
    }

    pub(super) fn name_outside(&mut self, paths: &[String], place: &str, remedy: &str) {
        if let Some(names) = listed(paths) {
            self.leave_out(&format!("{names} ({place}): {remedy}"));
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_own_models_and_results_are_named_in_the_hidden_directories_of_a_home() {
        let files = [
            (".local/share/app/best.pt", true),
            (".app/results.json", true),
            (".app/a.csv", true),
            (".app/samples.txt", true),
            (".app/policy.json", true),
            (".app/embeddings.bin", true),
            (".app/machine-id", false),
            (".local/share/study/curve.png", true),
            (".app/state.json", false),
            (".keras/run1/best.keras", true),
            (".keras/models/vgg_tf_kernels.h5", false),
            (".config/editor/model.png", false),
            (".local/lib/site-packages/a.pth", false),
        ];
        // One at a time, since a warning has room for only a few names.
        for (name, is_named) in files {
            let home = tempfile::tempdir().unwrap();
            let path = home.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "1").unwrap();
            let mut selection = super::Selection::default();
            selection.name_models_at_home(
                home.path(),
                std::time::UNIX_EPOCH,
                "".as_ref(),
                &[].into(),
            );
            let said = selection.left_out.concat();
            assert_eq!(said.contains(name), is_named, "{name}");
        }
    }

    #[test]
    fn new_models_and_tables_in_a_real_home_are_named() {
        let home = tempfile::tempdir().unwrap();
        let files = [
            ("m.pt", "1"),
            ("a.csv", "1"),
            ("metrics.json", "1"),
            ("a.json", r#"{"learner":{"attributes":{}"#),
            ("a.txt", "tree\nversion=v4\n"),
            ("new/samples.de", "1"),
            ("theta.txt", "1"),
            ("train.py", "1"),
        ];
        std::fs::create_dir(home.path().join("new")).unwrap();
        for (name, text) in files {
            std::fs::write(home.path().join(name), text).unwrap();
        }
        let mut selection = super::Selection::default();
        selection.name_models_at_home(home.path(), std::time::UNIX_EPOCH, "".as_ref(), &[].into());
        assert_eq!(
            files.map(|(name, _)| selection.left_out[0].contains(name)),
            [true, true, true, true, true, true, true, false]
        );
    }
}
