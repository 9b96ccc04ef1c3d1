//! Jobs and prices out of files.

use types::{DurationMs, MachineOffer, OfferedGpu, ResourceRequest, Timestamp};

use super::spot::Zone;
use crate::table::{Row, Table, TableError};

/// Processors and memory per GPU of a trace that does not tell them.
const USUAL_CPU_MILLI: u64 = 3_500;
const USUAL_MEMORY_MIB: u64 = 14 * 1_024;
const MIB: u64 = 1 << 20;
const MOST: u64 = 1 << 40;
/// Columns of a table of offers, and those that may be missing.
const COLUMNS: [&str; 7] = [
    "instance_type",
    "arch",
    "vcpu",
    "mem_mib",
    "gpu_count",
    "vram_mib_per_gpu",
    "ondemand_usd_h_2026_07_20",
];
const OTHERS: [&str; 2] = ["gpu_model", "spot_usd_h_2025_06"];

/// Something that is run once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    pub(crate) arrival: Timestamp,
    pub(crate) duration: DurationMs,
    pub(crate) needs: ResourceRequest,
}

impl Job {
    /// When it would end if it never waited.
    pub(crate) fn end(&self) -> Timestamp {
        self.arrival + self.duration
    }
}

/// Reads jobs, first come first. A whole GPU is asked for by number, a share by its memory.
pub(crate) fn read_jobs(text: &str) -> Result<Vec<Job>, TableError> {
    let wanted = ["arrival_s", "duration_s", "num_gpu"];
    let optional = ["gpu_milli", "vram_mib", "cpu_milli", "mem_mib"];
    let table = Table::read(text, &wanted, &optional)?;
    let mut jobs = table.rows(|row| {
        let gpus = row.number(2, 1_000)?;
        let or = |column: usize, usual: u64| match row.text(column) {
            "" => Ok(usual),
            _ => row.number(column, MOST),
        };
        let is_share = gpus == 1 && or(3, 1_000)? < 1_000;
        Ok(Job {
            arrival: Timestamp(row.number(0, MOST)? * 1_000),
            duration: DurationMs(row.number(1, MOST)? * 1_000),
            needs: ResourceRequest {
                cpu_milli: or(5, USUAL_CPU_MILLI * gpus)?,
                memory_bytes: or(6, USUAL_MEMORY_MIB * gpus)? * MIB,
                gpu_milli: if is_share { 0 } else { gpus * 1_000 },
                vram_bytes: if is_share { or(4, 0)? * MIB } else { 0 },
                ..ResourceRequest::default()
            },
        })
    })?;
    jobs.sort_by_key(|job| job.arrival);
    Ok(jobs)
}

/// Reads the same machines at their spot prices, as far as there are any, in each of these zones.
pub(crate) fn read_spot_offers(
    text: &str,
    offers: &[MachineOffer],
    zones: &[Zone],
) -> Result<Vec<MachineOffer>, TableError> {
    let table = Table::read(text, &COLUMNS, &OTHERS)?;
    let boot = offers.first().map_or(DurationMs(0), |offer| offer.boot_ms);
    let listed = table.rows(|row| offer(&row, boot, 8))?;
    let listed: Vec<_> = listed.into_iter().flatten().collect();
    let known = |offer: &&MachineOffer| offers.iter().any(|one| one.name == offer.name);
    let in_zone = |zone: &Zone| {
        let offers = listed.iter().filter(known).cloned();
        let in_zone = offers.map(|offer| MachineOffer {
            zone: zone.name.clone(),
            spot: true,
            ..offer
        });
        in_zone.collect::<Vec<_>>()
    };
    Ok(zones.iter().flat_map(in_zone).collect())
}

/// Reads what can be rented: of the families that are named, or of all that are not bare metal, for 64-bit x86.
pub(crate) fn read_offers(
    text: &str,
    families: &[String],
    boot: DurationMs,
) -> Result<Vec<MachineOffer>, TableError> {
    let table = Table::read(text, &COLUMNS, &OTHERS)?;
    let offers = table.rows(|row| offer(&row, boot, 6))?;
    let is_wanted = |offer: &MachineOffer| {
        let family = offer.name.split('.').next().unwrap_or_default();
        let named = families.is_empty() || families.iter().any(|one| one == family);
        named && !offer.name.contains("metal")
    };
    let mut offers: Vec<_> = offers.into_iter().flatten().collect();
    offers.retain(is_wanted);
    Ok(offers)
}

fn offer(
    row: &Row<'_>,
    boot: DurationMs,
    price: usize,
) -> Result<Option<MachineOffer>, TableError> {
    if row.text(price).is_empty() {
        return Ok(None);
    }
    let price = row.microdollars(price)?;
    if row.text(1) != "amd64" {
        return Ok(None);
    }
    let gpu = OfferedGpu {
        model: row.text(7).to_owned(),
        vram_bytes: row.number(5, MOST)? * MIB,
    };
    let count = usize::try_from(row.number(4, 64)?).unwrap_or(0);
    Ok(Some(MachineOffer {
        provider: "ec2".to_owned(),
        name: row.text(0).to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: row.number(2, MOST)? * 1_000,
        memory_bytes: row.number(3, MOST)? * MIB,
        disk_bytes: 0,
        gpus: vec![gpu; count],
        price_microdollars_per_hour: price,
        boot_ms: boot,
        minimum_billed_ms: DurationMs::from_secs(60),
    }))
}
