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

    /// Calls `read` once for each stream that has output, starting with the one that has had it longer.
    pub(super) fn in_order(&self, read: impl FnMut(ConsoleStream)) {
        self.ready().into_iter().for_each(read);
        // Only a further wait removes an emptied pipe from its place in the list.
        self.ready();
    }

    fn ready(&self) -> Vec<ConsoleStream> {
        let mut events = [MaybeUninit::uninit(); 2];
        let now = Timespec::default();
        let stream_of = |event: &epoll::Event| STREAMS[usize::from({ event.data }.u64() == 1)];
        match self
            .0
            .as_ref()
            .map(|instance| epoll::wait(instance, &mut events, Some(&now)))
        {
            Some(Ok((ready, _))) => Vec::from_iter(ready.iter().map(stream_of)),
            Some(Err(_)) | None => STREAMS.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_that_arrives_during_a_read_keeps_its_order() {
        let pipes = [(); 2].map(|()| rustix::pipe::pipe().unwrap());
        let arrival = Arrival::of([Some(&pipes[0].0), Some(&pipes[1].0)]);
        let write = |index: usize| rustix::io::write(&pipes[index].1, b"x").unwrap();
        write(1);
        arrival.in_order(|stream| {
            assert_eq!(stream, STREAMS[1]);
            rustix::io::read(&pipes[1].0, &mut [0; 8]).unwrap();
            write(1);
            write(0);
        });
        assert_eq!(arrival.ready(), [STREAMS[1], STREAMS[0]]);
    }

    #[test]
    fn the_pipe_that_was_written_to_first_is_read_first() {
        let pipes = [(); 2].map(|()| rustix::pipe::pipe().unwrap());
        let arrival = Arrival::of([Some(&pipes[0].0), Some(&pipes[1].0)]);
        for order in [&[1, 0][..], &[0, 1], &[0], &[1, 0], &[1, 0], &[], &[0, 1]] {
            for index in order {
                rustix::io::write(&pipes[*index].1, b"x").unwrap();
            }
            let mut read = Vec::new();
            arrival.in_order(|stream| {
                let pipe = &pipes[usize::from(stream == STREAMS[1])].0;
                rustix::io::read(pipe, &mut [0; 8]).unwrap();
                read.push(stream);
            });
            assert_eq!(
                read,
                Vec::from_iter(order.iter().map(|index| STREAMS[*index]))
            );
        }
    }
}
