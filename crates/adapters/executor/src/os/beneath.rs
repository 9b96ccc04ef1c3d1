//! Opens files beneath a directory without following symbolic links out of it.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{CWD, FileType, Mode, OFlags, fstat, openat};

/// Opens a file that [`find`] has found; nothing on the way to it may be a link.
///
/// # Errors
/// It is not there any more, or is something else by now.
pub(crate) fn open((work, below): (&Path, &str), path: &str) -> io::Result<File> {
    let (parent, name) = parent_of(&open_start(work, below)?, path)?;
    // Not to wait for the other end, should it be a pipe.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = openat(&parent, name, flags, Mode::empty())?;
    if FileType::from_raw_mode(fstat(&file)?.st_mode) != FileType::RegularFile {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(File::from(file))
}

/// The way to it may have had links from the beginning; what it leads to now is below `work`.
pub(crate) fn open_start(work: &Path, below: &str) -> io::Result<OwnedFd> {
    let work = work.canonicalize()?;
    let start = work.join(below).canonicalize()?;
    let way = start.strip_prefix(&work).map_err(io::Error::other)?;
    let mut directory = open_directory(CWD, &work)?;
    for part in way {
        directory = open_directory(&directory, part)?;
    }
    Ok(directory)
}

pub(crate) fn open_directory<F: std::os::fd::AsFd>(
    at: F,
    path: impl rustix::path::Arg,
) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(at, path, flags, Mode::empty())?)
}

/// The directory in which the last part of a path is, and that part.
pub(crate) fn parent_of<'a>(root: &OwnedFd, path: &'a str) -> io::Result<(OwnedFd, &'a str)> {
    let mut parent = root.try_clone()?;
    let Some((directories, name)) = path.rsplit_once('/') else {
        return Ok((parent, path));
    };
    for part in directories.split('/') {
        parent = open_directory(&parent, part)?;
    }
    Ok((parent, name))
}
