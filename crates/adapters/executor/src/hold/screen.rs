//! The terminal of the attempt's own command: who is at it sees what the command writes, and who comes back sees the last
//! of it. The supervisor writes here what it reads; sessions come and go.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use rustix::termios::{InputModes, OptionalActions, Winsize, tcgetattr, tcsetattr, tcsetwinsize};
use types::TerminalSize;

/// What is shown again to who comes back: some screens full.
const MAX_RECENT_BYTES: usize = 32 << 10;
/// How long nobody may be at it before the attempt is ended: a closed laptop on the way to the next room, or a node that
/// starts again.
pub(super) const AWAY_LIMIT_MS: u64 = 5 * 60_000;

/// Both ends of a new terminal: the holder's, and that of the command.
pub(super) fn open_terminal() -> io::Result<(OwnedFd, OwnedFd)> {
    let pair = nix::pty::openpty(None, None)?;
    // So that erasing a letter erases all of its bytes.
    let mut modes = tcgetattr(&pair.slave)?;
    modes.input_modes |= InputModes::IUTF8;
    tcsetattr(&pair.slave, OptionalActions::Now, &modes)?;
    for end in [&pair.master, &pair.slave] {
        rustix::io::fcntl_setfd(end, rustix::io::FdFlags::CLOEXEC)?;
    }
    Ok((pair.master, pair.slave))
}

/// Tells a terminal how large it is, and the programs in it that this changed.
pub(super) fn resize(terminal: &OwnedFd, size: TerminalSize) -> io::Result<()> {
    let size = Winsize {
        // Without lines a command that waits for somebody would wait on.
        ws_row: size.rows.max(1),
        ws_col: size.columns.max(1),
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    Ok(tcsetwinsize(terminal, size)?)
}

/// The holder's end of the terminal and who is at it. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Screen {
    terminal: Arc<OwnedFd>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    recent: VecDeque<u8>,
    viewer: Option<Arc<OwnedFd>>,
    /// What the viewer has not taken yet.
    unshown: Vec<u8>,
    /// Since when nobody is there, on the clock since boot.
    away_since_ms: u64,
    hung_up: bool,
    /// How the command ended, as a shell has it.
    code: Option<i32>,
}

impl Screen {
    pub(super) fn new(terminal: OwnedFd, now_ms: u64) -> Self {
        Self {
            terminal: Arc::new(terminal),
            state: Arc::new(Mutex::new(State {
                recent: VecDeque::new(),
                viewer: None,
                unshown: Vec::new(),
                away_since_ms: now_ms,
                hung_up: false,
                code: None,
            })),
        }
    }

    /// Nothing that waits is done under this lock: the supervisor takes it.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Another descriptor of the holder's end.
    pub(super) fn terminal(&self) -> io::Result<OwnedFd> {
        self.terminal.as_fd().try_clone_to_owned()
    }

    /// Somebody sits down: what is written from now on goes into `pipe`, which does not block, after the last of what was.
    /// Whoever was there before sees no more.
    pub(super) fn take_seat(&self, pipe: OwnedFd) -> Seat {
        let pipe = Arc::new(pipe);
        let mut state = self.state();
        state.unshown = state.recent.iter().copied().collect();
        state.viewer = Some(Arc::clone(&pipe));
        state.push();
        Seat {
            screen: self.clone(),
            pipe: Arc::downgrade(&pipe),
        }
    }

    /// Shows what the command wrote.
    pub(super) fn show(&self, bytes: &[u8]) {
        let mut state = self.state();
        state.recent.extend(bytes);
        let over = state.recent.len().saturating_sub(MAX_RECENT_BYTES);
        state.recent.drain(..over);
        if state.viewer.is_some() {
            state.unshown.extend_from_slice(bytes);
            state.push();
        }
    }

    /// Goes on showing. True: the viewer is slow, and the command waits for him.
    pub(super) fn is_busy(&self) -> bool {
        let mut state = self.state();
        state.push();
        !state.unshown.is_empty()
    }

    /// Where the viewer is; it can be written to when he is ready for more, and has an error when he left.
    pub(super) fn viewer(&self) -> Option<Arc<OwnedFd>> {
        self.state().viewer.clone()
    }

    /// When the attempt is to be ended because nobody is there; none while somebody is.
    pub(super) fn ends_at_ms(&self) -> Option<u64> {
        let state = self.state();
        match (&state.viewer, state.hung_up) {
            (_, true) => Some(0),
            (Some(_), false) => None,
            (None, false) => Some(state.away_since_ms.saturating_add(AWAY_LIMIT_MS)),
        }
    }

    /// The command is over and all that it wrote was shown.
    pub(super) fn close(&self, code: i32) {
        let mut state = self.state();
        state.code = Some(code);
        state.viewer = None;
    }
}

impl State {
    fn push(&mut self) {
        let Some(viewer) = &self.viewer else {
            self.unshown.clear();
            return;
        };
        while !self.unshown.is_empty() {
            match rustix::io::write(viewer, &self.unshown) {
                Ok(written) => drop(self.unshown.drain(..written)),
                Err(rustix::io::Errno::INTR) => {}
                Err(rustix::io::Errno::AGAIN) => return,
                // He is gone, which his seat will say.
                Err(_) => return self.unshown.clear(),
            }
        }
    }
}

/// The place before a terminal; free again when it is dropped.
#[derive(Debug)]
pub(super) struct Seat {
    screen: Screen,
    /// Only names it: the pipe ends when the screen lets go of it.
    pipe: Weak<OwnedFd>,
}

impl Seat {
    /// Whoever was there left for good: the attempt ends now.
    pub(super) fn hang_up(&self) {
        let mut state = self.screen.state();
        if state.is_at(&self.pipe) {
            state.hung_up = true;
        }
    }

    /// How the command ended; none while it runs, and then somebody else sits here.
    pub(super) fn code(&self) -> Option<i32> {
        self.screen.state().code
    }
}

impl State {
    fn is_at(&self, pipe: &Weak<OwnedFd>) -> bool {
        let viewer = self.viewer.as_ref();
        viewer.is_some_and(|viewer| Arc::as_ptr(viewer) == pipe.as_ptr())
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = self.screen.state();
        if state.is_at(&self.pipe) {
            state.viewer = None;
            state.unshown.clear();
            state.away_since_ms = crate::os::clock::boottime_ms();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Read as _};

    use super::*;

    fn sit(screen: &Screen) -> (PipeReader, Seat) {
        let (reader, writer) = io::pipe().unwrap();
        let writer = OwnedFd::from(writer);
        rustix::io::ioctl_fionbio(&writer, true).unwrap();
        (reader, screen.take_seat(writer))
    }

    fn read(reader: &mut PipeReader, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        reader.read_exact(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn who_comes_back_sees_the_last_of_what_was_written() {
        let (terminal, _command) = open_terminal().unwrap();
        let screen = Screen::new(terminal, 1_000);
        assert_eq!(screen.ends_at_ms(), Some(1_000 + AWAY_LIMIT_MS));
        screen.show(&vec![b'x'; MAX_RECENT_BYTES]);
        screen.show(b"prompt");
        let (mut first, seat) = sit(&screen);
        let shown = read(&mut first, MAX_RECENT_BYTES);
        assert!(shown.ends_with(b"xprompt"));
        assert_eq!(screen.ends_at_ms(), None);
        let (mut second, other) = sit(&screen);
        // He who was there before leaves without a trace.
        drop(seat);
        assert_eq!(screen.ends_at_ms(), None);
        read(&mut second, MAX_RECENT_BYTES);
        screen.show(b"more");
        assert_eq!(read(&mut second, 4), b"more");
        other.hang_up();
        assert_eq!(screen.ends_at_ms(), Some(0));
        screen.close(3);
        assert_eq!(second.read(&mut [0]).unwrap(), 0);
        assert_eq!(other.code(), Some(3));
    }

    #[test]
    fn a_viewer_who_does_not_read_holds_the_command_up_until_he_leaves() {
        let (terminal, _command) = open_terminal().unwrap();
        let screen = Screen::new(terminal, 0);
        let (reader, seat) = sit(&screen);
        screen.show(&vec![b'x'; 1 << 20]);
        assert!(screen.is_busy());
        drop((reader, seat));
        assert!(!screen.is_busy());
    }
}
