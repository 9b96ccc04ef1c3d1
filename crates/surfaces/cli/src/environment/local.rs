//! Requirements that are paths: `-e .`, `./ops[gpu]`, `wheels/x.whl` or `name @ file:///…`.

use std::path::Path;

use super::requirements::{joined, option_value};
use crate::error::Error;

const ARCHIVES: [&str; 3] = [".whl", ".tar.gz", ".zip"];
/// In the paths that `pip freeze` reports for packages that conda installed.
const CONDA_BUILD_MARKS: [&str; 5] = ["conda", "croot", "feedstock", "/tmp/build/", "/ci"];
/// In the `setup.py` or `pyproject.toml` of a package with extension modules.
const COMPILER_MARKS: &str = "ext_modules ext-modules cffi_modules rust_extensions setuptools-rust setuptools_rust \
    maturin scikit_build skbuild mesonpy cmake cython build.hooks.custom poetry.build]";

/// One such requirement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Local {
    pub(super) path: String,
    pub(super) is_editable: bool,
    /// The name before `@`, with its extras.
    name: String,
    /// Extras and markers after the path.
    suffix: String,
}

impl Local {
    pub(super) fn editable(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            is_editable: true,
            ..Self::default()
        }
    }

    /// `None` for any other line.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let editable = option_value(line, "-e").or_else(|| option_value(line, "--editable"));
        let text = editable
            .as_deref()
            .unwrap_or(line)
            .replace(['"', '\''], "\"");
        let text = text.split(" --").next().unwrap_or_default();
        let (requirement, marker) = text.split_at(text.find(';').unwrap_or(text.len()));
        let (name, target) = requirement
            .split_once('@')
            .filter(|(name, _)| !name.contains('/'))
            .unwrap_or(("", requirement));
        let target = target.replace('"', "");
        let target = target.split('#').next().unwrap_or_default().trim();
        let (path, extras) = target.split_at(target.find('[').unwrap_or(target.len()));
        let is_path = path.starts_with('.')
            || path.contains('/')
            || ARCHIVES.iter().any(|extension| path.ends_with(extension));
        let path = match path.strip_prefix("file:") {
            Some(path) => path.trim_start_matches("//").replace("%20", " "),
            None if !path.contains([':', '$'])
                && !path.starts_with('-')
                && (is_path || editable.is_some()) =>
            {
                path.to_owned()
            }
            None => return None,
        };
        let named_extras = name.find('[').map_or("", |at| name[at..].trim());
        Some(Self {
            path,
            is_editable: editable.is_some(),
            name: name.trim().to_owned(),
            suffix: format!("{named_extras}{extras} {marker}")
                .trim_end()
                .to_owned(),
        })
    }

    /// Makes the path relative to the root. pip resolves it from where it is run, which is unknown, so the first of
    /// `directories` that has such a package is taken. `None` for an absolute path outside the code.
    pub(super) fn resolved(
        &self,
        root: &Path,
        directories: &[&str],
    ) -> Result<Option<Self>, Error> {
        let path = if self.path.starts_with('/') {
            let inside = Path::new(&self.path)
                .strip_prefix(root)
                .ok()
                .and_then(Path::to_str);
            inside.map(str::to_owned)
        } else {
            let is_package = |path: &String| {
                let path = root.join(path);
                path.is_file()
                    || ["pyproject.toml", "setup.py"]
                        .iter()
                        .any(|name| path.join(name).is_file())
            };
            let mut candidates = directories
                .iter()
                .flat_map(|directory| joined(directory, &self.path));
            let first = || joined(directories.first().unwrap_or(&""), &self.path);
            Some(candidates.find(is_package).map_or_else(first, Ok)?)
        };
        Ok(path.map(|path| Self {
            path,
            ..self.clone()
        }))
    }

    /// Whether its build may produce code that its directory lacks.
    pub(super) fn is_compiled(&self, root: &Path) -> bool {
        let directory = root.join(&self.path);
        let files = ["setup.py", "pyproject.toml"].map(|name| directory.join(name));
        let texts = files.iter().flat_map(|file| formats::text::read(file)); // One of them is often absent.
        let text = texts.collect::<String>().to_lowercase();
        directory.is_file() || COMPILER_MARKS.split(' ').any(|mark| text.contains(mark))
    }

    /// The package's name, if the path is only where conda once built it.
    pub(super) fn built_by_conda(&self) -> Option<&str> {
        let is_conda = self.path.ends_with("/work")
            || CONDA_BUILD_MARKS
                .iter()
                .any(|mark| self.path.contains(mark));
        (is_conda && !self.name.is_empty() && !Path::new(&self.path).exists()).then_some(&self.name)
    }

    /// The line for an installer that runs in the root.
    pub(super) fn line(&self) -> String {
        let Self { path, suffix, .. } = self;
        match self.is_editable {
            // pip and uv agree on no way to quote a path, but both take a URL.
            true if path.contains(' ') => {
                let path = path.replace('%', "%25").replace(' ', "%20");
                format!("-e file:./{path}{suffix}\n")
            }
            true => format!("-e ./{path}{suffix}\n"),
            false => format!("./{path}{suffix}\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_told_from_names_and_urls() {
        let root = Path::new("/code");
        let line = |text| {
            Some(
                Local::parse(text)?
                    .resolved(root, &["sub"])
                    .unwrap()?
                    .line(),
            )
        };
        for (text, expected) in [
            ("-e .", "-e ./sub\n"),
            ("--editable='../a b[gpu]'", "-e file:./a%20b[gpu]\n"),
            ("extern/knn", "./sub/extern/knn\n"),
            (
                "x-1-py3-none-any.whl ; os_name == 'posix'",
                "./sub/x-1-py3-none-any.whl ; os_name == \"posix\"\n",
            ),
            ("lab[a] @ file:///code/lab#sha256=1", "./lab[a]\n"),
        ] {
            assert_eq!(line(text).as_deref(), Some(expected));
        }
        for text in [
            "six==1",
            "-e git+https://h/x@v#egg=x",
            "x @ https://h/x.whl",
            "-f ./wheels",
            "/srv/x.whl",
        ] {
            assert_eq!(line(text), None, "{text}");
        }
    }
}
