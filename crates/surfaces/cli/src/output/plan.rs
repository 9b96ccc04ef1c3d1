//! The result of `muster simulate` and `muster what-if`.

use api::PlanView;
use capacity::text;

use super::Look;
use super::amounts::plain;
use super::sheet::{Sheet, cell};

const WIDTH: usize = 100;

pub(crate) fn plan(view: &PlanView, look: &Look) -> String {
    let title = format!(
        "{}: {}\n",
        look.bold(&plain(&view.title)),
        text::summary(view)
    );
    let sentences = [view.recommendation.clone(), text::details(view)].concat();
    let assumptions = view.assumptions.iter().map(|line| wrapped(line, "- "));
    let mut parts = vec![
        title,
        table(&text::options(view), look),
        wrapped(&sentences.join(" "), ""),
    ];
    parts.extend(text::waits(view).iter().map(|waits| table(waits, look)));
    parts.push(format!(
        "{}\n{}",
        look.bold("Assumptions"),
        assumptions.collect::<String>()
    ));
    parts.join("\n")
}

fn table(table: &text::Table, look: &Look) -> String {
    let mut sheet = Sheet::new(&table.headings, look);
    for row in &table.rows {
        sheet.row(row.iter().map(cell).collect());
    }
    sheet.text()
}

fn wrapped(text: &str, bullet: &str) -> String {
    let mut lines = vec![bullet.to_owned()];
    for word in plain(text).split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() == bullet.len() => line.push_str(word),
            Some(line) if line.chars().count() + word.chars().count() < WIDTH => {
                line.extend([" ", word])
            }
            _ => lines.push(" ".repeat(bullet.len()) + word),
        }
    }
    lines.join("\n") + "\n"
}
