//! The tables of a scenario file. Values are checked while it is parsed, so that an error shows its line.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use types::{DurationMs, SpotUse};

use crate::workload::generator::Distribution;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    pub(super) name: Option<String>,
    pub(super) seeds: Option<u32>,
    pub(super) wait_p95: Option<Time>,
    pub(super) dollars_per_kwh: Option<Amount>,
    #[serde(default)]
    pub(super) workload: WorkloadTable,
    #[serde(default)]
    pub(super) jobs: Vec<JobTable>,
    #[serde(default)]
    pub(super) machines: Vec<MachineTable>,
    #[serde(default)]
    pub(super) cloud: CloudTable,
    pub(super) policy: Option<PolicyTable>,
    #[serde(default)]
    pub(super) queues: Vec<QueueTable>,
    #[serde(default)]
    pub(super) speeds: BTreeMap<String, Amount>,
    #[serde(default)]
    pub(super) options: Vec<OptionTable>,
    pub(super) search: Option<SearchTable>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WorkloadTable {
    pub(super) trace: Option<PathBuf>,
    #[serde(default)]
    pub(super) columns: BTreeMap<String, String>,
    pub(super) period: Option<Time>,
    pub(super) growth: Option<Amount>,
    pub(super) checkpoint: Option<Time>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JobTable {
    pub(super) name: Option<String>,
    pub(super) per_week: Amount,
    pub(super) sweep: Option<u32>,
    #[serde(default)]
    pub(super) working_hours: bool,
    pub(super) duration: Time,
    #[serde(default)]
    pub(super) distribution: Distribution,
    pub(super) gpus: Option<Gpus>,
    pub(super) vram: Option<Size>,
    #[serde(default)]
    pub(super) gpu_models: Vec<String>,
    pub(super) cpus: Option<Amount>,
    pub(super) memory: Option<Size>,
    pub(super) nodes: Option<std::num::NonZero<u32>>,
    pub(super) checkpoint: Option<Time>,
    #[serde(default)]
    pub(super) users: Vec<String>,
    #[serde(default)]
    pub(super) queue: String,
    #[serde(default)]
    pub(super) priority: i32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MachineTable {
    pub(super) name: Option<String>,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
    pub(super) count: Option<u64>,
    pub(super) gpus: Option<u8>,
    pub(super) gpu_model: Option<String>,
    pub(super) vram: Option<Size>,
    pub(super) cpus: Option<Amount>,
    pub(super) memory: Option<Size>,
    pub(super) price: Option<Amount>,
    pub(super) lifetime_years: Option<Amount>,
    pub(super) watts: Option<Amount>,
    pub(super) per_hour: Option<Amount>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CloudTable {
    pub(super) prices: Option<PathBuf>,
    #[serde(default)]
    pub(super) offers: Vec<String>,
    pub(super) boot: Option<Time>,
    pub(super) spot_lifetime: Option<Time>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PolicyTable {
    pub(super) max_instances: Option<u32>,
    pub(super) max_gpus: Option<u32>,
    pub(super) max_per_hour: Option<Amount>,
    pub(super) max_per_day: Option<Amount>,
    pub(super) max_per_month: Option<Amount>,
    #[serde(alias = "wait")]
    pub(super) wait_target: Option<Time>,
    pub(super) spot: Option<Spot>,
    pub(super) keep: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct QueueTable {
    pub(super) name: String,
    #[serde(default)]
    pub(super) priority: i32,
    pub(super) weight: Option<u32>,
    #[serde(default)]
    pub(super) max_gpus: u32,
    #[serde(default)]
    pub(super) max_gpus_per_user: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OptionTable {
    pub(super) name: String,
    #[serde(default)]
    pub(super) add: Vec<String>,
    pub(super) policy: Option<PolicyTable>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchTable {
    #[serde(default)]
    pub(super) buy: Vec<String>,
}

/// A value that the command line would take as text, and a file may also write as a number.
fn parsed<'de, D: Deserializer<'de>, T, E: std::fmt::Display>(
    deserializer: D,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    let text = match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text,
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Float(number) => number.to_string(),
        other => {
            return Err(D::Error::custom(format!(
                "expected a number or text, not {}",
                other.type_str()
            )));
        }
    };
    parse(&text).map_err(D::Error::custom)
}

macro_rules! values {
    ($($name:ident($inner:ty) by $parse:expr;)*) => {$(
        #[derive(Clone, Copy)]
        pub(super) struct $name(pub(super) $inner);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                parsed(deserializer, $parse).map(Self)
            }
        }
    )*};
}

values! {
    Time(DurationMs) by time;
    Size(u64) by types::parse_bytes;
    Gpus(u64) by types::parse_gpus;
    Spot(SpotUse) by crate::study::changes::spot_use;
    Amount(f64) by amount;
}

fn time(text: &str) -> Result<DurationMs, String> {
    const LONGEST: DurationMs = DurationMs(20 * 365 * crate::numbers::DAY_MS);
    let time = types::parse_duration(text).map_err(|error| error.to_string())?;
    match time <= LONGEST {
        true => Ok(time),
        false => Err(format!("{text} is longer than 20 years")),
    }
}

fn amount(text: &str) -> Result<f64, String> {
    let number = text.trim_start_matches('$').parse::<f64>().ok(); // Reported below.
    let number = number.filter(|number| (0.0..=1e9).contains(number));
    number.ok_or_else(|| format!("{text:?} is not a number from 0 to 1,000,000,000"))
}
