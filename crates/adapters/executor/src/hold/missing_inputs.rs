//! Finds the paths that the submitter has, and that the job looked for without success.
//!
//! The kernel caches a failed lookup as a negative directory entry, and `RESOLVE_CACHED` (`openat2(2)`) reads that cache without
//! adding to it. This covers every program and every way to compute a path, and needs no tracing. It reports nothing before
//! Linux 5.12, or on a file system that keeps no such entries, such as tmpfs.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::{AtFlags, CWD, Mode, OFlags, ResolveFlags, openat2, statat};
use rustix::io::Errno;

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath;

/// Programs often test for a result before they create it, so a running job gets this long to do so.
const CREATION_TIMEOUT_MS: u64 = 5_000;
/// A concurrent mount or rename anywhere on the machine can make a cached lookup fail.
const LOOKUP_TRIES: usize = 3;
const MAX_NAMED: usize = 10;
/// A program that lacks something of such a name often downloads or computes it, with another result than the submitter's.
const INPUT_WORDS: &str = "data dataset datasets dataloader dataloaders corpus vocab split splits tokenizer processed preprocessed features pretrained db sqlite";

#[derive(Debug)]
struct Watched {
    base: Rc<OwnedFd>,
    /// Where the failed lookup is cached if the job sees `base` through an overlay.
    lower: Option<Rc<OwnedFd>>,
    /// Relative to `base`.
    path: String,
    /// Relative to the start directory, as `--include` takes it.
    name: String,
    /// The kernel may evict the entry later.
    missed_at_ms: Option<u64>,
    is_reported: bool,
    /// It is named even if the job creates it.
    is_likely_input: bool,
}

#[derive(PartialEq, Eq)]
enum Lookup {
    Found,
    Failed,
    NotCached,
}

impl Watched {
    /// Never waits for the disk.
    fn lookup(&self) -> Lookup {
        match (self.lookup_in(&self.base), &self.lower) {
            (Lookup::NotCached, Some(lower)) => self.lookup_in(lower),
            (lookup, _) => lookup,
        }
    }

    fn lookup_in(&self, base: &OwnedFd) -> Lookup {
        let open = |path: &str| {
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let resolve = ResolveFlags::CACHED | ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
            (0..LOOKUP_TRIES)
                .map(|_| openat2(base, path, flags, Mode::empty(), resolve).map(drop))
                .find(|result| *result != Err(Errno::AGAIN))
        };
        // The failed lookup of a directory does not show which of its files was wanted.
        let parent = self.path.rsplit_once('/');
        if parent.is_some_and(|(parent, _)| open(parent) != Some(Ok(()))) {
            return Lookup::NotCached;
        }
        match open(&self.path) {
            Some(Ok(())) => Lookup::Found,
            Some(Err(Errno::NOENT)) => Lookup::Failed,
            Some(Err(_)) | None => Lookup::NotCached,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct MissingInputs {
    /// The omitted paths that the job has not created.
    absent: Vec<Watched>,
    /// The names of those that it has, and whether each is likely an input.
    created: BTreeMap<String, bool>,
    /// The way from the start directory to the checkout's parent, such as `../`.
    parent: String,
}

impl MissingInputs {
    /// Call it before the job starts.
    pub(super) fn watch(
        directory: &AttemptDirectory,
        order: &OrderV1,
        plan: &WorkspacePlan,
    ) -> io::Result<Self> {
        if plan.additions.omitted_paths.is_empty() {
            return Ok(Self::default());
        }
        let open = |path: PathBuf| beneath::open_directory(CWD, path).map(Rc::new);
        // The job sees its temporary directory above its working tree.
        let (work, above) = (open(directory.work())?, open(directory.temporary())?);
        let lower = Rc::new(super::overlay::lookup_layer(&directory.temporary())?.into());
        let is_absent = |path: &&String| {
            plan.input_at(path)
                .is_none_or(|(input, inside)| !input.join(inside).exists())
        };
        let all = plan
            .additions
            .omitted_paths
            .iter()
            .filter(is_absent)
            .map(|path| {
                let beside = path.strip_prefix("../");
                Watched {
                    base: Rc::clone(if beside.is_some() { &above } else { &work }),
                    lower: beside.map(|_| Rc::clone(&lower)),
                    path: beside.unwrap_or(path).to_owned(),
                    name: from_start(&order.working_directory, path),
                    missed_at_ms: None,
                    is_reported: false,
                    is_likely_input: is_likely_input(path, &plan.additions.omitted_paths),
                }
            });

        // The node itself looks for declared results, and has looked for whatever is cached by now.
        let is_declared = |name: &str| {
            let mut results = order.outputs.paths.iter().chain([&plan.checkpoint]);
            results.any(|result| {
                !result.is_empty()
                    && (Path::new(result).starts_with(name) || Path::new(name).starts_with(result))
            })
        };
        let all = all.filter(|one| !is_declared(&one.name) && one.lookup() == Lookup::NotCached);
        Ok(Self {
            absent: all.collect(),
            created: BTreeMap::new(),
            parent: from_start(&order.working_directory, "../"),
        })
    }

    /// A warning about the paths that have now been missing for a while.
    pub(super) fn poll(&mut self, now_ms: u64) -> Option<String> {
        self.update(now_ms);
        self.report(now_ms.checked_sub(CREATION_TIMEOUT_MS)?)
    }

    /// A warning about the remaining ones, after the job's end. It may wait for the disk.
    pub(super) fn finish(&mut self) -> Option<String> {
        self.update(0);
        // The job may have looked for these before it created their directory.
        for one in self
            .absent
            .iter()
            .filter(|one| one.missed_at_ms.is_none() && has_input_word(&one.path))
        {
            let parent = one.name.rsplit_once('/').map(|(parent, _)| parent);
            if let Some(is_named) = parent.and_then(|parent| self.created.get_mut(parent)) {
                *is_named |= statat(&*one.base, &one.path, AtFlags::SYMLINK_NOFOLLOW).is_err();
            }
        }
        self.absent.retain(|one| {
            one.missed_at_ms.is_some()
                && statat(&*one.base, &one.path, AtFlags::SYMLINK_NOFOLLOW).is_err()
        });
        self.report(u64::MAX)
    }

    /// A warning about the likely inputs that the job has created.
    pub(super) fn replacements(&self) -> Option<String> {
        describe(
            &self.parent,
            "created its own",
            &Vec::from_iter(
                self.created
                    .iter()
                    .filter_map(|(name, is_input)| is_input.then_some(name.as_str())),
            ),
        )
    }

    /// Describes all that were reported and are still missing.
    pub(super) fn summary(&self) -> Option<String> {
        let reported = self.absent.iter().filter(|one| one.is_reported);
        describe(
            &self.parent,
            "looked for",
            &Vec::from_iter(reported.map(|one| one.name.as_str())),
        )
    }

    fn update(&mut self, now_ms: u64) {
        self.absent.retain_mut(|one| {
            let lookup = one.lookup();
            if lookup == Lookup::Failed {
                one.missed_at_ms.get_or_insert(now_ms);
            }
            if lookup == Lookup::Found && !one.is_reported {
                self.created.insert(one.name.clone(), one.is_likely_input);
            }
            lookup != Lookup::Found
        });
    }

    fn report(&mut self, missed_by_ms: u64) -> Option<String> {
        let mut names = Vec::new();
        for one in &mut self.absent {
            if !one.is_reported && one.missed_at_ms.is_some_and(|at| at <= missed_by_ms) {
                one.is_reported = true;
                names.push(one.name.as_str());
            }
        }
        describe(&self.parent, "looked for", &names)
    }
}

/// What is inside another omitted directory is named with that, or is a result.
fn is_likely_input(path: &str, omitted: &[String]) -> bool {
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    has_input_word(path) && !omitted.iter().any(|other| other == parent)
}

fn has_input_word(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let mut words = name.split(|letter: char| !letter.is_ascii_alphabetic());
    words.any(|word| {
        INPUT_WORDS
            .split(' ')
            .any(|known| word.eq_ignore_ascii_case(known))
    })
}

/// The way from `start` to `path`, which are both relative to the root.
fn from_start(start: &str, path: &str) -> String {
    let start = Vec::from_iter(start.split_terminator('/'));
    let pairs = start.iter().zip(path.split('/'));
    let common = pairs.take_while(|(one, other)| *one == other).count();
    let up = start[common..].iter().map(|_| "..");
    Vec::from_iter(up.chain(path.split('/').skip(common))).join("/")
}

fn describe(parent: &str, action: &str, names: &[&str]) -> Option<String> {
    names.first()?;
    let option = |name: &&str| format!("--include {}", shlex::try_quote(name).unwrap_or_default());
    let named = &names[..names.len().min(MAX_NAMED)];
    let more = match names.len() - named.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    // `--include` takes only directories from beside the checkout.
    let (files, others): (Vec<&str>, Vec<_>) = named
        .iter()
        .partition(|name| name.starts_with(parent) && formats::settings::is_settings(name));
    let options = Vec::from_iter(others.iter().map(option)).join(" ");
    let remedies = [
        (!others.is_empty()).then(|| format!("add `{options}` to `muster run`")),
        (!files.is_empty()).then(|| format!("move {} into the checkout", files.join(", "))),
    ];
    Some(format!(
        "the job {action} {}{more}, which you have but did not submit; if it is an input, {}",
        named.join(", "),
        Vec::from_iter(remedies.into_iter().flatten()).join(" and ")
    ))
}
