//! The packages that an experiment runs in, described so that any machine can put them together again.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::sandbox::conda_label;
use crate::{TreePathError, validate_tree_path};

/// The packages that an experiment runs in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Environment {
    /// What the machine has.
    #[default]
    Host,
    /// A described set, which the node builds before the command runs.
    Locked(EnvironmentRef),
}

/// Names the description of an environment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentRef {
    /// Hash of the encoded [`EnvironmentSpec`], a blob.
    pub spec: crate::BlobHash,
    /// What it was made from, in a line for people.
    pub summary: String,
    /// The versions that an earlier run of it had, which are installed again: see [`crate::AttemptFacts::packages`].
    pub pins: Option<crate::BlobHash>,
    /// The Python that these versions were installed for, `3.11`; empty: as the description says.
    pub python: String,
}

impl EnvironmentRef {
    /// Longest summary: a line on a screen, and little in the log.
    pub const MAX_SUMMARY_BYTES: usize = 256;
}

/// What an environment is made from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnvironmentKind {
    /// `uv.lock` with its `pyproject.toml`.
    UvLock,
    /// Requirements files.
    Requirements,
    /// The packages of a `poetry.lock`, as requirements.
    PoetryLock,
    /// The packages of a `Pipfile.lock`, as requirements.
    PipfileLock,
    /// The dependencies of a `pyproject.toml` without a lock.
    Project,
    /// The packages of the submitter's own interpreter, as requirements.
    Live,
    /// An `environment.yml`, which takes a program of conda on the node.
    Conda,
}

/// A file that the build reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentFile {
    /// Where it lies for the build, a relative path as in a source tree.
    pub path: String,
    /// What is in it.
    pub content: Bytes,
}

/// The description: its encoded bytes are a blob, whose hash names it. The files are in it, so that it is whole by
/// itself: there are few, and what a lock says is what the environment is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnvironmentSpec {
    /// First layout.
    V1(EnvironmentSpecV1),
}

/// First layout of [`EnvironmentSpec`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentSpecV1 {
    /// What it is made from.
    pub kind: EnvironmentKind,
    /// Which Python it needs, see [`python_fits`]; empty: any.
    pub python: String,
    /// The files, sorted by path.
    pub files: Vec<EnvironmentFile>,
    /// Which of them list what is installed: requirements files, or a `pyproject.toml` whose dependencies count.
    pub requirements: Vec<String>,
    /// Directories among the files that are installed as packages, without their dependencies.
    pub packages: Vec<String>,
    /// Directories of the source tree from which the command imports; empty text: its root.
    pub import_paths: Vec<String>,
    /// The project's optional dependencies that uv is asked for.
    pub extras: Vec<String>,
    /// The same, its groups.
    pub groups: Vec<String>,
}

impl EnvironmentSpec {
    /// Largest encoded description: a lock of a thousand packages has 2 MiB, local packages come on top.
    pub const MAX_BYTES: u64 = 16 << 20;

    /// Directory of generated `.dist-info` metadata. Only descriptions stored by release 0.1 have it.
    pub const OWN: &str = "muster-own";

    /// Requirements that are paths in the source tree, relative to its root. If this file exists, the build runs in a copy of
    /// the tree, and every local package that the installer finds is installed again for each attempt.
    pub const LOCAL: &str = "muster-local.txt";

    /// Editable projects of the source tree whose dependencies are listed elsewhere. They are installed for each attempt; if
    /// that fails, the job imports them from `import_paths`, or fails if there are none.
    pub const EDITABLE: &str = "muster-editable.txt";

    /// A `uv.toml` with the project's settings for building packages and, without a lock, for choosing them.
    pub const UV_SETTINGS: &str = "muster-uv.toml";

    /// Default groups of a uv project that are left out, one per line.
    pub const UV_EXCLUDED_GROUPS: &str = "muster-uv-excluded-groups";

    /// If this file exists, the job's `uv run` commands use the environment only where it has the packages that they select.
    pub const UV_CHECK: &str = "muster-uv-check";

    /// The inline metadata (PEP 723) of the script whose dependencies the environment has.
    pub const UV_SCRIPT: &str = "muster-uv-script";

    /// An encoded [`EnvironmentSpec`] to build instead, if this one cannot be built.
    pub const FALLBACK: &str = "muster-fallback";
    /// Starts the evidence of an attempt that ran in a fallback.
    pub const FALLBACK_EVIDENCE: &str = "the packages were not installed as submitted; instead: ";

    /// A path from the root of the source tree, which the job gets as a link to the environment.
    pub const LINK: &str = "muster-link";

    /// In the directory of a package: the submitter has installed it as editable, and so does the node.
    pub const IN_PLACE: &str = "muster-in-place";

    /// File with versions that packages must have, as pip reads constraints.
    pub const PINS: &str = "muster-pins.txt";

    /// The same with the Python that an earlier run had, `3.11`: packages differ with it. Conda brings its own.
    #[must_use]
    pub fn with_python(self, minor: &str) -> Self {
        let Self::V1(mut spec) = self;
        if spec.kind != EnvironmentKind::Conda {
            spec.python = narrowed_python(&spec.python, minor);
        }
        Self::V1(spec)
    }

    /// The labels that a node must carry to build it.
    #[must_use]
    pub fn labels(&self) -> Vec<(String, String)> {
        let Self::V1(spec) = self;
        match spec.kind {
            EnvironmentKind::Conda => vec![conda_label()],
            _ => Vec::new(),
        }
    }

    /// The same with these versions, lines of `name==version`, or of conda's `name==version=build`. What a lock names stays as it is.
    #[must_use]
    pub fn with_pins(self, pins: Bytes) -> Self {
        let Self::V1(mut spec) = self;
        if spec.kind == EnvironmentKind::UvLock {
            return Self::V1(spec);
        }
        spec.files.retain(|file| file.path != Self::PINS);
        spec.files.push(EnvironmentFile {
            path: Self::PINS.to_owned(),
            content: pins,
        });
        spec.files.sort_by(|a, b| a.path.cmp(&b.path));
        Self::V1(spec)
    }

    /// Checks that nothing in it leaves the directory in which it is laid out.
    ///
    /// # Errors
    /// A path is absolute, or goes up.
    pub fn validate(&self) -> Result<(), TreePathError> {
        let Self::V1(spec) = self;
        let paths = spec.files.iter().map(|file| &file.path);
        let inside = spec.import_paths.iter().filter(|path| !path.is_empty());
        for path in paths
            .chain(&spec.requirements)
            .chain(&spec.packages)
            .chain(inside)
        {
            validate_tree_path(path)?;
        }
        Ok(())
    }
}

/// Whether Python `version`, such as `3.11.7`, is what `wanted` says: nothing, a version or its start (`3.11`), or clauses
/// of PEP 440 (`>=3.10,<3.13`). None if `wanted` cannot be read.
#[must_use]
pub fn python_fits(wanted: &str, version: &str) -> Option<bool> {
    let has = numbers(version)?;
    let mut fits = true;
    for clause in wanted.split(',').map(str::trim) {
        if clause.is_empty() {
            continue;
        }
        let digits = clause
            .find(|c: char| c.is_ascii_digit())
            .unwrap_or(clause.len());
        let (operator, rest) = clause.split_at(digits);
        let rest = rest.trim();
        let (number, any_rest) = match rest.strip_suffix(".*") {
            Some(start) => (numbers(start)?, true),
            None => (numbers(rest)?, false),
        };
        let same = starts_with(&has, &number);
        let ordered = padded(&has).cmp(&padded(&number));
        fits &= match operator.trim() {
            "" => same,
            "==" if any_rest => same,
            "==" | "===" => ordered.is_eq(),
            "!=" if any_rest => !same,
            "!=" => ordered.is_ne(),
            ">=" => ordered.is_ge(),
            "<=" => ordered.is_le(),
            ">" => ordered.is_gt(),
            "<" => ordered.is_lt(),
            "~=" => ordered.is_ge() && starts_with(&has, number.split_last()?.1),
            _ => return None,
        };
    }
    Some(fits)
}

/// Highest third number of a Python that is looked at: none went beyond 3.9.25 so far.
const LAST_PATCH: u32 = 40;

/// `wanted` for one minor version alone, `3.11`; as it is where that does not fit.
#[must_use]
pub fn narrowed_python(wanted: &str, minor: &str) -> String {
    let fits = |patch: &u32| python_fits(wanted, &format!("{minor}.{patch}")) == Some(true);
    let patches = || 0..=LAST_PATCH;
    let is_version = wanted.starts_with(|first: char| first.is_ascii_digit());
    if patches().all(|patch| fits(&patch)) {
        minor.to_owned()
    } else if is_version || !patches().any(|patch| fits(&patch)) {
        wanted.to_owned()
    } else {
        format!("{wanted},=={minor}.*")
    }
}

fn numbers(version: &str) -> Option<Vec<u32>> {
    version.split('.').map(|part| part.parse().ok()).collect() // not a number: none, as documented
}

fn starts_with(version: &[u32], start: &[u32]) -> bool {
    version.starts_with(start)
}

/// Versions compare as if they had the same length.
fn padded(version: &[u32]) -> [u32; 4] {
    let mut padded = [0; 4];
    for (place, number) in padded.iter_mut().zip(version) {
        *place = *number;
    }
    padded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn python_versions_are_compared_as_people_write_them() {
        for (wanted, fits) in [
            ("", true),
            ("3.11", true),
            ("3.11.7", true),
            ("3.1", false),
            ("3.12", false),
            (">=3.10", true),
            (">=3.10,<3.13", true),
            (">=3.12", false),
            ("<3.11", false),
            ("==3.11.*", true),
            ("!=3.11.*", false),
            ("~=3.10", true),
            ("~=3.10.2", false),
            (">3.11", true),
        ] {
            assert_eq!(python_fits(wanted, "3.11.7"), Some(fits), "{wanted}");
        }
        for unreadable in ["pypy@3.9", ">=three", "~=", "^3.9"] {
            assert_eq!(python_fits(unreadable, "3.11.7"), None, "{unreadable}");
        }
    }

    #[test]
    fn a_wish_is_narrowed_to_one_minor_version_that_fits() {
        for (wanted, narrowed) in [
            ("", "3.11"),
            (">=3.10,<3.13", "3.11"),
            ("3", "3.11"),
            ("3.11.7", "3.11.7"),
            (">=3.11.4", ">=3.11.4,==3.11.*"),
            (">=3.12", ">=3.12"),
            ("3.10", "3.10"),
        ] {
            assert_eq!(narrowed_python(wanted, "3.11"), narrowed, "{wanted}");
            assert_eq!(narrowed_python(wanted, ""), wanted);
        }
        assert_eq!(python_fits(">=3.11.4,==3.11.*", "3.11.7"), Some(true));
        assert_eq!(python_fits(">=3.11.4,==3.11.*", "3.12.0"), Some(false));
    }

    #[test]
    fn another_run_of_a_lock_has_the_same_python() {
        for (kind, python) in [
            (EnvironmentKind::UvLock, "3.11"),
            (EnvironmentKind::Requirements, "3.11"),
            (EnvironmentKind::Conda, ">=3.10"),
        ] {
            let spec = EnvironmentSpec::V1(EnvironmentSpecV1 {
                kind,
                python: ">=3.10".to_owned(),
                files: Vec::new(),
                requirements: Vec::new(),
                packages: Vec::new(),
                import_paths: Vec::new(),
                extras: Vec::new(),
                groups: Vec::new(),
            });
            let EnvironmentSpec::V1(again) = spec.with_python("3.11");
            assert_eq!(again.python, python, "{kind:?}");
        }
    }

    #[test]
    fn a_description_that_leaves_its_directory_is_refused() {
        let spec = |path: &str, import: &str| {
            EnvironmentSpec::V1(EnvironmentSpecV1 {
                kind: EnvironmentKind::Requirements,
                python: String::new(),
                files: vec![EnvironmentFile {
                    path: path.to_owned(),
                    content: Bytes::new(),
                }],
                requirements: Vec::new(),
                packages: Vec::new(),
                import_paths: vec![import.to_owned()],
                extras: Vec::new(),
                groups: Vec::new(),
            })
        };
        assert!(spec("requirements.txt", "").validate().is_ok());
        assert!(spec("../requirements.txt", "").validate().is_err());
        assert!(spec("requirements.txt", "/etc").validate().is_err());
    }
}
