//! `muster compare`: what differs, one column for each experiment, then the code.

use std::collections::BTreeSet;

use api::{CompareView, ComparedView, FactsView, SourceDifference, SourceView};
use types::Dollars;

use super::amounts::{bytes, command_line, plain, span};
use super::facts;
use super::groups::number;
use super::look::Look;
use super::sheet::{Sheet, cell};

/// What stands where an experiment has no such thing.
const NONE: &str = "-";

/// What a line says of one experiment.
type Value<'a> = dyn Fn(&ComparedView) -> String + 'a;

/// This line is a warning, so it is shown also if it is the same for all.
const MISSING: &str = "missing metrics";

/// A line of the table.
struct Line {
    name: String,
    values: Vec<String>,
}

/// The page. `all`: also what is the same; `diffs`: also the lines of code that differ.
pub(crate) fn comparison(view: &CompareView, (all, diffs): (bool, bool), look: &Look) -> String {
    let mut heads = vec![String::new()];
    heads.extend(view.experiments.iter().map(|one| plain(&one.id)));
    let heads: Vec<&str> = heads.iter().map(String::as_str).collect();
    let mut sheet = Sheet::new(&heads, look);
    let mut same = Vec::new();
    for line in lines(&view.experiments) {
        let has_remark = ["(edited)", "started over)"]
            .iter()
            .any(|end| line.values[0].ends_with(end));
        let is_warning = line.name == MISSING || line.name == "ended" && has_remark;
        if !all && !is_warning && line.values.iter().all(|value| *value == line.values[0]) {
            same.push(line.name);
            continue;
        }
        let cells = std::iter::once(line.name).chain(line.values);
        sheet.row(cells.map(cell).collect());
    }
    let mut text = sheet.text();
    if !same.is_empty() {
        text.push_str(&format!("the same: {}\n", plain(&same.join(", "))));
    }
    for source in &view.sources {
        code(&mut text, &view.experiments[0].id, source, (diffs, look));
    }
    text
}

fn lines(experiments: &[ComparedView]) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut line = |name: &str, value: &Value<'_>| {
        let values: Vec<String> = experiments.iter().map(value).collect();
        if values.iter().any(|value| value != NONE) {
            lines.push(Line {
                name: name.to_owned(),
                values,
            });
        }
    };
    line("name", &|one| one.name.clone());
    line("state", &|one| one.state.clone());
    line("ended", &|one| or_none(one.reason.clone()));
    line("user", &|one| one.user.clone());
    line("made from", &|one| {
        let origin = one.origin.as_ref();
        origin.map_or(NONE.to_owned(), |origin| {
            format!("{} of {}", origin.how, origin.experiment)
        })
    });
    line("command", &|one| or_none(command_line(&one.filled_command)));
    line("directory", &|one| or_none(one.working_directory.clone()));
    pair_lines(experiments, &mut line, "param", |one| &one.parameters);
    pair_lines(experiments, &mut line, "env", |one| &one.filled_variables);
    line("packages", &|one| or_none(short_hash(&one.environment)));
    package_lines(experiments, &mut line);
    data_lines(experiments, &mut line);
    line("code", &|one| {
        one.source.as_ref().map_or(NONE.to_owned(), source)
    });
    pair_lines(experiments, &mut line, "", |one| &one.tracked);
    line("needs", &|one| or_none(one.resources.clone()));
    line("attempts", &|one| one.attempts.to_string());
    line("machine", &|one| {
        let names: Vec<&str> = one.nodes.iter().map(|node| node.name.as_str()).collect();
        or_none(names.join(", "))
    });
    facts_lines(experiments, &mut line);
    line("ran", &|one| one.ran_ms.map_or(NONE.to_owned(), span));
    line("cost", &|one| amount(one.cost_microdollars, dollars));
    line("CPU time", &|one| amount(one.cpu_ms, span));
    line("peak memory", &|one| amount(one.peak_memory_bytes, bytes));
    metric_lines(experiments, &mut line);
    line(MISSING, &|one| or_none(one.metrics_unknown.clone()));
    lines
}

/// A line for each name that any of them has.
fn pair_lines(
    experiments: &[ComparedView],
    line: &mut dyn FnMut(&str, &Value<'_>),
    head: &str,
    pairs: fn(&ComparedView) -> &Vec<(String, String)>,
) {
    let named = |one: &ComparedView| {
        let names = pairs(one).iter().map(|(name, _)| name.clone());
        names.collect::<Vec<_>>()
    };
    for name in in_order(experiments.iter().map(named)) {
        line(format!("{head} {name}").trim_start(), &|one| {
            value_of(pairs(one), &name)
        });
    }
}

/// Installed packages whose versions differ.
fn package_lines(experiments: &[ComparedView], line: &mut dyn FnMut(&str, &Value<'_>)) {
    let named = |one: &ComparedView| {
        let installed = one.installed.iter().map(|(name, _)| name.clone());
        installed.collect::<Vec<_>>()
    };
    let versions = |name: &str| {
        let of_one = |one: &ComparedView| value_of(&one.installed, name);
        experiments.iter().map(of_one).collect::<Vec<_>>()
    };
    for name in in_order(experiments.iter().map(named)) {
        let versions = versions(&name);
        if versions.iter().any(|version| *version != versions[0]) {
            line(&format!("package {name}"), &|one| {
                value_of(&one.installed, &name)
            });
        }
    }
}

/// The version of each data set, and the other inputs.
fn data_lines(experiments: &[ComparedView], line: &mut dyn FnMut(&str, &Value<'_>)) {
    let named = |one: &ComparedView| {
        let data = one.data.iter().map(|(name, _)| name.clone());
        data.collect::<Vec<_>>()
    };
    for name in in_order(experiments.iter().map(named)) {
        line(&format!("data {name}"), &|one| {
            short_hash(&value_of(&one.data, &name))
        });
    }
    let titles =
        |one: &ComparedView| Vec::from_iter(one.inputs.iter().map(|(title, _)| title.clone()));
    for title in in_order(experiments.iter().map(titles)) {
        line(&title, &|one| value_of(&one.inputs, &title));
    }
}

/// The last value of each metric.
fn metric_lines(experiments: &[ComparedView], line: &mut dyn FnMut(&str, &Value<'_>)) {
    let named = |one: &ComparedView| {
        let metrics = one.metrics.iter().map(|metric| metric.name.clone());
        metrics.collect::<Vec<_>>()
    };
    for name in in_order(experiments.iter().map(named)) {
        let value = |one: &ComparedView| {
            let found = one.metrics.iter().find(|metric| metric.name == name);
            found.map(|metric| (metric.value, metric.step))
        };
        let values: Vec<f64> = experiments
            .iter()
            .filter_map(value)
            .map(|found| found.0)
            .collect();
        // Where few digits hide a difference, all are shown.
        let differ = |one: &f64, other: &f64| one.to_bits() != other.to_bits();
        let is_hidden =
            |pair: &[f64]| differ(&pair[0], &pair[1]) && number(pair[0]) == number(pair[1]);
        let all_digits = values.windows(2).any(is_hidden);
        line(&name, &|one| match value(one) {
            Some((value, step)) if all_digits => format!("{value} at {step}"),
            Some((value, step)) => format!("{} at {step}", number(value)),
            None => NONE.to_owned(),
        });
    }
}

/// What their last attempts ran on and with.
fn facts_lines(experiments: &[ComparedView], line: &mut dyn FnMut(&str, &Value<'_>)) {
    let known = |one: &ComparedView| one.facts.clone().unwrap_or_default();
    for (place, (name, _)) in facts::lines(&FactsView::default()).iter().enumerate() {
        line(name, &|one| {
            let (_, value) = facts::lines(&known(one)).swap_remove(place);
            or_none(value)
        });
    }
    let named = |one: &ComparedView| {
        let variables = known(one).variables.into_iter().map(|(name, _)| name);
        variables.collect::<Vec<_>>()
    };
    for name in in_order(experiments.iter().map(named)) {
        line(&format!("recorded {name}"), &|one| {
            value_of(&known(one).variables, &name)
        });
    }
}

/// What packages are made from, or a version of data, with the beginning of the hash behind it.
fn short_hash(text: &str) -> String {
    match text.rsplit_once(" (") {
        Some((what, hash)) if hash.len() > 12 => {
            format!("{what} ({}…)", hash.get(..12).unwrap_or(hash))
        }
        _ => text.to_owned(),
    }
}

fn dollars(microdollars: u64) -> String {
    Dollars(microdollars).to_string()
}

/// Names of all, as the first that has one has it.
fn in_order(names: impl Iterator<Item = Vec<String>>) -> Vec<String> {
    let mut known = BTreeSet::new();
    names
        .flatten()
        .filter(|name| known.insert(name.clone()))
        .collect()
}

fn value_of(pairs: &[(String, String)], name: &str) -> String {
    let found = pairs.iter().find(|(known, _)| known == name);
    found.map_or(NONE.to_owned(), |(_, value)| match value == NONE {
        true => format!("{value:?}"),
        false => value.clone(),
    })
}

fn or_none(text: String) -> String {
    if text.is_empty() {
        NONE.to_owned()
    } else {
        text
    }
}

fn amount(amount: u64, text: fn(u64) -> String) -> String {
    match amount {
        0 => NONE.to_owned(),
        amount => text(amount),
    }
}

fn source(source: &SourceView) -> String {
    let tree = source.tree.get(..12).unwrap_or(&source.tree);
    let short = source.revision.get(..12).unwrap_or(&source.revision);
    let files = api::counted(source.files, "file");
    match short {
        "" => format!("{files}, tree {tree}"),
        commit => format!("commit {commit}, {files}, tree {tree}"),
    }
}

fn code(text: &mut String, first: &str, source: &SourceDifference, (diffs, look): (bool, &Look)) {
    let (first, other) = (plain(first), plain(&source.experiment));
    if !source.unknown.is_empty() {
        text.push_str(&format!(
            "\nthe code of {first} and {other}: {}\n",
            plain(&source.unknown)
        ));
    }
    if source.files.is_empty() {
        return;
    }
    let heading = format!("Code of {other}, compared with {first}");
    text.push_str(&format!("\n{}\n", look.bold(&heading)));
    for file in &source.files {
        let note = match file.note.as_str() {
            "" => String::new(),
            note => format!(" ({note})"),
        };
        let line = format!("{} {}{note}", file.change, file.path);
        text.push_str(&format!("  {}\n", plain(&line)));
    }
    if source.more > 0 {
        text.push_str(&format!("  and {} more files\n", source.more));
    }
    for file in source
        .files
        .iter()
        .filter(|file| diffs && !file.diff.is_empty())
    {
        text.push('\n');
        for line in file.diff.lines() {
            // Tabs are part of code; whatever else steers a terminal is not.
            let shown: Vec<String> = line.split('\t').map(plain).collect();
            text.push_str(&shown.join("\t"));
            text.push('\n');
        }
    }
}

#[cfg(test)]
mod tests {
    use api::{FileDifference, MetricView};

    use super::*;

    fn compared(id: &str, lr: &str, loss: f64) -> ComparedView {
        ComparedView {
            id: id.into(),
            name: "digits".into(),
            state: "finished".into(),
            reason: "finished".into(),
            user: "ana".into(),
            origin: None,
            command: vec!["python3".into(), "train.py".into()],
            filled_command: vec!["python3".into(), "train.py".into()],
            working_directory: String::new(),
            parameters: vec![("lr".into(), lr.into())],
            variables: vec![],
            filled_variables: vec![],
            environment: "host".into(),
            installed: vec![("numpy".into(), "2.0".into()), ("torch".into(), lr.into())],
            cost_microdollars: 0,
            data: vec![],
            inputs: Vec::new(),
            tracked: vec![],
            source: None,
            resources: "1 cpus".into(),
            attempts: 1,
            nodes: vec![],
            facts: Some(FactsView {
                os: "Debian".into(),
                python: format!("3.{}", loss * 20.0),
                ..FactsView::default()
            }),
            ran_ms: Some(1_000),
            cpu_ms: 0,
            peak_memory_bytes: 0,
            metrics: vec![MetricView {
                name: "loss".into(),
                step: 9,
                value: loss,
            }],
            metrics_unknown: String::new(),
        }
    }

    #[test]
    fn another_version_of_a_data_set_is_a_difference() {
        let on = |id: &str, version: u32| ComparedView {
            data: vec![("cells".into(), format!("{version} ({})", "ab".repeat(32)))],
            ..compared(id, "0.1", 0.5)
        };
        let view = CompareView {
            experiments: vec![on("0a1b2c3d", 1), on("9z8y7x6w", 2)],
            sources: vec![],
        };
        let text = comparison(&view, (false, false), &Look::plain_at(0));
        let line = "data cells  1 (abababababab…)  2 (abababababab…)\n";
        assert!(text.contains(line), "{text}");
    }

    #[test]
    fn an_edit_is_shown_also_if_all_runs_have_one() {
        let edited = |id| ComparedView {
            reason: "exit code 0 (edited)".into(),
            ..compared(id, "0.1", 0.5)
        };
        let view = CompareView {
            experiments: vec![edited("0a1b2c3d"), edited("9z8y7x6w")],
            sources: vec![],
        };
        let text = comparison(&view, (false, false), &Look::plain_at(0));
        assert_eq!(text.matches("(edited)").count(), 2, "{text}");
    }

    #[test]
    fn what_differs_is_a_table_and_the_rest_a_line() {
        let view = CompareView {
            experiments: vec![
                compared("0a1b2c3d", "0.1", 0.5),
                compared("9z8y7x6w", "0.2", 0.25),
            ],
            sources: vec![SourceDifference {
                experiment: "9z8y7x6w".into(),
                files: vec![FileDifference {
                    path: "train.py".into(),
                    change: "changed".into(),
                    diff: "--- a/train.py\n+++ b/train.py\n@@ -1,1 +1,1 @@\n-\told\n+\tn\u{1b}ew\n"
                        .into(),
                    note: String::new(),
                }],
                more: 2,
                unknown: String::new(),
            }],
        };
        let text = comparison(&view, (false, true), &Look::plain_at(0));
        let expected = "               0a1b2c3d  9z8y7x6w
param lr       0.1       0.2
package torch  0.1       0.2
python         3.10      3.5
loss           0.5 at 9  0.25 at 9
the same: name, state, ended, user, command, packages, needs, attempts, system, ran

Code of 9z8y7x6w, compared with 0a1b2c3d
  changed train.py
  and 2 more files

--- a/train.py
+++ b/train.py
@@ -1,1 +1,1 @@
-\told
+\tn\u{fffd}ew
";
        assert_eq!(text, expected, "\n{text}");
        let text = comparison(&view, (true, false), &Look::plain_at(0));
        assert!(
            text.contains("command        python3 train.py  python3 train.py\n"),
            "{text}"
        );
        assert!(!text.contains("@@"), "{text}");
    }
}
