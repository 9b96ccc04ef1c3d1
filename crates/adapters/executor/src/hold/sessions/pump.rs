//! Carries bytes between one person and one command or terminal. It holds little: whoever does not read makes the other end
//! wait.

use std::io::{self, Read as _, Write as _};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use types::{SessionFrame, TerminalSize};

use crate::os::clock::boottime_ms;

/// Read at once; so much waits in each direction, and what was read before that was noticed.
const CHUNK_BYTES: usize = 64 << 10;
/// Longest sleep without an event: what has no event of its own is looked at then.
const MAX_SLEEP_MS: u64 = 1_000;
/// Most that the pipes of a command, or its terminal, hold when it is over.
const MAX_LEFT_BYTES: usize = 2 * CHUNK_BYTES;
/// End of transmission: what a terminal takes for the end of its input at the begin of a line.
const END_OF_INPUT: u8 = 4;

/// What the person did besides writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gesture {
    /// The terminal was made larger or smaller.
    Resized(TerminalSize),
    /// Left for good.
    HungUp,
}

/// The two ends and what is between them.
#[derive(Debug)]
pub(super) struct Pump {
    person: UnixStream,
    is_gone: bool,
    heard: BytesMut,
    untold: BytesMut,
    input: Option<OwnedFd>,
    /// Input is a terminal: its end is a character.
    is_terminal: bool,
    unwritten: BytesMut,
    input_ends: bool,
    outputs: [Option<OwnedFd>; 2],
    gestures: Vec<Gesture>,
    /// Bytes that were read of outputs.
    read: usize,
}

impl Pump {
    pub(super) fn new(person: UnixStream) -> io::Result<Self> {
        person.set_nonblocking(true)?;
        Ok(Self {
            person,
            is_gone: false,
            heard: BytesMut::new(),
            untold: BytesMut::new(),
            input: None,
            is_terminal: false,
            unwritten: BytesMut::new(),
            input_ends: false,
            outputs: [None, None],
            gestures: Vec::new(),
            read: 0,
        })
    }

    /// Connects a command by its pipes.
    pub(super) fn connect(
        &mut self,
        input: Option<OwnedFd>,
        outputs: [Option<OwnedFd>; 2],
    ) -> io::Result<()> {
        for end in input.iter().chain(outputs.iter().flatten()) {
            rustix::io::ioctl_fionbio(end, true)?;
        }
        (self.input, self.outputs) = (input, outputs);
        Ok(())
    }

    /// Connects a terminal, or what shows one.
    pub(super) fn connect_terminal(&mut self, terminal: OwnedFd, shown: OwnedFd) -> io::Result<()> {
        self.is_terminal = true;
        self.connect(Some(terminal), [Some(shown), None])
    }

    /// Lets go of the command: a terminal hangs up on it.
    pub(super) fn disconnect(&mut self) {
        (self.input, self.outputs) = (None, [None, None]);
    }

    /// The person's connection is closed.
    pub(super) fn is_gone(&self) -> bool {
        self.is_gone
    }

    /// Nothing more can come.
    pub(super) fn is_closed(&self) -> bool {
        self.outputs.iter().all(Option::is_none)
    }

    pub(super) fn gesture(&mut self) -> Option<Gesture> {
        (!self.gestures.is_empty()).then(|| self.gestures.remove(0))
    }

    pub(super) fn tell(&mut self, frame: &SessionFrame) {
        frame.write(&mut self.untold);
    }

    /// Sleeps until something can be carried, `others` have an event or `until_ms` has come, and carries what there is.
    pub(super) fn turn(
        &mut self,
        others: &[BorrowedFd<'_>],
        until_ms: Option<u64>,
    ) -> io::Result<()> {
        // Also while nothing is read from there: else the loop would not sleep any more.
        self.is_gone |= self.sleep(others, until_ms)? && !self.listens();
        self.hear()?;
        self.write_input()?;
        self.read_outputs()?;
        self.send();
        Ok(())
    }

    /// True: the person has closed.
    fn sleep(&self, others: &[BorrowedFd<'_>], until_ms: Option<u64>) -> io::Result<bool> {
        let mut watched: Vec<PollFd<'_>> = others
            .iter()
            .map(|other| PollFd::from_borrowed_fd(*other, PollFlags::IN))
            .collect();
        if !self.is_gone {
            let mut wanted = PollFlags::empty();
            wanted.set(PollFlags::IN, self.listens());
            wanted.set(PollFlags::OUT, !self.untold.is_empty());
            watched.push(PollFd::new(&self.person, wanted));
        }
        if let Some(input) = self.input.as_ref().filter(|_| !self.unwritten.is_empty()) {
            watched.push(PollFd::new(input, PollFlags::OUT));
        }
        if self.reads() {
            let outputs = self.outputs.iter().flatten();
            watched.extend(outputs.map(|output| PollFd::new(output, PollFlags::IN)));
        }
        let longest = until_ms.map_or(MAX_SLEEP_MS, |until| until.saturating_sub(boottime_ms()));
        let longest = timespec(Duration::from_millis(longest.min(MAX_SLEEP_MS)));
        match poll(&mut watched, Some(&longest)) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        let person = watched.get(others.len()).filter(|_| !self.is_gone);
        let closed = PollFlags::HUP | PollFlags::ERR;
        Ok(person.is_some_and(|person| person.revents().intersects(closed)))
    }

    /// The command has taken most of what was said before.
    fn listens(&self) -> bool {
        self.unwritten.len() < CHUNK_BYTES
    }

    /// The person has taken most of what was written before, or is gone, and the command must not wait for that.
    fn reads(&self) -> bool {
        self.untold.len() < CHUNK_BYTES
    }

    fn hear(&mut self) -> io::Result<()> {
        let mut buffer = [0; CHUNK_BYTES];
        while !self.is_gone && self.listens() {
            match self.person.read(&mut buffer) {
                Ok(0) => self.is_gone = true,
                Ok(length) => self.heard.extend_from_slice(&buffer[..length]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_broken) => self.is_gone = true,
            }
            while let Some(frame) = SessionFrame::take(&mut self.heard).map_err(io::Error::other)? {
                self.take(frame);
            }
        }
        Ok(())
    }

    fn take(&mut self, frame: SessionFrame) {
        match frame {
            SessionFrame::Input(bytes) if self.input.is_some() && !self.input_ends => {
                self.unwritten.extend_from_slice(&bytes);
            }
            SessionFrame::InputEnd if self.is_terminal => {
                self.unwritten.extend_from_slice(&[END_OF_INPUT])
            }
            SessionFrame::InputEnd => self.input_ends = true,
            SessionFrame::Size(size) => self.gestures.push(Gesture::Resized(size)),
            SessionFrame::HungUp => self.gestures.push(Gesture::HungUp),
            // Of no use: the command reads no more, or it is ours to say.
            SessionFrame::Input(_)
            | SessionFrame::Output(_)
            | SessionFrame::ErrorOutput(_)
            | SessionFrame::Said(_)
            | SessionFrame::End(_) => {}
        }
    }

    fn write_input(&mut self) -> io::Result<()> {
        while let Some(input) = self.input.as_ref().filter(|_| !self.unwritten.is_empty()) {
            match rustix::io::write(input, &self.unwritten) {
                Ok(written) => self.unwritten.advance(written),
                Err(rustix::io::Errno::INTR) => {}
                Err(rustix::io::Errno::AGAIN) => return Ok(()),
                // It reads no more.
                Err(rustix::io::Errno::PIPE | rustix::io::Errno::IO) => {
                    self.input = None;
                    self.unwritten.clear();
                }
                Err(error) => return Err(error.into()),
            }
        }
        if self.input_ends {
            self.input = None;
        }
        Ok(())
    }

    fn read_outputs(&mut self) -> io::Result<()> {
        if !self.reads() {
            return Ok(());
        }
        let mut buffer = [0; CHUNK_BYTES];
        for number in 0..self.outputs.len() {
            let Some(output) = &self.outputs[number] else {
                continue;
            };
            match rustix::io::read(output, &mut buffer) {
                // EIO: a terminal that nobody has open any more.
                Ok(0) | Err(rustix::io::Errno::IO) => self.outputs[number] = None,
                Ok(length) => {
                    self.read += length;
                    let bytes = Bytes::copy_from_slice(&buffer[..length]);
                    let frame = match number {
                        0 => SessionFrame::Output(bytes),
                        _ => SessionFrame::ErrorOutput(bytes),
                    };
                    self.tell(&frame);
                }
                Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn send(&mut self) {
        while !self.untold.is_empty() && !self.is_gone {
            match self.person.write(&self.untold) {
                Ok(written) => self.untold.advance(written),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(_broken) => self.is_gone = true,
            }
        }
    }

    /// Carries what a command that is over has left in its pipes. What it started in the background may hold them open, and
    /// write on: that is not waited for.
    pub(super) fn drain(&mut self) -> io::Result<()> {
        let most = self.read + MAX_LEFT_BYTES;
        while !self.is_gone && self.read < most {
            let before = self.read;
            if self.reads() {
                self.read_outputs()?;
                self.send();
                if self.read == before {
                    break;
                }
            } else {
                self.turn(&[], None)?;
            }
        }
        Ok(())
    }

    /// Says the end and waits until it was taken: a pager reads when its person does. The holder ends without waiting.
    pub(super) fn finish(&mut self, code: i32) -> io::Result<()> {
        self.disconnect();
        self.tell(&SessionFrame::End(code));
        while !self.is_gone && !self.untold.is_empty() {
            self.turn(&[], None)?;
        }
        Ok(())
    }
}

/// A moment, in a thread that has nothing else to do.
pub(super) fn pause() {
    let moment = timespec(Duration::from_millis(2));
    if poll(&mut [], Some(&moment)).is_err() {
        // Woken early: the caller looks again.
    }
}

fn timespec(time: Duration) -> Timespec {
    Timespec {
        tv_sec: i64::try_from(time.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: time.subsec_nanos().into(),
    }
}
