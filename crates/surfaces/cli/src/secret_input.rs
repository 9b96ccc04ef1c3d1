//! Where the value of a secret comes from: a file, another program, or a person whom nobody watches typing.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read, Write as _};
use std::path::Path;

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use types::SecretValue;

use crate::error::Error;
use crate::terminal::Terminal;

/// Ctrl-C.
const INTERRUPT: u8 = 3;
/// Ctrl-D.
const END: u8 = 4;
/// Ctrl-U.
const CLEAR: u8 = 21;
/// Backspace, as terminals send it.
const ERASE: [u8; 2] = [8, 127];

/// Reads the value from a file; `-` and none where a program writes it: from standard input; else from the terminal.
///
/// # Errors
/// It cannot be read, or is none.
pub(crate) fn read(
    file: Option<&Path>,
    name: &str,
    terminal: &Terminal,
) -> Result<SecretValue, Error> {
    let bytes = match file.filter(|path| *path != Path::new("-")) {
        Some(path) => File::open(path)
            .and_then(read_all)
            .map_err(|source| Error::Source {
                step: "read the secret in",
                path: path.to_owned(),
                source,
            })?,
        None if io::stdin().is_terminal() => ask(name).map_err(Error::Prompt)?,
        None => read_all(io::stdin().lock()).map_err(Error::Prompt)?,
    };
    let text = decoded(bytes).ok_or_else(|| Error::Secret {
        problem: "it is not text, which a variable requires: store it as base64".to_owned(),
    })?;
    let text = without_end(text);
    if text.trim_matches([' ', '\t']) != text {
        terminal.warn("the value begins or ends with a space, which is kept");
    }
    SecretValue::new(text).map_err(|error| Error::Secret {
        problem: error.to_string(),
    })
}

fn read_all(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    // One more than is taken, so that what is too long is refused and not cut.
    let most = SecretValue::MAX_BYTES as u64 + 2;
    from.take(most).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The end of a single line is its editor's, not the secret's; that of a key file belongs to it.
fn without_end(text: String) -> String {
    let line = text.trim_end_matches(['\r', '\n']);
    match line.contains('\n') {
        true => text,
        false => line.to_owned(),
    }
}

/// A terminal that shows nothing, until it is dropped.
struct Quiet {
    terminal: File,
    before: Termios,
}

impl Quiet {
    fn new() -> io::Result<Self> {
        let terminal = File::options().read(true).write(true).open("/dev/tty")?;
        let before = tcgetattr(&terminal)?;
        let mut quiet = before.clone();
        // Also no Ctrl-C by the kernel: it would leave the terminal like this.
        quiet.local_modes -= LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG;
        tcsetattr(&terminal, OptionalActions::Flush, &quiet)?;
        Ok(Self { terminal, before })
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        match tcsetattr(&self.terminal, OptionalActions::Now, &self.before) {
            Ok(()) | Err(_) => {} // An error means that it is gone.
        }
    }
}

fn ask(name: &str) -> io::Result<Vec<u8>> {
    let mut quiet = Quiet::new()?;
    write!(quiet.terminal, "value of {name} (not shown): ")?;
    let typed = typed(&mut quiet.terminal);
    quiet.terminal.write_all(b"\r\n")?;
    typed
}

/// What was typed until the end of the line.
fn typed(keys: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    let mut key = [0];
    while keys.read(&mut key)? == 1 {
        match key[0] {
            b'\n' | b'\r' | END => break,
            INTERRUPT => return Err(io::ErrorKind::Interrupted.into()),
            CLEAR => line.clear(),
            key if ERASE.contains(&key) => {
                // A whole letter, whatever its bytes.
                while line.pop().is_some_and(|byte: u8| byte & 0xc0 == 0x80) {}
            }
            key => line.push(key),
        }
    }
    Ok(line)
}

/// Unlike other text files, a secret keeps its line ends and is never guessed to be in a legacy encoding.
fn decoded(bytes: Vec<u8>) -> Option<String> {
    // An error means that it is not text.
    match bytes.as_slice() {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => formats::text::decode(&bytes).ok(),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        _ => String::from_utf8(bytes).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_single_line_is_left_out_and_that_of_a_key_file_is_not() {
        for (text, value) in [
            ("hunter2\n", "hunter2"),
            ("hunter2\r\n", "hunter2"),
            ("hunter2", "hunter2"),
            ("hunter2\n\n", "hunter2"),
            (" hunter2 ", " hunter2 "),
            ("BEGIN\nabc\nEND\n", "BEGIN\nabc\nEND\n"),
        ] {
            assert_eq!(without_end(text.to_owned()), value);
        }
    }

    #[test]
    fn typing_errors_can_be_taken_back() {
        let line = |keys: &[u8]| typed(&mut &keys[..]);
        assert_eq!(line(b"wrong\x15hunn\x7fter2\rmore").unwrap(), b"hunter2");
        assert_eq!(line("aé\x7fb\n".as_bytes()).unwrap(), b"ab");
        let error = line(b"hun\x03").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Interrupted);
    }

    #[test]
    fn a_byte_order_mark_is_not_part_of_the_value() {
        for bytes in [&b"\xef\xbb\xbfab"[..], b"\xff\xfea\0b\0"] {
            assert_eq!(decoded(bytes.to_vec()).as_deref(), Some("ab"));
        }
    }
}
