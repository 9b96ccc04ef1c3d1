//! The functions that Bash exports, and that a script calls. A job does not get them.

use super::Scan;
use super::lines::identifier;
use super::source::source_of;
use super::variables::exported;

/// Distributions wrap these programs, and a job has the programs themselves.
const WRAPPERS: [&str; 2] = ["which", "scl"];

/// The first word of each command.
pub(super) fn called(text: &str) -> impl Iterator<Item = &str> {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let commands = lines.flat_map(|line| line.split([';', '&', '|', '(', '`']));
    commands.filter_map(|command| {
        let mut words = command.split_whitespace();
        words.find(|word| !["if", "then", "else", "do", "!", "time"].contains(word))
    })
}

impl Scan<'_> {
    pub(super) fn function_warning(&self, command: &[String]) -> Option<String> {
        let functions = exported()
            .filter_map(|name| Some(identifier(name.strip_prefix("BASH_FUNC_")?).to_owned()));
        let mut functions =
            Vec::from_iter(functions.filter(|name| !WRAPPERS.contains(&name.as_str())));
        functions.first()?;
        let sources = self.files.iter().map(|file| source_of(file));
        let scripts =
            sources.filter(|(kind, _)| ["", "sh", "bash", "sbatch", "slurm"].contains(kind));
        let inline = command
            .windows(2)
            .filter(|pair| pair[0] == "-c")
            .map(|pair| pair[1].clone());
        let code = Vec::from_iter(scripts.map(|(_, text)| text).chain(inline)).join("\n");
        functions.retain(|name| {
            let mut definitions = [
                format!("{name}()"),
                format!("{name} ()"),
                format!("function {name}"),
            ]
            .into_iter();
            called(&code).any(|word| word == name)
                && !definitions.any(|start| code.contains(&start))
        });
        Some(format!(
            "the code calls the function {}, which only your shell has; define it in a submitted script",
            functions.first()?
        ))
    }
}
