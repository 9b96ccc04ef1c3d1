//! What a job does not see of its machine. In a mount namespace of its own there is an empty, read-only directory in the
//! place of the node's, with nothing but the job's own work in it, and the job's temporary directory is `/tmp`; in a
//! process namespace of its own it sees and signals nobody but itself.
//!
//! Where the node is root, root makes the namespaces and the job becomes another user in them. Elsewhere they belong to a
//! user namespace, over which the job has no rights once it runs its command: it cannot take the covers off; and since the
//! node's processes are outside, it can neither trace them nor look through their `/proc` entries (`user_namespaces(7)`,
//! `ptrace(2)`).

use std::fs::{DirEntry, File};
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::thread::{
    CapabilitySet, LinkNameSpaceType, UnshareFlags, capabilities,
    configure_capability_in_ambient_set, move_into_link_name_space, set_capabilities,
};
use sys_mount::{Mount, MountFlags, PropagationType};

use types::WORKSPACE_PATH;

use super::overlay;
use crate::attempt::workspace_plan::DataMount;
use crate::sandbox::gpu_devices::{self, DEVICES};
use crate::sandbox::protection::Confinement;
use crate::workspace::data::PARENT_MARK;
use crate::workspace::outputs::shared_memory::SHARED_MEMORY;

/// Room for the cover: some directory names.
const COVER_OPTIONS: &str = "size=64k,mode=0755";
/// Where the machine's `/dev` is, within a job's copy of it.
const ORIGINAL_DEVICES: &str = ".host";
/// Directories for everybody's temporary files.
const SHARED_TEMPORARY: [&str; 2] = ["/tmp", "/var/tmp"];
/// Overlayfs acts with the capabilities of the process that mounted it, and its work directory has mode 000. The command gets neither.
const MOUNT_CAPABILITIES: CapabilitySet =
    CapabilitySet::SYS_ADMIN.union(CapabilitySet::DAC_OVERRIDE);

/// What of the node's directory is the job's own.
#[derive(Clone, Copy, Debug)]
pub(super) struct Own<'a> {
    /// Directories that it may change.
    pub(super) kept: &'a [PathBuf],
    /// The one that becomes `/tmp`.
    pub(super) temporary: Option<&'a Path>,
    /// The one that is mounted at [`WORKSPACE_PATH`].
    pub(super) workspace: Option<&'a Path>,
    /// The one with its data sets.
    pub(super) data: Option<&'a Path>,
    /// Where those appear in its working tree.
    pub(super) data_mounts: &'a [DataMount],
    /// The value of [`gpu_devices::VARIABLE`], if other GPUs are hidden.
    pub(super) gpu_devices: Option<&'a str>,
}

/// Makes children of this process the first ones of a process namespace, and runs `make`, which makes one. This process
/// must be root; it stays where it is, and so do its later threads and children.
pub(super) fn with_own_processes<T>(make: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let own = File::open("/proc/self/ns/pid")?;
    unshare(UnshareFlags::NEWPID)?;
    let made = make();
    // Or no thread could be made any more (clone(2)).
    move_into_link_name_space(own.as_fd(), Some(LinkNameSpaceType::ProcessID))?;
    made
}

/// The same for who is not root: the next child is the first one of a process namespace and has the right to mount what
/// belongs there. This process must have one thread, and has no other use afterwards.
pub(super) fn enter_as_user() -> io::Result<()> {
    enter_namespaces(UnshareFlags::NEWNS | UnshareFlags::NEWPID)?;
    let mut own = capabilities(None)?;
    own.inheritable = MOUNT_CAPABILITIES;
    set_capabilities(None, own)?;
    for capability in MOUNT_CAPABILITIES {
        configure_capability_in_ambient_set(capability, true)?;
    }
    Ok(())
}

/// Covers what a job is not to see. This process must have one thread; where the job is kept apart it is the first of its
/// process namespace.
pub(super) fn cover(confinement: &Confinement, own: &Own<'_>) -> io::Result<()> {
    if confinement.hidden.is_none() && own.workspace.is_none() {
        return Ok(());
    }
    if rustix::process::geteuid().is_root() || !confinement.is_apart {
        enter_mount_namespace()?;
    }
    if let (Some(allowed), Some(staging)) = (own.gpu_devices, own.temporary) {
        hide_other_gpus(allowed, staging)?;
    }
    if let (Some(work), Some(temporary)) = (own.workspace, own.temporary) {
        overlay::mount_inputs(own.data_mounts, work, temporary)?;
    }
    let workspace = own.workspace.map(File::open).transpose()?;
    let parent = own
        .temporary
        .filter(|temporary| !confinement.is_apart && temporary.join(PARENT_MARK).exists());
    let layers = parent.map(overlay::temporary_layers).transpose()?;
    if let Some(hidden) = &confinement.hidden {
        hide(Path::new(hidden), confinement, own)?;
    }
    if let Some((temporary, layers)) = parent.zip(layers) {
        own_parent(temporary, &layers, own.data_mounts)?;
    }
    workspace.map_or(Ok(()), |tree| show(&tree, Path::new(WORKSPACE_PATH)))
}

/// Sends new files in `..` to the job's temporary directory. The node's entries there stay shared.
///
/// With an overlay, the mount points are no entries of `$TMPDIR`, so the job can empty that.
fn own_parent(temporary: &Path, layers: &[File; 3], inputs: &[DataMount]) -> io::Result<()> {
    let place = (Path::new(WORKSPACE_PATH).parent()).expect("the working tree is not the root");
    let open = |path: &Path| {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        rustix::fs::open(path, flags, Mode::empty()).map(File::from)
    };
    let mut shown = Vec::new();
    for entry in std::fs::read_dir(place)? {
        let entry = entry?;
        // The job's inputs and output directories take precedence.
        match open(&temporary.join(entry.file_name())).or_else(|_| open(&entry.path())) {
            Ok(file) => shown.push((file, entry.path())),
            Err(Errno::NOENT) => {} // It was deleted meanwhile.
            Err(error) => return Err(error.into()),
        }
    }
    for path in inputs
        .iter()
        .filter_map(|one| one.place.strip_prefix("../"))
    {
        shown.push((open(&temporary.join(path))?, place.join(path)));
    }

    if overlay::mount_temporary(layers, place).is_err() {
        // Without overlayfs, only a job that has something beside its checkout gets its own.
        let mut entries = std::fs::read_dir(temporary)?.flatten();
        return match entries.any(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")) {
            true => bind(&File::open(temporary)?, place),
            false => Ok(()),
        };
    }
    for (file, path) in shown {
        if path == Path::new(WORKSPACE_PATH) || path.is_symlink() {
            continue;
        }
        match bind(&file, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {} // The same.
            bound => bound?,
        }
    }
    Ok(())
}

pub(super) fn enter_mount_namespace() -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return enter_namespaces(UnshareFlags::NEWNS);
    }
    unshare(UnshareFlags::NEWNS)?;
    // What is mounted here stays here; what the machine mounts later is seen.
    let slave = MountFlags::from_bits_retain(PropagationType::SLAVE.bits());
    mount(MountFlags::REC | slave, "none", Path::new("/"))
}

fn hide(hidden: &Path, confinement: &Confinement, own: &Own<'_>) -> io::Result<()> {
    let visible = confinement.visible.iter().map(Path::new);
    let kept: Vec<&Path> = own.kept.iter().map(PathBuf::as_path).collect();
    let open = |path: &&Path| File::open(path);
    let kept_files: Vec<File> = kept.iter().map(open).collect::<io::Result<_>>()?;
    let visible: Vec<&Path> = visible.collect();
    let visible_files: Vec<File> = visible.iter().map(open).collect::<io::Result<_>>()?;
    let data = own.data.filter(|data| visible.contains(data));
    // Without overlayfs the data sets are read-only as a whole.
    let layers = data.and_then(|data| overlay::layers(data).ok());
    if let Some(temporary) = own.temporary.filter(|_| confinement.is_apart) {
        own_temporary(temporary, &confinement.shown, hidden)?;
    }
    mount_cover(hidden, MountFlags::empty())?;
    for (file, path) in kept_files.iter().zip(&kept) {
        show(file, path)?;
    }
    for (file, path) in visible_files.iter().zip(&visible) {
        if layers
            .as_ref()
            .is_some_and(|layers| data == Some(path) && overlay::mount(file, layers, path).is_ok())
        {
            continue;
        }
        show(file, path)?;
        let flags = MountFlags::REMOUNT | MountFlags::BIND | MountFlags::RDONLY;
        mount(flags | MountFlags::NOSUID | MountFlags::NODEV, "none", path)?;
    }
    mount_cover(hidden, MountFlags::REMOUNT | MountFlags::RDONLY)?;
    if confinement.is_apart {
        if !confinement.shares_memory {
            own_shared_memory()?;
        }
        let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
        let proc = Mount::builder().fstype("proc").flags(flags);
        proc.mount("proc", "/proc")?;
    }
    Ok(())
}

/// Replaces `/dev` by a copy without the other GPUs. The copy is assembled in a file system mounted over `staging`.
fn hide_other_gpus(allowed: &str, staging: &Path) -> io::Result<()> {
    let entries = std::fs::read_dir(DEVICES)?.collect::<io::Result<Vec<_>>>()?;
    let (hidden, shown): (Vec<_>, Vec<_>) = entries
        .iter()
        .partition(|entry| gpu_devices::is_hidden(&entry.path(), allowed));
    if hidden.is_empty() {
        return Ok(());
    }
    mount_cover(staging, MountFlags::empty())?;

    // The kernel opens `ptmx` only beside its `pts` directory, within one mount. It is therefore a link into the
    // original `/dev`, in which the hidden GPUs are covered.
    let original = staging.join(ORIGINAL_DEVICES);
    show(&File::open(DEVICES)?, &original)?;
    for entry in hidden {
        let gpu = original.join(entry.file_name());
        mount(MountFlags::BIND, "/dev/null", &gpu)?;
    }

    for entry in shown {
        match copy_device(entry, &staging.join(entry.file_name())) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {} // It was unplugged meanwhile.
            copied => copied?,
        }
    }
    mount_cover(staging, MountFlags::REMOUNT | MountFlags::RDONLY)?;
    mount(MountFlags::MOVE, staging, Path::new(DEVICES))
}

fn copy_device(entry: &DirEntry, copy: &Path) -> io::Result<()> {
    let kind = entry.file_type()?;
    if kind.is_symlink() {
        return symlink(std::fs::read_link(entry.path())?, copy);
    }
    if entry.file_name() == "ptmx" {
        return symlink(Path::new(ORIGINAL_DEVICES).join("ptmx"), copy);
    }
    match kind.is_dir() {
        true => std::fs::create_dir(copy)?,
        false => drop(File::create(copy)?),
    }
    mount(MountFlags::BIND | MountFlags::REC, entry.path(), copy)
}

/// What programs leave in shared memory goes with the job, and no other job sees it. It counts as memory of the job.
fn own_shared_memory() -> io::Result<()> {
    unshare(UnshareFlags::NEWIPC)?;
    if !Path::new(SHARED_MEMORY).is_dir() {
        return Ok(());
    }
    let memory = Mount::builder()
        .fstype("tmpfs")
        .data("mode=1777")
        .flags(MountFlags::NOSUID | MountFlags::NODEV);
    memory.mount("tmpfs", SHARED_MEMORY).map(drop)
}

/// Puts the job's temporary directory in the place of everybody's, and into it what the job asked for of those.
fn own_temporary(temporary: &Path, shown: &[String], hidden: &Path) -> io::Result<()> {
    let temporary = File::open(temporary)?;
    let below = |path: &&Path| {
        SHARED_TEMPORARY
            .iter()
            .any(|shared| path.starts_with(shared))
    };
    let shown = shown.iter().map(Path::new).filter(below);
    // What is not there is told by whoever looks for it.
    let shown: Vec<_> = shown
        .filter_map(|path| Some((File::open(path).ok()?, path)))
        .collect();
    for shared in SHARED_TEMPORARY.map(Path::new) {
        if shared.is_dir() {
            bind(&temporary, shared)?;
        }
    }
    for (file, path) in shown {
        if !path.starts_with(hidden) {
            show(&file, path)?;
        }
    }
    // Where the node's directory is itself a temporary one.
    std::fs::create_dir_all(hidden)
}

fn mount_cover(hidden: &Path, flags: MountFlags) -> io::Result<()> {
    // Seen in here alone: the mounts of a namespace with fewer rights are slaves of those outside (`mount_namespaces(7)`).
    let cover = Mount::builder()
        .fstype("tmpfs")
        .data(COVER_OPTIONS)
        .flags(flags | MountFlags::NOSUID | MountFlags::NODEV);
    cover.mount("tmpfs", hidden).map(drop)
}

fn show(file: &File, path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)?;
    bind(file, path)
}

fn bind(file: &File, path: &Path) -> io::Result<()> {
    let source = format!("/proc/self/fd/{}", file.as_raw_fd());
    mount(MountFlags::BIND | MountFlags::REC, source, path)
}

fn mount(flags: MountFlags, source: impl AsRef<Path>, path: &Path) -> io::Result<()> {
    let mount = Mount::builder().fstype("none").flags(flags);
    mount.mount(source, path).map(drop)
}

/// In the new user namespace this user is itself, and nobody else is anybody.
fn enter_namespaces(others: UnshareFlags) -> io::Result<()> {
    let (user, group) = (rustix::process::getuid(), rustix::process::getgid());
    unshare(UnshareFlags::NEWUSER | others)?;
    std::fs::write("/proc/self/setgroups", "deny")?;
    let same = |id: u32| format!("{id} {id} 1");
    std::fs::write("/proc/self/uid_map", same(user.as_raw()))?;
    std::fs::write("/proc/self/gid_map", same(group.as_raw()))
}

fn unshare(flags: UnshareFlags) -> io::Result<()> {
    #[expect(
        deprecated,
        reason = "unsafe only for a shared table of files, which no flag here unshares"
    )]
    rustix::thread::unshare(flags)?;
    Ok(())
}
