//! What machines cost on demand, by a table: EC2's own list of prices is a service of its own, with gigabytes.

use std::collections::BTreeMap;

use crate::error::Error;
use crate::settings::Settings;

/// Figures of one region.
const BUILT_IN: &str = formats::EC2_PRICES;
const BUILT_IN_REGION: &str = "us-east-1";
/// The dearest regions cost so many hundredths more: without a table of its own another one is taken to do so, that no budget
/// is passed.
const MORE_ELSEWHERE: u64 = 70;
/// Columns that are read; the price column is the first whose name begins so.
const TYPE_COLUMN: &str = "instance_type";
const PRICE_COLUMN: &str = "ondemand_usd_h";

/// Millionths of a dollar per hour, by type.
#[derive(Clone, Debug, Default)]
pub(crate) struct Prices(BTreeMap<String, u64>);

impl Prices {
    pub(crate) fn read(settings: &Settings) -> Result<Self, Error> {
        match &settings.prices {
            None => {
                let built_in = Self::parse("that is built in", BUILT_IN)?;
                Ok(match Self::is_estimated(settings) {
                    false => built_in,
                    true => built_in.with_more(MORE_ELSEWHERE),
                })
            }
            Some(path) => {
                let text = formats::text::read(path).map_err(|source| Error::Read {
                    path: path.clone(),
                    source,
                })?;
                Self::parse(&path.display().to_string(), &text)
            }
        }
    }

    /// Whether they are guessed by those of another region.
    pub(crate) fn is_estimated(settings: &Settings) -> bool {
        settings.prices.is_none() && settings.region != BUILT_IN_REGION
    }

    fn with_more(self, hundredths: u64) -> Self {
        let prices = self.0.into_iter();
        Self(
            prices
                .map(|(name, price)| (name, price + price * hundredths / 100))
                .collect(),
        )
    }

    fn parse(table: &str, text: &str) -> Result<Self, Error> {
        let wrong = |line: u64, what: String| Error::Prices {
            table: table.to_owned(),
            line: usize::try_from(line).unwrap_or(usize::MAX),
            what,
        };
        let csv = formats::table::Table::parse(text)
            .map_err(|error| wrong(error.line, error.to_string()))?;
        let column = |name: &str| {
            csv.header
                .iter()
                .position(|column| column.to_lowercase().starts_with(name))
        };
        let (Some(name), Some(price)) = (column(TYPE_COLUMN), column(PRICE_COLUMN)) else {
            return Err(wrong(
                1,
                "columns instance_type and ondemand_usd_h are needed".to_owned(),
            ));
        };
        let mut prices = BTreeMap::new();
        // A type without a price is known, but not offered.
        for row in csv.rows.iter().filter(|row| !row.text(price).is_empty()) {
            let not_a_price = || wrong(row.line, format!("{:?} is not a price", row.text(price)));
            prices.insert(
                row.text(name).to_owned(),
                row.scaled(price, 1e6).ok_or_else(not_a_price)?,
            );
        }
        Ok(Self(prices))
    }

    pub(crate) fn of(&self, instance_type: &str) -> Option<u64> {
        self.0.get(instance_type).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_table_has_prices() {
        let prices = Prices::parse("here", BUILT_IN).unwrap();
        assert_eq!(prices.of("g4dn.xlarge"), Some(526_000));
        assert!(prices.0.len() > 50, "{}", prices.0.len());
    }

    #[test]
    fn another_region_is_taken_to_be_dearer() {
        let prices = Prices::parse("here", BUILT_IN).unwrap();
        let elsewhere = prices.with_more(MORE_ELSEWHERE);
        assert_eq!(elsewhere.of("g4dn.xlarge"), Some(894_200));
    }

    #[test]
    fn wrong_line_of_a_table_is_named() {
        let text = "instance_type,ondemand_usd_h\ng5.xlarge,1.006\ng5.2xlarge,much\n";
        let error = Prices::parse("mine.csv", text).unwrap_err().to_string();
        assert!(
            error.contains("line 3 of the table of prices mine.csv"),
            "{error}"
        );
    }
}
