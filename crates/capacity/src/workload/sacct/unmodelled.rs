//! The resources in Slurm's records that a simulation leaves out or simplifies.

use std::collections::BTreeSet;

/// These are simulated, or only measure usage.
const KNOWN: &str = "cpu mem node gpu billing energy vmem pages fs/disk gpumem gpuutil";

#[derive(Default)]
pub(super) struct Unmodelled {
    names: BTreeSet<String>,
    has_mig: bool,
}

impl Unmodelled {
    /// `list` is like `cpu=8,gres/shard=3` or `gpu:1g.10gb:2`.
    pub(super) fn see(&mut self, list: &str) {
        for (name, rest) in list
            .split(',')
            .filter_map(|entry| entry.split_once([':', '=']))
        {
            let name = name.trim_start_matches("gres/");
            self.has_mig |= name == "gpu" && rest.contains("g.") && rest.contains("gb");
            if KNOWN.split(' ').all(|known| known != name) {
                self.names.insert(name.to_owned());
            }
        }
    }

    pub(super) fn warnings(self) -> impl Iterator<Item = String> {
        let names = api::abridged(&Vec::from_iter(self.names));
        let ignored = (!names.is_empty()).then(|| {
            format!("Ignored these resources: {names}. Only gres/gpu counts as GPU demand.")
        });
        let mig = "Each MIG instance counts as a whole GPU, which overstates the demand.";
        ignored
            .into_iter()
            .chain(self.has_mig.then(|| mig.to_owned()))
    }
}
