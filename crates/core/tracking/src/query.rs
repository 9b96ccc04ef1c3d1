//! Searches over entities, and the text form that `muster ls --where` and the MLflow API share.

mod parse;

use serde::{Deserialize, Serialize};

pub use self::parse::{ParseError, Resolver, parse_field, parse_filter, parse_order, split_list};
use crate::{Entity, Kind, Part};

/// What a condition tests or a search sorts by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Field {
    /// The id.
    Id,
    /// The name.
    Name,
    /// The state as `muster ls` shows it, which adds `placed` and `stopping` to [`Self::Status`].
    State,
    /// [`crate::Status::word`].
    Status,
    /// The owner.
    User,
    /// The name of the project.
    Project,
    /// The id of the project.
    ProjectId,
    /// The id of the parent.
    Parent,
    /// The id of the sweep.
    Sweep,
    /// The queue.
    Queue,
    /// The notes.
    Notes,
    /// `true` or `false`.
    Archived,
    /// When it was created.
    Created,
    /// See [`Entity::last_update`](crate::Entity::last_update).
    Updated,
    /// When it started.
    Started,
    /// When it ended.
    Ended,
    /// The order of creation.
    Position,
    /// A parameter: a number when compared with a number, otherwise text.
    Parameter(String),
    /// A tag, likewise.
    Tag(String),
    /// An attribute, likewise. `PREFIX/*` tests the rest of the name of each attribute with that prefix.
    Attribute(String),
    /// The last value of a metric.
    Metric(String),
    /// `NAME.min` or `NAME.max`: that extreme of a metric, unless the entity has a metric of the whole name. It is resolved on the
    /// replica that searches, and never sent.
    Extreme(String, Extreme),
}

/// The least or the greatest value of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Extreme {
    /// The least.
    Min,
    /// The greatest.
    Max,
}

impl Extreme {
    /// The name of this extreme of `metric`.
    #[must_use]
    pub fn name_of(self, metric: &str) -> String {
        match self {
            Self::Min => format!("{metric}.min"),
            Self::Max => format!("{metric}.max"),
        }
    }
}

impl Field {
    /// The fields of `muster ls`.
    ///
    /// # Errors
    /// There is no such field.
    pub fn resolve(name: &str) -> Result<Self, String> {
        Ok(match name.split_once('.') {
            Some(("params" | "param" | "parameters" | "parameter", key)) => {
                Self::Parameter(key.to_owned())
            }
            Some(("metrics" | "metric", key)) => match key.rsplit_once('.') {
                Some((metric, "min")) => Self::Extreme(metric.to_owned(), Extreme::Min),
                Some((metric, "max")) => Self::Extreme(metric.to_owned(), Extreme::Max),
                _ => Self::Metric(key.to_owned()),
            },
            Some(("tags" | "tag", key)) => Self::Tag(key.to_owned()),
            _ => match name {
                "id" => Self::Id,
                "name" => Self::Name,
                "state" => Self::State,
                "user" => Self::User,
                "project" => Self::Project,
                "parent" => Self::Parent,
                "sweep" | "group" => Self::Sweep,
                "queue" => Self::Queue,
                "notes" => Self::Notes,
                "archived" => Self::Archived,
                "created" | "submitted" => Self::Created,
                "started" => Self::Started,
                "ended" => Self::Ended,
                _ => {
                    return Err(format!(
                        "unknown field {name:?}: use params.NAME, metrics.NAME, tags.NAME, id, name, state, user, project, \
                         parent, sweep, queue, notes, archived, created, started or ended"
                    ));
                }
            },
        })
    }

    /// Tests for equality with a text.
    pub fn equals(self, value: impl ToString) -> Filter {
        self.among([value])
    }

    /// Tests for equality with any of these texts.
    pub fn among(self, values: impl IntoIterator<Item = impl ToString>) -> Filter {
        let values = values
            .into_iter()
            .map(|value| Value::Text(value.to_string()));
        Filter::Test(self, Operator::In, values.collect())
    }

    /// Tests that the field has no value.
    #[must_use]
    pub fn missing(self) -> Filter {
        Filter::Not(Box::new(Filter::Test(self, Operator::Exists, Vec::new())))
    }
}

/// How a field is tested. Every test of a missing value fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operator {
    /// Equals one of the values.
    In,
    /// Equals none of the values.
    NotIn,
    /// `<`.
    Less,
    /// `<=`.
    AtMost,
    /// `>`.
    Greater,
    /// `>=`.
    AtLeast,
    /// Matches a pattern in which `%` is any text and `_` any character.
    Like,
    /// The same, ignoring ASCII case.
    LikeIgnoringCase,
    /// Has a value.
    Exists,
}

/// A literal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// A number as it was written.
    Number(String),
    /// Text.
    Text(String),
}

/// Which entities match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    /// One condition.
    Test(Field, Operator, Vec<Value>),
    /// All of these match.
    All(Vec<Filter>),
    /// At least one of these matches.
    Any(Vec<Filter>),
    /// This does not match.
    Not(Box<Filter>),
}

impl Filter {
    /// The fields that it tests.
    #[must_use]
    pub fn fields(&self) -> Vec<&Field> {
        match self {
            Self::Test(field, ..) => vec![field],
            Self::All(filters) | Self::Any(filters) => {
                filters.iter().flat_map(Self::fields).collect()
            }
            Self::Not(filter) => filter.fields(),
        }
    }
}

/// One sort key. Missing values come last in both directions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The field.
    pub field: Field,
    /// Greatest first.
    pub descending: bool,
    /// Parameters and tags that look like numbers are sorted as text too.
    pub as_text: bool,
}

impl Order {
    /// Sorts by `field`.
    #[must_use]
    pub const fn by(field: Field, descending: bool) -> Self {
        Self {
            field,
            descending,
            as_text: false,
        }
    }
}

/// A search for one page of entities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The kind of entity.
    pub kind: Kind,
    /// All of these must match.
    pub filters: Vec<Filter>,
    /// The sort keys; newest first if there are none. The id breaks ties.
    pub order: Vec<Order>,
    /// [`Page::cursor`] of the previous page.
    pub cursor: Option<String>,
    /// Most entities in the page.
    pub limit: usize,
    /// What to load of each.
    pub parts: Vec<Part>,
}

impl Query {
    /// Every entity of `kind` that matches, without any parts.
    #[must_use]
    pub fn all(kind: Kind, filters: Vec<Filter>) -> Self {
        Self {
            kind,
            filters,
            limit: usize::MAX,
            ..Self::default()
        }
    }

    /// Loads `parts` of each match.
    #[must_use]
    pub fn with(self, parts: Vec<Part>) -> Self {
        Self { parts, ..self }
    }

    /// Whether metrics decide what matches, or in which order.
    #[must_use]
    pub fn depends_on_metrics(&self) -> bool {
        let mut fields = self
            .filters
            .iter()
            .flat_map(Filter::fields)
            .chain(self.order.iter().map(|order| &order.field));
        fields.any(|field| matches!(field, Field::Metric(_) | Field::Extreme(..)))
    }
}

/// The result of a [`Query`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The matches. There may be fewer than the limit if they are large.
    pub entities: Vec<Entity>,
    /// Continues after the last match; none if there are no more.
    pub cursor: Option<String>,
}
