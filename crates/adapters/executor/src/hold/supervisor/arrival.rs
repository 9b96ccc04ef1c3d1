//! Tells which of a job's two pipes was written to first.
//!
//! A result on standard error belongs to the epoch or trial that standard output named before it. The ready list of an epoll instance
//! keeps that order while the supervisor is not scheduled; `poll` does not.

use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::time::Timespec;
use types::ConsoleStream;

const STREAMS: [ConsoleStream; 2] = [ConsoleStream::Stdout, ConsoleStream::Stderr];

/// Without an epoll instance, standard output counts as first.
#[derive(Debug)]
pub(super) struct Arrival(Option<OwnedFd>);

impl Arrival {
    pub(super) fn of(pipes: [Option<&OwnedFd>; 2]) -> Self {
        let watch = || {
            let instance = epoll::create(CreateFlags::CLOEXEC).ok()?; // See above.
            for (index, pipe) in (0..).zip(pipes) {
                epoll::add(&instance, pipe?, EventData::new_u64(index), EventFlags::IN).ok()?; // See above.
            }
            Some(instance)
        };
        Self(watch())
    }

    /// The stream that has had output for the longest time, other than those in `read`.
    ///
    /// Call it after each read too: only that removes an emptied pipe from its place in the list.
    pub(super) fn next(&self, read: &[ConsoleStream]) -> Option<ConsoleStream> {
        let is_unread = |stream: &ConsoleStream| !read.contains(stream);
        let mut events = [MaybeUninit::uninit(); 2];
        let now = Timespec::default();
        match self
            .0
            .as_ref()
            .map(|instance| epoll::wait(instance, &mut events, Some(&now)))
        {
            Some(Ok((ready, _))) => {
                let streams = ready
                    .iter()
                    .map(|event| STREAMS[usize::from({ event.data }.u64() == 1)]);
                streams.into_iter().find(is_unread)
            }
            Some(Err(_)) | None => STREAMS.into_iter().find(is_unread),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pipe_that_was_written_to_first_is_read_first() {
        let pipes = [(); 2].map(|()| rustix::pipe::pipe().unwrap());
        let arrival = Arrival::of([Some(&pipes[0].0), Some(&pipes[1].0)]);
        for order in [&[1, 0][..], &[0, 1], &[0], &[1, 0], &[1, 0], &[], &[0, 1]] {
            for index in order {
                rustix::io::write(&pipes[*index].1, b"x").unwrap();
            }
            let mut read = Vec::new();
            while let Some(stream) = arrival.next(&read) {
                let pipe = &pipes[usize::from(stream == STREAMS[1])].0;
                rustix::io::read(pipe, &mut [0; 8]).unwrap();
                read.push(stream);
            }
            assert_eq!(
                read,
                Vec::from_iter(order.iter().map(|index| STREAMS[*index]))
            );
        }
    }
}
