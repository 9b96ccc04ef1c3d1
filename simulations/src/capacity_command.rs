//! `capacity`: the speed and memory of the capacity simulator, on one core.

use std::io::Write as _;
use std::num::NonZero;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use api::PlanRequest;
use capacity::Study;

/// What to simulate.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// A scenario, or with `--trace` a trace.
    file: PathBuf,
    /// The file is a trace.
    #[arg(long)]
    trace: bool,
    /// Changes, as the JSON body of `POST /what-if`.
    #[arg(long, default_value = r#"{"seeds": 1}"#)]
    request: String,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let begun = Instant::now();
    let mut study = match arguments.trace {
        true => Study::of_trace(&arguments.file)?,
        false => Study::of_scenario(&arguments.file, None)?,
    };
    study.change(&serde_json::from_str::<PlanRequest>(&arguments.request)?)?;
    let view = study.run(NonZero::<usize>::MIN, &|_, _| {})?;
    let seconds = begun.elapsed().as_secs_f64();
    let best = view.recommended;
    writeln!(
        std::io::stdout(),
        "jobs={} seconds={seconds:.2} jobs_per_second={:.0} times_real_time={:.0} peak_mib={} wait_mean={:.1} utilization={:.3} cost={:.0}",
        best.jobs,
        best.jobs as f64 / seconds,
        view.period_seconds / seconds,
        simulations::most_resident_bytes() >> 20,
        best.wait_mean_seconds,
        best.utilization,
        best.cost_dollars,
    )?;
    Ok(ExitCode::SUCCESS)
}
