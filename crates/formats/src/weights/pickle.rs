//! Finds the end of a Python pickle without running it, and the tensor storages to which it refers.

use std::collections::BTreeMap;
use std::io::{self, BufRead, ErrorKind, Read as _};

/// The first opcode, since protocol 2.
pub(super) const PROTO: u8 = 0x80;
const STOP: u8 = b'.';
const BINPERSID: u8 = b'Q';
const MEMOIZE: u8 = 0x94;
/// Longer arguments are skipped.
const MAX_NAME_BYTES: u64 = 64;
const MAX_LINE_BYTES: u64 = 4096;
const ELEMENT_BYTES: [(&str, u64); 5] = [
    ("Byte Char Bool", 1),
    ("Half BFloat16 Short", 2),
    ("Float Int", 4),
    ("Double Long ComplexFloat", 8),
    ("ComplexDouble", 16),
];

/// The bytes of each storage by its key; `None` for an unknown element type.
pub(super) type Storages = BTreeMap<u64, Option<u64>>;

/// A string of the tuple by which `torch.save` refers to a storage: its class, key, device and element count.
#[derive(Clone, Copy)]
enum Name {
    Class { element_bytes: Option<u64> },
    Key(u64),
}

/// Reads one pickle.
///
/// # Errors
/// `UnexpectedEof` if it is truncated; `Unsupported` if it has anything but opcodes.
pub(super) fn read(input: &mut impl BufRead) -> io::Result<Storages> {
    let mut storages = Storages::new();
    let (mut memo, mut memoized) = (BTreeMap::new(), 0);
    let (mut class, mut key, mut count) = (None, None, 0);
    let mut top = None;
    let mut bytes = Vec::new();
    loop {
        let mut opcode = [0];
        input.read_exact(&mut opcode)?;
        read_argument(input, opcode[0], &mut bytes)?;

        let previous = top.take();
        match opcode[0] {
            STOP => return Ok(storages),
            BINPERSID => {
                // The older format also refers to the source code of modules in this way.
                if let (Some(Name::Class { element_bytes }), Some(key)) = (class.take(), key) {
                    storages.insert(key, element_bytes.and_then(|one| one.checked_mul(count)));
                }
            }
            // Integers.
            b'K' | b'M' | b'J' | 0x8a => count = little_endian(&bytes),
            // Strings and classes.
            b'X' | b'U' | 0x8c | b'c' => top = name(&bytes)?,
            // STACK_GLOBAL turns the last string into a class, and FRAME can stand anywhere.
            0x93 | 0x95 => top = previous,
            // An object that occurs again is written as its index in the memo.
            b'h' | b'j' => top = memo.get(&little_endian(&bytes)).copied(),
            b'q' | b'r' | MEMOIZE => {
                let index = if bytes.is_empty() {
                    memoized
                } else {
                    little_endian(&bytes)
                };
                memo.extend(previous.map(|name| (index, name)));
                memoized += 1;
                top = previous;
            }
            _ => {}
        }
        match top {
            Some(Name::Class { .. }) => (class, key) = (top, None),
            Some(Name::Key(number)) => key = Some(number),
            None => {}
        }
    }
}

fn name(bytes: &[u8]) -> io::Result<Option<Name>> {
    let text = str::from_utf8(bytes).unwrap_or_default().trim_end();
    // joblib puts an array's raw bytes between the opcodes.
    if text == "NumpyArrayWrapper" {
        return Err(ErrorKind::Unsupported.into());
    }
    let Some(class) = text.strip_suffix("Storage") else {
        return Ok(text.parse().ok().map(Name::Key)); // Only numbers are keys.
    };
    let known =
        (ELEMENT_BYTES.iter()).find(|(names, _)| names.split(' ').any(|name| name == class));
    Ok(Some(Name::Class {
        element_bytes: known.map(|(_, bytes)| *bytes),
    }))
}

/// Leaves `bytes` empty if there is no argument, or a long one.
fn read_argument(input: &mut impl BufRead, opcode: u8, bytes: &mut Vec<u8>) -> io::Result<()> {
    let mut prefix = |width: usize| {
        let mut length = [0; 8];
        input.read_exact(&mut length[..width])?;
        io::Result::Ok(u64::from_le_bytes(length))
    };
    let length = match opcode {
        b'K' | b'h' | b'q' | PROTO | 0x82 => 1,
        b'M' | 0x83 => 2,
        b'J' | b'j' | b'r' | 0x84 => 4,
        b'G' | 0x95 => 8,
        b'C' | b'U' | 0x8a | 0x8c => prefix(1)?,
        b'B' | b'T' | b'X' | 0x8b => prefix(4)?,
        0x8d | 0x8e | 0x96 => prefix(8)?,
        // A module and a class.
        b'c' => return read_line(input, bytes).and_then(|()| read_line(input, bytes)),
        0x81 | 0x85..=0x89 | 0x8f..=MEMOIZE | 0x97 | 0x98 => 0,
        _ if b"().012NQR]abdelostu}".contains(&opcode) => 0,
        _ => return Err(ErrorKind::Unsupported.into()),
    };

    bytes.clear();
    let mut argument = input.take(length);
    if length > MAX_NAME_BYTES {
        io::copy(&mut argument, &mut io::sink())?;
    } else if length > 0 {
        argument.read_to_end(bytes)?;
    }
    match argument.limit() {
        0 => Ok(()),
        _ => Err(ErrorKind::UnexpectedEof.into()),
    }
}

fn read_line(input: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<()> {
    bytes.clear();
    input
        .take(MAX_LINE_BYTES)
        .read_until(b'\n', bytes)
        .map(drop)
}

fn little_endian(bytes: &[u8]) -> u64 {
    (bytes.iter().rev()).fold(0, |number, byte| number << 8 | u64::from(*byte))
}
