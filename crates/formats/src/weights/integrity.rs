//! Checks by its content whether a saved model is complete.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom};

use serde::Deserialize;
use serde::de::IgnoredAny;
use zip::{CompressionMethod, ZipArchive};

use super::pickle::{self, PROTO};

const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
/// Starts the format of `torch.save` before version 1.6, within the first bytes of a pickle.
const LEGACY_MAGIC: &[u8] = b"\x8a\x0a\x6c\xfc\x9c\x46";
/// The magic number, the version, the platform, the saved object and the keys of its storages.
const LEGACY_PICKLES: usize = 5;
/// What `torch.save` writes even if it cannot pickle the object.
const PYTORCH_METADATA: [&str; 3] = ["/version", "/byteorder", "/serialization_id"];
const BUFFER_BYTES: usize = 1 << 16;

/// What a file's content shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Integrity {
    /// It has everything that it declares.
    Complete,
    /// It is truncated, or fails its checksums.
    Broken,
    /// Its format does not tell, or it cannot be read.
    Unknown,
}

/// Whether `torch.save` wrote the file that starts with these bytes.
#[must_use]
pub fn is_of_pytorch(start: &[u8]) -> bool {
    let has = |part: &[u8], within| {
        start
            .windows(part.len())
            .take(within)
            .any(|bytes| bytes == part)
    };
    start.starts_with(ZIP_MAGIC) && has(b"/data.pkl", 300)
        || start.starts_with(&[PROTO]) && has(LEGACY_MAGIC, 12)
}

/// Whether a file that starts with these bytes has a format in which libraries save models or arrays.
#[must_use]
pub fn is_serialized(start: &[u8]) -> bool {
    // The last two are gzip and zlib, with which joblib compresses.
    const MAGIC: [&[u8]; 10] = [
        ZIP_MAGIC,
        b"{\"learner\":", // XGBoost
        b"{L\0\0\0\0\0\0\0\x07learner",
        b"tree\nversion=", // LightGBM
        b"CBM1",           // CatBoost
        b"\x89HDF",
        b"\x93NUMPY",
        b"GGUF",
        b"\x1f\x8b",
        b"\x78\x5e",
    ];
    matches!(
        start,
        [PROTO, 2..=5, ..] | [_, _, _, 0, 0, 0, 0, 0, b'{', b'"', ..]
    ) || MAGIC.iter().any(|magic| start.starts_with(magic))
}

/// Checks a file of `torch.save`, a pickle, or a ZIP, safetensors or JSON file. It may read all of it.
pub fn check(path: &str, file: impl Read + Seek) -> Integrity {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, file);
    let Ok(start) = input.fill_buf() else {
        return Integrity::Unknown;
    };
    let extension = path.rsplit('.').next();
    let checked = match start {
        // A shard of a distributed checkpoint is any number of archives.
        _ if extension == Some("distcp") => Ok(Integrity::Unknown),
        [] if super::is_model(path) => Ok(Integrity::Broken),
        start if start.starts_with(ZIP_MAGIC) => archive(input),
        start if is_of_pytorch(start) => legacy(input),
        [_, _, _, 0, 0, 0, 0, 0, b'{', b'"', ..] => safetensors(input),
        [PROTO, 2..=5, ..] => pickles(input),
        [b'{' | b'[', ..] if extension == Some("json") => json(input),
        _ => Ok(Integrity::Unknown),
    };
    checked.unwrap_or_else(|error| match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::InvalidData => Integrity::Broken,
        _ => Integrity::Unknown,
    })
}

/// Writers also close an archive after an exception, so one that opens may still lack members.
fn archive(input: impl Read + Seek) -> io::Result<Integrity> {
    let mut archive = ZipArchive::new(input)?;
    // Another archive precedes it, or it is a member of a truncated one.
    if archive.offset() != 0 {
        return Ok(Integrity::Unknown);
    }
    for index in 0..archive.len() {
        let member = archive.by_index_raw(index)?;
        // PyTorch has an option to omit checksums.
        let is_checkable = member.compression() == CompressionMethod::Stored && member.crc32() != 0;
        drop(member);
        if is_checkable {
            io::copy(&mut archive.by_index(index)?, &mut io::sink())?;
        }
    }

    let names = archive.file_names().collect::<Result<Vec<_>, _>>()?;
    let is_metadata = |name: &str| PYTORCH_METADATA.iter().any(|end| name.ends_with(end));
    if names.iter().all(|name| is_metadata(name)) {
        return Ok(Integrity::Broken);
    }
    let root_of = |name: &str| {
        name.strip_suffix("/data.pkl")
            .filter(|root| !root.contains('/'))
            .map(str::to_owned)
    };
    let Some(root) = names.iter().find_map(|name| root_of(name)) else {
        return Ok(Integrity::Unknown);
    };
    let storages = pickle::read(&mut BufReader::new(
        archive.by_name(&format!("{root}/data.pkl"))?,
    ))?;
    let is_present = |key| {
        archive
            .index_for_name(&format!("{root}/data/{key}"))
            .is_some()
    };
    Ok(complete_if(storages.keys().all(is_present)))
}

fn legacy(mut input: impl BufRead + Seek) -> io::Result<Integrity> {
    let mut storages = BTreeMap::new();
    for _ in 0..LEGACY_PICKLES {
        storages.extend(pickle::read(&mut input)?);
    }
    // Each storage follows its element count.
    let add = |sum: u64, bytes: Option<u64>| sum.checked_add(8)?.checked_add(bytes?);
    let end = storages
        .into_values()
        .try_fold(input.stream_position()?, add);
    reaches(input, end.ok_or(ErrorKind::Unsupported)?)
}

/// A program may dump several objects into one file.
fn pickles(mut input: impl BufRead) -> io::Result<Integrity> {
    loop {
        match input.fill_buf()? {
            [] => return Ok(Integrity::Complete),
            [PROTO, ..] => drop(pickle::read(&mut input)?),
            _ => return Ok(Integrity::Unknown),
        }
    }
}

fn safetensors(mut input: impl Read + Seek) -> io::Result<Integrity> {
    #[derive(Deserialize)]
    struct Tensor {
        #[serde(default)]
        data_offsets: [u64; 2],
    }

    let mut length = [0; 8];
    input.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    let tensors: BTreeMap<String, Tensor> =
        serde_json::from_reader((&mut input).take(length)).map_err(|error| json_error(&error))?;
    let end = tensors.values().map(|tensor| tensor.data_offsets[1]).max();
    reaches(input, end.unwrap_or(0).saturating_add(8 + length))
}

fn json(input: impl Read) -> io::Result<Integrity> {
    serde_json::from_reader::<_, IgnoredAny>(input).map_err(|error| json_error(&error))?;
    Ok(Integrity::Complete)
}

/// A syntax error may be an extension of JSON, such as `NaN`.
fn json_error(error: &serde_json::Error) -> ErrorKind {
    if error.is_eof() {
        ErrorKind::UnexpectedEof
    } else {
        ErrorKind::Unsupported
    }
}

fn reaches(mut input: impl Seek, end: u64) -> io::Result<Integrity> {
    Ok(complete_if(input.seek(SeekFrom::End(0))? >= end))
}

const fn complete_if(is_complete: bool) -> Integrity {
    if is_complete {
        Integrity::Complete
    } else {
        Integrity::Broken
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// One storage of two floats, whose key is in the memo.
    const LEGACY: &[u8] = b"\x80\x02\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19.\x80\x02N.\x80\x02N.\
        \x80\x02U\x017q\x00(U\x07storagectorch\nFloatStorage\nh\x00U\x03cpuK\x02NtQ.\x80\x02].\x02\0\0\0\0\0\0\0........";
    const SAFETENSORS: &[u8] = b"\x1c\0\0\0\0\0\0\0{\"w\":{\"data_offsets\":[0,4]}}....";

    fn of(path: &str, content: &[u8]) -> Integrity {
        check(path, io::Cursor::new(content))
    }

    #[test]
    fn a_file_is_broken_wherever_it_is_cut() {
        for (path, content) in [
            ("a", LEGACY),
            ("a", SAFETENSORS),
            ("a", b"\x80\x04\x8c\x0a..........\x94."),
            ("a.json", br#"{"steps": [1, 2]}"#),
        ] {
            assert_eq!(of(path, content), Integrity::Complete);
            for length in 10..content.len() {
                assert_eq!(of(path, &content[..length]), Integrity::Broken, "{length}");
            }
        }
    }

    #[test]
    fn an_extension_of_a_format_is_not_broken() {
        for (path, content) in [
            ("a.json", &b"[NaN]"[..]),
            ("a.json", b"{}\n{}\n"),
            (
                "a.pkl",
                b"\x80\x04\x8c\x11NumpyArrayWrapperB\xff\xff\xff\0.",
            ),
            ("done", b""),
        ] {
            assert_eq!(of(path, content), Integrity::Unknown);
        }
    }

    proptest! {
        #[test]
        fn a_pickle_without_its_last_opcode_is_never_complete(rest in prop::collection::vec(any::<u8>(), 0..200)) {
            prop_assert_ne!(of("a", &[b"\x80\x04", &rest[..], b"N"].concat()), Integrity::Complete);
        }
    }
}
