//! States in the `OpenAPI` document what the service accepts. The derived schemas know only the Rust types.

use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
enum Bound {
    Range(u64, u64),
    Items(u64, u64),
    Pattern(&'static str),
    OneOf(&'static [&'static str]),
}

use Bound::{Items, OneOf, Pattern, Range};

const HASH: Bound = Pattern("^[0-9a-f]{64}$");
const QUEUE: Bound = Pattern("^[a-z0-9][a-z0-9-]{0,63}$");
const DATA_SET: Bound = Pattern("^[a-z0-9][a-z0-9._-]{0,63}$");
const SECRET: Bound = Pattern("^[A-Za-z_][A-Za-z0-9_]{0,63}$");
const NOT_EMPTY: Bound = Pattern(r"\S");
const REASON: Bound = Pattern(r"^[^\x00-\x1f\x7f-\x9f]{0,200}$");
const WEIGHT: Bound = Range(1, 1_000_000);
const SIXTEEN_BITS: Bound = Range(0, 65_535);

/// By operation id and name; `*` is any operation.
const PARAMETERS: &[(&str, &str, Bound)] = &[
    ("*", "hash", HASH),
    ("*", "Idempotency-Key", Pattern("^[!-~]{1,255}$")),
    ("experiments_add", "name", NOT_EMPTY),
    (
        "experiments_compare",
        "ids",
        Pattern("^[^,]+(,[^,]+){1,7}$"),
    ),
    ("experiments_metric_series", "points", Range(2, 2_000)),
    (
        "experiments_read",
        "Last-Event-ID",
        Pattern("^[0-9]+-[0-9]+(,[0-9]+)*$"),
    ),
    ("experiments_read", "tail", Range(1, 1_000_000)),
    ("experiments_samples", "points", Range(1, 2_000)),
    (
        "scale_costs",
        "by",
        OneOf(&["user", "queue", "node", "day", "experiment"]),
    ),
    ("queues_pause", "name", QUEUE),
    ("queues_resume", "name", QUEUE),
    ("queues_shape", "name", QUEUE),
    ("secrets_remove", "name", SECRET),
    ("tracking_alias", "alias", Pattern("^[A-Za-z0-9_-]+$")),
    ("secrets_set", "name", SECRET),
];

/// By schema and field. Except for `Items`, the bound of a list applies to its elements.
const FIELDS: &[(&str, &str, Bound)] = &[
    ("BlobHashes", "hashes", HASH),
    ("CloneRequest", "queue", QUEUE),
    (
        "CreateJoinTokenRequest",
        "expires_in_ms",
        Range(1, 30 * 86_400_000),
    ),
    ("CreateJoinTokenRequest", "uses", Range(1, 1_000)),
    ("CreateQueueRequest", "name", QUEUE),
    (
        "CreateUserTokenRequest",
        "role",
        OneOf(&["viewer", "member", "admin"]),
    ),
    ("CreateUserTokenRequest", "user", NOT_EMPTY),
    ("DataRequest", "name", DATA_SET),
    (
        "CreateUserTokenRequest",
        "expires_in_ms",
        Range(1, 732 * 86_400_000),
    ),
    ("DrainRequest", "reason", REASON),
    ("GroupRequest", "samples", Range(1, 1_000)),
    ("RemoveNodeRequest", "reason", REASON),
    ("ReserveRequest", "for_ms", Range(1, u64::MAX)),
    ("EnvironmentView", "spec", HASH),
    ("GroupRequest", "sweep", Pattern(".=.")),
    ("MoveRequest", "queue", QUEUE),
    ("PinRequest", "role", OneOf(&["voter", "worker"])),
    ("PointInput", "name", NOT_EMPTY),
    ("PointsRequest", "points", Items(1, 5_000)),
    ("PutDataRequest", "name", DATA_SET),
    ("PutDataRequest", "tree", HASH),
    ("ReserveRequest", "user", Pattern(r"^\S{1,64}$")),
    ("ResourcesView", "constraints", Pattern("^[^=]+=")),
    (
        "ScalePolicyView",
        "spot",
        OneOf(&["never", "resumable", "always"]),
    ),
    ("ScalePolicyView", "user_percent", Range(0, 100)),
    ("SecretRequest", "name", SECRET),
    ("SessionRequest", "port", SIXTEEN_BITS),
    ("SetSecretRequest", "value", NOT_EMPTY),
    ("ShapeQueueRequest", "weight", WEIGHT),
    ("SourceView", "tree", HASH),
    ("SubmitRequest", "command", Items(1, u32::MAX as u64)),
    ("SubmitRequest", "queue", QUEUE),
    ("SubmitRequest", "vram_overuse", OneOf(&["warn", "stop"])),
    ("TerminalView", "columns", SIXTEEN_BITS),
    ("TerminalView", "rows", SIXTEEN_BITS),
    ("WeightRequest", "weight", WEIGHT),
];

/// The document that nodes serve: [`openapi`](crate::openapi) with its bounds.
#[must_use]
pub fn openapi_with_bounds() -> Value {
    let mut document = json!(crate::openapi());
    bound_types(&mut document);
    for operation in members(&mut document["paths"]).flat_map(members) {
        let id = operation["operationId"].clone();
        for parameter in operation
            .get_mut("parameters")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            // An absent parameter is left out, not null.
            if let Some(plain) = parameter["schema"]["type"].get(0).cloned() {
                parameter["schema"]["type"] = plain;
            }
            if let Some((.., bound)) = PARAMETERS
                .iter()
                .find(|(of, name, _)| (*of == "*" || id == *of) && parameter["name"] == *name)
            {
                bound.add_to(&mut parameter["schema"]);
            }
        }
    }
    for (schema, field, bound) in FIELDS {
        bound.add_to(&mut document["components"]["schemas"][schema]["properties"][field]);
    }
    document
}

fn members(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object
        .as_object_mut()
        .into_iter()
        .flat_map(|object| object.values_mut())
}

/// Unsigned integers are derived as signed ones with a minimum, and tuples without a length.
fn bound_types(value: &mut Value) {
    if value["minimum"] == 0 {
        let (format, maximum) = if value["format"] == "int32" {
            ("uint32", u32::MAX.into())
        } else {
            ("uint64", u64::MAX)
        };
        (value["format"], value["maximum"]) = (json!(format), json!(maximum));
    }
    if let Some(length) = value["prefixItems"].as_array().map(Vec::len) {
        value["minItems"] = json!(length);
    }
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(bound_types),
        other => members(other).for_each(bound_types),
    }
}

impl Bound {
    fn add_to(self, schema: &mut Value) {
        match self {
            Items(least, most) => {
                (schema["minItems"], schema["maxItems"]) = (json!(least), json!(most))
            }
            _ if schema["items"].is_object() => self.add_to(&mut schema["items"]),
            Range(least, most) => {
                (schema["minimum"], schema["maximum"]) = (json!(least), json!(most))
            }
            Pattern(pattern) => schema["pattern"] = json!(pattern),
            OneOf(words) => {
                let null = schema["type"].is_array().then_some(Value::Null);
                schema["enum"] = words.iter().map(|word| json!(word)).chain(null).collect();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bound_names_something_that_exists_and_reaches_the_document() {
        let mut plain = json!(crate::openapi());
        for (schema, field, _) in FIELDS {
            assert!(
                plain["components"]["schemas"][schema]["properties"][field].is_object(),
                "{schema}.{field}"
            );
        }
        let operations: Vec<_> = members(&mut plain["paths"]).flat_map(members).collect();
        for (id, name, _) in PARAMETERS {
            let of = operations
                .iter()
                .filter(|operation| *id == "*" || operation["operationId"] == *id);
            let mut parameters = of
                .filter_map(|operation| operation["parameters"].as_array())
                .flatten();
            assert!(
                parameters.any(|parameter| parameter["name"] == *name),
                "{id} {name}"
            );
        }
        let schemas = &openapi_with_bounds()["components"]["schemas"];
        assert_eq!(
            schemas["WeightRequest"]["properties"]["weight"]["maximum"],
            1_000_000
        );
        assert_eq!(
            schemas["DataRequest"]["properties"]["version"]["maximum"],
            u32::MAX
        );
        assert!(schemas["BlobHashes"]["properties"]["hashes"]["items"]["pattern"].is_string());
    }
}
