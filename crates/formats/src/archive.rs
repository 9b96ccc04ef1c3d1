//! The members of ZIP archives.

use std::io::{self, Read, Seek};

/// The size and CRC-32 of every member that is not JSON, in ascending order.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn checksums(file: impl Read + Seek) -> io::Result<Vec<(u64, u32)>> {
    let mut archive = zip::ZipArchive::new(file)?;
    let mut all = Vec::new();
    for index in 0..archive.len() {
        let member = archive.by_index_raw(index)?;
        if !member.name_raw().ends_with(b".json") {
            all.push((member.size(), member.crc32()));
        }
    }
    all.sort_unstable();
    Ok(all)
}
