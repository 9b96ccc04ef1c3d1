//! `muster run train.ipynb`: the cells of a notebook as a program.

use std::path::Path;

use super::Arguments;
use crate::error::Error;

/// The program is part of the stored command, so it must not contain anything that looks like a placeholder.
const RUNNER: &str = include_str!("notebook.py");

/// A command that begins with a notebook is run by Python, and called as the notebook is.
///
/// # Errors
/// There is no such notebook.
pub(super) fn prepare(arguments: &mut Arguments) -> Result<(), Error> {
    let Some(notebook) = arguments.command.first() else {
        return Ok(());
    };
    let path = Path::new(notebook);
    if path
        .extension()
        .is_none_or(|extension| extension != "ipynb")
    {
        return Ok(());
    }
    let directory = arguments.source.directory().unwrap_or(Path::new("."));
    std::fs::metadata(directory.join(path)).map_err(|source| Error::Source {
        step: "find the notebook",
        path: path.to_owned(),
        source,
    })?;
    if arguments.options.name.is_none() {
        let stem = path.file_stem().and_then(|stem| stem.to_str());
        arguments.options.name = stem.map(str::to_owned);
    }
    let python = ["python3", "-c", RUNNER].map(str::to_owned);
    let notebook = std::mem::take(&mut arguments.command);
    arguments.command = python.into_iter().chain(notebook).collect();
    Ok(())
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
}
