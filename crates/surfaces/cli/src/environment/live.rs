//! What the active Python has: packages with exact versions, and the source of those that are installed in place.

mod pack;
mod substitutes;
mod warnings;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use formats::installed_package::{CHECKSUMS, checksum_line};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use types::{EnvironmentKind, EnvironmentSpecV1};

use self::pack::add_local;
use self::warnings::warnings_of;
use super::imports::{Code, Needs};
use super::locks::extra_index;
use super::requirements::{Files, without_credentials};
use super::{Found, problem};
use crate::error::Error;

const QUESTION: &str = include_str!("installed.py");
/// Tools that the node provides.
const TOOLS: [&str; 2] = ["pip", "uv"];
/// Where `PyTorch` has an index for each version of CUDA, of `ROCm`, and for processors alone.
const PYTORCH: &str = "https://download.pytorch.org/whl";
/// Local packages that the code does not import are submitted only up to this size.
const MAX_UNRELATED_BYTES: usize = 2 << 20;
/// The list of packages.
pub(super) const LIST: &str = "requirements.txt";

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Live {
    pub(super) python: String,
    executable: String,
    pub(super) conda: bool,
    /// It is a virtual environment.
    apart: bool,
    /// Modules that were named and are not there.
    pub(super) missing: Vec<String>,
    /// The files of those that are there, but in no package.
    #[serde(default)]
    unpackaged: Vec<String>,
    /// Startup code and data that are in no package.
    #[serde(default)]
    added: Vec<String>,
    pub(super) packages: Vec<Installed>,
    /// Those are only the imported ones, with their dependencies.
    #[serde(default)]
    is_partial: bool,
}

impl Live {
    /// Whether it was made for a project, unlike the system's Python or conda's base environment.
    fn is_dedicated(&self) -> bool {
        self.apart || self.conda && self.packages.iter().all(|package| package.name != "conda")
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Installed {
    pub(super) name: String,
    pub(super) version: String,
    direct: Option<Direct>,
    /// Where it is, if not where packages are.
    place: Option<String>,
    /// Its `.dist-info` directory, if it seems to be from an index.
    #[serde(default)]
    info: Option<PathBuf>,
    /// The modules that were named need it.
    #[serde(default)]
    pub(super) used: bool,
    /// Those among them that it has.
    #[serde(default)]
    pub(super) modules: Vec<String>,
    /// One of its files that has changed since its installation, or that differs from the directory it was installed from.
    #[serde(default)]
    edited: Option<String>,
    /// Its dependencies that are not installed.
    #[serde(default)]
    lacks: Vec<String>,
    /// Those of any package whose module this one has.
    #[serde(default)]
    replaces: Vec<String>,
}

impl Installed {
    pub(super) const fn is_from_index(&self) -> bool {
        self.direct.is_none() && self.place.is_none()
    }

    /// Whether it is from an index, and not one of conda's.
    pub(super) fn is_from_pip(&self) -> bool {
        let installer = self
            .info
            .as_ref()
            .map(|info| std::fs::read(info.join("INSTALLER")));
        self.is_from_index() && matches!(installer, Some(Ok(name)) if !name.starts_with(b"conda"))
    }

    /// The directory on this machine that it was installed from.
    pub(super) fn directory(&self) -> Option<String> {
        match way(self) {
            Way::Local(directory) => Some(directory),
            Way::Requirement(_) => None,
        }
    }

    /// Whether it comes from a directory or a repository, so that its version does not tell its content.
    pub(super) fn is_from_source(&self) -> bool {
        let has_repository = |direct: &Direct| direct.vcs_info.is_some();
        self.directory().is_some() || self.direct.as_ref().is_some_and(has_repository)
    }

    pub(super) fn is_editable(&self) -> bool {
        self.direct
            .as_ref()
            .is_none_or(|direct| direct.dir_info.as_ref().is_some_and(|info| info.editable))
    }
}

/// `direct_url.json` (PEP 610).
#[derive(Clone, Debug, Deserialize)]
struct Direct {
    url: String,
    #[serde(default)]
    dir_info: Option<DirInfo>,
    #[serde(default)]
    vcs_info: Option<VcsInfo>,
    #[serde(default)]
    subdirectory: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct DirInfo {
    #[serde(default)]
    editable: bool,
}

#[derive(Clone, Debug, Deserialize)]
struct VcsInfo {
    vcs: String,
    commit_id: String,
}

/// What is to be done to have a package elsewhere.
enum Way {
    Requirement(String),
    /// A directory on this machine.
    Local(String),
}

/// All that the Python has that this shell would run.
pub(super) fn capture(root: Option<&Path>, code: &Code) -> Result<Found, Error> {
    let python = code.active.as_ref().map(|active| active.python.as_path());
    let mut live = ask(&BTreeSet::new(), python, code)?;
    // The user has asked for all of them, so one that is too large gets a warning.
    for package in &mut live.packages {
        package.used |= package.directory().is_some();
    }
    describe(&live, root)
}

/// What the code needs of that. Else the machine's own, with the reason.
pub(super) fn capture_needed(root: &Path, code: &Code) -> Result<Found, Error> {
    let needs = code.needs(root);
    match needed(&needs, code) {
        Ok(live) => {
            let whole = describe_needed(&live, root)?;
            Ok(whole.or_else(describe_used(&live, root, |_| false)))
        }
        Err(why) => Ok(python_alone(&needs, code, &why)
            .unwrap_or_else(|| Found::machine(format!("the node's own: {why}")))),
    }
}

/// The version of the active environment's Python, or else any, for a script that needs no package. One that does gets the node's.
fn python_alone(needs: &Needs, code: &Code, why: &str) -> Option<Found> {
    let active = code
        .active
        .as_ref()
        .filter(|active| code.interpreter.is_none() && active.is_started)?;
    let mut live = ask(&needs.all, Some(&active.python), code).ok()?; // It does not run here either.
    if live.missing.iter().any(|name| needs.is_from_outside(name)) {
        let python = format!("its Python may not be your Python {}", live.python);
        return Some(Found::machine(format!("the node's own: {why}; {python}")));
    }
    live.packages.clear();
    live.conda = false;
    let mut found = describe(&live, None).ok()?; // Only packages can fail.
    found.summary = format!("none, on Python {} as in your environment", live.python);
    let mut any = found.clone();
    any.spec.as_mut()?.python.clear();
    Some(found.or_else(any))
}

/// All of a dedicated environment; of another Python the packages that the code imports, with theirs.
///
/// # Errors
/// Why this Python says nothing about the code: it imports nothing, or does not run here either.
pub(super) fn needed(needs: &Needs, code: &Code) -> Result<Live, String> {
    let lacks = |name: &str| format!("the code imports {name}, which your Python does not have");
    let is_named = code
        .active
        .as_ref()
        .is_some_and(|active| active.link.is_some());
    if needs.is_empty() && !is_named {
        return Err("the code has no list of packages, and imports none".to_owned());
    }
    let python = code
        .interpreter
        .as_ref()
        .or(code.active.as_ref().map(|active| &active.python));
    let mut live =
        ask(&needs.all, python.map(PathBuf::as_path), code).map_err(|error| error.to_string())?;
    if let Some(name) = live
        .missing
        .iter()
        .find(|name| needs.is_vital(name) && !is_named)
    {
        return Err(lacks(name));
    }
    let may_load = live.is_dedicated() && !live.packages.is_empty() && needs.may_load_any();
    let is_used = live.packages.iter().any(|package| package.used) || !live.unpackaged.is_empty();
    if !is_used && !is_named && !may_load {
        let missing = live.missing.iter().find(|name| needs.is_from_outside(name));
        return Err(missing.map_or_else(
            || "the code imports only the standard library".to_owned(),
            |name| lacks(name),
        ));
    }
    substitutes::mark_used(&mut live);
    live.is_partial = !live.is_dedicated();
    // Anaconda's NumPy brings bindings to MKL, which that of an index does not use.
    let is_wanted = |name: &str| !(live.is_partial || live.conda && name.starts_with("mkl-"));
    live.packages
        .retain(|package| package.used || is_wanted(&package.name));
    Ok(live)
}

/// A local package that the code does not import may still be loaded by name, but must not keep the job from running.
pub(super) fn describe_needed(live: &Live, root: &Path) -> Result<Found, Error> {
    let is_unrelated = |package: &Installed| {
        !package.used
            && (package.directory()).is_some_and(|place| !Path::new(&place).starts_with(root))
    };
    let mut related = live.clone();
    let unrelated = Vec::from_iter(
        related
            .packages
            .extract_if(.., |package| is_unrelated(package))
            .map(|package| package.name),
    );
    let mut without = describe(&related, Some(root))?;
    if unrelated.is_empty() {
        return Ok(without);
    }
    let is_small = |found: &Found| {
        let files = found.spec.iter().flat_map(|spec| &spec.files);
        files.map(|file| file.content.len()).sum::<usize>() <= MAX_UNRELATED_BYTES
    };
    match describe(live, Some(root)) {
        Ok(whole) if is_small(&whole) => Ok(whole.or_else(without)),
        Ok(_) | Err(_) => {
            without.summary += &format!(
                ", without {}, which the code does not import",
                api::abridged(&unrelated)
            );
            Ok(without)
        }
    }
}

/// The fallback for an environment with a package that the node cannot install: only those that the code imports, with their
/// dependencies, and the declared ones. It has no description if that leaves out nothing.
pub(super) fn describe_used(live: &Live, root: &Path, is_declared: impl Fn(&str) -> bool) -> Found {
    let mut used = live.clone();
    used.packages.retain(|package| {
        let name = package.name.as_str();
        let is_own = package
            .directory()
            .is_some_and(|place| Path::new(&place).starts_with(root));
        // Many packages import setuptools without declaring it.
        package.used || is_own || is_declared(name) || name == "setuptools" || TOOLS.contains(&name)
    });
    match (used.packages.len() < live.packages.len()).then(|| describe(&used, Some(root))) {
        Some(Ok(found)) => found,
        Some(Err(_)) | None => Found::machine(""),
    }
}

/// The same without the dependencies, for an environment in which those break a requirement.
pub(super) fn describe_named(
    live: &Live,
    root: &Path,
    is_declared: impl Fn(&str) -> bool,
) -> Found {
    let mut named = live.clone();
    for package in &mut named.packages {
        package.used &= !package.modules.is_empty() || !package.is_from_index();
    }
    let count = |live: &Live| live.packages.iter().filter(|one| one.used).count();
    match count(&named) < count(live) {
        true => describe_used(&named, root, is_declared),
        false => Found::machine(""),
    }
}

/// Lets the node tell whether the index has the same code under these versions.
fn add_checksums(live: &Live, files: &mut Files) {
    let used = live.packages.iter().filter(|package| package.used);
    let lines = BTreeSet::from_iter(used.filter_map(|one| checksum_line(one.info.as_deref()?)));
    if !lines.is_empty() {
        files.add_made(CHECKSUMS, String::from_iter(lines));
    }
}

fn describe(live: &Live, root: Option<&Path>) -> Result<Found, Error> {
    let mut lines = Vec::new();
    let mut spec = EnvironmentSpecV1 {
        kind: EnvironmentKind::Live,
        python: live.python.clone(),
        files: Vec::new(),
        requirements: vec![LIST.to_owned()],
        packages: Vec::new(),
        import_paths: Vec::new(),
        extras: Vec::new(),
        groups: Vec::new(),
    };
    let mut files = Files::default();
    let mut indexes = BTreeSet::new();
    let (mut libraries, mut warnings) = (Vec::new(), warnings_of(live, root));
    for package in &live.packages {
        if TOOLS.contains(&package.name.as_str()) {
            continue;
        }
        match way(package) {
            Way::Requirement(line) => {
                indexes.extend(
                    line.split_once("==")
                        .and_then(|(_, version)| pytorch_index(version)),
                );
                lines.push(line + &substitutes::comment(live, package));
            }
            Way::Local(directory) => {
                let into = (&mut spec, &mut files);
                libraries.extend(add_local(package, &directory, root, into, &mut warnings)?);
            }
        }
    }
    lines.sort();
    let count = lines.len();
    let listed = indexes.into_iter().collect::<String>() + &lines.join("\n") + "\n";
    files.add_made(LIST, listed);
    add_checksums(live, &mut files);
    spec.files.extend(files.finish());
    spec.files.sort_by(|a, b| a.path.cmp(&b.path));
    let mut summary = format!(
        "live Python {}, {}",
        live.python,
        api::counted(count, "package")
    );
    if !libraries.is_empty() {
        summary.push_str(&format!(" and the source of {} local", libraries.len()));
    }
    if live.is_partial {
        summary.push_str(" (those that the code imports; --env-mode live takes all)");
    }
    Ok(Found {
        spec: Some(spec),
        summary,
        warnings,
        libraries,
    })
}

/// Minor version of the Python that this shell would run, `3.11`; none: there is none that answers.
pub(crate) fn active_python() -> Option<String> {
    static VERSION: OnceLock<Option<String>> = OnceLock::new();
    let ask = || ["python3", "python"].into_iter().find_map(version_of);
    VERSION.get_or_init(ask).clone()
}

pub(super) fn version_of(program: &str) -> Option<String> {
    let run = Command::new(program)
        .args([
            "-I",
            "-S",
            "-c",
            "import sys; print('%d.%d' % sys.version_info[:2])",
        ])
        .stdin(Stdio::null())
        .output();
    // One that cannot be run is none that the code could run with.
    let output = run.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// The index of `PyTorch` that has packages made for what the end of their version names: other indexes have none of these.
fn pytorch_index(version: &str) -> Option<String> {
    let (_, made_for) = version.split_once('+')?;
    let numbered = |name: &str| {
        let number = made_for.strip_prefix(name)?;
        let is_number = |c: char| c.is_ascii_digit() || c == '.';
        (!number.is_empty() && number.chars().all(is_number)).then_some(())
    };
    let is_known = ["cpu", "xpu"].contains(&made_for)
        || ["cu", "rocm"]
            .into_iter()
            .any(|name| numbered(name).is_some());
    is_known.then(|| extra_index(&format!("{PYTORCH}/{made_for}")))
}

/// Asks the Python that this shell would run.
fn ask(modules: &BTreeSet<String>, interpreter: Option<&Path>, code: &Code) -> Result<Live, Error> {
    let python_path = code
        .python_path
        .as_ref()
        .map(|given| match std::env::var("PYTHONPATH") {
            Ok(exported) => format!("{given}:{exported}"),
            Err(_) => given.clone(),
        });
    let mut last = String::new();
    for program in interpreter
        .and_then(Path::to_str)
        .into_iter()
        .chain(["python3", "python"])
    {
        let run = Command::new(program)
            .args(["-c", QUESTION])
            .args(modules)
            .envs(python_path.iter().map(|value| ("PYTHONPATH", value)))
            .stdin(Stdio::null())
            .output();
        let output = match run {
            Ok(output) => output,
            Err(error) => {
                last = format!("{program}: {error}");
                continue;
            }
        };
        if output.status.success() {
            // `sitecustomize` may print too.
            let text = String::from_utf8_lossy(&output.stdout);
            let answer = text.lines().rfind(|line| line.starts_with(r#"{"python""#));
            return serde_json::from_str(answer.unwrap_or(&text)).map_err(|error| {
                problem(
                    format!("{program} cannot list its packages: {error}"),
                    "--env-mode none uses what the machine has",
                )
            });
        }
        let said = String::from_utf8_lossy(&output.stderr);
        last = format!("{program}: {}", said.lines().last().unwrap_or_default());
        // Another Python would have other packages.
        if interpreter.is_some() {
            return Err(problem(
                format!("your Python cannot list its packages, which takes 3.7 or later ({last})"),
                "--env-mode none uses what the machine has",
            ));
        }
    }
    Err(problem(
        format!("no Python is active here ({last})"),
        "activate the environment, or leave out --env-mode live",
    ))
}

fn way(package: &Installed) -> Way {
    let Installed { name, version, .. } = package;
    let published = Way::Requirement(format!("{name}=={version}"));
    let Some(direct) = &package.direct else {
        return package.place.clone().map_or(published, Way::Local);
    };
    let url = without_credentials(&direct.url);
    if let Some(vcs) = &direct.vcs_info {
        let below = direct.subdirectory.as_ref();
        let below = below.map_or(String::new(), |path| format!("#subdirectory={path}"));
        return Way::Requirement(format!(
            "{name} @ {}+{url}@{}{below}",
            vcs.vcs, vcs.commit_id
        ));
    }
    let Some(path) = url.strip_prefix("file://") else {
        return Way::Requirement(format!("{name} @ {url}"));
    };
    let path = percent_decode_str(path).decode_utf8_lossy().into_owned();
    match &direct.dir_info {
        // One that is in place and gone is said to be gone.
        Some(info) if info.editable || Path::new(&path).is_dir() => Way::Local(path),
        // Of a wheel on this machine, or built where conda builds: its version may be in an index as well.
        Some(_) | None => published,
    }
}

#[cfg(test)]
mod tests;
