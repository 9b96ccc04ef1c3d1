//! `muster scale`.

mod init;
mod node_user;
mod prices;

use std::path::PathBuf;
use std::process::ExitCode;

use api::{
    EndInstanceRequest, PauseScalingRequest, PricesRequest, ProviderCheckView, ScalePolicyView,
    ScaleToZeroRequest, ScaleView,
};
use types::{DurationMs, parse_dollars, parse_duration};

use self::prices::PriceList;
use super::Session;
use crate::client::{Request, encode, parse};
use crate::error::Error;
use crate::output;

/// What to do with rented machines.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the policy, instances and spend (the default)
    Show,
    /// Set up a cloud provider on this machine's node, with a small budget
    Init(Box<init::Arguments>),
    /// Show what would be launched or terminated now, and why
    Plan,
    /// List current and past instances, with the reasons for their start and end
    History,
    /// Change the autoscaling limits and policy
    Policy(Policy),
    /// Stop launching instances; existing ones terminate when idle
    Pause {
        /// The reason, shown to other users
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Pause, and terminate each instance when its jobs have finished
    ToZero {
        /// Checkpoint and requeue running jobs instead of waiting for them
        #[arg(long)]
        now: bool,
        /// The reason, shown to other users
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Resume autoscaling
    Resume,
    /// Terminate an instance, and reschedule its jobs
    End {
        /// Its id, or the name of its node
        machine: String,
        /// The reason, shown to other users
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Check each provider's credentials, permissions, images and networks
    Doctor,
    /// Override the providers' prices
    #[command(subcommand)]
    Prices(Prices),
}

/// What to do with prices.
#[derive(Debug, clap::Subcommand)]
pub enum Prices {
    /// List the imported prices
    #[command(alias = "list")]
    Ls,
    /// Import a CSV file with the columns `instance_type` (or `name`) and `price` (or `ondemand…`), in dollars per hour
    Import {
        /// The file
        file: PathBuf,
    },
    /// Remove the imported prices
    Clear,
}

/// What may be rented.
#[derive(Debug, clap::Args)]
pub struct Policy {
    /// Maximum instances (0: none)
    #[arg(long, value_name = "NUMBER")]
    max_instances: Option<u32>,
    /// Maximum GPUs of all instances (0: no limit)
    #[arg(long, value_name = "NUMBER")]
    max_gpus: Option<u32>,
    /// Maximum hourly price of all instances (0: no limit)
    #[arg(long, value_name = "DOLLARS", value_parser = parse_dollars)]
    max_per_hour: Option<u64>,
    /// Daily budget, in UTC (0: no limit)
    #[arg(long, value_name = "DOLLARS", value_parser = parse_dollars)]
    max_per_day: Option<u64>,
    /// Monthly budget, in UTC (0: no limit)
    #[arg(long, value_name = "DOLLARS", value_parser = parse_dollars)]
    max_per_month: Option<u64>,
    /// Share of the daily budget that one user may spend (0: all)
    #[arg(long, value_name = "PERCENT")]
    user_percent: Option<u32>,
    /// Daily budget of a queue (0: no limit; repeatable)
    #[arg(long = "queue-per-day", value_name = "QUEUE=DOLLARS", value_parser = queue_limit)]
    queues: Vec<(String, u64)>,
    /// How long an experiment may wait for existing capacity before an instance is launched
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    wait: Option<DurationMs>,
    /// Use spot instances never, for experiments with checkpoints, or always
    #[arg(long, value_name = "never|resumable|always")]
    spot: Option<String>,
    /// Launch nothing in these hours (UTC), such as 20-6 (0-0: no quiet hours)
    #[arg(long, value_name = "FROM-TO", value_parser = hours)]
    quiet: Option<(u8, u8)>,
    /// Minimum number of instances
    #[arg(long, value_name = "NUMBER")]
    keep: Option<u32>,
    /// Stop jobs that are idle for this long on an instance, unless they have their own limit (0s: never)
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    idle_limit: Option<DurationMs>,
}

fn queue_limit(text: &str) -> Result<(String, u64), String> {
    let (queue, dollars) = text
        .split_once('=')
        .ok_or_else(|| "write QUEUE=DOLLARS, such as night=20".to_owned())?;
    let dollars = parse_dollars(dollars).map_err(|error| error.to_string())?;
    Ok((queue.to_owned(), dollars))
}

fn hours(text: &str) -> Result<(u8, u8), String> {
    let hour = |text: &str| text.parse::<u8>().ok().filter(|hour| *hour < 24); // said below
    let (from, to) = text.split_once('-').unwrap_or_default();
    let both = hour(from).zip(hour(to));
    both.ok_or_else(|| "write two hours of the day, UTC: 20-6".to_owned())
}

pub(super) async fn run(command: Option<&Command>, session: &Session) -> Result<ExitCode, Error> {
    let done = match command {
        None | Some(Command::Show) => {
            session
                .show("/scale", "rented machines", output::scale)
                .await
        }
        Some(Command::Plan) => {
            session
                .show("/scale/plan", "a plan", output::scale_plan)
                .await
        }
        Some(Command::History) => {
            let what = "rented machines";
            session
                .show("/scale/history", what, output::scale_history)
                .await
        }
        Some(Command::Policy(policy)) => change(session, "/scale/policy", &policy.request()).await,
        Some(Command::Pause { reason }) => {
            let reason = Some(reason.clone());
            change(session, "/scale/pause", &PauseScalingRequest { reason }).await
        }
        Some(Command::ToZero { now, reason }) => {
            let (now, reason) = (*now, reason.clone());
            change(
                session,
                "/scale/to-zero",
                &ScaleToZeroRequest { reason, now },
            )
            .await
        }
        Some(Command::Resume) => {
            change(session, "/scale/pause", &PauseScalingRequest::default()).await
        }
        Some(Command::End { machine, reason }) => {
            let path = format!("/scale/instances/{}/end", encode(machine));
            let reason = reason.clone();
            change(session, &path, &EndInstanceRequest { reason }).await
        }
        Some(Command::Init(arguments)) => return init::run(arguments, session).await,
        Some(Command::Doctor) => return doctor(session).await,
        Some(Command::Prices(Prices::Import { file })) => {
            let bad = |why: String| Error::Prices {
                path: file.clone(),
                why,
            };
            let text = formats::text::read(file).map_err(|error| bad(error.to_string()))?;
            let PriceList { prices, summary } = PriceList::parse(&text).map_err(bad)?;
            session.terminal.note(&output::amounts::plain(&summary));
            change(session, "/scale/prices", &PricesRequest { prices }).await
        }
        Some(Command::Prices(Prices::Ls)) => {
            session.show("/scale", "the prices", prices::list).await
        }
        Some(Command::Prices(Prices::Clear)) => {
            change(session, "/scale/prices", &PricesRequest::default()).await
        }
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Fails when something is missing.
async fn doctor(session: &Session) -> Result<ExitCode, Error> {
    let bytes = session.read("/scale/checks").await?;
    let checks: Vec<ProviderCheckView> = parse(&bytes, "checks")?;
    session.print(&bytes, "checks", |checks: &Vec<_>, look| {
        output::scale_checks(checks, look)
    })?;
    Ok(ExitCode::from(u8::from(checks.iter().any(|one| !one.ok))))
}

async fn change(session: &Session, path: &str, body: &impl serde::Serialize) -> Result<(), Error> {
    let bytes = session.change(|| Request::json(path, body)).await?;
    session.print(&bytes, "rented machines", |view: &ScaleView, look| {
        output::scale(view, look)
    })
}

impl Policy {
    fn request(&self) -> ScalePolicyView {
        ScalePolicyView {
            max_instances: self.max_instances,
            max_gpus: self.max_gpus,
            max_microdollars_per_hour: self.max_per_hour,
            max_microdollars_per_day: self.max_per_day,
            max_microdollars_per_month: self.max_per_month,
            user_percent: self.user_percent,
            queue_microdollars_per_day: self.queues.clone(),
            wait_target_ms: self.wait.map(|wait| wait.0),
            spot: self.spot.clone(),
            quiet_hours: self.quiet,
            keep_instances: self.keep,
            idle_limit_ms: self.idle_limit.map(|time| time.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_hours_are_two_hours() {
        assert_eq!(hours("20-6"), Ok((20, 6)));
        assert!(hours("20").is_err() && hours("24-1").is_err());
    }
}
