//! The result of `muster simulate` and `muster what-if`.

use api::PlanView;
use capacity::text;

use super::amounts::plain;
use super::look::{Look, wrapped};
use super::sheet::{Sheet, cell};

const WIDTH: u16 = 100;

pub(crate) fn plan(view: &PlanView, look: &Look) -> String {
    let title = format!(
        "{}: {}\n",
        look.bold(&plain(&view.title)),
        text::summary(view)
    );
    let sentences = [view.recommendation.clone(), text::details(view)].concat();
    let assumptions = view
        .assumptions
        .iter()
        .map(|line| wrapped("- ", line, Some(WIDTH)));
    let mut parts = vec![
        title,
        table(&text::options(view), look),
        wrapped("", &sentences.join(" "), Some(WIDTH)),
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
