//! Materializes an attempt's working tree, and records what in it is not a result. Blocking.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use formats::events::is_event_file;
use types::ExperimentSpec;

use super::prepare::{PrepareError, confinement};
use super::{Shared, mounts};
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::workspace_plan::{Additions, WorkspacePlan};
use crate::environments::project::ProjectPaths;
use crate::os::accounts::{Account, give, make_passable};
use crate::os::{beneath, login_shell, python};
use crate::sandbox::probe;
use crate::sandbox::protection::Confinement;
use crate::workspace::carry_over::Places;
use crate::workspace::layout::{LayoutError, lay_out};
use crate::workspace::outputs::walk::{Seen, Walk};
use crate::workspace::outputs::{TEMPORARY_PLACES, deletions};
use crate::workspace::start::{StartAttempt, is_metric_file, may_hold_metrics};
use crate::workspace::submitted_log::{content_key, path_key};
use crate::workspace::{checkpoints, data, file_order, mount_point, named_paths, tool_state};

/// A working tree that is ready, except for the installation of the project.
#[derive(Debug)]
pub(super) struct Workspace {
    pub(super) confinement: Confinement,
    pub(super) plan: WorkspacePlan,
    /// Where package managers keep the environments that they create.
    pub(super) tool_variables: Vec<(String, String)>,
    /// Where the node has installed uv, for a job without an environment.
    pub(super) uv_directory: Option<String>,
    /// A process without a private `/var/tmp` can mount the tree too.
    has_mount_point: bool,
    /// What an earlier attempt wrote, as [`Places::paths_of`] names it.
    restored: BTreeSet<String>,
    /// The same for `--after ID:.`.
    inherited: BTreeSet<String>,
}

pub(super) fn materialize(
    shared: &Shared,
    directory: &AttemptDirectory,
    start: &StartAttempt,
) -> Result<Workspace, PrepareError> {
    let spec = &start.wanted.spec;
    if spec.command.is_empty() {
        return Err(PrepareError::NoCommand);
    }
    mounts::check(&spec.sandbox.mounts, shared).map_err(PrepareError::Mount)?;
    let mut confinement = confinement(shared, start)?;
    let checkpoint = checkpoints::own_directory(start).unwrap_or_default();
    let has_mount_point = shared.protection.can_mount && mount_point::prepare().is_ok();
    let is_mounted = has_mount_point || confinement.has_helper();
    let has_parent = is_mounted && confinement.container.is_none();
    let mut attacher = data::Attacher {
        can_mount: has_parent
            && data::visible(start, directory).is_some()
            && can_overlay(shared, directory),
        ..data::Attacher::default()
    };
    if has_parent {
        prepare_parent(spec, &confinement, &directory.temporary())
            .map_err(PrepareError::Directory)?;
    }
    let places = Places {
        directory,
        below: &spec.working_directory,
        has_temporary_home: !has_home(shared, &confinement),
    };
    let tool_variables =
        lay_out_all(&places, start, &confinement, &mut attacher).map_err(PrepareError::Layout)?;
    confinement.visible.extend(data::visible(start, directory));
    let cache =
        hand_over(shared, directory, start, &confinement).map_err(PrepareError::Directory)?;
    if !has_parent && directory.temporary().join(data::PARENT_MARK).exists() {
        let source = io::Error::other(
            "a data set beside the checkout needs a node that mounts the working tree, and no container",
        );
        return Err(PrepareError::Layout(LayoutError::Make {
            path: "..".to_owned(),
            source,
        }));
    }
    let earlier = start.earlier_outputs.iter().chain(&start.restored);
    let stages = start.prerequisites.iter().filter(|one| one.is_in_place());
    Ok(Workspace {
        plan: WorkspacePlan {
            is_mounted,
            cache: cache.map(|path| path.to_string_lossy().into_owned()),
            checkpoint: checkpoint.to_owned(),
            has_earlier_outputs: start.earlier_outputs.is_some(),
            metric_patterns: spec.policy.metric_patterns.to_vec(),
            baseline: attacher.log_keys.drain(..).collect(),
            additions: Additions {
                earlier_metrics: start.earlier_metrics.iter().cloned().collect(),
                omitted_paths: spec.omitted_paths.to_vec(),
                absolute_paths: named_paths::paths_of(spec, &confinement),
                warnings: Vec::from_iter(
                    (start.warnings.iter().cloned())
                        .chain(named_paths::access_warning(spec, &confinement)),
                ),
                counting: start.counting.clone(),
                data_mounts: data::mounts(attacher, directory).map_err(PrepareError::Directory)?,
                fallback: None,
            },
            ..WorkspacePlan::default()
        },
        confinement,
        tool_variables,
        uv_directory: None,
        has_mount_point,
        restored: earlier.flat_map(|one| places.paths_of(&one.tree)).collect(),
        inherited: stages.flat_map(|one| places.paths_of(&one.tree)).collect(),
    })
}

fn can_overlay(shared: &Shared, directory: &AttemptDirectory) -> bool {
    probe::can_overlay(&super::holder_program(&shared.config), &directory.root)
        .inspect_err(|why| {
            tracing::warn!(
                why,
                "cannot mount overlays, so data sets appear as symlinks"
            )
        })
        .is_ok()
}

/// Makes the temporary directory the job's `..`, with the directories that the code writes into. It runs before any link is laid out there.
fn prepare_parent(
    spec: &ExperimentSpec,
    confinement: &Confinement,
    temporary: &Path,
) -> io::Result<()> {
    if !confinement.is_apart && !named_paths::needs_shared_parent(spec) {
        std::fs::write(temporary.join(data::PARENT_MARK), "")?;
    }

    let paths = (spec.omitted_paths.iter()).filter_map(|path| path.strip_circumfix("../", '/'));
    // Hidden names there are muster's own.
    for path in
        paths.filter(|path| !path.starts_with('.') && types::validate_tree_path(path).is_ok())
    {
        std::fs::create_dir_all(temporary.join(path))?;
        std::fs::write(temporary.join(data::PARENT_MARK), "")?;
    }
    Ok(())
}

/// Returns the tool variables.
fn lay_out_all(
    places: &Places<'_>,
    start: &StartAttempt,
    confinement: &Confinement,
    attacher: &mut data::Attacher,
) -> Result<Vec<(String, String)>, LayoutError> {
    let directory = places.directory;
    let work = directory.work();
    let mut tool_variables = Vec::new();
    if let Some(tree) = &start.tree {
        lay_out(tree, &start.files, &work)?;
        // Before restored outputs can replace a file with a link.
        tool_variables = tool_state::variables(tree, &work, &directory.temporary());
    }
    data::prepare(start, places, confinement, attacher)?;
    Ok(tool_variables)
}

/// Fills the temporary directory and gives the job's directories to its account. Returns its persistent cache.
fn hand_over(
    shared: &Shared,
    directory: &AttemptDirectory,
    start: &StartAttempt,
    confinement: &Confinement,
) -> io::Result<Option<PathBuf>> {
    python::lay_out(&directory.temporary())?;
    super::slurm::lay_out(start, &directory.temporary())?;
    if start.environment.is_some() {
        std::fs::create_dir(project_prefix(directory))?;
        login_shell::lay_out(&directory.temporary())?;
    }
    let account = confinement.account.as_ref();
    let cache = match has_home(shared, confinement) {
        true => None,
        false => Some(user_cache(shared, &start.wanted.submitted_by, account)?),
    };
    if let Some(cache) = &cache {
        symlink(cache, directory.home().join(".cache"))?;
    }
    if let Some(account) = account {
        make_passable(&directory.root)?;
        for path in [directory.work(), directory.temporary()] {
            give(&path, account)?;
            std::fs::set_permissions(&path, Permissions::from_mode(0o700))?;
        }
        std::fs::set_permissions(directory.records(), Permissions::from_mode(0o700))?;
    }
    Ok(cache)
}

/// Whether the job can write to the home of its account. Otherwise it gets a temporary one.
fn has_home(shared: &Shared, confinement: &Confinement) -> bool {
    let is_usable = |home: &Path| {
        let is_hidden = confinement
            .hidden
            .as_ref()
            .is_some_and(|hidden| home.starts_with(hidden));
        !is_hidden && rustix::fs::access(home, rustix::fs::Access::WRITE_OK).is_ok()
    };
    let mut variables = shared.host_variables.iter();
    confinement.container.is_none()
        && match &confinement.account {
            Some(account) => account.own_home().is_some(),
            None => variables.any(|(name, home)| name == "HOME" && is_usable(Path::new(home))),
        }
}

/// One directory for each submitter, so that nobody loads a model or kernel that another user's job planted.
fn user_cache(
    shared: &Shared,
    submitted_by: &str,
    account: Option<&Account>,
) -> io::Result<PathBuf> {
    let user = submitted_by
        .rsplit_once('@')
        .map_or(submitted_by, |(user, _node)| user);
    let readable: String = user
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(32)
        .collect();
    let hash = blake3::hash(format!("{user} {:?}", account.map(|account| account.uid)).as_bytes());
    let caches = shared.config.directory.with_file_name("caches");
    let cache = caches.join(format!("{readable}-{}", &hash.to_hex()[..16]));
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&cache)?;
    if let Some(account) = account {
        make_passable(&caches)?;
        lchown(&cache, Some(account.uid), Some(account.gid))?;
    }
    Ok(cache)
}

fn project_prefix(directory: &AttemptDirectory) -> PathBuf {
    directory.temporary().join(".muster-project")
}

impl Workspace {
    /// Whether the command names uv, or the code has a lock or script for it. An image brings its own programs.
    pub(super) fn may_use_uv(&self, start: &StartAttempt) -> bool {
        let command = start.wanted.spec.command.iter();
        let mut words = command.flat_map(|word| word.split([' ', '\n', ';', '&', '|', '(']));
        let has_lock =
            (start.tree.as_ref()).is_some_and(|tree| tool_state::has_file(tree, "uv.lock"));
        let has_script = (self.tool_variables.iter()).any(|(name, _)| name == tool_state::UV_CACHE);
        self.confinement.container.is_none()
            && (has_lock || has_script || words.any(|word| word == "uv" || word == "uvx"))
    }

    pub(super) fn project_paths(&self, directory: &AttemptDirectory) -> ProjectPaths {
        ProjectPaths {
            work: directory.work(),
            is_mounted: self.has_mount_point,
            prefix: project_prefix(directory),
            scratch: directory.root.join("install"),
        }
    }

    /// Takes the baseline and stores the plan. From here on, every change in the tree is a result.
    pub(super) fn seal(&mut self, directory: &AttemptDirectory) -> io::Result<()> {
        let temporary =
            TEMPORARY_PLACES.map(|(prefix, below)| (prefix, directory.temporary().join(below)));
        for (prefix, root) in [("", directory.work())].into_iter().chain(temporary) {
            let paths = self
                .restored
                .union(&self.inherited)
                .filter_map(|path| path.strip_prefix(prefix));
            if prefix.is_empty() || paths.clone().next().is_some() {
                file_order::apply(&root, paths)?;
                self.add_to_baseline(prefix, &root)?;
            }
        }
        self.plan.write(directory)
    }

    fn add_to_baseline(&mut self, prefix: &str, root: &Path) -> io::Result<()> {
        /// Code with more tables holds data, which would take long to hash.
        const MAX_TABLES: usize = 64;
        let Self { plan, restored, .. } = self;
        let (mut tables_left, mut submitted) = (MAX_TABLES, Vec::new());
        let visit = |inside: &str, seen| {
            let path = &format!("{prefix}{inside}");
            match seen {
                Seen::Entry(found) if !restored.contains(path) => {
                    plan.baseline.insert(found.fingerprint(path));
                    submitted.push(path.clone());
                    let is_table = may_hold_metrics(path) && tables_left > 0;
                    if (is_table || is_metric_file(path)) && !is_event_file(path) {
                        tables_left = tables_left.saturating_sub(1);
                        plan.baseline
                            .extend([content_key(root, inside), path_key(path)]);
                    }
                }
                Seen::Entry(_) if may_hold_metrics(path) => {
                    plan.restored_logs.insert(path.to_owned());
                }
                Seen::Entry(_) | Seen::Special | Seen::Unreadable(_) => {}
            }
        };
        Walk::without_caches(visit).tree(&beneath::open_start(root, "")?)?;
        if prefix.is_empty() && !submitted.is_empty() {
            deletions::store_submitted(root, &submitted)?;
        }
        Ok(())
    }
}
