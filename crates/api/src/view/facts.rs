//! What an attempt ran on and with.

use serde::{Deserialize, Serialize};
use types::AttemptFacts;
use utoipa::ToSchema;

/// A GPU of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GpuFactView {
    /// NVML's uuid, or `declared-N`.
    pub uuid: String,
    /// Model name.
    pub model: String,
}

/// Facts of a rank, as its node told them at its start. An empty text: unknown there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FactsView {
    /// Name and version of the operating system.
    pub os: String,
    /// Release of the kernel.
    pub kernel: String,
    /// Model name of the processors.
    pub cpu: String,
    /// Version of the NVIDIA driver.
    pub driver: String,
    /// Newest CUDA version that the driver can do.
    pub cuda: String,
    /// Its GPUs.
    pub gpus: Vec<GpuFactView>,
    /// Version of Python in its environment; without one, of the machine's `python3`.
    pub python: String,
    /// Locale that its variables choose.
    pub locale: String,
    /// The image that it ran in, `name@sha256:…` or its id; empty: in none.
    #[serde(default)]
    pub image: String,
    /// Variables that its node records.
    pub variables: Vec<(String, String)>,
    /// Hash of the list of what was installed in its environment; empty: it ran with the packages of the machine.
    #[serde(default)]
    pub packages: String,
}

/// What was installed where an experiment ran last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstalledView {
    /// The experiment.
    pub experiment: String,
    /// Name and version; empty: it ran with the packages of its machine, or has not started.
    pub packages: Vec<(String, String)>,
}

impl From<&AttemptFacts> for FactsView {
    fn from(facts: &AttemptFacts) -> Self {
        let gpus = facts.gpus.iter().map(|gpu| GpuFactView {
            uuid: gpu.uuid.clone(),
            model: gpu.model.clone(),
        });
        Self {
            packages: facts
                .packages
                .map_or_else(String::new, |list| list.to_string()),
            os: facts.os.clone(),
            kernel: facts.kernel.clone(),
            cpu: facts.cpu.clone(),
            driver: facts.driver.clone(),
            cuda: facts.cuda.clone(),
            gpus: gpus.collect(),
            python: facts.python.clone(),
            locale: facts.locale.clone(),
            image: facts.image.clone(),
            variables: facts.variables.clone(),
        }
    }
}
