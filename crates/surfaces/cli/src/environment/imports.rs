//! What the code imports from outside of itself, which tells the packages of this machine that it needs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::shell::{shell_code, shell_words};

/// Most files that are looked through.
const MAX_FILES: usize = 4_000;
/// Larger ones hold data rather than code.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// What a notebook is run by where it is installed.
const NOTEBOOKS: &str = "IPython";
/// The modules of the standard library that load or locate packages.
const LOADERS: &str =
    "importlib pickle shelve pydoc pkgutil runpy unittest doctest timeit code site sysconfig";
const IMPORTS_BY_NAME: [&str; 5] = [
    "__import__(",
    "exec(",
    "dictConfig(",
    "fileConfig(",
    "which(",
];
/// The calls that pass a command to a shell.
const SHELL_CALLS: [&str; 6] = [
    "system(",
    "popen(",
    "getoutput(",
    "getstatusoutput(",
    "create_subprocess_shell(",
    "shell=True",
];

/// Whether a call begins with one of these texts, rather than merely ends with it.
fn has_call(code: &str, starts: &[&str]) -> bool {
    let is_of_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut calls = starts.iter().flat_map(|call| code.match_indices(call));
    calls.any(|(at, _)| !code[..at].ends_with(is_of_name) && !code[..at].ends_with("platform."))
}

pub(crate) fn starts_shell(code: &str) -> bool {
    has_call(code, &SHELL_CALLS)
}

pub(crate) fn starts_programs(code: &str) -> bool {
    let others = [
        "Popen(",
        "check_call(",
        "check_output(",
        "execv",
        "execl",
        "spawn",
        "posix_spawn",
    ];
    code.contains("subprocess") || starts_shell(code) || has_call(code, &others)
}

/// The code that goes along, as far as it can import something.
#[derive(Clone, Debug, Default)]
pub(crate) struct Code {
    /// Its Python files and notebooks.
    pub(crate) scripts: Vec<PathBuf>,
    /// The words of the command.
    pub(crate) command: Vec<String>,
    /// The directory in which the command starts.
    pub(crate) start: PathBuf,
    /// The Python that runs it here, if that is not the one on `PATH`.
    pub(crate) interpreter: Option<PathBuf>,
    /// The `PYTHONPATH` that an option gives the job.
    pub(crate) python_path: Option<String>,
    /// The environment that runs it here.
    pub(crate) active: Option<super::Active>,
}

/// What it needs from outside.
#[derive(Debug, Default)]
pub(super) struct Needs {
    /// Names of modules, some of them perhaps of Python itself or of the code; and the program that the command begins with,
    /// after a `!`.
    pub(super) all: BTreeSet<String>,
    /// Those without which what the command names does not begin, and that are not its own.
    vital: BTreeSet<String>,
    /// Those without which it does not begin, and that are not on its search path. The code may have their names elsewhere.
    pub(super) unsearched: BTreeSet<String>,
    /// Those that a file imports which is the command's, or in no directory of tests.
    pub(super) outside_tests: BTreeSet<String>,
    /// Those of files that the command's scripts cannot reach.
    unreached: BTreeSet<String>,
    /// Those that the code has itself.
    pub(super) own: BTreeSet<String>,
}

impl Needs {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// What is imported inside of something else may be one of several ways.
    pub(super) fn is_vital(&self, module: &str) -> bool {
        self.vital.contains(module)
    }

    /// Whether the command may import a module that the code does not have itself.
    pub(super) fn is_from_outside(&self, module: &str) -> bool {
        !self.own.contains(module) && !self.unreached.contains(module)
    }

    /// `begins`: the command begins with this text.
    fn take(&mut self, text: &str, begins: bool) {
        for (module, is_inside) in imported(text) {
            if begins && !is_inside {
                self.vital.insert(module.clone());
            }
            self.all.insert(module);
        }
        if starts_programs(text) || has_call(text, &IMPORTS_BY_NAME) {
            self.all.insert("importlib".to_owned());
        }
    }

    /// Whether the code may use packages or their programs without an import that names them.
    pub(super) fn may_load_any(&self) -> bool {
        LOADERS.split(' ').any(|name| self.all.contains(name))
    }

    /// Adds what a shell script imports in a here-document or after `-c`, runs with `-m`, or starts from the directory of `python`.
    fn take_shell_code(&mut self, code: &str, python: &Path) {
        self.take(&code.replace(['"', '\''], "\n"), false);
        let words = Vec::from_iter(shell_words(code));
        let starts_module = |words: &&[&str]| words[0].contains("python") && words[1] == "-m";
        let modules = words.windows(3).filter(starts_module);
        self.all
            .extend(modules.filter_map(|words| first_name(words[2])));
        let is_program = |word: &&str| {
            !word.contains(['/', '.'])
                && !word.starts_with("python")
                && python.with_file_name(word).is_file()
        };
        self.all.extend(
            words
                .into_iter()
                .filter(is_program)
                .map(|word| format!("!{word}")),
        );
    }
}

impl Code {
    /// Whether a file may import something.
    pub(crate) fn is_script(path: &Path) -> bool {
        let extension = path.extension().and_then(|extension| extension.to_str());
        extension.is_some_and(|extension| ["py", "ipynb"].contains(&extension))
    }

    pub(super) fn needs(&self, root: &Path) -> Needs {
        let mut needs = Needs::default();
        let words = self.command.iter().flat_map(|word| word.split_whitespace());
        let named = BTreeSet::from_iter(words.filter_map(|word| self.script_named(word)));
        let is_notebook = |path: &Path| path.extension().is_some_and(|ending| ending == "ipynb");
        let (notebooks, modules): (Vec<_>, Vec<_>) =
            (self.scripts.iter().take(MAX_FILES)).partition(|script| is_notebook(script));

        // A command that names no script may run anything.
        let mut runs_notebooks =
            named.is_empty() || self.command.iter().any(|word| word.contains("ipynb"));
        let mut searched = Vec::new();
        for script in modules {
            let text = text_of(script);
            runs_notebooks |= text.contains("ipynb");
            needs.take(&text, named.contains(script));
            let own = script.trim_prefix(root);
            if named.contains(script) || own.iter().all(|part| part != "tests") {
                let modules = imported(&text).into_iter().map(|(module, _)| module);
                needs.outside_tests.extend(modules);
            }
            if named.contains(script) {
                searched.extend(script.parent().map(Path::to_owned));
                searched.extend(self.search_path(script, &text));
            }
        }
        for notebook in notebooks.into_iter().filter(|_| runs_notebooks) {
            needs.all.insert(NOTEBOOKS.to_owned());
            // Its lines are JSON strings.
            let text = text_of(notebook).replace("\\n", "\n").replace('"', "\n");
            needs.take(&text, named.contains(notebook));
        }
        for word in &self.command {
            needs.take(word, true);
        }
        // After a script, `-m` is its own option.
        let words = self
            .command
            .iter()
            .take_while(|word| !Self::is_script(Path::new(word)));
        let mut words = words.skip_while(|word| *word != "-m");
        let module = words.nth(1).and_then(|module| first_name(module));
        needs.all.extend(module);
        let program = self
            .command
            .first()
            .and_then(|word| word.rsplit('/').next());
        if let Some(program) = program.filter(|_| !needs.is_empty()) {
            needs.all.insert(format!("!{program}"));
        }
        if let Some(active) = &self.active {
            needs.take_shell_code(&shell_code(&self.start, &self.command), &active.python);
        }
        if let Some(reached) = self.reached_from(&named, root).filter(|_| !runs_notebooks) {
            needs.unreached = &needs.all - &reached;
        }
        let is_searched = |module: &&String| searched.iter().any(|place| has_module(place, module));
        let outside = BTreeSet::from_iter(needs.vital.iter().filter(is_searched).cloned());
        needs.unsearched = &needs.vital - &outside;
        let inside = self.own_modules(root).into_iter().map(str::to_owned);
        needs.own = inside.chain(outside).collect();
        needs.vital.retain(|module| !needs.own.contains(module));
        // A notebook also runs without it.
        needs
            .own
            .extend((!needs.is_vital(NOTEBOOKS)).then(|| NOTEBOOKS.to_owned()));
        needs
    }

    /// The modules that the command and its scripts import, also through the code's own. `None` if they may run any other file.
    fn reached_from(&self, named: &BTreeSet<&PathBuf>, root: &Path) -> Option<BTreeSet<String>> {
        let is_direct = self.command.first()?.contains("python")
            && self
                .command
                .get(1)
                .and_then(|word| self.script_named(word))
                .is_some();
        let mut reached = Needs::default();
        let mut unread = Vec::from_iter(self.scripts.iter().take(MAX_FILES));
        while is_direct && !reached.may_load_any() {
            let is_reached = |script: &mut &PathBuf| {
                let module = script.trim_prefix(root).with_extension("");
                let mut names = module.iter().filter_map(|name| name.to_str());
                named.contains(script) || names.any(|name| reached.all.contains(name))
            };
            let next = Vec::from_iter(unread.extract_if(.., is_reached));
            if next.is_empty() {
                return Some(reached.all);
            }
            for script in next {
                reached.take(&text_of(script), false);
            }
        }
        None
    }

    /// The directories that a script may add to `sys.path`. A line that names none may derive one from `__file__`.
    fn search_path(&self, script: &Path, text: &str) -> Vec<PathBuf> {
        let lines = text.lines().filter(|line| line.contains("sys.path"));
        let written =
            lines.map(|line| PathBuf::from_iter(line.split(['"', '\'']).skip(1).step_by(2)));
        let bases = || (script.ancestors().skip(1).take(3)).chain([self.start.as_path()]);
        Vec::from_iter(written.flat_map(|path| bases().map(move |base| base.join(&path))))
    }

    /// The script at this path. A command may change its directory, so else it is the only one whose path ends so.
    fn script_named(&self, word: &str) -> Option<&PathBuf> {
        let path = Path::new(word.trim_start_matches("./").trim_start_matches("../"));
        if !Self::is_script(path) {
            return None;
        }
        let exact = self.start.join(word);
        let mut similar = self.scripts.iter().filter(|script| script.ends_with(path));
        let only = similar.next().filter(|_| similar.next().is_none());
        self.scripts
            .iter()
            .find(|script| **script == exact)
            .or(only)
    }

    /// Names by which the code finds its own files.
    fn own_modules(&self, root: &Path) -> BTreeSet<&str> {
        // An included directory may be beside the root.
        let above = root.parent().unwrap_or(root);
        let scripts = self.scripts.iter();
        let inside = scripts.flat_map(|path| {
            path.strip_prefix(root)
                .or_else(|_| path.strip_prefix(above))
        });
        inside
            .flat_map(|path| {
                let directories = path.parent().into_iter().flat_map(Path::iter);
                directories.chain(path.file_stem())
            })
            .filter_map(|name| name.to_str())
            .collect()
    }
}

fn has_module(directory: &Path, module: &str) -> bool {
    let entries = directory.join(module).read_dir().into_iter().flatten();
    directory.join(format!("{module}.py")).is_file()
        || entries.flatten().any(|file| Code::is_script(&file.path()))
}

/// Empty if the file is too large, or was removed after its capture.
fn text_of(script: &Path) -> String {
    let is_small = std::fs::metadata(script).is_ok_and(|file| file.len() <= MAX_FILE_BYTES);
    let bytes = is_small.then(|| std::fs::read(script).unwrap_or_default());
    String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
}

/// First names of the modules that lines of Python import, and whether that is inside of something else.
fn imported(text: &str) -> Vec<(String, bool)> {
    let mut names = Vec::new();
    let mut open_quotes = None;
    for line in text.split('\n') {
        let is_inside = line.starts_with([' ', '\t']) || open_quotes.is_some();
        for quotes in ["\"\"\"", "'''"] {
            if line.matches(quotes).count() % 2 == 1
                && open_quotes.is_none_or(|open| open == quotes)
            {
                open_quotes = open_quotes.xor(Some(quotes));
            }
        }
        let code = line.split('#').next().unwrap_or_default();
        for call in ["import_module(", "find_spec(", "__import__("] {
            let arguments = code.split(call).skip(1);
            let modules = arguments.filter_map(|rest| first_name(rest.strip_prefix(['"', '\''])?));
            names.extend(modules.map(|name| (name, true)));
        }
        // As in `try: import apex`.
        let has_clause = ["try", "except", "if", "elif", "else", "with", "def"]
            .contains(&first_name(code).unwrap_or_default().as_str());
        let is_inside = is_inside || has_clause;
        let parts = code.split(|letter| letter == ';' || letter == ':' && has_clause);
        for part in parts.map(str::trim_start) {
            if let Some(rest) = part.strip_prefix("from ") {
                let module = rest.split_once(" import").map(|(module, _)| module);
                let module = module.and_then(module_of);
                names.extend(module.map(|name| (name, is_inside)));
            } else if let Some(rest) = part.strip_prefix("import ") {
                let modules = rest.split(',').filter_map(module_of);
                names.extend(modules.map(|name| (name, is_inside)));
            }
        }
    }
    names
}

/// `torch` of `torch.nn as nn`; none of prose.
fn module_of(text: &str) -> Option<String> {
    let mut words = text.split_whitespace();
    let module = words.next()?;
    let is_named = words.next().is_none_or(|word| word == "as");
    first_name(module).filter(|_| is_named)
}

/// `torch` of `torch.nn`; none of `.own`.
fn first_name(text: &str) -> Option<String> {
    let is_part = |letter: char| letter.is_alphanumeric() || letter == '_';
    let text = text.trim_start();
    let end = text.find(|letter| !is_part(letter)).unwrap_or(text.len());
    (end > 0).then(|| text[..end].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_on_the_line_of_its_clause_is_optional() {
        let text =
            "try: import six; x = 1\nexcept ImportError: from old import(a)\nnote: import nothing";
        assert_eq!(
            imported(text),
            [("six".to_owned(), true), ("old".to_owned(), true)]
        );
    }

    #[test]
    fn what_is_imported_is_read_from_scripts_notebooks_and_the_command() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, text).unwrap();
            path
        };
        let train = "import helper, torch.nn as nn\nfrom .near import x\n    from model.net import Net\nimport helper\n# import no\nfrom the start\nimport no data\n'''\nimport yaml\n'''\nimport os\n";
        let notebook = r#"{"cells":[{"source":["import pandas as pd\n","x = 1"]}]}"#;
        let code = Code {
            start: root.path().to_owned(),
            interpreter: None,
            python_path: None,
            active: None,
            scripts: vec![
                write("train.py", train),
                write("helper.py", "import yaml\nrun('look.ipynb')"),
                write("model/net.py", ""),
                write("look.ipynb", notebook),
            ],
            command: [
                "/opt/bin/torchrun",
                "-m",
                "lightning.run",
                "-c",
                "import jax; jax",
                "cd here && python ./train.py",
            ]
            .map(str::to_owned)
            .to_vec(),
        };
        let needs = code.needs(root.path());
        let expected = [
            "!torchrun",
            "IPython",
            "helper",
            "jax",
            "lightning",
            "model",
            "os",
            "pandas",
            "torch",
            "yaml",
        ];
        assert_eq!(needs.all, expected.map(str::to_owned).into());
        let vital = ["jax", "os", "torch"];
        assert_eq!(needs.vital, vital.map(str::to_owned).into());
    }

    #[test]
    fn a_script_needs_neither_an_unrelated_notebook_nor_a_package_for_its_search_path() {
        let parent = tempfile::tempdir().unwrap();
        let root = parent.path().join("code");
        let train = "import sys\nsys.path.append('..')\nsys.path.append('../lib')\nimport common, util, torch";
        for (name, text) in [
            ("code/train.py", train),
            ("code/look.ipynb", r#"{"source":["import pandas"]}"#),
            ("common/net.py", ""),
            ("lib/util.py", ""),
        ] {
            let path = parent.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let needs = |command: [&str; 2]| {
            let code = Code {
                scripts: vec![root.join("train.py"), root.join("look.ipynb")],
                command: command.map(str::to_owned).to_vec(),
                start: root.clone(),
                ..Code::default()
            };
            code.needs(&root)
        };
        let script = needs(["python", "train.py"]);
        assert_eq!(Vec::from_iter(&script.vital), ["sys", "torch"]);
        assert!(!script.all.contains("pandas") && !script.all.contains(NOTEBOOKS));
        assert!(needs(["sh", "all.sh"]).all.contains("pandas"));
    }

    #[test]
    fn a_command_without_python_needs_nothing() {
        let code = Code {
            command: vec!["true".to_owned()],
            ..Code::default()
        };
        assert!(code.needs(Path::new("/")).is_empty());
    }
}
