//! Curves in tables with a row for each epoch or step: CSV, JSON lines, and the history of the Hugging Face Trainer.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::json;
use super::names::{is_among, is_result, parts};
use super::steps::{Curves, Position, Steps};
use crate::events::Scalar;
use crate::table::{Table, is_quoted_after};

/// The Trainer writes its whole history into each checkpoint, under this name.
pub const TRAINER_STATE: &str = "trainer_state.json";

/// Words in the names of logs. Other tables need a column that is named like a result.
const LOG_NAMES: &str =
    "log logs metric metrics result results history progress summary stats scalars";
/// In order of preference. The first six count through all epochs.
const STEP_COLUMNS: [&str; 13] = [
    "global_step",
    "_step",
    "total_timesteps",
    "time/total_timesteps",
    "timesteps",
    "total_steps",
    "step",
    "iteration",
    "iter",
    "batch_idx",
    "update",
    "episode",
    "round",
];
const GLOBAL_COLUMNS: usize = 6;
/// Columns that say which curve a row belongs to.
const GROUP_COLUMNS: &str = "split phase mode stage set subset fold seed trial run model";
/// In a table with one value per row, the columns that name it.
const NAME_COLUMNS: &str = "metric name tag key";

/// Most rows repeat the step of the one before, so the table describes samples or settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("it has several rows for each step")]
pub struct RepeatedSteps;

/// The cells of one row.
#[derive(Default)]
struct Row {
    numbers: Vec<(String, f64)>,
    texts: Vec<(String, String)>,
}

fn stem_and_extension(path: &str) -> (&str, &str) {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.rsplit_once('.').unwrap_or((name, ""))
}

fn is_named_like_log(path: &str) -> bool {
    parts(&stem_and_extension(path).0.to_ascii_lowercase()).any(|part| is_among(part, LOG_NAMES))
}

/// Whether a file of this name may hold curves.
#[must_use]
pub fn may_hold_curves(path: &str) -> bool {
    match stem_and_extension(path).1 {
        "csv" | "tsv" | "jsonl" | "ndjson" | "log" => true,
        "txt" | "json" => is_named_like_log(path) || path.ends_with(TRAINER_STATE),
        _ => false,
    }
}

/// Whether the rows under this header belong to several curves, which a column such as `split` or `metric` names.
#[must_use]
pub fn has_groups(header: &[String]) -> bool {
    let has = |list: &str| {
        header
            .iter()
            .any(|name| is_among(&name.to_ascii_lowercase(), list))
    };
    has("split phase fold") || has(NAME_COLUMNS) && has("value")
}

/// The points in the text of a file. Its first `old_bytes` are of an earlier run, and count only if the later rows continue them.
///
/// # Errors
/// It has steps and results, but no curves.
pub fn read(path: &str, text: &str, old_bytes: usize) -> Result<Vec<Scalar>, RepeatedSteps> {
    let mut all = rows(path, text);
    let old = rows(path, text.get(..old_bytes).unwrap_or_default()).len();
    if let (Some(last), Some(next)) = (all[..old.min(all.len())].last(), all.get(old)) {
        let order = |row: &Row| Some(position(&row.numbers).0).map(|at| (at.epoch, at.step));
        if order(next) <= order(last) {
            all.drain(..old);
        }
    }

    let (mut steps, mut curves, mut scalars) = (Steps::default(), Curves::default(), Vec::new());
    let (mut seen, mut repeated, mut last_steps) = (BTreeSet::new(), 0, BTreeMap::new());
    // Steps are whole, so rows are counted from the first fraction of an epoch on, and their epochs are a curve. Earlier rows
    // keep their steps, because they may have been recorded already.
    let has_epoch = |row: &Row| {
        row.numbers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("epoch"))
    };
    let has_no_steps = all
        .iter()
        .all(|row| position(&row.numbers).0.step.is_none());
    let (mut is_counted, mut count) = (false, 0_i64);
    // Release 0.2 named these curves after their columns alone, so the first group of each column keeps that name.
    let has_plain_names = stem_and_extension(path) == ("metrics", "csv")
        && (all.iter().flat_map(|row| &row.numbers)).any(|(name, _)| name == "step");
    let mut first_groups = BTreeMap::new();
    for mut row in all {
        let (at, column) = position(&row.numbers);
        is_counted |= has_no_steps && has_epoch(&row) && at == Position::default();
        let (step, column) = if is_counted {
            (Some(count), "")
        } else {
            (steps.of(at), column)
        };
        let Some(step) = step else { continue };
        count = step.saturating_add(1);
        row.numbers
            .retain(|(name, _)| !name.eq_ignore_ascii_case(column));
        let (group, values) = grouped_values(row);
        for (mut name, value) in values {
            let first = first_groups.entry(name.clone());
            if *first.or_insert_with(|| group.clone()) != group || !has_plain_names {
                name.insert_str(0, &group);
            }
            let scalar = curves.add(&name, &[], Some(step), value);
            if let Some(one) = scalar.as_ref().filter(|_| name != "epoch") {
                seen.insert((one.tag.clone(), step));
                // A resumed job repeats steps too, but goes on to the next in each row.
                repeated += usize::from(last_steps.insert(one.tag.clone(), step) == Some(step));
            }
            scalars.extend(scalar);
        }
    }
    let has_result = || {
        seen.iter()
            .any(|(tag, _)| is_result(&tag.to_ascii_lowercase()))
    };
    if !is_named_like_log(path) && !has_result() {
        return Ok(Vec::new());
    }
    match repeated * 2 >= seen.len() && repeated > 0 && !path.ends_with(TRAINER_STATE) {
        true => Err(RepeatedSteps),
        false => Ok(scalars),
    }
}

/// Why [`read`] skips rows of this CSV text, if it does.
#[must_use]
pub fn fault(text: &str) -> Option<String> {
    if text.lines().any(|line| line.starts_with('{')) {
        return None;
    }
    let unclosed = || is_quoted_after(text, false).then(|| "a quote is not closed".to_owned());
    let (_, error) = Table::parse_valid_rows(text);
    error.map(|error| error.to_string()).or_else(unclosed)
}

fn rows(path: &str, text: &str) -> Vec<Row> {
    if path.ends_with(TRAINER_STATE) {
        let state = json::read(text).unwrap_or_default();
        let history = state.get("log_history").and_then(Value::as_array);
        let mut rows: Vec<Row> = history
            .into_iter()
            .flatten()
            .filter_map(Value::as_object)
            .map(row_of)
            .collect();
        for (name, _) in rows
            .iter_mut()
            .flat_map(|row| &mut row.numbers)
            .filter(|(name, _)| name == "step")
        {
            STEP_COLUMNS[0].clone_into(name);
        }
        return rows;
    }
    let objects = text
        .lines()
        .filter(|line| line.starts_with('{'))
        .filter_map(json::read);
    let objects: Vec<Row> = objects.map(|object| row_of(&object)).collect();
    if !objects.is_empty() {
        return objects;
    }
    let (table, _) = Table::parse_valid_rows(text);
    let mut header = table.header;
    let mut rows = Vec::new();
    for cells in table.rows {
        // A later stage may append its own header.
        let texts = Vec::from_iter((0..header.len()).map(|column| cells.text(column).to_owned()));
        if texts
            .iter()
            .any(|text| is_counter(&text.to_ascii_lowercase()))
            && (0..header.len()).all(|column| cells.number(column).is_none())
        {
            header = texts;
            continue;
        }
        let mut row = Row::default();
        for (column, (name, text)) in header
            .iter()
            .zip(texts)
            .enumerate()
            .filter(|(_, (name, _))| !name.is_empty())
        {
            match cells.number(column) {
                Some(number) => row.numbers.push((name.clone(), number)),
                None => row.texts.push((name.clone(), text)),
            }
        }
        rows.push(row);
    }
    rows
}

fn is_counter(name: &str) -> bool {
    name == "epoch" || STEP_COLUMNS.contains(&name)
}

fn row_of(object: &Map<String, Value>) -> Row {
    let texts = object
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
    Row {
        numbers: json::numbers(object),
        texts: texts.collect(),
    }
}

/// The counters of a row, and the column that gives its step.
pub(super) fn position(numbers: &[(String, f64)]) -> (Position, &'static str) {
    let whole = |column: &str| {
        let (_, number) = numbers
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(column))?;
        json::whole(&Value::from(*number))
    };
    let step = STEP_COLUMNS
        .iter()
        .enumerate()
        .find_map(|(rank, column)| Some((rank, *column, whole(column)?)));
    let position = Position {
        epoch: whole("epoch").filter(|_| step.is_none_or(|(rank, ..)| rank >= GLOBAL_COLUMNS)),
        step: step.map(|(.., step)| step),
        total: None,
    };
    (position, step.map_or("epoch", |(_, column, _)| column))
}

/// The group of a row, as a prefix such as `fold1/val/`, and its values by name.
fn grouped_values(Row { mut numbers, texts }: Row) -> (String, Vec<(String, f64)>) {
    let is_in = |name: &str, list: &str| is_among(&name.to_ascii_lowercase(), list);
    let numbered = numbers.extract_if(.., |(name, _)| is_in(name, GROUP_COLUMNS));
    let mut prefix: String = numbered
        .map(|(name, number)| format!("{name}{number}/"))
        .collect();
    for (_, text) in texts
        .iter()
        .filter(|(name, text)| is_in(name, GROUP_COLUMNS) && !text.is_empty())
    {
        prefix.extend([text, "/"]);
    }
    let given = texts.iter().find(|(name, _)| is_in(name, NAME_COLUMNS));
    if let Some((_, given)) = given.filter(|_| numbers.iter().any(|(name, _)| is_in(name, "value")))
    {
        numbers.retain(|(name, _)| is_in(name, "value"));
        numbers[0].0.clone_from(given);
    }
    (prefix, numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(path: &str, text: &str, old_bytes: usize) -> String {
        let scalars = read(path, text, old_bytes).unwrap_or_default();
        Vec::from_iter(
            scalars
                .iter()
                .map(|one| format!("{}@{}={}", one.tag, one.step, one.value)),
        )
        .join(" ")
    }

    #[test]
    fn each_column_is_a_curve_over_steps_or_epochs() {
        for (path, text, expected) in [
            (
                "results.csv",
                "  epoch,  overlap(B)\n  1,  0.5\n  2,  nan\n",
                "overlap(B)@1=0.5 overlap(B)@2=NaN",
            ),
            (
                "a.csv",
                ",Epoch,phase,loss\n0,1,train,2\n1,1,val,3\n",
                "train/loss@1=2 val/loss@1=3",
            ),
            (
                "a.tsv",
                "fold\tepoch\tmetric\tvalue\n0\t1\tdice\t0.5\n",
                "fold0/dice@1=0.5",
            ),
            (
                "metrics.csv",
                "step,phase,loss,dice\n1,train,2,\n1,val,3,0.5\n",
                "loss@1=2 val/loss@1=3 dice@1=0.5",
            ),
            (
                "log.csv",
                "epoch,loss\n1,3\n2,2\n2.5,1\n",
                "loss@1=3 loss@2=2 epoch@3=2.5 loss@3=1",
            ),
            (
                "training.log",
                "epoch,loss\n0,2\n1,1\nepoch,loss\n0,3\n",
                "loss@0=2 loss@1=1 loss/2@0=3",
            ),
            (
                "log.txt",
                "started\n{\"epoch\": 0, \"test\": {\"acc\": NaN}}\n",
                "test/acc@0=NaN",
            ),
            (
                "a.jsonl",
                "{\"epoch\":1,\"iter\":9,\"loss\":2}\n{\"epoch\":2,\"iter\":9,\"loss\":1}\n",
                "epoch@9=1 loss@9=2 epoch@18=2 loss@18=1",
            ),
            (
                "log.csv",
                "epoch,loss\n0.5,2\n1.0,1\n",
                "epoch@0=0.5 loss@0=2 epoch@1=1 loss@1=1",
            ),
            (
                TRAINER_STATE,
                "{\"log_history\": [{\"loss\": 2, \"step\": 4}]}",
                "loss@4=2",
            ),
        ] {
            assert!(may_hold_curves(path));
            assert_eq!(points(path, text, 0), expected, "{text}");
        }
    }

    #[test]
    fn tables_of_data_and_rows_of_an_earlier_run_give_nothing() {
        assert_eq!(points("sleep.csv", "epoch,heart_rate\n1,60\n2,61\n", 0), "");
        assert_eq!(points("results.csv", "case,dice\n1,0.5\n", 0), "");
        assert_eq!(
            read("cases.csv", "epoch,case,dice\n1,a,0.5\n1,b,0.6\n", 0),
            Err(RepeatedSteps)
        );
        assert_eq!(points("log.csv", "epoch,loss\n1,9\n1,2\n", 15), "loss@1=2");
        assert_eq!(
            points("log.csv", "epoch,loss\n1,9\n2,2\n", 15),
            "loss@1=9 loss@2=2"
        );
    }
}
