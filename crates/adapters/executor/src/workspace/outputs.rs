//! What an ended attempt left of what it was asked for: found below its directory, never through a link, and read the
//! same way.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, readlinkat, statat};
use rustix::io::Errno;
use types::{Bytes as Size, Outputs, link_stays_inside};

use crate::os::beneath::{open_directory, open_start, parent_of};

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

/// Depth of directories that is followed: the path of a deeper file no tool likes either.
const MAX_DEPTH: usize = 64;
/// Entries that are looked at: as many as may be kept, and as many again that may not.
const MAX_SEEN: usize = 4 * Outputs::MAX_FILES;

/// Looks for `outputs` below the directory in which the command started, which is `below` in `work`.
pub(crate) fn find((work, below): (&Path, &str), outputs: &Outputs) -> Left {
    let mut walk = Walk {
        limit_bytes: outputs.limit_bytes(),
        ..Walk::default()
    };
    let start = work.join(below);
    walk.starts = start.canonicalize().into_iter().chain([start]).collect();
    match open_start(work, below) {
        Ok(root) => {
            for path in &outputs.paths {
                walk.take_path(&root, path);
            }
        }
        Err(error) => walk.leave_out_file(&format!("all of it ({error})")),
    }
    walk.finish()
}

#[derive(Debug, Default)]
struct Walk {
    limit_bytes: u64,
    bytes: u64,
    seen: usize,
    entries: Vec<LeftEntry>,
    left_out: Vec<String>,
    lacks_files: bool,
    /// Names of the directory in which the command started: whole paths of links begin with one.
    starts: Vec<PathBuf>,
}

impl Walk {
    fn take_path(&mut self, root: &OwnedFd, path: &str) {
        match parent_of(root, path) {
            Ok((parent, name)) => self.take(&parent, name, path, 0),
            Err(error) => self.leave_out_file(&format!("{path} ({})", why(&error))),
        }
    }

    fn leave_out(&mut self, line: &str) {
        self.left_out.push(line.to_owned());
    }

    fn leave_out_file(&mut self, line: &str) {
        self.lacks_files = true;
        self.leave_out(line);
    }

    /// Takes what is called `name` in `parent`.
    fn take(&mut self, parent: &OwnedFd, name: &str, path: &str, depth: usize) {
        self.seen += 1;
        if self.seen > MAX_SEEN {
            return;
        }
        if let Err(error) = self.try_take(parent, name, path, depth) {
            // Whoever asked for it by its name is told; a temporary file has gone its way.
            if depth > 0 && error.kind() == io::ErrorKind::NotFound {
                return;
            }
            self.leave_out_file(&format!("{path} ({})", why(&error)));
        }
    }

    fn try_take(
        &mut self,
        parent: &OwnedFd,
        name: &str,
        path: &str,
        depth: usize,
    ) -> io::Result<()> {
        let found = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let kind = match FileType::from_raw_mode(found.st_mode) {
            FileType::Directory => return self.take_directory(parent, name, path, depth),
            FileType::RegularFile => {
                let bytes = u64::try_from(found.st_size).unwrap_or(0);
                let sum = self.bytes.saturating_add(bytes);
                if sum > self.limit_bytes {
                    let (size, limit) = (Size(bytes), Size(self.limit_bytes));
                    self.leave_out_file(&format!("{path} ({size}): the outputs of an attempt may take {limit}, which --output-limit raises"));
                    return Ok(());
                }
                self.bytes = sum;
                let executable = found.st_mode & 0o111 != 0;
                LeftKind::File { bytes, executable }
            }
            FileType::Symlink => {
                let target = readlinkat(parent, name, Vec::new())?;
                let target = target.into_string().map_err(io::Error::other)?;
                let target = from_its_place(path, &target, &self.starts).unwrap_or(target);
                LeftKind::Symlink { target }
            }
            _ => {
                self.leave_out(&format!("{path} (no file: a pipe, socket or device)"));
                return Ok(());
            }
        };
        self.keep(path, kind);
        Ok(())
    }

    fn take_directory(
        &mut self,
        parent: &OwnedFd,
        name: &str,
        path: &str,
        depth: usize,
    ) -> io::Result<()> {
        if depth >= MAX_DEPTH {
            self.leave_out_file(&format!("{path} (below {MAX_DEPTH} directories)"));
            return Ok(());
        }
        let directory = open_directory(parent, name)?;
        let mut names = BTreeSet::new();
        for entry in Dir::read_from(&directory)? {
            let entry = entry?;
            match entry.file_name().to_str() {
                Ok("." | "..") => {}
                Ok(name) => drop(names.insert(name.to_owned())),
                Err(_not_text) => {
                    let name = entry.file_name().to_string_lossy();
                    self.leave_out_file(&format!("{path}/{name} (its name is not UTF-8)"));
                }
            }
            if names.len() > MAX_SEEN {
                break;
            }
        }
        if names.is_empty() {
            self.keep(path, LeftKind::Directory);
        }
        for name in names {
            self.take(&directory, &name, &format!("{path}/{name}"), depth + 1);
        }
        Ok(())
    }

    fn keep(&mut self, path: &str, kind: LeftKind) {
        let path = path.to_owned();
        self.entries.push(LeftEntry { path, kind });
    }

    fn finish(mut self) -> Left {
        self.entries.sort_by(|a, b| a.path.cmp(&b.path));
        self.drop_links_out();
        let over = self.entries.len().saturating_sub(Outputs::MAX_FILES);
        if over > 0 || self.seen > MAX_SEEN {
            self.entries.truncate(Outputs::MAX_FILES);
            self.lacks_files = true;
            let more = match self.seen > MAX_SEEN {
                true => "more".to_owned(),
                false => format!("{over} more"),
            };
            let most = Outputs::MAX_FILES;
            self.left_out.insert(
                0,
                format!(
                    "{more} files: an attempt may leave {most}; pack them into one, as with tar"
                ),
            );
        }
        Left {
            entries: self.entries,
            left_out: self.left_out,
            lacks_files: self.lacks_files,
        }
    }

    /// A link that leads anywhere else may lead anywhere on the machine that fetches it.
    fn drop_links_out(&mut self) {
        let link_of = |entry: &LeftEntry| match &entry.kind {
            LeftKind::Symlink { target } => Some(target.clone()),
            LeftKind::File { .. } | LeftKind::Directory => None,
        };
        let all = std::mem::take(&mut self.entries);
        let links = all.iter().filter(|entry| link_of(entry).is_some());
        let links: BTreeSet<&str> = links.map(|entry| entry.path.as_str()).collect();
        for entry in &all {
            match link_of(entry) {
                Some(target) if !link_stays_inside(&entry.path, &target, &links) => {
                    let path = &entry.path;
                    self.left_out
                        .push(format!("{path} (a link that leads out, to {target})"));
                }
                Some(_) | None => self.entries.push(entry.clone()),
            }
        }
    }
}

/// The text of a link that names its target by its whole path, as seen from the link: that leads there wherever all of it is
/// laid out. None: it leads elsewhere, or is seen from there already.
fn from_its_place(path: &str, target: &str, starts: &[PathBuf]) -> Option<String> {
    let inside = |start: &PathBuf| Path::new(target).strip_prefix(start).ok();
    let inside = starts.iter().find_map(inside)?.to_str()?;
    let (mut from, mut to) = (path, inside);
    while let (Some((here, below)), Some((there, rest))) =
        (from.split_once('/'), to.split_once('/'))
        && here == there
    {
        (from, to) = (below, rest);
    }
    let relative = format!("{}{to}", "../".repeat(from.matches('/').count()));
    Some(match relative.is_empty() {
        true => ".".to_owned(),
        false => relative,
    })
}

fn why(error: &io::Error) -> String {
    match Errno::from_io_error(error) {
        Some(Errno::NOENT) => "it is not there".to_owned(),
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
        for (name, bytes) in [("a", 60_u64), ("b", 60), ("c", 40)] {
            let file = File::create(root.path().join(name)).unwrap();
            file.set_len(bytes << 10).unwrap();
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
