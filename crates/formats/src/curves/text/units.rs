//! Notices a curve whose values are printed in different units, such as `1.2 m` and `95 cm`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::compiled;
use crate::events::Scalar;

static QUANTITY: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(-?[\d.]+)( (?:[nucmk]?m|[mk]?g|m?ev|[km]?w|deg|rad|px)| ?%|)(?:$|[,;|)\s])")
});

#[derive(Debug, Default)]
pub(super) struct Units {
    /// The first of each curve.
    by_curve: BTreeMap<String, String>,
    pub(super) warning: Option<String>,
}

impl Units {
    /// `points` are those of a lower-case `line`.
    pub(super) fn see(&mut self, line: &str, points: &[Scalar]) {
        for found in QUANTITY.captures_iter(line) {
            let [number, unit] = found.extract().1;
            let unit = match unit.trim() {
                "" if number.starts_with("0.") => "fractions",
                "" => continue,
                unit => unit,
            };
            let mut same = points.iter().filter(|one| number.parse() == Ok(one.value));
            // Zero is the same in every unit, and a value of two curves may be either's.
            let Some(point) = same
                .next()
                .filter(|one| one.value != 0.0 && same.next().is_none())
            else {
                continue;
            };
            let first = self.by_curve.entry(point.tag.clone());
            let first = first.or_insert_with(|| unit.to_owned());
            if first != unit && self.warning.is_none() {
                self.warning = Some(format!(
                    "{} has values in {first} and in {unit}, which are not converted; print them in one unit",
                    point.tag
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::text::TextCurves;

    #[test]
    fn a_fraction_among_percentages_gets_a_warning() {
        for (first, count) in [
            ("0.95", 1),
            ("0.0", 0),
            ("95.0%", 0),
            ("0.5 %", 0),
            ("95.0", 0),
        ] {
            let mut curves = TextCurves::new(false);
            curves.read(&format!("epoch 1 acc {first}"));
            curves.read("epoch 2 acc 96.0%");
            assert_eq!(curves.warnings().count(), count, "{first}");
        }
    }
}
