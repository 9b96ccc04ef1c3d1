//! Translates a query to SQL. Users' text is only ever a bound value.

use rusqlite::types::Value as Sql;
use tracking::Id;
use tracking::query::{Extreme, Field, Filter, Operator, Order, Query, Value};

use crate::schema::{ATTRIBUTES, METRICS, PARAMETERS, Place, TAGS};
use crate::write::key;
use crate::{Error, Index, cursor};

/// Most sort keys of a query.
const MAX_ORDERS: usize = 12;
/// Most bound values; SQLite accepts 32,766.
const MAX_VALUES: usize = 30_000;

/// Which rows a statement selects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rows {
    All,
    WithFirstKey,
    WithoutFirstKey,
}

/// What a column holds, which decides how literals are read.
#[derive(Clone, Copy)]
enum Type {
    Text,
    Id,
    Time,
    Flag,
    Number,
}

enum Source<'a> {
    Column(&'static str, Type),
    Named(Place, &'a str),
    Extreme(&'a str, Extreme),
}

fn source_of(field: &Field) -> Source<'_> {
    let (column, holds) = match field {
        Field::Parameter(name) => return Source::Named(PARAMETERS, name),
        Field::Tag(name) => return Source::Named(TAGS, name),
        Field::Attribute(name) => return Source::Named(ATTRIBUTES, name),
        Field::Metric(name) => return Source::Named(METRICS, name),
        Field::Extreme(name, extreme) => return Source::Extreme(name, *extreme),
        Field::Id => ("e.id", Type::Id),
        Field::Name => ("e.name", Type::Text),
        Field::State => ("e.state", Type::Text),
        Field::Status => ("e.status", Type::Text),
        Field::User => ("e.user", Type::Text),
        Field::Project => (
            "(SELECT p.name FROM entities p WHERE p.id = e.project)",
            Type::Text,
        ),
        Field::ProjectId => ("e.project", Type::Id),
        Field::Parent => ("e.parent", Type::Id),
        Field::Sweep => ("e.sweep", Type::Text),
        Field::Queue => ("e.queue", Type::Text),
        Field::Notes => ("e.notes", Type::Text),
        Field::Archived => ("e.archived", Type::Flag),
        Field::Created => ("e.created", Type::Time),
        Field::Updated => ("coalesce(e.content_updated, e.updated)", Type::Time),
        Field::Started => ("e.started", Type::Time),
        Field::Ended => ("e.ended", Type::Time),
        Field::Position => ("e.position", Type::Number),
    };
    Source::Column(column, holds)
}

/// Without statistics SQLite would scan the index that matches the sort order; these filters select far fewer rows.
fn access_path(filters: &[Filter]) -> &'static str {
    let tests = |wanted: Field| {
        filters.iter().any(|filter| matches!(filter, Filter::Test(field, Operator::In, values) if *field == wanted && !values.is_empty()))
    };
    let paths = [
        (Field::Id, "NOT INDEXED"),
        (Field::Name, "INDEXED BY by_name"),
        (Field::Status, "INDEXED BY by_status"),
    ];
    paths
        .into_iter()
        .find(|(field, _)| tests(field.clone()))
        .map_or("", |(_, path)| path)
}

pub(super) struct Statement<'a> {
    index: &'a Index,
    tables: String,
    conditions: Vec<String>,
    /// Expressions, and whether each is descending. The last is the id.
    keys: Vec<(String, bool)>,
    values: Vec<Sql>,
    rows: Rows,
}

impl<'a> Statement<'a> {
    pub(super) fn new(index: &'a Index, query: &Query, rows: Rows) -> Result<Self, Error> {
        if query.order.len() > MAX_ORDERS {
            return Err(Error::Query(format!(
                "a search has at most {MAX_ORDERS} sort keys"
            )));
        }
        let mut statement = Self {
            index,
            tables: format!("entities e {}", access_path(&query.filters)),
            conditions: vec![format!("e.kind = {}", query.kind as u8)],
            keys: Vec::new(),
            values: Vec::new(),
            rows,
        };
        let newest = [Order::by(Field::Position, true)];
        let orders = if query.order.is_empty() {
            &newest
        } else {
            query.order.as_slice()
        };
        for (number, order) in orders.iter().enumerate() {
            statement.sort(number, order);
        }
        statement.keys.push(("e.id".to_owned(), false));
        for filter in &query.filters {
            let condition = statement.filter(filter)?;
            statement.conditions.push(condition);
        }
        if let Some(text) = &query.cursor {
            statement.start_after(cursor::decode(text, statement.keys.len())?);
        }
        if statement.values.len() > MAX_VALUES {
            return Err(Error::Query(format!(
                "a search has at most {MAX_VALUES} values"
            )));
        }
        Ok(statement)
    }

    pub(super) fn values(&self) -> &[Sql] {
        &self.values
    }

    pub(super) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Selects the sort keys of the first `limit` rows.
    pub(super) fn select(&self, limit: usize) -> String {
        let columns: Vec<_> = self.keys.iter().map(|(key, _)| key.as_str()).collect();
        let order =
            self.keys
                .iter()
                .enumerate()
                .map(|(number, (key, descending))| match descending {
                    true => format!("{key} DESC"),
                    false if key == "e.id" || number == 0 && self.rows == Rows::WithFirstKey => {
                        key.clone()
                    }
                    false => format!("{key} NULLS LAST"),
                });
        let (columns, order) = (columns.join(", "), order.collect::<Vec<_>>().join(", "));
        format!(
            "SELECT {columns} FROM {} WHERE {} ORDER BY {order} LIMIT {limit}",
            self.tables,
            self.conditions.join(" AND ")
        )
    }

    pub(super) fn count(&self) -> String {
        format!(
            "SELECT count(*) FROM {} WHERE {}",
            self.tables,
            self.conditions.join(" AND ")
        )
    }

    fn bind(&mut self, value: impl Into<Sql>) -> String {
        self.values.push(value.into());
        format!("?{}", self.values.len())
    }

    /// An expression for [`Field::Extreme`].
    fn extreme(&mut self, metric: &str, extreme: Extreme) -> String {
        let (whole, metric) = (
            self.bind(extreme.name_of(metric)),
            self.bind(metric.to_owned()),
        );
        let column = match extreme {
            Extreme::Min => "min",
            Extreme::Max => "max",
        };
        format!(
            "(SELECT iif(f.name = {whole}, f.number, f.{column}) FROM fields f
              WHERE f.id = e.id AND f.section = 2 AND f.name IN ({whole}, {metric}) ORDER BY f.name DESC)"
        )
    }

    fn sort(&mut self, number: usize, order: &Order) {
        let ((table, section), name) = match source_of(&order.field) {
            Source::Column(column, _) => {
                return self.keys.push((column.to_owned(), order.descending));
            }
            Source::Extreme(name, extreme) => {
                let key = self.extreme(name, extreme);
                return self.keys.push((key, order.descending));
            }
            Source::Named(place, name) => (place, name.to_owned()),
        };
        let alias = format!("s{number}");
        let join = format!(
            "{alias}.id = e.id AND {alias}.section = {section} AND {alias}.name = {}",
            self.bind(name)
        );
        if number == 0 && self.rows == Rows::WithFirstKey {
            self.tables =
                "fields s0 INDEXED BY by_metric CROSS JOIN entities e NOT INDEXED".to_owned();
            self.conditions
                .push(format!("{join} AND s0.number IS NOT NULL"));
        } else {
            self.tables
                .push_str(&format!(" LEFT JOIN {table} {alias} ON {join}"));
        }
        if number == 0 && self.rows == Rows::WithoutFirstKey {
            self.conditions.push("s0.number IS NULL".to_owned());
        }
        let is_metric = (table, section) == METRICS;
        if is_metric || !order.as_text {
            self.keys
                .push((format!("{alias}.number"), order.descending));
        }
        if !is_metric {
            self.keys.push((format!("{alias}.value"), order.descending));
        }
    }

    fn start_after(&mut self, last: Vec<Sql>) {
        let mut after = "0".to_owned();
        for (number, ((key, descending), value)) in
            self.keys.clone().into_iter().zip(last).enumerate().rev()
        {
            if value == Sql::Null {
                after = format!("({key} IS NULL AND {after})");
                continue;
            }
            let (value, beyond) = (self.bind(value), if descending { '<' } else { '>' });
            after =
                format!("({key} {beyond} {value} OR {key} IS NULL OR {key} = {value} AND {after})");
            // Implied by the above, but in a form that an index can use.
            if number == 0 && (self.rows == Rows::WithFirstKey || key == "e.position") {
                self.conditions.push(format!("{key} {beyond}= {value}"));
            }
        }
        self.conditions.push(after);
    }

    fn filter(&mut self, filter: &Filter) -> Result<String, Error> {
        let (filters, operator, empty) = match filter {
            Filter::Test(field, operator, values) => return self.test(field, *operator, values),
            Filter::Not(inner) => return Ok(format!("({}) IS NOT TRUE", self.filter(inner)?)),
            Filter::All(filters) => (filters, " AND ", "1"),
            Filter::Any(filters) => (filters, " OR ", "0"),
        };
        let parts: Vec<String> = filters
            .iter()
            .map(|filter| self.filter(filter))
            .collect::<Result<_, _>>()?;
        Ok(if parts.is_empty() {
            empty.to_owned()
        } else {
            format!("({})", parts.join(operator))
        })
    }

    fn test(
        &mut self,
        field: &Field,
        operator: Operator,
        values: &[Value],
    ) -> Result<String, Error> {
        let (place, name) = match source_of(field) {
            Source::Column(column, holds) => {
                return self.compare((column, holds), operator, values);
            }
            Source::Extreme(name, extreme) => {
                let column = self.extreme(name, extreme);
                return self.compare((&column, Type::Number), operator, values);
            }
            Source::Named(ATTRIBUTES, pattern) if pattern.ends_with("/*") => {
                let prefix = self.bind(pattern.trim_end_matches('*').to_owned());
                let test = self.compare(
                    (&format!("substr(f.name, length({prefix}) + 1)"), Type::Text),
                    operator,
                    values,
                )?;
                let (table, section) = ATTRIBUTES;
                return Ok(format!(
                    "EXISTS (SELECT 1 FROM {table} f WHERE f.id = e.id AND f.section = {section} AND instr(f.name, {prefix}) = 1 AND {test})"
                ));
            }
            Source::Named(place, name) => (place, self.bind(name.to_owned())),
        };
        let is_pattern = matches!(operator, Operator::Like | Operator::LikeIgnoringCase);
        let is_numeric = place == METRICS
            || !is_pattern && values.iter().all(|value| matches!(value, Value::Number(_)));
        let column = if is_numeric && operator != Operator::Exists {
            ("f.number", Type::Number)
        } else {
            ("f.value", Type::Text)
        };
        let is_exact = is_numeric && place != METRICS && values.iter().any(is_large_integer);
        let mut test = match is_exact {
            true => self.compare_large(operator, values)?,
            false => self.compare(column, operator, values)?,
        };
        if operator == Operator::NotIn {
            test = format!("({test}) IS NOT FALSE"); // A text, or NaN, differs from every number.
        }
        let (table, section) = place;
        // A scalar subquery, which SQLite never turns into a join that would be driven by the wrong index.
        Ok(format!(
            "(SELECT {test} FROM {table} f WHERE f.id = e.id AND f.section = {section} AND f.name = {name})"
        ))
    }

    fn compare(
        &mut self,
        (column, holds): (&str, Type),
        operator: Operator,
        values: &[Value],
    ) -> Result<String, Error> {
        let texts = values
            .iter()
            .map(|(Value::Number(text) | Value::Text(text))| text);
        let symbol = match operator {
            Operator::Exists => return Ok(format!("{column} IS NOT NULL")),
            Operator::Like | Operator::LikeIgnoringCase if !matches!(holds, Type::Text) => {
                return Err(Error::Query(
                    "`like` compares text, not numbers, times or ids".to_owned(),
                ));
            }
            Operator::Like | Operator::LikeIgnoringCase => {
                let pattern: String = texts
                    .map(|text| glob(text, operator == Operator::LikeIgnoringCase))
                    .collect();
                return Ok(format!("{column} GLOB {}", self.bind(pattern)));
            }
            Operator::In => "IN",
            Operator::NotIn => "NOT IN",
            Operator::Less => "<",
            Operator::AtMost => "<=",
            Operator::Greater => ">",
            Operator::AtLeast => ">=",
        };
        if values.len() != 1 && !matches!(operator, Operator::In | Operator::NotIn) {
            return Err(Error::Query(format!("`{symbol}` takes one value")));
        }
        let mut bound = Vec::new();
        for text in texts {
            let literal = self.literal(holds, text)?;
            bound.push(self.bind(literal));
        }
        Ok(format!("{column} {symbol} ({})", bound.join(", ")))
    }

    /// Integers such as seeds can differ although they are the same `f64`. Their digits then decide.
    fn compare_large(&mut self, operator: Operator, values: &[Value]) -> Result<String, Error> {
        let mut tests = Vec::new();
        for value in values {
            let (Value::Number(text) | Value::Text(text)) = value;
            let plain = self.compare(
                ("f.number", Type::Number),
                operator,
                std::slice::from_ref(value),
            )?;
            if !is_large_integer(value) {
                tests.push(plain);
                continue;
            }
            let (number, digits) = (
                self.literal(Type::Number, text)?,
                format!("{:0>400}", text.trim_start_matches('-')),
            );
            let (number, digits) = (self.bind(number), self.bind(digits));
            let own = "replace(format('%400s', ltrim(f.value, '-')), ' ', '0')";
            let order = format!("sign(f.number) * (({own} > {digits}) - ({own} < {digits}))");
            let by_digits = self.compare(
                (&order, Type::Number),
                operator,
                &[Value::Number("0".to_owned())],
            )?;
            tests.push(format!("iif(f.number = {number} AND ltrim(f.value, '-') NOT GLOB '*[^0-9]*', {by_digits}, {plain})"));
        }
        Ok(format!(
            "({})",
            tests.join(if operator == Operator::NotIn {
                " AND "
            } else {
                " OR "
            })
        ))
    }

    fn literal(&self, holds: Type, text: &str) -> Result<Sql, Error> {
        let invalid = |expected: &str| Error::Query(format!("expected {expected}, found {text:?}"));
        match (holds, text.parse::<f64>()) {
            (Type::Text, _) => Ok(Sql::Text(text.to_owned())),
            // A malformed id matches nothing.
            (Type::Id, _) => {
                let id = self
                    .index
                    .by_source_id(text)?
                    .map_or_else(|| text.parse::<Id>(), Ok);
                Ok(Sql::Integer(id.map_or(-1, key)))
            }
            (Type::Flag, _) => text
                .parse::<bool>()
                .map(Sql::from)
                .map_err(|_other| invalid("true or false")),
            (Type::Number | Type::Time, Ok(number)) => Ok(Sql::Real(number)),
            (Type::Number, Err(_)) => Err(invalid("a number")),
            (Type::Time, Err(_)) => match self.index.connection.query_row(
                "SELECT unixepoch(?) * 1000",
                [text],
                |row| row.get(0),
            )? {
                Sql::Null => Err(invalid(
                    "a UTC time such as '2026-12-01' or '2026-12-01 14:30'",
                )),
                milliseconds => Ok(milliseconds),
            },
        }
    }
}

/// SQLite's `LIKE` always ignores case, and only that of ASCII letters, so both operators use its `GLOB`.
fn glob(pattern: &str, ignores_case: bool) -> String {
    let translate = |character: char| match character {
        '%' => "*".to_owned(),
        '_' => "?".to_owned(),
        '*' | '?' | '[' => format!("[{character}]"),
        letter if ignores_case && letter.is_alphabetic() => {
            // The capital of `ß` is two letters, neither of which stands for it.
            let cases = [
                letter.to_lowercase().to_string(),
                letter.to_uppercase().to_string(),
            ];
            let cases: String = cases
                .into_iter()
                .filter(|case| case.chars().count() == 1)
                .collect();
            format!("[{letter}{cases}]")
        }
        other => other.to_string(),
    };
    pattern.chars().map(translate).collect()
}

fn is_large_integer(value: &Value) -> bool {
    let (Value::Number(text) | Value::Text(text)) = value;
    let digits = text.trim_start_matches('-');
    digits.len() > 15 && digits.bytes().all(|byte| byte.is_ascii_digit())
}
