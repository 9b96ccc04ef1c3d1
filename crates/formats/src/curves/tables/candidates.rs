//! Which files may be logs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use super::rows::{Format, is_object_line};
use super::{TRAINER_STATE, binary, header, numeric};
use crate::curves::json;
use crate::curves::lines::LineMetrics;
use crate::curves::names::{is_among, is_result, is_setting, is_split, parts};
use crate::curves::text::compiled;
use crate::table;

/// Words in the names of logs. Other tables need a column that is named like a result.
const LOG_NAMES: &str = "log logs metric metrics result results history progress summary stats scalars eval evaluation scores curve curves \
    historial historique resultados resultats verlauf ergebnisse";

/// Further words in the names of text files that may be tables. Most other text files are samples or labels.
const RUN_NAMES: &str = "run exp experiment trial fold seed training record records report out output performance epochs log result results";

/// A name with a number, and the start of its fraction.
static FIELD: LazyLock<Regex> =
    LazyLock::new(|| compiled(r#"(?-u)([A-Za-z][\w/@]*)['"]? ?[:=] *"?-?\d+(\.\d)?"#));

pub(super) fn stem_and_extension(path: &str) -> (&str, &str) {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.rsplit_once('.').unwrap_or((name, ""))
}

pub(super) fn is_named_like_log(path: &str) -> bool {
    // DVCLive names each table after its metric.
    path.contains("plots/metrics/") && path.ends_with(".tsv")
        || parts(&stem_and_extension(path).0.to_ascii_lowercase())
            .any(|part| is_among(part, LOG_NAMES))
}

fn is_named_like_result(path: &str) -> bool {
    parts(&stem_and_extension(path).0.to_ascii_lowercase()).any(|part| {
        is_result(part)
            || part.strip_suffix('s').is_some_and(is_result)
            || is_among(part.trim_end_matches(char::is_numeric), RUN_NAMES)
    })
}

/// As `epoch_3.json` and `step300/metrics.json` are.
fn is_of_one_step(path: &str) -> bool {
    static COUNTER: LazyLock<Regex> = LazyLock::new(|| {
        compiled(
            r"(?i-u)(?:epoch|step|iter|iteration|episode|round|generation)[-_=]?\d+(?:[-_/](?:metrics?|results?|scores|eval))?\.json$",
        )
    });
    COUNTER.is_match(path)
}

/// As `train.log.1` and `train.log.2027-01-05` are.
pub(super) fn is_rotated(path: &str) -> bool {
    let (stem, suffix) = stem_and_extension(path);
    stem.ends_with(".log") && suffix.starts_with(|letter: char| letter.is_ascii_digit())
}

/// The results in a file that is one of several, each for an epoch or a step.
#[must_use]
pub fn series_across_files(path: &str, text: &str) -> BTreeSet<String> {
    let fields = FIELD.captures_iter(text).filter(|_| is_of_one_step(path));
    let names = fields.map(|found| found[1].to_owned());
    names
        .filter(|name| is_result(&name.to_ascii_lowercase()))
        .collect()
}

/// Whether a file of this name may hold curves.
#[must_use]
pub fn may_hold_curves(path: &str) -> bool {
    match stem_and_extension(path).1.to_ascii_lowercase().as_str() {
        "csv" | "tsv" | "jsonl" | "ndjson" | "log" | "out" => true,
        _ if is_rotated(path) => true,
        _ if binary::is_binary(path) => binary::may_be_log(path),
        "" | "txt" | "dat" | "tab" | "md" if is_named_like_result(path) => true,
        "json" if is_result(&stem_and_extension(path).0.to_ascii_lowercase()) => true,
        "json" if is_of_one_step(path) || path.ends_with(TRAINER_STATE) => true,
        "" | "txt" | "dat" | "tab" | "md" | "json" | "yaml" | "yml" | "toml" | "xml" | "html"
        | "tex" => is_named_like_log(path),
        _ => false,
    }
}

/// Whether a file looks like a log of results, in whatever format: it names one, and has a series of fractions.
#[must_use]
pub fn resembles_log(path: &str, text: &str) -> bool {
    const MIN_FRACTIONS: usize = 3;
    let text = format!("{path} {text}").to_ascii_lowercase();
    let words =
        || text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._".contains(letter));
    // The sign of an exponent ends the word.
    let is_fraction =
        |word: &&str| word.contains('.') && word.trim_end_matches('e').parse::<f64>().is_ok();
    let is_series = [
        "epoch",
        "step",
        "iter",
        "episode",
        "generation",
        "history",
        "loss",
    ]
    .iter()
    .any(|word| text.contains(word));
    is_series
        && !binary::is_binary(path)
        && words().any(is_result)
        && words().filter(is_fraction).count() >= MIN_FRACTIONS
}

/// The results that have several values in a log that gives no curves.
#[must_use]
pub fn series_in(path: &str, text: &str) -> BTreeSet<String> {
    let names = match stem_and_extension(path).1 {
        _ if binary::is_binary(path) => return binary::series_in(path, text),
        "json" | "jsonl" | "ndjson" => json_series(path, text),
        "csv" | "tsv" => column_series(path, text),
        _ => repeated(LineMetrics::points_in(text).map(|point| point.tag)),
    };
    let results = names
        .into_iter()
        .filter(|name| is_result(&name.to_ascii_lowercase()));
    let results = BTreeSet::from_iter(results);
    let ways: [fn(&str, &str) -> BTreeSet<String>; 5] = [
        series_in_any_format,
        numeric::series_in,
        series_below_header,
        numeric::series_without_header,
        series_by_checkpoint,
    ];
    let mut found = std::iter::once(results).chain(ways.iter().map(|way| way(path, text)));
    found.find(|names| !names.is_empty()).unwrap_or_default()
}

/// The results that have several values in the other lines of a log whose JSON objects give curves.
#[must_use]
pub fn series_beside_objects(path: &str, text: &str) -> BTreeSet<String> {
    let others = text
        .split_inclusive('\n')
        .filter(|line| !is_object_line(line));
    match Format::of(path, text) {
        Format::JsonLines => series_in("other.log", &String::from_iter(others)),
        Format::TrainerState | Format::Episodes | Format::Csv { .. } => BTreeSet::new(),
    }
}

/// The measurements in JSON lines that name several checkpoints, whatever they are called.
fn series_by_checkpoint(_path: &str, text: &str) -> BTreeSet<String> {
    static CHECKPOINT: LazyLock<Regex> = LazyLock::new(|| {
        compiled(r#"(?i-u)(?:snapshot|checkpoint|ckpt|epoch|step|iter)[-_=]?\d+[\w.]*"\s*[,}]"#)
    });
    let lines = (text.lines()).filter(|line| is_object_line(line) && CHECKPOINT.is_match(line));
    let text = String::from_iter(lines);
    let checkpoints = BTreeSet::from_iter(CHECKPOINT.find_iter(&text).map(|name| name.as_str()));
    let fractions = FIELD
        .captures_iter(&text)
        .filter(|found| checkpoints.len() > 1 && found.get(2).is_some());
    let names = fractions.map(|found| found[1].to_owned());
    let is_measurement = |name: &String| !is_setting(name) && !json::names_text(name);
    repeated(names.filter(is_measurement)).into_iter().collect()
}

/// The results in a first line that names a counter and has no fraction, as the header of a table in any markup does.
fn series_below_header(path: &str, text: &str) -> BTreeSet<String> {
    let header = text
        .split('.')
        .next()
        .unwrap_or_default()
        .lines()
        .find(|line| may_count(line));
    let words = header
        .unwrap_or_default()
        .split(|letter: char| !letter.is_ascii_alphanumeric() && !"_@".contains(letter));
    let is_table =
        is_among(stem_and_extension(path).1, "txt dat tab tex html") && resembles_log(path, text);
    let results = words.filter(|word| is_table && is_result(&word.to_ascii_lowercase()));
    results.map(str::to_owned).collect()
}

/// The results that recur with a fraction in a text whose counter recurs too, or the one that names a file of bare numbers.
fn series_in_any_format(path: &str, text: &str) -> BTreeSet<String> {
    const MIN_POINTS: usize = 3;
    let name = stem_and_extension(path).0;
    let is_numeric = |byte: u8| byte.is_ascii_whitespace() || b"0123456789.,;eE+-".contains(&byte);
    // Wider rows are samples or a matrix.
    let is_narrow = |line: &str| line.matches('.').count() <= 2;
    let is_bare = text.bytes().all(is_numeric) && text.lines().all(is_narrow);
    let mut counts = BTreeMap::<&str, usize>::new();
    for found in FIELD.captures_iter(text) {
        let key = found.get(1).map_or("", |key| key.as_str());
        *counts.entry(key).or_default() += usize::from(found.get(2).is_some() || may_count(key));
    }
    counts.retain(|_, count| *count >= MIN_POINTS);
    if !counts.keys().any(|key| may_count(key)) {
        counts.clear();
    }
    let own = (is_bare && text.lines().count() >= MIN_POINTS).then_some(name);
    let names = counts.into_keys().chain(own);
    let results = names.filter(|name| is_result(&name.to_ascii_lowercase()));
    results.map(str::to_owned).collect()
}

pub(super) fn may_count(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let stems = [
        "epoch",
        "step",
        "iter",
        "itr",
        "update",
        "episode",
        "generation",
        "_round",
    ];
    stems.iter().any(|stem| name.contains(stem))
}

pub(super) fn repeated(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.filter(|name| !seen.insert(name.clone())).collect()
}

pub(super) fn is_history(path: &str) -> bool {
    parts(&stem_and_extension(path).0.to_ascii_lowercase())
        .any(|part| is_among(part, "history curve curves"))
}

/// The text may be only the start of the file, which no JSON parser takes.
fn json_series(path: &str, text: &str) -> Vec<String> {
    /// A name, and the start of its list or of its numbered values, if it has several.
    static FIELD: LazyLock<Regex> =
        LazyLock::new(|| compiled(r#""([^"]+)" *: *(?-u:(\[[\s\[]*|\{\s*"\d+" *: *))?-?[0-9]"#));
    /// The key of an object, such as `"3"` or `"epoch_3"`.
    static NUMBERED_KEY: LazyLock<Regex> =
        LazyLock::new(|| compiled(r#"(?-u)"([A-Za-z_ ]*)\d+" *: *\{"#));
    let names = |has_several: bool| {
        let fields = FIELD
            .captures_iter(text)
            .filter(move |found| found.get(2).is_some() == has_several);
        fields.map(|found| found[1].to_owned())
    };
    let mut series = repeated(names(false));
    // Other objects without a counter describe classes, splits or models.
    let is_list = text.contains('[') || text.contains("}\n{");
    // A number as a key may also be a class, whose results have neither a loss nor a split.
    let keys = Vec::from_iter(NUMBERED_KEY.captures_iter(text));
    let is_numbered = keys.len() > 1;
    let is_of_training = |name: &String| {
        may_count(name)
            || (is_list || is_numbered) && name.contains("loss")
            || is_numbered && parts(name).any(is_split)
    };
    let has_counter = is_numbered && may_count(&keys[0][1]);
    if !is_history(path) && !has_counter && !series.iter().any(is_of_training) {
        series.clear();
    }
    series.extend(names(true));
    // The names may stand apart from their values, as a header does.
    if is_history(path) && !series.iter().any(|name| is_result(name)) {
        series.extend(text.split('"').skip(1).step_by(2).map(str::to_owned));
    }
    series
}

/// All columns, if one may be a counter and rises from row to row, or if the table is a history.
fn column_series(path: &str, text: &str) -> Vec<String> {
    let lines = text.split_inclusive('\n');
    let comments = lines.take_while(|line| line.starts_with('#') && !may_count(line));
    let text = &text[comments.map(str::len).sum()..];
    let all = Vec::from_iter(table::rows(text, header::delimiter_of(text)));
    let Some((header, rows)) = all.split_first() else {
        return Vec::new();
    };

    // Each row is a curve. The header counts its points, or is itself a curve.
    let step_in = |cell: &str| {
        let number =
            cell.trim_start_matches(|letter: char| may_count(cell) && !letter.is_ascii_digit());
        number.parse::<u64>().ok()
    };
    let steps = Vec::from_iter(header.cells().skip(1).map_while(step_in));
    let is_curve =
        (1..4).all(|column| header.number(column).is_some()) && header.number(0).is_none();
    if (is_curve || steps.len() > 2 && steps.is_sorted()) && is_named_like_log(path) {
        return Vec::from_iter(all.iter().map(|row| row.text(0).to_owned()));
    }
    if rows.len() < 2 {
        return Vec::new();
    }
    // pandas' unnamed index may also number models or classes, which rarely have a loss or a result of training.
    let has_loss = header
        .cells()
        .map(str::to_ascii_lowercase)
        .any(|name| name.contains("loss") || name.starts_with("train") && is_result(&name));
    let has_counter = header.cells().enumerate().any(|(column, name)| {
        let is_first_of_log = column == 0
            && (has_loss || !name.is_empty())
            && (is_named_like_log(path) || is_named_like_result(path));
        // As the names of checkpoints do.
        let names_step = |text: &str| may_count(text) && text.contains(char::is_numeric);
        let [first, second] = [&rows[0], &rows[1]].map(|row| row.text(column));
        (may_count(name) || is_first_of_log)
            && rows.is_sorted_by(|a, b| a.number(column) < b.number(column))
            || names_step(first) && names_step(second) && first != second
    });
    let is_series = has_counter || is_history(path);
    Vec::from_iter(header.cells().filter(|_| is_series).map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(names: BTreeSet<String>) -> String {
        Vec::from_iter(names).join(" ")
    }

    #[test]
    fn a_table_with_a_row_for_each_result_or_with_a_comment_names_its_series() {
        for (path, text, expected) in [
            (
                "history.csv",
                "# seed 3\nEpoch #,loss\n1,0.5\n2,0.4\n",
                "loss",
            ),
            (
                "summary.csv",
                "metric,epoch_0,epoch_1,epoch_2\nloss,0.9,0.7,0.5\n",
                "loss",
            ),
            (
                "history.csv",
                "loss,0.9,0.7,0.5\nacc,0.1,0.2,0.3\n",
                "acc loss",
            ),
            (
                "summary.csv",
                "metric,small,base,large\nloss,0.9,0.7,0.5\n",
                "",
            ),
        ] {
            assert_eq!(listed(series_in(path, text)), expected, "{text}");
        }
    }

    #[test]
    fn a_log_in_any_text_format_names_its_series() {
        for (path, header, row, expected) in [
            ("nohup.out", "", "epoch # val_acc 0.#", "val_acc"),
            ("log", "", "epoch # val_acc 0.#", "val_acc"),
            ("metrics.yaml", "", "- epoch: #\n  val_acc: 0.#", "val_acc"),
            ("log.xml", "", r#"<e epoch="@" val_acc="0.@"/>"#, "val_acc"),
            ("results.tex", "epoch & val_acc\n", "# & 0.#", "val_acc"),
            ("fl.csv", "comm_round,val_acc\n", "#,0.#", "val_acc"),
            ("losses.csv", "samples,val_loss\n", "#,0.#", "val_loss"),
            ("log.csv", "", "#,0.#,0.5", "log"),
            (
                "results.txt",
                "# lr=0.1\n# epoch acc\n",
                "#.0e+00 9.#e-01",
                "acc",
            ),
            ("log.jsonl", "", "[#, 0.#]", "log"),
            ("train.log.1", "", "epoch # val_acc 0.#", "val_acc"),
            ("run.log.2027-01-05", "", "epoch # val_acc 0.#", "val_acc"),
            ("log.json", "{", r#""@": {"val_acc": 0.@},"#, "val_acc"),
            ("log.json", "{", r#""epoch_@": {"auc": 0.@},"#, "auc"),
            ("metrics.json", "{", r#""@": {"recall": 0.@},"#, ""),
            ("log.txt", "LR\tValid Acc.\t\n", "0.1\t0.#\t", "Valid Acc."),
            ("log.txt", "Step\tVal. Acc\n", "#.000\t0.#", "Val. Acc"),
            ("val.log", "seed 1\nacc,auc\n", "0.#,0.#", "acc auc"),
            (
                "results.txt",
                "val_acc val_f1\n",
                "0.# 0.#",
                "val_acc val_f1",
            ),
            ("metrics.csv", "val_acc,lr\n", "0.#,0.1", "val_acc"),
            ("metrics.jsonl", "", r#"{"val_acc": 0.@}"#, "val_acc"),
            ("log.jsonl", "", r#"{"auc": 0.@}"#, "auc"),
            ("metrics.csv", "precision,recall\n", "0.5,0.#", ""),
            ("results.jsonl", "", r#"{"id": "a", "score": 0.@}"#, ""),
            ("gan.csv", "epoch,G,D\n", "#,0.#,0.5", "D G"),
            ("gan.jsonl", "", r#"{"step": @, "G": 0.@}"#, "G"),
            ("history.csv", "Epoche;Verlust\n", "#;0,#", "Verlust"),
            ("historial.csv", "época,pérdida\n", "#,0.#", "pérdida"),
            ("training", "epoch,loss\n", "#,0.#", "loss"),
            ("log.txt", "轮次 损失\n", "# 0.#", "损失"),
            ("stats.jsonl", "", r#"{"Loss/G": {"mean": 0.@}}"#, "Loss/G"),
            ("val.csv", "checkpoint,dice\n", "epoch_#.pt,0.#", "dice"),
            ("grid.csv", "epochs,lr\n", "#,0.#", ""),
            ("assd.txt", "", "0.#", "assd"),
            ("results.txt", "", "0.#,0.5,0.5", ""),
            ("results.tex", "model & val_acc\n", "m# & 0.#", ""),
        ] {
            let rows = ["1", "2", "3"].map(|number| row.replace(['#', '@'], number) + "\n");
            let text = header.to_owned() + &rows.concat();
            assert!(may_hold_curves(path), "{path}");
            assert_eq!(listed(series_in(path, &text)), expected, "{path}");
        }
    }

    #[test]
    fn objects_of_several_checkpoints_name_their_series() {
        for (row, expected) in [
            (
                r#"{"results": {"fid50k_full": 9.@}, "total_time": 5.@, "snapshot_pkl": "network-snapshot-00020@.pkl"}"#,
                "fid50k_full",
            ),
            (
                r#"{"is50k_mean": 9.@, "gpus": 1, "model": "ckpt_@.pt"}"#,
                "is50k_mean",
            ),
            (
                r#"{"auc": 0.@, "model": "ckpt_1.pt", "image": "@.png"}"#,
                "",
            ),
        ] {
            let text = ["1", "2"]
                .map(|number| row.replace('@', number) + "\n")
                .concat();
            assert_eq!(listed(series_in("metric.jsonl", &text)), expected, "{row}");
        }
    }

    #[test]
    fn the_lines_between_objects_may_have_further_series() {
        let text = "{\"epoch\": 1, \"loss\": 0.5}\nepoch 1 val acc 0.5\n".repeat(2);
        assert_eq!(listed(series_beside_objects("log.txt", &text)), "val_acc");
    }
}
