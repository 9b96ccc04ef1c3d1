//! Those who go inside the running attempt: each comes over a socket of its own and has a thread of its own, so that the
//! supervisor waits for none of them. What they start is a child of the holder, and ends with the attempt.

mod command;
mod enter;
mod pump;
mod viewer;

use std::io::{self, PipeReader, PipeWriter, Read as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use types::{SessionFrame, SessionKind, codec};

pub(super) use enter::enter;

use super::job::Job;
use super::log;
use super::screen::Screen;
use super::strays::Strays;
use crate::attempt::protocol::MAX_SESSION_ORDER_BYTES;
use crate::os::clock::boottime_ms;
use pump::Pump;

/// Sessions of one attempt at once: each has a thread and at most some hundred KiB.
const MAX_SESSIONS: usize = 32;
/// Longest wait for the first words of who comes: it is the node.
const ORDER_PATIENCE: Duration = Duration::from_secs(5);
/// How long the last words to sessions may take when the attempt is over.
const FAREWELL_LIMIT_MS: u64 = 2_000;

/// All sessions, as the supervisor has them.
#[derive(Debug)]
pub(super) struct Sessions {
    /// Closed when the attempt's command is over: everybody inside sees it.
    open: Option<PipeWriter>,
    count: Arc<AtomicUsize>,
}

/// What a session needs of the attempt.
#[derive(Debug)]
struct Inside {
    /// The attempt's own command, whose surroundings others get.
    job: u32,
    strays: Strays,
    screen: Option<Screen>,
    /// Readable at its end.
    over: PipeReader,
    /// Held while processes are made: a terminal that is just being opened must not get into another one.
    making: Mutex<()>,
}

impl Sessions {
    /// Lets people in through `door` from now on.
    pub(super) fn start(door: UnixListener, job: &Job) -> io::Result<Self> {
        let (over, open) = io::pipe()?;
        let inside = Arc::new(Inside {
            job: job.pid,
            strays: job.strays.clone(),
            screen: job.screen.clone(),
            over,
            making: Mutex::default(),
        });
        let count = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&count);
        door.set_nonblocking(false)?;
        std::thread::Builder::new()
            .name("sessions".to_owned())
            .spawn(move || let_in(&door, &inside, &counted))?;
        Ok(Self {
            open: Some(open),
            count,
        })
    }

    /// The attempt's command is over: sessions end what they started.
    pub(super) fn end(&mut self) {
        self.open = None;
    }

    /// Waits a moment for their last words.
    pub(super) fn finish(mut self) {
        self.end();
        let until_ms = boottime_ms() + FAREWELL_LIMIT_MS;
        while self.count.load(Ordering::Acquire) > 0 && boottime_ms() < until_ms {
            pump::pause();
        }
    }
}

fn let_in(door: &UnixListener, inside: &Arc<Inside>, count: &Arc<AtomicUsize>) {
    for stream in door.incoming() {
        let stream = match stream {
            Ok(stream) => stream,
            Err(error) => {
                log(&format!("cannot accept a session: {error}"));
                pump::pause();
                continue;
            }
        };
        let place = Place::take(count);
        let inside = Arc::clone(inside);
        let served = std::thread::Builder::new()
            .name("session".to_owned())
            .spawn(move || {
                if let Err(error) = serve(stream, &inside, place.is_free) {
                    log(&format!("a session ended early: {error}"));
                }
                drop(place);
            });
        if let Err(error) = served {
            log(&format!("a session has no thread: {error}"));
        }
    }
}

/// One of the sessions that there may be.
struct Place {
    count: Arc<AtomicUsize>,
    is_free: bool,
}

impl Place {
    fn take(count: &Arc<AtomicUsize>) -> Self {
        let before = count.fetch_add(1, Ordering::AcqRel);
        Self {
            count: Arc::clone(count),
            is_free: before < MAX_SESSIONS,
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::AcqRel);
    }
}

fn serve(mut stream: UnixStream, inside: &Inside, is_free: bool) -> io::Result<()> {
    stream.set_read_timeout(Some(ORDER_PATIENCE))?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_SESSION_ORDER_BYTES {
        return Err(io::Error::other("the session request is too long"));
    }
    let mut order = vec![0; length];
    stream.read_exact(&mut order)?;
    let kind = codec::decode(&order, MAX_SESSION_ORDER_BYTES).map_err(io::Error::other)?;
    let mut pump = Pump::new(stream)?;
    if !is_free {
        let line =
            format!("{MAX_SESSIONS} sessions are already open in this experiment: close some");
        return refuse(&mut pump, line);
    }
    match (kind, &inside.screen) {
        (SessionKind::Command { words, terminal }, _) => {
            command::run(&mut pump, inside, &words, terminal.as_ref())
        }
        (SessionKind::Terminal(size), Some(screen)) => viewer::show(&mut pump, screen, size),
        (SessionKind::Terminal(_), None) => refuse(
            &mut pump,
            "its command has no terminal: submit it with `run --tty`, or run a shell in it with `exec -t`".to_owned(),
        ),
        (SessionKind::Port(_), _) => Err(io::Error::other("ports are the node's")),
    }
}

fn refuse(pump: &mut Pump, line: String) -> io::Result<()> {
    pump.tell(&SessionFrame::Said(line));
    pump.finish(i32::from(super::launch::NOT_LAUNCHED))
}

impl Inside {
    /// Whether the attempt's command is over.
    fn is_over(&self) -> io::Result<bool> {
        let mut events = [PollFd::new(&self.over, PollFlags::IN)];
        let now = rustix::event::Timespec::default();
        match poll(&mut events, Some(&now)) {
            Ok(ready) => Ok(ready > 0),
            Err(rustix::io::Errno::INTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
