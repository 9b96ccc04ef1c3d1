//! What a researcher waits for after an edit: the first line of a script, beside `uv run`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::Instant;

use crate::arguments::Arguments;
use crate::figures::Samples;
use crate::muster::Cluster;
use crate::table::{Row, Table, say};

const FILES: usize = 5_000;
const PROJECT: &str = "[project]\nname = 'bench'\nversion = '0'\ndependencies = ['numpy']\n";
const COMMIT: &str = "git init -q && git add . && git -c user.name=bench -c user.email=bench@localhost commit -qm first";
/// The first run installs numpy.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn measure(arguments: &Arguments, table: &mut Table) -> anyhow::Result<()> {
    say(&format!(
        "first-line: `muster run -f` after a one-line edit in a checkout of {FILES} files that imports numpy"
    ));
    let cluster = Cluster::start(1).await?;
    let directory = tempfile::tempdir()?;
    let code = directory.path();
    create_project(code).await?;
    let (mut ours, mut peer) = (Vec::new(), Vec::new());
    for edit in 0..=arguments.reps {
        std::fs::write(
            code.join("train.py"),
            format!("import numpy\nprint('here', flush=True)  # edit {edit}\n"),
        )?;
        ours.push(
            first_line(
                cluster
                    .program(&["run", "-f", "--", "python", "train.py"])
                    .current_dir(code),
            )
            .await?,
        );
        match first_line(
            Command::new("uv")
                .args(["run", "train.py"])
                .current_dir(code),
        )
        .await
        {
            Ok(ms) => peer.push(ms),
            Err(error) => say(&format!("  uv did not run: {error:#}")),
        }
    }
    let has_peer = peer.len() == ours.len();
    table.add(Row {
        figure: "first line, nothing cached (ms)".to_owned(),
        ours: ours.remove(0),
        ..Row::default()
    });
    table.add(Row {
        figure: "first line after an edit (ms), median".to_owned(),
        ours: Samples::new(ours).median(),
        peer: has_peer.then(|| ("uv run", Samples::new(peer.split_off(1)).median())),
        target: "<= 2 x",
    });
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
