//! Installs the packages of an attempt's own code over the shared environment, with the installer that built it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::mpsc;
use types::{EnvironmentSpec, EnvironmentSpecV1, WORKSPACE_PATH, codec};

use super::build::{self, Job};
use super::flight::{Failure, Line};
use super::installer::Installer;
use super::order::BuildOrder;
use super::plan::{has_file, text, uv_settings};
use super::{Environments, Provided};
use crate::os::accounts::{give, make_passable};
use crate::os::durable_file;
use crate::os::remove_tree::remove_tree;

/// Read by the `.pth` files that `local_packages.py` and `add_pip.py` add to the shared environment.
pub(crate) const PREFIX_VARIABLE: &str = "MUSTER_PROJECT_PREFIX";
/// Makes setuptools rebuild everything. The working tree lacks the modification times of the checkout, so a stale `build/`
/// could look newer than its source.
const SETUPTOOLS_CONFIG: &str = "setuptools.cfg";
/// Prefixes of uv's settings that change how a local package is built.
const BUILD_SETTINGS: [&str; 4] = [
    "build-constraint-",
    "config-settings",
    "extra-build-",
    "no-build-isolation",
];

/// The directories of one attempt that an installation uses.
#[derive(Clone, Debug)]
pub(crate) struct ProjectPaths {
    /// The working tree, which already belongs to the job's account.
    pub(crate) work: PathBuf,
    /// Whether to mount it at [`WORKSPACE_PATH`], where the job will see it.
    pub(crate) is_mounted: bool,
    /// Where the packages are installed; it exists and belongs to the job's account.
    pub(crate) prefix: PathBuf,
    /// Created for the installation and removed afterwards.
    pub(crate) scratch: PathBuf,
}

/// Whether an environment has packages that come from the code.
pub(crate) fn has_project(spec: &EnvironmentSpecV1) -> bool {
    has_file(spec, EnvironmentSpec::LOCAL) || has_file(spec, EnvironmentSpec::EDITABLE)
}

impl Environments {
    /// Returns false if an editable project could not be installed, and must be imported from its directory instead. The builds
    /// get the job's own variables, `given`, because no other job shares their result.
    ///
    /// # Errors
    /// A package that the user's requirements name, or that cannot be imported that way, could not be installed.
    pub(crate) async fn install_project(
        self: &Arc<Self>,
        provided: &Provided,
        (paths, given): (&ProjectPaths, &[(String, String)]),
        say: &mpsc::Sender<Vec<Line>>,
    ) -> Result<bool, Failure> {
        let job = &provided.job;
        let uv = self
            .tools
            .known(&job.variables)
            .filter(|_| provided.built.builder == "uv");
        let installer = Installer::new(uv.as_deref(), &provided.path);
        let install = async |listing: &Path| {
            let step = installer.install_into(&paths.prefix, listing);
            self.run_in_tree(job, step, (paths, given), say).await
        };
        let required = provided.path.join(EnvironmentSpec::LOCAL);
        if tokio::fs::metadata(&required)
            .await
            .is_ok_and(|file| file.len() > 0)
        {
            install(&required).await?;
        }
        if !has_file(&job.spec, EnvironmentSpec::EDITABLE) {
            return Ok(true);
        }
        match install(&paths.scratch.join("build").join(EnvironmentSpec::EDITABLE)).await {
            Err(Failure::Build(_)) if !job.spec.import_paths.is_empty() => {
                let line = "warning: the project or one of its local packages could not be installed, so they are imported through PYTHONPATH, without entry points";
                drop(say.send(vec![Line::muster(line.to_owned())]).await); // The attempt may be stopping.
                Ok(false)
            }
            installed => installed.map(|()| true),
        }
    }

    /// Adds the commands of the installed project to the environment's path in the checkout, `link`.
    ///
    /// # Errors
    /// The links could not be created.
    pub(crate) async fn link_scripts(
        &self,
        provided: &Provided,
        paths: &ProjectPaths,
        link: &str,
        say: &mpsc::Sender<Vec<Line>>,
    ) -> Result<(), Failure> {
        let scripts = tokio::fs::metadata(paths.prefix.join("bin")).await;
        if scripts.is_err() {
            return Ok(());
        }
        let (shared, prefix) = (text(&provided.path), text(&paths.prefix));
        let script = include_str!("link_scripts.sh");
        let step = ["/bin/sh", "-c", script, "sh", &shared, &prefix, link].map(str::to_owned);
        self.run_in_tree(&provided.job, step.into(), (paths, &[]), say)
            .await
    }

    async fn run_in_tree(
        &self,
        job: &Job,
        step: Vec<String>,
        (paths, given): (&ProjectPaths, &[(String, String)]),
        say: &mpsc::Sender<Vec<Line>>,
    ) -> Result<(), Failure> {
        let scratch = paths.scratch.join("build");
        let mut variables = self.variables(job).await;
        variables.extend_from_slice(given);
        variables.push((
            "UV_CONFIG_FILE".to_owned(),
            text(&scratch.join(EnvironmentSpec::UV_SETTINGS)),
        ));
        variables.push((
            "DIST_EXTRA_CONFIG".to_owned(),
            text(&scratch.join(SETUPTOOLS_CONFIG)),
        ));
        let mut order = self.order(job, vec![step], &scratch, variables);
        order.workspace = paths.is_mounted.then(|| text(&paths.work));
        order.working_directory = match paths.is_mounted {
            true => WORKSPACE_PATH.to_owned(),
            false => text(&paths.work),
        };
        order
            .writes
            .extend([text(&paths.work), text(&paths.prefix)]);
        order
            .confinement
            .visible
            .push(text(&self.shelf.environment(&job.key)));
        let (place, spec) = (paths.scratch.clone(), job.spec.clone());
        let config = self.config.clone();
        build::blocking(move || {
            build::open_to_builds(&config).and_then(|()| write_order(&place, &order, &spec))
        })
        .await?;
        let outcome = build::run_alone(self, (job, &paths.scratch), say).await;
        let place = paths.scratch.clone();
        build::blocking(move || remove_tree(&place)).await?;
        outcome
    }
}

fn write_order(place: &Path, order: &BuildOrder, spec: &EnvironmentSpecV1) -> io::Result<()> {
    let scratch = place.join("build");
    for name in ["home", "tmp", "cache"] {
        std::fs::create_dir_all(scratch.join(name))?;
    }
    for file in spec
        .files
        .iter()
        .filter(|file| file.path == EnvironmentSpec::EDITABLE)
    {
        std::fs::write(scratch.join(&file.path), &file.content)?;
    }
    std::fs::write(scratch.join(SETUPTOOLS_CONFIG), "[build]\nforce = 1\n")?;
    let settings = uv_settings(spec).map(|file| String::from_utf8_lossy(&file.content));
    let settings = settings.unwrap_or_default().parse::<toml::Table>();
    let mut settings = settings.map_err(io::Error::other)?;
    settings.retain(|name, _| BUILD_SETTINGS.iter().any(|prefix| name.starts_with(prefix)));
    std::fs::write(
        scratch.join(EnvironmentSpec::UV_SETTINGS),
        settings.to_string(),
    )?;
    make_passable(place)?;
    if let Some(account) = &order.confinement.account {
        give(&scratch, account)?;
    }
    durable_file::create(&place.join(BuildOrder::FILE), &codec::encode(order)).map(drop)
}
