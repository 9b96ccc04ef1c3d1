//! Programs on the user's `PATH` that a job would silently do without or replace, and the settings of git.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::SubmitRequest;

use super::Scan;
use super::functions::called;
use super::source::source_of;

/// What precedes the name of a program whose existence the code tests.
const TESTS: [&str; 7] = [
    "which(",
    "find_executable(",
    "command -v ",
    "which ",
    "type -P ",
    "type -p ",
    "if hash ",
];
/// Jobs have these on their `PATH`.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin", "/usr/local/bin"];
/// Jobs get these from muster.
const PROVIDED: [&str; 7] = ["python", "python3", "pip", "uv", "muster", "srun", "conda"];

fn tested_programs(text: &str) -> impl Iterator<Item = &str> {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let rests = lines.flat_map(|line| TESTS.iter().flat_map(move |test| line.split(test).skip(1)));
    rests.filter_map(|rest| {
        let is_end = |letter: char| !letter.is_ascii_alphanumeric() && !"_-.+".contains(letter);
        let name = rest.trim_start_matches(['"', '\'']).split(is_end).next()?;
        (!name.is_empty() && !PROVIDED.contains(&name)).then_some(name)
    })
}

/// The directory in which the user's shell finds a program, unless the job has it from the system or a virtual environment.
fn own_directory_of(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let directory = std::env::split_paths(&path).find(|place| place.join(program).is_file())?;
    let is_of_system = SYSTEM_DIRECTORIES
        .iter()
        .any(|system| directory == Path::new(system));
    (!is_of_system && !directory.with_file_name("pyvenv.cfg").exists()).then_some(directory)
}

/// The programs that a script of this kind starts by name.
fn started_programs<'a>(kind: &str, text: &'a str) -> Vec<&'a str> {
    const CALLS: [&str; 5] = [
        "subprocess.",
        "os.system(",
        "popen(",
        "Popen(",
        "check_output(",
    ];
    if kind != "py" {
        return Vec::from_iter(called(text));
    }
    let lines = text
        .lines()
        .filter(|line| CALLS.iter().any(|call| line.contains(call)));
    let commands = lines.filter_map(|line| line.split(['"', '\'']).nth(1));
    Vec::from_iter(commands.flat_map(called))
}

/// Whether the user's own program in `directory` hides one of the system. Package managers install the same tools, so theirs do not count.
fn hides_system_program(directory: &Path, program: &str, checkout: &Path) -> bool {
    let home = std::env::var_os("HOME").map(PathBuf::from);
    let mut own_places = home.as_deref().into_iter().chain(checkout.parent());
    let is_own = directory.is_relative() || own_places.any(|place| directory.starts_with(place));
    let is_managed = directory.with_file_name("conda-meta").exists()
        || ["brew", "nix", "shims"]
            .iter()
            .any(|word| directory.to_string_lossy().contains(word));
    let real = |directory: &Path| directory.join(program).canonicalize().into_iter().next();
    let mut of_system = SYSTEM_DIRECTORIES
        .iter()
        .filter_map(|system| real(Path::new(system)));
    is_own
        && !is_managed
        && of_system
            .next()
            .is_some_and(|other| Some(other) != real(directory))
}

/// Whether a line runs `git config` with one name and no value.
fn reads_git_setting(line: &str) -> bool {
    let words = line.split(|letter: char| letter.is_whitespace() || "\"',[(`".contains(letter));
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let Some(at) = words.windows(2).position(|pair| pair == ["git", "config"]) else {
        return false;
    };
    let mut rest = words[at..].iter().skip_while(|word| !word.contains('.'));
    let ends_command = |word: &str| word.contains([')', ']', '|', ';', '>', '=']);
    (rest.next())
        .is_some_and(|name| ends_command(name) || rest.next().is_none_or(|next| ends_command(next)))
}

impl Scan<'_> {
    pub(super) fn git_settings_warning(&self) -> Option<String> {
        let reads = |file: &&PathBuf| {
            let text = source_of(file).1;
            let mut lines = text.lines().filter(|line| !line.trim().starts_with('#'));
            lines.any(|line| {
                line.contains("config") && !line.contains("remote.") && reads_git_setting(line)
            })
        };
        let file = super::relative(&self.start, self.files.iter().find(reads)?);
        Some(format!(
            "{file} reads `git config`, but a job does not get your settings of git; pass the value with `--env`"
        ))
    }

    pub(super) fn program_warning(&self, request: &SubmitRequest) -> Option<String> {
        if request.variables.iter().any(|(name, _)| name == "PATH") {
            return None;
        }
        let sources = self.files.iter().map(|file| source_of(file));
        let sources = Vec::from_iter(sources.chain([("sh", request.command.join(" "))]));
        let tested = sources.iter().flat_map(|(_, text)| tested_programs(text));
        let tested = tested.filter_map(|name| Some(own_directory_of(name)?.join(name)));

        let scripts = sources
            .iter()
            .filter(|(kind, _)| !formats::settings::is_settings(&format!("a.{kind}")));
        let started =
            BTreeSet::from_iter(scripts.flat_map(|(kind, text)| started_programs(kind, text)));
        let by_name = started.into_iter().filter(|name| {
            !name.contains('/') && !name.starts_with("python") && !PROVIDED.contains(name)
        });
        let hiding = by_name.filter_map(|name| {
            let directory = own_directory_of(name)?;
            hides_system_program(&directory, name, &self.code.root).then(|| directory.join(name))
        });
        let own = BTreeSet::from_iter(tested.chain(hiding));
        let own = Vec::from_iter(own.iter().map(|path| path.display().to_string()));
        (!own.is_empty()).then(|| {
            format!(
                "the code looks for {}, but a job has the PATH of its node; if the node has the same directories, add `--env PATH`",
                api::abridged(&own)
            )
        })
    }
}
