//! Scripts that declare their dependencies inline (PEP 723). `uv run` gives them those, whatever project they are in.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::Deserialize;
use types::{EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, python_fits};

use super::describe::wanted_python;
use super::detect::{below, upwards, with_python};
use super::requirements::{Files, parent, without_credentials};
use super::workspace::{PROJECT, python_of, settings};
use super::{EnvironmentOptions, Found, problem};
use crate::error::Error;

/// Options of `uv run` that change which versions a script gets.
const RESOLVING: &str = "--index --default-index --index-url -i --extra-index-url --find-links -f --index-strategy --no-index \
    --exclude-newer --resolution --prerelease --python -p";
/// The same as variables, and as keys of a `uv.toml` in lower case without `UV_`.
const RESOLVING_VARIABLES: &str = "UV_INDEX UV_DEFAULT_INDEX UV_INDEX_URL UV_EXTRA_INDEX_URL UV_FIND_LINKS UV_INDEX_STRATEGY \
    UV_EXCLUDE_NEWER UV_RESOLUTION UV_PRERELEASE UV_CONSTRAINT UV_OVERRIDE UV_CONFIG_FILE";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Declared {
    dependencies: Vec<String>,
    requires_python: String,
}

impl Declared {
    fn parse(metadata: &str, path: &str) -> Result<Self, Error> {
        toml::from_str(metadata).map_err(|error| {
            problem(
                format!(
                    "the inline metadata of {path} is invalid: {}",
                    error.message()
                ),
                "correct the block that starts with `# /// script`",
            )
        })
    }
}

pub(super) struct Script {
    /// From the root of the code.
    pub(super) path: String,
    /// The lines of the block, without their comment signs.
    metadata: String,
}

impl Script {
    /// `None` if the file has no inline metadata.
    pub(super) fn read(root: &Path, path: String) -> Option<Self> {
        let text = formats::text::read(&root.join(&path)).ok()?; // The word names a program, not a file.
        let lines = text.lines().skip_while(|line| *line != "# /// script");
        let block: Vec<_> = (lines.skip(1))
            .map_while(|line| line.strip_prefix("# ").or((line == "#").then_some("")))
            .collect();
        let end = block.iter().rposition(|line| *line == "///")?;
        let metadata = block[..end].join("\n");
        Some(Self { path, metadata })
    }

    /// Its dependencies. If only uv can resolve them as the script asks, the environment is empty and merely provides uv.
    pub(super) fn describe(
        &self,
        options: &EnvironmentOptions,
        root: &Path,
        given: &[(&str, &str)],
    ) -> Result<Found, Error> {
        let (path, directory) = (&self.path, parent(&self.path));
        let metadata = without_credentials(&self.metadata);
        let Declared {
            dependencies,
            requires_python: required,
        } = Declared::parse(&metadata, path)?;

        let mut files = Files::default();
        let made = below(directory, "script-requirements.txt");
        let local = self.local_environment(root);
        let sent = RESOLVING_VARIABLES
            .split(' ')
            .find(|name| options.job_variables.iter().any(|sent| sent == name));
        let summary = match self.left_to_uv(root, given).or(sent.map(str::to_owned)) {
            Some(why) => {
                files.add_made(&made, String::new());
                files.warnings.push(format!(
                    "because of {why}, uv installs the packages of {path} in each attempt: `show --packages` does not list them, \
                    and a rerun gets the same versions only with a lock from `uv lock --script`"
                ));
                format!("{path}, installed by uv in each attempt")
            }
            None => {
                files.add_lines(root, &made, &dependencies.join("\n"))?;
                let pins = local.as_deref().and_then(pins_of);
                let versions = if pins.is_some() {
                    ", in the versions that it has here"
                } else {
                    ""
                };
                if let Some(pins) = pins {
                    files.add_made(EnvironmentSpec::PINS, pins);
                }
                files.add_made(EnvironmentSpec::UV_SCRIPT, metadata);
                format!(
                    "{path}, {} inline requirements{versions}",
                    dependencies.len()
                )
            }
        };
        let mut warnings = std::mem::take(&mut files.warnings);
        warnings.extend(missing_settings(options, root));
        let pinned = wanted_python(root, directory, None, &mut warnings);
        let is_pinned = !pinned.is_empty() && python_fits(&required, &pinned) == Some(true);
        let spec = EnvironmentSpecV1 {
            kind: EnvironmentKind::Requirements,
            python: if is_pinned { pinned } else { required },
            files: files.finish(),
            requirements: vec![made],
            packages: Vec::new(),
            import_paths: Vec::new(),
            extras: Vec::new(),
            groups: Vec::new(),
        };
        let found = Found {
            libraries: Vec::new(),
            spec: Some(spec),
            summary,
            warnings,
        };
        Ok(with_python(found, || {
            local
                .as_deref()
                .and_then(python_of)
                .or_else(options.active_python)
        }))
    }

    /// The environment that `uv run` has created for it here, if that is current.
    fn local_environment(&self, root: &Path) -> Option<PathBuf> {
        let script = root.join(&self.path);
        let script = script.to_str()?;
        uv(&["sync", "--check", "--offline", "--script", script])?;
        let python = uv(&["python", "find", "--script", script])?;
        Some(Path::new(python.trim_end()).parent()?.parent()?.to_owned())
    }

    /// What makes the script's packages differ from those of a plain requirements file.
    fn left_to_uv(&self, root: &Path, given: &[(&str, &str)]) -> Option<String> {
        let lock = format!("{}.lock", self.path);
        let has_settings = |path: &String| {
            let text = formats::text::read(&root.join(path)).unwrap_or_default(); // Usually absent.
            let mut settings = settings(&text, path.ends_with("uv.toml").then_some(&text));
            // These apply only to the project.
            for key in ["sources", "package", "workspace", "default-groups"] {
                settings.remove(key);
            }
            !settings.is_empty()
        };
        let mut configuration = upwards(parent(&self.path))
            .flat_map(|above| ["uv.toml", PROJECT].map(|name| below(above, name)));
        let mut options = given.iter().map(|(name, _)| *name);
        if root.join(&lock).is_file() {
            Some(lock)
        } else if !settings(&self.metadata, None).is_empty() {
            Some("its [tool.uv] settings".to_owned())
        } else if let Some(path) = configuration.find(has_settings) {
            Some(format!("uv's settings in {path}"))
        } else {
            let option = options.find(|name| RESOLVING.split(' ').any(|listed| listed == *name));
            option.map(str::to_owned)
        }
    }
}

/// The output of uv. `None` if it fails, or the user has no uv.
fn uv(arguments: &[&str]) -> Option<String> {
    let output = Command::new("uv")
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let output = output.into_iter().find(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The versions in an environment, as constraints.
fn pins_of(environment: &Path) -> Option<String> {
    let listed = uv(&[
        "pip",
        "freeze",
        "--color",
        "never",
        "--python",
        environment.to_str()?,
    ])?;
    let pins = listed
        .lines()
        .filter(|line| line.contains("==") && !line.contains(' '));
    Some(pins.map(|line| format!("{line}\n")).collect())
}

/// Warnings about the settings of the user's uv that the job lacks.
fn missing_settings(options: &EnvironmentOptions, root: &Path) -> Vec<String> {
    let mut warnings = Vec::new();
    let unsent = RESOLVING_VARIABLES.split(' ').filter(|name| {
        std::env::var_os(name).is_some() && options.job_variables.iter().all(|sent| sent != name)
    });
    warnings.extend(unsent.map(|name| {
        format!("the job does not get your shell's {name}: pass it with --env {name}")
    }));
    warnings.extend(outside_settings(root).map(|path| {
        format!(
            "the job does not get uv's settings in {}: move them into the script's [tool.uv]",
            path.display()
        )
    }));
    warnings
}

/// The `uv.toml` files outside the code that change which packages a script gets.
fn outside_settings(root: &Path) -> impl Iterator<Item = PathBuf> {
    let home = std::env::var_os("HOME").map(|home| Path::new(&home).join(".config"));
    let own = std::env::var_os("XDG_CONFIG_HOME")
        .map(PathBuf::from)
        .or(home);
    let above = root.ancestors().skip(1).map(Path::to_owned);
    let directories = above
        .chain(own.map(|own| own.join("uv")))
        .chain(["/etc/uv".into()]);
    directories
        .map(|directory| directory.join("uv.toml"))
        .filter(|path| {
            let text = formats::text::read(path).unwrap_or_default(); // Usually absent.
            settings("", Some(&text)).keys().any(|key| {
                let variable = format!("UV_{}", key.to_uppercase().replace('-', "_"));
                RESOLVING_VARIABLES.split(' ').any(|name| name == variable)
            })
        })
}
