//! What Python code imports and reads.

use std::path::{Path, PathBuf};

use super::lines::{has_output_word, identifier, joined_paths, levels_above};
use super::{MAX_FILES, Scan};
use crate::capture::glob_matches;
use crate::commands::run::included::normalized;

impl Scan<'_> {
    /// An ignored module, such as `local_settings.py`, is an input too.
    pub(super) fn follow_module(&mut self, directory: &Path, module: &str) {
        self.imported.insert(identifier(module).to_owned());
        let path = module.trim_start_matches('.').replace('.', "/");
        let usual = [
            directory.to_owned(),
            self.code.root.clone(),
            self.code.root.join("src"),
        ];
        for base in usual.into_iter().chain(self.places.clone()) {
            let file = base.join(format!("{path}.py"));
            if !path.is_empty() && !self.is_submitted(&file) && file.is_file() {
                self.read.insert(file.clone());
            }
            for file in [
                file,
                base.join(&path).join("__init__.py"),
                base.join(&path).join("__main__.py"),
            ] {
                self.follow(&file);
            }
        }
    }

    fn follow_import(&mut self, directory: &Path, statement: &str) {
        let words: Vec<_> = statement
            .split([' ', ',', '(', ')'])
            .filter(|word| !word.is_empty())
            .collect();
        match words[..] {
            ["import", ref modules @ ..] => modules
                .iter()
                .for_each(|module| self.follow_module(directory, module)),
            ["from", package, "import", ref names @ ..] => {
                self.follow_module(directory, package);
                names
                    .iter()
                    .for_each(|name| self.follow_module(directory, &format!("{package}.{name}")));
            }
            _ => {}
        }
    }

    /// Notes the files that a pattern without a fixed directory finds, such as `*.csv`, and that are not submitted.
    fn glob(&mut self, directory: &Path, pattern: &str) {
        let pattern = pattern.trim_start_matches("./").trim_start_matches("**/");
        let entries = self.start.read_dir().into_iter().flatten().flatten();
        let found = entries.filter(|entry| !self.is_submitted(&entry.path()));
        let names = found.flat_map(|entry| entry.file_name().into_string());
        // A bare `*` also finds environments and results. As in the shell, it does not match hidden files.
        let names = names.filter(|name| {
            pattern != "*"
                && !name.starts_with('.')
                && glob_matches(pattern.as_bytes(), name.as_bytes())
        });
        for name in Vec::from_iter(names.take(MAX_FILES)) {
            self.path(directory, &name, "read");
        }
    }

    pub(super) fn python_line(&mut self, directory: &Path, line: &str) {
        for statement in line.split([';', ':']) {
            self.follow_import(directory, statement);
        }
        if line.contains("load_dotenv(") {
            self.path(directory, ".env", "");
        }
        let parts: Vec<_> = line.split(['"', '\'']).collect();
        let base = self.base_of(directory, line, &parts);
        for path in joined_paths(line, &parts) {
            self.path(&base, &path, line);
        }
        for (before, literal) in parts.iter().zip(&parts[1..]).step_by(2) {
            if before.ends_with("glob(") && !has_output_word(&line.replace(literal, "")) {
                self.glob(directory, literal);
            }
            if before.ends_with("import_module(") {
                self.follow_module(directory, literal);
            }
            // A key of a dict is no path.
            let is_key = !literal.contains(['/', '.'])
                && (before.ends_with('[')
                    || line.contains(&format!("{literal}\":"))
                    || line.contains(&format!("{literal}':")));
            match before.ends_with("config_name=") && !literal.contains('.') {
                true => self.path(directory, &format!("{literal}.yaml"), ""),
                false if !is_key => self.path(&base, literal, line),
                false => {}
            }
        }
    }

    /// Notes a directory that the line derives from `__file__`, or searches for modules. Returns the one that its paths start from.
    fn base_of(&mut self, directory: &Path, line: &str, parts: &[&str]) -> PathBuf {
        let mut words = line.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let anchor = words
            .find_map(|word| self.anchors.get(word))
            .filter(|_| !line.contains("__file__"));
        let base = anchor.map_or(directory, |anchor| anchor).to_owned();
        let own = normalized(&base.join(levels_above(line)));
        let assigned = line.split_once('=').map(|(name, _)| name.trim());
        if let Some(name) = assigned.filter(|name| {
            identifier(name) == *name && parts.len() == 1 && line.contains("__file__")
        }) {
            self.anchors
                .entry(name.to_owned())
                .or_insert_with(|| own.clone());
        }
        if line.contains("sys.path") || line.contains("chdir(") {
            let path = Vec::from_iter(parts.iter().skip(1).step_by(2).copied()).join("/");
            self.add_place(&own.join(&path));
            self.add_place(&self.start.join(&path));
        }
        base
    }
}
