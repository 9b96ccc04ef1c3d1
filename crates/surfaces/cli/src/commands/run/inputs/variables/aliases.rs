//! Other names that a Python module gives to `os.environ` and `os.getenv`.

use super::identifier;

/// What an assignment may have on its right, and what the alias then stands for.
const VALUES: [(&str, &str); 5] = [
    ("environ", "os.environ"),
    ("environ.copy()", "os.environ"),
    ("dict(environ)", "os.environ"),
    ("environ.get", "os.getenv"),
    ("getenv", "os.getenv"),
];

fn aliases_in(text: &str) -> Vec<(&str, &'static str)> {
    let imported = VALUES.iter().flat_map(|(name, plain)| {
        let rests = Vec::from_iter(text.split(&format!("{name} as ")).skip(1));
        rests.into_iter().map(|rest| (identifier(rest), *plain))
    });
    let assigned = text.split(['\n', ';']).filter_map(|statement| {
        let (alias, value) = statement.split('#').next()?.split_once('=')?;
        let value = value.trim().replace("os.", "");
        let (_, plain) = VALUES.iter().find(|(known, _)| *known == value)?;
        Some((identifier(alias.trim().rsplit('.').next()?), *plain))
    });
    let all = imported.chain(assigned);
    Vec::from_iter(all.filter(|(alias, _)| !["", "environ", "getenv"].contains(alias)))
}

/// The module with the plain names wherever it reads through an alias. Passing one to a subprocess reads nothing.
pub(super) fn resolved(text: &str) -> String {
    let is_inside = |letter: char| letter.is_alphanumeric() || letter == '_';
    let aliases = aliases_in(text).into_iter();
    aliases.fold(text.to_owned(), |text, (alias, plain)| {
        let (mut changed, mut end) = (String::new(), 0);
        for (at, _) in text.match_indices(alias) {
            let (before, after) = (&text[..at], &text[at + alias.len()..]);
            let is_read = after.starts_with(['.', '[', '(']) || before.ends_with(" in ");
            if is_read && !before.ends_with(is_inside) && !after.starts_with(is_inside) {
                changed += &text[end..at];
                changed += plain;
                end = at + alias.len();
            }
        }
        changed + &text[end..]
    })
}
