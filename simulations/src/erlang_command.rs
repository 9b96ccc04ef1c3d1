//! `erlang`: checks the capacity simulator against the closed form for M/M/k queues.

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use capacity::{Fleet, Job, Kind, Machines, Random, catalog, simulate};
use types::{DurationMs, MachineOffer, OfferedGpu, ResourceRequest, Timestamp};

/// GPUs and utilization. Closer to saturation, the sampling error of a million jobs alone exceeds the tolerance.
const CASES: [(u32, f64); 4] = [(8, 0.7), (8, 0.9), (20, 0.8), (20, 0.9)];
const JOBS: usize = 1_000_000;
const MEAN_SECONDS: f64 = 3_600.0;
const TOLERANCE: f64 = 0.03;

pub(crate) fn run() -> anyhow::Result<ExitCode> {
    let results = std::thread::scope(|scope| {
        let workers =
            CASES.map(|(gpus, utilization)| scope.spawn(move || mean_wait(gpus, utilization)));
        workers.map(|worker| {
            worker
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    });
    let mut code = ExitCode::SUCCESS;
    for ((gpus, utilization), simulated) in CASES.into_iter().zip(results) {
        let (simulated, exact) = (simulated?, erlang_c(gpus, utilization));
        let error = simulated / exact - 1.0;
        writeln!(
            std::io::stdout(),
            "gpus={gpus} utilization={utilization} wait_mean={simulated:.1} erlang_c={exact:.1} error={:+.1}%",
            error * 100.0
        )?;
        if error.abs() > TOLERANCE {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

/// The exact mean wait in seconds.
fn erlang_c(servers: u32, utilization: f64) -> f64 {
    let load = f64::from(servers) * utilization;
    let blocking = (1..=servers).fold(1.0, |fewer, k| load * fewer / (f64::from(k) + load * fewer));
    let waiting = blocking / (1.0 - utilization * (1.0 - blocking));
    MEAN_SECONDS * waiting / (f64::from(servers) - load)
}

fn mean_wait(gpus: u32, utilization: f64) -> Result<f64, capacity::Error> {
    let kind = Arc::new(Kind {
        needs: ResourceRequest {
            gpu_milli: 1_000,
            ..ResourceRequest::default()
        },
        ..Kind::default()
    });
    let mut random = Random::new(1);
    let mut draw = |mean: f64| {
        let time = Duration::from_secs_f64(random.exponential(mean));
        DurationMs(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    };
    let mut arrival = Timestamp(0);
    let jobs = std::iter::repeat_with(|| {
        arrival = arrival + draw(MEAN_SECONDS / (f64::from(gpus) * utilization));
        Job {
            name: "job".into(),
            arrival,
            duration: draw(MEAN_SECONDS),
            expected: DurationMs(0),
            recorded_wait: None,
            kind: Arc::clone(&kind),
        }
    });
    let jobs: Vec<_> = jobs.take(JOBS).collect();
    let gpu = OfferedGpu {
        model: String::new(),
        vram_bytes: 24 << 30,
    };
    let shape = MachineOffer {
        cpu_milli: 64_000,
        memory_bytes: 64 << 30,
        gpus: vec![gpu; gpus as usize],
        ..catalog::empty_machine("server")
    };
    let fleet = Fleet {
        machines: vec![Machines::new(1, shape)],
        ..Fleet::default()
    };
    let run = simulate(&jobs, &fleet, (Timestamp(0), DurationMs(0)), 1)?;
    let waits = run.fates.iter().filter_map(|fate| fate.wait);
    Ok(waits.map(|wait| wait.0 as f64).sum::<f64>() / 1e3 / JOBS as f64)
}
