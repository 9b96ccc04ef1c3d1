//! A cluster's own history as a workload, a fleet and a trace.

use std::fmt::Write as _;

use api::{WorkloadJob, WorkloadMachine, WorkloadView};
use formats::table::text_cell;
use types::{DurationMs, MachineOffer, OfferedGpu, ResourceRequest, ScalePolicy, Timestamp};

use super::{CHECKPOINT_INTERVAL, Job, Kind, Kinds, Workload, trace};
use crate::error::{Error, invalid};
use crate::fleet::{Cloud, Fleet, Machines, catalog};
use crate::numbers::{MIB, seconds};
use crate::study::{changes, text};

pub(crate) fn workload(history: &WorkloadView) -> Result<Workload, Error> {
    if history.jobs.is_empty() {
        return Err(invalid(
            "no experiment ran in that period: choose a longer one, or simulate a scenario with `muster simulate`",
        ));
    }
    let mut kinds = Kinds::default();
    let jobs = history.jobs.iter().map(|job| Job {
        name: job.id.as_str().into(),
        arrival: Timestamp(job.submitted_at),
        duration: DurationMs(job.duration_ms),
        expected: DurationMs(job.expected_ms),
        recorded_wait: Some(DurationMs(job.wait_ms)),
        kind: kinds.share(kind(job)),
    });
    let mut recorded: Vec<_> = jobs.collect();
    recorded.sort_by_key(|job| job.arrival);
    let unstarted = text::count(history.unstarted_jobs, "experiment");
    let warning =
        format!("Left out {unstarted} that never started, so that the run time is unknown.");
    Ok(Workload {
        recorded,
        streams: Vec::new(),
        start: Timestamp(history.from),
        period: DurationMs(history.to.saturating_sub(history.from).max(1)),
        warnings: Vec::from_iter((history.unstarted_jobs > 0).then_some(warning)),
    })
}

fn kind(job: &WorkloadJob) -> Kind {
    Kind {
        needs: ResourceRequest {
            cpu_milli: job.cpu_milli,
            memory_bytes: job.memory_bytes,
            gpu_milli: job.gpu_milli,
            vram_bytes: job.vram_bytes,
            gpu_models: job.gpu_models.clone(),
            constraints: job.constraints.clone(),
            nodes: job.nodes,
            exclusive: job.exclusive,
            ..ResourceRequest::default()
        },
        user: job.user.clone(),
        queue: job.queue.clone(),
        priority: job.priority,
        checkpoint_interval: match job.checkpoints {
            true => CHECKPOINT_INTERVAL,
            false => DurationMs(0),
        },
    }
}

pub(crate) fn fleet(history: &WorkloadView) -> Result<Fleet, Error> {
    let machines = history.machines.iter().map(|machine| Machines {
        labels: machine.labels.clone(),
        ..Machines::new(1, offer(machine))
    });
    let view = &history.policy;
    let budgets = view.queue_microdollars_per_day.iter();
    let budgets = budgets.map(|(queue, limit)| Ok((queue.parse().map_err(invalid)?, *limit)));
    let policy = ScalePolicy {
        max_instances: view.max_instances.unwrap_or_default(),
        max_gpus: view.max_gpus.unwrap_or_default(),
        max_microdollars_per_hour: view.max_microdollars_per_hour.unwrap_or_default(),
        max_microdollars_per_day: view.max_microdollars_per_day.unwrap_or_default(),
        max_microdollars_per_month: view.max_microdollars_per_month.unwrap_or_default(),
        user_percent: view.user_percent.unwrap_or_default(),
        queue_microdollars_per_day: budgets.collect::<Result<_, Error>>()?,
        wait_target_ms: DurationMs(view.wait_target_ms.unwrap_or_default()),
        spot: changes::spot_use(view.spot.as_deref().unwrap_or("resumable"))?,
        quiet_hours: view.quiet_hours.unwrap_or_default(),
        keep_instances: view.keep_instances.unwrap_or_default(),
        ..ScalePolicy::default()
    };
    Ok(Fleet {
        machines: machines.collect(),
        cloud: Cloud {
            offers: history.offers.iter().map(offer).collect(),
            spot_lifetime: catalog::SPOT_LIFETIME,
            zones: Vec::new(),
        },
        policy,
        queues: history.queues.clone(),
        ..Fleet::default()
    })
}

fn offer(machine: &WorkloadMachine) -> MachineOffer {
    let gpus = machine.gpus.iter().map(|(model, vram_bytes)| OfferedGpu {
        model: model.clone(),
        vram_bytes: *vram_bytes,
    });
    MachineOffer {
        provider: machine.provider.clone(),
        name: machine.name.clone(),
        zone: machine.zone.clone(),
        spot: machine.spot,
        cpu_milli: machine.cpu_milli,
        memory_bytes: machine.memory_bytes,
        disk_bytes: 0,
        gpus: gpus.collect(),
        price_microdollars_per_hour: machine.microdollars_per_hour,
        boot_ms: DurationMs(machine.boot_ms),
        minimum_billed_ms: DurationMs(machine.minimum_billed_ms),
    }
}

/// The jobs of a history as a trace, without their constraints on labels.
#[must_use]
pub fn history_csv(history: &WorkloadView) -> String {
    let mut csv = [&trace::REQUIRED[..], &trace::OPTIONAL].concat().join(",") + "\n";
    let mut jobs: Vec<_> = history.jobs.iter().collect();
    jobs.sort_by_key(|job| job.submitted_at);
    for job in jobs {
        let is_share = job.gpu_milli < 1_000 && (job.gpu_milli > 0 || job.vram_bytes > 0);
        let (gpus, share) = match is_share {
            true => (1, job.gpu_milli.to_string()),
            false => (job.gpu_milli / 1_000, String::new()),
        };
        let time = |milliseconds| seconds(DurationMs(milliseconds)).to_string();
        let cells = [
            time(job.submitted_at),
            time(job.duration_ms),
            gpus.to_string(),
            share,
            job.vram_bytes.div_ceil(MIB).to_string(),
            job.cpu_milli.to_string(),
            job.memory_bytes.div_ceil(MIB).to_string(),
            job.nodes.to_string(),
            text_cell(&job.gpu_models.join("|")),
            text_cell(&job.id),
            text_cell(&job.user),
            text_cell(&job.queue),
            job.priority.to_string(),
            time(kind(job).checkpoint_interval.0),
            time(job.expected_ms),
            time(job.wait_ms),
        ];
        writeln!(csv, "{}", cells.join(",")).expect("a string takes any text");
    }
    csv
}
