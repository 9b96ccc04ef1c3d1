//! Notices a curve whose values are printed in different units, such as `1.2 m` and `95 cm`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;

use super::compiled;
use crate::events::Scalar;

static QUANTITY: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(-?[\d.]+) ([nucmk]?m|[mk]?g|m?ev|[km]?w|deg|rad|px)(?:$|[,;|)\s])")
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
            let Some(point) = points.iter().find(|one| number.parse() == Ok(one.value)) else {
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
