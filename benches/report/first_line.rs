//! What a researcher waits for after an edit: the first line of a script, beside `uv run` and `clearml-agent`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::Instant;

use crate::arguments::Arguments;
use crate::clearml_agent::Agent;
use crate::figures::Samples;
use crate::muster::Cluster;
use crate::table::{Row, Table, say};

const FILES: usize = 5_000;
const PROJECT: &str = "[project]\nname = 'bench'\nversion = '0'\ndependencies = ['numpy']\n";
/// With a remote, from which `clearml-agent` clones.
const COMMIT: &str = "git init -qb main && git add . && git -c user.name=bench -c user.email=bench@localhost commit -qm first \
    && git clone -q --bare . ../origin.git && git remote add origin \"file://$(dirname \"$PWD\")/origin.git\" && git push -qu origin main";
/// The first run installs numpy.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    say(&format!(
        "first-line: `muster run -f` after a one-line edit in a checkout of {FILES} files that imports numpy"
    ));
    let cluster = Cluster::start(1).await?;
    let directory = tempfile::tempdir()?;
    let code = &directory.path().join("code");
    create_project(code).await?;
    let agent = match &arguments.clearml {
        Some(environment) => Some(Agent::new(environment, &cluster).await?),
        None => None,
    };
    let (mut ours, mut by_uv, mut by_agent) = (Vec::new(), Vec::new(), Vec::new());
    for edit in 0..=arguments.reps {
        let script = format!("import numpy\nprint('here', flush=True)  # edit {edit}\n");
        std::fs::write(code.join("train.py"), script)?;
        let mut muster = cluster.program(&["run", "-f", "--", "python", "train.py"]);
        ours.push(first_line(muster.current_dir(code)).await?);
        match first_line(
            Command::new("uv")
                .args(["run", "train.py"])
                .env_remove("PYTHONDONTWRITEBYTECODE")
                .current_dir(code),
        )
        .await
        {
            Ok(ms) => by_uv.push(ms),
            Err(error) => say(&format!("  uv did not run: {error:#}")),
        }
        if let Some(agent) = &agent {
            by_agent.push(
                first_line(agent.run().current_dir(code))
                    .await
                    .context("clearml-agent")?,
            );
        }
    }
    table.add(Row {
        figure: "first line, nothing cached (ms)".to_owned(),
        ours: ours[0],
        peer: by_agent.first().map(|ms| ("clearml-agent", *ms)),
        target: "",
    });
    let after_edits = |all: &[f64]| Samples::new(all[1..].to_vec()).median();
    for (peer, theirs, target) in [
        ("uv run", by_uv, "<= 2 x"),
        ("clearml-agent", by_agent, "<= 0.1 x"),
    ] {
        table.add(Row {
            figure: "first line after an edit (ms), median".to_owned(),
            ours: after_edits(&ours),
            peer: (theirs.len() == ours.len()).then(|| (peer, after_edits(&theirs))),
            target,
        });
    }
    Ok(())
}

async fn create_project(root: &Path) -> anyhow::Result<()> {
    for number in 0..FILES {
        let package = root.join(format!("package{}", number / 50));
        std::fs::create_dir_all(&package)?;
        std::fs::write(
            package.join(format!("module{number}.py")),
            format!("# {number}\n").repeat(300),
        )?;
    }
    std::fs::write(root.join("pyproject.toml"), PROJECT)?;
    std::fs::write(root.join("train.py"), "import numpy\n")?;
    std::fs::write(root.join(".gitignore"), ".venv\nuv.lock\n")?;
    let committed = Command::new("sh")
        .args(["-c", COMMIT])
        .current_dir(root)
        .status()
        .await?;
    ensure!(committed.success(), "git failed");
    Ok(())
}

/// Milliseconds from the start of a command to the script's line.
async fn first_line(command: &mut Command) -> anyhow::Result<f64> {
    let began = Instant::now();
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines =
        BufReader::new(child.stdout.take().context("no pipe from the command")?).lines();
    let read = async {
        while let Some(line) = lines.next_line().await? {
            if line == "here" {
                return Ok(began.elapsed().as_secs_f64() * 1_000.0);
            }
        }
        bail!("the script printed nothing")
    };
    let ms = tokio::time::timeout(TIMEOUT, read)
        .await
        .context("no line came in time")??;
    child.wait().await?;
    Ok(ms)
}
