//! Installs the packages of a `uv.lock`, and no others.
//!
//! `uv sync` uses the addresses in the lock, which bypasses this node's index and the cluster's cache. The packages that the
//! index can supply are therefore exported and installed first, without resolving dependencies. `uv sync` adds the rest.

use std::path::Path;

use serde::Deserialize;
use types::{EnvironmentSpec, EnvironmentSpecV1};

use super::plan::{Places, each, has_file, text, words};

const LOCK: &str = "uv.lock";
const PROJECT: &str = "pyproject.toml";
/// The requirements file that lists the project's additional indexes.
const INDEXES: &str = "locked-indexes.txt";

#[derive(Debug, Default, Deserialize)]
struct Lock {
    #[serde(default)]
    package: Vec<Package>,
    /// The platforms that the project's `environments` limit it to.
    #[serde(default, rename = "supported-markers")]
    platforms: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Package {
    name: String,
    #[serde(default)]
    source: toml::Table,
    #[serde(default)]
    wheels: Vec<toml::Value>,
}

impl Package {
    /// Each attempt installs such a package from its own code.
    fn is_directory(&self) -> bool {
        self.source.contains_key("editable") || self.source.contains_key("directory")
    }

    fn registry(&self) -> Option<&str> {
        self.source.get("registry")?.as_str()
    }

    /// Whether `uv sync` must install it, because the node's index may have other files or the project builds it its own way.
    fn needs_sync(&self, spec: &EnvironmentSpecV1) -> bool {
        let has_own_index = self.registry().is_some_and(|registry| {
            if !registry.contains("://") {
                // Descriptions of older releases lack the code.
                return has_file(spec, EnvironmentSpec::LOCAL);
            }
            let declared = content(spec, INDEXES);
            let mut urls = declared.split_whitespace();
            urls.any(|url| url.trim_end_matches('/') == registry.trim_end_matches('/'))
        });
        // `uv pip` reads the constraints from the project.
        let settings = content(spec, EnvironmentSpec::UV_SETTINGS).to_lowercase();
        let settings: String = (settings.split_inclusive('\n'))
            .filter(|line| !line.starts_with("build-constraint"))
            .collect();
        let is_named = (settings.replace(['_', '.'], "-"))
            .split(|letter: char| !letter.is_alphanumeric() && letter != '-')
            .any(|word| word == self.name || word == "no-binary");
        has_own_index || is_named || (!settings.is_empty() && self.wheels.is_empty())
    }
}

/// The text of the first file with this name, in any directory.
fn content(spec: &EnvironmentSpecV1, name: &str) -> String {
    let file = spec.files.iter().find(|file| file.path.ends_with(name));
    file.map_or_else(String::new, |file| {
        String::from_utf8_lossy(&file.content).into_owned()
    })
}

/// The directory of the lock, relative to the root of the code.
pub(crate) fn lock_directory(spec: &EnvironmentSpecV1) -> Option<&Path> {
    let lock = spec.files.iter().find(|file| file.path.ends_with(LOCK))?;
    Path::new(&lock.path).parent()
}

/// The options of `uv export` and `uv sync` that select the packages.
pub(super) fn selection(spec: &EnvironmentSpecV1, places: &Places) -> Vec<String> {
    // In a workspace, the lock is that of its root, and the project is the member that the requirements name.
    let project = spec.requirements.iter().find(|path| is_project(path));
    let project = project.and_then(|file| Path::new(file).parent());
    let project = text(&places.files().join(project.unwrap_or(Path::new(""))));
    [
        words(&["--frozen", "--python", &places.interpreter()]),
        words(&["--project", &project]),
        each("--extra", spec.extras.clone()),
        each("--group", spec.groups.clone()),
        each(
            "--no-group",
            content(spec, EnvironmentSpec::UV_EXCLUDED_GROUPS)
                .lines()
                .map(str::to_owned),
        ),
    ]
    .concat()
}

/// The steps that fill an empty environment. `install` is the command that installs into it.
pub(super) fn steps(
    spec: &EnvironmentSpecV1,
    uv: &str,
    install: Vec<String>,
    places: &Places,
) -> Vec<Vec<String>> {
    let lock: Lock = toml::from_str(&content(spec, LOCK)).unwrap_or_default(); // uv reports the error.
    let names = |is_chosen: &dyn Fn(&Package) -> bool| -> Vec<String> {
        let chosen = lock.package.iter().filter(|package| is_chosen(package));
        chosen.map(|package| package.name.clone()).collect()
    };
    let local = names(&Package::is_directory);
    let synced = names(&|package| !package.is_directory() && package.needs_sync(spec));

    let exported = text(&places.scratch.join("exported.txt"));
    let export = [
        words(&[uv, "export", "--quiet", "--no-emit-workspace"]),
        selection(spec, places),
        words(&["--output-file", &exported]),
        each("--no-emit-package", [&local[..], &synced].concat()),
    ];

    // Paths in the export are relative to the lock.
    let root = lock_directory(spec).unwrap_or(Path::new(""));
    let root = text(&places.files().join(root));
    let others = (spec.requirements.iter())
        .filter(|path| !is_project(path) && !path.ends_with(INDEXES))
        .map(|path| text(&places.files().join(path)));
    let install = [
        install,
        words(&["--no-deps", "--directory", &root]),
        each("--requirement", others.chain([exported])),
    ];
    let mut steps = vec![export.concat(), install.concat()];
    // On another platform the export installs nothing, and only `uv sync` refuses.
    if synced.is_empty() && lock.platforms.is_empty() {
        return steps;
    }

    let target = format!("UV_PROJECT_ENVIRONMENT={}", text(&places.environment));
    let settings = has_file(spec, EnvironmentSpec::UV_SETTINGS)
        .then(|| text(&places.files().join(EnvironmentSpec::UV_SETTINGS)));
    let sync = [
        words(&["env", &target, uv, "sync", "--inexact"]),
        words(&["--compile-bytecode", "--no-install-workspace"]),
        selection(spec, places),
        each("--config-file", settings),
        each("--no-install-package", local),
    ];
    steps.push(sync.concat());
    steps
}

fn is_project(path: &str) -> bool {
    path.ends_with(LOCK) || path.ends_with(PROJECT)
}
