//! A YAML, JSON or TOML document whose scalars are kept as they were written.

use std::collections::BTreeMap;

use granit_parser::{Event, Parser, ScalarStyle};

/// Bounds what nested aliases can expand to.
const MAX_NODES: usize = 100_000;
const MAX_DEPTH: usize = 64;

#[derive(Clone, Debug)]
pub(super) enum Node {
    /// An unquoted scalar, which may be a number, a boolean or null.
    Bare(String),
    Quoted(String),
    List(Vec<Node>),
    Table(BTreeMap<String, Node>),
}

impl Node {
    pub(super) fn to_json(&self) -> String {
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        match self {
            Self::Bare(text) => json_literal(text).unwrap_or_else(|| quoted(text)),
            Self::Quoted(text) => quoted(text),
            Self::List(items) => format!(
                "[{}]",
                items
                    .iter()
                    .map(Self::to_json)
                    .collect::<Vec<_>>()
                    .join(",")
            ),
            Self::Table(table) => {
                let pairs = table
                    .iter()
                    .map(|(key, node)| format!("{}:{}", quoted(key), node.to_json()));
                format!("{{{}}}", pairs.collect::<Vec<_>>().join(","))
            }
        }
    }

    fn size(&self) -> usize {
        1 + match self {
            Self::Bare(_) | Self::Quoted(_) => 0,
            Self::List(items) => items.iter().map(Self::size).sum(),
            Self::Table(table) => table.values().map(Self::size).sum(),
        }
    }
}

/// `None` if the scalar is text. Infinities are spelled as Python's `json` reads them.
fn json_literal(text: &str) -> Option<String> {
    Some(match text {
        "true" | "True" | "TRUE" | "false" | "False" | "FALSE" => text.to_lowercase(),
        "null" | "Null" | "NULL" | "~" => "null".to_owned(),
        ".inf" | "+.inf" | "Infinity" => "Infinity".to_owned(),
        "-.inf" | "-Infinity" => "-Infinity".to_owned(),
        ".nan" | "NaN" => "NaN".to_owned(),
        _ if text.parse::<serde_json::Number>().is_ok() => text.to_owned(),
        _ if text.contains('.') => format!("{:?}", text.parse::<f64>().ok()?), // Not a number: text.
        _ => return None,
    })
}

/// JSON is a subset of YAML, so this reads both.
pub(super) fn from_yaml(text: &str) -> Result<Node, String> {
    let events: Result<Vec<_>, _> = Parser::new_from_str(text)
        .map(|event| event.map(|(event, _)| event))
        .collect();
    let mut reader = YamlReader {
        events: events.map_err(|error| error.to_string())?.into_iter(),
        anchors: BTreeMap::new(),
        expanded: 0,
    };
    let document = reader.node(0)?.unwrap_or(Node::Table(BTreeMap::new()));
    match reader.node(0)? {
        None => Ok(document),
        Some(_) => Err("it has more than one document".to_owned()),
    }
}

struct YamlReader<'a> {
    events: std::vec::IntoIter<Event<'a>>,
    anchors: BTreeMap<usize, Node>,
    expanded: usize,
}

impl YamlReader<'_> {
    /// `None` at the end of the enclosing collection.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, String> {
        if depth > MAX_DEPTH || self.expanded > MAX_NODES {
            return Err("it is nested too deeply".to_owned());
        }
        let (node, anchor) = loop {
            break match self.events.next() {
                None | Some(Event::SequenceEnd { .. } | Event::MappingEnd { .. }) => {
                    return Ok(None);
                }
                Some(Event::Scalar {
                    value,
                    style,
                    anchor_id,
                    ..
                }) => (scalar(&value, style), anchor_id),
                Some(Event::SequenceStart { anchor_id, .. }) => {
                    let items = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    (Node::List(items.collect::<Result<_, _>>()?), anchor_id)
                }
                Some(Event::MappingStart { anchor_id, .. }) => (self.table(depth + 1)?, anchor_id),
                Some(Event::Alias { anchor_id, .. }) => {
                    let node = self
                        .anchors
                        .get(&anchor_id)
                        .ok_or("an alias refers to itself")?;
                    self.expanded += node.size();
                    return Ok(Some(node.clone()));
                }
                Some(_) => continue,
            };
        };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn table(&mut self, depth: usize) -> Result<Node, String> {
        let (mut table, mut merged) = (BTreeMap::new(), Vec::new());
        while let Some(key) = self.node(depth)? {
            match (key, self.node(depth)?.ok_or("a key has no value")?) {
                (Node::Bare(key), Node::List(sources)) if key == "<<" => merged.extend(sources),
                (Node::Bare(key), source) if key == "<<" => merged.push(source),
                (Node::Bare(key) | Node::Quoted(key), _) if table.contains_key(&key) => {
                    return Err(format!("{key} is given twice"));
                }
                (Node::Bare(key) | Node::Quoted(key), value) => drop(table.insert(key, value)),
                _ => return Err("a key is a list or a table".to_owned()),
            }
        }
        for source in merged {
            let Node::Table(mut source) = source else {
                return Err("`<<` merges only tables".to_owned());
            };
            source.append(&mut table);
            table = source;
        }
        Ok(Node::Table(table))
    }
}

fn scalar(text: &str, style: ScalarStyle) -> Node {
    match (style, text) {
        (ScalarStyle::Plain { .. }, "" | "~") => Node::Bare("null".to_owned()),
        (ScalarStyle::Plain { .. }, _) => Node::Bare(text.to_owned()),
        _ => Node::Quoted(text.to_owned()),
    }
}

pub(super) fn from_toml(text: &str) -> Result<Node, String> {
    let document = toml_edit::Document::parse(text).map_err(|error| error.to_string())?;
    let value = document.as_item().clone().into_value();
    Ok(toml_node(&value.map_err(|_empty| "it is empty")?, text))
}

fn toml_node(value: &toml_edit::Value, source: &str) -> Node {
    use toml_edit::Value;
    match value {
        Value::String(text) => Node::Quoted(text.value().clone()),
        // Few programs read TOML's `1_000` or `0o17`.
        Value::Integer(number) => Node::Bare(number.value().to_string()),
        Value::Array(items) => {
            Node::List(items.iter().map(|item| toml_node(item, source)).collect())
        }
        Value::InlineTable(table) => Node::Table(
            table
                .iter()
                .map(|(key, value)| (key.to_owned(), toml_node(value, source)))
                .collect(),
        ),
        Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {
            Node::Bare(source[value.span().unwrap_or_default()].replace('_', ""))
        }
    }
}
