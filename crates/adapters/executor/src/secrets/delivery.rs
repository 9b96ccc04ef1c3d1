//! Secrets on their way to a command: through sockets and memory, never through a file on a disk.

use std::fs::File;
use std::io::{self, Read, Seek as _, Write as _};

use rustix::fs::MemfdFlags;
use types::{GivenSecret, codec};

use crate::attempt::protocol::frame;

/// Most bytes of the secrets of one attempt, with their names: twice what their values may have.
const MAX_BYTES: usize = 128 << 10;

/// Settings of `pip` that `uv` knows under another name: who gives a private index to one means both.
const TWINS: [(&str, &str); 2] = [
    ("PIP_INDEX_URL", "UV_DEFAULT_INDEX"),
    ("PIP_EXTRA_INDEX_URL", "UV_INDEX"),
];

/// What [`read`] reads.
pub(crate) fn framed(secrets: &[GivenSecret]) -> Vec<u8> {
    frame(&secrets)
}

/// Reads secrets from whoever started this process, and nothing after them. From an empty input: none.
pub(crate) fn read(from: &mut impl Read) -> io::Result<Vec<GivenSecret>> {
    let mut length = [0; 4];
    match from.read_exact(&mut length) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(Vec::new()),
        Err(error) => return Err(error),
    }
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_BYTES {
        return Err(io::Error::other("the secrets are too long"));
    }
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes)?;
    codec::decode(&bytes, MAX_BYTES).map_err(io::Error::other)
}

/// A file in memory alone that holds them, to be the standard input of a process: writing it waits for nobody.
pub(crate) fn in_memory(secrets: &[GivenSecret]) -> io::Result<File> {
    let mut file = File::from(rustix::fs::memfd_create("secrets", MemfdFlags::CLOEXEC)?);
    file.write_all(&framed(secrets))?;
    file.rewind()?;
    Ok(file)
}

/// A text in memory alone, gone when the file is closed.
pub(crate) fn text_in_memory(text: &str) -> io::Result<File> {
    let mut file = File::from(rustix::fs::memfd_create("variables", MemfdFlags::CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    Ok(file)
}

/// The variables that carry them.
pub(crate) fn variables(secrets: &[GivenSecret]) -> impl Iterator<Item = (&str, &str)> {
    let pairs = secrets.iter();
    pairs.map(|one| (one.used.variable.as_str(), one.value.reveal()))
}

/// The same for the programs that build an environment, each in the words that it knows.
pub(crate) fn build_variables(secrets: &[GivenSecret]) -> Vec<(&str, &str)> {
    let mut all: Vec<_> = variables(secrets).collect();
    for (known, twin) in TWINS {
        let value = |name: &str| variables(secrets).find(|(own, _)| *own == name);
        if let (Some((_, given)), None) = (value(known), value(twin)) {
            all.push((twin, given));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use types::{SecretUse, SecretValue};

    use super::*;

    fn secret(variable: &str, value: &str) -> GivenSecret {
        GivenSecret {
            used: SecretUse {
                name: "NAME".to_owned(),
                variable: variable.to_owned(),
            },
            value: SecretValue::new(value.to_owned()).unwrap(),
        }
    }

    #[test]
    fn what_is_left_for_a_process_is_read_whole_and_nothing_after_it() {
        let secrets = vec![secret("A", "hunter2"), secret("B", &"x".repeat(32 << 10))];
        assert_eq!(read(&mut in_memory(&secrets).unwrap()).unwrap(), secrets);
        let mut more = framed(&secrets);
        more.extend_from_slice(b"next");
        let mut rest = &more[..];
        assert_eq!(read(&mut rest).unwrap(), secrets);
        assert_eq!(rest, b"next");
        assert_eq!(read(&mut &b""[..]).unwrap(), []);
        assert!(read(&mut &[255; 8][..]).is_err());
    }

    #[test]
    fn a_private_index_is_told_to_both_programs() {
        let secrets = [secret("PIP_INDEX_URL", "https://a:b@c/")];
        let told = build_variables(&secrets);
        assert!(told.contains(&("UV_DEFAULT_INDEX", "https://a:b@c/")));
        let both = [secrets[0].clone(), secret("UV_DEFAULT_INDEX", "https://d/")];
        assert_eq!(build_variables(&both).len(), 2);
    }
}
