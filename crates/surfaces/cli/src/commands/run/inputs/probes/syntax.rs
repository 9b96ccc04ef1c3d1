//! Splits Python code into statements and calls. It accepts any text, and needs no interpreter.

use std::iter::Peekable;
use std::str::Chars;

use super::super::lines::identifier;

const COMPOUND: [&str; 11] = [
    "if", "elif", "else", "for", "while", "try", "except", "finally", "with", "def", "class",
];
/// Longer statements are data.
const MAX_STATEMENT_BYTES: usize = 1_000;

/// A simple statement, or the head of a block without its colon.
#[derive(Debug)]
pub(super) struct Statement {
    /// It is greater inside a block, also if that is on the line of its head.
    pub(super) indent: usize,
    /// On one line. Each string is between `'`, and has `` ` `` for the quotes in it.
    pub(super) text: String,
}

/// Reads a string after its first quote. A triple-quoted one is no path, so it counts as empty.
fn read_string(letters: &mut Peekable<Chars<'_>>, quote: char) -> String {
    if letters.next_if_eq(&quote).is_some() {
        let mut missing = letters.next_if_eq(&quote).map_or(0, |_| 3);
        while missing > 0
            && let Some(letter) = letters.next()
        {
            missing = if letter == quote { missing - 1 } else { 3 };
        }
        return "''".to_owned();
    }
    let mut text = String::new();
    while let Some(letter) = letters.next_if(|letter| *letter != '\n') {
        match letter {
            '\\' => text.extend([letter].into_iter().chain(letters.next())),
            _ if letter == quote => break,
            _ => text.push(letter),
        }
    }
    format!("'{}'", text.replace(['\'', '"'], "`"))
}

pub(super) fn statements(code: &str) -> Vec<Statement> {
    let (mut found, mut text) = (Vec::new(), String::new());
    let (mut indent, mut brackets, mut is_line_start) = (0, 0_usize, true);
    let mut letters = code.chars().peekable();
    loop {
        let next = letters.next();
        let letter = next.unwrap_or('\n');
        let is_head = letter == ':' && COMPOUND.contains(&identifier(text.trim_start()));
        if brackets == 0 && (is_head || letter == ';' || letter == '\n') || next.is_none() {
            let text = std::mem::take(&mut text).trim().to_owned();
            if (1..=MAX_STATEMENT_BYTES).contains(&text.len()) {
                found.push(Statement { indent, text });
            }
            is_line_start = letter == '\n';
            indent = if is_line_start {
                0
            } else {
                indent + usize::from(is_head)
            };
            if next.is_none() {
                return found;
            }
            continue;
        }
        is_line_start &= letter.is_whitespace();
        match letter {
            _ if is_line_start => indent += 2,
            '#' => while letters.next_if(|letter| *letter != '\n').is_some() {},
            '\\' => drop(letters.next()),
            '\'' | '"' => text += &read_string(&mut letters, letter),
            _ => text.push(if letter.is_whitespace() { ' ' } else { letter }),
        }
        brackets += usize::from("([{".contains(letter));
        brackets = brackets.saturating_sub(usize::from(")]}".contains(letter)));
    }
}

/// For each byte of a statement, how many brackets and quotes enclose it. Those themselves count as inside.
fn depths(text: &str) -> Vec<usize> {
    let (mut depth, mut is_quoted) = (0_usize, false);
    Vec::from_iter(text.bytes().map(|byte| {
        let was_quoted = is_quoted;
        is_quoted ^= byte == b'\'';
        depth += usize::from(!was_quoted && b"([{'".contains(&byte));
        let own = depth;
        depth = depth.saturating_sub(usize::from(!is_quoted && b")]}'".contains(&byte)));
        own
    }))
}

/// Splits at the separators that no bracket or quote encloses.
pub(super) fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (depths, mut parts, mut start) = (depths(text), Vec::new(), 0);
    for (at, _) in text
        .match_indices(separator)
        .filter(|(at, _)| depths[*at] == 0)
    {
        parts.push(text[start..at].trim());
        start = at + separator.len();
    }
    parts.push(text[start..].trim());
    parts
}

#[derive(Debug)]
pub(super) struct Call<'a> {
    /// From the receiver to the closing bracket.
    pub(super) whole: &'a str,
    /// What precedes the last dot, if there is one.
    pub(super) receiver: &'a str,
    /// It is empty for plain brackets.
    pub(super) name: &'a str,
    pub(super) arguments: Vec<&'a str>,
}

pub(super) fn calls(text: &str) -> Vec<Call<'_>> {
    let (depths, bytes) = (depths(text), text.as_bytes());
    let is_code = |at: &usize| text[..*at].matches('\'').count().is_multiple_of(2);
    let opening = text.match_indices('(').map(|(at, _)| at).filter(is_code);
    let calls = opening.filter_map(|open| {
        let depth = depths[open];
        let closes = |at: &usize| bytes[*at] == b')' && depths[*at] == depth;
        let close = (open..text.len()).find(closes)?;
        let is_before = |at: &usize| {
            let byte = bytes[*at];
            let is_of_name =
                byte.is_ascii_alphanumeric() || b"_.".contains(&byte) || !byte.is_ascii();
            depths[*at] < depth && !is_of_name
        };
        let start = (0..open).rfind(is_before).map_or(0, |at| at + 1);
        let (receiver, name) = text[start..open]
            .rsplit_once('.')
            .unwrap_or(("", &text[start..open]));
        let mut arguments = split(&text[open + 1..close], ",");
        arguments.retain(|argument| !argument.is_empty());
        Some(Call {
            whole: &text[start..=close],
            receiver,
            name,
            arguments,
        })
    });
    calls.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_end_where_python_ends_them() {
        let code =
            "a = f(1,  # it's\n  \"b;'\"); c\ntry: d\nif x[1:]:\n  '''e\n: f'''\n  g = {1: 2}";
        let found = statements(code).into_iter();
        assert_eq!(
            Vec::from_iter(found.map(|one| format!("{} {}", one.indent, one.text))),
            [
                "0 a = f(1,     'b;`')",
                "0 c",
                "0 try",
                "1 d",
                "0 if x[1:]",
                "4 ''",
                "4 g = {1: 2}"
            ]
        );
    }

    #[test]
    fn a_call_has_its_receiver_and_arguments() {
        let found = calls("not (é / 'a(').glob(f(1, 2), '),')");
        let parts = found
            .iter()
            .map(|call| (call.receiver, call.name, call.arguments.join("|")));
        assert_eq!(
            Vec::from_iter(parts),
            [
                ("", "", "é / 'a('".to_owned()),
                ("(é / 'a(')", "glob", "f(1, 2)|'),'".to_owned()),
                ("", "f", "1|2".to_owned())
            ]
        );
    }
}
