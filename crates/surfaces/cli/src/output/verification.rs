//! `muster verify`: what came of a repetition, as text and as a page of its own.

mod page;

use api::{SignedVerification, Verification, VerifiedMetric, VerifiedRun};

use super::amounts::{moment, plain};
use super::look::{Look, Mood};
use super::sheet::{Sheet, cell, word};

pub(crate) use page::{VERIFICATION_MARK, verification_page};

/// Digits of a hash that tell files apart.
const SHORT_HASH: usize = 12;

/// The verdict, then metrics, outputs, and what else is not the same.
pub(crate) fn verification(seen: &Verification, look: &Look) -> String {
    let verdict = look.paint(Mood::of(&seen.verdict), &plain(&seen.verdict));
    let mut text = format!("{verdict}: {}\n\n", plain(&seen.summary));
    for (what, run) in [("original", &seen.original), ("repetition", &seen.repeat)] {
        text.push_str(&format!("{what:<11} {}\n", plain(&run_line(run))));
    }
    if !seen.metrics.is_empty() {
        let heads = [
            "METRIC",
            "VERDICT",
            "POINTS",
            "LAST",
            "REPEATED",
            "MAX DIFFERENCE",
            "NOTE",
        ];
        let mut sheet = Sheet::new(&heads, look);
        for metric in &seen.metrics {
            sheet.row(vec![
                cell(ranked(metric.rank, &metric.name)),
                word(&metric.verdict),
                cell(points(metric)),
                cell(&metric.original_last),
                cell(&metric.repeat_last),
                cell(greatest(metric)),
                cell(&metric.note),
            ]);
        }
        text.push_str(&format!("\n{}", sheet.text()));
    }
    if !seen.outputs.is_empty() {
        let mut sheet = Sheet::new(&["OUTPUT", "VERDICT", "ORIGINAL", "REPETITION"], look);
        for output in &seen.outputs {
            sheet.row(vec![
                cell(ranked(output.rank, &output.path)),
                word(&output.verdict),
                cell(short(&output.original)),
                cell(short(&output.repeat)),
            ]);
        }
        text.push_str(&format!("\n{}", sheet.text()));
    }
    if !seen.differences.is_empty() {
        let mut sheet = Sheet::new(&["OTHER DIFFERENCE", "ORIGINAL", "REPETITION"], look);
        for one in &seen.differences {
            sheet.row(vec![
                cell(&one.what),
                cell(or_none(&one.original)),
                cell(or_none(&one.repeat)),
            ]);
        }
        text.push_str(&format!("\n{}", sheet.text()));
    }
    text
}

/// What a report says whose signature is good.
pub(crate) fn checked_verification(signed: &SignedVerification) -> String {
    let (seen, signature) = (&signed.verification, &signed.signature);
    let mut text = String::from("the report is as it was signed\n");
    let lines = [
        (
            "signed by",
            format!("{} ({})", signature.name, signature.node),
        ),
        ("cluster", seen.cluster.clone()),
        ("made", moment(seen.made_at)),
        (
            "ledger",
            format!(
                "{} records, the newest {}",
                seen.ledger_length, seen.ledger_hash
            ),
        ),
        ("original", run_line(&seen.original)),
        ("repetition", run_line(&seen.repeat)),
        ("verdict", format!("{}: {}", seen.verdict, seen.summary)),
    ];
    for (name, value) in lines {
        text.push_str(&format!("{name:<11} {}\n", plain(&value)));
    }
    text.push_str("check that this node is one of yours: `muster nodes` lists their ids\n");
    text
}

fn run_line(run: &VerifiedRun) -> String {
    let started = run
        .started_at
        .map_or_else(String::new, |at| format!(", started {}", moment(at)));
    format!(
        "{}, attempt {} on {}{started}, submitted by {}",
        run.id,
        run.attempt,
        run.nodes.join(", "),
        run.submitted_by
    )
}

/// Ranks are named where there are several.
fn ranked(rank: u32, name: &str) -> String {
    match rank {
        0 => name.to_owned(),
        rank => format!("{name} (rank {rank})"),
    }
}

fn points(metric: &VerifiedMetric) -> String {
    match (metric.original_points, metric.repeat_points) {
        (a, b) if a == b => a.to_string(),
        (a, b) => format!("{a}, then {b}"),
    }
}

fn greatest(metric: &VerifiedMetric) -> String {
    // A subtraction leaves noise in the last digits.
    let exact = &metric.greatest_difference;
    let rounded = exact
        .parse()
        .and_then(|exact: f64| format!("{exact:.5e}").parse::<f64>());
    match metric.greatest_at_step {
        Some(step) => format!(
            "{} at step {step}",
            rounded.map_or(exact.clone(), |number| number.to_string())
        ),
        None => String::new(),
    }
}

fn short(what: &str) -> String {
    let is_hash = what.len() == 64 && what.bytes().all(|byte| byte.is_ascii_hexdigit());
    match is_hash {
        true => what[..SHORT_HASH].to_owned(),
        false => or_none(what).to_owned(),
    }
}

fn or_none(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

#[cfg(test)]
mod tests;
