//! How much a source rounds its values. A number such as 1.0000 loses its zeros when it is parsed, so the others must tell.

/// The most digits among some values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Precision {
    decimals: usize,
    significant: usize,
}

impl Precision {
    pub(super) fn of(value: f64) -> Self {
        let text = if value.is_finite() {
            value.abs().to_string()
        } else {
            String::new()
        };
        Self {
            decimals: text.split_once('.').unwrap_or_default().1.len(),
            significant: text.trim_start_matches(['0', '.']).replace('.', "").len(),
        }
    }

    pub(super) fn or_finer(self, other: Self) -> Self {
        Self {
            decimals: self.decimals.max(other.decimals),
            significant: self.significant.max(other.significant),
        }
    }

    /// The unit of the last digit of one of these values, whether their format fixes the decimals or the significant digits.
    pub(super) fn unit(self, value: f64) -> f64 {
        let own = Self::of(value);
        let zeros = match own.significant {
            0 => self.decimals,
            digits => self.significant.saturating_sub(digits),
        };
        let decimals = (own.decimals + zeros).min(self.decimals).max(own.decimals);
        (0..decimals).fold(1.0, |unit, _| unit / 10.0)
    }
}
