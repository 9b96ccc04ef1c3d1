//! Checksums of installed Python packages. A version does not identify a wheel, and `pip install --find-links` records no origin.

use std::path::Path;

/// The file of an environment's description that holds the lines of [`checksum_line`].
pub const CHECKSUMS: &str = "muster-checksums";
/// The record of a package with 100,000 files fits.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// A checksum of the modules that a `.dist-info` directory records. `None` unless pip or uv installed it from a wheel for all
/// platforms, because other builds differ between machines.
fn checksum(info: &Path) -> Option<String> {
    let read = |name: &str| {
        let path = info.join(name);
        let is_small =
            (path.metadata()).is_ok_and(|one| one.is_file() && one.len() <= MAX_FILE_BYTES);
        std::fs::read_to_string(is_small.then_some(path)?).ok() // Then nothing is compared.
    };
    if !["pip", "uv"].contains(&read("INSTALLER")?.trim()) || !read("WHEEL")?.contains("-none-any")
    {
        return None;
    }

    // Installers rewrite the scripts, which are outside the directory of packages.
    let record = read("RECORD")?;
    let is_module = |line: &&str| line.contains(".py,sha256=") && !line.starts_with("..");
    let mut modules = Vec::from_iter(record.lines().filter(is_module));
    modules.sort_unstable();
    let sum = crc_fast::checksum(
        crc_fast::CrcAlgorithm::Crc32Iscsi,
        modules.concat().as_bytes(),
    );
    Some(format!("{sum:08x}"))
}

/// The name of a `.dist-info` directory and its checksum.
#[must_use]
pub fn checksum_line(info: &Path) -> Option<String> {
    let name = info.file_stem()?.to_str()?;
    Some(format!("{name} {}\n", checksum(info)?))
}

/// The packages among `lines` that a virtual environment has in the same version with other modules, such as `six-1.15.0`.
#[must_use]
pub fn different_in<'a>(environment: &Path, lines: &'a str) -> Vec<&'a str> {
    let versions = environment
        .join("lib")
        .read_dir()
        .into_iter()
        .flatten()
        .flatten();
    let places = Vec::from_iter(versions.map(|entry| entry.path().join("site-packages")));
    let differs = |(name, expected): &(&str, &str)| {
        let mut infos = places
            .iter()
            .map(|place| place.join(format!("{name}.dist-info")));
        !name.contains('/') && infos.any(|info| checksum(&info).is_some_and(|own| own != *expected))
    };
    let packages = lines.lines().filter_map(|line| line.split_once(' '));
    packages.filter(differs).map(|(name, _)| name).collect()
}
