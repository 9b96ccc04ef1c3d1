//! `uv`, which builds environments: the machine's own, or one that the node installs for itself by the machine's pip. And
//! Pythons that the machine lacks, which uv brings.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::Command;
use tokio::sync::Mutex;

use super::index;
use super::python::{self, Python};
use crate::os::programs::on_path;
use crate::os::remove_tree::remove_tree;

/// Longest time for its download: 20 MB.
const TOOL_TIMEOUT: Duration = Duration::from_secs(300);
/// After a failure, builds use pip for this many times as long as the failed installation took.
const BACKOFF_FACTOR: u32 = 3;

/// Longest time for the download of a Python: 40 MB.
const PYTHON_INSTALL_TIMEOUT: Duration = Duration::from_secs(600);
/// Variables of the node by which uv reaches where Pythons are: what their names begin or end with.
const REACH: [&str; 4] = ["UV_PYTHON_", "SSL_CERT_", "_PROXY", "_proxy"];

/// Finds or installs `uv`, once at a time.
#[derive(Debug)]
pub(crate) struct Tools {
    /// Where tools of the node's own are.
    pub(super) directory: PathBuf,
    /// When to try again, and why the last installation failed.
    failed: Mutex<Option<(Instant, String)>>,
    /// Who installs a Python.
    installing: Mutex<()>,
}

impl Tools {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            failed: Mutex::default(),
            installing: Mutex::default(),
        }
    }

    /// Where the Pythons are that the node installed.
    pub(super) fn pythons(&self) -> PathBuf {
        self.directory.join("python")
    }

    /// A Python that the machine lacks, as uv has it ready made.
    ///
    /// # Errors
    /// There is no uv, or it could not get one: why.
    pub(super) async fn python(
        &self,
        wanted: &str,
        variables: &[(String, String)],
    ) -> Result<Python, String> {
        let uv = self.any_uv(variables).await?;
        let _installing = self.installing.lock().await;
        let wanted = if wanted.is_empty() { "3" } else { wanted };
        let find = ["python", "find", "--no-project", wanted];
        let found = match self.ask_uv(&uv, &find, variables).await {
            Ok(found) => found,
            Err(_not_yet) => {
                self.ask_uv(&uv, &["python", "install", wanted], variables)
                    .await?;
                self.ask_uv(&uv, &find, variables).await?
            }
        };
        let program = PathBuf::from(found.trim());
        let python = python::ask(&program, variables).await;
        python.ok_or_else(|| format!("{} does not answer", program.display()))
    }

    /// uv, which is installed with any Python of the node if necessary.
    pub(super) async fn any_uv(&self, variables: &[(String, String)]) -> Result<PathBuf, String> {
        if let Some(uv) = self.known(variables) {
            return Ok(uv);
        }
        let any = python::any(variables).await;
        let any = any.map_err(|_none| "uv is not there, and cannot be installed".to_owned())?;
        let settings = index::settings(&any, &index::of_node(), variables).await;
        self.uv(&any, &[variables, &settings].concat()).await
    }

    async fn ask_uv(
        &self,
        uv: &Path,
        arguments: &[&str],
        variables: &[(String, String)],
    ) -> Result<String, String> {
        let reaches = |name: &str| {
            REACH
                .iter()
                .any(|part| name.starts_with(part) || name.ends_with(part))
        };
        let reach = std::env::vars_os().filter_map(|(name, value)| {
            let name = name.into_string().ok()?; // no text: none of them
            reaches(&name).then_some((name, value))
        });
        let pythons = self.pythons();
        let run = Command::new(uv)
            .args(arguments)
            .args(["--no-config", "--no-progress", "--color", "never"])
            .env_clear()
            .envs(reach)
            .envs(variables.iter().map(|(name, value)| (name, value)))
            .env("UV_PYTHON_INSTALL_DIR", &pythons)
            .env("UV_PYTHON_BIN_DIR", pythons.join("bin"))
            .env("UV_PYTHON_PREFERENCE", "only-managed")
            .env("UV_CACHE_DIR", self.directory.join("cache"))
            .current_dir("/")
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = match tokio::time::timeout(PYTHON_INSTALL_TIMEOUT, run).await {
            Ok(run) => run.map_err(|error| format!("{}: {error}", uv.display()))?,
            Err(_late) => {
                return Err(format!(
                    "uv took over {} s",
                    PYTHON_INSTALL_TIMEOUT.as_secs()
                ));
            }
        };
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<_> = said
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .collect();
        Err(lines.join("; "))
    }

    fn own_directory(&self) -> PathBuf {
        self.directory.join("uv")
    }

    /// Where the uv is that the node installed, if it did.
    pub(super) fn own_uv_directory(&self) -> Option<PathBuf> {
        Some(self.own_directory().join("bin")).filter(|directory| directory.is_dir())
    }

    /// The program, if it is there.
    pub(super) fn known(&self, variables: &[(String, String)]) -> Option<PathBuf> {
        let path = variables.iter().rev().find(|(name, _)| name == "PATH");
        let of_machine = path.and_then(|(_, path)| on_path("uv", path));
        let own = self.own_directory().join("bin/uv");
        of_machine.or_else(|| own.is_file().then_some(own))
    }

    /// The program.
    ///
    /// # Errors
    /// There is none and it cannot be installed: why.
    pub(super) async fn uv(
        &self,
        python: &Python,
        variables: &[(String, String)],
    ) -> Result<PathBuf, String> {
        let path = variables.iter().rev().find(|(name, _)| name == "PATH");
        if let Some(uv) = path.and_then(|(_, path)| on_path("uv", path)) {
            return Ok(uv);
        }
        let mut failed = self.failed.lock().await;
        let own = self.own_directory();
        let program = own.join("bin/uv");
        if program.is_file() {
            return Ok(program);
        }
        if let Some((retry_at, why)) = &*failed
            && Instant::now() < *retry_at
        {
            return Err(why.clone());
        }
        let began = Instant::now();
        match install(python, &own, variables).await {
            Ok(()) => {
                tracing::info!(path = %program.display(), "uv is installed for building environments");
                *failed = None;
                Ok(program)
            }
            Err(why) => {
                tracing::warn!(why, "uv cannot be installed: environments are built by pip");
                *failed = Some((
                    Instant::now() + began.elapsed() * BACKOFF_FACTOR,
                    why.clone(),
                ));
                Err(why)
            }
        }
    }
}

/// Installs into a directory beside and renames it, so that a cut leaves no half of it. A wheel only: nothing of it runs
/// as the node.
async fn install(
    python: &Python,
    own: &Path,
    variables: &[(String, String)],
) -> Result<(), String> {
    let new = own.with_extension("new");
    let text = |error: std::io::Error| error.to_string();
    remove_tree(&new).map_err(text)?;
    std::fs::create_dir_all(&new).map_err(text)?;
    let mut pip = index::pip(python);
    pip.arg("install")
        .args(["--no-input", "--no-deps", "--only-binary", ":all:"])
        // No --timeout: the node's index sends nothing until it has the whole file.
        .args(["--retries", "1", "--quiet", "--target"])
        .arg(&new)
        .arg("uv");
    run(&mut pip, variables).await?;
    std::fs::rename(&new, own).map_err(text)
}

/// Runs the installation. The error has pip's first line, which names the cause, and its last.
async fn run(command: &mut Command, variables: &[(String, String)]) -> Result<(), String> {
    let run = command
        .env_clear()
        .envs(variables.iter().map(|(name, value)| (name, value)))
        .current_dir("/")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = match tokio::time::timeout(TOOL_TIMEOUT, run).await {
        Ok(run) => run.map_err(|error| error.to_string())?,
        Err(_late) => return Err(format!("timed out after {} s", TOOL_TIMEOUT.as_secs())),
    };
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let mut lines = said.lines().filter(|line| !line.trim().is_empty());
    Err(match (lines.next(), lines.next_back()) {
        (Some(first), Some(last)) => format!("{first}; {last}"),
        (only, _) => only.map_or_else(|| output.status.to_string(), str::to_owned),
    })
}
