//! Parses filters such as `params.lr < 0.01 and not (state = failed or tags."bad data" is not null)`.

use std::iter::Peekable;
use std::vec::IntoIter;

use super::{Field, Filter, Operator, Order, Value};

/// Longest filter: a list of about 5,000 ids.
const MAX_FILTER_BYTES: usize = 64 << 10;
/// Most conditions and parentheses in one filter, which also bounds recursion.
const MAX_TERMS: usize = 48;

/// Maps a name such as `metrics.loss` to its field, or says why there is none.
pub type Resolver<'a> = &'a (dyn Fn(&str) -> Result<Field, String> + Sync);

/// A filter or sort key is malformed.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct ParseError(String);

#[derive(Debug, PartialEq, Eq)]
enum Token {
    /// A keyword, number or name. A name may have quoted parts.
    Word(String),
    Quoted(String),
    Symbol(String),
}

fn tokenize(text: &str) -> Result<Vec<Token>, ParseError> {
    const QUOTES: [char; 3] = ['\'', '"', '`'];
    const COMPARISON: [char; 4] = ['=', '!', '<', '>'];
    const PUNCTUATION: [char; 3] = ['(', ')', ','];
    let mut characters = text.chars().peekable();
    let mut tokens = Vec::new();
    while let Some(first) = characters.find(|c| !c.is_whitespace()) {
        let mut text = String::from(first);
        tokens.push(if PUNCTUATION.contains(&first) {
            Token::Symbol(text)
        } else if COMPARISON.contains(&first) {
            text.extend(characters.next_if(|c| COMPARISON.contains(c)));
            Token::Symbol(text)
        } else if QUOTES.contains(&first) {
            let quoted = read_quoted(&mut characters, first)?;
            if first == '`' {
                Token::Word(quoted)
            } else {
                Token::Quoted(quoted)
            }
        } else {
            let is_part = |c: &char| {
                !c.is_whitespace() && !COMPARISON.contains(c) && !PUNCTUATION.contains(c)
            };
            while let Some(next) =
                characters.next_if(|c| is_part(c) && (text.ends_with('.') || !QUOTES.contains(c)))
            {
                match QUOTES.contains(&next) {
                    true => text.push_str(&read_quoted(&mut characters, next)?),
                    false => text.push(next),
                }
            }
            Token::Word(text)
        });
    }
    Ok(tokens)
}

/// Reads up to the closing quote. A doubled quote stands for itself.
fn read_quoted(
    characters: &mut Peekable<std::str::Chars<'_>>,
    quote: char,
) -> Result<String, ParseError> {
    let mut text = String::new();
    while let Some(next) = characters.next() {
        if next == quote && characters.next_if_eq(&quote).is_none() {
            return Ok(text);
        }
        text.push(next);
    }
    Err(ParseError(format!("a closing {quote} is missing")))
}

struct Parser<'a> {
    tokens: Peekable<IntoIter<Token>>,
    resolve: Resolver<'a>,
    terms: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &str, resolve: Resolver<'a>) -> Result<Self, ParseError> {
        if text.len() > MAX_FILTER_BYTES {
            return Err(ParseError(format!(
                "the filter is longer than {MAX_FILTER_BYTES} bytes"
            )));
        }
        Ok(Self {
            tokens: tokenize(text)?.into_iter().peekable(),
            resolve,
            terms: 0,
        })
    }

    /// Consumes the next token if it is this keyword or symbol.
    fn accept(&mut self, wanted: &str) -> bool {
        let matches = |token: &Token| matches!(token, Token::Word(text) | Token::Symbol(text) if text.eq_ignore_ascii_case(wanted));
        self.tokens.next_if(matches).is_some()
    }

    fn unexpected(&mut self, expected: &str) -> ParseError {
        ParseError(match self.tokens.peek() {
            Some(Token::Word(found) | Token::Quoted(found) | Token::Symbol(found)) => {
                format!("expected {expected}, found {found:?}")
            }
            None => format!("expected {expected} at the end"),
        })
    }

    fn expect(&mut self, wanted: &str) -> Result<(), ParseError> {
        match self.accept(wanted) {
            true => Ok(()),
            false => Err(self.unexpected(&format!("`{wanted}`"))),
        }
    }

    fn finish<T>(mut self, value: T, expected: &str) -> Result<T, ParseError> {
        match self.tokens.peek() {
            None => Ok(value),
            Some(_) => Err(self.unexpected(expected)),
        }
    }

    fn list<T>(
        &mut self,
        separator: &str,
        item: fn(&mut Self) -> Result<T, ParseError>,
    ) -> Result<Vec<T>, ParseError> {
        let mut items = vec![item(self)?];
        while self.accept(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn any(&mut self) -> Result<Filter, ParseError> {
        let alternatives = self.list("or", |parser| {
            Ok(joined(parser.list("and", Self::term)?, Filter::All))
        })?;
        Ok(joined(alternatives, Filter::Any))
    }

    fn term(&mut self) -> Result<Filter, ParseError> {
        self.terms += 1;
        if self.terms > MAX_TERMS {
            return Err(ParseError(format!(
                "the filter has more than {MAX_TERMS} conditions"
            )));
        }
        if self.accept("not") {
            return Ok(Filter::Not(Box::new(self.term()?)));
        }
        if self.accept("(") {
            let inner = self.any()?;
            return self.expect(")").map(|()| inner);
        }
        let field = self.field()?;
        if self.accept("is") {
            let exists = self.accept("not");
            self.expect("null")?;
            return Ok(if exists {
                Filter::Test(field, Operator::Exists, Vec::new())
            } else {
                field.missing()
            });
        }
        self.comparison(field)
    }

    fn comparison(&mut self, field: Field) -> Result<Filter, ParseError> {
        const OPERATORS: [(&str, Operator); 10] = [
            ("=", Operator::In),
            ("==", Operator::In),
            ("!=", Operator::NotIn),
            ("<>", Operator::NotIn),
            ("<", Operator::Less),
            ("<=", Operator::AtMost),
            (">", Operator::Greater),
            (">=", Operator::AtLeast),
            ("like", Operator::Like),
            ("ilike", Operator::LikeIgnoringCase),
        ];
        if let Some((_, operator)) = OPERATORS.into_iter().find(|(text, _)| self.accept(text)) {
            return Ok(Filter::Test(field, operator, vec![self.value()?]));
        }
        let operator = if self.accept("not") {
            Operator::NotIn
        } else {
            Operator::In
        };
        if !self.accept("in") {
            return Err(self.unexpected("=, !=, <, <=, >, >=, like, ilike, in or is null"));
        }
        self.expect("(")?;
        let mut values = Vec::new();
        // Python prints a tuple of one as `('a',)`.
        while !self.accept(")") {
            values.push(self.value()?);
            if !self.accept(",") {
                self.expect(")")?;
                break;
            }
        }
        Ok(Filter::Test(field, operator, values))
    }

    fn field(&mut self) -> Result<Field, ParseError> {
        match self.tokens.next_if(|token| matches!(token, Token::Word(_))) {
            Some(Token::Word(name)) => (self.resolve)(&name).map_err(ParseError),
            _ => Err(self.unexpected("a field such as metrics.loss")),
        }
    }

    fn value(&mut self) -> Result<Value, ParseError> {
        match self
            .tokens
            .next_if(|token| !matches!(token, Token::Symbol(_)))
        {
            Some(Token::Word(text)) if text.parse::<f64>().is_ok_and(|number| !number.is_nan()) => {
                Ok(Value::Number(text))
            }
            Some(Token::Word(text) | Token::Quoted(text)) => Ok(Value::Text(text)),
            _ => Err(self.unexpected("a number or a quoted text")),
        }
    }
}

fn joined(mut filters: Vec<Filter>, join: fn(Vec<Filter>) -> Filter) -> Filter {
    match filters.len() {
        1 => filters.remove(0),
        _ => join(filters),
    }
}

/// Parses a filter; an empty text matches everything.
///
/// # Errors
/// The text is malformed or names an unknown field.
pub fn parse_filter(text: &str, resolve: Resolver<'_>) -> Result<Filter, ParseError> {
    if text.trim().is_empty() {
        return Ok(Filter::All(Vec::new()));
    }
    let mut parser = Parser::new(text, resolve)?;
    let filter = parser.any()?;
    parser.finish(filter, "`and` or `or`")
}

/// Parses one field name.
///
/// # Errors
/// As for [`parse_filter`].
pub fn parse_field(text: &str, resolve: Resolver<'_>) -> Result<Field, ParseError> {
    if !text.contains(['"', '`']) {
        return resolve(text.trim()).map_err(ParseError);
    }
    let mut parser = Parser::new(text, resolve)?;
    let field = parser.field()?;
    parser.finish(field, "one field")
}

/// Parses a sort key: `FIELD`, `FIELD asc`, `FIELD desc` or `-FIELD`.
///
/// # Errors
/// As for [`parse_filter`].
pub fn parse_order(text: &str, resolve: Resolver<'_>) -> Result<Order, ParseError> {
    let text = text.trim();
    let (name, descending) = match (text.strip_prefix('-'), text.rsplit_once(' ')) {
        (Some(name), _) => (name, true),
        (None, Some((name, word))) if word.eq_ignore_ascii_case("desc") => (name, true),
        (None, Some((name, word))) if word.eq_ignore_ascii_case("asc") => (name, false),
        (None, _) => (text, false),
    };
    Ok(Order::by(parse_field(name, resolve)?, descending))
}

/// Splits a list of fields at the commas outside double quotes and backticks.
#[must_use]
pub fn split_list(text: &str) -> Vec<String> {
    let mut is_quoted = false;
    let is_separator = |character: char| {
        is_quoted ^= matches!(character, '"' | '`');
        character == ',' && !is_quoted
    };
    text.split(is_separator)
        .filter(|item| !item.trim().is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<Filter, String> {
        parse_filter(text, &Field::resolve).map_err(|error| error.0)
    }

    #[test]
    fn and_binds_tighter_than_or() {
        let small = Filter::Test(
            Field::Parameter("lr".into()),
            Operator::Less,
            vec![Value::Number("1e-2".into())],
        );
        let both = Filter::All(vec![small, Field::State.equals("failed")]);
        let expected = Filter::Any(vec![both, Field::Name.equals("it's")]);
        assert_eq!(
            parse("params.lr<1e-2 AND state = failed or name='it''s'"),
            Ok(expected)
        );
    }

    #[test]
    fn names_may_be_quoted_and_may_contain_dots_and_slashes() {
        for (text, name) in [
            ("tags.a.b/c", "a.b/c"),
            ("tags.\"a b\"", "a b"),
            ("tags.`a = b`", "a = b"),
        ] {
            assert_eq!(
                parse(&format!("{text} in ('x',)")),
                Ok(Field::Tag(name.into()).equals("x"))
            );
            assert_eq!(
                parse_order(&format!("{text} DESC"), &Field::resolve),
                Ok(Order::by(Field::Tag(name.into()), true))
            );
        }
    }

    #[test]
    fn errors_name_what_is_wrong() {
        for (text, expected) in [
            ("lr < 1", "unknown field \"lr\""),
            (
                "params.lr <",
                "expected a number or a quoted text at the end",
            ),
            ("name = 'a", "a closing ' is missing"),
            ("name = a b", "expected `and` or `or`, found \"b\""),
            ("name => 1", "found \"=>\""),
            (&"(".repeat(9_000), "more than 48 conditions"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    proptest! {
        #[test]
        fn any_quoted_text_stays_one_value(value in ".*") {
            prop_assert_eq!(parse(&format!("name = '{}'", value.replace('\'', "''"))), Ok(Field::Name.equals(value)));
        }
    }
}
