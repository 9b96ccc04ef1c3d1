//! Answers that ClearML's own server gives to the same kinds of queries.

use serde_json::{Value, json};

use super::{answer, schema::TASKS};

fn ask(input: &Value) -> Option<Value> {
    let size = |value: &str| json!({"Args": {"a.b": {"value": value}}});
    let dice = |value: f64| json!({"t": {"s": {"value": value}}});
    let documents = [
        json!({"id": "a", "name": "Liver", "tags": ["ok"], "hyperparams": size("128"), "last_metrics": dice(0.95), "started": "2026-12-01T10:00:00.000000+00:00",
            "runtime": {"hash": "x"}, "models": {"input": [{"name": "n", "model": "m1"}]}}),
        json!({"id": "b", "name": "liver debug", "tags": ["ok", "old"], "hyperparams": size("8"), "last_metrics": dice(0.5), "started": "2026-12-02T10:00:00.000000+00:00"}),
        json!({"id": "c", "name": "kidney", "tags": [], "hyperparams": size("16")}),
        json!({"id": "d", "name": "step", "tags": ["bad"], "system_tags": ["hidden"]}),
    ];
    answer(("tasks", TASKS), input, documents)
        .into_iter()
        .next()
}

fn ids(input: &Value) -> Option<String> {
    let tasks = ask(input)?["tasks"].take();
    tasks
        .as_array()?
        .iter()
        .map(|task| task["id"].as_str())
        .collect()
}

#[test]
fn conditions_select_as_on_clearmls_server() {
    let (dice, size) = ("last_metrics.t.s.value", "hyperparams.Args.a%2Eb.value");
    for (input, expected) in [
        (json!({"name": "^Liver"}), "a"),
        (json!({"name": "^(?!.*debug)"}), "ac"),
        (json!({"name": r"^liver\ debug$"}), "b"),
        (
            json!({"_any_": {"fields": ["name", "runtime.hash"], "pattern": "^X|DEBUG"}}),
            "ab",
        ),
        (json!({dice: [0.9, null]}), "a"),
        (json!({dice: [null, "0.9"]}), "bc"),
        (
            json!({"started": ["2026-12-01T12:00:00+01:00", "2026-12-03"]}),
            "b",
        ),
        (
            json!({"_or_": {"fields": ["started"], "datetime": [">2026-12-01 10:00:00"]}}),
            "b",
        ),
        (json!({"tags": ["ok", "-old"]}), "a"),
        (json!({"tags": ["__$all", "ok", "__$not", "old"]}), "a"),
        (
            json!({"tags": ["__$or", "bad", "__$and", "ok", "old"], "search_hidden": true}),
            "bd",
        ),
        (json!({"tags": [null]}), "c"),
        (
            json!({"filters": {"tags": {"any": {"include": [null], "exclude": ["old"]}}}}),
            "ac",
        ),
        (
            json!({"filters": {"tags": {"all": {"include": ["ok"], "exclude": ["old"]}}}, "tags": ["bad"]}),
            "a",
        ),
        (json!({"models.input.model": ["m1"]}), "a"),
        (json!({size: ["8", "16"]}), "bc"),
        (json!({"order_by": [size], "search_hidden": true}), "bcad"),
        (json!({"order_by": [format!("-{dice}")]}), "abc"),
        (json!({"search_text": "liver -debug"}), "a"),
        (json!({"page": 1, "page_size": 2}), "c"),
    ] {
        assert_eq!(ids(&input).as_deref(), Some(expected), "{input}");
    }
}

#[test]
fn what_is_not_understood_is_an_error() {
    for input in [
        json!({"statuz": ["completed"]}),
        json!({"order_by": ["-score"]}),
        json!({"only_fields": ["score"]}),
        json!({"tags": ["__$xor", "a"]}),
        json!({"tags": ["a", "__$not"]}),
        json!({"tags": [1]}),
        json!({"started": [null, null]}),
        json!({"status_changed": [">yesterday"]}),
        json!({"last_iteration": [3]}),
        json!({"filters": {"tags": {"some": {}}}}),
        json!({"name": "("}),
        json!({"page": -1}),
        json!({"scroll_id": null}),
    ] {
        assert_eq!(ask(&input), None, "{input}");
    }
}

#[test]
fn a_scroll_continues_and_a_refresh_returns_all_so_far() {
    let first = json!({"scroll_id": null, "size": 2});
    let next = json!({"scroll_id": ask(&first).unwrap()["scroll_id"], "size": 2});
    let again =
        json!({"scroll_id": ask(&next).unwrap()["scroll_id"], "size": 2, "refresh_scroll": true});
    assert_eq!(
        [first, next, again].map(|input| ids(&input).unwrap()),
        ["ab", "c", "abc"]
    );
}

#[test]
fn a_projection_reaches_into_lists_and_keeps_the_parent_of_a_missing_field() {
    let fields = [
        "runtime.version",
        "name.first",
        "models.input.model",
        "tags",
        "-tags",
    ];
    let task = ask(&json!({"only_fields": fields})).unwrap()["tasks"][0].take();
    assert_eq!(
        task,
        json!({"id": "a", "runtime": {}, "models": {"input": [{"model": "m1"}]}})
    );
}
