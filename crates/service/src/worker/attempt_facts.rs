//! What an attempt of this node runs on and with, told with its start.

use std::collections::BTreeMap;

use ::tracking::{Entity, Id, Part};
use api::InstalledView;
use executor::{BookedGpu, Phase};
use state_machine::{Attempt, Experiment};
use types::{
    AttemptFacts, AttemptStart, AttemptToken, BlobHash, GpuFact, Timestamp, WantedAttempt,
};

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::views::tracking::{recorded_packages, script_parts};

/// Variables that are recorded unless the settings name others: what numeric libraries, CUDA and Python choose their
/// algorithms by, where model hubs keep their files, and language and time. None of them holds a password.
pub const RECORDED_VARIABLES: [&str; 26] = [
    "ACCELERATE_*",
    "CUBLAS_*",
    "CUDA_*",
    "CUDNN_*",
    "HF_HOME",
    "HF_HUB_OFFLINE",
    "JAX_*",
    "LANG",
    "LC_*",
    "LD_LIBRARY_PATH",
    "LD_PRELOAD",
    "MALLOC_*",
    "MKL_*",
    "NCCL_*",
    "NUMEXPR_*",
    "NVIDIA_*",
    "OMP_*",
    "OPENBLAS_*",
    "PYTHONHASHSEED",
    "PYTORCH_*",
    "TF_*",
    "TOKENIZERS_PARALLELISM",
    "TORCH_*",
    "TRANSFORMERS_OFFLINE",
    "TZ",
    "XLA_*",
];

impl Handle {
    /// Stores the list of what was installed; others copy it by themselves once the record names it.
    async fn keep_packages(&self, installed: &[(String, String)]) -> Option<BlobHash> {
        if installed.is_empty() {
            return None;
        }
        let lines = installed
            .iter()
            .map(|(name, version)| format!("{name}=={version}\n"));
        let stored = self
            .inner
            .blobs
            .put_bytes(lines.collect::<String>().into())
            .await;
        // Its absence is told where the list is asked for.
        stored
            .inspect_err(|error| tracing::warn!(%error, "list of packages not kept"))
            .ok()
    }

    /// Bytes of memory that the attempts here use now.
    fn memory_in_use(&self) -> BTreeMap<AttemptToken, u64> {
        let attempts = self.executor().running().into_iter();
        let live = attempts.filter(|one| !matches!(one.phase, Phase::Ended(_)));
        live.map(|one| (one.token, one.usage.memory_bytes))
            .collect()
    }

    /// Bytes of memory that the attempts here use of what they have booked.
    pub(crate) fn booked_memory_in_use(&self) -> u64 {
        let in_use = self.memory_in_use();
        let wanted = self.wanted();
        let wanted = wanted.borrow();
        let attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
        let booked = attempts.filter_map(|attempt| {
            let used = in_use.get(&attempt.token)?;
            Some(attempt.resources.memory_bytes.min(*used))
        });
        booked.sum()
    }

    /// Memory that an attempt may have at most, since nobody said how much it needs: all that others here have neither booked
    /// nor use now, so that several such attempts do not each count on the same. None: what was booked for it.
    #[must_use]
    pub fn open_memory(&self, wanted: &WantedAttempt) -> Option<u64> {
        let booked = wanted.resources.memory_bytes;
        if !wanted.spec.resources.memory_open {
            return None;
        }
        let others = self.wanted();
        let others = others.borrow();
        let others = others.iter().flat_map(|(set, _)| &set.attempts);
        let others = others.filter(|other| other.token != wanted.token);
        let in_use = self.memory_in_use();
        let taken = others.map(|other| {
            let used = in_use.get(&other.token).copied().unwrap_or_default();
            other.resources.memory_bytes.max(used)
        });
        let taken: u64 = taken.sum();
        let all = self.inner.telemetry.latest().borrow().memory_bytes;
        Some(all.saturating_sub(taken).max(booked))
    }

    /// What was installed where an experiment ran last, name and version; none if it ran with the packages of its machine.
    ///
    /// # Errors
    /// No reachable member has the list.
    pub(crate) async fn installed(
        &self,
        (id, experiment): (Id, &Experiment),
    ) -> Result<Vec<(String, String)>, ServiceError> {
        let Some(list) = packages_of(experiment) else {
            return Ok(Vec::new());
        };
        let parts = vec![Part::Attributes(Entity::INSTALLED.to_owned())];
        let task = self.entity(id, parts).await?;
        let text = match task.and_then(|mut task| task.attributes.remove(Entity::INSTALLED)) {
            Some(text) => text,
            None => String::from_utf8_lossy(&self.list_of_packages(list).await?).into_owned(),
        };
        let pairs = text.lines().filter_map(|line| line.split_once("=="));
        Ok(pairs
            .map(|(name, version)| (name.to_owned(), version.to_owned()))
            .collect())
    }

    /// What was installed where an experiment ran last.
    ///
    /// # Errors
    /// Nothing or several fit the text, or no reachable member has the list.
    pub async fn packages(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<InstalledView, ServiceError> {
        let subject = self.subject(caller, id, script_parts(), read).await?;
        let packages = match &subject.experiment {
            Some(experiment) => self.installed((subject.id, experiment)).await?,
            None => subject
                .entity
                .as_ref()
                .map(recorded_packages)
                .unwrap_or_default(),
        };
        Ok(InstalledView {
            experiment: subject.id.to_string(),
            packages,
        })
    }

    /// The start of an attempt of this node, with all that is recorded of it.
    pub async fn attempt_start(&self, token: &AttemptToken, at: Timestamp) -> AttemptStart {
        let Some(surroundings) = self.executor().surroundings(token).await else {
            return AttemptStart::at(at);
        };
        let telemetry = &self.inner.telemetry;
        let machine = telemetry.facts();
        let details = telemetry.machine();
        let gpu = |gpu: &BookedGpu| {
            let uuid = gpu.uuid.clone().unwrap_or_default();
            let model = details.gpus.iter().find(|detail| detail.uuid == uuid);
            GpuFact {
                model: model.map_or_else(String::new, |detail| detail.model.clone()),
                uuid,
            }
        };
        let tenant = self.executor().gpu_tenant(token);
        let gpus: Vec<GpuFact> = tenant.map_or_else(Vec::new, |tenant| {
            tenant.terms.gpus.iter().map(gpu).collect()
        });
        let facts = AttemptFacts {
            os: machine.os,
            kernel: machine.kernel,
            cpu: machine.cpu,
            driver: machine.driver,
            cuda: machine.cuda,
            gpus,
            python: surroundings.python,
            locale: surroundings.locale,
            image: surroundings.image,
            variables: surroundings.variables,
            packages: self.keep_packages(&surroundings.packages).await,
        };
        AttemptStart {
            at,
            facts: Some(facts.cut()),
        }
    }
}

/// The image in which it ran last, by its digest; none: in none, or in one that no registry has.
pub(crate) fn image_of(experiment: &Experiment) -> Option<&str> {
    let first = experiment.attempts.iter().rev();
    let first = first.filter_map(|attempt| attempt.ranks.first()?.facts.as_deref());
    let mut images = first.map(|facts| facts.image.as_str());
    images.find(|image| image.contains("@sha256:"))
}

/// The list of what was installed where it ran last.
pub(crate) fn packages_of(experiment: &Experiment) -> Option<BlobHash> {
    let first = |attempt: &Attempt| attempt.ranks.first()?.facts.as_ref()?.packages;
    experiment.attempts.iter().rev().find_map(first)
}
