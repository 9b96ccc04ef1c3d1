//! What a line of code says about the paths in it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

/// In a line or a path, these mark a result of an earlier run.
const OUTPUT_WORDS: &str = "save saved savefig write writer dump makedirs mkdir rmtree remove unlink export out output outputs outdir \
    log logs logdir runs result results checkpoint checkpoints ckpt cache pycache wandb mlruns tmp temp summarywriter";
const WRITING_MODES: [&str; 6] = ["w", "wb", "wt", "w+", "wb+", "w+b"];

pub(super) fn identifier(text: &str) -> &str {
    let end = text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    &text[..end.unwrap_or(text.len())]
}

/// Turns `os.pardir + os.sep + 'data'` into `'../data'`.
pub(super) fn with_literal_separators(line: &str) -> String {
    let line = line
        .replace("os.path.pardir", "'..'")
        .replace("os.pardir", "'..'")
        .replace("os.path.sep", "os.sep");
    if !line.contains("os.sep") {
        return line;
    }
    let line = line
        .replace("{os.sep}", "/")
        .replace("os.sep", "'/'")
        .replace('"', "'");
    line.replace("' + '", "").replace("'+'", "")
}

/// The way up that the line takes from a known directory, or from that of `__file__`, such as `../`.
pub(super) fn levels_above(line: &str) -> String {
    let numbered = line
        .split_once(".parents[")
        .and_then(|(_, rest)| identifier(rest).parse::<usize>().into_iter().next());
    let steps = line.matches(".parent").count()
        + line.matches("dirname(").count()
        + numbered.unwrap_or(0).min(8);
    "../".repeat(steps.saturating_sub(usize::from(line.contains("__file__"))))
}

/// The paths of `os.path.join("..", "a")` and `ROOT.parent / "a"`, each after `up`. `parts` is the line, split at its quotes.
pub(super) fn joined_paths(line: &str, up: &str, parts: &[&str]) -> Vec<String> {
    let has_call = line.contains("join(") || line.contains("Path(");
    let mut paths: Vec<String> = Vec::new();
    for (before, literal) in parts.iter().zip(&parts[1..]).step_by(2) {
        let goes_on =
            ["/", ") /", ")/"].contains(&before.trim()) || has_call && before.trim() == ",";
        match paths.last_mut().filter(|_| goes_on) {
            Some(path) => *path += &format!("/{literal}"),
            None => paths.push(format!("{up}{literal}")),
        }
    }
    // A joined path inside the checkout counts only if it names a file; otherwise its first directory stands for it.
    paths.retain(|path| {
        (path.starts_with("../") || path.contains('.')) && !parts.contains(&path.as_str())
    });
    paths
}

fn is_output_word(word: &str) -> bool {
    static KNOWN: LazyLock<BTreeSet<&str>> =
        LazyLock::new(|| OUTPUT_WORDS.split_ascii_whitespace().collect());
    word.len() > 2 && KNOWN.contains(&*word.to_ascii_lowercase())
}

pub(super) fn has_output_word(text: &str) -> bool {
    let words = Vec::from_iter(text.split(|letter: char| !letter.is_ascii_alphabetic()));
    // As in `held_out`, `out_of_domain` and `check_output`.
    let is_of_data = |at: usize| {
        let is_any = |word: Option<&&str>, list: &[&str]| {
            word.is_some_and(|word| list.contains(&&*word.to_ascii_lowercase()))
        };
        words[at].eq_ignore_ascii_case("out")
            && (is_any(words[..at].last(), &["held", "hold", "left", "leave"])
                || is_any(words.get(at + 1), &["of"]))
            || words[at] == "output" && is_any(words[..at].last(), &["check", "capture"])
    };
    let has_word = (0..words.len()).any(|at| is_output_word(words[at]) && !is_of_data(at));
    // Without its quotes, `w` is a name.
    let has_mode = text
        .split(['"', '\''])
        .skip(1)
        .any(|part| WRITING_MODES.contains(&part));
    text.contains(".to_") || has_mode || has_word
}

/// The parts of a line that describe the path `text`: not a comment or the other arguments, nor the variable for the result of a call on data.
pub(super) fn context_of(line: &str, text: &str) -> String {
    let builds_path = ["join(", "Path(", "open("]
        .iter()
        .any(|call| line.contains(call));
    let line = match line.split_once(" = ") {
        Some((_, call)) if text.contains("data") && call.contains('(') && !builds_path => call,
        _ => line,
    };
    let line = line.split(" #").next().unwrap_or_default();
    let (mut context, mut is_own, mut is_past) = (String::new(), true, false);
    for part in line.split_inclusive([',', '(', '{']) {
        let start = part.trim_start_matches([' ', '"', '\'']);
        let name = identifier(start);
        let after = start[name.len()..].trim_start_matches(['"', '\'']);
        let is_literal = part.trim_start().starts_with(['"', '\'']);
        // A value goes on up to the next name. A later literal is another path, unless it is a mode such as `wb`.
        if !name.is_empty() && after.starts_with(['=', ':']) {
            is_own = context.is_empty()
                || ["mode", "dest"].contains(&name)
                || !is_past && part.ends_with(['(', '{']);
        } else if is_past && is_literal && !builds_path {
            is_own = name.len() <= 2;
        }
        if is_own || part.contains(text) && name != "help" {
            context += part;
        }
        is_past |= part.contains(text);
    }
    context
}

/// Whether an entry of a directory looks like a result. Among data, `results.csv` does, but `lab_results.csv` does not.
pub(in super::super) fn is_output_in(directory: &Path, entry: &Path) -> bool {
    let name = |path: &Path| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_lowercase()
    };
    let entry = name(entry);
    match name(directory).contains("data") && !entry.contains("cache") {
        true => entry
            .split('.')
            .next()
            .is_some_and(|stem| stem.len() > 2 && is_output_word(stem)),
        false => has_output_word(&entry),
    }
}

pub(super) fn opens_to_append(line: &str) -> bool {
    let mut parts = line.split(['"', '\'']);
    parts.any(|part| ["a", "a+", "at"].contains(&part))
}

/// Whether a file is named like one with rows of results, unlike a console log.
pub(super) fn is_table(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    [".csv", ".tsv", ".jsonl"]
        .iter()
        .any(|ending| name.ends_with(ending))
        || name.ends_with(".txt") && !name.contains("log")
}

/// Whether the line `context` reads or continues the file or directory at `path`, which it names as `text`.
pub(super) fn is_loaded(path: &Path, text: &str, context: &str) -> bool {
    let has = |words: [&str; 2]| words.iter().any(|word| context.contains(word));
    // Programs create the directory of their data in case they must download it, and keep caches in it.
    has(["load", "read"])
        || opens_to_append(context) && is_table(text)
        || context.contains(".add(") && context.contains("tar") && !has_output_word(text)
        || super::patterns::reads_directory(context)
        || text.contains("pretrain") && path.is_file() && !has(["save", "dump"])
        || has(["exists", "isfile"]) && text.contains('.') && path.is_file()
        || (has(["makedirs", "mkdir"])
            || context.contains("cache") && !text.contains("cache") && path.is_dir())
            && text.contains("data")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_words_that_describe_a_path_make_it_an_output() {
        for (line, is_output) in [
            ("train('data/x', log_every=10, save_dir='m')", false),
            ("train(output='out', data='data/x')", false),
            ("results = train('data/x')", false),
            ("train('data/x', 'results')  # output of a.py", false),
            ("c = {'a': 'data/x', 'out': 'runs'}; train(c)", false),
            (
                "add('--in', default='data/x', help='saved in data/x')",
                false,
            ),
            ("File('data/x', 'w')", true),
            (
                "add('--in', default='data/x', help='by a, the output of b')",
                false,
            ),
            ("paths: {data: data/x, out: runs}", false),
            ("c = {'data': 'data/x', 'out': 'runs'}", false),
            ("train(data='a', output='data/x')", true),
            ("train(data='a', output=join(root, 'data/x'))", true),
            ("add('--out', type=str, default='data/x')", true),
            ("open('data/x', encoding='utf8', mode='w')", true),
            ("out = Path('data/x')", true),
            ("HELD_OUT_DIR = 'data/x'", false),
            ("add('--out-of-domain', default='data/x')", false),
            ("frame.round(decimals=2).to_csv('data/x')", true),
        ] {
            assert_eq!(
                has_output_word(&context_of(line, "data/x")),
                is_output,
                "{line}"
            );
        }
    }
}
