//! The content of ZIP archives and gzip files.

use std::io::{self, Read, Seek};

/// The content of a gzip file.
pub fn gunzipped(file: impl Read) -> impl Read {
    flate2::read::MultiGzDecoder::new(file)
}

/// The size and CRC-32 of every member that is not JSON, in ascending order.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn checksums(file: impl Read + Seek) -> io::Result<Vec<(u64, u32)>> {
    checksums_where(file, |name| !name.ends_with(".json"))
}

/// The size and CRC-32 of the members whose names pass a test, in ascending order.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn checksums_where(
    file: impl Read + Seek,
    is_wanted: impl Fn(&str) -> bool,
) -> io::Result<Vec<(u64, u32)>> {
    let mut archive = zip::ZipArchive::new(file)?;
    let mut all = Vec::new();
    for index in 0..archive.len() {
        let member = archive.by_index_raw(index)?;
        if is_wanted(member.name()) {
            all.push((member.size(), member.crc32()));
        }
    }
    all.sort_unstable();
    Ok(all)
}

/// The path below the top directory, the size and the CRC-32 of every member. `torch.save` names that directory after its file.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn members(file: impl Read + Seek) -> io::Result<Vec<(String, u64, u32)>> {
    let mut archive = zip::ZipArchive::new(file)?;
    let count = archive.len();
    let member = |index| {
        let member = archive.by_index_raw(index)?;
        let name = member.name();
        let below = name.split_once('/').map_or(name, |(_, rest)| rest);
        Ok((below.to_owned(), member.size(), member.crc32()))
    };
    (0..count).map(member).collect()
}
