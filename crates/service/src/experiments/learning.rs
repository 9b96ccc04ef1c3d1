//! Amounts that nobody stated, learned from earlier runs of the same source and command.

use api::SubmitRequest;
use state_machine::{ClusterState, Lesson};
use types::{DurationMs, ExperimentSpec, Policy, ResourceRequest};

/// Added to what earlier runs took, in percent: runs differ.
const MARGIN_PERCENT: u64 = 25;
/// Memory, a machine's or a GPU's, is asked for in steps of this.
const MEMORY_STEP: u64 = 256 << 20;
/// A whole GPU.
const WHOLE_GPU_MILLI: u64 = 1_000;
/// Cores are asked for in steps of this many thousandths.
const CPU_STEP: u64 = 500;
/// Thousandths of a core that background threads and sampling add to a measurement.
const CPU_NOISE: u64 = 100;

/// What a submission leaves open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "what is left open, each by itself"
)]
pub(crate) struct Unstated {
    cpu: bool,
    memory: bool,
    vram: bool,
    time: bool,
}

impl Unstated {
    pub(crate) fn of(request: &SubmitRequest) -> Self {
        Self {
            cpu: request.resources.cpu_milli.is_none(),
            memory: request.resources.memory_bytes.is_none(),
            vram: request.resources.vram_bytes.is_none(),
            time: request.time_limit_ms.is_none_or(|time| time == 0),
        }
    }

    /// Fills in what earlier runs teach; what was learned, for people. `largest_share` tells how much memory a share of a GPU
    /// brings at most, and how much that GPU has. `fits` tells whether any machine could run a request.
    pub(crate) fn learn(
        self,
        state: &ClusterState,
        spec: &mut ExperimentSpec,
        largest_share: impl FnOnce(&ResourceRequest) -> Option<(u64, u64)>,
        fits: impl Fn(&ResourceRequest) -> bool,
    ) -> Vec<String> {
        let Some(lesson) = state.lesson(&spec.fingerprint()) else {
            return Vec::new();
        };
        let is_share = (1..WHOLE_GPU_MILLI).contains(&spec.resources.gpu_milli);
        // A whole GPU is its alone, and of one that is asked for by its memory so much was stated.
        let share = match is_share && self.vram && lesson.peak_vram_bytes > 0 {
            true => largest_share(&spec.resources),
            false => None,
        };
        spec.learned = self.take(lesson, share, &mut spec.resources, &mut spec.policy, &fits);
        let threads = spec.resources.cpu_milli.div_ceil(1_000);
        let is_given = spec
            .variables
            .iter()
            .any(|(name, _)| name == "OMP_NUM_THREADS");
        if self.cpu && lesson.cpu_milli > 0 && threads > 1 && !is_given {
            spec.learned.push(format!("runs with OMP_NUM_THREADS={threads}, which can change floating-point results; --cpus keeps it fixed"));
        }
        spec.learned.clone()
    }

    fn take(
        self,
        lesson: &Lesson,
        share: Option<(u64, u64)>,
        resources: &mut ResourceRequest,
        policy: &mut Policy,
        fits: &dyn Fn(&ResourceRequest) -> bool,
    ) -> Vec<String> {
        let mut learned = Vec::new();
        if self.memory && lesson.peak_memory_bytes > 0 {
            let memory = stepped(with_margin(lesson.peak_memory_bytes), MEMORY_STEP);
            let memory = reduced_to_fit(memory, 1 << 20, |memory_bytes| {
                fits(&ResourceRequest {
                    memory_bytes,
                    ..resources.clone()
                })
            });
            resources.memory_bytes = memory;
            learned.push(format!("asks for {} MiB memory", memory >> 20));
        }
        // The share itself was stated, with the memory that it brings: earlier runs can only teach that this is too little.
        let vram = stepped(with_margin(lesson.peak_vram_bytes), MEMORY_STEP);
        if let Some((_, all)) = share.filter(|(brings, _)| vram > *brings) {
            let vram = vram.min(all);
            resources.vram_bytes = vram;
            learned.push(format!("asks for {} MiB vram", vram >> 20));
        }
        if self.cpu && lesson.cpu_milli > 0 {
            let cpu = reduced_to_fit(cores_for(lesson.cpu_milli), CPU_STEP, |cpu_milli| {
                fits(&ResourceRequest {
                    cpu_milli,
                    ..resources.clone()
                })
            });
            resources.cpu_milli = cpu;
            learned.push(format!(
                "asks for {}.{} cpus",
                cpu / 1_000,
                cpu % 1_000 / 100
            ));
        }
        if self.time && lesson.duration_ms.0 > 0 {
            let expected = DurationMs(with_margin(lesson.duration_ms.0));
            policy.expected_ms = expected;
            learned.push(format!("is expected to run for {expected} (no limit)"));
        }
        let from = match lesson.runs {
            1 => format!("from {}", lesson.experiment),
            runs => format!("from {runs} runs, the last {}", lesson.experiment),
        };
        learned
            .iter()
            .map(|what| format!("{what}, {from}"))
            .collect()
    }
}

/// The margin adds no whole core: that would add a thread, which changes results and raises the next estimate again.
fn cores_for(used_milli: u64) -> u64 {
    let whole = stepped(used_milli.saturating_sub(CPU_NOISE).max(1), 1_000);
    stepped(with_margin(used_milli), CPU_STEP).min(whole)
}

/// The largest multiple of `unit` up to `estimate` that fits. If none does, the estimate is not the obstacle, and stays.
fn reduced_to_fit(estimate: u64, unit: u64, fits: impl Fn(u64) -> bool) -> u64 {
    if fits(estimate) || !fits(unit) {
        return estimate;
    }
    let (mut low, mut high) = (1, estimate / unit);
    while low + 1 < high {
        let middle = u64::midpoint(low, high);
        match fits(middle * unit) {
            true => low = middle,
            false => high = middle,
        }
    }
    low * unit
}

fn with_margin(amount: u64) -> u64 {
    amount
        .saturating_add(amount / 100 * MARGIN_PERCENT)
        .saturating_add(amount % 100 * MARGIN_PERCENT / 100)
}

fn stepped(amount: u64, step: u64) -> u64 {
    amount.div_ceil(step).saturating_mul(step)
}

#[cfg(test)]
mod tests {
    use types::ExperimentId;

    use super::*;

    fn unstated() -> Unstated {
        Unstated {
            cpu: true,
            memory: true,
            vram: true,
            time: true,
        }
    }

    #[test]
    fn a_share_of_a_gpu_keeps_the_memory_that_it_brings_unless_earlier_runs_took_more() {
        let lesson = |peak_vram_gib: u64| Lesson {
            experiment: ExperimentId::from_bits(7),
            runs: 2,
            peak_memory_bytes: 1 << 30,
            peak_vram_bytes: peak_vram_gib << 30,
            cpu_milli: 900,
            duration_ms: DurationMs::from_secs(60),
        };
        // Half of 40 GiB is what was asked for.
        let share = Some((20 << 30, 40 << 30));
        for (peak_gib, share, asked_gib) in [
            (8, share, 0),
            (16, share, 0),
            (24, share, 30),
            (39, share, 40),
            (24, None, 0),
        ] {
            let mut resources = ResourceRequest {
                gpu_milli: 500,
                ..ResourceRequest::default()
            };
            let lesson = lesson(peak_gib);
            let mut policy = Policy::default();
            let learned = unstated().take(&lesson, share, &mut resources, &mut policy, &|_| true);
            assert_eq!(resources.vram_bytes, asked_gib << 30, "{peak_gib} GiB");
            let vram = format!(
                "asks for {} MiB vram, from 2 runs, the last {}",
                asked_gib << 10,
                lesson.experiment
            );
            assert_eq!(learned.contains(&vram), asked_gib > 0, "{learned:?}");
        }
    }

    #[test]
    fn the_margin_adds_no_thread() {
        assert_eq!(
            [50, 450, 910, 1_020, 1_150, 3_900].map(cores_for),
            [500, 1_000, 1_000, 1_000, 1_500, 4_000]
        );
    }

    #[test]
    fn margins_and_steps_are_added_and_never_overflow() {
        assert_eq!(with_margin(1_000), 1_250);
        assert_eq!(with_margin(10), 12);
        assert_eq!(with_margin(u64::MAX), u64::MAX);
        assert_eq!(stepped(1, CPU_STEP), 500);
        assert_eq!(stepped(500, CPU_STEP), 500);
        assert_eq!(stepped((1 << 30) + 1, MEMORY_STEP), (1 << 30) + MEMORY_STEP);
    }
}
