//! Requirements files: what they include, what of them is local, and what must not be sent.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use types::{EnvironmentFile, EnvironmentSpec, validate_tree_path};

use super::detect::upwards;
use super::local::Local;
use super::problem;
use crate::error::Error;

/// Most files that one may include: a cycle ends earlier, as each is read once.
const MAX_FILES: usize = 64;
/// Largest of them.
const MAX_FILE_BYTES: u64 = 8 << 20;

/// Files as they are sent.
#[derive(Debug, Default)]
pub(super) struct Files {
    files: BTreeMap<String, String>,
    /// Packages of the code that the requirements name.
    pub(super) local: Vec<Local>,
    /// Projects of the code whose dependencies are listed elsewhere.
    pub(super) editable: Vec<Local>,
    /// Something refers to paths in the code, so the build needs a copy of it.
    pub(super) needs_code: bool,
    /// Requirements in all of them.
    pub(super) count: usize,
    /// Some line has a hash.
    pub(super) hashed: bool,
    pub(super) warnings: Vec<String>,
}

impl Files {
    /// Adds a file as it is, but for passwords.
    pub(super) fn add(&mut self, root: &Path, path: &str) -> Result<String, Error> {
        let text = read(root, path)?;
        let clean = without_credentials(&text);
        if clean != text {
            self.warnings.push(format!("{path} holds passwords of package indexes, which are not sent: the machine that builds uses its own settings for pip or uv"));
        }
        self.files.insert(path.to_owned(), clean.clone());
        Ok(clean)
    }

    /// Adds a requirements file and those that it includes.
    pub(super) fn add_requirements(&mut self, root: &Path, path: &str) -> Result<(), Error> {
        if self.files.contains_key(path) {
            return Ok(());
        }
        let text = self.add(root, path)?;
        self.add_lines(root, path, &text)
    }

    /// The same for a file with this content. Local requirements move to a file of their own.
    pub(super) fn add_lines(&mut self, root: &Path, first: &str, text: &str) -> Result<(), Error> {
        let mut waiting = vec![(first.to_owned(), text.to_owned())];
        while let Some((path, text)) = waiting.pop() {
            let directory = parent(&path);
            let directories: Vec<&str> = upwards(parent(first)).chain([directory]).collect();
            let mut kept = String::with_capacity(text.len());
            for line in logical_lines(&text) {
                let content = line.split(" #").next().unwrap_or_default().trim();
                if let Some(other) = included(content) {
                    waiting.extend(self.include(root, joined(directory, &other)?)?);
                }
                kept += &self
                    .rewrite(root, content, &directories)?
                    .unwrap_or_else(|| line.clone());
                kept.push('\n');
            }
            self.files.insert(path, kept);
        }
        Ok(())
    }

    /// The path and text of an included file; `None` if it was read before.
    fn include(&mut self, root: &Path, path: String) -> Result<Option<(String, String)>, Error> {
        if self.files.contains_key(&path) {
            return Ok(None);
        }
        if self.files.len() >= MAX_FILES {
            return Err(problem(
                format!("{path} exceeds the limit of {MAX_FILES} files"),
                "merge them into one file",
            ));
        }
        let text = self.add(root, &path)?;
        Ok(Some((path, text)))
    }

    /// The replacement of a line; `None` if the installer can read it as it is.
    fn rewrite(
        &mut self,
        root: &Path,
        line: &str,
        directories: &[&str],
    ) -> Result<Option<String>, Error> {
        self.hashed |= line.contains("--hash");
        self.needs_code |= relative_links(line).is_some();
        let local = Local::parse(line);
        if let Some(local) = local
            .as_ref()
            .map(|local| local.resolved(root, directories))
            .transpose()?
            .flatten()
        {
            self.local.push(local);
            return Ok(Some(format!("# in the code: {line}")));
        }
        self.count += usize::from(
            line.starts_with(|c: char| c.is_ascii_alphanumeric()) || line.starts_with("-e "),
        );
        let Some(local) = local else { return Ok(None) };
        let name = local.built_by_conda().map(str::to_owned);
        let lead =
            "packages that point to a conda build directory are installed without a version:";
        let earlier = self
            .warnings
            .iter_mut()
            .find(|known| known.starts_with(lead));
        match (&name, earlier) {
            (Some(name), Some(earlier)) => *earlier += &format!(", {name}"),
            (Some(name), None) => self.warnings.push(format!("{lead} {name}")),
            (None, _) => self.warnings.push(format!(
                "`{line}` is outside the code; the build fails on a node that lacks this path"
            )),
        }
        Ok(name)
    }

    /// Adds a file that is not in the code.
    pub(super) fn add_made(&mut self, path: &str, content: String) {
        self.files.insert(path.to_owned(), content);
    }

    /// Sorted by path.
    pub(super) fn finish(mut self) -> Vec<EnvironmentFile> {
        if self.hashed {
            // Installers refuse a directory in hash-checking mode, where all dependencies are listed anyway.
            self.editable.append(&mut self.local);
        }
        let lines = |all: &[Local]| all.iter().map(Local::line).collect();
        if self.needs_code || !self.local.is_empty() {
            self.add_made(EnvironmentSpec::LOCAL, lines(&self.local));
        }
        if !self.editable.is_empty() {
            self.add_made(EnvironmentSpec::EDITABLE, lines(&self.editable));
        }
        let file = |(path, content)| EnvironmentFile {
            path,
            content: Bytes::from(String::into_bytes(content)),
        };
        self.files.into_iter().map(file).collect()
    }
}

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// Joins lines that end in a backslash, as pip does. uv does not within a requirement.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for line in text.lines() {
        let continued = line
            .strip_suffix('\\')
            .filter(|_| !line.trim_start().starts_with('#'));
        lines
            .last_mut()
            .expect("it is never empty")
            .push_str(continued.unwrap_or(line));
        if continued.is_none() {
            lines.push(String::new());
        }
    }
    lines.pop_if(|last| last.is_empty());
    lines
}

/// The file that a line includes.
pub(super) fn included(line: &str) -> Option<String> {
    path_option(line, &["-r", "--requirement", "-c", "--constraint"])
}

/// The file of constraints that a line includes.
pub(super) fn constraints(line: &str) -> Option<String> {
    path_option(line, &["-c", "--constraint"])
}

/// The directory of packages that a line names, if its path is relative.
pub(super) fn relative_links(line: &str) -> Option<String> {
    let path = path_option(line, &["-f", "--find-links"]);
    path.filter(|path| !path.starts_with('/') && !path.contains("://"))
}

fn path_option(line: &str, options: &[&str]) -> Option<String> {
    let value = options
        .iter()
        .find_map(|option| option_value(line, option))?;
    Some(value.trim_matches(['"', '\'']).to_owned())
}

pub(super) fn option_value(line: &str, option: &str) -> Option<String> {
    let rest = line.strip_prefix(option)?;
    let separated = rest.starts_with([' ', '\t', '=']) || (option.len() == 2 && !rest.is_empty());
    let value = rest.trim_start_matches(['=', ' ', '\t']).trim();
    (separated && !value.is_empty()).then(|| value.to_owned())
}

/// `path` as seen from the root, where `directory` is; empty: the root itself.
pub(super) fn joined(directory: &str, path: &str) -> Result<String, Error> {
    let outside = || {
        problem(
            format!("{path} is not part of the submitted code"),
            "put it into the code, or install it here and take the active Python's packages with --env-mode live",
        )
    };
    if path.starts_with('/') || path.contains("://") {
        return Err(outside());
    }
    let mut parts: Vec<&str> = directory
        .split('/')
        .filter(|part| !part.is_empty())
        .collect();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop().ok_or_else(outside)?;
            }
            part => parts.push(part),
        }
    }
    let joined = parts.join("/");
    if !joined.is_empty() {
        validate_tree_path(&joined).map_err(|_bad| outside())?;
    }
    Ok(joined)
}

/// A file of the code as text.
pub(super) fn read(root: &Path, path: &str) -> Result<String, Error> {
    let file = root.join(path);
    let failed = |source| Error::Source {
        step: "read",
        path: file.clone(),
        source,
    };
    if file.metadata().map_err(failed)?.len() > MAX_FILE_BYTES {
        return Err(problem(
            format!("{path} has over {} MiB", MAX_FILE_BYTES >> 20),
            "is it a list of packages?",
        ));
    }
    formats::text::read(&file).map_err(failed)
}

/// The text without what stands before `@` in addresses of http and https, unless that only names a variable, which
/// `run --secret` gives to the build.
pub(super) fn without_credentials(text: &str) -> String {
    let mut clean = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("://") {
        let (before, after) = rest.split_at(at + 3);
        clean.push_str(before);
        let end = after
            .find(|c: char| c.is_whitespace() || matches!(c, '/' | '"' | '\'' | ',' | '#' | '?'))
            .unwrap_or(after.len());
        let (authority, tail) = after.split_at(end);
        let is_http = before.ends_with("http://") || before.ends_with("https://");
        let host = match authority.rsplit_once('@') {
            Some((login, host)) if is_http && !names_variable(login) => host,
            _ => authority,
        };
        clean.push_str(host);
        rest = tail;
    }
    clean.push_str(rest);
    clean
}

/// Whether the secret part of a login is `${NAME}` and nothing else: the password, or what stands there alone.
fn names_variable(login: &str) -> bool {
    let secret = login
        .split_once(':')
        .map_or(login, |(_, password)| password);
    let name = secret
        .strip_prefix("${")
        .and_then(|rest| rest.strip_suffix('}'));
    name.is_some_and(|name| types::check_secret_name(name).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_of_indexes_are_not_sent_and_the_rest_stays() {
        for (text, clean) in [
            (
                "-i https://ann:secret@host/simple\nx==1\n",
                "-i https://host/simple\nx==1\n",
            ),
            (
                "url = \"https://${TOKEN}@host:8080/s\"",
                "url = \"https://${TOKEN}@host:8080/s\"",
            ),
            (
                "-i https://ann:${TOKEN}@host/ https://ann:x${TOKEN}@host/",
                "-i https://ann:${TOKEN}@host/ https://host/",
            ),
            (
                "x @ git+ssh://git@host/x.git@v1",
                "x @ git+ssh://git@host/x.git@v1",
            ),
            (
                "x @ git+https://host/x.git@v1",
                "x @ git+https://host/x.git@v1",
            ),
            ("mail@example.org", "mail@example.org"),
        ] {
            assert_eq!(without_credentials(text), clean);
        }
    }

    #[test]
    fn included_files_come_along_and_what_is_outside_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| std::fs::write(root.path().join(path), text).unwrap();
        std::fs::create_dir(root.path().join("reqs")).unwrap();
        write(
            "reqs/gpu.txt",
            "-r \"../base.txt\"\n-c limits.txt\ntorch\n-e ..\n",
        );
        write("base.txt", "-r reqs/gpu.txt\nnumpy==1 --hash=sha256:00\n");
        write("reqs/limits.txt", "numpy<2\n");
        let mut files = Files::default();
        files.add_requirements(root.path(), "reqs/gpu.txt").unwrap();
        assert_eq!((files.count, files.hashed), (3, true));
        assert_eq!(files.local, [Local::editable("")]);
        let files = files.finish();
        let paths: Vec<_> = files.iter().map(|file| file.path.as_str()).collect();
        assert_eq!(
            paths,
            [
                "base.txt",
                "muster-editable.txt",
                "reqs/gpu.txt",
                "reqs/limits.txt"
            ]
        );
        assert!(files[2].content.ends_with(b"torch\n# in the code: -e ..\n"));
        for bad in ["-r ../outside.txt\n", "-r /etc/passwd\n", "-e ../own\n"] {
            write("bad.txt", bad);
            let mut files = Files::default();
            let error = files.add_requirements(root.path(), "bad.txt").unwrap_err();
            assert!(
                error.to_string().contains("not part of the submitted code"),
                "{error}"
            );
        }
    }
}
