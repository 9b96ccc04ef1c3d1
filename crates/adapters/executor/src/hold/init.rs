//! The first process of a job's process namespace: it starts the command, tells how that ended, and waits for what the
//! command leaves behind. When it ends, the kernel ends all that is left.

use std::io::{self, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::process::Command;

use diagnosis::Exit;
use rustix::net::{RecvFlags, recv};
use rustix::process::{WaitOptions, WaitStatus, wait};
use serde::{Deserialize, Serialize};
use types::codec;

/// Largest message.
const MAX_NEWS_BYTES: usize = 64;

/// What the first process tells the holder, through what is its standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum News {
    /// The command ended with this code.
    Code(i32),
    /// A signal ended it.
    Signal(i32),
    /// This process of the machine is the first one of its container.
    Inside(u32),
}

impl News {
    fn of(status: WaitStatus) -> Option<Self> {
        let code = status.exit_status().map(Self::Code);
        code.or(status.terminating_signal().map(Self::Signal))
    }

    /// The next that was told, if there is one.
    pub(super) fn read(from: &mut UnixStream) -> Option<Self> {
        let mut length = [0];
        from.read_exact(&mut length).ok()?;
        let mut told = vec![0; usize::from(length[0])];
        // It was written in one piece.
        from.read_exact(&mut told).ok()?;
        codec::decode(&told, MAX_NEWS_BYTES).ok()
    }

    /// In the words of the diagnosis; none: it has not ended.
    pub(super) fn exit(self) -> Option<Exit> {
        match self {
            Self::Code(code) => Some(Exit::Code(code)),
            Self::Signal(signal) => Some(Exit::Signal(signal)),
            Self::Inside(_) => None,
        }
    }
}

/// The way to the holder.
#[derive(Debug)]
pub(super) struct ToHolder(UnixStream);

impl ToHolder {
    /// Through standard input.
    pub(super) fn open() -> io::Result<Self> {
        let stdin = io::stdin().as_fd().try_clone_to_owned()?;
        Ok(Self(UnixStream::from(stdin)))
    }

    /// The holder lives: it keeps its end open.
    pub(super) fn is_heard(&self) -> bool {
        let looked = recv(&self.0, &mut [0_u8], RecvFlags::PEEK | RecvFlags::DONTWAIT);
        matches!(looked, Err(rustix::io::Errno::WOULDBLOCK))
    }

    pub(super) fn tell(&mut self, news: News) -> io::Result<()> {
        let mut told = codec::encode(&news);
        let length = u8::try_from(told.len()).map_err(io::Error::other)?;
        told.insert(0, length);
        self.0.write_all(&told)
    }
}

/// Runs the command and returns when nobody is left. It calls `at_exit` before it reports the command's end.
pub(super) fn run(
    command: &mut Command,
    holder: &mut ToHolder,
    at_exit: impl Fn(),
) -> io::Result<()> {
    let main = command.spawn()?.id();
    loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid.as_raw_pid().cast_unsigned() == main => {
                if let Some(news) = News::of(status) {
                    at_exit();
                    holder.tell(news)?;
                }
            }
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(rustix::io::Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
}
