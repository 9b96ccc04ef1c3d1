//! `muster run train.ipynb`: the cells of a notebook as a program.

use std::path::Path;

use serde_json::Value;
use types::{ExperimentSpec, parameter_variable};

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
    let warning = code.unused_arguments(&arguments.command);
    let python = ["python3".to_owned(), "-c".to_owned(), code.runner()];
    let notebook = std::mem::take(&mut arguments.command);
    arguments.command = python.into_iter().chain(notebook).collect();
    Ok(warning)
}

/// The code cells of a notebook.
#[derive(Debug, Default)]
struct Code {
    text: String,
    /// The variables that a cell with the tag `parameters` assigns, as papermill has them.
    parameters: Vec<String>,
}

impl Code {
    fn of(notebook: &[u8]) -> Self {
        let notebook = notebook.strip_prefix(b"\xef\xbb\xbf").unwrap_or(notebook);
        let notebook: Value = serde_json::from_slice(notebook).unwrap_or_default(); // The job reports the error.
        let cells = notebook["cells"].as_array().into_iter().flatten();
        let mut code = Self::default();
        for cell in cells.filter(|cell| cell["cell_type"] == "code") {
            let lines = cell["source"].as_array().into_iter().flatten();
            let text = String::from_iter(lines.chain([&cell["source"]]).filter_map(Value::as_str));
            let mut tags = cell["metadata"]["tags"].as_array().into_iter().flatten();
            if tags.any(|tag| tag == "parameters") {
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

    /// A warning if the command has options that would be recorded as parameters, although the notebook runs without them.
    fn unused_arguments(&self, command: &[String]) -> Option<String> {
        if ARGUMENT_READERS.iter().any(|sign| self.text.contains(sign)) {
            return None;
        }
        let spec = ExperimentSpec {
            command: command.to_vec(),
            ..ExperimentSpec::default()
        };
        let known = Vec::from_iter(self.parameters.iter().map(|name| parameter_variable(name)));
        let names = spec.arguments().into_iter().map(|(name, _)| name);
        let unused =
            Vec::from_iter(names.filter(|name| !known.contains(&parameter_variable(name))));
        (!unused.is_empty()).then(|| {
            format!(
                "no cell reads the argument {}, although it is recorded as a parameter: assign its default in a cell with the tag `parameters`",
                api::abridged(&unused)
            )
        })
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
         "source":["lr = 0.1\n","BATCH_SIZE: int = 8\n","tag = 'a'\n","fast = False\n","sizes = [1]\n","seed = None"]},
        {"cell_type":"code","source":"print([lr, BATCH_SIZE, tag, fast, sizes, seed])"}]}"#;

    #[test]
    fn arguments_and_parameters_replace_the_defaults_of_the_tagged_cell() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.ipynb"), TAGGED).unwrap();
        for (arguments, expected) in [
            ("", "[0.1, 8, 'a', False, [1], 7]"),
            (
                "--lr -1e-3 --batch-size=32 tag=3.10 --fast --sizes [2,3] --seed x",
                "[-0.001, 32, '3.10', True, [2, 3], 'x']",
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
    fn an_argument_that_no_cell_reads_is_named() {
        let command = ["a.ipynb", "--lr", "1", "--batch-size", "2", "--wd", "3"].map(str::to_owned);
        let warning = Code::of(TAGGED.as_bytes()).unused_arguments(&command);
        assert!(warning.unwrap().contains("the argument wd,"));
        let reading = TAGGED.replace("print(", "parser.parse_args(); print(");
        assert_eq!(
            Code::of(reading.as_bytes()).unused_arguments(&command),
            None
        );
    }
}
