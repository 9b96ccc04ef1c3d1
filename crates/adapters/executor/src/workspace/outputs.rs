//! Selects the outputs of an attempt in its working tree, within the limits.

mod absolute;
pub(crate) mod checkout;
pub(crate) mod deletions;
mod links;
mod new_files;
mod outside;
mod priority;
pub(crate) mod shared_memory;
pub(crate) mod walk;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use formats::path_pattern::PathPattern;
use rustix::io::Errno;
use types::{Bytes as Size, Outputs, WORKSPACE_PATH, validate_tree_path};

use self::walk::{Found, Seen, Walk};
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath::{open_start, parent_of};

pub(crate) use formats::weights::is_model;
pub(crate) use outside::{ADDED, HOME, TEMPORARY, TEMPORARY_PLACES, is_scratch, is_surely_model};

/// Prefix of outputs outside the directory in which the command started. The rest is the path from the root of the tree.
pub(crate) const OUTSIDE: &str = "@root/";

/// Prefix of the checkpoint files that a job may have been writing when it was killed. They are never restored.
pub const UNCONFIRMED: &str = "@unconfirmed/";
/// In the evidence of a cause, this follows the name of a model that was open for writing when SIGTERM was sent.
pub const INTERRUPTED_WRITE: &str =
    " is still being written, and may be incomplete; --grace gives more time";

/// Whether a path ends like that of a model, or of another part of a training's state.
#[must_use]
pub fn has_model_extension(path: &str) -> bool {
    is_model(path)
        || is_surely_model(path)
        || matches!(path.rsplit('.').next(), Some("npy" | "tar"))
}

/// Something that an attempt left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftEntry {
    /// Where, relative to the directory in which the command started.
    pub path: String,
    /// What is there.
    pub kind: LeftKind,
}

/// What an entry is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeftKind {
    /// A regular file.
    File {
        /// Bytes, as of the look.
        bytes: u64,
        /// Has an execute bit.
        executable: bool,
    },
    /// A link to a place among the outputs.
    Symlink {
        /// Its text.
        target: String,
    },
    /// An empty directory.
    Directory,
}

/// All that an attempt left of its outputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Left {
    /// Sorted by path.
    pub entries: Vec<LeftEntry>,
    /// What is there and not kept, or was asked for and is not there, each with its reason.
    pub left_out: Vec<String>,
    /// There are files among that, and not only pipes, sockets, devices and links that lead out.
    pub lacks_files: bool,
}

/// Candidates that are held in memory before those of the lowest priority are dropped.
const MAX_CANDIDATES: usize = 4 * Outputs::MAX_FILES;
const MAX_NOTES: usize = 1_000;

const ABSENT: &str = "it is not there";

/// Whether a line of [`Left::left_out`] reports a path that does not exist.
#[must_use]
pub fn is_absence(line: &str) -> bool {
    line.trim_end_matches(')').ends_with(ABSENT)
}

/// Whether `path` is `ancestor` or lies below it. An empty ancestor contains nothing.
pub(crate) fn is_within(path: &str, ancestor: &str) -> bool {
    !ancestor.is_empty() && Path::new(path).starts_with(ancestor)
}

/// The path among the outputs for a path from the root of the tree. The command started in `below`.
#[must_use]
pub fn output_path(below: &str, path: &str) -> String {
    match path
        .strip_prefix(below)
        .and_then(|rest| rest.strip_prefix('/'))
    {
        _ if below.is_empty() => path.to_owned(),
        Some(inside) => inside.to_owned(),
        None => format!("{OUTSIDE}{path}"),
    }
}

/// Opens an output by the path under which it was found.
pub(crate) fn open((work, below): (&Path, &str), path: &str) -> io::Result<std::fs::File> {
    match path.strip_prefix(OUTSIDE).filter(|_| !below.is_empty()) {
        Some(from_root) => crate::os::beneath::open((work, ""), from_root),
        None => crate::os::beneath::open((work, below), path),
    }
}

/// Finds the paths that `outputs` names. The command started in `below`, relative to `work`.
pub(crate) fn find(at: (&Path, &str), outputs: &Outputs) -> Left {
    find_with(at, outputs, &WorkspacePlan::default(), None)
}

/// Where else a job may have left results.
pub(crate) struct Elsewhere<'a> {
    /// Until then only its temporary directory is searched, and nothing there is reported as lost.
    pub(crate) has_ended: bool,
    pub(crate) temporary: &'a Path,
    /// What it added to its data sets.
    pub(crate) added: &'a Path,
    /// Its home, if that outlasts it.
    pub(crate) home: Option<&'a Path>,
    /// It is not searched.
    pub(crate) node_directory: &'a Path,
}

/// The same, where [`Outputs::CHANGED`] selects what differs from the baseline of `plan`, and the models `elsewhere`.
pub(crate) fn find_with(
    (work, below): (&Path, &str),
    outputs: &Outputs,
    plan: &WorkspacePlan,
    elsewhere: Option<Elsewhere<'_>>,
) -> Left {
    let start = work.join(below);
    let mounted = Path::new(WORKSPACE_PATH).join(below);
    let mut selection = Selection {
        starts: start
            .canonicalize()
            .into_iter()
            .chain([start, mounted])
            .collect(),
        ..Selection::default()
    };
    for path in &outputs.paths {
        let added = match path.as_str() {
            Outputs::CHANGED => selection.add_changed((work, below), plan),
            path => selection.add_named((work, below), path),
        };
        if let Err(error) = added {
            selection.leave_out_file(&format!("{path} ({})", why(&error)));
        }
    }
    let takes_all = outputs.paths.iter().any(|path| path == Outputs::CHANGED);
    if let Some(elsewhere) = elsewhere
        .as_ref()
        .filter(|one| one.has_ended && !outputs.paths.is_empty())
    {
        selection.add_among_data(elsewhere.added, plan.written, takes_all);
    }
    if let Some(elsewhere) = elsewhere.as_ref().filter(|_| !takes_all) {
        selection.name_unselected_targets();
        if elsewhere.has_ended && !outputs.paths.is_empty() {
            selection.name_unselectable_models(elsewhere.temporary, plan);
            selection.name_files_on_node(work, plan, elsewhere);
        }
    }
    if let Some(elsewhere) = elsewhere.filter(|_| takes_all) {
        let known_notes = selection.left_out.len();
        selection.add_beside_checkout(elsewhere.temporary, plan);
        for (prefix, below) in TEMPORARY_PLACES {
            selection.add_temporary(elsewhere.temporary, below, prefix, plan);
        }
        if !elsewhere.has_ended {
            selection.left_out.truncate(known_notes);
            return selection.finish(outputs.limit_bytes());
        }
        let of_home = elsewhere.home.map(|home| home.join(".cache"));
        let of_home = plan.cache.as_ref().map(PathBuf::from).or(of_home);
        let of_tree = std::mem::take(&mut selection.caches).into_iter();
        let of_tree = of_tree.map(|path| (work.join(&path), output_path(below, &path)));
        for (cache, name) in
            of_tree.chain(of_home.map(|cache| (cache, outside::HOME_CACHE.to_owned())))
        {
            if let Some(start) = plan.written
                && !is_within(&plan.checkpoint, &name)
                && !is_within(&name, &plan.checkpoint)
            {
                selection.name_models_in_cache(&cache, &name, start);
            }
        }
        selection.name_files_on_node(work, plan, &elsewhere);
        selection.name_models_in_shared_memory(elsewhere.temporary);
        selection.name_deletions((work, below), elsewhere.temporary, plan);
    }
    selection.finish(outputs.limit_bytes())
}

#[derive(Debug, Default)]
struct Selection {
    candidates: BTreeMap<String, Found>,
    /// Files beyond [`Outputs::MAX_FILES`], and one of them as an example.
    surplus: (usize, String),
    entries: Vec<LeftEntry>,
    left_out: Vec<String>,
    lacks_files: bool,
    /// Names of the directory in which the command started: absolute links begin with one.
    starts: Vec<PathBuf>,
    /// The skipped cache directories, from the root of the tree.
    caches: Vec<String>,
}

impl Selection {
    /// Names the models in the temporary directories. `--output` cannot select them, so leaving them out is not the user's choice.
    fn name_unselectable_models(&mut self, temporary: &Path, plan: &WorkspacePlan) {
        let mut all = Self::default();
        all.add_beside_checkout(temporary, plan);
        for (prefix, below) in TEMPORARY_PLACES {
            all.add_temporary(temporary, below, prefix, plan);
        }
        let models = all
            .candidates
            .into_keys()
            .filter(|path| is_surely_model(path));
        self.name_outside(
            &Vec::from_iter(models),
            "outside the working tree, and deleted",
            "save them below the working directory, or leave out --output",
        );
    }

    /// Names the results in the node's own directories: at absolute paths, above the working tree, and in a real home.
    fn name_files_on_node(&mut self, work: &Path, plan: &WorkspacePlan, elsewhere: &Elsewhere<'_>) {
        let (Some(start), Ok(tree)) = (plan.written, work.metadata()) else {
            return;
        };
        let search = absolute::Search {
            start,
            owner: tree.uid(),
            node_directory: elsewhere.node_directory.to_owned(),
        };
        let named = search.run(&plan.additions.absolute_paths);
        self.name_outside(
            &Vec::from_iter(named.iter().cloned()),
            "written while it ran, by it or another program, and still on its node",
            outside::BELOW_START,
        );
        if let Some(attempt) = work.parent().filter(|_| !plan.is_mounted) {
            self.name_files_above(attempt);
        }
        if let Some(home) = elsewhere.home {
            self.name_models_at_home(home, start, elsewhere.node_directory, &named);
        }
    }

    fn add_changed(
        &mut self,
        (work, below): (&Path, &str),
        plan: &WorkspacePlan,
    ) -> io::Result<()> {
        let renamed = |path: &str| output_path(below, path);
        let checkout = checkout::fingerprints(work).unwrap_or_default();
        let started = plan.written.max(checkout::time(work));
        let visit = |path: &str, seen: Seen| {
            let is_result = match &seen {
                Seen::Entry(found) => {
                    let fingerprint = found.fingerprint(path);
                    let is_code =
                        plan.baseline.contains(&fingerprint) || checkout.contains(&fingerprint);
                    path != below
                        && !found.is_unchanged_input(path, plan)
                        && (!is_code || started.is_some_and(|time| found.is_changed_since(time)))
                }
                Seen::Special => false,
                Seen::Unreadable(_) => true,
            };
            let path = renamed(path);
            if is_result && !is_within(&path, &plan.checkpoint) {
                self.add(&path, seen);
            }
        };
        let mut walk = Walk::without_caches(visit);
        walk.tree(&open_start(work, "")?)?;
        self.caches = walk.caches;
        Ok(())
    }

    /// A path that exists is taken literally, even if it looks like a glob.
    fn add_named(&mut self, (work, below): (&Path, &str), path: &str) -> io::Result<()> {
        validate_tree_path(path).map_err(io::Error::other)?;
        let from_root = path.strip_prefix(OUTSIDE).filter(|_| !below.is_empty());
        let (start, path) = (
            open_start(work, from_root.map_or(below, |_| ""))?,
            from_root.unwrap_or(path),
        );
        let renamed = |path: &str| output_path(from_root.map_or("", |_| below), path);
        let literal = parent_of(&start, path).and_then(|(parent, name)| {
            Walk::new(|path, seen| self.add(&renamed(path), seen)).entry(&parent, name, path)
        });
        let Some(pattern) = PathPattern::parse(path).filter(|_| literal.is_err()) else {
            return literal;
        };
        let mut matched = false;
        let visit = |path: &str, seen| {
            let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
            if parents.chain([path]).any(|path| pattern.matches(path)) {
                matched = true;
                self.add(&renamed(path), seen);
            }
        };
        Walk::without_caches(visit).tree(&start)?;
        match matched {
            true => Ok(()),
            false => Err(Errno::NOENT.into()),
        }
    }

    fn add(&mut self, path: &str, seen: Seen) {
        match seen {
            Seen::Entry(mut found) => {
                if let LeftKind::Symlink { target } = &mut found.kind
                    && let Some(relative) = links::from_its_place(path, target, &self.starts)
                {
                    *target = relative;
                }
                self.candidates.insert(path.to_owned(), found);
            }
            Seen::Special => self.leave_out(&format!("{path} (a pipe, socket or device)")),
            Seen::Unreadable(error) => self.leave_out_file(&format!("{path} ({})", why(&error))),
        }
        if self.candidates.len() > MAX_CANDIDATES {
            self.candidates = self.best_candidates().into_iter().collect();
        }
    }

    /// Takes the candidates in order of priority, and counts those beyond the limit.
    fn best_candidates(&mut self) -> Vec<(String, Found)> {
        let mut sorted = priority::sorted(std::mem::take(&mut self.candidates));
        if let Some((example, _)) = sorted.get(Outputs::MAX_FILES) {
            self.surplus = (
                self.surplus.0 + sorted.len() - Outputs::MAX_FILES,
                example.clone(),
            );
        }
        sorted.truncate(Outputs::MAX_FILES);
        sorted
    }

    fn leave_out(&mut self, line: &str) {
        if self.left_out.len() < MAX_NOTES {
            self.left_out.push(line.to_owned());
        }
    }

    fn leave_out_file(&mut self, line: &str) {
        self.lacks_files = true;
        self.leave_out(line);
    }

    fn finish(mut self, limit_bytes: u64) -> Left {
        let mut free_bytes = limit_bytes;
        for (path, Found { kind, .. }) in self.best_candidates() {
            if let LeftKind::File { bytes, .. } = kind {
                if bytes > free_bytes {
                    let (size, limit) = (Size(bytes), Size(limit_bytes));
                    self.leave_out_file(&format!("{path} ({size}): the outputs of an attempt may take {limit}, which --output-limit raises"));
                    continue;
                }
                free_bytes -= bytes;
            }
            self.entries.push(LeftEntry { path, kind });
        }
        self.entries.sort_by(|a, b| a.path.cmp(&b.path));
        self.drop_links_out();
        if let (count @ 1.., example) = &self.surplus {
            let most = Outputs::MAX_FILES;
            let line = format!(
                "{count} more files, such as {example}: the limit is {most}; put them into an archive"
            );
            self.left_out.insert(0, line);
            self.lacks_files = true;
        }
        Left {
            entries: self.entries,
            left_out: self.left_out,
            lacks_files: self.lacks_files,
        }
    }
}

fn why(error: &io::Error) -> String {
    match Errno::from_io_error(error) {
        Some(Errno::NOENT) => ABSENT.to_owned(),
        Some(Errno::LOOP | Errno::NOTDIR) => {
            "a link or a file is where a directory should be".to_owned()
        }
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use std::fs::File;

    use super::*;
    use crate::os::beneath::open;

    fn outputs(paths: &[&str], max_bytes: u64) -> Outputs {
        Outputs {
            paths: paths.iter().map(|path| (*path).to_owned()).collect(),
            max_bytes,
            ..Outputs::default()
        }
    }

    fn names(left: &Left) -> Vec<&str> {
        left.entries
            .iter()
            .map(|entry| entry.path.as_str())
            .collect()
    }

    #[test]
    fn files_links_and_empty_directories_are_found_in_order() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        std::fs::create_dir_all(at("out/empty")).unwrap();
        std::fs::write(at("out/model.pt"), b"weights").unwrap();
        std::fs::write(at("out/run.sh"), b"#!").unwrap();
        std::fs::set_permissions(at("out/run.sh"), PermissionsExt::from_mode(0o755)).unwrap();
        symlink("model.pt", at("out/latest.pt")).unwrap();
        std::fs::write(at("log.txt"), b"log").unwrap();
        std::fs::write(at("other.txt"), b"not asked for").unwrap();
        let left = find((root.path(), ""), &outputs(&["out", "log.txt"], 0));
        let expected = [
            "log.txt",
            "out/empty",
            "out/latest.pt",
            "out/model.pt",
            "out/run.sh",
        ];
        assert_eq!(names(&left), expected);
        assert_eq!(left.left_out, Vec::<String>::new());
        let executable = |entry: &LeftEntry| {
            matches!(
                entry.kind,
                LeftKind::File {
                    executable: true,
                    ..
                }
            )
        };
        let found: Vec<_> = left.entries.iter().filter(|one| executable(one)).collect();
        assert_eq!(found[0].path, "out/run.sh");
        let mut text = String::new();
        let mut file = open((root.path(), ""), "out/model.pt").unwrap();
        file.read_to_string(&mut text).unwrap();
        assert_eq!(text, "weights");
    }

    #[test]
    fn a_link_by_its_whole_path_is_kept_as_one_from_its_place() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join("start").join(path);
        std::fs::create_dir_all(at("ckpt/runs/a")).unwrap();
        std::fs::write(at("ckpt/runs/a/5.pt"), b"weights").unwrap();
        for (link, target) in [
            ("ckpt/latest.pt", at("ckpt/runs/a/5.pt")),
            ("ckpt/runs/last", at("ckpt/runs/a")),
            ("ckpt/runs/a/all", at("")),
            ("ckpt/runs/out", at("../elsewhere")),
        ] {
            symlink(target, at(link)).unwrap();
        }
        let left = find((root.path(), "start"), &outputs(&["ckpt"], 0));
        let targets = left.entries.iter().filter_map(|entry| match &entry.kind {
            LeftKind::Symlink { target } => Some((entry.path.as_str(), target.as_str())),
            LeftKind::File { .. } | LeftKind::Directory => None,
        });
        let expected = [
            ("ckpt/latest.pt", "runs/a/5.pt"),
            ("ckpt/runs/a/all", "../../../"),
            ("ckpt/runs/last", "a"),
        ];
        assert_eq!(targets.collect::<Vec<_>>(), expected);
        assert_eq!(left.left_out.len(), 1, "{:?}", left.left_out);
        assert!(!left.lacks_files);
    }

    #[test]
    fn nothing_is_taken_through_a_link() {
        let (root, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let at = |path: &str| root.path().join(path);
        std::fs::write(outside.path().join("secret"), b"secret").unwrap();
        symlink(outside.path(), at("door")).unwrap();
        std::fs::create_dir(at("out")).unwrap();
        symlink(outside.path().join("secret"), at("out/a")).unwrap();
        symlink("../../etc/passwd", at("out/b")).unwrap();
        std::fs::write(at("out/c"), b"kept").unwrap();
        let left = find(
            (root.path(), ""),
            &outputs(&["door", "door/secret", "out"], 0),
        );
        assert_eq!(names(&left), ["out/c"]);
        assert_eq!(left.left_out.len(), 4, "{:?}", left.left_out);
        for path in ["door/secret", "out/a", "out"] {
            assert!(open((root.path(), ""), path).is_err(), "{path}");
        }
    }

    #[test]
    fn what_is_over_the_limit_is_named_and_the_rest_kept() {
        let root = tempfile::tempdir().unwrap();
        // The newest file is kept first.
        for (name, bytes, second) in [("a", 60_u64, 3), ("b", 60, 2), ("c", 40, 1)] {
            let file = File::create(root.path().join(name)).unwrap();
            file.set_len(bytes << 10).unwrap();
            let modified = std::time::UNIX_EPOCH + std::time::Duration::from_secs(second);
            file.set_modified(modified).unwrap();
        }
        let left = find(
            (root.path(), ""),
            &outputs(&["a", "b", "c", "d"], 100 << 10),
        );
        assert_eq!(names(&left), ["a", "c"]);
        let told = left.left_out.join("\n");
        assert!(
            told.contains("b (60 KiB)") && told.contains("--output-limit"),
            "{told}"
        );
        assert!(told.contains("d (it is not there)"), "{told}");
    }

    #[test]
    fn too_many_files_are_counted() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("out")).unwrap();
        for number in 0..Outputs::MAX_FILES + 5 {
            File::create(root.path().join(format!("out/{number}"))).unwrap();
        }
        let left = find((root.path(), ""), &outputs(&["out"], 0));
        assert_eq!(left.entries.len(), Outputs::MAX_FILES);
        assert!(
            left.left_out[0].starts_with("5 more files"),
            "{:?}",
            left.left_out
        );
    }

    #[test]
    fn a_pipe_holds_nobody_up() {
        let root = tempfile::tempdir().unwrap();
        let made = std::process::Command::new("mkfifo")
            .arg(root.path().join("pipe"))
            .status();
        assert!(made.unwrap().success());
        let left = find((root.path(), ""), &outputs(&["pipe"], 0));
        assert_eq!((left.entries.len(), left.left_out.len()), (0, 1));
        assert!(open((root.path(), ""), "pipe").is_err());
    }
}
