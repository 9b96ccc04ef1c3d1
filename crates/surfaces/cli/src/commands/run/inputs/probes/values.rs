//! Estimates the paths that Python expressions stand for, by following assignments, options and arguments by their names.

use std::collections::BTreeMap;

use super::super::lines::identifier;
use super::super::templates::{COMPUTED, of_python};
use super::syntax::{Call, Statement, calls, split};

/// Alternatives that are followed for one expression.
const MAX_VALUES: usize = 8;
const MAX_VALUE_BYTES: usize = 300;
/// These return the path that they get, or that they are called on.
const TRANSPARENT: &str =
    "str abspath realpath normpath fspath resolve absolute expanduser as_posix";

/// The templates that an expression may have as its value.
pub(super) type Values = Vec<String>;

fn unknown() -> Values {
    vec![COMPUTED.to_string()]
}

fn is_known(values: &Values) -> bool {
    values
        .iter()
        .any(|value| value.contains(|letter| letter != COMPUTED))
}

/// Every way to take one value of each part.
pub(super) fn joined(parts: impl IntoIterator<Item = Values>, separator: &str) -> Values {
    let all = parts.into_iter().reduce(|starts, ends| {
        let pairs = starts.iter().flat_map(|start| {
            ends.iter()
                .map(move |end| format!("{start}{separator}{end}"))
        });
        Vec::from_iter(
            pairs
                .filter(|value| value.len() <= MAX_VALUE_BYTES)
                .take(MAX_VALUES),
        )
    });
    all.filter(|values| !values.is_empty())
        .unwrap_or_else(unknown)
}

fn add(known: &mut Values, more: Values) {
    for value in more {
        if known.len() < MAX_VALUES && !known.contains(&value) {
            known.push(value);
        }
    }
}

fn literal(expression: &str) -> Option<&str> {
    let text = expression
        .trim_start_matches(['r', 'f'])
        .strip_prefix('\'')?;
    text.strip_suffix('\'').filter(|text| !text.contains('\''))
}

fn parent(path: &str) -> String {
    match path.rsplit_once('/') {
        _ if path.ends_with(COMPUTED) => COMPUTED.to_string(),
        _ if path.ends_with('.') => format!("{path}/.."),
        Some((parent, _)) => parent.to_owned(),
        None => ".".to_owned(),
    }
}

fn file_name(path: &str) -> String {
    let name = path.rsplit('/').next().filter(|name| !name.ends_with('.'));
    name.map_or(COMPUTED.to_string(), str::to_owned)
}

fn without_extension(path: &str) -> String {
    let stem = path
        .rsplit_once('.')
        .filter(|(_, extension)| !extension.contains('/'));
    stem.map_or(path, |(stem, _)| stem).to_owned()
}

/// The name and the value in `name = value` or `name: type = value`.
fn assignment(text: &str) -> Option<(&str, &str)> {
    let [target, value] = split(text, "=")[..] else {
        return None;
    };
    let target = target.split(':').next()?.trim();
    let is_name = target
        .split('.')
        .all(|part| !part.is_empty() && identifier(part) == part);
    is_name.then_some((target, value))
}

#[derive(Default)]
pub(super) struct Names {
    /// The command's options, which override all else.
    given: BTreeMap<String, Values>,
    /// The arguments of the script.
    pub(super) arguments: Vec<String>,
    /// Defaults, settings, attributes and constants of any module, by the last part of their name.
    shared: BTreeMap<String, Values>,
    /// The arguments of calls, by the function and their position or keyword.
    passed: BTreeMap<(String, String), Values>,
    /// The variables of the current module, each with the indent of its assignment.
    local: BTreeMap<String, (usize, Values)>,
}

impl Names {
    pub(super) fn give(&mut self, name: &str, value: &str) {
        let name = name.rsplit('.').next().unwrap_or(name).replace('-', "_");
        add(self.given.entry(name).or_default(), vec![value.to_owned()]);
    }

    pub(super) fn share(&mut self, name: &str, values: Values) {
        if is_known(&values) {
            add(
                self.shared.entry(name.replace('-', "_")).or_default(),
                values,
            );
        }
    }

    /// `path` is relative to the start directory.
    pub(super) fn start_module(&mut self, path: String) {
        self.local = BTreeMap::from([("__file__".to_owned(), (0, vec![path]))]);
    }

    /// Notes what a statement with these calls defines.
    pub(super) fn see(&mut self, Statement { indent, text }: &Statement, calls: &[Call<'_>]) {
        if let Some((call, _)) = calls.first().zip(text.strip_prefix("def ")) {
            return self.see_parameters(call, *indent);
        }
        calls.iter().for_each(|call| self.see_call(call));
        for target in text
            .split("for ")
            .skip(1)
            .filter_map(|rest| rest.split_once(" in "))
        {
            for name in target.0.split([',', '(', ')', ' ']) {
                self.local.insert(name.to_owned(), (*indent, unknown()));
            }
        }
        let Some((target, value)) = assignment(text) else {
            return;
        };
        let values = self.values(value);
        if *indent == 0 || target.contains('.') {
            self.share(target.rsplit('.').next().unwrap_or(target), values.clone());
        }
        match self.local.get_mut(target) {
            // The inner block may not run.
            Some((outer, known)) if *outer < *indent && *outer > 0 => add(known, values),
            _ if target.contains('.') => {}
            _ => drop(self.local.insert(target.to_owned(), (*indent, values))),
        }
    }

    fn see_parameters(&mut self, function: &Call<'_>, indent: usize) {
        let own = function
            .arguments
            .iter()
            .filter(|text| !["self", "cls"].contains(text));
        for (at, text) in own.enumerate() {
            let name = identifier(text);
            let mut values = assignment(text)
                .map(|(_, default)| self.values(default))
                .filter(is_known)
                .unwrap_or_default();
            for key in [at.to_string(), name.to_owned()] {
                let passed = self.passed.get(&(function.name.to_owned(), key));
                add(&mut values, passed.cloned().unwrap_or_default());
            }
            // Otherwise it often has the name of the option or setting that it gets.
            match values.is_empty() {
                true => self.local.remove(name),
                false => self.local.insert(name.to_owned(), (indent + 1, values)),
            };
        }
    }

    fn see_call(&mut self, call: &Call<'_>) {
        let option = (call.arguments.iter()).find_map(|text| literal(text)?.strip_prefix("--"));
        let first = call.arguments.first().and_then(|text| literal(text));
        if let Some(name) = first.filter(|_| call.name == "add_argument" && option.is_none()) {
            self.share(name, self.positional_arguments());
        }
        for (at, text) in call.arguments.iter().enumerate() {
            let position = at.to_string();
            let (key, value) = assignment(text).unwrap_or((&position, text));
            let values = self.values(value);
            if let Some(option) = option.filter(|_| key == "default") {
                self.share(option, values);
            } else if is_known(&values) {
                let key = (call.name.to_owned(), key.to_owned());
                add(self.passed.entry(key).or_default(), values);
            }
        }
    }

    fn positional_arguments(&self) -> Values {
        let before = [""]
            .into_iter()
            .chain(self.arguments.iter().map(String::as_str));
        let is_plain =
            |(before, word): &(&str, &String)| !before.starts_with('-') && !word.starts_with('-');
        Vec::from_iter(
            before
                .zip(&self.arguments)
                .filter(is_plain)
                .map(|(_, word)| word.clone()),
        )
    }

    /// Whether an option or a setting may be true.
    pub(super) fn is_on(&self, expression: &str) -> bool {
        let is_true = |value: &String| types::switch_state(value) == Some(true);
        self.values(expression).iter().any(is_true)
    }

    fn shared(&self, name: &str) -> Option<Values> {
        self.given.get(name).or(self.shared.get(name)).cloned()
    }

    pub(super) fn values(&self, expression: &str) -> Values {
        let each =
            |parts: Vec<&str>| Vec::from_iter(parts.into_iter().map(|part| self.values(part)));
        if let [first, .., last] = split(expression, " else ")[..] {
            return each(vec![split(first, " if ")[0], last]).concat();
        }
        let alternatives = split(expression, " or ");
        if alternatives.len() > 1 {
            return each(alternatives).concat();
        }
        for (operator, separator) in [("+", ""), ("/", "/")] {
            let parts = split(expression, operator);
            if parts.len() > 1 {
                return joined(each(parts), separator);
            }
        }
        if let [format, arguments] = split(expression, "%")[..] {
            let list = arguments
                .strip_prefix('(')
                .and_then(|rest| rest.strip_suffix(')'));
            return self.formatted(format, &split(list.unwrap_or(arguments), ","));
        }
        if let Some(text) = literal(expression) {
            let is_formatted = expression.starts_with('f') || expression.starts_with("rf");
            let fields = text
                .split('{')
                .skip(1)
                .map(|rest| rest.split('}').next().unwrap_or(rest));
            let fields = Vec::from_iter(fields.map(|field| field.replace('`', "'")));
            return match is_formatted {
                true => self.formatted(
                    expression,
                    &Vec::from_iter(fields.iter().map(String::as_str)),
                ),
                false => vec![text.to_owned()],
            };
        }
        let call = calls(expression)
            .into_iter()
            .find(|call| call.whole == expression);
        let values = match call {
            Some(call) => self.returned(&call),
            None => self.named(expression),
        };
        values.unwrap_or_else(unknown)
    }

    /// A string with its placeholders filled in order.
    fn formatted(&self, format: &str, arguments: &[&str]) -> Values {
        let Some(template) = literal(format).map(of_python) else {
            return unknown();
        };
        let mut parts = Vec::new();
        for (at, fixed) in template.split(COMPUTED).enumerate() {
            let argument = at.checked_sub(1).map(|at| arguments.get(at));
            parts.extend(argument.map(|text| text.map_or_else(unknown, |text| self.values(text))));
            parts.push(vec![fixed.to_owned()]);
        }
        joined(parts, "")
    }

    /// For a variable, an attribute or a key.
    fn named(&self, expression: &str) -> Option<Values> {
        if expression == "True" {
            return Some(vec![expression.to_owned()]);
        }
        if let Some((value, index)) = expression
            .strip_suffix(']')
            .and_then(|rest| rest.rsplit_once('['))
        {
            return self.indexed(value, index);
        }
        let (owner, name) = expression.rsplit_once('.').unwrap_or(("", expression));
        let of_path = match name {
            "parent" => self.mapped(owner, parent),
            "name" => self.mapped(owner, file_name),
            "stem" => self.mapped(owner, |path| without_extension(&file_name(path))),
            _ => None,
        };
        let local = || self.local.get(expression).map(|(_, values)| values.clone());
        of_path.or_else(local).or_else(|| self.shared(name))
    }

    /// For `value[index]`.
    fn indexed(&self, value: &str, index: &str) -> Option<Values> {
        if let Some(key) = literal(index) {
            return self.shared(key);
        }
        if let Some(count) = index.strip_prefix(":-") {
            let count: usize = count.parse().ok()?; // It may be computed.
            return self.mapped(value, |path| {
                let rest = path.get(..path.len().saturating_sub(count));
                rest.filter(|_| !path.contains(COMPUTED))
                    .map_or(COMPUTED.to_string(), str::to_owned)
            });
        }
        let index: isize = index.parse().ok()?; // Likewise.
        if value.ends_with("argv") {
            let end = self.arguments.len().cast_signed();
            let at = if index < 0 { end + index } else { index - 1 };
            return self
                .arguments
                .get(at.cast_unsigned())
                .map(|word| vec![word.clone()]);
        }
        if let Some(path) = value.strip_suffix(".parents") {
            return self.mapped(path, |path| {
                (0..index.min(8)).fold(parent(path), |path, _| parent(&path))
            });
        }
        let call = calls(value)
            .into_iter()
            .find(|call| call.whole == value && index == 0)?;
        match (call.name, *call.arguments.first()?) {
            ("splitext", path) => self.mapped(path, without_extension),
            ("split" | "rsplit", "'.'") => self.mapped(call.receiver, without_extension),
            _ => None,
        }
    }

    /// Changes each value of an expression, if any is known.
    fn mapped(&self, expression: &str, change: impl Fn(&str) -> String) -> Option<Values> {
        let paths = Some(self.values(expression)).filter(is_known)?;
        Some(Vec::from_iter(paths.iter().map(|path| change(path))))
    }

    fn returned(&self, call: &Call<'_>) -> Option<Values> {
        let arguments = call.arguments.iter().map(|text| self.values(text));
        let first = call.arguments.first().copied();
        match call.name {
            "getcwd" | "cwd" => Some(vec![".".to_owned()]),
            "home" if first.is_none() => Some(vec!["~".to_owned()]),
            "Path" if first.is_none() => Some(vec![".".to_owned()]),
            "" | "Path" | "join" | "pjoin" if literal(call.receiver).is_none() => {
                Some(joined(arguments, "/"))
            }
            "joinpath" => Some(joined(
                [self.values(call.receiver)].into_iter().chain(arguments),
                "/",
            )),
            "dirname" => self.mapped(first?, parent),
            "basename" => self.mapped(first?, file_name),
            "with_suffix" => {
                let stems = self.mapped(call.receiver, without_extension);
                Some(joined(
                    [stems.unwrap_or_else(unknown), self.values(first?)],
                    "",
                ))
            }
            "with_name" => Some(joined(
                [self.mapped(call.receiver, parent)?, self.values(first?)],
                "/",
            )),
            "replace" => {
                let (old, new) = (literal(first?)?, literal(call.arguments.get(1)?)?);
                self.mapped(call.receiver, |path| path.replace(old, new))
            }
            "format" => Some(self.formatted(call.receiver, &call.arguments)),
            "get" | "getenv" => {
                let default = || Some(self.values(call.arguments.get(1)?));
                self.shared(literal(first?)?).or_else(default)
            }
            name if TRANSPARENT.split(' ').any(|known| known == name) => {
                Some(self.values(first.unwrap_or(call.receiver)))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::syntax::statements;
    use super::*;

    #[test]
    fn a_path_is_followed_through_names_and_operators() {
        for (code, expected) in [
            ("o = Path('out'); p = (o / 'a.b').with_suffix(x)", "out/a?"),
            (
                "o = Path('out')\np = o / f'{k:02d}-{args.tag}.json'",
                "out/?-run.json",
            ),
            (
                "add('--out-dir', default='out')\np = join(a.out_dir, 'x%d' % k)",
                "out/x?",
            ),
            (
                "self.base = 'a' if x else 'b'\np = '{}/c'.format(self.base)",
                "a/c b/c",
            ),
            (
                "p = os.path.dirname(__file__) + '/' + cfg['tag']",
                "src/run",
            ),
            ("p = Path(__file__).resolve().parent.parent.parent", "./.."),
            ("p = os.getenv('OUT', 'out')", "out"),
            (
                "load(1, 'a'); load(p='b')\ndef load(n, p='c'): pass",
                "c a b",
            ),
            ("p = 'a'\nfor p in names: pass", "?"),
            ("p = ','.join(names)", "?"),
        ] {
            let mut names = Names::default();
            names.give("tag", "run");
            names.start_module("src/t.py".to_owned());
            for statement in statements(code) {
                names.see(&statement, &calls(&statement.text));
            }
            let found = names.values("p").join(" ").replace(COMPUTED, "?");
            assert_eq!(found, expected, "{code}");
        }
    }
}
