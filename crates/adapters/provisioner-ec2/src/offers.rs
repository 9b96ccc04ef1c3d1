//! What could be launched: the types of the settings in the zones of the subnets, on demand and as spot machines.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use aws_sdk_ec2::primitives::DateTime;
use aws_sdk_ec2::types::{Filter, InstanceType, InstanceTypeInfo, LocationType};
use provisioner::{Failure, Offer, OfferedGpu};
use types::DurationMs;

use crate::cloud::Cloud;
use crate::failures::failure;
use crate::gpu_models::offered;

/// EC2 bills Linux by the second, and a minute at least.
const MINIMUM_BILLED: DurationMs = DurationMs(60_000);
/// What firmware, hypervisor and kernel leave of the memory that a type is sold with, to the safe side (Karpenter reckons
/// with the same 7.5 %, `vm-memory-overhead-percent`); the cluster learns the truth from the first that joins.
const MEMORY_LEFT_PERMILLE: u64 = 925;
/// What spot prices are asked for: the machines run Linux.
const PRODUCT: &str = "Linux/UNIX";

/// A type of machine, as EC2 describes it.
#[derive(Clone, Debug)]
pub(crate) struct Kind {
    pub(crate) name: String,
    pub(crate) cpu_milli: u64,
    memory_bytes: u64,
    pub(crate) gpus: Vec<OfferedGpu>,
    /// `x86_64`, `arm64`.
    pub(crate) architectures: Vec<String>,
    /// Zones that have it.
    zones: BTreeSet<String>,
}

impl Cloud {
    pub(crate) async fn offers(&self) -> Result<Vec<Offer>, Failure> {
        let (subnets, kinds) = (self.subnets().await?, self.kinds().await?);
        let spot = if self.settings.spot && !kinds.is_empty() {
            self.spot_prices(kinds).await?
        } else {
            BTreeMap::new()
        };
        let mut offers = Vec::new();
        for kind in kinds {
            for zone in subnets.keys().filter(|zone| kind.zones.contains(*zone)) {
                // The cluster may know a price that this table lacks.
                let on_demand = self.settings.on_demand;
                let on_demand = on_demand.then(|| self.prices.of(&kind.name));
                let taken_back = spot.get(&(kind.name.clone(), zone.clone())).copied();
                let taken_back = taken_back.map(Some);
                let prices = [(false, on_demand), (true, taken_back)];
                let priced = prices
                    .into_iter()
                    .filter_map(|(spot, price)| Some((spot, price?)));
                offers.extend(priced.map(|(spot, price)| self.offer(kind, zone, spot, price)));
            }
        }
        Ok(offers)
    }

    fn offer(&self, kind: &Kind, zone: &str, spot: bool, price: Option<u64>) -> Offer {
        Offer {
            name: kind.name.clone(),
            cpu_milli: kind.cpu_milli,
            memory_bytes: kind.memory_bytes / 1_000 * MEMORY_LEFT_PERMILLE,
            gpus: kind.gpus.clone(),
            price_microdollars_per_hour: price.unwrap_or_default(),
            price_unknown: price.is_none(),
            spot,
            zone: zone.to_owned(),
            boot_ms: DurationMs(self.settings.boot_seconds * 1_000),
            minimum_billed_ms: MINIMUM_BILLED,
        }
    }

    /// The types of the settings.
    pub(crate) async fn kinds(&self) -> Result<&Vec<Kind>, Failure> {
        self.kinds.get_or_try_init(|| self.ask_kinds()).await
    }

    async fn ask_kinds(&self) -> Result<Vec<Kind>, Failure> {
        let mut zones: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let mut next = None;
        loop {
            let filter = Filter::builder().name("instance-type");
            let filter = filter.set_values(Some(self.settings.types.clone())).build();
            let page = self.client.describe_instance_type_offerings();
            let page = page
                .location_type(LocationType::AvailabilityZone)
                .filters(filter)
                .set_next_token(next);
            let page = page.send().await.map_err(|e| failure(&e))?;
            for offering in page.instance_type_offerings() {
                if let (Some(name), Some(zone)) = (offering.instance_type(), offering.location()) {
                    let known = zones.entry(name.as_str().to_owned()).or_default();
                    known.insert(zone.to_owned());
                }
            }
            next = page.next_token().map(str::to_owned);
            if next.is_none() {
                break;
            }
        }
        // One type that the region lacks would fail the question for all, and none means all.
        if zones.is_empty() {
            return Ok(Vec::new());
        }
        let types = zones.keys().map(|name| InstanceType::from(name.as_str()));
        let described = self.client.describe_instance_types();
        let described = described
            .set_instance_types(Some(types.collect()))
            .send()
            .await;
        let described = described.map_err(|e| failure(&e))?;
        let infos = described.instance_types().iter();
        Ok(infos.filter_map(|info| kind(info, &mut zones)).collect())
    }

    /// What a spot machine costs now: (type, zone) → millionths of a dollar per hour.
    async fn spot_prices(
        &self,
        kinds: &[Kind],
    ) -> Result<BTreeMap<(String, String), u64>, Failure> {
        let types: Vec<_> = kinds
            .iter()
            .map(|kind| InstanceType::from(kind.name.as_str()))
            .collect();
        let mut newest = BTreeMap::new();
        let mut next = None;
        loop {
            let page = self.client.describe_spot_price_history();
            let page = page
                .set_instance_types(Some(types.clone()))
                .product_descriptions(PRODUCT)
                // From now on: EC2 answers with the price of each zone that holds now.
                .start_time(DateTime::from(SystemTime::now()))
                .set_next_token(next);
            let page = page.send().await.map_err(|e| failure(&e))?;
            for price in page.spot_price_history() {
                let (Some(name), Some(zone)) = (price.instance_type(), price.availability_zone())
                else {
                    continue;
                };
                let text = price.spot_price().unwrap_or_default();
                let Ok(dollars) = types::parse_dollars(text) else {
                    tracing::warn!(text, "EC2 told a spot price that is none");
                    continue;
                };
                let at = price.timestamp().map_or(0, DateTime::secs);
                let key = (name.as_str().to_owned(), zone.to_owned());
                let known = newest.entry(key).or_insert((at, dollars));
                if at > known.0 {
                    *known = (at, dollars);
                }
            }
            next = page
                .next_token()
                .filter(|token| !token.is_empty())
                .map(str::to_owned);
            if next.is_none() {
                break;
            }
        }
        Ok(newest
            .into_iter()
            .map(|(key, (_, price))| (key, price))
            .collect())
    }
}

/// None: EC2 left out what makes a machine.
fn kind(info: &InstanceTypeInfo, zones: &mut BTreeMap<String, BTreeSet<String>>) -> Option<Kind> {
    let name = info.instance_type()?.as_str().to_owned();
    let cores = u64::try_from(info.v_cpu_info()?.default_v_cpus()?).ok()?; // negative: nonsense
    let memory_mib = u64::try_from(info.memory_info()?.size_in_mib()?).ok()?; // the same
    let gpus = info.gpu_info().map(|info| info.gpus()).unwrap_or_default();
    let gpus = gpus.iter().flat_map(|gpu| {
        let memory = gpu.memory_info().and_then(|memory| memory.size_in_mib());
        let memory = u64::try_from(memory.unwrap_or_default()).unwrap_or_default();
        let manufacturer = gpu.manufacturer().unwrap_or("GPU");
        let one = offered(manufacturer, gpu.name().unwrap_or_default(), memory);
        // Types with a part of a GPU, such as g6f, have a count of 0.
        let count = gpu
            .count()
            .filter(|count| *count > 0)
            .or(gpu.logical_gpu_count());
        let count = usize::try_from(count.unwrap_or_default()).unwrap_or_default();
        std::iter::repeat_n(one, count)
    });
    let architectures = info
        .processor_info()
        .map(|info| info.supported_architectures());
    let architectures = architectures.unwrap_or_default().iter();
    Some(Kind {
        cpu_milli: cores * 1_000,
        memory_bytes: memory_mib << 20,
        gpus: gpus.collect(),
        architectures: architectures.map(|one| one.as_str().to_owned()).collect(),
        zones: zones.remove(&name).unwrap_or_default(),
        name,
    })
}

#[cfg(test)]
mod tests {
    use aws_sdk_ec2::types::{GpuDeviceInfo, GpuDeviceMemoryInfo, GpuInfo, MemoryInfo, VCpuInfo};

    use super::*;

    #[test]
    fn a_part_of_a_gpu_is_offered_as_a_small_gpu() {
        let memory = GpuDeviceMemoryInfo::builder().size_in_mib(2_861).build();
        let gpu = GpuDeviceInfo::builder()
            .name("L4")
            .count(0)
            .logical_gpu_count(1)
            .memory_info(memory);
        let info = InstanceTypeInfo::builder()
            .instance_type("g6f.large".into())
            .v_cpu_info(VCpuInfo::builder().default_v_cpus(2).build())
            .memory_info(MemoryInfo::builder().size_in_mib(8_192).build())
            .gpu_info(GpuInfo::builder().gpus(gpu.build()).build());
        let gpus = kind(&info.build(), &mut BTreeMap::new()).unwrap().gpus;
        assert!(
            matches!(&gpus[..], [gpu] if gpu.vram_bytes < 3 << 30),
            "{gpus:?}"
        );
    }
}
