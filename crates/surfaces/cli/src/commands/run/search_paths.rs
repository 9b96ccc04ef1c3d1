//! The modules and shared libraries that the code finds through a search path of the shell, and that the job will not have.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::SubmitRequest;

use super::included::{normalized, quoted, relative};
use super::inputs::too_far;

/// Read of one directory.
const MAX_ENTRIES: usize = 2_000;

fn entries_of(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries.take(MAX_ENTRIES).map(|entry| entry.path())
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    (path.extension()).is_some_and(|own| extensions.iter().any(|wanted| own == *wanted))
}

/// The first of the `wanted` modules in a directory. Installed packages do not count, since they are part of the environment.
fn module_in(directory: &Path, wanted: &BTreeSet<&str>) -> Option<PathBuf> {
    let metadata =
        entries_of(directory).filter(|path| has_extension(path, &["dist-info", "egg-info"]));
    let lists = metadata.flat_map(|path| ["RECORD", "top_level.txt"].map(|name| path.join(name)));
    let installed = Vec::from_iter(lists.flat_map(|list| formats::text::read(&list))).join("\n");
    let installed = BTreeSet::from_iter(
        installed
            .lines()
            .flat_map(|line| line.split(['/', '.', ',']).next()),
    );
    entries_of(directory).find(|path| {
        let name = path
            .file_prefix()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        let is_code = |path: PathBuf| has_extension(&path, &["py", "so"]);
        wanted.contains(name)
            && !installed.contains(name)
            && (is_code(path.clone()) || entries_of(path).any(is_code))
    })
}

/// A shared library in a directory in or beside the checkout. Those of environments and drivers belong to their machine.
fn own_library_in(directory: &Path, root: &Path) -> Option<PathBuf> {
    let is_near = directory
        .ancestors()
        .take(3)
        .any(|above| Some(above) == root.parent() && above != "/")
        || directory.starts_with(root);
    let text = directory.to_string_lossy();
    let is_of_machine = ["cuda", "conda", "nvidia", "venv", "site-packages", "/."]
        .iter()
        .any(|word| text.contains(word));
    let mut files = entries_of(directory).filter(|_| is_near && !is_of_machine);
    files.find(|path| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().contains(".so"))
    })
}

/// Names the first such module or library. `imported` has the first names of the modules that the code imports.
pub(super) fn warning(
    (root, start): (&Path, &Path),
    request: &SubmitRequest,
    imported: &BTreeSet<String>,
    is_left_out: impl Fn(&Path) -> bool,
) -> Option<String> {
    let places = |variable: &str| {
        let value = std::env::var(variable).unwrap_or_default();
        Vec::from_iter(
            value
                .split(':')
                // Inside a job, muster has entries of its own.
                .filter(|entry| !entry.is_empty() && !entry.contains("/.muster"))
                .map(|entry| normalized(&start.join(entry))),
        )
    };
    // A word of the command may name a module that the code imports by its name.
    let words = request
        .command
        .iter()
        .skip(1)
        .filter(|word| !word.ends_with(".py"));
    let words = words.flat_map(|word| word.rsplit('=').next()?.split(['.', ':']).next());
    let mut wanted = BTreeSet::from_iter(imported.iter().map(String::as_str).chain(words));
    wanted.extend((!imported.is_empty()).then_some("sitecustomize"));

    let of_python = places("PYTHONPATH").into_iter().find_map(|place| {
        let is_archive = place.is_file() && !imported.is_empty();
        let module = if is_archive { place.clone() } else { module_in(&place, &wanted)? };
        is_left_out(&module).then_some(())?;
        let name = module.file_prefix()?.to_string_lossy();
        let path = relative(start, if place == start { &module } else { &place });
        Some(too_far((root, start), &place).unwrap_or_else(|| {
            format!("the code imports {name} from {path}, which the job will not have: add `--include {}`", quoted(&path))
        }))
    });
    let is_given = request
        .variables
        .iter()
        .any(|(name, _)| name == "LD_LIBRARY_PATH");
    of_python.or_else(|| {
        let mut places = places("LD_LIBRARY_PATH").into_iter().filter(|_| !is_given);
        let library = relative(start, &places.find_map(|place| own_library_in(&place, root))?);
        Some(format!(
            "your LD_LIBRARY_PATH leads to {library}, but a job has that of its node; if it needs the library, submit its directory and add `--env LD_LIBRARY_PATH=DIRECTORY`"
        ))
    })
}
