//! The last known GPUs, kept by a thread of their own, so that a driver that hangs blocks nobody.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nvml_wrapper::error::NvmlError;
use types::GpuReport;

use crate::numbers::Numbers;
use crate::nvml::{self, Driver, Memory, describe, lost, uvm};
use crate::offered::offered;
use crate::{AttemptGpus, Config, Error, GpuDetail, GpuHealth, GpuLook, OwnTree};

/// Ages at which silent GPUs get another warning; few, so that the text seldom changes.
const AGES_S: [u64; 4] = [15, HUNG_AFTER_S, 600, 3_600];
/// GPUs are withheld when the driver has been silent for this long.
const HUNG_AFTER_S: u64 = 60;
/// The thread rests at least so many times as long as a sample took: a slow driver costs at most a twentieth of a core.
const REST_FACTOR: u32 = 20;
/// But no longer than this: rest is not to look like silence, nor figures to grow old.
const MAX_REST: Duration = Duration::from_secs(2);
/// A driver that lost a card is opened anew ever more seldom, up to this many times [`Config::gpu_retry`]: most such
/// cards come back with a restart of the machine only, and opening takes a driver seconds.
const MAX_LOST_FACTOR: u32 = 20;
/// The kernel module has a directory here for each GPU that it drives.
const DRIVEN: &str = "/proc/driver/nvidia/gpus";

/// What is known about the GPUs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GpuSample {
    /// All that is known; each keeps its place.
    pub(crate) details: Vec<GpuDetail>,
    /// The same as gossip has it.
    pub(crate) reports: Vec<GpuReport>,
    /// What each tree uses.
    pub(crate) attempts: Vec<AttemptGpus>,
    /// What a person should know.
    pub(crate) warnings: Vec<String>,
    /// How old this is; none where no driver answers.
    pub(crate) age: Option<Duration>,
}

/// The thread that reads the driver; it ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Gpus {
    shared: Arc<Shared>,
    /// Dropped, it tells the thread to end.
    _stop: SyncSender<()>,
}

/// What the driver says of itself; empty: nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    /// Of the driver.
    pub(crate) driver: String,
    /// The newest CUDA that it can do.
    pub(crate) cuda: String,
}

#[derive(Debug)]
struct Shared {
    latest: Mutex<Latest>,
    versions: Mutex<Versions>,
    trees: Mutex<Arc<[OwnTree]>>,
    is_probe_requested: AtomicBool,
}

#[derive(Debug)]
struct Latest {
    sample: GpuSample,
    asked: Asked,
    /// How many answers there were.
    number: u64,
}

/// How the driver stands to what is known.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// It was asked then, and never answered.
    Since(Instant),
    /// It answered then.
    Answered(Instant),
    /// It failed: it tells nothing, so nothing is old.
    Failed,
}

impl Gpus {
    /// Starts the thread and waits for its first answer, at most `patience`.
    pub(crate) fn start(config: &Config, patience: Duration) -> Result<Self, Error> {
        let starting = "the NVIDIA driver is still starting: no GPUs are offered yet";
        let latest = Latest {
            sample: GpuSample {
                warnings: vec![starting.to_owned()],
                ..GpuSample::default()
            },
            asked: Asked::Since(Instant::now()),
            number: 0,
        };
        let shared = Arc::new(Shared {
            latest: Mutex::new(latest),
            versions: Mutex::default(),
            trees: Mutex::new(Arc::from([])),
            is_probe_requested: AtomicBool::new(false),
        });
        let (stop, stopped) = sync_channel(1);
        let (first, answered) = sync_channel(1);
        let thread = Thread {
            shared: Arc::clone(&shared),
            library: config.nvml_path.clone(),
            interval: config.interval,
            sees_all_processes: config.sees_all_processes,
            retry: config.gpu_retry,
            lost_factor: 1,
            // No attempt outlives a container, which may be given other GPUs the next time.
            numbers: (config.sees_all_processes).then(|| Numbers::open(&config.data_directory)),
            stopped,
            first: Some(first),
        };
        std::thread::Builder::new()
            .name("gpus".to_owned())
            .spawn(move || thread.run())
            .map_err(Error::Thread)?;
        if answered.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
            tracing::debug!("first report goes out before the driver answered");
        }
        Ok(Self {
            shared,
            _stop: stop,
        })
    }

    /// What is known now; never waits for the driver.
    pub(crate) fn latest(&self) -> GpuSample {
        let latest = lock(&self.shared.latest);
        let mut sample = latest.sample.clone();
        let (age, silent_for) = match latest.asked {
            Asked::Since(then) => (None, Some(then.elapsed())),
            Asked::Answered(then) => (Some(then.elapsed()), Some(then.elapsed())),
            Asked::Failed => (None, None),
        };
        sample.age = age;
        sample.warnings.extend(silent_for.and_then(silence));
        if silent_for.is_some_and(|age| age.as_secs() >= HUNG_AFTER_S) {
            // A new job would hang in its first CUDA call. Running jobs are left alone, because they do not depend on these reports.
            sample
                .reports
                .iter_mut()
                .for_each(|gpu| gpu.vram_total_bytes = 0);
        }
        sample
    }

    /// The same in short, for the node's own watch; never waits for the driver.
    pub(crate) fn look(&self) -> GpuLook {
        let latest = lock(&self.shared.latest);
        let health = |detail: &GpuDetail| GpuHealth {
            uuid: detail.uuid.clone(),
            model: detail.model.clone(),
            problem: detail.problem.clone(),
            device_minor: detail.device_minor,
        };
        GpuLook {
            number: latest.number,
            age: match latest.asked {
                Asked::Answered(then) => Some(then.elapsed()),
                Asked::Since(_) | Asked::Failed => None,
            },
            gpus: latest.sample.details.iter().map(health).collect(),
            attempts: latest.sample.attempts.clone(),
        }
    }

    /// Of the driver that was opened last.
    pub(crate) fn versions(&self) -> Versions {
        lock(&self.shared.versions).clone()
    }

    /// Requests a probe of CUDA with the next sample.
    pub(crate) fn probe_cuda(&self) {
        self.shared
            .is_probe_requested
            .store(true, Ordering::Relaxed);
    }

    /// Whose processes are no strangers, from the next sample on.
    pub(crate) fn set_trees(&self, trees: Vec<OwnTree>) {
        *lock(&self.shared.trees) = trees.into();
    }
}

/// The warning about figures of that age.
fn silence(age: Duration) -> Option<String> {
    let age = AGES_S.iter().rev().find(|limit| age.as_secs() >= **limit)?;
    let effect = if *age >= HUNG_AFTER_S {
        "its GPUs take no new jobs"
    } else {
        "any GPU figures are old"
    };
    Some(format!(
        "the NVIDIA driver has not answered for over {age} s: {effect}; `nvidia-smi` and `dmesg` may show why"
    ))
}

struct Thread {
    shared: Arc<Shared>,
    library: Option<PathBuf>,
    interval: Duration,
    sees_all_processes: bool,
    retry: Duration,
    /// Times [`Self::retry`] until a driver that lost a card is opened anew.
    lost_factor: u32,
    numbers: Option<Numbers>,
    stopped: Receiver<()>,
    first: Option<SyncSender<()>>,
}

/// Takes out what was concluded from process ids of another namespace. Without it the difference between what is used and
/// what is booked says what others use.
fn forget_whose(sample: &mut nvml::Sample) {
    sample.attempts.clear();
    let mut any = false;
    for detail in &mut sample.details {
        detail.vram_foreign_bytes = 0;
        detail.foreign_busy_percent = 0;
        for process in &mut detail.processes {
            any = true;
            process.name = None;
            process.user = None;
            process.attempt = None;
        }
    }
    if any {
        sample.warnings.push(
            "this node runs in a container without the host's process ids, so GPU processes cannot be attributed to jobs (use `--pid host`)".to_owned(),
        );
    }
}

/// Why a driver is read no more.
enum End {
    Stopped,
    /// It may find more if it is opened anew.
    Stale,
    Failed(NvmlError),
}

impl Thread {
    fn run(mut self) {
        let counted = self.numbers.as_ref().map(Numbers::counted);
        let mut memory = Memory::of(counted.unwrap_or_default());
        loop {
            match self.read_one_driver(&mut memory) {
                End::Stopped => return,
                End::Stale => {}
                End::Failed(error) => {
                    // Only with the module did the life of which the events were end.
                    if matches!(error, NvmlError::DriverNotLoaded) {
                        memory.forget_xids();
                    }
                    let mut problem = describe(&error);
                    if let (Some(path), NvmlError::LibloadingError(_)) = (&self.library, &error) {
                        problem += &format!("; `nvml_path` {} cannot be loaded", path.display());
                    }
                    self.publish_failure(&problem);
                    if self.wait(self.retry) {
                        return;
                    }
                }
            }
        }
    }

    /// Opens the driver and reads it again and again.
    fn read_one_driver(&mut self, memory: &mut Memory) -> End {
        let nvml = match nvml::open(self.library.as_deref()) {
            Ok(nvml) => nvml,
            Err(error) => return End::Failed(error),
        };
        *lock(&self.shared.versions) = nvml::versions(&nvml);
        uvm::load(
            uvm::DEVICES.as_ref(),
            std::process::Command::new("nvidia-modprobe"),
        );
        let mut driver = Driver::new(&nvml, std::mem::take(memory));
        let end = self.read_until_end(&mut driver);
        *memory = driver.into_memory();
        end
    }

    fn read_until_end(&mut self, driver: &mut Driver<'_>) -> End {
        let opened_at = Instant::now();
        let driven = driven();
        loop {
            let begun = Instant::now();
            let trees = Arc::clone(&lock(&self.shared.trees));
            if self
                .shared
                .is_probe_requested
                .swap(false, Ordering::Relaxed)
            {
                driver.probe_cuda();
            }
            let mut sample = match driver.sample(&trees) {
                Ok(sample) => sample,
                Err(error) => return End::Failed(error),
            };
            if !self.sees_all_processes {
                forget_whose(&mut sample);
            }
            if let Some(numbers) = &mut self.numbers {
                numbers.keep(&sample.details);
            }
            sample.warnings.extend(uvm::warning(uvm::DEVICES.as_ref()));
            let has_lost = sample.has_lost;
            let sample = GpuSample {
                reports: offered(&sample.details),
                details: sample.details,
                attempts: sample.attempts,
                warnings: sample.warnings,
                age: None,
            };
            self.publish(sample, Asked::Answered(Instant::now()));
            let rest = begun.elapsed().saturating_mul(REST_FACTOR).min(MAX_REST);
            if self.wait(rest.max(self.interval)) {
                return End::Stopped;
            }
            // The library knows the GPUs that were there when it was opened.
            if driven != self::driven() {
                return End::Stale;
            }
            if !has_lost {
                self.lost_factor = 1;
            } else if opened_at.elapsed() >= self.retry.saturating_mul(self.lost_factor) {
                self.lost_factor = MAX_LOST_FACTOR.min(self.lost_factor * 2);
                return End::Stale;
            }
        }
    }

    /// The driver is gone: who was there is still counted.
    fn publish_failure(&mut self, problem: &str) {
        let known = lock(&self.shared.latest).sample.details.clone();
        let details: Vec<_> = known.iter().map(|gpu| lost(gpu, problem)).collect();
        let sample = GpuSample {
            reports: offered(&details),
            details,
            warnings: vec![problem.to_owned()],
            ..GpuSample::default()
        };
        self.publish(sample, Asked::Failed);
    }

    fn publish(&mut self, sample: GpuSample, asked: Asked) {
        let mut latest = lock(&self.shared.latest);
        *latest = Latest {
            sample,
            asked,
            number: latest.number + 1,
        };
        drop(latest);
        // Dropped, it tells the starter that there is an answer.
        self.first = None;
    }

    /// Waits; true when told to stop.
    fn wait(&self, time: Duration) -> bool {
        self.stopped.recv_timeout(time) != Err(RecvTimeoutError::Timeout)
    }
}

/// How many GPUs the kernel module drives; none if it does not tell.
fn driven() -> Option<usize> {
    Some(std::fs::read_dir(DRIVEN).ok()?.count())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A sample is replaced whole: a panic elsewhere cannot leave half of one.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use fake_nvml::{Fake, World};

    use super::*;

    #[test]
    fn missing_library_is_one_warning_and_no_gpus() {
        let config = Config {
            nvml_path: Some(PathBuf::from("/none/libnvidia-ml.so.1")),
            ..Config::new("12D3KooWnode".parse().unwrap(), PathBuf::from("/"))
        };
        let gpus = Gpus::start(&config, Duration::from_secs(10)).unwrap();
        let sample = gpus.latest();
        assert_eq!((sample.details.len(), sample.age), (0, None));
        assert_eq!(sample.warnings.len(), 1, "{:?}", sample.warnings);
        assert!(
            sample.warnings[0].contains("CPU node"),
            "{:?}",
            sample.warnings
        );
    }

    #[test]
    fn numbers_hold_when_a_card_vanishes_and_the_node_starts_anew() {
        let directory = tempfile::tempdir().unwrap();
        let mut world = World::named("4xa10g").unwrap();
        let fake = Fake::new(directory.path(), &world).unwrap();
        let config = Config {
            nvml_path: Some(fake.library().to_path_buf()),
            sees_all_processes: true,
            ..Config::new(
                "12D3KooWnode".parse().unwrap(),
                directory.path().to_path_buf(),
            )
        };
        let start = || Gpus::start(&config, Duration::from_secs(30)).unwrap();
        let uuids = |reports: &[GpuReport]| -> Vec<String> {
            reports.iter().map(|gpu| gpu.uuid.clone()).collect()
        };
        let before = start().latest().reports;
        assert_eq!(before.len(), 4);
        world.gpus.remove(0);
        fake.set(&world).unwrap();
        let after = start().latest().reports;
        assert_eq!(uuids(&after), uuids(&before));
        assert_eq!(
            (after[0].vram_total_bytes, after[1].model.as_str()),
            (0, "NVIDIA A10G")
        );
    }

    #[test]
    fn silent_driver_is_told_with_few_different_texts() {
        assert_eq!(silence(Duration::from_secs(14)), None);
        let texts: std::collections::BTreeSet<_> = (15..10_000)
            .filter_map(|age| silence(Duration::from_secs(age)))
            .collect();
        assert_eq!(texts.len(), AGES_S.len());
        assert!(silence(Duration::from_secs(59)).is_some_and(|text| text.contains("over 15 s")));
    }

    #[test]
    fn the_gpus_of_a_driver_that_hangs_for_a_minute_take_no_new_jobs() {
        let offered = |silent_s| {
            let gpu = GpuReport {
                vram_total_bytes: 80,
                uuid: String::new(),
                model: String::new(),
                vram_used_bytes: 0,
                vram_foreign_bytes: 0,
                utilisation_percent: 0,
                foreign_busy_percent: 0,
                links: 0,
                pcie_switch: None,
                numa_node: None,
            };
            let latest = Latest {
                sample: GpuSample {
                    reports: vec![gpu],
                    ..GpuSample::default()
                },
                asked: Asked::Answered(
                    Instant::now()
                        .checked_sub(Duration::from_secs(silent_s))
                        .unwrap(),
                ),
                number: 1,
            };
            let shared = Arc::new(Shared {
                latest: Mutex::new(latest),
                versions: Mutex::default(),
                trees: Mutex::new(Arc::from([])),
                is_probe_requested: AtomicBool::new(false),
            });
            let sample = Gpus {
                shared,
                _stop: sync_channel(1).0,
            }
            .latest();
            (
                sample.reports[0].vram_total_bytes,
                sample.warnings.concat().contains("take no new jobs"),
            )
        };
        assert_eq!(
            [offered(0), offered(HUNG_AFTER_S)],
            [(80, false), (0, true)]
        );
    }
}
