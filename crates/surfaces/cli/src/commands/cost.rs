//! `muster cost`.

use api::CostView;
use types::DurationMs;

use super::Session;
use crate::error::Error;
use crate::output;

/// What a bill is made for.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Group the costs by this
    #[arg(long, value_name = "user|queue|node|day|experiment", default_value = "user",
        value_parser = ["user", "queue", "node", "day", "experiment"])]
    by: String,
    /// From this day on, such as 2026-12-01 or 7d (ago); costs are kept by whole UTC days (default: today)
    #[arg(long, value_name = "TIME", value_parser = how_far_back)]
    since: Option<DurationMs>,
    /// Print CSV
    #[arg(long)]
    csv: bool,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let since = arguments.since.unwrap_or_default();
    let path = format!("/costs?by={}&since_ms={}", arguments.by, since.0);
    let text = |cost: &CostView, look: &_| {
        if arguments.csv {
            output::cost_csv(cost)
        } else {
            output::cost(cost, look)
        }
    };
    session.show(&path, "a bill", text).await
}

/// Rounded down by a minute, so that the node's clock cannot put the start of a day into the day before.
fn how_far_back(text: &str) -> Result<DurationMs, String> {
    types::parse_duration(text).or_else(|_not_a_duration| {
        let at = super::moment::parse_in(text, jiff::tz::TimeZone::UTC)?;
        let now = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        Ok(DurationMs(now.saturating_sub(at + 60_000)))
    })
}
