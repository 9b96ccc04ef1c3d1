//! Money: dollars in text, millionths of a dollar in everything that is stored or computed.

use std::fmt;

/// Millionths of a dollar, shown as people write them: `$1.20`, and `$0.0034` where cents would hide it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dollars(pub u64);

impl fmt::Display for Dollars {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Cents from a dollar on; below, two more digits.
        let (unit, digits) = match self.0 {
            0 | 1_000_000.. => (10_000, 2),
            _ => (100, 4),
        };
        let rounded = self.0.saturating_add(unit / 2) / unit;
        let scale = 1_000_000 / unit;
        let (whole, part) = (rounded / scale, rounded % scale);
        write!(f, "${whole}.{part:0digits$}")
    }
}

/// The text is no sum of money such as `1.20`.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "{text:?} is not a sum of dollars: write a number with at most six decimals, such as 1.20 or 0.0035"
)]
pub struct ParsePriceError {
    /// What was given.
    pub text: String,
}

/// Parses `1.20` or `$1.20` into millionths of a dollar.
///
/// # Errors
/// Not a number, more than six decimals, or more than fits.
pub fn parse_dollars(text: &str) -> Result<u64, ParsePriceError> {
    let error = || ParsePriceError {
        text: text.to_owned(),
    };
    let number = text.trim_prefix('$');
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = |digits: &str| !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
    if !is_number(whole) || !is_number(part) || part.len() > 6 {
        return Err(error());
    }
    let part: u64 = format!("{part:0<6}").parse().map_err(|_digits| error())?;
    let whole: u64 = whole.parse().map_err(|_too_large| error())?;
    let sum = whole.checked_mul(1_000_000);
    sum.and_then(|sum| sum.checked_add(part)).ok_or_else(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_parses_exactly_and_prints_readably() {
        assert_eq!(parse_dollars("1.20"), Ok(1_200_000));
        assert_eq!(parse_dollars("$0.0035"), Ok(3_500));
        assert_eq!(parse_dollars("32"), Ok(32_000_000));
        for bad in [
            "",
            "-1",
            "1,20",
            "1.",
            ".5",
            "1.2000001",
            "1e3",
            "99999999999999999999",
        ] {
            assert!(parse_dollars(bad).is_err(), "{bad}");
        }
        let shown = |sum| Dollars(sum).to_string();
        assert_eq!(shown(1_200_000), "$1.20");
        assert_eq!(shown(3_456), "$0.0035");
        assert_eq!(shown(1_999_999), "$2.00");
        assert_eq!(shown(0), "$0.00");
    }
}
