//! The paths that Python code tests, tries to read or lists. If they are absent, it goes on with another result.
//!
//! The node cannot report these: the job usually creates such a file at once, and a listing makes no failed lookup.

mod syntax;
mod values;

use std::path::{Path, PathBuf};

use formats::weights::is_model;

use self::syntax::{Call, Statement, calls, split, statements};
use self::values::{Names, Values, joined};
use super::earlier::find_below;
use super::lines::{has_output_word, identifier, is_output_in};
use super::paths::is_in_environment_or_git;
use super::patterns::{deletes, paths_matching};
use super::source::{extension, source_of};
use super::templates::{COMPUTED, widest};
use super::{MAX_FILE_BYTES, MAX_FILES, Scan, normalized, relative};

const MAX_PROBES: usize = 2_000;
/// These tell whether a file exists, or go on with its content if it does.
const TESTS: [&str; 6] = [
    "exists", "lexists", "isfile", "is_file", "access", "connect",
];
/// A function with one of these in its name runs only if the user asks for a model.
const REQUESTS: [&str; 6] = ["resume", "restore", "pretrain", "load", "eval", "test"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Probe {
    /// Of a single file.
    Test,
    /// The same in code that this command may not reach.
    Optional,
    Listing,
    /// A search for modules to import.
    Discovery,
    /// The code takes the name of a directory.
    Name,
}

/// Whether the head of a block makes a call in it depend on an option that is not known to be on, as `if args.resume` does.
fn is_optional(head: &str, call: &Call<'_>, names: &Names) -> bool {
    let Some((keyword, rest)) = head.split_once(' ') else {
        return false;
    };
    let is_off = |condition: &str| {
        let option = condition.trim_end_matches(" is not None");
        let is_option =
            option.split('.').all(|part| identifier(part) == part) || option.ends_with("']");
        is_option && !names.is_on(option)
    };
    match keyword {
        "def" => {
            !names.is_on("resume") && REQUESTS.iter().any(|word| identifier(rest).contains(word))
        }
        "if" | "elif" => (split(rest, " and ").into_iter())
            .any(|part| !part.contains(call.whole) && is_off(part)),
        _ => false,
    }
}

/// Whether a call reads a file in code that catches the error.
fn is_tried_read(call: &Call<'_>, blocks: &[&Statement]) -> bool {
    let reads = [
        "open",
        "File",
        "stat",
        "getsize",
        "getmtime",
        "from_pretrained",
    ]
    .contains(&call.name)
        || ["load", "read", "copy"]
            .iter()
            .any(|word| call.name.contains(word));
    let modes = ["'w'", "'wb'", "'w+'", "'a'", "'x'"];
    let writes = (call.arguments.iter()).any(|text| modes.iter().any(|mode| text.ends_with(mode)));
    // A handler further out is for other errors.
    let mut heads = blocks.iter().rev().map(|head| head.text.as_str());
    let nearest = heads.find(|head| !head.starts_with("with ") || head.contains("suppress("));
    reads && !writes && nearest.is_some_and(|head| head == "try" || head.starts_with("with "))
}

/// What a call looks for. `blocks` are the heads of the blocks around it.
fn probe_of(call: &Call<'_>, blocks: &[&Statement], names: &Names) -> Option<(Probe, Values)> {
    let first = call.arguments.first().copied();
    let path = || names.values(first.unwrap_or(call.receiver));
    let below =
        |directory: Values, pattern: &str| joined([directory, vec![pattern.to_owned()]], "/");
    let is_function = call.receiver.is_empty()
        || ["glob", "gfile"]
            .iter()
            .any(|name| call.receiver.ends_with(name));
    match call.name {
        "glob" | "iglob" if is_function => Some((Probe::Listing, path())),
        "glob" => Some((
            Probe::Listing,
            joined([names.values(call.receiver), path()], "/"),
        )),
        "rglob" => Some((
            Probe::Listing,
            joined([names.values(call.receiver), path()], "/**/"),
        )),
        "listdir" | "scandir" | "iterdir" | "walk" => Some((Probe::Listing, below(path(), "*"))),
        "iter_modules" | "walk_packages" => {
            let directory = first?.strip_circumfix('[', ']')?;
            Some((Probe::Discovery, below(names.values(directory), "*.py")))
        }
        // These add extensions to the name of their store.
        "open" if call.receiver.starts_with("dbm") || call.receiver == "shelve" => Some((
            Probe::Test,
            joined([path(), vec![String::new(), ".*".to_owned()]], ""),
        )),
        "open"
            if call
                .arguments
                .iter()
                .any(|mode| ["'a+'", "'ab+'", "'a+b'"].contains(mode)) =>
        {
            Some((
                Probe::Test,
                if call.arguments.len() > 1 {
                    path()
                } else {
                    names.values(call.receiver)
                },
            ))
        }
        "basename" => Some((Probe::Name, path())),
        "split" | "rsplit" if first.is_some_and(|text| text == "'/'" || text.ends_with(".sep")) => {
            Some((Probe::Name, names.values(call.receiver)))
        }
        "discover" => Some((Probe::Discovery, below(path(), "test*.py"))),
        name if TESTS.contains(&name) || is_tried_read(call, blocks) => {
            let is_optional = blocks
                .iter()
                .any(|head| is_optional(&head.text, call, names));
            Some((
                if is_optional {
                    Probe::Optional
                } else {
                    Probe::Test
                },
                path(),
            ))
        }
        _ => None,
    }
}

/// The paths whose name a statement takes by an attribute.
fn named_paths(statement: &str, names: &Names) -> Values {
    let as_calls = ["name", "stem", "parts"]
        .iter()
        .fold(statement.to_owned(), |text, name| {
            text.replace(&format!(".{name}"), ".name()")
        });
    let calls = calls(&as_calls)
        .into_iter()
        .filter(|call| call.name == "name");
    Vec::from_iter(calls.flat_map(|call| names.values(call.receiver)))
}

/// The probes of one module. It also tells `names` what the module defines.
fn probes_in(module: &[Statement], names: &mut Names) -> Vec<(Probe, String)> {
    let (mut found, mut blocks) = (Vec::new(), Vec::<&Statement>::new());
    for (at, statement) in module.iter().enumerate() {
        blocks.retain(|head| head.indent < statement.indent);
        let body = module
            .get(at + 1)
            .filter(|next| next.indent > statement.indent);
        blocks.extend(body.map(|_| statement));

        let calls = calls(&statement.text);
        // Code that clears the results of earlier runs does not depend on them.
        if !deletes(&statement.text) && !body.is_some_and(|next| deletes(&next.text)) {
            for (probe, values) in calls
                .iter()
                .filter_map(|call| probe_of(call, &blocks, names))
            {
                found.extend(values.into_iter().map(|template| (probe, template)));
            }
        }
        for path in named_paths(&statement.text, names) {
            found.push((Probe::Name, path));
        }
        names.see(statement, &calls);
    }
    found
}

/// The names that the command and its variables give values.
fn names_of(command: &[String], variables: &[(String, String)]) -> Names {
    let mut names = Names::default();
    let script = command.iter().position(|word| word.ends_with(".py"));
    let script = script.or_else(|| {
        Some(
            command
                .iter()
                .position(|word| word == "-m" || word == "-c")?
                + 1,
        )
    });
    names.arguments = Vec::from_iter(command.iter().skip(script.unwrap_or(0) + 1).cloned());
    for words in command.windows(2) {
        let option = words[0]
            .strip_prefix("--")
            .filter(|_| !words[1].starts_with('-'));
        if let Some((name, value)) = words[1].split_once('=').or(option.zip(Some(&words[1]))) {
            names.give(
                name.trim_start_matches(['-', '+']),
                &super::templates::of_python(value),
            );
        }
    }
    let followers = command.iter().skip(1).map(String::as_str).chain(["--"]);
    for (word, next) in command.iter().zip(followers) {
        if word.starts_with("--") && !word.contains('=') && next.starts_with("--") {
            names.give(&word[2..], "True");
        }
    }
    names.share("HOME", vec!["~".to_owned()]);
    for (name, value) in variables {
        names.give(name, value);
    }
    names
}

/// A test for a directory or a console log only prepares to write it.
fn is_tested_input(probe: Probe, path: &Path) -> bool {
    let is_of_model = || is_model(path.to_string_lossy().trim_end_matches(".tar"));
    path.is_file() && extension(path) != "log" && !(probe == Probe::Optional && is_of_model())
}

impl Scan<'_> {
    /// Whether a line has listings, and states for each a directory that neither lies in the checkout nor contains it.
    pub(super) fn lists_only_outside_checkout(&self, line: &str) -> bool {
        let is_outside = |pattern: String| {
            let fixed = pattern.split([COMPUTED, '*', '?', '[']).next();
            let directory = fixed.and_then(|fixed| fixed.rsplit_once('/'));
            let path = normalized(&self.start.join(directory.unwrap_or_default().0));
            !path.starts_with(&self.code.root) && !self.code.root.starts_with(&path)
        };
        let statements = statements(line);
        let calls = statements.iter().flat_map(|one| calls(&one.text));
        let probes = calls.filter_map(|call| probe_of(&call, &[], &Names::default()));
        let listings = probes.filter(|(probe, _)| *probe == Probe::Listing);
        let mut patterns = listings.flat_map(|(_, patterns)| patterns).peekable();
        patterns.peek().is_some() && patterns.all(is_outside)
    }

    pub(super) fn add_probed_paths(&mut self, command: &[String], variables: &[(String, String)]) {
        let is_own = |file: &&PathBuf| {
            self.is_available(file)
                && file
                    .metadata()
                    .is_ok_and(|file| file.len() <= MAX_FILE_BYTES)
        };
        let sources = self
            .files
            .iter()
            .filter(is_own)
            .map(|file| (file, source_of(file)));

        let (mut names, mut modules) = (names_of(command, variables), Vec::new());
        let inline = command
            .windows(3)
            .find(|words| words[0].contains("python") && words[1] == "-c");
        modules.extend(inline.map(|words| ("-c".to_owned(), statements(&words[2]))));
        for (file, (kind, text)) in sources {
            if formats::settings::is_settings(&file.to_string_lossy()) {
                for (name, value) in text.lines().filter_map(|line| line.split_once([':', '='])) {
                    let plain = |text: &str| text.trim_matches([' ', '"', '\'', ',']).to_owned();
                    let value = plain(value.split(" #").next().unwrap_or(value));
                    if value.contains(char::is_alphabetic) {
                        names.share(&plain(name), vec![value]);
                    }
                }
            } else if kind == "py" || text.contains("<<") {
                modules.push((relative(&self.start, file), statements(&text)));
            }
        }

        // The first pass learns the names that later code defines for earlier code.
        let mut probes = std::collections::BTreeSet::new();
        for _pass in 0..2 {
            probes.clear();
            for (path, module) in &modules {
                names.start_module(path.clone());
                probes.extend(probes_in(module, &mut names));
            }
        }
        for (probe, template) in probes.into_iter().take(MAX_PROBES) {
            match probe {
                Probe::Name => self.see_name_of(&template),
                Probe::Test | Probe::Optional if template.starts_with("~/") => {
                    self.add_probe_in_home(probe, &template[2..]);
                }
                _ => self.add_probe(probe, template.trim_start_matches("./")),
            }
        }
    }

    fn add_probe_in_home(&mut self, probe: Probe, template: &str) {
        // A computed first part would match anything in the home.
        let home = std::env::home_dir().filter(|_| !template.starts_with([COMPUTED, '*']));
        let Some(home) = home else {
            return;
        };
        let found = paths_matching(&home, &widest(template)).into_iter();
        let inputs = found.filter(|path| is_tested_input(probe, path));
        let names = inputs.map(|path| relative(&home, &path));
        self.tested_in_home.extend(names.take(MAX_FILES));
    }

    fn add_probe(&mut self, probe: Probe, template: &str) {
        let (first, name) = (template.split('/').next(), template.rsplit('/').next());
        let has_directory =
            first != name && first.is_some_and(|first| !first.starts_with([COMPUTED, '*']));
        let is_fixed = |text: &str| !text.contains([COMPUTED, '*']);
        if probe == Probe::Listing {
            self.see_template(template);
        }

        let found = if has_directory
            || is_fixed(template)
            || probe == Probe::Test && first == name && template.contains(char::is_alphanumeric)
            || probe == Probe::Discovery && !template.contains(COMPUTED)
        {
            paths_matching(&self.start, &widest(template))
        } else if let Some(name) = name.filter(|name| is_fixed(name) && name.contains('.')) {
            // Its directory is unknown, so it may be any that the code writes to.
            let is_wanted = |path: &Path| path.ends_with(name) && !self.is_available(path);
            Vec::from_iter(
                self.written
                    .iter()
                    .find_map(|path| find_below(path, is_wanted)),
            )
        } else {
            return;
        };
        let found = found.iter().map(|path| normalized(path));
        // An absolute path may exist on the node too.
        let may_be_far =
            template.starts_with("..") && matches!(probe, Probe::Test | Probe::Optional);
        let parent = self.code.root.parent();
        let lacking = Vec::from_iter(
            found
                .filter(|path| may_be_far || parent.is_some_and(|parent| path.starts_with(parent)))
                .filter(|path| self.is_probed_input(probe, path))
                .take(MAX_FILES),
        );
        self.tested.extend(lacking);
    }

    fn is_probed_input(&self, probe: Probe, path: &Path) -> bool {
        let name = relative(&self.code.root, path);
        let is_wanted = match probe {
            Probe::Test | Probe::Optional => is_tested_input(probe, path),
            Probe::Listing => path.parent().is_some_and(|parent| {
                // The other rules name what a directory lacks if the code spells its name.
                let is_unnamed = || {
                    path.is_file()
                        && self.is_submitted(parent)
                        && !is_output_in(parent, path)
                        && !path.ancestors().any(|above| self.read.contains(above))
                };
                has_output_word(&relative(&self.code.root, parent))
                    || self.written.contains(parent)
                    || is_unnamed()
            }),
            Probe::Discovery | Probe::Name => true,
        };
        is_wanted
            && !name.contains("__pycache__")
            && !self.is_available(path)
            && !is_in_environment_or_git(path)
    }
}
