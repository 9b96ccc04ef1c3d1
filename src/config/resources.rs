//! What a node offers instead of what it measures.

use std::path::PathBuf;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

/// What the node declares instead of measuring.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawResources {
    #[serde(deserialize_with = "text")]
    pub(super) cpus: Option<String>,
    pub(super) memory: Option<String>,
    pub(super) gpus: Option<Vec<RawGpu>>,
    pub(super) vram: Option<String>,
    pub(super) exclude_gpus: Option<Vec<GpuName>>,
    pub(super) nvml_path: Option<PathBuf>,
}

/// A GPU's number, UUID or model.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a GPU's number, UUID or model")]
pub(super) enum GpuName {
    Number(u32),
    Text(String),
}

/// A declared GPU.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawGpu {
    pub(super) model: String,
    pub(super) vram: String,
}

impl RawResources {
    pub(super) fn declared(&self) -> anyhow::Result<telemetry::Declared> {
        let bytes = |text: &String| types::parse_bytes(text);
        let gpus = self.gpus.as_ref().map(|gpus| {
            let gpu = |gpu: &RawGpu| {
                Ok(telemetry::DeclaredGpu {
                    model: gpu.model.clone(),
                    vram_bytes: bytes(&gpu.vram)?,
                })
            };
            gpus.iter()
                .map(gpu)
                .collect::<Result<Vec<_>, types::ParseResourceError>>()
        });
        let name = |name: &GpuName| match name {
            GpuName::Number(number) => number.to_string(),
            GpuName::Text(text) => text.trim().to_owned(),
        };
        Ok(telemetry::Declared {
            exclude_gpus: self
                .exclude_gpus
                .as_ref()
                .map(|names| names.iter().map(name).collect()),
            cpu_milli: self
                .cpus
                .as_ref()
                .map(|text| types::parse_cpus(text))
                .transpose()
                .context("resources.cpus")?,
            memory_bytes: self
                .memory
                .as_ref()
                .map(bytes)
                .transpose()
                .context("resources.memory")?,
            gpus: gpus.transpose().context("resources.gpus")?,
            vram_bytes: self
                .vram
                .as_ref()
                .map(bytes)
                .transpose()
                .context("resources.vram")?,
        })
    }
}

/// A text, or a number where somebody wrote one without quotes: variables cannot say which they mean.
pub(super) fn text<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Given {
        Text(String),
        Whole(u64),
        Part(f64),
    }
    let given = Option::<Given>::deserialize(deserializer)?;
    Ok(given.map(|given| match given {
        Given::Text(text) => text,
        Given::Whole(number) => number.to_string(),
        Given::Part(number) => number.to_string(),
    }))
}
