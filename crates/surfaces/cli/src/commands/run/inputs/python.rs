//! What Python code imports and reads.

use std::path::{Path, PathBuf};

use super::Scan;
use super::lines::{identifier, joined_paths, levels_above, with_literal_separators};
use crate::commands::run::included::{normalized, relative};
use crate::environment::{starts_programs, starts_shell};

const DOTENV_READERS: [&str; 5] = [
    "load_dotenv(",
    "find_dotenv(",
    "dotenv_values(",
    "read_env(",
    "from decouple import",
];

/// Packages that load `.env` by themselves.
const DOTENV_PACKAGES: [&str; 5] = ["dotenv", "rootutils", "pyrootutils", "dynaconf", "environs"];

/// Whether a string in this line is a command for a shell, rather than advice that names a script.
pub(super) fn is_command(literal: &str, line: &str) -> bool {
    const PROGRAMS: [&str; 9] = [
        "python",
        "python3",
        "{sys.executable}",
        "bash",
        "sh",
        "torchrun",
        "accelerate",
        "deepspeed",
        "srun",
    ];
    let program = literal.split_whitespace().find(|word| !word.contains('='));
    let starts_program = starts_shell(line)
        || program.is_some_and(|program| PROGRAMS.contains(&program)) && !line.contains("print(");
    literal.contains(' ') && starts_program
}

/// Whether the code ends as `config[` does, rather than with the start of a list.
fn opens_subscript(code: &str) -> bool {
    let is_of_value = |letter: char| letter.is_alphanumeric() || "_])".contains(letter);
    code.strip_suffix('[')
        .is_some_and(|value| value.ends_with(is_of_value))
}

impl Scan<'_> {
    /// An ignored module, such as `local_settings.py`, is an input too.
    pub(super) fn follow_module(&mut self, directory: &Path, module: &str) {
        self.imported.insert(identifier(module).to_owned());
        self.follow_files_of(directory, module);
    }

    /// Follows the modules that strings name: after `-m`, also on the next line, and as in `models.unet` or `models.unet:Net`.
    pub(super) fn follow_named_modules(&mut self, directory: &Path, text: &str) {
        for (at, _) in text.match_indices("-m") {
            if let Some(rest) = text[at + 2..].strip_prefix(['"', '\''])
                && let Some(rest) = rest.trim_start().strip_prefix(',')
            {
                let module = rest.split(['"', '\'']).nth(1).unwrap_or_default();
                self.follow_files_of(directory, module);
            }
        }
        let is_dotted = |literal: &&str| {
            let mut names = literal.split(['.', ':']);
            literal.contains(['.', ':'])
                && names.all(|name| !name.is_empty() && identifier(name) == name)
        };
        for literal in text.split(['"', '\'']).filter(is_dotted) {
            self.follow_files_of(directory, literal);
            // Otherwise `test.csv` would name `test.py`.
            let owner = literal.rsplit_once(':').or(literal
                .rsplit_once('.')
                .filter(|(owner, _)| owner.contains('.')));
            if let Some((module, _)) = owner {
                self.follow_files_of(directory, module);
            }
        }
    }

    /// Notes the project's `.env` if a package may load it: a known one, or any if only that file has a variable that the code reads.
    pub(super) fn add_dotenv(&mut self) {
        let has_loader = DOTENV_PACKAGES
            .iter()
            .any(|name| self.imported.contains(*name));
        let is_needed = |line: &str| {
            let name = identifier(line.trim_start_matches("export "));
            !name.is_empty() && self.variables.contains(name) && std::env::var_os(name).is_none()
        };
        let files = [&self.start, &self.code.root].map(|directory| directory.join(".env"));
        let is_loaded = |file: &PathBuf| {
            // Inside a job, a failed lookup would be reported as a missing input.
            let mut entries = file
                .with_file_name("")
                .read_dir()
                .into_iter()
                .flatten()
                .flatten();
            entries.any(|entry| entry.file_name() == ".env")
                && formats::text::read(file)
                    .is_ok_and(|text| has_loader || text.lines().any(is_needed))
        };
        let loaded = files.into_iter().find(is_loaded);
        self.read.extend(loaded);
    }

    /// Notes an entry of the search path, if it leads from `base` out of the checkout. An absolute one is the node's.
    pub(super) fn add_outer_place(&mut self, base: &Path, entry: &str) {
        let path = normalized(&base.join(entry));
        if !entry.starts_with('/')
            && !path.starts_with(&self.code.root)
            && self.outer_places.len() < super::MAX_PLACES
            && path.is_dir()
        {
            self.outer_places.insert(path);
        }
    }

    fn follow_files_of(&mut self, directory: &Path, module: &str) {
        let path = module.trim_start_matches('.').replace('.', "/");
        let levels_up = module
            .bytes()
            .take_while(|byte| *byte == b'.')
            .skip(1)
            .count();
        let usual = [
            directory
                .ancestors()
                .nth(levels_up)
                .unwrap_or(directory)
                .to_owned(),
            self.code.root.clone(),
            self.code.root.join("src"),
        ];
        let bases = Vec::from_iter(usual.into_iter().chain(self.places.clone()));
        for base in &bases {
            self.follow_files_in(base, &path);
        }
        let file_in = |base: &PathBuf| {
            let files = [format!("{path}.py"), format!("{path}/__init__.py")];
            (files.into_iter().map(|name| base.join(name))).find(|file| file.is_file())
        };
        let outer = self.outer_places.iter().find_map(file_in);
        self.read
            .extend(outer.filter(|_| !path.is_empty() && bases.iter().find_map(file_in).is_none()));
        for base in self.library_places() {
            self.within_libraries(|scan| scan.follow_files_in(&base, &path));
        }
    }

    pub(super) fn follow_files_in(&mut self, base: &Path, module: &str) {
        let file = base.join(format!("{module}.py"));
        let exists = !module.is_empty() && file.is_file();
        if exists && !self.is_submitted(&file) {
            self.read.insert(file.clone());
        }
        self.follow(&file);
        let own = base.join(module);
        if !module.is_empty() {
            self.add_compiled_module(&file);
            // Python prefers a package to a module of the same name, and to an installed one.
            if own.join("__init__.py").is_file() && !self.is_available(&own) {
                self.read.insert(own.clone());
            }
        }
        self.follow(&own.join("__init__.py"));
        self.follow(&own.join("__main__.py"));
        // Importing it runs the packages above it.
        for (at, _) in module.match_indices('/').filter(|_| exists || own.is_dir()) {
            self.follow(&base.join(&module[..at]).join("__init__.py"));
        }
    }

    /// Notes an ignored file that Python loads in place of `source`: an extension such as `fast.abi3.so`, or else bytecode.
    fn add_compiled_module(&mut self, source: &Path) {
        let (Some(directory), Some(stem)) = (source.parent(), source.file_stem()) else {
            return;
        };
        let is_module = |path: &PathBuf| {
            let kind = super::source::extension(path);
            path.file_prefix() == Some(stem) && (kind == "so" || kind == "pyc" && !source.exists())
        };
        // A project's own package is compiled again on the node.
        let is_built = ["setup.py", "meson.build"]
            .iter()
            .any(|name| self.code.contains(name));
        // What cannot be read is not named.
        let entries = directory.read_dir().into_iter().flatten().flatten();
        let paths = entries.take(super::MAX_FILES).map(|entry| entry.path());
        let ignored = paths.filter(|path| !is_built && is_module(path) && !self.is_available(path));
        self.read.extend(Vec::from_iter(ignored));
    }

    fn follow_import(&mut self, directory: &Path, statement: &str) {
        // A multi-line `from … import (…)` may have names after a comment, but they are never libraries.
        let statement = match statement.split_once('#') {
            Some((code, _)) if code.trim_start().starts_with("import ") => code,
            _ => statement,
        };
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
                names.iter().for_each(|name| {
                    self.follow_module(directory, &format!("{}.{name}", package.trim_suffix('.')))
                });
            }
            _ => {}
        }
    }

    fn note_dotenv_call(&mut self, directory: &Path, line: &str) {
        if DOTENV_READERS.iter().any(|call| line.contains(call)) {
            // They search from the script upwards.
            let mut files = directory.ancestors().map(|above| above.join(".env"));
            let nearest = files.find(|file| file.is_file());
            self.path(
                directory,
                &nearest.map_or(".env".to_owned(), |file| relative(&self.start, &file)),
                "",
            );
        }
    }

    /// Reads a call of `env` or `find`, whether its words are a list or a string with quotes of its own.
    fn note_started_tool(&mut self, directory: &Path, line: &str) {
        if !starts_programs(line) {
            return;
        }
        self.variables
            .extend(super::variables::bare_names_in_shell(line));
        let words = line.replace(['"', '\'', '[', ']', ',', '(', ')'], " ");
        if let Some((_, arguments)) = words.split_once(" find ") {
            self.shell_line(directory, &format!("find {arguments}"));
        }
    }

    /// In a line that starts paths at several known directories, each has its own way up.
    fn add_paths_of_anchors(&mut self, line: &str) {
        let is_word = |(at, name): &(usize, &str)| {
            identifier(&line[*at..]) == *name
                && !line[..*at].ends_with(|letter: char| letter.is_alphanumeric() || letter == '_')
        };
        let names = self.anchors.keys().map(String::as_str).chain(["__file__"]);
        let mut starts = Vec::from_iter(
            names
                .flat_map(|name| line.match_indices(name))
                .filter(is_word),
        );
        if starts.len() < 2 {
            return;
        }
        starts.sort_unstable();
        let ends = starts.iter().skip(1).map(|(at, _)| *at).chain([line.len()]);
        for ((at, name), end) in starts.iter().zip(ends) {
            let Some(base) = self.anchors.get(*name).cloned() else {
                continue;
            };
            // The calls around the next directory begin after the last comma.
            let own = &line[*at..end];
            let own = own
                .rsplit_once(", ")
                .filter(|_| end < line.len())
                .map_or(own, |(own, _)| own);
            let literals = Vec::from_iter(own.split(['"', '\'']).skip(1).step_by(2));
            self.path(
                &base,
                &format!("{}{}", levels_above(own), literals.join("/")),
                line,
            );
        }
    }

    pub(super) fn python_line(&mut self, directory: &Path, line: &str) {
        for statement in line.split([';', ':']) {
            self.follow_import(directory, statement);
        }
        self.note_dotenv_call(directory, line);
        self.note_started_tool(directory, line);
        self.see_test_of_place(line);
        self.output_directories.see_line(line);
        self.add_paths_of_anchors(line);
        let line = &with_literal_separators(line);
        let parts: Vec<_> = line.split(['"', '\'']).collect();
        let (base, up) = self.base_of(directory, line, &parts);
        self.see_parent_listing(up.as_ref().map(|up| base.join(up)), line);
        for path in joined_paths(line, up.as_deref().unwrap_or_default(), &parts) {
            self.path(&base, &path, line);
        }
        let root = up.as_ref().map(|up| normalized(&base.join(up)));
        // In `'data/train' + suffix`, only the directory is known.
        for [literal, after] in parts[1..].as_chunks().0 {
            if after.trim_start().starts_with('+') && literal.contains('/') {
                self.path(&base, &format!("{literal}*"), line);
            }
        }
        for (before, literal) in parts.iter().zip(&parts[1..]).step_by(2) {
            // As in `f"{HERE}/data"`, `"%s/data" % HERE` and `HERE + "/data"`.
            if let (Some(up), Some((start, rest))) = (&up, literal.split_once('/'))
                && (start.ends_with('}')
                    || start == "%s"
                    || start.is_empty() && before.trim_end().ends_with('+'))
            {
                self.path(&base, &format!("{up}{rest}"), line);
            }
            // An earlier literal may lead further, as in `(ROOT / "data").glob("*")`.
            let root = root.as_deref().filter(|_| line.starts_with(before));
            self.add_matches(directory, root, line, before, literal);
            if is_command(literal, line) {
                self.shell_line(directory, literal);
            }
            if ["import_module(", "run_module(", "__import__("]
                .iter()
                .any(|call| before.ends_with(call))
            {
                self.follow_module(directory, literal);
            }
            // A key of a dict is no path.
            let is_key = !literal.contains(['/', '.'])
                && (opens_subscript(before)
                    || line.contains(&format!("{literal}\":"))
                    || line.contains(&format!("{literal}':")));
            match before.ends_with("config_name=") && !literal.contains('.') {
                true => self.path(directory, &format!("{literal}.yaml"), ""),
                false if !is_key => self.path(&base, literal, line),
                false => {}
            }
        }
    }

    /// Notes a directory that the line derives from a known one, or searches for modules. Returns the one that its paths start from,
    /// and their way up from it if the line names it.
    fn base_of(
        &mut self,
        directory: &Path,
        line: &str,
        parts: &[&str],
    ) -> (PathBuf, Option<String>) {
        let (name, value) = match line.split_once('=') {
            Some((name, value)) if name.starts_with("self.") => (identifier(&name[5..]), value),
            Some((name, value))
                if name.split(':').next().map(str::trim) == Some(identifier(name)) =>
            {
                (identifier(name), value)
            }
            _ => ("", line),
        };
        let mut words =
            value.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let known = (line.contains("__file__").then_some(directory))
            .or_else(|| words.find_map(|word| Some(self.anchors.get(word)?.as_path())))
            .or_else(|| line.contains("cwd()").then_some(&self.start));
        let up = known.map(|_| levels_above(line)).unwrap_or_default();
        let (is_known, base) = (known.is_some(), known.unwrap_or(directory).to_owned());

        let own = normalized(&base.join(&up));
        let path = Vec::from_iter(parts.iter().skip(1).step_by(2).copied()).join("/");
        let named = normalized(&own.join(&path));
        if is_known && !name.is_empty() && named.is_dir() {
            self.anchors.entry(name.to_owned()).or_insert(named);
        }
        if line.contains("sys.path") || line.contains("chdir(") {
            self.add_place(&own.join(&path));
            self.add_place(&self.start.join(&path));
        }
        if line.contains("sys.path") {
            let start = if is_known { &own } else { &self.start }.clone();
            // After a known directory, the literal is appended to it.
            self.add_outer_place(
                &start,
                if is_known {
                    path.trim_prefix('/')
                } else {
                    &path
                },
            );
        }
        let place = normalized(&own.join(&path));
        if line.contains("chdir(")
            && self.code.root.parent() == Some(&place)
            && !self.places.contains(&place)
        {
            self.places.push(place);
        }
        (base, is_known.then_some(up))
    }
}
