//! `clearml-agent` as a peer of `muster run`. A muster node is its server, because `ClearML`'s own needs containers.
//!
//! The agent is told to execute the task at once, so the figure leaves out the polling interval of its daemon.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tempfile::TempDir;
use tokio::process::Command;

use crate::muster::Cluster;

/// The environment cache is off without a file that names it.
const SETTINGS: &str = "agent.venvs_cache.path: ~/.clearml/venvs-cache\n";
const RUN: &str = r#"
id=$(clearml-task --project bench --name edit --script train.py --packages numpy --skip-task-init | sed -n 's/.*created id=//p')
exec clearml-agent execute --cpu-only --id "$id"
"#;

#[derive(Debug)]
pub(crate) struct Agent {
    programs: PathBuf,
    home: TempDir,
    variables: Vec<(String, String)>,
}

impl Agent {
    /// `environment` is a virtual environment with `clearml` and `clearml-agent`.
    pub(crate) async fn new(environment: &Path, cluster: &Cluster) -> anyhow::Result<Self> {
        let home = tempfile::tempdir()?;
        std::fs::write(home.path().join("clearml.conf"), SETTINGS)?;
        let answer = cluster.command(&["env"]).await?;
        let variables = answer["variables"]
            .as_object()
            .context("`muster env` printed no variables")?;
        let variables = variables
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        Ok(Self {
            programs: environment.join("bin"),
            home,
            variables: variables.collect(),
        })
    }

    /// Creates a task from the checkout, with its uncommitted changes, and executes it.
    pub(crate) fn run(&self) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new("sh");
        command
            .args(["-c", RUN])
            .envs(self.variables.iter().cloned())
            .env_remove("PYTHONDONTWRITEBYTECODE")
            .env("HOME", self.home.path())
            .env("PATH", format!("{}:{path}", self.programs.display()))
            .env("PYTHONUNBUFFERED", "1")
            .env("CLEARML_AGENT_DISABLE_UPDATE_CHECK", "1");
        command
    }
}
