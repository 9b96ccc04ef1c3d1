//! `muster cost`.

use api::CostView;
use types::DurationMs;

use super::Session;
use crate::error::Error;
use crate::output;

/// What a bill is made for.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Lines for what
    #[arg(long, value_name = "user|queue|node|day|experiment", default_value = "user",
        value_parser = ["user", "queue", "node", "day", "experiment"])]
    by: String,
    /// How far back, in whole days, UTC (default: today)
    #[arg(long, value_name = "TIME", value_parser = types::parse_duration)]
    since: Option<DurationMs>,
    /// Comma-separated lines for other programs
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
