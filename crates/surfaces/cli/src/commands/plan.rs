//! `muster simulate` and `muster what-if`. Both simulate in this process, not on a node.

use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use api::{PlanRequest, PlanView, WorkloadView};
use capacity::{Study, text};
use types::{DurationMs, parse_duration};

use super::Session;
use crate::client::{encode, parse};
use crate::error::Error;
use crate::output;
use crate::terminal::{Terminal, now_ms};

/// The most memory that a node's simulation may take.
const WORKER_MEMORY_BYTES: u64 = 4 << 30;

/// What to simulate.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  muster simulate scenario.toml --report plan.html
  muster simulate --trace jobs.csv --add 8xg5.xlarge --json
  muster simulate --trace sacct.txt --search --wait-p95 10m")]
pub struct Simulate {
    /// A scenario file (TOML)
    #[arg(required_unless_present = "trace")]
    scenario: Option<PathBuf>,
    /// The jobs, as a CSV or SWF trace or the output of Slurm's sacct; replaces the scenario's workload
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Which columns of the trace hold which fields, such as `arrival_s=created,num_gpu=cards`
    #[arg(long, value_name = "FIELD=COLUMN", value_delimiter = ',', value_parser = super::options::pair, conflicts_with = "scenario")]
    columns: Vec<(String, String)>,
    #[command(flatten)]
    changes: Changes,
}

/// What to replay.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  muster what-if --since 30d --add 2x8xH100 --max-per-day 50 --growth 2
  muster what-if --search --wait-p95 10m --report plan.html")]
pub struct WhatIf {
    /// How much history to replay
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = parse_duration)]
    since: DurationMs,
    /// Write the history as a CSV trace for `muster simulate`, and simulate nothing
    #[arg(long, value_name = "FILE")]
    export: Option<PathBuf>,
    #[command(flatten)]
    changes: Changes,
}

#[derive(Debug, clap::Args)]
struct Changes {
    /// Add machines that are always on: 2x8xH100 buys servers, 8xg5.xlarge rents; append @DOLLARS to set the price (repeatable)
    #[arg(long, value_name = "MACHINES", help_heading = "Changes")]
    add: Vec<String>,
    /// Leave out the machines with this name (repeatable)
    #[arg(long, value_name = "NAME", help_heading = "Changes")]
    remove: Vec<String>,
    /// Multiply the number of jobs
    #[arg(long, value_name = "FACTOR", help_heading = "Changes")]
    growth: Option<f64>,
    /// Instance types or families that may be rented, such as g5,p4d.24xlarge
    #[arg(
        long,
        value_name = "TYPES",
        value_delimiter = ',',
        help_heading = "Autoscaling"
    )]
    offers: Vec<String>,
    /// Maximum instances (0: none)
    #[arg(long, value_name = "NUMBER", help_heading = "Autoscaling")]
    max_instances: Option<u32>,
    /// Daily budget (0: no limit)
    #[arg(long, value_name = "DOLLARS", help_heading = "Autoscaling")]
    max_per_day: Option<String>,
    /// Monthly budget (0: no limit)
    #[arg(long, value_name = "DOLLARS", help_heading = "Autoscaling")]
    max_per_month: Option<String>,
    /// The wait target, as in `muster scale policy --wait`
    #[arg(
        long,
        alias = "wait",
        value_name = "TIME",
        help_heading = "Autoscaling"
    )]
    wait_target: Option<String>,
    /// Use spot instances never, for jobs with checkpoints, or always
    #[arg(
        long,
        value_name = "never|resumable|always",
        help_heading = "Autoscaling"
    )]
    spot: Option<String>,
    /// Find the cheapest mix of owned, on-demand and spot machines that meets --wait-p95
    #[arg(long, help_heading = "Search")]
    search: bool,
    /// A machine type that the search may buy, such as 8xH100@250000 (repeatable)
    #[arg(long, value_name = "TYPE", help_heading = "Search")]
    buy: Vec<String>,
    /// The wait within which 95% of the jobs must start [default: 15m]
    #[arg(long, value_name = "TIME", help_heading = "Search")]
    wait_p95: Option<String>,
    /// Runs per option [default: 3, or 1 if nothing is random]
    #[arg(long, value_name = "NUMBER", help_heading = "Output")]
    seeds: Option<u32>,
    /// Also write a self-contained HTML report with plots
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    report: Option<PathBuf>,
    /// Print every option as CSV
    #[arg(long, help_heading = "Output")]
    csv: bool,
}

impl Changes {
    fn request(&self) -> PlanRequest {
        PlanRequest {
            since: None,
            add: self.add.clone(),
            remove: self.remove.clone(),
            growth: self.growth,
            offers: self.offers.clone(),
            max_instances: self.max_instances,
            max_per_day: self.max_per_day.clone(),
            max_per_month: self.max_per_month.clone(),
            wait_target: self.wait_target.clone(),
            spot: self.spot.clone(),
            search: self.search,
            buy: self.buy.clone(),
            wait_p95: self.wait_p95.clone(),
            seeds: self.seeds,
        }
    }
}

pub(super) fn simulate(arguments: &Simulate, terminal: &Terminal) -> Result<(), Error> {
    let trace = arguments.trace.as_deref();
    let study = match &arguments.scenario {
        Some(path)
            if trace.is_none()
                && path.extension().is_some_and(|ending| {
                    ending.eq_ignore_ascii_case("csv") || ending == "swf"
                }) =>
        {
            Study::of_trace(path)
        }
        Some(path) => Study::of_scenario(path, trace),
        None => Study::of_trace_with(
            trace.expect("clap requires a scenario or a trace"),
            &arguments.columns,
        ),
    };
    answer(study, &arguments.changes, terminal)
}

pub(super) async fn what_if(arguments: &WhatIf, session: &Session) -> Result<(), Error> {
    let path = format!(
        "/workload?from={}",
        now_ms().saturating_sub(arguments.since.0)
    );
    let page = async |path: &str| parse::<WorkloadView>(&session.read(path).await?, "a workload");
    let mut history = page(&path).await?;
    while let Some(cursor) = history.cursor.take() {
        history.append(page(&format!("{path}&cursor={}", encode(&cursor))).await?);
    }
    let Some(file) = &arguments.export else {
        return answer(
            Study::of_history(&history),
            &arguments.changes,
            &session.terminal,
        );
    };
    write(file, &capacity::history_csv(&history))?;
    session.terminal.note(&format!(
        "wrote {} jobs to {}",
        history.jobs.len(),
        file.display()
    ));
    Ok(())
}

fn answer(
    study: Result<Study, capacity::Error>,
    changes: &Changes,
    terminal: &Terminal,
) -> Result<(), Error> {
    let mut study = study.map_err(Error::Simulation)?;
    study
        .change(&changes.request())
        .map_err(Error::Simulation)?;
    let progress = terminal.progress("simulating").counting_runs();
    let view = study
        .run(cores(), &|_, total| {
            progress.expect(total);
            progress.add(1);
        })
        .map_err(Error::Simulation)?;
    drop(progress);
    if terminal.json {
        terminal.print(&serde_json::json!(view).to_string())?;
    } else if changes.csv {
        terminal.print(&text::csv(&view))?;
    } else {
        terminal.print(&output::plan(&view, &terminal.look()))?;
    }
    view.warnings
        .iter()
        .for_each(|warning| terminal.warn(warning));
    if let Some(file) = &changes.report {
        write(file, &text::html(&view).map_err(Error::Simulation)?)?;
        terminal.note(&format!("wrote {}", file.display()));
    }
    Ok(())
}

fn cores() -> NonZero<usize> {
    std::thread::available_parallelism().unwrap_or(NonZero::<usize>::MIN)
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    std::fs::write(path, text).map_err(|source| Error::WriteFile {
        path: path.to_owned(),
        source,
    })
}

/// The child process of `POST /what-if`. It reads a history and a request, and writes the result or the reason why there is none.
///
/// # Errors
/// Its limits cannot be set, or a pipe breaks.
pub fn plan_worker() -> std::io::Result<ExitCode> {
    use rustix::process::{
        Resource, Signal, getrlimit, set_parent_process_death_signal, setpriority_process,
        setrlimit,
    };
    setpriority_process(None, 19)?;
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let mut limit = getrlimit(Resource::Data);
    limit.current = Some(limit.current.unwrap_or(u64::MAX).min(WORKER_MEMORY_BYTES));
    setrlimit(Resource::Data, limit)?;
    let (history, request): (WorkloadView, PlanRequest) =
        serde_json::from_reader(std::io::stdin().lock())?;
    let run = || -> Result<PlanView, capacity::Error> {
        let mut study = Study::of_history(&history)?;
        study.change(&request)?;
        // Half of the cores stay with the node and its jobs.
        let threads = NonZero::new((cores().get() / 2).min(4));
        study.run(threads.unwrap_or(NonZero::<usize>::MIN), &|_, _| {})
    };
    serde_json::to_writer(
        std::io::stdout().lock(),
        &run().map_err(|error| error.to_string()),
    )?;
    Ok(ExitCode::SUCCESS)
}
