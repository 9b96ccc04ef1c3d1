//! Price lists for `muster scale prices`.

use api::ScaleView;
use formats::table::Table;
use types::Dollars;

use crate::output::Look;
use crate::output::sheet::{Sheet, cell, word};

const OTHER_PERIODS: [&str; 8] = [
    "month", "monthly", "mo", "year", "yearly", "annual", "day", "daily",
];
const SUMMARY_ROWS: [&str; 4] = ["total", "sum", "average", "grand total"];

/// The hourly prices of a CSV file.
#[derive(Debug)]
pub(super) struct PriceList {
    /// Millionths of a dollar by instance type.
    pub(super) prices: Vec<(String, u64)>,
    /// What was read, for the user.
    pub(super) summary: String,
}

impl PriceList {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let table = Table::parse(text).map_err(|error| error.to_string())?;
        let name = ["instance_type", "instance type", "name", "type"]
            .into_iter()
            .find_map(|name| table.column(name));
        let (Some(name), Some(price)) = (
            name,
            table.header.iter().position(|head| is_hourly_price(head)),
        ) else {
            let header = table.header.join(",");
            return Err(format!(
                "the header needs the columns instance_type and price (per hour), but is {header:?}"
            ));
        };
        let (mut prices, mut skipped) = (Vec::new(), Vec::new());
        for row in &table.rows {
            let (kind, text) = (row.text(name), row.text(price));
            if kind.is_empty()
                || text.is_empty()
                || SUMMARY_ROWS.contains(&kind.to_lowercase().as_str())
            {
                skipped.push(row.line.to_string());
                continue;
            }
            let not_a_price = || format!("line {}: {text:?} is not a price", row.line);
            prices.push((
                kind.to_owned(),
                row.scaled(price, 1e6).ok_or_else(not_a_price)?,
            ));
        }
        if prices.is_empty() {
            return Err(
                "it has no price: `muster scale prices clear` forgets those that are known"
                    .to_owned(),
            );
        }
        let mut summary = format!(
            "read {} hourly prices from the column {}",
            prices.len(),
            table.header[price]
        );
        if !skipped.is_empty() {
            summary += &format!(
                "; skipped totals and rows without a price (line {})",
                skipped.join(", ")
            );
        }
        Ok(Self { prices, summary })
    }
}

fn is_hourly_price(header: &str) -> bool {
    let header = header.to_lowercase();
    let mut words = header.split(|c: char| !c.is_alphabetic());
    (header.starts_with("ondemand") || header.starts_with("price"))
        && !words.any(|word| OTHER_PERIODS.contains(&word))
}

pub(super) fn list(view: &ScaleView, look: &Look) -> String {
    if view.prices.is_empty() {
        return "no imported prices; those of the providers apply".to_owned();
    }
    let mut sheet = Sheet::new(&["INSTANCE TYPE", "PER HOUR"], look);
    for (name, price) in &view.prices {
        sheet.short_row(vec![word(name), cell(Dollars(*price).to_string())]);
    }
    sheet.text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hourly_column_is_read_and_totals_are_skipped() {
        let text = "Name,price_per_month,price_per_hour\ng5.xlarge,734.38,1.006\np9.huge,,\nTotal,734.38,1.006\n";
        let list = PriceList::parse(text).unwrap();
        assert_eq!(list.prices, [("g5.xlarge".to_owned(), 1_006_000)]);
        assert!(
            list.summary.contains("price_per_hour; skipped")
                && list.summary.ends_with("(line 3, 4)")
        );
    }

    #[test]
    fn a_bad_table_names_the_cause() {
        for (text, cause) in [
            ("a,b\n1,2\n", "instance_type"),
            ("name,price\nx,0,526\n", "line 2 has 3 cells"),
            ("name,price\n", "no price"),
            ("name,price\nx,cheap\n", "line 2: \"cheap\""),
        ] {
            assert!(
                PriceList::parse(text).unwrap_err().contains(cause),
                "{text}"
            );
        }
    }
}
