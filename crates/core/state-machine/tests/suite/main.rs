//! The state machine from outside: refusals of each command, properties of random logs, golden bytes.

// Integration tests are always built for tests; the attribute says so to clippy, which allows more there.
#[cfg(test)]
mod admission;
#[cfg(test)]
mod archives;
#[cfg(test)]
mod bills;
#[cfg(test)]
mod clocks;
#[cfg(test)]
mod commands;
#[cfg(test)]
mod data;
#[cfg(test)]
mod forged;
#[cfg(test)]
mod gangs;
mod golden;
#[cfg(test)]
mod groups;
#[cfg(test)]
mod histories;
#[cfg(test)]
mod late;
mod learned;
#[cfg(test)]
mod levels;
#[cfg(test)]
mod members;
#[cfg(test)]
mod moves;
#[cfg(test)]
mod outputs;
#[cfg(test)]
mod overuse;
#[cfg(test)]
mod properties;
mod renting;
#[cfg(test)]
mod samples;
#[cfg(test)]
mod secrets;
#[cfg(test)]
mod sessions;
#[cfg(test)]
mod sharing;
#[cfg(test)]
mod tracked;
mod waiting;
