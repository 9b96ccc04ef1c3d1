//! Somebody at the terminal of the attempt's own command.

use std::io;
use std::os::fd::OwnedFd;

use types::{SessionFrame, TerminalSize};

use super::pump::{Gesture, Pump};
use crate::hold::screen::{Screen, resize};

/// What who sat here before is told, as an end by a signal would be.
const TAKEN_OVER: i32 = 129;

/// Shows the terminal until its command is over, the person leaves, or another comes.
pub(super) fn show(pump: &mut Pump, screen: &Screen, size: TerminalSize) -> io::Result<()> {
    let (shown, showing) = io::pipe()?;
    let showing = OwnedFd::from(showing);
    rustix::io::ioctl_fionbio(&showing, true)?;
    let terminal = screen.terminal()?;
    pump.connect_terminal(screen.terminal()?, shown.into())?;
    // Sits down before the command can begin, which it does when the terminal has a size.
    let seat = screen.take_seat(showing);
    resize(&terminal, size)?;
    while !pump.is_closed() && !pump.is_gone() {
        pump.turn(&[], None)?;
        while let Some(gesture) = pump.gesture() {
            match gesture {
                Gesture::Resized(size) => resize(&terminal, size)?,
                Gesture::HungUp => {
                    seat.hang_up();
                    return Ok(());
                }
            }
        }
    }
    if pump.is_gone() {
        return Ok(());
    }
    let code = seat.code();
    if code.is_none() {
        let line = "another client attached to this terminal".to_owned();
        pump.tell(&SessionFrame::Said(line));
    }
    pump.finish(code.unwrap_or(TAKEN_OVER))
}
