//! The terminal of this process: raw while somebody is inside an experiment, and as it was afterwards.

use std::io::{self, IsTerminal as _};

use api::TerminalView;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use types::TerminalSize;

use crate::error::Error;

/// What is taken for the size of a terminal that does not tell.
const USUAL_SIZE: TerminalSize = TerminalSize {
    columns: 80,
    rows: 24,
};

/// Refuses when standard input is none.
///
/// # Errors
/// It is a file or a pipe.
pub(crate) fn need_terminal() -> Result<(), Error> {
    io::stdin()
        .is_terminal()
        .then_some(())
        .ok_or(Error::NoTerminal)
}

/// What it can do, as `TERM` says.
pub(crate) fn terminal_name() -> String {
    let name = std::env::var("TERM").unwrap_or_default();
    // A name that the node would refuse is of no use there either.
    match !name.is_empty() && name.len() <= 64 && name.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => name,
        false => "xterm".to_owned(),
    }
}

/// How large it is now.
pub(super) fn size() -> TerminalSize {
    match tcgetwinsize(io::stdin()) {
        Ok(size) if size.ws_col > 0 && size.ws_row > 0 => TerminalSize {
            columns: size.ws_col,
            rows: size.ws_row,
        },
        Ok(_) | Err(_) => USUAL_SIZE,
    }
}

/// The same for the node.
pub(crate) fn terminal_view() -> TerminalView {
    let size = size();
    TerminalView {
        name: terminal_name(),
        columns: size.columns,
        rows: size.rows,
    }
}

/// Each key goes inside as it is pressed, until this is dropped.
#[derive(Debug)]
pub(super) struct RawTerminal {
    before: Termios,
}

impl RawTerminal {
    pub(super) fn enter() -> Result<Self, Error> {
        let failed = |error: rustix::io::Errno| Error::Terminal(error.into());
        let before = tcgetattr(io::stdin()).map_err(failed)?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw).map_err(failed)?;
        Ok(Self { before })
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        if tcsetattr(io::stdin(), OptionalActions::Now, &self.before).is_err() {
            // It is gone, and nobody sees how it looks.
        }
    }
}
