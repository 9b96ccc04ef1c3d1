//! Text files as editors, shells and spreadsheets save them.

use std::io;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

/// Reads a file with [`decode`].
///
/// # Errors
/// The file cannot be read, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Decodes UTF-8, UTF-16 with a byte-order mark, or else Windows-1252. Drops the mark and converts line ends to `\n`.
///
/// # Errors
/// The bytes contradict their byte-order mark, or contain NUL.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let unmarked = || match std::str::from_utf8(bytes) {
        Ok(_) => (UTF_8, 0),
        Err(_) => (WINDOWS_1252, 0),
    };
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or_else(unmarked);
    let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark_bytes..]);
    match text.filter(|text| !text.contains('\0')) {
        Some(text) => Ok(text.replace("\r\n", "\n").replace('\r', "\n")),
        None => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "not a text file; save it as UTF-8, or unpack it if it is compressed",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_common_encoding_and_line_end_gives_the_same_text() {
        let units = || "\u{feff}é\r\nb\r\n".encode_utf16();
        for saved in [
            "é\nb\n".as_bytes().to_vec(),
            "\u{feff}é\r\nb\r\n".as_bytes().to_vec(),
            "é\rb\r".as_bytes().to_vec(),
            b"\xe9\r\nb\r\n".to_vec(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(decode(&saved).unwrap(), "é\nb\n", "{saved:?}");
        }
    }

    #[test]
    fn binary_data_is_rejected() {
        for bytes in [&b"a\0b\0"[..], b"\xff\xfea", b"\xef\xbb\xbf\xe9"] {
            assert!(decode(bytes).is_err(), "{bytes:?}");
        }
    }
}
