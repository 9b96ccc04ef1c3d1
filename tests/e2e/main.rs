//! End to end: real processes of the `muster` binary, spoken to as people do, by the command line and by HTTP.

// Integration tests are always built for tests; the attribute says so to clippy, which allows more there.
#[cfg(test)]
mod admission;
#[cfg(test)]
mod again;
#[cfg(test)]
mod artifacts;
#[cfg(test)]
mod audit;
#[cfg(test)]
mod backups;
#[cfg(test)]
mod bad_input;
#[cfg(test)]
mod bad_requests;
#[cfg(test)]
mod byzantine;
#[cfg(test)]
mod causes;
#[cfg(test)]
mod certificates;
#[cfg(test)]
mod code;
#[cfg(test)]
mod copies;
#[cfg(test)]
mod damage;
#[cfg(test)]
mod data;
#[cfg(test)]
mod demo;
#[cfg(test)]
mod doctor;
#[cfg(test)]
mod environments;
#[cfg(test)]
mod experiments;
#[cfg(test)]
mod facts;
#[cfg(test)]
mod far;
#[cfg(test)]
mod gangs;
#[cfg(test)]
mod gpu_devices;
#[cfg(test)]
mod gpu_machines;
mod gpu_sharing;
#[cfg(test)]
mod gpus;
#[cfg(test)]
mod harness;
#[cfg(test)]
mod http;
#[cfg(test)]
mod images;
#[cfg(test)]
mod inside;
#[cfg(test)]
mod late;
#[cfg(test)]
mod leadership;
#[cfg(test)]
mod machines;
#[cfg(test)]
mod members;
#[cfg(test)]
mod metrics;
#[cfg(test)]
mod moves;
#[cfg(test)]
mod named_secrets;
#[cfg(test)]
mod output;
#[cfg(test)]
mod outputs;
#[cfg(test)]
mod overload;
#[cfg(test)]
mod packages;
#[cfg(test)]
mod planning;
#[cfg(test)]
mod projects;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod released_data;
#[cfg(test)]
mod rent_faults;
#[cfg(test)]
mod rent_limits;
#[cfg(test)]
mod rented;
#[cfg(test)]
mod renting;
#[cfg(test)]
mod restarts;
#[cfg(test)]
mod sandbox;
#[cfg(test)]
mod secrets;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod sharing;
#[cfg(test)]
mod soak;
#[cfg(test)]
mod steering;
#[cfg(test)]
mod storage;
#[cfg(test)]
mod strangers;
#[cfg(test)]
mod sweeps;
#[cfg(test)]
mod top;
#[cfg(test)]
mod tracking;
#[cfg(test)]
mod training;
#[cfg(test)]
mod tutorial;
#[cfg(test)]
mod upgrade;
#[cfg(test)]
mod usage;
#[cfg(test)]
mod verify;
#[cfg(test)]
mod web;

/// These tests mostly wait for timers, so several share a core.
#[cfg(test)]
const CONCURRENT_CLUSTERS: usize = 8;
/// A test may get only a small part of a core. This stays below the long lease of five minutes, which tests rely on.
#[cfg(test)]
const TIMEOUT_SECONDS: u64 = 180;
