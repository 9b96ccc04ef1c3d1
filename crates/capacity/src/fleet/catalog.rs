//! Machines by name: EC2 instance types from a price table, and servers to buy by their GPUs.

use types::{DurationMs, MachineOffer, OfferedGpu};

use super::Machines;
use crate::error::{Error, invalid};
use crate::numbers::{DAY_MS, GIB, MIB, whole};
use crate::table::{Row, Table, TableError};

/// The default time from a launch to the first job.
pub const BOOT: DurationMs = DurationMs::from_secs(180);
pub(crate) const LIFETIME: DurationMs = DurationMs(4 * 365 * DAY_MS);
pub(crate) const SPOT_LIFETIME: DurationMs = DurationMs(DAY_MS / 2);
pub(crate) const DOLLARS_PER_KWH: f64 = 0.20;
pub(crate) const MAX_MACHINES: u32 = 100_000;
/// The families that the autoscaler may rent unless a scenario names others.
pub(crate) const FAMILIES: [&str; 9] =
    ["g4dn", "g5", "g6", "g6e", "p4d", "p5", "c6i", "m6i", "r6i"];
const MAX_GPUS: u64 = 64;
const MOST: u64 = 1 << 40;

/// Rough planning figures per GPU, each with its share of a server: model, GiB of GPU memory, cores, GiB of main memory, dollars
/// and mean watts. A scenario or `@PRICE` replaces them with a quote.
const SERVERS: [(&str, u64, u64, u64, u64, u64); 13] = [
    ("B200", 180, 14, 256, 60_000, 1_200),
    ("H200", 141, 14, 256, 42_000, 850),
    ("H100", 80, 14, 256, 36_000, 850),
    ("A100", 80, 16, 128, 20_000, 550),
    ("L40S", 48, 16, 96, 11_000, 400),
    ("A6000", 48, 16, 96, 7_000, 350),
    ("V100", 32, 10, 64, 4_000, 350),
    ("A10G", 24, 8, 64, 4_500, 220),
    ("L4", 24, 8, 64, 4_000, 150),
    ("T4", 16, 8, 32, 2_500, 150),
    ("RTX5090", 32, 12, 64, 4_500, 500),
    ("RTX4090", 24, 12, 64, 3_500, 400),
    ("RTX3090", 24, 12, 64, 2_200, 350),
];

/// The x86 instance types of a price table: on-demand offers, and spot offers where it has a spot price.
///
/// # Errors
/// A column is missing, or a cell is not a number.
pub fn read_offers(text: &str, boot: DurationMs) -> Result<Vec<MachineOffer>, TableError> {
    let required = [
        "instance_type",
        "vcpu",
        "mem_mib",
        "gpu_count",
        "vram_mib_per_gpu",
        "ondemand_usd_h*",
    ];
    let table = Table::read(text, &required, &["spot_usd_h*", "gpu_model", "arch"])?;
    let mut offers = Vec::new();
    for (spot, column) in [(false, 5), (true, 6)] {
        let listed = table.rows(|row| offer(&row, boot, spot, column))?;
        offers.extend(listed.into_iter().flatten());
    }
    Ok(offers)
}

fn offer(
    row: &Row<'_>,
    boot: DurationMs,
    spot: bool,
    column: usize,
) -> Result<Option<MachineOffer>, TableError> {
    if row.text(column).is_empty() {
        return Ok(None);
    }
    let price = row.microdollars(column)?;
    if !["", "amd64", "x86_64"].contains(&row.text(8)) {
        return Ok(None);
    }
    let gpu = OfferedGpu {
        model: row.text(7).to_owned(),
        vram_bytes: row.number(4, MOST)? * MIB,
    };
    let count = usize::try_from(row.number(3, MAX_GPUS)?).unwrap_or(0);
    Ok(Some(MachineOffer {
        provider: "ec2".to_owned(),
        spot,
        cpu_milli: row.number(1, MOST)? * 1_000,
        memory_bytes: row.number(2, MOST)? * MIB,
        gpus: vec![gpu; count],
        price_microdollars_per_hour: price,
        boot_ms: boot,
        minimum_billed_ms: DurationMs::from_secs(60),
        ..empty_machine(row.text(0))
    }))
}

/// A machine without resources or a price.
#[must_use]
pub fn empty_machine(name: &str) -> MachineOffer {
    MachineOffer {
        provider: String::new(),
        name: name.to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: 0,
        memory_bytes: 0,
        disk_bytes: 0,
        gpus: Vec::new(),
        price_microdollars_per_hour: 0,
        boot_ms: DurationMs(0),
        minimum_billed_ms: DurationMs(0),
    }
}

pub(crate) fn built_in(boot: DurationMs) -> Vec<MachineOffer> {
    read_offers(formats::EC2_PRICES, boot).expect("a test reads the built-in table")
}

/// Whether `name` is the offer's type, or its family. Bare-metal types must be named.
#[must_use]
pub fn is_named(offer: &MachineOffer, name: &str) -> bool {
    let family = offer.name.split('.').next().unwrap_or_default();
    offer.name.eq_ignore_ascii_case(name)
        || family.eq_ignore_ascii_case(name) && !offer.name.contains("metal")
}

/// The offers of these types or families.
pub(crate) fn choose(
    all: &[MachineOffer],
    names: &[impl AsRef<str>],
) -> Result<Vec<MachineOffer>, Error> {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    let is_known = |name: &str| all.iter().any(|offer| is_named(offer, name));
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        return Err(invalid(format!(
            "{name:?} is no instance type or family of the price table, such as g5.xlarge or g5"
        )));
    }
    let is_chosen = |offer: &&MachineOffer| names.iter().any(|name| is_named(offer, name));
    Ok(all.iter().filter(is_chosen).cloned().collect())
}

/// Splits `8xREST` into 8 and `REST`.
fn split_count(text: &str) -> Option<(u64, &str)> {
    let (count, rest) = text.split_once(['x', 'X', '×', '*'])?;
    Some((count.trim().parse().ok()?, rest.trim())) // Without a number, the x belongs to a name.
}

pub(crate) fn power_microdollars(watts: f64, dollars_per_kwh: f64) -> u64 {
    whole(watts * dollars_per_kwh * 1e3)
}

/// A server such as `8xH100` at the planning figures of its GPUs; `None` if they are not known.
pub(crate) fn server(text: &str, dollars_per_kwh: f64) -> Option<Machines> {
    let (gpus, model) = split_count(text).unwrap_or((1, text));
    let model = model.replace([' ', '-'], "");
    let mut servers = SERVERS.into_iter();
    let (model, vram, cores, memory, price, watts) =
        servers.find(|server| server.0.eq_ignore_ascii_case(&model))?;
    let gpu = OfferedGpu {
        // As NVML spells it, so that a job's `--gpu-model 4090` accepts it.
        model: model.replace("RTX", "RTX "),
        vram_bytes: vram * GIB,
    };
    let count = (1..=MAX_GPUS).position(|count| count == gpus)? + 1;
    let shape = MachineOffer {
        cpu_milli: gpus * cores * 1_000,
        memory_bytes: gpus * memory * GIB,
        gpus: vec![gpu; count],
        price_microdollars_per_hour: power_microdollars((gpus * watts) as f64, dollars_per_kwh),
        ..empty_machine(&format!("{gpus}x{model}"))
    };
    Some(Machines {
        purchase_microdollars: gpus * price * 1_000_000,
        ..Machines::new(1, shape)
    })
}

/// The machine types that a study knows.
#[derive(Clone, Debug)]
pub(crate) struct Catalog {
    /// Every instance type, whether or not the autoscaler may rent it.
    pub(crate) offers: Vec<MachineOffer>,
    /// Machine types that a scenario defines.
    pub(crate) defined: Vec<Machines>,
    pub(crate) dollars_per_kwh: f64,
}

impl Default for Catalog {
    fn default() -> Self {
        Self {
            offers: built_in(BOOT),
            defined: Vec::new(),
            dollars_per_kwh: DOLLARS_PER_KWH,
        }
    }
}

impl Catalog {
    /// One machine of a defined type, an instance type or a server.
    pub(crate) fn one(&self, name: &str) -> Option<Machines> {
        let mut defined = self.defined.iter();
        let defined = defined.find(|one| one.shape.name.eq_ignore_ascii_case(name));
        let mut offers = self.offers.iter();
        let offer = offers.find(|offer| !offer.spot && offer.name.eq_ignore_ascii_case(name));
        let rented = offer.map(|offer| Machines::new(1, offer.clone()));
        (defined.cloned().or(rented)).or_else(|| server(name, self.dollars_per_kwh))
    }

    /// Parses `[COUNTx]TYPE[@DOLLARS]`. The price is that of a purchase, or per hour for an instance type.
    pub(crate) fn machines(&self, text: &str) -> Result<Machines, Error> {
        let (name, price) = match text.rsplit_once('@') {
            Some((name, price)) => (name, Some(types::parse_dollars(price).map_err(invalid)?)),
            None => (text, None),
        };
        let name = name.replace(['\'', '"'], "");
        let counted = || {
            let (count, rest) = split_count(&name)?;
            Some((count, self.one(rest)?))
        };
        let found = self.one(name.trim()).map(|one| (1, one)).or_else(counted);
        let (count, mut machines) = found.ok_or_else(|| unknown_type(text))?;
        if count == 0 {
            return Err(unknown_type(text));
        }
        machines.count = checked_count(count)?;
        match price {
            Some(price) if machines.shape.provider.is_empty() => {
                machines.purchase_microdollars = price;
            }
            Some(price) => machines.shape.price_microdollars_per_hour = price,
            None => {}
        }
        Ok(machines)
    }
}

pub(crate) fn checked_count(count: u64) -> Result<u32, Error> {
    let fits = u32::try_from(count).ok(); // Reported below.
    fits.filter(|count| *count <= MAX_MACHINES)
        .ok_or_else(|| invalid(format!("{count} machines are more than {MAX_MACHINES}")))
}

pub(crate) fn unknown_type(text: &str) -> Error {
    let models = SERVERS.map(|server| server.0).join(", ");
    invalid(format!(
        "unknown machine {text:?}: write an instance type such as 8xg5.xlarge, or servers such as 2x8xH100 with one of {models}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_named_by_count_type_and_price() {
        let parse = |text| {
            let one = Catalog::default().machines(text).unwrap();
            let hourly = one.shape.price_microdollars_per_hour;
            let purchase = one.purchase_microdollars / 1_000_000;
            (one.count, one.shape.gpus.len(), purchase, hourly)
        };
        assert_eq!(parse("8xg5.xlarge"), (8, 1, 0, 1_006_000));
        assert_eq!(parse("g5.12xlarge@2.50"), (1, 4, 0, 2_500_000));
        assert_eq!(parse("8xH100"), (1, 8, 288_000, 1_360_000));
        assert_eq!(parse("2x'8xh100'@250000"), (2, 8, 250_000, 1_360_000));
        assert_eq!(parse("3 x 2xRTX 4090"), (3, 2, 7_000, 160_000));
        for bad in [
            "",
            "8x",
            "0xH100",
            "8xg5",
            "2x8xZ9",
            "999999x8xH100",
            "H100@x",
        ] {
            assert!(Catalog::default().machines(bad).is_err(), "{bad}");
        }
    }
}
