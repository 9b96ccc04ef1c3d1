//! Artifacts on standard output: `artifact: plots/loss.png step=100 caption=loss by epoch` names a file, and a JSON object can
//! name one or hold a text or a table: `{"artifact": "plots/loss.png", "step": 100}`, `{"name": "sample", "text": "…"}`.

use serde_json::{Map, Value, json};

/// What such a line starts with.
pub(super) const PREFIX: &str = "artifact:";

/// An artifact that a line names or holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Printed {
    /// Its path among the artifacts.
    pub(super) name: String,
    /// None: a file of that name, in the directory in which the command started.
    pub(super) content: Option<String>,
    /// What is said of it, as JSON; none: nothing.
    pub(super) about: Option<String>,
}

impl Printed {
    fn file(path: &str, step: Option<u64>, caption: &str) -> Self {
        let says = step.is_some() || !caption.is_empty();
        let about = says.then(|| json!({"step": step, "caption": caption, "holds": null}));
        Self {
            name: path.to_owned(),
            content: None,
            about: about.map(|about| about.to_string()),
        }
    }
}

/// The artifact of a line that begins with [`PREFIX`], if it names one.
pub(super) fn parse(line: &str) -> Option<Printed> {
    let words = line.strip_prefix(PREFIX)?.trim();
    let (path, mut rest) = words.split_once(' ').unwrap_or((words, ""));
    let mut step = None;
    if let Some(given) = rest.trim_start().strip_prefix("step=") {
        let (number, after) = given.split_once(' ').unwrap_or((given, ""));
        step = Some(number.parse().ok()?); // No step: no such line.
        rest = after;
    }
    let caption = match rest.trim() {
        "" => "",
        rest => rest.strip_prefix("caption=")?,
    };
    (!path.is_empty()).then(|| Printed::file(path, step, caption))
}

/// The artifact that an object names or holds. `printed_table` gives its table as it was printed.
pub(super) fn of_object(
    object: &Map<String, Value>,
    printed_table: impl FnOnce() -> Option<String>,
) -> Option<Printed> {
    let text = |key: &str| object.get(key).and_then(Value::as_str);
    let step = object.get("step").and_then(Value::as_u64);
    let caption = text("caption").unwrap_or_default();
    if let Some(path) = text("artifact") {
        return Some(Printed::file(path, step, caption));
    }
    let (name, table) = (text("name")?, object.get("table"));
    let (content, extension) = match (text("text"), table) {
        (Some(text), _) => (text.to_owned(), "txt"),
        (None, Some(Value::Array(_) | Value::Object(_))) => (printed_table()?, "json"),
        (None, _) => return None,
    };
    let holds = if table.is_some() { "table" } else { "text" };
    Some(Printed {
        // Each step has its own; a line without one replaces what was there.
        name: match step {
            Some(step) => format!("{name}/{step}.{extension}"),
            None => format!("{name}.{extension}"),
        },
        content: Some(content),
        about: Some(json!({"step": step, "caption": caption, "holds": holds}).to_string()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(text: &str) -> Option<Printed> {
        of_object(
            serde_json::from_str::<Value>(text)
                .unwrap()
                .as_object()
                .unwrap(),
            || Some(r#"[["cat",3]]"#.to_owned()),
        )
    }

    #[test]
    fn a_line_names_a_file_and_says_what_it_shows() {
        let parsed = parse("artifact: plots/a.png step=3 caption=loss by epoch\r").unwrap();
        let about = r#"{"caption":"loss by epoch","holds":null,"step":3}"#;
        assert_eq!(
            (parsed.name.as_str(), parsed.about.as_deref()),
            ("plots/a.png", Some(about))
        );
        assert_eq!(
            parse("artifact: a.png").unwrap(),
            Printed::file("a.png", None, "")
        );
        for other in [
            "artifact:",
            "artifact: the last one",
            "artifact: a step=x",
            "artifacts: a",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
        assert_eq!(
            object(r#"{"artifact": "my plot.png", "step": 3, "caption": "loss by epoch"}"#)
                .unwrap()
                .about,
            parsed.about
        );
    }

    #[test]
    fn an_object_holds_a_text_or_a_table_with_a_name() {
        let text = object(r#"{"name": "sample", "text": "Once", "step": 7}"#).unwrap();
        assert_eq!(
            (text.name.as_str(), text.content.as_deref()),
            ("sample/7.txt", Some("Once"))
        );
        let table = object(r#"{"name": "wrong", "table": [["cat", 3]]}"#).unwrap();
        assert_eq!(
            (table.name.as_str(), table.content.as_deref()),
            ("wrong.json", Some(r#"[["cat",3]]"#))
        );
        assert_eq!(object(r#"{"text": "a line of a log", "step": 1}"#), None);
        assert_eq!(object(r#"{"name": "x", "table": "users"}"#), None);
    }
}
