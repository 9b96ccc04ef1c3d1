//! Which packages go with an experiment: a lock or requirements file beside its code, or those of the active Python.

mod active;
mod conda;
mod declared;
mod describe;
mod detect;
mod extras;
mod imports;
mod live;
mod local;
mod locks;
mod markers;
mod poetry;
mod requirements;
mod script;
mod shell;
mod uv_run;
mod uv_settings;
mod uv_venv;
mod workspace;

use std::path::PathBuf;

use bytes::Bytes;
use types::{
    BlobHash, EnvironmentFile, EnvironmentKind, EnvironmentRef, EnvironmentSpec, EnvironmentSpecV1,
    codec,
};

use crate::capture::{Blob, Content};
use crate::error::Error;

pub(crate) use active::{
    Active, activation_warning, inactive_warning, managed_python, outside_warning, own_python,
    second_python_warning, uncertain_warning,
};
pub(crate) use describe::python_for;
pub(crate) use imports::{Code, starts_programs, starts_shell};
pub(crate) use live::active_python;
pub(crate) use shell::Make;

/// What `--env-mode` says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Mode {
    /// What the project's files declare, with the versions and further packages of the active environment
    #[default]
    Auto,
    /// The machine's own
    None,
    /// A lock or requirements file; without one the submission is refused
    Lock,
    /// What the active Python has, with exact versions
    Live,
}

/// What to look for and where.
#[derive(Clone, Debug)]
pub(crate) struct EnvironmentOptions {
    pub(crate) mode: Mode,
    /// The file that is meant.
    pub(crate) file: Option<PathBuf>,
    /// Extras and groups of the project that are wanted.
    pub(crate) extras: Vec<String>,
    /// Root of the code; none: no code goes along.
    pub(crate) root: Option<PathBuf>,
    /// Where the command starts, from the root.
    pub(crate) working_directory: String,
    /// What may import something.
    pub(crate) code: Code,
    /// Names of the variables that the job is given.
    pub(crate) job_variables: Vec<String>,
    /// Says which Python the code runs with here: [`active_python`].
    pub(crate) active_python: fn() -> Option<String>,
}

/// The packages that were found.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    /// What they are made from; none: the machine's own are used.
    pub(crate) spec: Option<EnvironmentSpecV1>,
    /// In a line: what was found, or why nothing is used.
    pub(crate) summary: String,
    /// What the user should know.
    pub(crate) warnings: Vec<String>,
    /// The packages that the user has installed from directories.
    pub(crate) libraries: Vec<Library>,
}

/// A package whose source is submitted.
#[derive(Clone, Debug)]
pub(crate) struct Library {
    pub(crate) directory: PathBuf,
    /// Its submitted files, if it is outside the checkout.
    pub(crate) packed: std::collections::BTreeSet<PathBuf>,
    /// Those of them that git does not track, relative to its directory.
    pub(crate) untracked: Vec<String>,
}

/// The packages as they are submitted.
#[derive(Debug)]
pub(crate) struct CapturedEnvironment {
    /// Their description, which the cluster must hold.
    pub(crate) blob: Blob,
    /// In a line, at most as long as the cluster takes.
    pub(crate) summary: String,
    pub(crate) libraries: Vec<Library>,
}

impl Found {
    fn machine(summary: impl Into<String>) -> Self {
        Self {
            spec: None,
            summary: summary.into(),
            warnings: Vec::new(),
            libraries: Vec::new(),
        }
    }

    /// Has the node build `other` if it cannot build these packages, nor their earlier fallbacks.
    fn or_else(mut self, other: Self) -> Self {
        fn append(spec: &mut EnvironmentSpecV1, last: EnvironmentSpecV1) {
            let known = spec
                .files
                .extract_if(.., |file| file.path == EnvironmentSpec::FALLBACK)
                .next();
            let next =
                match known.map(|file| codec::decode(&file.content, codec::MAX_MESSAGE_BYTES)) {
                    Some(Ok(EnvironmentSpec::V1(mut next))) => {
                        append(&mut next, last);
                        next
                    }
                    Some(Err(_)) | None => last,
                };
            let content = Bytes::from(codec::encode(&EnvironmentSpec::V1(next)));
            let own: usize = spec
                .files
                .iter()
                .map(|file| file.content.len() + file.path.len())
                .sum();
            if ((own + content.len()) as u64) < EnvironmentSpec::MAX_BYTES / 10 * 9 {
                spec.files.push(EnvironmentFile {
                    path: EnvironmentSpec::FALLBACK.to_owned(),
                    content,
                });
            }
        }
        if let (Some(spec), Some(other)) = (&mut self.spec, other.spec) {
            append(spec, other);
        }
        if self.libraries.is_empty() {
            self.libraries = other.libraries;
        }
        self
    }

    /// The active environment, if it is the fallback of a conda file.
    pub(crate) fn without_conda(&self) -> Option<Self> {
        let is_of_conda = |spec: &EnvironmentSpecV1| spec.kind == EnvironmentKind::Conda;
        let fallback = |spec: &EnvironmentSpecV1| {
            let file = (spec.files.iter()).find(|file| file.path == EnvironmentSpec::FALLBACK)?;
            let EnvironmentSpec::V1(next) =
                codec::decode(&file.content, codec::MAX_MESSAGE_BYTES).ok()?; // `or_else` encoded it.
            Some(next)
        };
        let first = self.spec.clone().filter(is_of_conda);
        let own = std::iter::successors(first, fallback).find(|spec| !is_of_conda(spec))?;
        let name = self.summary.split([',', ';']).next()?;
        Some(Self {
            summary: format!(
                "those of your environment, Python {}, because no node has conda for {name}",
                own.python
            ),
            spec: Some(own),
            warnings: self.warnings.clone(),
            libraries: self.libraries.clone(),
        })
    }

    /// Gives the job the environment at this path from the root of the code too.
    pub(crate) fn link_at(&mut self, path: &str) {
        if let Some(spec) = &mut self.spec {
            let content = Bytes::from(path.to_owned());
            spec.files.push(EnvironmentFile {
                path: EnvironmentSpec::LINK.to_owned(),
                content,
            });
        }
    }

    /// Rejects a local requirement that is not part of the submitted code.
    ///
    /// # Errors
    /// It is missing or ignored.
    pub(crate) fn check_local_paths(
        &self,
        is_submitted: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let files = self.spec.iter().flat_map(|spec| &spec.files);
        // The job may not need every editable package of the active Python.
        let is_live = self
            .spec
            .as_ref()
            .is_some_and(|spec| spec.kind == EnvironmentKind::Live);
        let is_required = |path: &str| {
            path == EnvironmentSpec::LOCAL || (path == EnvironmentSpec::EDITABLE && !is_live)
        };
        for file in files.filter(|file| is_required(&file.path)) {
            let text = String::from_utf8_lossy(&file.content);
            let mut paths = text
                .lines()
                .filter_map(local::Local::parse)
                .map(|local| local.path);
            if let Some(path) = paths.find(|path| !is_submitted(path.trim_start_matches("./"))) {
                return Err(problem(
                    format!("the requirements name {path}, which is missing or ignored"),
                    format!(
                        "commit it, or add `!{}` to .musterignore",
                        path.trim_start_matches("./")
                    ),
                ));
            }
        }
        self.check_conda_links(is_submitted)
    }

    /// pip, which installs for conda, would take a package from its index if a `--find-links` directory were missing.
    fn check_conda_links(&self, is_submitted: impl Fn(&str) -> bool) -> Result<(), Error> {
        let spec = self
            .spec
            .iter()
            .filter(|spec| spec.kind == EnvironmentKind::Conda);
        for file in spec.flat_map(|spec| &spec.files) {
            let text = String::from_utf8_lossy(&file.content);
            let pip = conda::read(&text).pip;
            let lines = pip.iter().map(String::as_str).chain(text.lines());
            for links in lines.filter_map(requirements::relative_links) {
                let path = requirements::joined(requirements::parent(&file.path), &links)?;
                if !is_submitted(&path) {
                    return Err(problem(
                        format!(
                            "{} looks for packages in {path}, which is missing or ignored",
                            file.path
                        ),
                        format!("commit it, add `!{path}` to .musterignore, or remove that line"),
                    ));
                }
            }
        }
        Ok(())
    }

    /// Has the node check each `uv run` of the job against these packages, unless the user chose them in place of a lock.
    pub(crate) fn check_uv_commands(&mut self, is_explicit: bool) {
        let is_checked =
            |spec: &&mut EnvironmentSpecV1| !is_explicit || spec.kind == EnvironmentKind::UvLock;
        if let Some(spec) = self.spec.as_mut().filter(is_checked) {
            spec.files.push(EnvironmentFile {
                path: EnvironmentSpec::UV_CHECK.to_owned(),
                content: Bytes::new(),
            });
        }
    }

    /// As it is submitted; none: the machine's own.
    ///
    /// # Errors
    /// It is too large.
    pub(crate) fn captured(&self) -> Result<Option<CapturedEnvironment>, Error> {
        let Some(spec) = &self.spec else {
            return Ok(None);
        };
        let encoded = codec::encode(&EnvironmentSpec::V1(spec.clone()));
        if encoded.len() as u64 > EnvironmentSpec::MAX_BYTES {
            return Err(problem(
                format!(
                    "the description of the packages has {} MiB, but the limit is {} MiB",
                    encoded.len() >> 20,
                    EnvironmentSpec::MAX_BYTES >> 20
                ),
                "it includes local packages: exclude their data in .musterignore, or move them into the submitted code",
            ));
        }
        let encoded = Bytes::from(encoded);
        let mut summary = self.summary.clone();
        summary.truncate(summary.floor_char_boundary(EnvironmentRef::MAX_SUMMARY_BYTES));
        Ok(Some(CapturedEnvironment {
            blob: Blob {
                hash: BlobHash::of(&encoded),
                bytes: encoded.len() as u64,
                content: Content::Memory(encoded),
            },
            summary,
            libraries: self.libraries.clone(),
        }))
    }
}

/// Finds the packages. Blocks: it reads files and may run Python.
///
/// # Errors
/// What is asked for is not there or cannot be used.
pub(crate) fn find(options: &EnvironmentOptions) -> Result<Found, Error> {
    match (options.mode, &options.root) {
        (Mode::None, _) => Ok(Found::machine("the node's own, as requested")),
        (Mode::Live, root) => {
            let mut found = live::capture(root.as_deref(), &options.code)?;
            uv_run::warn_of_replaced_project(&mut found, options);
            Ok(found)
        }
        (Mode::Auto, None) if options.file.is_none() => {
            Ok(Found::machine("the node's own, as no code is submitted"))
        }
        (Mode::Auto | Mode::Lock, None) => Err(problem(
            "a lock or requirements file is submitted with the code, and no code is submitted",
            "leave out --no-source, or take the active Python's packages with --env-mode live",
        )),
        (Mode::Auto | Mode::Lock, Some(root)) => {
            let mut found = uv_run::find(options, root)?;
            if options.mode == Mode::Auto && options.file.is_none() && options.extras.is_empty() {
                let spec = found.spec.as_ref();
                let warning = spec.and_then(|spec| active::unchosen_warning(spec, root, options));
                found.warnings.extend(warning);
            }
            Ok(found)
        }
    }
}

fn problem(problem: impl Into<String>, hint: impl Into<String>) -> Error {
    Error::Environment {
        problem: problem.into(),
        hint: hint.into(),
    }
}

#[cfg(test)]
mod tests;
