//! What an executable needs of the system that runs it.

use elf::ElfBytes;
use elf::abi::{EM_AARCH64, EM_X86_64};
use elf::endian::AnyEndian;

/// Read from an ELF file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requirements {
    /// `x86_64`, `arm64` or `other`.
    pub architecture: &'static str,
    /// The newest symbol version of glibc that it uses, as major and minor; none for a static program.
    pub glibc: Option<(u32, u32)>,
}

impl Requirements {
    /// # Errors
    /// The bytes are not an ELF file.
    pub fn of(program: &[u8]) -> Result<Self, String> {
        Self::parse(program).map_err(|error| format!("not a Linux executable: {error}"))
    }

    fn parse(program: &[u8]) -> Result<Self, elf::ParseError> {
        let file = ElfBytes::<AnyEndian>::minimal_parse(program)?;
        let mut glibc = None;
        if let (Some((symbols, _)), Some(versions)) =
            (file.dynamic_symbol_table()?, file.symbol_version_table()?)
        {
            for index in 0..symbols.len() {
                glibc = glibc.max(
                    versions
                        .get_requirement(index)?
                        .and_then(|needed| glibc_version(needed.name)),
                );
            }
        }
        let architecture = match file.ehdr.e_machine {
            EM_X86_64 => "x86_64",
            EM_AARCH64 => "arm64",
            _ => "other",
        };
        Ok(Self {
            architecture,
            glibc,
        })
    }
}

fn glibc_version(name: &str) -> Option<(u32, u32)> {
    let mut numbers = name
        .strip_prefix("GLIBC_")?
        .split('.')
        .map_while(|number| number.parse().ok()); // GLIBC_PRIVATE has none.
    Some((numbers.next()?, numbers.next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_requirements_of_this_program_are_read_and_a_script_is_refused() {
        let own = Requirements::of(&std::fs::read("/proc/self/exe").unwrap()).unwrap();
        assert_eq!(
            own.architecture,
            std::env::consts::ARCH.replace("aarch64", "arm64")
        );
        assert!(own.glibc >= Some((2, 17)), "{own:?}");
        assert!(glibc_version("GLIBC_2.2.5") < glibc_version("GLIBC_2.17"));
        assert!(Requirements::of(b"#!/bin/sh\n").is_err());
    }
}
