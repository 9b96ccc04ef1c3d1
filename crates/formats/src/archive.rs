//! The content of ZIP and tar archives, and of gzip files.

use std::io::{self, Read, Seek};

/// The content of a gzip file.
pub fn gunzipped(file: impl Read) -> impl Read {
    flate2::read::MultiGzDecoder::new(file)
}

/// A file in an archive.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// Its path in the archive.
    pub name: String,
    /// Its size and CRC-32.
    pub checksum: (u64, u32),
}

/// The size and CRC-32 of every member that is not JSON, in ascending order.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn checksums(file: impl Read + Seek) -> io::Result<Vec<(u64, u32)>> {
    let members = zip_members(file)?.into_iter();
    let wanted = members.filter(|member| member.name.strip_suffix(".json").is_none());
    let mut all = Vec::from_iter(wanted.map(|member| member.checksum));
    all.sort_unstable();
    Ok(all)
}

/// The members of a ZIP archive, in its order.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn zip_members(file: impl Read + Seek) -> io::Result<Vec<Member>> {
    let mut archive = zip::ZipArchive::new(file)?;
    let count = archive.len();
    let member = |index| {
        let member = archive.by_index_raw(index)?;
        Ok(Member {
            name: member.name()?.into_owned(),
            checksum: (member.size(), member.crc32()),
        })
    };
    (0..count).map(member).collect()
}

/// The members of a tar archive, in its order.
///
/// # Errors
/// The file is no tar archive, or cannot be read.
pub fn tar_members(file: impl Read) -> io::Result<Vec<Member>> {
    let mut archive = tar::Archive::new(file);
    let members = archive.entries()?.map(|entry| {
        let mut entry = entry?;
        let mut crc = flate2::CrcWriter::new(io::sink());
        let size = io::copy(&mut entry, &mut crc)?;
        Ok(Member {
            name: String::from_utf8_lossy(&entry.path_bytes()).into_owned(),
            checksum: (size, crc.crc().sum()),
        })
    });
    members.collect()
}

/// The path below the top directory, the size and the CRC-32 of every member. `torch.save` names that directory after its file.
///
/// # Errors
/// The file is no ZIP archive, or cannot be read.
pub fn members(file: impl Read + Seek) -> io::Result<Vec<(String, u64, u32)>> {
    let below_top = |Member { name, checksum }| {
        let below = name.split_once('/').map_or(&*name, |(_, rest)| rest);
        (below.to_owned(), checksum.0, checksum.1)
    };
    Ok(zip_members(file)?.into_iter().map(below_top).collect())
}
