//! Builds a study from a scenario file.

mod file;

use std::path::Path;
use std::sync::Arc;

use api::{WorkloadLimits, WorkloadQueue};
use types::{DurationMs, OfferedGpu, ResourceRequest};

use super::changes::{allow_renting, checked_growth, checked_seeds};
use super::{Alternative, Study, file_title};
use crate::error::{Error, invalid, read_file};
use crate::fleet::catalog::{self, Catalog};
use crate::fleet::{Fleet, Machines};
use crate::numbers::{DAY_MS, MIB, whole};
use crate::workload::generator::{START, Stream};
use crate::workload::{CPU_MILLI_PER_GPU, Kind, MEMORY_MIB_PER_GPU, Workload};
use file::{Amount, File, JobTable, MachineTable, PolicyTable, QueueTable};

const DEFAULT_PERIOD: DurationMs = DurationMs(91 * DAY_MS);

impl Study {
    /// Reads a scenario. `trace` replaces its workload.
    ///
    /// # Errors
    /// The scenario, or a file that it names, is invalid.
    pub fn of_scenario(path: &Path, trace: Option<&Path>) -> Result<Self, Error> {
        let file = toml::from_str(&read_file(path)?).map_err(invalid);
        let study = file.and_then(|file| build(&file, path, trace));
        study.map_err(|error| error.in_file(path))
    }
}

fn build(file: &File, path: &Path, trace: Option<&Path>) -> Result<Study, Error> {
    let directory = path.parent().unwrap_or(path);
    let mut catalog = catalog_of(file, directory)?;
    let machines = file.machines.iter().map(|table| machines(table, &catalog));
    let machines: Vec<_> = machines.collect::<Result<_, _>>()?;
    catalog.defined.clone_from(&machines);
    let mut base = Fleet {
        machines: machines
            .into_iter()
            .filter(|group| group.count > 0)
            .collect(),
        queues: file.queues.iter().map(queue).collect(),
        speeds: file.speeds.iter().map(speed).collect::<Result<_, _>>()?,
        ..Fleet::default()
    };
    base.cloud.offers = catalog::choose(&catalog.offers, &file.cloud.offers)?;
    base.cloud.spot_lifetime = file
        .cloud
        .spot_lifetime
        .map_or(catalog::SPOT_LIFETIME, |time| time.0);
    set_policy(&mut base, file.policy.as_ref(), &catalog);
    let title = file.name.clone().unwrap_or_else(|| file_title(path));
    let mut study = Study::new(title, workload(file, directory, trace)?, base);
    study.growth = checked_growth(file.workload.growth.map_or(1.0, |growth| growth.0))?;
    study.alternatives[0].growth = study.growth;
    let options = file.options.iter().map(|option| {
        let mut fleet = study.base.clone();
        for text in &option.add {
            fleet.machines.push(catalog.machines(text)?);
        }
        set_policy(&mut fleet, option.policy.as_ref(), &catalog);
        Ok(Alternative {
            name: option.name.clone(),
            fleet,
            growth: study.growth,
        })
    });
    if !file.options.is_empty() {
        study.alternatives = options.collect::<Result<_, Error>>()?;
    }
    let buy = file.search.iter().flat_map(|search| &search.buy);
    study.buy = buy
        .map(|name| catalog.machines(name))
        .collect::<Result<_, _>>()?;
    if study.buy.is_empty() {
        study.buy = catalog
            .defined
            .iter()
            .filter(|one| one.count == 0)
            .cloned()
            .collect();
    }
    study.searches = file.search.is_some();
    study.forbids_cloud = file
        .policy
        .as_ref()
        .is_some_and(|policy| policy.max_instances == Some(0));
    study.seeds = file.seeds.map(checked_seeds).transpose()?;
    study.target = file.wait_p95.map_or(study.target, |time| time.0);
    study.catalog = catalog;
    Ok(study)
}

fn catalog_of(file: &File, directory: &Path) -> Result<Catalog, Error> {
    let boot = file.cloud.boot.map_or(catalog::BOOT, |time| time.0);
    let offers = match &file.cloud.prices {
        None => catalog::built_in(boot),
        Some(name) => {
            let path = directory.join(name);
            let offers = catalog::read_offers(&read_file(&path)?, boot);
            offers.map_err(|error| Error::from(error).in_file(&path))?
        }
    };
    Ok(Catalog {
        offers,
        defined: Vec::new(),
        dollars_per_kwh: file
            .dollars_per_kwh
            .map_or(catalog::DOLLARS_PER_KWH, |price| price.0),
    })
}

fn workload(file: &File, directory: &Path, trace: Option<&Path>) -> Result<Workload, Error> {
    let table = &file.workload;
    let own = table.trace.as_ref().map(|name| directory.join(name));
    let mut workload = match trace.or(own.as_deref()) {
        Some(path) => Workload::read(path, &Vec::from_iter(table.columns.clone()))?,
        None if file.jobs.is_empty() => {
            return Err(invalid(
                "it has no workload: add [[jobs]], or a trace under [workload]",
            ));
        }
        None => Workload {
            start: START,
            period: DEFAULT_PERIOD,
            ..Workload::default()
        },
    };
    if let Some(period) = table.period {
        workload.period = period.0.max(DurationMs(1));
    }
    let checkpoint = table.checkpoint.map(|time| time.0);
    if let Some(interval) = checkpoint {
        workload.assume_checkpoints(interval);
    }
    if trace.is_none() {
        let tables = (1..).zip(&file.jobs);
        let streams =
            tables.map(|(number, table)| stream(number, table, checkpoint.unwrap_or_default()));
        workload.streams = streams.collect();
    }
    Ok(workload)
}

fn stream(number: u32, table: &JobTable, checkpoint: DurationMs) -> Stream {
    let gpu_milli = table.gpus.map_or(0, |gpus| gpus.0);
    let default = ResourceRequest::default();
    let needs = ResourceRequest {
        cpu_milli: table.cpus.map_or(
            default.cpu_milli.max(CPU_MILLI_PER_GPU * gpu_milli / 1_000),
            thousandths,
        ),
        memory_bytes: table.memory.map_or(
            default
                .memory_bytes
                .max(MEMORY_MIB_PER_GPU * gpu_milli / 1_000 * MIB),
            |size| size.0,
        ),
        gpu_milli,
        vram_bytes: table.vram.map_or(0, |size| size.0),
        gpu_models: table.gpu_models.clone(),
        nodes: table.nodes.map_or(1, std::num::NonZero::get),
        ..default
    };
    let kind = |user: String| Kind {
        needs: needs.clone(),
        user,
        queue: table.queue.clone(),
        priority: table.priority,
        checkpoint_interval: table.checkpoint.map_or(checkpoint, |time| time.0),
    };
    let users = table
        .users
        .iter()
        .cloned()
        .chain(table.users.is_empty().then(String::new));
    Stream {
        name: table
            .name
            .clone()
            .unwrap_or_else(|| format!("[[jobs]] {number}"))
            .into(),
        kinds: users.map(kind).map(Arc::new).collect(),
        submissions_per_week: table.per_week.0,
        jobs_per_submission: table.sweep.unwrap_or(1).max(1),
        working_hours: table.working_hours,
        mean_duration: table.duration.0,
        distribution: table.distribution,
    }
}

fn thousandths(amount: Amount) -> u64 {
    whole(amount.0 * 1e3)
}

fn microdollars(amount: Amount) -> u64 {
    whole(amount.0 * 1e6)
}

/// A known type with some values replaced, or a machine described in full.
fn machines(table: &MachineTable, catalog: &Catalog) -> Result<Machines, Error> {
    let mut group = match &table.kind {
        Some(kind) => catalog
            .one(kind)
            .ok_or_else(|| catalog::unknown_type(kind))?,
        None if table.cpus.is_some() && table.memory.is_some() => {
            Machines::new(1, catalog::empty_machine("machine"))
        }
        None => {
            return Err(invalid(
                "[[machines]] needs a type, such as \"8xH100\", or cpus and memory",
            ));
        }
    };
    group.count = catalog::checked_count(table.count.unwrap_or(1))?;
    group.purchase_microdollars = table
        .price
        .map_or(group.purchase_microdollars, microdollars);
    if let Some(years) = table.lifetime_years {
        if !(0.1..=50.0).contains(&years.0) {
            return Err(invalid(format!(
                "lifetime_years is from 0.1 to 50, not {}",
                years.0
            )));
        }
        group.lifetime = DurationMs(whole(years.0 * (365 * DAY_MS) as f64));
    }
    let shape = &mut group.shape;
    shape.name = table.name.clone().unwrap_or_else(|| shape.name.clone());
    shape.cpu_milli = table.cpus.map_or(shape.cpu_milli, thousandths);
    shape.memory_bytes = table.memory.map_or(shape.memory_bytes, |size| size.0);
    let known = shape.gpus.first();
    let gpu = OfferedGpu {
        model: table
            .gpu_model
            .clone()
            .or_else(|| known.map(|gpu| gpu.model.clone()))
            .unwrap_or_default(),
        vram_bytes: table
            .vram
            .map(|size| size.0)
            .or(known.map(|gpu| gpu.vram_bytes))
            .unwrap_or(0),
    };
    let gpus = table.gpus.map_or(shape.gpus.len(), usize::from);
    if gpus > 0 && gpu.vram_bytes == 0 {
        return Err(invalid(format!(
            "the GPUs of {} need vram, such as \"24G\"",
            shape.name
        )));
    }
    shape.gpus = vec![gpu; gpus];
    let power = table
        .watts
        .map(|watts| catalog::power_microdollars(watts.0, catalog.dollars_per_kwh));
    if power.is_some() || table.per_hour.is_some() {
        shape.price_microdollars_per_hour =
            power.unwrap_or(0) + table.per_hour.map_or(0, microdollars);
    }
    Ok(group)
}

fn queue(table: &QueueTable) -> WorkloadQueue {
    let limits = |gpus: u32| WorkloadLimits {
        gpu_milli: u64::from(gpus) * 1_000,
        ..WorkloadLimits::default()
    };
    WorkloadQueue {
        name: table.name.clone(),
        priority: table.priority,
        weight: table.weight.unwrap_or(1),
        limits: limits(table.max_gpus),
        user_limits: limits(table.max_gpus_per_user),
    }
}

fn speed((model, speed): (&String, &Amount)) -> Result<(String, u64), Error> {
    match (0.01..=100.0).contains(&speed.0) {
        true => Ok((model.clone(), thousandths(*speed))),
        false => Err(invalid(format!(
            "the speed of {model} is a factor from 0.01 to 100, not {}",
            speed.0
        ))),
    }
}

/// A policy turns autoscaling on, unless its `max_instances` is 0.
fn set_policy(fleet: &mut Fleet, table: Option<&PolicyTable>, catalog: &Catalog) {
    let Some(table) = table else {
        return;
    };
    allow_renting(fleet, catalog);
    let policy = &mut fleet.policy;
    policy.max_instances = table.max_instances.unwrap_or(policy.max_instances);
    policy.max_gpus = table.max_gpus.unwrap_or(policy.max_gpus);
    policy.keep_instances = table.keep.unwrap_or(policy.keep_instances);
    policy.wait_target_ms = table
        .wait_target
        .map_or(policy.wait_target_ms, |time| time.0);
    policy.spot = table.spot.map_or(policy.spot, |spot| spot.0);
    for (limit, amount) in [
        (&mut policy.max_microdollars_per_hour, table.max_per_hour),
        (&mut policy.max_microdollars_per_day, table.max_per_day),
        (&mut policy.max_microdollars_per_month, table.max_per_month),
    ] {
        *limit = amount.map_or(*limit, microdollars);
    }
}
