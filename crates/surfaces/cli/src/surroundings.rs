//! What the process finds around it: who runs it, and the environment variables that matter.

use std::ffi::OsString;
use std::path::PathBuf;

/// Where the socket of the system service, or of a node that root started, lies.
pub(crate) const ROOT_SOCKET_DIRECTORY: &str = "/run/muster";

/// Who runs the process and where things lie for them. The only reader of environment variables in this crate,
/// but for clap's own and those of other tools.
#[derive(Clone, Debug)]
pub struct Surroundings {
    /// User id of the process.
    pub uid: u32,
    /// `XDG_RUNTIME_DIR`.
    pub runtime_directory: Option<PathBuf>,
    /// `XDG_CACHE_HOME`, else `$HOME/.cache`; none: nothing is cached.
    pub cache_directory: Option<PathBuf>,
    /// `MUSTER_TOKEN`, sent over TCP; `@FILE` reads it from a file.
    pub token: Option<String>,
    /// The job in which the process runs.
    pub job: Option<Job>,
    /// `NO_COLOR` is set and not empty (<https://no-color.org>).
    pub no_color: bool,
    /// The program that opens links: `BROWSER`, or `xdg-open` on a desktop.
    pub browser: Option<OsString>,
}

/// What a job's variables say about it.
#[derive(Clone, Debug)]
pub struct Job {
    pub(crate) experiment_id: String,
    /// The address of its node.
    pub(crate) url: String,
    /// The fingerprint of that node's certificate.
    pub(crate) pin: Option<String>,
}

impl Job {
    fn read() -> Option<Self> {
        let text = |name| Some(set(name)?.to_string_lossy().into_owned());
        let url = text("MUSTER_API")?
            .replace("//0.0.0.0:", "//127.0.0.1:")
            .replace("//[::]:", "//[::1]:");
        Some(Self {
            experiment_id: text("MUSTER_EXPERIMENT_ID")?,
            url: url.trim_end_matches("/api/v1").to_owned(),
            pin: text("MUSTER_API_PIN"),
        })
    }
}

impl Surroundings {
    /// Reads them.
    #[must_use]
    pub fn read() -> Self {
        let directory = |name| {
            set(name)
                .map(PathBuf::from)
                .filter(|path| path.is_absolute())
        };
        Self {
            uid: rustix::process::getuid().as_raw(),
            runtime_directory: directory("XDG_RUNTIME_DIR"),
            cache_directory: directory("XDG_CACHE_HOME")
                .or_else(|| directory("HOME").map(|home| home.join(".cache"))),
            token: set("MUSTER_TOKEN").map(|token| token.to_string_lossy().trim().to_owned()),
            job: Job::read(),
            no_color: set("NO_COLOR").is_some(),
            browser: set("BROWSER").or_else(|| {
                set("DISPLAY")
                    .or_else(|| set("WAYLAND_DISPLAY"))
                    .map(|_| "xdg-open".into())
            }),
        }
    }

    /// The directory in which a node that this user starts puts its socket `<node name>.sock`:
    /// `/run/muster` for root, else `$XDG_RUNTIME_DIR/muster`, else `/tmp/muster-<uid>`.
    #[must_use]
    pub fn own_socket_directory(&self) -> PathBuf {
        if self.uid == 0 {
            return ROOT_SOCKET_DIRECTORY.into();
        }
        match &self.runtime_directory {
            Some(directory) => directory.join("muster"),
            None => format!("/tmp/muster-{}", self.uid).into(),
        }
    }

    /// Where to look for a node, the user's own first, then the machine's.
    #[must_use]
    pub fn socket_directories(&self) -> Vec<PathBuf> {
        let mut directories = vec![self.own_socket_directory(), ROOT_SOCKET_DIRECTORY.into()];
        directories.dedup();
        directories
    }
}

/// A node's default data directory: `/var/lib/muster` for root, else below the user's data directory. None without `HOME`.
#[must_use]
pub fn default_data_directory() -> Option<PathBuf> {
    if rustix::process::geteuid().is_root() {
        return Some("/var/lib/muster".into());
    }
    let in_home = || Some(PathBuf::from(set("HOME")?).join(".local/share"));
    let data = set("XDG_DATA_HOME").map(PathBuf::from).or_else(in_home)?;
    Some(data.join("muster"))
}

/// The variables of the AWS SDK that are set: credentials, profile and endpoint.
pub(crate) fn aws_variables() -> Vec<(String, String)> {
    let texts = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))); // The SDK reads only text.
    texts.filter(|(name, _)| name.starts_with("AWS_")).collect()
}

/// A variable's value, if it is set and not empty.
fn set(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn surroundings(uid: u32, runtime: Option<&str>) -> Surroundings {
        Surroundings {
            uid,
            runtime_directory: runtime.map(PathBuf::from),
            cache_directory: None,
            token: None,
            no_color: false,
            job: None,
            browser: None,
        }
    }

    #[test]
    fn each_user_has_a_socket_directory_and_sees_that_of_root() {
        let directories = |uid, runtime| surroundings(uid, runtime).socket_directories();
        assert_eq!(
            directories(0, Some("/run/user/0")),
            [PathBuf::from("/run/muster")]
        );
        assert_eq!(
            directories(7, Some("/run/user/7")),
            ["/run/user/7/muster", "/run/muster"].map(PathBuf::from)
        );
        assert_eq!(
            directories(7, None),
            ["/tmp/muster-7", "/run/muster"].map(PathBuf::from)
        );
    }
}
