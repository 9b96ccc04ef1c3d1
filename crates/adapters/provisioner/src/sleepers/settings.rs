//! Which machines sleep, and how they are woken.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use types::DurationMs;

use crate::Error;
use crate::protocol::{Offer, OfferedGpu};

/// The settings file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    /// Where the magic packet is sent: the broadcast address of their network.
    pub(super) broadcast: SocketAddr,
    /// File that remembers who was woken.
    pub(super) state: PathBuf,
    pub(super) machines: Vec<Machine>,
}

/// A machine that sleeps when its node finds nothing to do.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Machine {
    pub(super) name: String,
    /// Hardware address of the network card.
    pub(super) mac: String,
    /// Where its node listens for other nodes: it answers when the machine is awake.
    pub(super) address: SocketAddr,
    cpus: String,
    memory: String,
    #[serde(default)]
    gpus: Vec<Gpu>,
    /// What an hour of it costs.
    #[serde(default = "nothing")]
    dollars_per_hour: String,
    /// From the packet until its node answers.
    #[serde(default = "usual_boot")]
    pub(super) wakes_within: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Gpu {
    model: String,
    vram: String,
}

fn nothing() -> String {
    "0".to_owned()
}

fn usual_boot() -> String {
    "60s".to_owned()
}

impl Settings {
    pub(super) fn read(path: &Path) -> Result<Self, Error> {
        let text = fs::read_to_string(path).map_err(|e| Error::read(path, e))?;
        let wrong = |what: String| {
            Error::Usage(format!(
                "the settings in {} are invalid: {what}",
                path.display()
            ))
        };
        let settings: Self = toml::from_str(&text).map_err(|e| wrong(e.to_string()))?;
        for machine in &settings.machines {
            machine.mac().and(machine.offer()).map_err(wrong)?;
        }
        Ok(settings)
    }
}

impl Machine {
    pub(super) fn mac(&self) -> Result<[u8; 6], String> {
        let parts = self.mac.split([':', '-']);
        let bytes: Result<Vec<_>, _> = parts.map(|part| u8::from_str_radix(part, 16)).collect();
        let bytes = bytes.ok().and_then(|bytes| bytes.try_into().ok()); // told in our words
        bytes.ok_or_else(|| {
            format!(
                "{:?} is not a MAC address such as aa:bb:cc:00:11:22",
                self.mac
            )
        })
    }

    pub(super) fn offer(&self) -> Result<Offer, String> {
        let bytes = |text: &str| types::parse_bytes(text).map_err(|e| e.to_string());
        let gpus = self.gpus.iter().map(|gpu| {
            Ok(OfferedGpu {
                model: gpu.model.clone(),
                vram_bytes: bytes(&gpu.vram)?,
            })
        });
        Ok(Offer {
            name: self.name.clone(),
            cpu_milli: types::parse_cpus(&self.cpus).map_err(|e| e.to_string())?,
            memory_bytes: bytes(&self.memory)?,
            gpus: gpus.collect::<Result<_, String>>()?,
            price_microdollars_per_hour: types::parse_dollars(&self.dollars_per_hour)
                .map_err(|e| e.to_string())?,
            price_unknown: false,
            spot: false,
            zone: String::new(),
            boot_ms: self.wakes_within_ms()?,
            minimum_billed_ms: DurationMs(0),
        })
    }

    pub(super) fn wakes_within_ms(&self) -> Result<DurationMs, String> {
        types::parse_duration(&self.wakes_within).map_err(|e| e.to_string())
    }
}
