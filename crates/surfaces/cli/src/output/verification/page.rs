//! The report as one page without anything from outside. The signed JSON is inside, and the same JSON always makes the same
//! bytes, so that a page can be checked by making it again.

use api::{SignedVerification, Verification, VerifiedRun};

use super::{greatest, moment, or_none, points, ranked};

/// What the signed JSON stands behind.
pub(crate) const VERIFICATION_MARK: &str =
    "<script type=\"application/json\" id=\"muster-verification\">";

const STYLE: &str = "
:root { color-scheme: light dark; --line: #8884; --quiet: #777; --good: #1a7f37; --bad: #c62828; --near: #9a6700; }
@media (prefers-color-scheme: dark) { :root { --quiet: #999; --good: #4ac26b; --bad: #ff7b72; --near: #d4a72c; } }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 66rem; margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.4rem; margin-bottom: .2rem; } h2 { font-size: 1.05rem; margin: 2rem 0 .4rem; }
.verdict { font-size: 1.15rem; font-weight: 600; }
.identical { color: var(--good); } .within-tolerance, .nothing-to-compare { color: var(--near); }
.different { color: var(--bad); } .ignored, .quiet { color: var(--quiet); }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; font-size: .9rem; }
th, td { text-align: left; padding: .25rem .8rem .25rem 0; border-bottom: 1px solid var(--line); vertical-align: top; }
th { color: var(--quiet); font-weight: 500; }
code { font: .85em ui-monospace, monospace; overflow-wrap: anywhere; }
";

/// The page.
pub(crate) fn verification_page(signed: &SignedVerification) -> String {
    let seen = &signed.verification;
    let title = format!("{} and its repetition {}", seen.original.id, seen.repeat.id);
    let mut page = Page::default();
    page.push(&format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n<title>{}</title>\n<style>{STYLE}</style>\n",
        escaped(&title)
    ));
    page.push(&format!("<h1>{}</h1>\n", escaped(&title)));
    page.push(&format!(
        "<p class=\"verdict {0}\">{0}</p>\n<p>{1}</p>\n",
        escaped(&seen.verdict),
        escaped(&seen.summary)
    ));
    runs(&mut page, seen);
    results(&mut page, seen);
    others(&mut page, signed);
    // A `<` in a text could end the script.
    let json = serde_json::to_string(signed).expect("it has text keys only");
    let json = json.replace('<', "\\u003c");
    page.push(&format!("{VERIFICATION_MARK}{json}</script>\n</html>\n"));
    page.text
}

/// A name, and how to read what it names.
type Row<'a> = (&'static str, &'a dyn Fn(&VerifiedRun) -> String);

fn runs(page: &mut Page, seen: &Verification) {
    page.push("<h2>What was run</h2>\n");
    let time = |at: Option<u64>| at.map_or_else(String::new, moment);
    let rows: [Row<'_>; 12] = [
        ("experiment", &|run| format!("{} ({})", run.id, run.name)),
        ("submitted", &|run| {
            format!("{} by {}", moment(run.submitted_at), run.submitted_by)
        }),
        ("attempt", &|run| run.attempt.to_string()),
        ("machines", &|run| run.nodes.join(", ")),
        ("started", &|run| time(run.started_at)),
        ("ended", &|run| time(run.ended_at)),
        ("command", &|run| run.command.join(" ")),
        ("parameters", &|run| {
            let pairs = run
                .parameters
                .iter()
                .map(|(name, value)| format!("{name}={value}"));
            pairs.collect::<Vec<_>>().join(" ")
        }),
        ("data", &|run| run.data.join(", ")),
        ("commit", &|run| run.revision.clone()),
        ("source tree", &|run| run.source.clone()),
        ("packages", &|run| run.environment.clone()),
    ];
    let rows = rows.iter().map(|(name, value)| {
        vec![
            text(name),
            code(&value(&seen.original)),
            code(&value(&seen.repeat)),
        ]
    });
    page.table(&["", "original", "repetition"], rows.collect());
}

fn results(page: &mut Page, seen: &Verification) {
    if let Some(end) = &seen.end {
        page.push("<h2>How they ended</h2>\n");
        let row = vec![text(&end.original), text(&end.repeat)];
        page.table(&["original", "repetition"], vec![row]);
    }
    page.push("<h2>Metrics</h2>\n");
    let rows = seen.metrics.iter().map(|metric| {
        vec![
            text(&ranked(metric.rank, &metric.name)),
            verdict(&metric.verdict),
            text(&points(metric)),
            code(&metric.original_last),
            code(&metric.repeat_last),
            code(&greatest(metric)),
            text(&metric.note),
        ]
    });
    let heads = [
        "metric",
        "verdict",
        "points",
        "last of the original",
        "of the repetition",
        "greatest difference",
        "",
    ];
    page.table(&heads, rows.collect());
    page.push("<h2>Outputs</h2>\n");
    let rows = seen.outputs.iter().map(|output| {
        vec![
            text(&ranked(output.rank, &output.path)),
            verdict(&output.verdict),
            code(&output.original),
            code(&output.repeat),
        ]
    });
    page.table(
        &["path", "verdict", "original (BLAKE3)", "repetition"],
        rows.collect(),
    );
}

fn others(page: &mut Page, signed: &SignedVerification) {
    let (seen, signature) = (&signed.verification, &signed.signature);
    page.push("<h2>What else is not the same</h2>\n");
    let rows = seen.differences.iter().map(|one| {
        vec![
            text(&one.what),
            code(or_none(&one.original)),
            code(or_none(&one.repeat)),
        ]
    });
    page.table(&["", "original", "repetition"], rows.collect());
    page.push("<h2>By what it was judged, and who says so</h2>\n");
    let own = seen.tolerances.metrics.iter();
    let own: Vec<String> = own
        .map(|(name, limit)| format!("{name}: {limit}"))
        .collect();
    let rows = [
        (
            "tolerance",
            format!("|a - b| <= t + t * |a| with t = {}", seen.tolerances.every),
        ),
        ("of single metrics", own.join(", ")),
        ("not judged", seen.tolerances.ignored.join(", ")),
        ("made", moment(seen.made_at)),
        ("cluster", seen.cluster.clone()),
        (
            "ledger then",
            format!(
                "{} records, the newest {}",
                seen.ledger_length, seen.ledger_hash
            ),
        ),
        (
            "signed by",
            format!("{} ({})", signature.name, signature.node),
        ),
        ("signature", signature.signature.clone()),
    ];
    let rows = rows
        .iter()
        .map(|(name, value)| vec![text(name), code(or_none(value))]);
    page.table(&["", ""], rows.collect());
    page.push("<p class=\"quiet\">The signed data is inside this page. <code>muster verify --check FILE</code> checks the signature, and that the page shows what was signed.</p>\n");
}

#[derive(Default)]
struct Page {
    text: String,
}

impl Page {
    fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Cells are HTML already.
    fn table(&mut self, heads: &[&str], rows: Vec<Vec<String>>) {
        if rows.is_empty() {
            return self.push("<p class=\"quiet\">nothing</p>\n");
        }
        self.push("<div class=\"scroll\"><table>\n");
        if heads.iter().any(|head| !head.is_empty()) {
            let heads: Vec<String> = heads
                .iter()
                .map(|head| format!("<th>{head}</th>"))
                .collect();
            self.push(&format!("<tr>{}</tr>\n", heads.concat()));
        }
        for row in rows {
            let cells: Vec<String> = row.iter().map(|cell| format!("<td>{cell}</td>")).collect();
            self.push(&format!("<tr>{}</tr>\n", cells.concat()));
        }
        self.push("</table></div>\n");
    }
}

fn text(text: &str) -> String {
    escaped(text)
}

fn code(text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!("<code>{}</code>", escaped(text)),
    }
}

fn verdict(word: &str) -> String {
    format!("<span class=\"{0}\">{0}</span>", escaped(word))
}

/// For text and for attributes in double quotes.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            letter => safe.push(letter),
        }
    }
    safe
}
