//! The rules of make and Snakemake, which decide by file times whether a step runs. Submitted files do not keep those.

use std::collections::BTreeMap;
use std::path::Path;

use super::source::source_of;
use super::{Scan, normalized, relative};
use crate::capture::glob_matches;
use crate::environment::Make;

/// Each is compared with every submitted path.
const MAX_RULES: usize = 100;

/// Patterns of file names.
#[derive(Default)]
struct Rule {
    targets: Vec<String>,
    sources: Vec<String>,
}

fn rules_of_make(text: &str) -> Vec<Rule> {
    let (mut rules, mut variables) = (Vec::new(), BTreeMap::new());
    let text = text.replace("\\\n", " ");
    for line in text.lines().filter(|line| !line.starts_with(['\t', '#'])) {
        let expand = |line: String, (name, value): (&String, &String)| {
            line.replace(&format!("$({name})"), value)
                .replace(&format!("${{{name}}}"), value)
        };
        let line = variables.iter().fold(line.replace('%', "*"), expand);
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        if let Some((name, value)) = line.split_once('=') {
            let name = name.trim_end_matches([' ', ':', '?']);
            variables.insert(name.to_owned(), format!("{:.1000}", value.trim()));
        } else if let Some((targets, sources)) = line.split_once(':') {
            // What follows a bar only has to exist.
            let sources = sources.split(['|', ';', '#']).next().unwrap_or_default();
            rules.push(Rule {
                targets: words(targets),
                sources: words(sources),
            });
        }
    }
    rules
}

fn rules_of_snakemake(text: &str) -> Vec<Rule> {
    let read = |block: &str| {
        let (mut rule, mut section) = (Rule::default(), "");
        for line in block.lines() {
            let key = line.trim_start().split_once(':').map(|(key, _)| key);
            section = key
                .filter(|key| key.chars().all(char::is_alphabetic))
                .unwrap_or(section);
            let names = line.split(['"', '\'']).skip(1).step_by(2).map(|name| {
                let fixed = name
                    .split('{')
                    .map(|part| part.split_once('}').map_or(part, |(_, rest)| rest));
                Vec::from_iter(fixed).join("*")
            });
            match section {
                "output" => rule.targets.extend(names),
                "input" | "script" => rule.sources.extend(names),
                _ => {}
            }
        }
        rule
    };
    Vec::from_iter(format!("\n{text}").split("\nrule ").skip(1).map(read))
}

impl Scan<'_> {
    /// Names a submitted file that a direct run would make again.
    pub(super) fn outdated_target_warning(&self, command: &[String]) -> Option<String> {
        let scripts = self
            .files
            .iter()
            .filter(|file| super::source::extension(file) == "sh");
        let code = Vec::from_iter(
            scripts
                .map(|file| source_of(file).1)
                .chain([command.join(" ")]),
        )
        .join("\n");
        let words = Vec::from_iter(code.split([' ', '\n', '\t', ';', '&']));
        let read = |path: &Path| formats::text::read(&self.start.join(path)).unwrap_or_default(); // It may not exist.
        let (program, force, rules, directory) = if words.contains(&"snakemake") {
            let text = read("Snakefile".as_ref()) + "\n" + &read("workflow/Snakefile".as_ref());
            let rules = rules_of_snakemake(&text);
            ("snakemake", "--forceall", rules, self.start.clone())
        } else {
            let make = code.split(['\n', ';', '&']).find_map(|line| {
                let call = line.split_whitespace().skip_while(|word| *word != "make");
                Make::of(&self.start, call)
            })?;
            let rules = rules_of_make(&read(&make.file));
            ("make", "-B", rules, make.directory)
        };
        if words.contains(&force) {
            return None;
        }

        let paths = self
            .code
            .captured_paths()
            .map(|path| relative(&directory, &self.code.root.join(path)));
        let paths = Vec::from_iter(paths);
        let times = |patterns: &[String]| {
            let is_named = |path: &&String| {
                (patterns.iter()).any(|pattern| {
                    glob_matches(pattern.trim_start_matches("./").as_bytes(), path.as_bytes())
                })
            };
            // A source may be an ignored file.
            let named = paths.iter().filter(is_named).chain(patterns);
            Vec::from_iter(named.filter_map(|path| {
                let path = normalized(&directory.join(path));
                let file = path
                    .metadata()
                    .into_iter()
                    .find(std::fs::Metadata::is_file)?;
                Some((file.modified().into_iter().next()?, path))
            }))
        };
        let (target, source) = rules.iter().take(MAX_RULES).find_map(|rule| {
            let targets = times(&rule.targets).into_iter();
            let (made, target) = targets.filter(|(_, path)| self.is_available(path)).min()?;
            let (changed, source) = times(&rule.sources).into_iter().max()?;
            (made < changed).then_some((target, source))
        })?;
        let [target, source] = [target, source].map(|path| relative(&self.start, &path));
        Some(format!(
            "{target} is older than {source}, but submitted files do not keep their times, so {program} may use it as it is; delete it, or give {program} `{force}`"
        ))
    }
}
