//! The one codec for what is stored and what is sent: format version, checksum, bincode.
//!
//! Layout: `version: u8 | crc32: u32 LE | payload` with bincode 1.3, fixed-width integers, a size limit, trailing bytes
//! refused. The version names a data level. A value is always encoded at the lowest level that can hold it, so a value
//! that uses nothing new keeps its bytes, and with them its hashes and signatures (decision 018).

mod since;

use bincode::Options as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::since::{Requires, Since};

/// The highest data level that this build supports. Raise it once per release that adds to a stored or sent type, or
/// changes what a command does.
///
/// - 7: release 0.1.0.
/// - 8: the replicated data level, coded messages, and the ids of archived experiments.
pub const DATA_LEVEL: u32 = 9;
/// The level of the first release. Every later build reads it.
pub const OLDEST_LEVEL: u32 = 7;
/// The highest version byte that this build reads and writes.
pub const FORMAT_VERSION: u8 = version_of(DATA_LEVEL);
/// Bytes before the payload.
pub const HEADER_BYTES: usize = 5;
/// Largest message that any decoder accepts unless told less: what a Raft frame may hold.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// Why bytes were refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Fewer bytes than a header.
    #[error("{length} bytes are too few for a record")]
    Short {
        /// Bytes given.
        length: usize,
    },
    /// More bytes than the reader accepts.
    #[error("{length} bytes are over the limit of {limit}")]
    TooLong {
        /// Bytes given.
        length: usize,
        /// Bytes accepted.
        limit: usize,
    },
    /// Written by another format version.
    #[error(
        "format version {found} is unknown to this build (it knows 1 to {FORMAT_VERSION}): use the muster that wrote it, or a newer one"
    )]
    Version {
        /// Version byte found.
        found: u8,
    },
    /// The bytes are not those that were written.
    #[error("checksum {found:08x} does not match the stored {stored:08x}: the bytes are damaged")]
    Checksum {
        /// Of the bytes.
        found: u32,
        /// As written.
        stored: u32,
    },
    /// The payload is no such value.
    #[error("the payload does not decode")]
    Payload(#[source] bincode::Error),
}

fn options() -> impl bincode::Options {
    bincode::DefaultOptions::new()
        .with_fixint_encoding()
        .reject_trailing_bytes()
}

/// Encodes `value` with header, at the lowest level that can hold it.
///
/// # Panics
/// If `value` holds a type that bincode cannot write (a sequence of unknown length, a flattened
/// field): a mistake in the type, met by its first test.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut level = OLDEST_LEVEL;
    loop {
        let mut bytes = vec![version_of(level), 0, 0, 0, 0];
        let (written, needed) =
            since::at_level(level, || options().serialize_into(&mut bytes, value));
        if needed == level {
            written.expect("stored types have only plain fields of known length");
            let checksum = checksum(bytes[0], &bytes[HEADER_BYTES..]);
            bytes[1..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
            return bytes;
        }
        level = needed;
    }
}

/// The data level that a reader of these encoded bytes must support.
#[must_use]
pub fn level_of(bytes: &[u8]) -> u32 {
    bytes.first().map_or(OLDEST_LEVEL, |version| {
        u32::from(*version) + OLDEST_LEVEL - 1
    })
}

/// Whether these bytes are an intact record of any level, including levels that this build cannot decode.
#[must_use]
pub fn is_record(bytes: &[u8]) -> bool {
    let parts = bytes.split_at_checked(HEADER_BYTES);
    parts.is_some_and(|(header, payload)| header[1..] == checksum(header[0], payload).to_le_bytes())
}

const fn version_of(level: u32) -> u8 {
    (level - OLDEST_LEVEL + 1).to_le_bytes()[0]
}

/// From version 2 on the checksum covers the version too, so that damage cannot turn one level into another.
fn checksum(version: u8, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    if version > 1 {
        hasher.update(&[version]);
    }
    hasher.update(payload);
    hasher.finalize()
}

/// Decodes what [`encode`] wrote, refusing more than `limit` bytes.
///
/// # Errors
/// Too short, too long, another version, damaged, or not a `T`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8], limit: usize) -> Result<T, Error> {
    if bytes.len() > limit {
        return Err(Error::TooLong {
            length: bytes.len(),
            limit,
        });
    }
    let Some((header, payload)) = bytes.split_at_checked(HEADER_BYTES) else {
        return Err(Error::Short {
            length: bytes.len(),
        });
    };
    if !(1..=FORMAT_VERSION).contains(&header[0]) {
        return Err(Error::Version { found: header[0] });
    }
    let stored = u32::from_le_bytes([header[1], header[2], header[3], header[4]]);
    let found = checksum(header[0], payload);
    // A fuzzer does not find checksums; what is behind them is what it is for.
    if found != stored && !cfg!(fuzzing) {
        return Err(Error::Checksum { found, stored });
    }
    let options = options().with_limit(limit as u64);
    let (value, _) = since::at_level(level_of(bytes), || options.deserialize(payload));
    value.map_err(Error::Payload)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn other_version_is_refused_with_both_numbers() {
        let mut bytes = encode(&7_u32);
        bytes[0] = 9;
        let text = decode::<u32>(&bytes, 100).unwrap_err().to_string();
        assert!(
            text.contains("version 9") && text.contains("knows 1"),
            "{text}"
        );
    }

    #[test]
    fn trailing_and_hostile_lengths_are_errors() {
        assert!(decode::<u32>(&encode(&7_u64), 100).is_err());
        assert!(decode::<Vec<u8>>(&encode(&u64::MAX), 100).is_err());
        assert!(matches!(
            decode::<u32>(&encode(&7_u32), 8),
            Err(Error::TooLong { .. })
        ));
    }

    proptest! {
        #[test]
        fn any_flipped_bit_is_noticed(value in any::<(u64, String, Vec<u16>)>(), at in any::<prop::sample::Index>(), bit in 0_u8..8) {
            let mut bytes = encode(&value);
            let at = at.index(bytes.len());
            bytes[at] ^= 1 << bit;
            prop_assert!(decode::<(u64, String, Vec<u16>)>(&bytes, MAX_MESSAGE_BYTES).is_err());
        }

        #[test]
        fn garbage_never_panics(bytes in any::<Vec<u8>>()) {
            // The result does not matter here, only that there is one.
            drop(decode::<(u64, String, Vec<u16>)>(&bytes, MAX_MESSAGE_BYTES));
        }
    }
}
