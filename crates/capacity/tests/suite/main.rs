//! Tests of the simulator against closed forms and small cases that can be worked by hand.

#[cfg(test)]
mod engine;
#[cfg(test)]
mod queueing;
#[cfg(test)]
mod studies;
