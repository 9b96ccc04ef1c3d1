//! Compares JSON and CSV files that differ in their bytes, without the fields that hold times. Pure.

use formats::table::Table;
use serde_json::Value;

use super::judge::{DIFFERENT, LEFT_OUT, is_timing, words_of};

/// The name and text of each value.
type Fields = Vec<(String, String)>;

/// Whether [`verdict`] can read a file of this name.
pub(super) fn is_readable(path: &str) -> bool {
    [".json", ".jsonl", ".csv", ".tsv"]
        .iter()
        .any(|end| path.ends_with(end))
}

/// `different` if a result differs, and `left-out` if only times do. None if it cannot tell, as for a path in a JSON string.
pub(super) fn verdict(path: &str, original: &str, repeat: &str) -> Option<&'static str> {
    let is_table = path.ends_with("sv");
    let file = path.rsplit('/').next().unwrap_or(path);
    let words = [file, original.lines().next().unwrap_or_default()]
        .map(words_of)
        .concat();
    let has_outcomes = is_table
        && words.iter().any(|word| {
            ["event", "censored", "survival", "submission", "predictions"].contains(&word.as_str())
        })
        && !words.iter().any(|word| word == "log");
    let read = |text: &str| {
        let mut fields = if is_table { cells(text) } else { leaves(text) }?;
        let is_moment = |name: &str| {
            words_of(name)
                .last()
                .is_some_and(|word| ["timestamp", "date", "at", "pid"].contains(&word.as_str()))
        };
        // In survival data, a time is what the model predicts.
        let is_outcome =
            |name: &str| has_outcomes && ["time", "duration"].contains(&&*name.to_lowercase());
        fields.retain(|(name, _)| is_outcome(name) || !is_timing(name) && !is_moment(name));
        Some(fields)
    };
    if !is_table && large_integers(original).ne(large_integers(repeat)) {
        return Some(DIFFERENT);
    }
    let Some((original, repeat)) = read(original).zip(read(repeat)) else {
        return Some(DIFFERENT);
    };
    if original == repeat {
        return Some(LEFT_OUT);
    }
    let results = |mut fields: Fields| {
        fields.retain(|(name, text)| is_table || !describes_run(name, text));
        fields
    };
    (results(original) != results(repeat)).then_some(DIFFERENT)
}

/// Whether a JSON value is a string that may differ between runs with the same results: a path, a time, an id or a host.
fn describes_run(name: &str, text: &str) -> bool {
    const LAST_WORDS: &str = "id uuid hash run experiment job host hostname node machine user device gpu path dir directory file filename url uri";
    const RESULTS: &str = "label labels class classes category pred preds predicted prediction predictions answer answers text caption";
    let words = words_of(name);
    let last = words.iter().rfind(|word| *word != "name");
    let ends_in = |list: &str| {
        let is_last = |word| last.is_some_and(|last| last == word);
        list.split(' ').any(is_last)
    };
    let looks_so = text.contains('/') || text.bytes().filter(u8::is_ascii_digit).count() >= 4;
    text.starts_with('"') && (ends_in(LAST_WORDS) || looks_so && !ends_in(RESULTS))
}

/// The JSON parser rounds those beyond 64 bits.
fn large_integers(json: &str) -> impl Iterator<Item = &str> {
    let words = json.split(|letter: char| letter.is_whitespace() || ",:[]{}-".contains(letter));
    words.filter(|word| word.len() >= 20 && word.bytes().all(|byte| byte.is_ascii_digit()))
}

fn cells(text: &str) -> Option<Fields> {
    let table = Table::parse(text).ok()?; // Then only its hash is compared.
    let columns = || table.header.iter().enumerate();
    let cells = table.rows.iter().flat_map(|row| {
        columns().map(|(column, name)| (name.clone(), row.text(column).to_owned()))
    });
    // A file without a header has values in its first row.
    let header = table
        .header
        .iter()
        .map(|name| (String::new(), name.clone()));
    Some(header.chain(cells).collect())
}

/// MLflow's `log_table` names its columns once, as pandas does with `orient="split"`.
fn as_records(mut value: Value) -> Value {
    let Some((columns, rows)) = value["columns"].as_array().zip(value["data"].as_array()) else {
        return value;
    };
    let record = |(row, cells): (usize, &Value)| {
        let cells = cells
            .as_array()
            .filter(|cells| cells.len() == columns.len())?;
        let named = columns.iter().zip(cells).enumerate();
        let cell = |(at, (name, cell)): (usize, (&Value, &Value))| {
            (
                format!("{row}/{at}/{}", name.as_str().unwrap_or_default()),
                cell.clone(),
            )
        };
        Some(Value::Object(named.map(cell).collect()))
    };
    if let Some(records) = rows
        .iter()
        .enumerate()
        .map(record)
        .collect::<Option<Value>>()
    {
        value["data"] = records;
    }
    value
}

fn leaves(text: &str) -> Option<Fields> {
    // Python writes these words, which JSON does not have. Any numbers that no result has can stand for them.
    let text = text
        .replace("NaN", "1.7e308")
        .replace("Infinity", "1.79e308");
    let mut fields = Fields::new();
    for document in serde_json::Deserializer::from_str(&text).into_iter() {
        let mut waiting = vec![(String::new(), document.ok()?)]; // Then only its hash is compared.
        while let Some((name, value)) = waiting.pop() {
            match as_records(value) {
                Value::Object(members) => {
                    waiting.extend(members.into_iter().map(|(key, value)| {
                        (
                            if name.is_empty() {
                                key
                            } else {
                                format!("{name}/{key}")
                            },
                            value,
                        )
                    }))
                }
                Value::Array(items) => {
                    waiting.extend(items.into_iter().map(|item| (name.clone(), item)))
                }
                leaf => fields.push((name, leaf.to_string())),
            }
        }
    }
    Some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_columns_of_a_logged_table_name_its_values() {
        let table = |dice, seconds| {
            format!(r#"{{"columns": ["dice", "epoch_time"], "data": [[{dice}, {seconds}]]}}"#)
        };
        assert_eq!(
            verdict("a.json", &table(1, 1), &table(1, 2)),
            Some(LEFT_OUT)
        );
        assert_eq!(
            verdict("a.json", &table(1, 1), &table(2, 1)),
            Some(DIFFERENT)
        );
    }

    #[test]
    fn the_time_in_survival_data_is_a_result() {
        for (header, expected) in [("id,time,event", DIFFERENT), ("id,time,loss", LEFT_OUT)] {
            let [original, repeat] = [5, 6].map(|time| format!("{header}\n1,{time},0\n"));
            assert_eq!(verdict("a.csv", &original, &repeat), Some(expected));
        }
    }

    #[test]
    fn a_label_is_a_result_and_a_host_or_an_id_is_none() {
        for (form, expected) in [
            (r#"{"predictions": ["X"]}"#, Some(DIFFERENT)),
            (r#"{"class_name": "X"}"#, Some(DIFFERENT)),
            (r#"{"predictions": ["n01440764 X"]}"#, Some(DIFFERENT)),
            (r#"{"label": "pet/X"}"#, Some(DIFFERENT)),
            (r#"{"labels_file": "runs/X"}"#, None),
            (r#"{"host_name": "X"}"#, None),
            (r#"{"saved": "X-20260301"}"#, None),
        ] {
            let [original, repeat] = ["cat", "dog"].map(|text| form.replace('X', text));
            assert_eq!(verdict("a.json", &original, &repeat), expected, "{form}");
        }
    }

    #[test]
    fn results_make_a_file_different_and_times_do_not() {
        for (path, original, repeat, expected) in [
            (
                "a.json",
                "[100000000000000000000001]",
                "[100000000000000000000002]",
                Some(DIFFERENT),
            ),
            (
                "a.json",
                r#"{"dice": 0.9, "epochTime": 1}"#,
                r#"{"dice": 0.9, "epochTime": 2}"#,
                Some(LEFT_OUT),
            ),
            (
                "a.json",
                r#"{"val": {"dice": [0.9]}}"#,
                r#"{"val": {"dice": [0.8]}}"#,
                Some(DIFFERENT),
            ),
            (
                "a.json",
                r#"{"out": "runs/1"}"#,
                r#"{"out": "runs/2"}"#,
                None,
            ),
            (
                "a.json",
                r#"{"dice": NaN, "time": 1}"#,
                r#"{"dice": NaN, "time": 2}"#,
                Some(LEFT_OUT),
            ),
            (
                "a.json",
                r#"{"dice": NaN}"#,
                r#"{"dice": -Infinity}"#,
                Some(DIFFERENT),
            ),
            (
                "a.csv",
                "# fold\ncase,dice\n1,0.5\n",
                "# fold\ncase,dice\n1,0.6\n",
                Some(DIFFERENT),
            ),
            (
                "a.jsonl",
                "{\"loss\": 1}\n{\"loss\": 2}\n",
                "{\"loss\": 1}\n",
                Some(DIFFERENT),
            ),
            (
                "a.csv",
                "mean_fit_time,score\n1,0.5\n",
                "mean_fit_time,score\n2,0.5\n",
                Some(LEFT_OUT),
            ),
            ("a.csv", "0.1,0.2\n", "0.3,0.4\n", Some(DIFFERENT)),
            (
                "a.csv",
                "case,label\n1,benign\n",
                "case,label\n1,malignant\n",
                Some(DIFFERENT),
            ),
        ] {
            assert_eq!(verdict(path, original, repeat), expected, "{original}");
        }
    }
}
