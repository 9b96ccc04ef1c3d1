//! Notices values whose scale is in doubt: different units in one curve, such as `1.2 m` and `95 cm`, or a comma that may be decimal.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::compiled;
use crate::events::Scalar;

static QUANTITY: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)(-?[\d.]+)( (?:[nucmk]?m|[mk]?g|m?ev|[km]?w|deg|rad|px|pp[mb])| ?%| ?(?u:‰)|)(?:$|[,;|)\s])",
    )
});

static WITH_COMMA: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)[ \t:=](-?[1-9]\d{0,2},\d{3})(?:,? |[\t|%]|\r?$)"));

#[derive(Debug, Default)]
pub(super) struct Units {
    /// The first of each curve.
    by_curve: BTreeMap<String, String>,
    warning: Option<String>,
    /// About the first value such as `1,913`.
    comma_warning: Option<String>,
    /// A value with a fraction shows that the program writes decimal points.
    has_fraction: bool,
}

impl Units {
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let of_comma = self.comma_warning.clone().filter(|_| !self.has_fraction);
        self.warning.clone().into_iter().chain(of_comma)
    }

    fn see_commas(&mut self, line: &str, points: &[Scalar]) {
        self.has_fraction |= points
            .iter()
            .any(|point| point.value.fract() != 0.0 && point.tag != "lr");
        if self.has_fraction || self.comma_warning.is_some() {
            return;
        }
        self.comma_warning = WITH_COMMA.captures_iter(line).find_map(|found| {
            let (text, value) = (&found[1], found[1].replace(',', "").parse());
            let point = points.iter().find(|point| value == Ok(point.value))?;
            Some(format!(
                "{} `{text}` is read as {}; if that is a decimal comma, print a point",
                point.tag, point.value
            ))
        });
    }

    /// `points` are those of a lower-case `line`.
    pub(super) fn see(&mut self, line: &str, points: &[Scalar]) {
        self.see_commas(line, points);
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
            ("5.0‰", 1),
            ("300 ppm", 1),
        ] {
            let mut curves = TextCurves::new(false);
            curves.read(&format!("epoch 1 acc {first}"));
            curves.read("epoch 2 acc 96.0%");
            assert_eq!(curves.warnings().count(), count, "{first}");
        }
    }

    #[test]
    fn a_comma_that_may_be_decimal_gets_a_warning() {
        for (line, count) in [
            ("epoch 1 loss 1,913 acc 51,110", 1),
            ("epoch 1 loss 1,913 acc 0.5", 0),
            ("step 1,000 reward 12", 0),
        ] {
            let mut curves = TextCurves::new(false);
            curves.read(line);
            assert_eq!(curves.warnings().count(), count, "{line}");
        }
    }
}
