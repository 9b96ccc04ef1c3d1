//! `muster scale init`: the provider writes its own settings; this registers it with the node and sets a budget.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use api::{ProviderCheckView, ScalePolicyView, ScaleView};
use tokio::time::Instant;
use toml_edit::{Array, DocumentMut, InlineTable, Item, Table, value};
use types::{Dollars, parse_dollars};

use super::Session;
use super::node_user::NodeUser;
use crate::client::{Request, parse};
use crate::error::Error;
use crate::output;
use crate::surroundings::{aws_variables, default_data_directory};

/// The monthly budget, in daily ones.
const DAYS_PER_MONTH: u64 = 10;
/// A node notices a changed settings file within seconds.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const TEMPORARY_CREDENTIALS: &str = "the AWS credentials are temporary (AWS_SESSION_TOKEN). When they expire, muster can neither launch nor terminate instances. Use an access key or an instance role instead.";

/// Options of `muster scale init`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The cloud
    #[arg(value_parser = ["ec2"])]
    provider: String,
    /// The region (default: that of the AWS profile)
    #[arg(long)]
    region: Option<String>,
    /// Instance types (default: g4dn.xlarge,g5.xlarge,g6.xlarge)
    #[arg(long, value_name = "TYPE,…")]
    types: Option<String>,
    /// The VPC (default: the region's default VPC)
    #[arg(long, value_name = "ID")]
    vpc: Option<String>,
    /// Addresses that may reach muster's ports on instances (default: any; nodes authenticate each other)
    #[arg(long, value_name = "CIDR")]
    allow: Option<String>,
    /// Daily budget, unless the cluster has a policy already; the monthly one is ten times as much
    #[arg(long, value_name = "DOLLARS", value_parser = parse_dollars, default_value = "10")]
    max_per_day: u64,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// The node's data directory, if `muster up` was given one
    #[arg(long, value_name = "DIR", env = "MUSTER_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The node's settings file, if `muster up` was given one
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let (name, terminal) = (&arguments.provider, &session.terminal);
    let scale: ScaleView = parse(&session.read("/scale").await?, "the scaling policy")?;
    let (file, owner) = settings_file(arguments)?;
    let provider_file = file.with_file_name(format!("{name}.toml"));
    let muster = std::env::current_exe()
        .map_err(|error| setup(format!("cannot find this program: {error}"), ""))?;
    let program = provider_program(name, &muster);
    let variables = aws_variables();
    let settings = with_provider(&file, name, (&program, &provider_file), &variables)?;
    let policy =
        (scale.policy.max_instances.unwrap_or(0) == 0).then(|| small_policy(arguments.max_per_day));

    if variables
        .iter()
        .any(|(name, _)| name == "AWS_SESSION_TOKEN")
    {
        terminal.warn(TEMPORARY_CREDENTIALS);
    }
    terminal.note(&plan(&file, &variables, policy.as_ref()));
    if !run_provider(arguments, (&program, &provider_file), &muster, &owner)? {
        if !owner.is_caller()
            && !variables
                .iter()
                .any(|(name, _)| name == "AWS_ACCESS_KEY_ID")
        {
            terminal.note(&credentials_advice(&owner.name));
        }
        return Ok(ExitCode::FAILURE);
    }
    replace(&file, &settings, owner.uid).map_err(|source| Error::WriteFile {
        path: file.clone(),
        source,
    })?;
    if let Some(policy) = &policy {
        session
            .change(|| Request::json("/scale/policy", policy))
            .await?;
    }

    let deadline = Instant::now() + RELOAD_TIMEOUT;
    let (bytes, checks) = loop {
        let bytes = session.read("/scale/checks").await?;
        let checks: Vec<ProviderCheckView> = parse(&bytes, "checks")?;
        if checks.iter().any(|check| check.provider == *name) {
            break (bytes, checks);
        }
        if Instant::now() > deadline {
            return Err(setup(
                format!("the node has not loaded {}", file.display()),
                "restart it, and run `muster scale doctor`",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    session.print(&bytes, "checks", |checks: &Vec<_>, look| {
        output::scale_checks(checks, look)
    })?;
    let is_ready = checks.iter().all(|check| check.ok);
    terminal.note(&match is_ready {
        true => {
            format!("Ready. Try: muster run -f --gpus 1 --constraint provider={name} -- nvidia-smi")
        }
        false => "Fix what is missing, then run `muster scale doctor`.".to_owned(),
    });
    Ok(ExitCode::from(u8::from(!is_ready)))
}

fn setup(problem: String, hint: &str) -> Error {
    Error::Setup {
        problem,
        hint: hint.to_owned(),
    }
}

fn credentials_advice(user: &str) -> String {
    format!(
        "The node runs as {user}, and cannot read your ~/.aws. Unless this machine has an instance role, export an access key and run:\n  \
         sudo --preserve-env=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY muster scale init ec2 …"
    )
}

fn small_policy(microdollars_per_day: u64) -> ScalePolicyView {
    ScalePolicyView {
        max_instances: Some(1),
        max_microdollars_per_day: Some(microdollars_per_day),
        max_microdollars_per_month: Some(microdollars_per_day.saturating_mul(DAYS_PER_MONTH)),
        ..ScalePolicyView::default()
    }
}

/// The provider continues this list, and asks.
fn plan(file: &Path, variables: &[(String, String)], policy: Option<&ScalePolicyView>) -> String {
    let mut text = format!("This will:\n  add the provider to {}", file.display());
    let names: Vec<_> = variables.iter().map(|(name, _)| name.as_str()).collect();
    if !names.is_empty() {
        text.push_str(&format!(
            "\n  store these variables there: {}",
            names.join(", ")
        ));
    }
    if let Some(policy) = policy {
        let dollars = |amount: Option<u64>| Dollars(amount.unwrap_or(0));
        let (day, month) = (
            dollars(policy.max_microdollars_per_day),
            dollars(policy.max_microdollars_per_month),
        );
        text.push_str(&format!(
            "\n  allow one instance at a time, for at most {day} a day and {month} a month"
        ));
    }
    text
}

/// The node's settings file, and its user.
fn settings_file(arguments: &Arguments) -> Result<(PathBuf, NodeUser), Error> {
    let directory = arguments
        .data_dir
        .clone()
        .or_else(default_data_directory)
        .unwrap_or_default();
    let file = arguments
        .config
        .clone()
        .unwrap_or_else(|| directory.join("muster.toml"));
    let found = NodeUser::of(&directory).and_then(|user| Ok((std::path::absolute(file)?, user)));
    found.map_err(|error| {
        let hint = "run this on a node, as its user or with sudo, and with the --data-dir of its `muster up`";
        setup(format!("cannot find a node in {}: {error}", directory.display()), hint)
    })
}

/// Packages install the provider beside muster. Otherwise it is found on the `PATH`.
fn provider_program(name: &str, muster: &Path) -> PathBuf {
    let program = PathBuf::from(format!("provisioner-{name}"));
    Some(muster.with_file_name(&program))
        .filter(|beside| beside.is_file())
        .unwrap_or(program)
}

/// Whether it succeeded. It reports its own errors.
///
/// It runs as the node's user, and reads the account before it creates anything. Credentials that only the caller can read
/// therefore fail in time.
fn run_provider(
    arguments: &Arguments,
    (program, settings): (&Path, &Path),
    muster: &Path,
    user: &NodeUser,
) -> Result<bool, Error> {
    let unwritable = |source| Error::WriteFile {
        path: settings.to_owned(),
        source,
    };
    let is_placeholder = user.allow_writing(settings).map_err(unwritable)?;
    let mut command = user.command(program);
    command
        .arg("init")
        .arg("--settings")
        .arg(settings)
        .arg("--program")
        .arg(muster);
    let Arguments {
        region,
        types,
        vpc,
        allow,
        ..
    } = arguments;
    for (flag, value) in [
        ("--region", region),
        ("--types", types),
        ("--vpc", vpc),
        ("--allow", allow),
    ] {
        command.args(value.iter().flat_map(|value| [flag, value]));
    }
    let status = command.args(arguments.yes.then_some("--yes")).status();
    let succeeded = status.map(|status| status.success());
    if is_placeholder && !matches!(succeeded, Ok(true)) {
        std::fs::remove_file(settings).map_err(unwritable)?;
    }
    succeeded.map_err(|error| {
        setup(
            format!("cannot run {} as {}: {error}", program.display(), user.name),
            "the packages include it; deploy/README.md says how to build it",
        )
    })
}

/// The settings with this provider. Comments and other settings stay as they are.
fn with_provider(
    file: &Path,
    name: &str,
    (program, settings): (&Path, &Path),
    variables: &[(String, String)],
) -> Result<String, Error> {
    let invalid =
        |why: &dyn std::fmt::Display| setup(format!("cannot edit {}: {why}", file.display()), "");
    let text = match formats::text::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(|error| invalid(&error))?,
    };
    let mut document: DocumentMut = text.parse().map_err(|error| invalid(&error))?;
    let mut provider = Table::new();
    provider.insert("program", value(program.display().to_string()));
    provider.insert(
        "arguments",
        value(Array::from_iter([settings.display().to_string()])),
    );
    if !variables.is_empty() {
        provider.insert(
            "variables",
            value(variables.iter().cloned().collect::<InlineTable>()),
        );
    }
    let mut implicit = Table::new();
    implicit.set_implicit(true);
    let providers = document
        .entry("providers")
        .or_insert(Item::Table(implicit))
        .as_table_like_mut();
    providers
        .ok_or_else(|| invalid(&"`providers` is not a table"))?
        .insert(name, Item::Table(provider));
    Ok(document.to_string())
}

/// Atomically, and readable only by the node's user, because it may hold credentials.
fn replace(file: &Path, text: &str, owner: u32) -> io::Result<()> {
    let directory = file.parent().unwrap_or(Path::new("."));
    let mut draft = tempfile::NamedTempFile::new_in(directory)?;
    draft.write_all(text.as_bytes())?;
    std::os::unix::fs::chown(&draft, Some(owner), None)?;
    draft.as_file().sync_all()?;
    draft.persist(file)?;
    Ok(())
}
