//! Finds the files and variables that the code names, and that the job will not have.
//!
//! It reads only what the command starts: the scripts that it names, the modules that those import, and their settings.

mod absolute;
mod advice;
mod appended;
mod build_rules;
mod checkout_name;
mod chosen;
mod command;
mod computed_roots;
mod credentials;
mod directories;
pub(super) mod earlier;
mod file_system;
mod file_times;
mod functions;
mod home;
mod languages;
mod libraries;
mod lines;
mod manifests;
mod node_outputs;
mod omitted;
mod parameters;
mod paths;
mod patterns;
mod plugins;
mod probes;
mod programs;
mod python;
mod script_arguments;
mod settings;
mod shell;
mod sidecars;
mod source;
mod templates;
mod temporary;
mod upward;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use api::SubmitRequest;

pub(super) use self::absolute::{SHARED_MEMORY, SHARED_MEMORY_WARNING};
pub(super) use self::advice::{includable, too_far, warnings_of};
pub(super) use self::credentials::credential_warnings;
use self::directories::OutputDirectories;
pub(super) use self::lines::is_output_in;
use self::source::{extension, is_script, source_of};
pub(super) use self::temporary::private_directory_of;
use self::variables::{names_in_python, variable_warnings};
use super::included::{normalized, relative};
use crate::capture::Capture;
use crate::environment::Library;

const MAX_FILES: usize = 200;
const MAX_FILE_BYTES: u64 = 1 << 20;
/// A larger JSON file is data, not settings.
const MAX_JSON_BYTES: u64 = 16 << 10;
/// Directories in which a bare file name is looked for.
const MAX_DIRECTORIES: usize = 200;
const MAX_NAMED: usize = 20;
const MAX_PLACES: usize = 8;

/// What the code names.
pub(super) struct Named {
    /// Those that exist here, whether or not they are submitted.
    pub(super) paths: BTreeSet<PathBuf>,
    /// Absolute paths in directories for temporary files.
    pub(super) temporary: BTreeSet<PathBuf>,
    /// About variables, file times and the home directory.
    pub(super) warnings: Vec<String>,
    /// Directories that exist here, and that the code writes into without making them.
    pub(super) output_directories: BTreeSet<PathBuf>,
    pub(super) imported: BTreeSet<String>,
    /// For [`SubmitRequest::omitted_names`].
    omitted: Vec<String>,
    /// For [`SubmitRequest::absolute_paths`].
    absolute: Vec<String>,
}

impl Named {
    pub(super) fn add_hints_to(&self, request: &mut SubmitRequest) {
        request.omitted_names.clone_from(&self.omitted);
        request.absolute_paths.clone_from(&self.absolute);
    }
}

struct Scan<'a> {
    code: &'a Capture,
    libraries: &'a [Library],
    start: PathBuf,
    /// Directories with submitted files, nearest to the root first.
    directories: Vec<PathBuf>,
    /// Directories that the job gets as data sets.
    included: Vec<PathBuf>,
    /// The start directory, and those that the code changes to or searches for modules.
    places: Vec<PathBuf>,
    /// Directories outside the checkout that the code searches for modules.
    outer_places: BTreeSet<PathBuf>,
    /// Python variables that hold a directory derived from `__file__` or the start directory.
    anchors: BTreeMap<String, PathBuf>,
    /// Shell variables that hold a directory.
    shell_directories: BTreeMap<String, PathBuf>,
    output_directories: OutputDirectories,
    /// Patterns with computed parts, from the start directory.
    templates: BTreeSet<String>,
    /// The files to read, in order.
    files: Vec<PathBuf>,
    read: BTreeSet<PathBuf>,
    read_by_libraries: BTreeSet<PathBuf>,
    written: BTreeSet<PathBuf>,
    /// The code does something else if one of these paths exists.
    tested: BTreeSet<PathBuf>,
    /// The same for files in the submitter's home, relative to that.
    tested_in_home: BTreeSet<String>,
    /// Small submitted files that the code names. They may be templates.
    texts: BTreeSet<PathBuf>,
    /// The extensions of the started scripts that are neither Python nor shell code.
    languages: BTreeSet<String>,
    /// The first part of the code that depends on the name of the checkout, in words.
    use_of_name: Option<String>,
    variables: BTreeSet<String>,
    assigned: BTreeSet<String>,
    /// The first names of the imported modules.
    imported: BTreeSet<String>,
    /// The named files that have several hard links, by device and inode.
    hard_links: BTreeMap<(u64, u64), BTreeSet<PathBuf>>,
    /// A module lists some directory.
    has_listing: bool,
    lists_start: bool,
    lists_parent: bool,
}

fn nearest_directories(code: &Capture) -> Vec<PathBuf> {
    let parents = code
        .captured_paths()
        .filter(|path| !path.starts_with(".git/"))
        .filter_map(|path| Path::new(path).parent());
    let nearest: BTreeSet<_> = parents
        .map(|path| (path.components().count(), path))
        .collect();
    let nearest = nearest.into_iter().take(MAX_DIRECTORIES);
    nearest.map(|(_, path)| code.root.join(path)).collect()
}

/// Such packages are large, and what they read says nothing about the project.
fn has_installed_packages(directory: &Path) -> bool {
    let mut entries = directory.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| extension(&entry.path()) == "dist-info")
}

pub(super) fn named_by(
    request: &SubmitRequest,
    code: &Capture,
    (python, libraries): (Option<&Path>, &[Library]),
    sweep: &str,
) -> Named {
    let request = &super::checkout_paths::with_canonical_paths(request, &code.root);
    let sweep = &super::spelling::canonical(sweep, &code.root);
    let mut scan = Scan::new(request, code, libraries);
    let start = scan.start.clone();
    let search_path = std::env::var("PYTHONPATH").unwrap_or_default();
    let given_path = request
        .variables
        .iter()
        .rfind(|(name, _)| name == "PYTHONPATH");
    scan.add_search_path(given_path.map_or(&search_path, |(_, path)| path));
    let commands = command::commands(request, sweep);
    commands.iter().for_each(|command| scan.command(command));
    scan.all_files();
    // A module may define a directory that the script which imports it has used.
    if !scan.anchors.is_empty() || scan.places.len() > 1 || !scan.outer_places.is_empty() {
        scan.all_files();
    }
    let replaced = scan.replaced_variable_warning(request);
    for command in commands.iter().take(MAX_PLACES) {
        scan.add_probed_paths(command, &request.variables);
    }
    scan.add_matches_of_templates(request);
    scan.add_earlier_models(&request.command);
    scan.add_variables_of_unnamed_code(&request.command);
    scan.add_variables_of_expanded_files(&request.command);
    scan.add_variables_of_other_languages();
    scan.add_variables_of_interpreters();
    scan.add_dotenv();
    scan.add_plugins();
    scan.add_copies_of_installed_modules(python);
    scan.add_appended_tables(&request.command);
    scan.add_ignored_samples();
    scan.add_files_below_computed_roots(&request.command);
    scan.add_sidecars();

    let given = request
        .variables
        .iter()
        .map(|(name, _)| name)
        .chain(request.secrets.iter().map(|secret| &secret.variable));
    scan.assigned.extend(
        given
            .cloned()
            .chain(request.secrets.iter().map(|secret| secret.name.clone())),
    );
    scan.add_python_variables(&request.command);
    let leads_to_code =
        |path: PathBuf| !path.is_empty() && normalized(&start.join(path)).starts_with(&code.root);
    scan.variables.remove("PYTHONPATH");
    scan.variables.extend(
        std::env::split_paths(&search_path)
            .any(leads_to_code)
            .then(|| "PYTHONPATH".to_owned()),
    );
    let mut warnings = variable_warnings(&(&scan.variables - &scan.assigned));
    warnings.extend(replaced.into_iter().chain(credential_warnings(code, "")));
    warnings.extend(credentials::library_credential_warnings(libraries));
    warnings.extend(scan.other_warnings(request));
    let output_directories = std::mem::take(&mut scan.output_directories).needed();
    Named {
        paths: &(&scan.read - &scan.written) | &scan.tested,
        omitted: scan.omitted_names(&output_directories, &request.command),
        temporary: scan.temporary_inputs(&request.command),
        absolute: scan.absolute_paths(),
        warnings,
        imported: scan.imported,
        output_directories,
    }
}

impl<'a> Scan<'a> {
    fn new(request: &SubmitRequest, code: &'a Capture, libraries: &'a [Library]) -> Self {
        let start = code.root.join(&code.working_directory);
        let paths = request
            .data
            .iter()
            .filter(|data| !["", "."].contains(&data.path.as_str()));
        Self {
            code,
            libraries,
            directories: nearest_directories(code),
            included: Vec::from_iter(paths.map(|data| normalized(&start.join(&data.path)))),
            places: vec![start.clone()],
            start,
            outer_places: BTreeSet::new(),
            anchors: BTreeMap::new(),
            shell_directories: BTreeMap::new(),
            output_directories: OutputDirectories::default(),
            templates: BTreeSet::new(),
            files: Vec::new(),
            read: BTreeSet::new(),
            read_by_libraries: BTreeSet::new(),
            written: BTreeSet::new(),
            tested: BTreeSet::new(),
            tested_in_home: BTreeSet::new(),
            texts: BTreeSet::new(),
            languages: BTreeSet::new(),
            use_of_name: None,
            variables: BTreeSet::new(),
            assigned: BTreeSet::new(),
            imported: BTreeSet::new(),
            hard_links: BTreeMap::new(),
            has_listing: false,
            lists_start: false,
            lists_parent: false,
        }
    }

    fn other_warnings(&self, request: &SubmitRequest) -> Vec<String> {
        let mut warnings = Vec::new();
        warnings.extend(self.file_time_warning(request));
        warnings.extend(self.order_warning(request));
        warnings.extend(self.hard_link_warning());
        warnings.extend(self.program_warning(request));
        warnings.extend(self.function_warning(&request.command));
        warnings.extend(self.outdated_target_warning(&request.command));
        warnings.extend(self.local_checkpoint_warning(request));
        warnings.extend(self.unused_prerequisite_warning(request));
        warnings.extend(self.home_warning(&request.command));
        warnings.extend(self.user_name_warning());
        warnings.extend(self.library_settings_warning(&request.command));
        warnings.extend(self.library_warning());
        warnings.extend(self.checkout_name_warning());
        warnings.extend(self.parent_listing_warning());
        warnings.extend(self.unread_arguments_warning(&request.command));
        warnings.extend(self.alias_warning(&request.command));
        warnings.extend(self.checkout_path_warning());
        warnings.extend(self.shared_memory_warning(&request.command));
        warnings.extend(self.node_output_warning(request));
        warnings.extend(self.parameter_warning(request));
        warnings.extend(self.option_alias_warning(&request.command));
        warnings.extend(self.git_settings_warning());
        warnings
    }

    /// Whether the job has it, with its code or in an included directory.
    fn is_available(&self, path: &Path) -> bool {
        let is_included = self.included.iter().any(|above| path.starts_with(above));
        self.is_submitted(path) || is_included && path.exists()
    }

    /// Notes the directories of a `PYTHONPATH`. An ignored one is an input, unless it is an environment.
    fn add_search_path(&mut self, value: &str) {
        let value = value.replace(types::WORKSPACE_PATH, &self.code.root.to_string_lossy());
        for entry in value.split(':').filter(|entry| !entry.is_empty()) {
            let path = normalized(&self.start.join(shell::without_variable(entry)));
            if self.is_available(&path) {
                self.add_place(&path);
                self.follow_files_in(&path, "sitecustomize");
            } else if path.starts_with(&self.code.root) {
                self.path(&self.start.clone(), &relative(&self.start, &path), "");
            }
        }
    }

    fn is_submitted(&self, path: &Path) -> bool {
        let inside = path.strip_prefix(&self.code.root);
        inside.is_ok_and(|inside| self.code.contains(&inside.to_string_lossy()))
    }

    fn all_files(&mut self) {
        let mut next = 0;
        while let Some(file) = self.files.get(next).cloned() {
            match self.is_packed(&file) {
                true => self.within_libraries(|scan| scan.file(&file)),
                false => self.file(&file),
            }
            next += 1;
        }
    }

    fn add_place(&mut self, path: &Path) {
        let path = normalized(path);
        if self.places.len() < MAX_PLACES
            && self.is_available(&path)
            && !self.places.contains(&path)
            && !has_installed_packages(&path)
        {
            self.places.push(path);
        }
    }

    fn follow(&mut self, path: &Path) {
        let path = normalized(path);
        self.see_language(&path);
        let is_text = [
            "py",
            "sh",
            "bash",
            "sbatch",
            "slurm",
            "yaml",
            "yml",
            "toml",
            "ini",
            "gin",
            "ipynb",
            "cfg",
            "conf",
            "config",
            "properties",
            "args",
            "mk",
        ]
        .contains(&extension(&path))
            || is_script(&path);
        let is_small_json = extension(&path) == "json"
            && path
                .metadata()
                .is_ok_and(|file| file.len() <= MAX_JSON_BYTES);
        if is_text || is_small_json {
            self.add_file(path);
        }
    }

    fn add_file(&mut self, path: PathBuf) {
        if self.files.len() < MAX_FILES
            && (self.is_available(&path) || self.is_packed(&path))
            && !self.files.contains(&path)
        {
            self.files.push(path);
        }
    }

    fn file(&mut self, path: &Path) {
        if path
            .metadata()
            .is_ok_and(|file| file.len() > MAX_FILE_BYTES)
        {
            return;
        }
        let directory = path.parent().unwrap_or(path);
        let (kind, text) = source_of(path);
        if kind == "py" {
            self.follow_named_modules(directory, &text);
            self.variables.extend(names_in_python(path, &text));
        } else {
            self.embedded_python(&text);
        }
        for line in text
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#'))
        {
            self.add_variables_in(line);
            match kind {
                "py" => self.python_line(directory, line),
                "yaml" | "yml" | "json" => self.yaml_line(directory, line.trim_end_matches(',')),
                "toml" | "ini" | "gin" => self.yaml_line(directory, &line.replacen('=', ": ", 1)),
                "cfg" | "conf" | "config" | "properties" | "args" | "txt" => {
                    self.settings_line(directory, line)
                }
                _ => self.shell_line(directory, line),
            }
        }
        if kind == "py" {
            self.add_read_constants(&text);
            self.add_variables_of_chosen_files(directory, text.split(['"', '\'']));
            self.add_filtered_listings(directory, &text);
            self.add_files_above(&text);
        } else {
            self.add_variables_of_chosen_files(directory, text.split([' ', '\n', '"', '\'']));
            let inline = languages::variables_in(&text).map(str::to_owned);
            let bare = variables::bare_names_in_shell(&text).chain(inline);
            self.variables
                .extend(bare.filter(|name| !self.assigned.contains(name)));
        }
    }
}
