//! Paths in a submission that point into the submitter's checkout.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::SubmitRequest;
use types::WORKSPACE_PATH;

use super::included::{normalized, quoted, relative};
use super::{inputs, search_paths, spelling};
use crate::capture::Capture;

/// Entries of a submitted directory among which an ignored file is looked for.
const MAX_ENTRIES: usize = 2_000;
/// Endings of what tools build from the code.
const BUILT: [&str; 6] = [".pyc", ".so", ".o", ".egg-info", "build", "~"];
const MAX_WARNINGS: usize = 5;
const SEARCH_PATH: &str = "PYTHONPATH";
/// In the name of an option, these mark a place for results, which an earlier run has left in the checkout.
const OUTPUT_WORDS: [&str; 9] = [
    "o", "out", "outdir", "output", "outputs", "save", "log", "logdir", "results",
];

/// Gives the job the entries of the shell's `PYTHONPATH` that lead to the submitted code or into a data set, unless the variable is set by an option.
pub(super) fn pass_search_path(request: &mut SubmitRequest, code: &Capture) {
    let start = code.root.join(&code.working_directory);
    let search_path = std::env::var(SEARCH_PATH).unwrap_or_default();
    let data = request
        .data
        .iter()
        .filter(|data| !["", "."].contains(&data.path.as_str()));
    let included = Vec::from_iter(data.map(|data| normalized(&start.join(&data.path))));
    let in_job = |entry: &str| {
        let (path, real) = (
            normalized(&start.join(entry)),
            start.join(entry).canonicalize().unwrap_or_default(),
        );
        let inside = real.strip_prefix(&code.root);
        if inside.is_ok_and(|inside| code.contains(&inside.to_string_lossy())) {
            return Some(entry.to_owned());
        }
        let is_included = included.iter().any(|above| path.starts_with(above));
        is_included.then(|| format!("{WORKSPACE_PATH}/{}", relative(&code.root, &path)))
    };
    // Python reads an empty entry as the current directory.
    let entries = search_path
        .split(':')
        .map(|entry| if entry.is_empty() { "." } else { entry });
    let entries = Vec::from_iter(entries.filter_map(in_job));
    let is_given = request
        .variables
        .iter()
        .any(|(name, _)| name == SEARCH_PATH);
    if !search_path.is_empty() && !entries.is_empty() && !is_given {
        request
            .variables
            .push((SEARCH_PATH.to_owned(), entries.join(":")));
    }
}

/// Whether `word` is the value of an option such as `--output-dir` or `log_dir=`.
pub(super) fn is_output(before: &str, word: &str) -> bool {
    let option = Some(before).filter(|before| before.starts_with('-') && !before.contains('='));
    let name = word.split_once('=').map(|(name, _)| name).or(option);
    name.is_some_and(|name| {
        name.split(['-', '_', '.'])
            .any(|part| OUTPUT_WORDS.contains(&part))
    })
}

/// The absolute and the relative paths that options name.
fn declared_paths(request: &SubmitRequest) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let mounts = request
        .mounts
        .iter()
        .filter_map(|mount| mount.rsplit(':').find(|part| part.starts_with('/')));
    let data = request.data.iter().map(|data| data.path.as_str());
    let after = request
        .after
        .iter()
        .filter_map(|text| Some(text.split_once(':')?.1));
    let results = request
        .outputs
        .iter()
        .chain([&request.checkpoint_directory])
        .map(String::as_str);
    let declared = mounts.chain(data).chain(after).chain(results);
    let declared = declared.filter(|path| !["", ".", "./"].contains(path));
    declared
        .map(PathBuf::from)
        .partition(|path| path.is_absolute())
}

/// What the job lacks of the paths that exist here.
pub(super) struct Lacking {
    pub(super) warnings: Vec<String>,
    /// Directories for results, relative to the root. The job needs them, but not their files.
    pub(super) directories: Vec<String>,
}

/// A copy to analyze, in which every path into the checkout starts with its root.
pub(super) fn with_canonical_paths(request: &SubmitRequest, root: &Path) -> SubmitRequest {
    let mut copy = request.clone();
    for text in texts_of(&mut copy) {
        *text = spelling::canonical(text, root);
    }
    copy
}

fn texts_of(request: &mut SubmitRequest) -> impl Iterator<Item = &mut String> {
    let values = request.variables.iter_mut().chain(&mut request.parameters);
    values.map(|(_, value)| value).chain(&mut request.command)
}

/// Rewrites absolute paths into the checkout so that they lead to the submitted code. The job finds its environment at `link`.
pub(super) fn redirect(
    request: &mut SubmitRequest,
    code: &Capture,
    named: inputs::Named,
    link: Option<&str>,
    sweep: &mut String,
) -> Lacking {
    let start = code.root.join(&code.working_directory);
    let (shared, provided) = declared_paths(request);
    named.add_hints_to(request);
    let mut checkout = Checkout {
        code,
        names: names_of(&code.root, &code.working_directory),
        shared,
        provided: (provided.iter().map(|path| start.join(path)))
            .chain(link.map(|path| code.root.join(path)))
            .collect(),
        warnings: BTreeSet::new(),
        warned: Vec::new(),
    };
    let mut before = String::new();
    for text in texts_of(request) {
        if !is_output(&before, text) {
            checkout.check_relative(text, &start);
        }
        *text = checkout.rewritten(text);
        before.clone_from(text);
    }
    for values in sweep
        .split_whitespace()
        .filter(|values| !is_output("", values))
    {
        checkout.check_relative(values, &start);
    }
    *sweep = checkout.rewritten(sweep);
    for path in &named.temporary {
        checkout.check_temporary(path, true);
    }
    // What the code reads is an input, even if `--output` names it too.
    for output in &request.outputs {
        if let Some(at) = checkout
            .provided
            .iter()
            .position(|path| *path == start.join(output))
        {
            checkout.provided.remove(at);
        }
    }
    for path in &named.paths {
        if !checkout.warned.iter().any(|known| path.starts_with(known)) {
            checkout.check_directory(path, &start);
        }
    }
    let is_new = |path: &&PathBuf| {
        let is_warned = checkout
            .warned
            .iter()
            .any(|known| path.starts_with(known) || known.starts_with(path));
        checkout.is_left_out(path) && !is_warned
    };
    let of_code = inputs::warnings_of((&code.root, &start), named.paths.iter().filter(is_new));
    let lacks = |path: &Path| checkout.is_left_out(path);
    let of_imports = search_paths::warning((&code.root, &start), request, &named.imported, lacks);
    let absent = named.output_directories.iter().filter(is_new);
    let directories = output_directories(absent, &code.root);
    let of_scripts = of_code.into_iter().chain([of_imports]).flatten();
    let warnings = abridged(checkout.warnings).into_iter().chain(of_scripts);
    let has_stage = request.after.iter().any(|one| one.ends_with(":."));
    let condition = if has_stage {
        " (unless --after provides it)"
    } else {
        ""
    };
    let warnings = warnings.map(|warning| warning + condition);
    Lacking {
        warnings: Vec::from_iter(warnings.chain(named.warnings)),
        directories,
    }
}

/// Those that the job can get, inside the checkout or beside it, relative to its root.
fn output_directories<'a>(absent: impl Iterator<Item = &'a PathBuf>, root: &Path) -> Vec<String> {
    let is_real = |path: &&PathBuf| path.canonicalize().is_ok_and(|real| real == **path);
    let is_valid = |path: &String| {
        types::validate_tree_path(path.trim_prefix("../")).is_ok() && !path.starts_with(".git/")
    };
    Vec::from_iter(
        absent
            .filter(is_real)
            .map(|path| relative(root, path))
            .filter(is_valid),
    )
}

fn abridged(warnings: BTreeSet<String>) -> Vec<String> {
    let mut warnings = Vec::from_iter(warnings);
    if warnings.len() > MAX_WARNINGS {
        let more = warnings.split_off(MAX_WARNINGS).len();
        warnings.push(format!("the same holds for {more} more paths"));
    }
    warnings
}

/// The canonical root, and the shell's name for it if that goes through a link.
pub(super) fn names_of(root: &Path, working_directory: &str) -> Vec<String> {
    let shell = PathBuf::from(std::env::var_os("PWD").unwrap_or_default());
    let shell_root = shell
        .ancestors()
        .nth(Path::new(working_directory).components().count());
    let alias = shell_root
        .filter(|path| *path != root && path.canonicalize().is_ok_and(|real| real == root));
    let names = alias
        .into_iter()
        .chain([root])
        .filter(|path| path.parent().is_some());
    names
        .map(|path| path.to_string_lossy().into_owned())
        .collect()
}

struct Checkout<'a> {
    code: &'a Capture,
    names: Vec<String>,
    /// Declared as directories of the node.
    shared: Vec<PathBuf>,
    /// Written by the job, or put there for it.
    provided: Vec<PathBuf>,
    warnings: BTreeSet<String>,
    /// The relative paths among them.
    warned: Vec<PathBuf>,
}

impl Checkout<'_> {
    fn rewritten(&mut self, text: &str) -> String {
        let code = self.code;
        spelling::replaced(text, &code.root, |written, inside| {
            (self.is_in_workspace(written, inside.trim_matches('/')))
                .then(|| format!("{WORKSPACE_PATH}{inside}"))
        })
    }

    fn is_in_workspace(&mut self, written: &str, inside: &str) -> bool {
        if self
            .shared
            .iter()
            .any(|shared| Path::new(written).starts_with(shared))
        {
            return false;
        }
        if !self.is_left_out(&self.code.root.join(inside)) {
            return true;
        }
        self.warnings.insert(format!(
            "{written} is not part of the submitted code; the job finds it only on a node that has this path (see --data and --mount)"
        ));
        false
    }

    fn check_relative(&mut self, word: &str, start: &Path) {
        let value = word.rsplit('=').next().unwrap_or(word);
        // argparse reads more arguments from `@FILE`.
        let listed = value.trim_start_matches('@').split(',');
        for path in listed.chain([value]) {
            self.check_path(path, start);
        }
    }

    fn check_path(&mut self, path: &str, start: &Path) {
        if !path.is_empty() && !path.starts_with('/') && self.is_left_out(&start.join(path)) {
            let (root, whole) = (&self.code.root, normalized(&start.join(path)));
            let included = relative(start, inputs::includable(root, &whole));
            self.warnings.insert(inputs::too_far((root, start), &whole).unwrap_or_else(|| format!(
                "{path} is not submitted, because it is ignored or outside the checkout; if the job reads it, add `--include {}`", quoted(&included)
            )));
            self.warned.extend(start.join(path).canonicalize());
            self.warned.push(whole);
        } else if !path.is_empty() && !path.starts_with('/') {
            self.check_directory(&normalized(&start.join(path)), start);
        } else if spelling::first_path(path, &self.code.root).is_none() {
            self.check_temporary(Path::new(path), false);
        }
    }

    /// `is_in_code`: the code may find it through `TMPDIR`, wherever that leads.
    fn check_temporary(&mut self, path: &Path, is_in_code: bool) {
        let own = std::env::temp_dir();
        let follows_variable = is_in_code && path.starts_with(&own) && path != own;
        // A link may lead there from any directory.
        let real = path.canonicalize().unwrap_or_default();
        let Some(place) = [path, &real]
            .into_iter()
            .find_map(inputs::private_directory_of)
            .or(follows_variable.then_some("$TMPDIR"))
        else {
            return;
        };
        let is_elsewhere = self
            .names
            .iter()
            .map(Path::new)
            .chain(self.shared.iter().map(PathBuf::as_path))
            .all(|known| !path.starts_with(known));
        let has_content = || {
            path.is_file()
                || path
                    .read_dir()
                    .is_ok_and(|mut entries| entries.next().is_some())
        };
        if is_elsewhere && has_content() {
            self.warnings.insert(format!(
                "the job has its own {place}, without {}; if it is an input, move it into the checkout or to a directory that the nodes share",
                path.display()
            ));
        }
    }

    /// Warns of a submitted directory that also has ignored files, such as data beside a `.gitkeep`.
    fn check_directory(&mut self, directory: &Path, start: &Path) {
        if start.starts_with(directory)
            || !directory.starts_with(&self.code.root)
            || self.is_left_out(directory)
        {
            return;
        }
        let (mut waiting, mut left) = (vec![directory.to_owned()], MAX_ENTRIES);
        while let Some(next) = waiting.pop() {
            // What cannot be read is not named.
            for entry in next.read_dir().into_iter().flatten().flatten().take(left) {
                left -= 1;
                let name = entry.file_name().to_string_lossy().into_owned();
                let is_built = BUILT.iter().any(|ending| name.ends_with(ending));
                if name.starts_with('.')
                    || is_built
                    || inputs::is_output_in(directory, &entry.path())
                {
                    continue;
                }
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    waiting.push(entry.path());
                } else if self.is_left_out(&entry.path()) {
                    let (path, file) = (relative(start, directory), relative(start, &entry.path()));
                    self.warnings.insert(format!(
                        "{path} has files that are not submitted, such as {file}; if the job reads them, add `--include {}`", quoted(&path)
                    ));
                    self.warned.push(directory.to_owned());
                    return;
                }
            }
        }
    }

    /// Whether it exists here and will not exist in the job's working tree.
    fn is_left_out(&self, path: &Path) -> bool {
        let is_provided = self.provided.iter().any(|provided| {
            // The job has the directories above it, whose other files are checked one by one.
            let is_above = provided.starts_with(path) && path.starts_with(&self.code.root);
            is_above
                || normalized(path).starts_with(normalized(provided))
                || provided
                    .canonicalize()
                    .is_ok_and(|real| path.starts_with(real))
        });
        let is_submitted = |real: PathBuf| {
            let inside = real.strip_prefix(&self.code.root);
            inside.is_ok_and(|inside| self.code.contains(&inside.to_string_lossy()))
        };
        let is_included = path.is_symlink() && self.code.included.contains(&normalized(path));
        !is_provided && !is_included && path.canonicalize().is_ok_and(|real| !is_submitted(real))
    }
}
