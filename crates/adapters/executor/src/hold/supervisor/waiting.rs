//! What the holder's loop sleeps on: everything that can wake it, and the next moment at which something is due.

use std::os::fd::AsFd as _;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};

use super::{DRAIN_LIMIT_MS, Supervisor};
use crate::hold::HoldError;
use crate::hold::screen::Screen;
use crate::os::clock::boottime_ms;

impl Supervisor {
    pub(super) fn wait(&mut self) -> Result<(), HoldError> {
        self.arm_timer()?;
        let is_full = self.recorder.is_full();
        let mut watched = vec![
            PollFd::new(&self.timer, PollFlags::IN),
            PollFd::new(&self.subscribers.listener, PollFlags::IN),
        ];
        // While a notice is pending, its timer also collects what the recorder wrote meanwhile.
        if !self.untold || is_full {
            watched.push(PollFd::new(self.recorder.wake(), PollFlags::IN));
        }
        if !self.job.is_reaped {
            watched.push(PollFd::new(&self.job.pidfd, PollFlags::IN));
        }
        if let Some(news) = self.job.news() {
            watched.push(PollFd::new(news, PollFlags::IN));
        }
        let pipes = [&self.job.stdout, &self.job.stderr].into_iter().flatten();
        let screen = self.job.screen.as_ref();
        let is_slow = screen.is_some_and(Screen::is_busy);
        let viewer = screen.and_then(Screen::viewer);
        if let Some(viewer) = &viewer {
            // Without a wish it still wakes when he leaves.
            let wanted = if is_slow {
                PollFlags::OUT
            } else {
                PollFlags::empty()
            };
            watched.push(PollFd::new(viewer, wanted));
        }
        let rests = self.console.rest_until_ms().is_some() || is_full || is_slow;
        for pipe in pipes.filter(|_| !rests) {
            watched.push(PollFd::new(pipe, PollFlags::IN));
        }
        for subscriber in &self.subscribers.connected {
            let out = if subscriber.has_unsent() {
                PollFlags::OUT
            } else {
                PollFlags::empty()
            };
            watched.push(PollFd::new(&subscriber.stream, PollFlags::IN | out));
        }
        // Who woke it does not matter: the loop looks at everything, without blocking.
        match poll(&mut watched, None) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(HoldError::Wait(error)),
        }
    }

    fn arm_timer(&self) -> Result<(), HoldError> {
        let now_ms = boottime_ms();
        let sample = (!self.job.tree_is_gone).then_some(self.sampler.next_look_ms());
        let tell = self.untold.then_some(self.next_tell_ms());
        let drain = self.gone_since_ms.map(|since| since + DRAIN_LIMIT_MS);
        let rest = self.console.rest_until_ms();
        let at_ms = [sample, tell, drain, rest]
            .into_iter()
            .flatten()
            .chain(self.left_alone_at_ms())
            .chain(self.stopping.next_wake_ms(self.job.exit.is_some(), now_ms))
            .min();
        // A timer in the past fires at once; zero would disarm it, so with nothing due it is zero.
        let at_ms = at_ms.unwrap_or(0);
        let seconds = i64::try_from(at_ms / 1_000).unwrap_or(i64::MAX);
        let nanoseconds = i64::try_from(at_ms % 1_000 * 1_000_000).expect("less than a second");
        let value = Itimerspec {
            it_interval: Timespec::default(),
            it_value: Timespec {
                tv_sec: seconds,
                tv_nsec: nanoseconds,
            },
        };
        timerfd_settime(self.timer.as_fd(), TimerfdTimerFlags::ABSTIME, &value)
            .map(drop)
            .map_err(HoldError::Wait)
    }
}
