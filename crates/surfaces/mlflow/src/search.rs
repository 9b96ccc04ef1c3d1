//! MLflow's search parameters and field names.

use serde_json::{Value, json};
use tracking::query::{
    Field, Filter, Operator, Order, Page, Query, Value as Literal, parse_filter, parse_order,
};
use tracking::{Entity, Kind, Part, Status};

use crate::Error;
use crate::experiments::project_id;
use crate::input::Input;
use crate::runs::{DATASET, NAME_TAG, NOTES_TAG, status_word};

const VIEWS: [&str; 3] = ["ACTIVE_ONLY", "DELETED_ONLY", "ALL"];
/// Most results of a page, as on MLflow's server.
const MAX_RESULTS: i64 = 50_000;
/// Clients add `!= 'true'` on this tag to every registry search, and it must match models without the tag.
pub(crate) const PROMPT_TAG: &str = "mlflow.prompt.is_prompt";

pub(crate) fn field(kind: Kind, name: &str) -> Result<Field, String> {
    let (prefix, key) = name.split_once('.').unwrap_or(("attribute", name));
    Ok(match (prefix, kind, key) {
        ("tag" | "tags", Kind::Run, NAME_TAG) => Field::Name,
        ("tag" | "tags", Kind::Run | Kind::Project, NOTES_TAG) => Field::Notes,
        ("tag" | "tags", ..) => Field::Tag(key.to_owned()),
        ("metric" | "metrics", Kind::Run | Kind::Model, _) => Field::Metric(key.to_owned()),
        ("param" | "params" | "parameter" | "parameters", Kind::Run | Kind::Model, _) => {
            Field::Parameter(key.to_owned())
        }
        ("dataset" | "datasets", Kind::Run, "name" | "digest" | "context") => {
            Field::Attribute(format!("{DATASET}{key}/*"))
        }
        ("attribute" | "attributes", Kind::Model, "model_type") => {
            Field::Attribute(crate::logged_models::MODEL_TYPE.to_owned())
        }
        ("attribute" | "attributes" | "attr" | "run", ..) => {
            attribute(kind, key).ok_or_else(|| format!("unknown attribute {key:?}"))?
        }
        _ => return Err(format!("unknown field {name:?}")),
    })
}

/// Scripts that join clauses leave an `and` at either end, which MLflow accepts.
fn without_outer_and(filter: &str) -> &str {
    let is_and = |word: &str| word.eq_ignore_ascii_case("and");
    let mut filter = filter.trim();
    if let Some((_, rest)) = filter.split_once(' ').filter(|(word, _)| is_and(word)) {
        filter = rest;
    }
    if let Some((rest, _)) = filter.rsplit_once(' ').filter(|(_, word)| is_and(word)) {
        filter = rest;
    }
    filter
}

fn attribute(kind: Kind, key: &str) -> Option<Field> {
    Some(match (kind, key) {
        (Kind::Run, "run_name" | "Run Name" | "run name") | (_, "name") => Field::Name,
        (Kind::Run, "run_id") | (Kind::Project, "experiment_id") | (Kind::Model, "model_id") => {
            Field::Id
        }
        (Kind::Run | Kind::Model, "status") => Field::Status,
        (Kind::Run, "user_id") => Field::User,
        (Kind::Run, "start_time" | "created" | "Created") => Field::Started,
        (Kind::Run, "end_time") => Field::Ended,
        (Kind::Model, "source_run_id") => Field::Parent,
        (Kind::ModelVersion, "version_number") => {
            Field::Attribute(service::registry::VERSION.to_owned())
        }
        (Kind::ModelVersion, "run_id") => Field::Attribute(service::registry::RUN.to_owned()),
        (Kind::ModelVersion, "source_path") => {
            Field::Attribute(service::registry::SOURCE.to_owned())
        }
        (_, "creation_time" | "creation_timestamp") => Field::Created,
        (_, "last_update_time" | "last_updated_time" | "last_updated_timestamp" | "timestamp") => {
            Field::Updated
        }
        _ => return None,
    })
}

/// A model or version without a run has the empty id. A model may also name a run that this cluster does not have.
fn of_source_runs(field: &Field, ids: &[&str]) -> Filter {
    let fields = [
        field.clone(),
        Field::Attribute(crate::logged_models::UNKNOWN_RUN.to_owned()),
    ];
    let has_run = fields
        .clone()
        .map(|field| Filter::Test(field, Operator::Exists, Vec::new()));
    let without = ids
        .contains(&"")
        .then(|| Filter::Not(Box::new(Filter::Any(has_run.into()))));
    let named = fields.map(|field| field.among(ids.iter().copied().filter(|id| !id.is_empty())));
    Filter::Any(named.into_iter().chain(without).collect())
}

fn of_statuses(kind: Kind, texts: &[&str]) -> Result<Filter, Error> {
    // A search calls a failed model as the client does, without `UPLOAD_`.
    let is_named = |status: Status, text: &str| match kind {
        Kind::Run => text == status_word(status),
        _ => {
            text == crate::logged_models::status_word(status)
                || (text, status) == ("FAILED", Status::Failed)
        }
    };
    let is_unknown = |text: &&str| {
        kind != Kind::Run && !Status::ALL.into_iter().any(|status| is_named(status, text))
    };
    if let Some(text) = texts.iter().copied().find(is_unknown) {
        return Err(Error::invalid(format!(
            "the status of a model is PENDING, READY or FAILED, not {text:?}"
        )));
    }
    let statuses = Status::ALL
        .into_iter()
        .filter(|status| texts.iter().copied().any(|text| is_named(*status, text)));
    Ok(Field::Status.among(statuses.map(Status::word)))
}

/// Rewrites the conditions whose values are not stored as MLflow writes them.
fn translate(kind: Kind, filter: Filter) -> Result<Filter, Error> {
    let each = |filters: Vec<Filter>| {
        filters
            .into_iter()
            .map(|filter| translate(kind, filter))
            .collect::<Result<Vec<_>, _>>()
    };
    let (field, operator, values) = match filter {
        Filter::All(filters) => return each(filters).map(Filter::All),
        Filter::Any(filters) => return each(filters).map(Filter::Any),
        Filter::Not(inner) => return Ok(Filter::Not(Box::new(translate(kind, *inner)?))),
        Filter::Test(field, operator, values) => (field, operator, values),
    };
    let texts = || {
        values
            .iter()
            .map(|(Literal::Number(text) | Literal::Text(text))| text.as_str())
    };
    let is_source_run = Some(&field) == attribute(kind, "source_run_id").as_ref()
        || kind == Kind::ModelVersion && Some(&field) == attribute(kind, "run_id").as_ref();
    let matching = match &field {
        Field::Status => of_statuses(kind, &Vec::from_iter(texts()))?,
        Field::Id if kind == Kind::Model => {
            Field::Id.among(texts().map(|text| text.trim_start_matches("m-")))
        }
        Field::Id if kind == Kind::Project => Field::Id.among(texts().filter_map(project_id)),
        Field::Tag(name) if name == PROMPT_TAG => field.clone().among(texts()),
        // A model without a type has the empty one.
        Field::Attribute(name)
            if name == crate::logged_models::MODEL_TYPE && operator == Operator::NotIn =>
        {
            field.clone().among(texts())
        }
        _ if is_source_run && matches!(operator, Operator::In | Operator::NotIn) => {
            of_source_runs(&field, &Vec::from_iter(texts()))
        }
        Field::Notes if operator == Operator::Exists => {
            return Ok(Filter::Not(Box::new(Field::Notes.equals(""))));
        }
        Field::Notes => {
            return Ok(Filter::All(vec![
                Filter::Not(Box::new(Field::Notes.equals(""))),
                Filter::Test(field, operator, values),
            ]));
        }
        _ => return Ok(Filter::Test(field, operator, values)),
    };
    match operator {
        Operator::In => Ok(matching),
        Operator::NotIn => Ok(Filter::Not(Box::new(matching))),
        _ => Err(Error::invalid(
            "statuses and ids support only =, !=, IN and NOT IN",
        )),
    }
}

/// muster's own syntax allows spaces in a bare name, so a misspelled direction would name a metric that no run has.
fn check_order(text: &str) -> Result<&str, Error> {
    let after_name = match text.rfind(['`', '"', '\'']) {
        Some(quote) => &text[quote + 1..],
        None => text
            .trim()
            .split_once(char::is_whitespace)
            .map_or("", |(_, rest)| rest),
    };
    match ["", "asc", "desc"]
        .iter()
        .any(|word| after_name.trim().eq_ignore_ascii_case(word))
    {
        true => Ok(text),
        false => Err(Error::invalid(format!(
            "invalid order_by {text:?}: write one field, in backticks if it has spaces, and then ASC or DESC"
        ))),
    }
}

/// The query of a search call. `default_order` follows the requested keys.
pub(crate) fn query(
    kind: Kind,
    input: Input<'_>,
    default_order: Vec<Order>,
) -> Result<Query, Error> {
    let resolve = |name: &str| field(kind, name);
    let mut order = Vec::new();
    for key in input.list("order_by") {
        let requested = match key.0.as_str() {
            Some(text) => parse_order(check_order(text)?, &resolve)?,
            None => Order::by(
                parse_order(key.required("field_name")?, &resolve)?.field,
                key.0["ascending"] == false,
            ),
        };
        let as_text = matches!(requested.field, Field::Parameter(_) | Field::Tag(_));
        order.push(Order {
            as_text,
            ..requested
        });
    }
    order.extend(default_order);
    let limit = input.integer("max_results")?.unwrap_or(1_000);
    if !(1..=MAX_RESULTS).contains(&limit) {
        return Err(Error::invalid(format!(
            "max_results must be between 1 and {MAX_RESULTS}"
        )));
    }
    let view = input
        .choice("run_view_type", &VIEWS)?
        .or(input.choice("view_type", &VIEWS)?);
    let text = input.given("filter").unwrap_or_default();
    let hides_prompts =
        matches!(kind, Kind::RegisteredModel | Kind::ModelVersion) && !text.contains(PROMPT_TAG);
    let no_prompts = hides_prompts
        .then(|| Filter::Not(Box::new(Field::Tag(PROMPT_TAG.to_owned()).equals("true"))));
    let lifecycle =
        (view != Some("ALL")).then(|| Field::Archived.equals(view == Some("DELETED_ONLY")));
    let filter = translate(kind, parse_filter(without_outer_and(text), &resolve)?)?;
    Ok(Query {
        kind,
        filters: lifecycle
            .into_iter()
            .chain(no_prompts)
            .chain([filter])
            .collect(),
        order,
        cursor: input.text("page_token").map(str::to_owned),
        limit: usize::try_from(limit).unwrap_or(usize::MAX),
        parts: if matches!(kind, Kind::Run | Kind::Model) {
            Part::details()
        } else {
            Part::metadata()
        },
    })
}

/// The answer to a search call.
pub(crate) fn results(name: &str, page: &Page, view: impl Fn(&Entity) -> Value) -> Value {
    paged(
        name,
        page.entities.iter().map(view).collect(),
        page.cursor.clone(),
    )
}

pub(crate) fn paged(name: &str, items: Vec<Value>, token: Option<String>) -> Value {
    let mut answer = json!({});
    answer[name] = items.into();
    if let Some(token) = token {
        answer["next_page_token"] = token.into();
    }
    answer
}
