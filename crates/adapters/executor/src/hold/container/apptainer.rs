//! apptainer, which has neither a daemon nor root: it runs an image as whoever calls it, in namespaces of that user.

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::Command;

use super::{Setting, wait_for};
use crate::hold::init::{News, ToHolder};
use crate::hold::launch::become_user;
use crate::os::process_tree::{self, Process};

/// The first process inside of what apptainer runs, as it is called.
pub(in crate::hold) const APPTAINER_INIT: &str = "appinit";
/// Before 1.1.
pub(in crate::hold) const OLD_APPTAINER_INIT: &str = "sinit";

impl Setting<'_> {
    /// Gives up this process's rights, because apptainer runs as whoever calls it.
    pub(super) fn apptainer(&self) -> io::Result<Command> {
        self.account.map(become_user).transpose()?;
        rustix::thread::set_no_new_privs(true)?;
        let (container, temporary) = (self.container, &self.temporary);
        let mut command = Command::new(&container.program.path);
        command.args(["exec", "--containall", "--home", temporary, "--pwd"]);
        command
            .arg(self.working_directory)
            .args(container.gpu_arguments());
        for (source, path, read_only) in &self.places {
            let how = if *read_only { ":ro" } else { "" };
            command.args(["--bind", &format!("{source}:{path}{how}")]);
        }
        if std::path::Path::new(super::host::RDMA_DEVICES).is_dir() {
            command.args(["--bind", super::host::RDMA_DEVICES]);
        }
        // A file or a name with its kind is taken as it is; a bare name is one of a registry.
        let image = match container.image.starts_with('/') || container.image.contains("://") {
            true => container.image.clone(),
            false => format!("docker://{}", container.image),
        };
        command.arg(image).args(self.command);
        // It takes no home but by its option.
        let variables = self.variables.iter().filter(|(name, _)| *name != "HOME");
        command.envs(variables.map(|(name, value)| (format!("APPTAINERENV_{name}"), value)));
        if let Some(account) = self.account {
            // There it keeps images, and finds how to log in where they come from.
            match account.own_home() {
                Some(home) => drop(command.env("HOME", home)),
                None => drop(
                    command
                        .env("HOME", temporary)
                        .envs(images_of_the_homeless()),
                ),
            }
        }
        command.env("APPTAINER_TMPDIR", temporary);
        Ok(command)
    }
}

/// Runs it until the command has ended. Before somebody is inside it fetches and converts the image, which neither counts
/// for the command nor is to hear its signals; nor are the helpers that hold its files.
pub(super) fn run(command: &mut Command, holder: &mut ToHolder) -> io::Result<()> {
    let mut client = command.spawn()?;
    let own = client.id();
    let status = wait_for(&mut client, holder, || first_inside(own))?;
    let signal = status.signal().map(News::Signal);
    holder.tell(signal.unwrap_or_else(|| News::Code(status.code().unwrap_or_default())))
}

/// The first process inside of what apptainer runs below this one. When it has its name, the command has begun.
pub(in crate::hold) fn first_inside(above: u32) -> io::Result<Option<u32>> {
    let is_first =
        |process: &Process| [APPTAINER_INIT, OLD_APPTAINER_INIT].contains(&process.name.as_str());
    let below = process_tree::descendants(above)?;
    Ok(below.iter().find(|one| is_first(one)).map(|one| one.pid))
}

/// Where apptainer keeps fetched images for a user without a home of his own.
fn images_of_the_homeless() -> Option<(&'static str, PathBuf)> {
    let user = rustix::process::geteuid().as_raw();
    let place = PathBuf::from(format!("/var/tmp/muster-images-{user}"));
    // There already, as a rule.
    DirBuilder::new()
        .mode(0o700)
        .create(&place)
        .unwrap_or_default();
    let is_own = std::fs::symlink_metadata(&place)
        .is_ok_and(|known| known.is_dir() && known.uid() == user && known.mode() & 0o077 == 0);
    if !is_own {
        // Anybody may make it there, and what is in it is run.
        let place = place.display();
        let line = format!("image: fetched anew each time, since {place} is not this user's alone");
        writeln!(io::stderr(), "{line}").unwrap_or_default();
    }
    is_own.then_some(("APPTAINER_CACHEDIR", place))
}
