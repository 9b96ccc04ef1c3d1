//! Overlays let a job write among input files that are hard links to the node's own.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use sys_mount::{Mount, MountFlags};

use crate::attempt::workspace_plan::DataMount;
use crate::os::beneath;

fn create_directory(path: &Path) -> io::Result<File> {
    std::fs::create_dir_all(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o755))?;
    File::open(path)
}

fn path_of(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// The upper and the work directory of an overlay, beside `lower`.
pub(super) fn layers(lower: &Path) -> io::Result<[File; 2]> {
    let open = |name| create_directory(&lower.with_extension(name));
    Ok([open("added")?, open("work")?])
}

/// Shows `lower` at `path`, so that changes go to `upper`.
pub(super) fn mount(lower: &File, [upper, work]: &[File; 2], path: &Path) -> io::Result<()> {
    mount_with(&path_of(lower), [upper, work], path, "")
}

/// An empty layer below the job's temporary directory. Overlayfs caches failed lookups only in lower layers, so it shows what
/// this job looked for in `..`.
pub(super) fn lookup_layer(temporary: &Path) -> io::Result<File> {
    create_directory(&temporary.with_file_name("overlays/lookups"))
}

/// That layer, and those that make the job's temporary directory the upper one.
pub(super) fn temporary_layers(temporary: &Path) -> io::Result<[File; 3]> {
    let work = create_directory(&temporary.with_file_name("overlays/parent"))?;
    Ok([lookup_layer(temporary)?, File::open(temporary)?, work])
}

/// Covers `path` with those layers. It never syncs, because unmounting would otherwise flush the whole file system after each job.
pub(super) fn mount_temporary([empty, upper, work]: &[File; 3], path: &Path) -> io::Result<()> {
    let shared = File::open(path)?;
    let lower = format!("{}:{}", path_of(empty), path_of(&shared));
    mount_with(&lower, [upper, work], path, ",volatile")
}

fn mount_with(lower: &str, layers: [&File; 2], path: &Path, more: &str) -> io::Result<()> {
    std::fs::create_dir_all(path)?;
    let [upper, work] = layers.map(path_of);
    // The node reads the upper layer, so it must hold whole files at their own paths, whatever the kernel's defaults are.
    let features = match rustix::process::geteuid().is_root() {
        true => "index=off,metacopy=off,redirect_dir=off",
        false => "index=off,userxattr",
    };
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work},{features}{more}");
    let mount = Mount::builder()
        .fstype("overlay")
        .data(&options)
        .flags(MountFlags::NOSUID | MountFlags::NODEV);
    mount.mount("overlay", path).map(drop)
}

/// Each mount point is its own upper layer. Outside the job's namespace it therefore holds exactly what the job wrote there,
/// and outputs, checkpoints, artifacts and logs are read as anywhere else.
pub(super) fn mount_inputs(mounts: &[DataMount], work: &Path, temporary: &Path) -> io::Result<()> {
    for (index, DataMount { source, place }) in mounts.iter().enumerate() {
        let (base, place) =
            (place.strip_prefix("../")).map_or((work, place.as_str()), |place| (temporary, place));
        // The project's build has run in the working tree, so no link may be followed.
        let (parent, name) = beneath::parent_of(&File::open(base)?.into(), place)?;
        let upper = File::from(beneath::open_directory(parent, name)?);
        let scratch = create_directory(&work.with_file_name(format!("overlays/{index}")))?;
        let point = path_of(&upper);
        mount(&File::open(source)?, &[upper, scratch], Path::new(&point))?;
    }
    Ok(())
}

/// Whether the file system of `directory` can hold a writable overlay. This process must have its own mount namespace.
pub(super) fn probe(directory: &Path) -> io::Result<()> {
    let lower = directory.join("overlays/probe");
    mount(&create_directory(&lower)?, &layers(&lower)?, &lower)?;
    File::create(lower.join("file")).map(drop)
}
