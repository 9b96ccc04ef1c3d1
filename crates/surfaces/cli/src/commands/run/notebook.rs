//! `muster run train.ipynb`: the cells of a notebook as a program.

use std::path::Path;

use serde_json::Value;
use types::{parameter_places, parameter_variable};

use super::Arguments;
use crate::error::Error;

/// The program is part of the stored command, so it must not contain anything that looks like a placeholder.
const RUNNER: &str = include_str!("notebook.py");
/// What the runner has where the notebook's parameters are filled in.
const NO_PARAMETERS: &str = "dict[str, str] = dict()";
/// Signs that code reads the command line itself.
const ARGUMENT_READERS: [&str; 3] = ["argv", "parse_args()", "parse_known_args()"];

/// A command that begins with a notebook is run by Python, and called as the notebook is. Returns a warning of unused arguments.
///
/// # Errors
/// There is no such notebook.
pub(super) fn prepare(arguments: &mut Arguments) -> Result<Option<String>, Error> {
    let Some(notebook) = arguments.command.first() else {
        return Ok(None);
    };
    let path = Path::new(notebook);
    if path
        .extension()
        .is_none_or(|extension| extension != "ipynb")
    {
        return Ok(None);
    }
    let directory = arguments.source.directory().unwrap_or(Path::new("."));
    let bytes = std::fs::read(directory.join(path)).map_err(|source| Error::Source {
        step: "find the notebook",
        path: path.to_owned(),
        source,
    })?;
    if arguments.options.name.is_none() {
        let stem = path.file_stem().and_then(|stem| stem.to_str());
        arguments.options.name = stem.map(str::to_owned);
    }

    let code = Code::of(&bytes);
    code.translate_papermill(&mut arguments.command);
    let warning = code.unused_warning(arguments)?;
    let python = ["python3".to_owned(), "-c".to_owned(), code.runner()];
    let notebook = std::mem::take(&mut arguments.command);
    arguments.command = python.into_iter().chain(notebook).collect();
    Ok(warning)
}

/// The code cells of a notebook.
#[derive(Debug, Default)]
struct Code {
    text: String,
    /// The variables that the cells with papermill's tags assign.
    parameters: Vec<String>,
}

impl Code {
    fn of(notebook: &[u8]) -> Self {
        let notebook = notebook.trim_prefix(b"\xef\xbb\xbf");
        let notebook: Value = serde_json::from_slice(notebook).unwrap_or_default(); // The job reports the error.
        let cells = notebook["cells"].as_array().into_iter().flatten();
        let mut code = Self::default();
        for cell in cells.filter(|cell| cell["cell_type"] == "code") {
            let lines = cell["source"].as_array().into_iter().flatten();
            let text = String::from_iter(lines.chain([&cell["source"]]).filter_map(Value::as_str));
            let mut tags = cell["metadata"]["tags"].as_array().into_iter().flatten();
            if tags.any(|tag| tag == "parameters" || tag == "injected-parameters") {
                code.parameters.extend(text.lines().filter_map(assigned));
            }
            code.text += &(text + "\n");
        }
        code.parameters.sort();
        code.parameters.dedup();
        code
    }

    fn runner(&self) -> String {
        let pair = |name: &String| format!("('{name}', '{}')", parameter_variable(name));
        let pairs = Vec::from_iter(self.parameters.iter().map(pair)).join(", ");
        RUNNER.replace(NO_PARAMETERS, &format!("dict[str, str] = dict([{pairs}])"))
    }

    fn reads_arguments(&self) -> bool {
        ARGUMENT_READERS.iter().any(|sign| self.text.contains(sign))
    }

    fn has_parameter(&self, name: &str) -> bool {
        let variable = parameter_variable(name.trim_start_matches('-'));
        (self.parameters.iter()).any(|own| parameter_variable(own) == variable)
    }

    /// Turns papermill's `-p lr 0.5` into `--lr 0.5`, which is recorded as a parameter and can be swept.
    fn translate_papermill(&self, command: &mut Vec<String>) {
        let is_pair = |words: &[String]| {
            ["-p", "--parameters"].contains(&&*words[0]) && self.has_parameter(&words[1])
        };
        while !self.reads_arguments()
            && let Some(at) = command.windows(3).position(is_pair)
        {
            command[at] = format!("--{}", command.remove(at + 1));
        }
    }

    /// The arguments that set no variable, as the runner reads them.
    fn unused_arguments(&self, arguments: &[String]) -> Vec<String> {
        let mut words = arguments
            .iter()
            .filter(|_| !self.reads_arguments())
            .peekable();
        let mut unused = Vec::new();
        while let Some(word) = words.next() {
            match word.split_once('=') {
                Some((name, _)) if self.has_parameter(name) => {}
                None if word.starts_with('-') && self.has_parameter(word) => {
                    words.next_if(|value| !value.starts_with("--"));
                }
                _ => unused.push(word.clone()),
            }
        }
        unused
    }

    /// A warning of the arguments and parameters that the notebook runs without.
    fn unused_warning(&self, arguments: &Arguments) -> Result<Option<String>, Error> {
        let (command, options) = (&arguments.command, arguments.options.changes()?);
        let variables = arguments.options.variables.iter();
        let texts = Vec::from_iter(command.iter().chain(variables.map(|(_, value)| value)));
        let is_unused = |name: &&String| {
            !self.has_parameter(name)
                && !self.text.contains("MUSTER_PARAM")
                && !texts
                    .iter()
                    .any(|text| parameter_places(text).contains(&name.as_str()))
        };
        let names = options.parameters.iter().map(|(name, _)| name);

        let mut unused = self.unused_arguments(&command[1..]);
        unused.extend(
            names
                .filter(is_unused)
                .map(|name| format!("--param {name}")),
        );
        Ok((!unused.is_empty()).then(|| {
            format!(
                "no cell reads `{:.200}`; a parameter needs a default in a cell with the tag `parameters`",
                unused.join(" ")
            )
        }))
    }
}

/// The name in `lr = 0.1` or `lr: float = 0.1`, unless the line takes its value from the job itself.
fn assigned(line: &str) -> Option<String> {
    let (target, value) = line.split_once('=')?;
    let name = target.split(':').next()?.trim_end();
    let is_name = name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    let is_read = ["argv", "args.", "MUSTER_PARAM"]
        .iter()
        .any(|sign| value.contains(sign));
    (is_name && !is_read && !value.starts_with('=')).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn cells_run_in_order_and_a_failed_one_ends_it_with_its_place() {
        let directory = tempfile::tempdir().unwrap();
        let notebook = r#"{"cells":[
            {"cell_type":"markdown","source":["text"]},
            {"cell_type":"code","source":["import sys\n","x = 40"]},
            {"cell_type":"code","metadata":{"tags":["skip-execution"]},"source":"x = 0"},
            {"cell_type":"code","source":"print('metric: loss=%d' % (x + int(sys.argv[1])))"},
            {"cell_type":"code","source":["1/0"]},
            {"cell_type":"code","source":["print('not reached')"]}]}"#;
        std::fs::write(directory.path().join("a.ipynb"), notebook).unwrap();
        let mut python = Command::new("python3");
        python
            .args(["-c", RUNNER, "a.ipynb", "2"])
            .current_dir(&directory);
        let Ok(done) = python.output() else {
            println!("skipped: no python3");
            return;
        };
        let out = String::from_utf8_lossy(&done.stdout);
        assert!(
            out.starts_with("metric: loss=42\n") && !out.contains("not reached"),
            "{out}"
        );
        assert!(!done.status.success());
        let said = format!("{out}{}", String::from_utf8_lossy(&done.stderr));
        assert!(said.contains("ZeroDivisionError"), "{said}");
        assert!(!RUNNER.contains('{'));
    }

    const TAGGED: &str = r#"{"cells":[
        {"cell_type":"code","metadata":{"tags":["parameters"]},
         "source":["lr = 0.1\n","BATCH_SIZE: int = 8\n","tag = 'a'\n","fast = False\n","sizes = [BATCH_SIZE // 8]\n","seed = None"]},
        {"cell_type":"code","metadata":{"tags":["injected-parameters"]},"source":"lr = 0.9"},
        {"cell_type":"code","source":"print([lr, BATCH_SIZE, tag, fast, sizes, seed])"}]}"#;

    #[test]
    fn arguments_and_parameters_replace_the_defaults_of_the_tagged_cell() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.ipynb"), TAGGED).unwrap();
        for (arguments, expected) in [
            ("", "[0.9, 8, 'a', False, [1], 7]"),
            (
                "--lr -1e-3 --batch-size=32 tag=3.10 --fast --sizes [2,3] --seed x",
                "[-0.001, 32, '3.10', True, [2, 3], 'x']",
            ),
            ("--tag lr=3", "[0.9, 8, 'lr=3', False, [1], 7]"),
            ("--fast lr=3", "[3, 8, 'a', True, [1], 7]"),
            (
                "--batch-size 2",
                "that sets BATCH_SIZE also uses its default",
            ),
            ("--fast false --lr high", "'high' is not such a value"),
        ] {
            let done = Command::new("python3")
                .args(["-c", &Code::of(TAGGED.as_bytes()).runner(), "a.ipynb"])
                .args(arguments.split_whitespace())
                .env("MUSTER_PARAM_SEED", "7")
                .current_dir(&directory)
                .output()
                .unwrap();
            let said = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
            assert!(said.contains(expected), "{said}");
        }
    }

    #[test]
    fn arguments_that_no_cell_reads_are_found() {
        let unused = |notebook: &str, line: &str| {
            let code = Code::of(notebook.as_bytes());
            let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
            code.translate_papermill(&mut words);
            (words.join(" "), code.unused_arguments(&words).join(" "))
        };
        let line = "-p lr -1 --batch-size 2 --wd 3 tag=b -f a.yaml";
        let (translated, words) = unused(TAGGED, line);
        assert_eq!(translated, line.replace("-p lr", "--lr"));
        assert_eq!(words, "--wd 3 -f a.yaml");

        let reading = TAGGED.replace("print(", "parser.parse_args(); print(");
        assert_eq!(unused(&reading, line), (line.to_owned(), String::new()));
    }
}
