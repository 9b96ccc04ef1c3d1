//! `scaling`: what it costs to rent machines for jobs as they come.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use types::DurationMs;

/// Files and times.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Jobs: a file with the columns `arrival_s`, `duration_s`, `num_gpu` and, if known, `gpu_milli`, `vram_mib`, `cpu_milli`, `mem_mib`.
    #[arg(long, value_name = "FILE")]
    jobs: PathBuf,
    /// What can be rented: a file with the columns `instance_type`, `arch`, `vcpu`, `mem_mib`, `gpu_count`, `vram_mib_per_gpu`, `ondemand_usd_h_2026_07_20`.
    #[arg(long, value_name = "FILE")]
    offers: PathBuf,
    /// Families of machines that are looked at; an empty one: all.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "g4dn,g5,g6,g6e,c6i,m6i,r6i"
    )]
    families: Vec<String>,
    /// Traces of how many spot machines a zone gave; each file is a zone, and jobs go on from checkpoints.
    #[arg(long, value_name = "FILE", num_args = 1..)]
    spot: Vec<PathBuf>,
    /// Seconds from the request for a machine to its first job.
    #[arg(long, default_value_t = 180)]
    boot: u64,
    /// Seconds that jobs may wait, as the policy of muster is told.
    #[arg(long, default_value_t = 60)]
    wait_target: u64,
    /// How many seeds: the first starts all machines in the same time, the others in up to a quarter more or less.
    #[arg(long, default_value_t = 1)]
    seeds: u64,
}

/// Prints a line for each policy.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let read = |path: &Path| {
        formats::text::read(path).with_context(|| format!("reading {}", path.display()))
    };
    let named = arguments.families.iter().filter(|one| !one.is_empty());
    let families: Vec<_> = named.cloned().collect();
    let times = (
        DurationMs::from_secs(arguments.boot),
        DurationMs::from_secs(arguments.wait_target),
    );
    let offers = read(&arguments.offers)?;
    let mut scenario =
        simulations::Scenario::read(&read(&arguments.jobs)?, &offers, &families, times)
            .with_context(|| {
                format!(
                    "{} with {}",
                    arguments.jobs.display(),
                    arguments.offers.display()
                )
            })?;
    if !arguments.spot.is_empty() {
        let traces = arguments.spot.iter();
        let traces = traces.map(|path| Ok((path.display().to_string(), read(path)?)));
        let traces: Vec<_> = traces.collect::<anyhow::Result<_>>()?;
        scenario
            .add_spot(&offers, &traces)
            .context("reading --spot")?;
    }
    let mut out = std::io::stdout().lock();
    if scenario.too_large > 0 {
        writeln!(
            out,
            "left_out={} (no machine is large enough)",
            scenario.too_large
        )
        .context("writing a line")?;
    }
    for seed in 1..=arguments.seeds {
        let mut written = Ok(());
        simulations::bill_all(&scenario, seed, |bill| {
            let line = writeln!(
                out,
                "policy={} cost={:.0} lb_now={:.0} lb_work={:.0} ratio={:.3} wait_mean={:.0} wait_p95={:.0} lost={} moved={} wait_p50={:.0} wait_p99={:.0} seed={seed}",
                bill.policy,
                bill.cost,
                bill.least_now,
                bill.least_work,
                bill.cost / bill.least_now,
                bill.mean_wait(),
                bill.wait_at(95),
                bill.lost,
                bill.moved,
                bill.wait_at(50),
                bill.wait_at(99),
            );
            if written.is_ok() {
                written = line;
            }
        })?;
        written.context("writing a line")?;
    }
    Ok(ExitCode::SUCCESS)
}
