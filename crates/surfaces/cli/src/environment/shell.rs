//! The shell code that a command runs, as far as it shows which environment the command uses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::requirements::joined;

const NOT_SCRIPTS: [&str; 6] = [".txt", ".csv", ".tsv", ".json", ".jsonl", ".md"];
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// Whether it runs uv with this subcommand.
pub(super) fn has_uv(code: &str, verb: &str) -> bool {
    has_subcommand(code, "uv", verb)
}

pub(super) fn has_subcommand(code: &str, tool: &str, verb: &str) -> bool {
    let mut words = shell_words(code).filter(|word| !word.starts_with('-'));
    let mut previous = "";
    words.any(|word| {
        let program = std::mem::replace(&mut previous, word);
        word == verb && program.trim_start_matches('@').rsplit('/').next() == Some(tool)
    })
}

pub(super) fn makes_environment(code: &str) -> bool {
    has_uv(code, "sync")
        || has_uv(code, "venv")
        || code.contains("-m venv")
        || code.contains("virtualenv ")
}

/// Whether it tests for the environment that it would make, and installs nothing. It then relies on an existing one.
pub(super) fn prefers_existing(code: &str) -> bool {
    let words = Vec::from_iter(shell_words(code));
    let is_test = |[option, path]: &[&str; 2]| {
        *option == "-d" && code.contains(&format!("venv {path}"))
            || ["-e", "-f", "-x"].contains(option) && before_bin(path).is_some()
    };
    words.array_windows().any(is_test) && !code.contains("install") && !has_uv(code, "sync")
}

pub(super) fn shell_words(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split(|letter: char| letter.is_whitespace() || "\"';&|=():".contains(letter));
    words.filter(|word| !word.is_empty())
}

/// The directories that it changes to, and then the one in which it starts, all from the root of the code.
pub(super) fn starts_of(code: &str, working_directory: &str) -> Vec<String> {
    let words = Vec::from_iter(shell_words(code));
    let entered = words.windows(2).filter(|pair| pair[0] == "cd");
    let entered = entered.flat_map(|pair| joined(working_directory, pair[1]));
    Vec::from_iter(entered.chain([working_directory.to_owned()]))
}

/// The environment in a word such as `.venv/bin` or `.venv/bin/python`.
pub(super) fn before_bin(word: &str) -> Option<&str> {
    // As after the colon of `${PYTHON:-.venv/bin/python}`.
    let word = word.trim_start_matches('-').trim_end_matches('}');
    let inner = word.rsplit_once("/bin/").map(|(prefix, _)| prefix);
    word.strip_suffix("/bin").or(inner)
}

/// The command, the interpreter of its program, and the scripts or the Makefile that it names, without comments.
pub(super) fn shell_code(start: &Path, command: &[String]) -> String {
    let words = command.iter().flat_map(|word| word.split_whitespace());
    let scripts = words.take(8).filter(|word| {
        !NOT_SCRIPTS.iter().any(|ending| word.ends_with(ending)) && !word.contains("bin/")
    });
    let texts = scripts.map(|name| match script(&start.join(name)) {
        text if name.ends_with(".py") => started_interpreters(&text),
        text => Vec::from_iter(text.lines().map(without_comment)).join("\n"),
    });
    let interpreter = command.first().map(|program| shebang(&start.join(program)));
    let text = Vec::from_iter(
        [command.join(" ")]
            .into_iter()
            .chain(interpreter)
            .chain(makefile(start, command))
            .chain(texts),
    )
    .join("\n");
    Vec::from_iter(
        text.lines()
            .filter(|line| !line.trim_start().starts_with('#')),
    )
    .join("\n")
}

fn without_comment(line: &str) -> &str {
    // An open quote leaves the text before it without words.
    let mut starts = line.match_indices(" #").map(|(at, _)| &line[..at]);
    starts
        .find(|code| shlex::split(code).is_some())
        .unwrap_or(line)
}

/// Empty for anything but a small text file.
fn script(path: &Path) -> String {
    let is_small = path
        .metadata()
        .is_ok_and(|file| file.is_file() && file.len() <= MAX_SCRIPT_BYTES);
    if !is_small {
        return String::new();
    }
    formats::text::read(path).unwrap_or_default()
}

/// The paths such as `.venv/bin/python` that Python code starts: whole strings, and the starts of commands for a shell.
fn started_interpreters(code: &str) -> String {
    let is_launcher = super::starts_programs(code);
    let lines = code.lines().filter(|_| is_launcher);
    let paths = lines.flat_map(|line| {
        let line = line.split('#').next().unwrap_or_default();
        let is_command = super::starts_shell(line);
        let literals = line.split(['"', '\'']).skip(1).step_by(2);
        literals
            .filter(move |literal| is_command || !literal.contains(' '))
            .filter_map(|literal| literal.split(' ').next())
    });
    Vec::from_iter(paths.filter(|path| path.contains("/bin/python"))).join("\n")
}

/// The interpreter of a script. Empty for any other program.
fn shebang(program: &Path) -> String {
    script(program)
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("#!"))
        .unwrap_or_default()
        .to_owned()
}

/// A call of `make`.
pub(crate) struct Make<'a> {
    /// In which it runs its rules.
    pub(crate) directory: PathBuf,
    pub(crate) file: PathBuf,
    goals: BTreeSet<&'a str>,
}

/// The name of an option of make that requires a value, and that value if it is in the same word.
fn option_with_value(word: &str) -> Option<(&str, Option<&str>)> {
    const LONG: &str =
        "directory file makefile eval include-dir old-file assume-old what-if new-file assume-new";
    if let Some(long) = word.strip_prefix("--") {
        let (name, value) = long
            .split_once('=')
            .map_or((long, None), |(name, value)| (name, Some(value)));
        return LONG
            .split(' ')
            .any(|known| known == name)
            .then_some((name, value));
    }
    // The rest of the word after `-O` is its optional value.
    let letters = word.strip_prefix('-')?;
    let at = letters
        .split('O')
        .next()?
        .find(['C', 'f', 'E', 'I', 'o', 'W'])?;
    let (name, value) = letters[at..].split_at(1);
    Some((name, Some(value).filter(|value| !value.is_empty())))
}

impl<'a> Make<'a> {
    pub(crate) fn of(start: &Path, command: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut words = command.into_iter();
        words.next().filter(|program| *program == "make")?;
        let (mut directory, mut name, mut goals) = (start.to_owned(), None, BTreeSet::new());
        while let Some(word) = words.next() {
            let Some((option, attached)) = option_with_value(word) else {
                // The number after `-j` or `-l` is optional.
                let is_goal =
                    !word.starts_with('-') && !word.contains('=') && word.parse::<f64>().is_err();
                goals.extend(is_goal.then_some(word));
                continue;
            };
            let value = attached.or_else(|| words.next())?;
            match option {
                "C" | "directory" => directory.push(value),
                "f" | "file" | "makefile" => name = Some(value),
                _ => {}
            }
        }
        let usual = ["GNUmakefile", "makefile", "Makefile"];
        let name = name.or_else(|| {
            usual
                .into_iter()
                .find(|name| directory.join(name).is_file())
        })?;
        Some(Self {
            file: directory.join(name),
            directory,
            goals,
        })
    }
}

/// The Makefile of a `make` command.
fn makefile(start: &Path, command: &[String]) -> Option<String> {
    let make = Make::of(start, command.iter().map(String::as_str))?;
    let text = formats::text::read(&make.file).ok()?; // make reports that.
    let rules = without_other_rules(&text, make.goals);
    Some(match make.directory.strip_prefix(start) {
        Ok(below) if below != Path::new("") => format!("cd {}\n{rules}", below.display()),
        _ => rules,
    })
}

/// Leaves out the rules that no goal leads to. Those with a pattern or a variable in their target stay.
fn without_other_rules<'a>(text: &'a str, mut goals: BTreeSet<&'a str>) -> String {
    // Each block has its targets, which a line that is no rule lacks.
    let mut blocks: Vec<(Vec<&str>, Vec<&str>)> = Vec::new();
    for line in text.lines() {
        let is_continued = blocks
            .last()
            .is_some_and(|(_, lines)| lines.last().is_some_and(|last| last.ends_with('\\')));
        match blocks.last_mut() {
            Some((_, lines))
                if is_continued || line.is_empty() || line.starts_with(['\t', '#']) =>
            {
                lines.push(line)
            }
            _ => {
                let targets = line.split_once(':').filter(|_| !line.contains(['=', '%']));
                let targets = targets
                    .map(|(targets, _)| targets)
                    .filter(|targets| !targets.contains('$'));
                blocks.push((
                    targets.unwrap_or_default().split_whitespace().collect(),
                    vec![line],
                ));
            }
        }
    }
    if goals.is_empty() {
        let mut targets = blocks.iter().flat_map(|(targets, _)| targets);
        goals.extend(targets.find(|target| !target.starts_with('.')));
    }

    // Any word of a kept block may name a further goal, as a prerequisite, in a variable or after `$(MAKE)`.
    let mut kept = Vec::new();
    loop {
        let is_wanted = |(targets, _): &mut (Vec<&str>, _)| {
            targets.is_empty() || targets.iter().any(|target| goals.contains(target))
        };
        let wanted = Vec::from_iter(
            blocks
                .extract_if(.., is_wanted)
                .flat_map(|(_, lines)| lines),
        );
        if wanted.is_empty() {
            return kept.join("\n");
        }
        goals.extend(wanted.iter().flat_map(|line| shell_words(line)));
        kept.extend(wanted);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn options_are_read_as_make_reads_them() {
        for (command, expected) in [
            ("make -Cexp -fa.mk fit", "exp/a.mk fit"),
            ("make -sC exp --file=a.mk -j 4", "exp/a.mk "),
            ("make -f a.mk -j fit -l 2.5 -o old -Ilib X=1", "a.mk fit"),
            ("make --jobs 4 --makefile a.mk --old-file old", "a.mk "),
        ] {
            let make = super::Make::of("".as_ref(), command.split(' ')).unwrap();
            let goals = Vec::from_iter(make.goals).join(" ");
            assert_eq!(format!("{} {goals}", make.file.display()), expected);
        }
    }

    #[test]
    fn only_the_rules_that_a_goal_leads_to_are_kept() {
        let text = ".PHONY: lint\nPY := python\ntrain: data\n\tA\n\n\t$(MAKE) plot\ndata:\n\tB\nplot:\n\tC\nlint:\n\tD\n%.pt:\n\tF";
        for (goals, expected) in [(&[][..], "ABCF"), (&["data"], "BF"), (&["lint"], "DF")] {
            let kept = super::without_other_rules(text, goals.iter().copied().collect());
            let recipes = "ABCDF"
                .chars()
                .filter(|name| kept.contains(&format!("\t{name}")));
            assert_eq!(String::from_iter(recipes), expected);
            assert!(kept.contains("PY := python"));
        }
    }
}
