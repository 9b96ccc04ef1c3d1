//! Scripts that declare their dependencies inline (PEP 723). `uv run` gives them those, whatever project they are in.

use std::path::Path;

use types::{EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, python_fits};

use super::describe::wanted_python;
use super::detect::{below, upwards};
use super::requirements::{Files, parent, without_credentials};
use super::workspace::{PROJECT, settings};
use super::{Found, problem};
use crate::error::Error;

/// Options of `uv run` that change which versions a script gets.
const RESOLVING: &str = "--index --default-index --index-url -i --extra-index-url --find-links -f --index-strategy --no-index \
    --exclude-newer --resolution --prerelease --python -p";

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
    pub(super) fn describe(&self, root: &Path, given: &[(&str, &str)]) -> Result<Found, Error> {
        let (path, directory) = (&self.path, parent(&self.path));
        let invalid = |why: &str| {
            problem(
                format!("the inline metadata of {path} is invalid: {why}"),
                "correct the block that starts with `# /// script`",
            )
        };
        let metadata = without_credentials(&self.metadata);
        let table = (metadata.parse::<toml::Table>()).map_err(|error| invalid(error.message()))?;
        let dependencies = table.get("dependencies").cloned();
        let dependencies: Vec<String> = (dependencies.map(toml::Value::try_into).transpose())
            .map_err(|_| invalid("`dependencies` must be a list of strings"))?
            .unwrap_or_default();

        let mut files = Files::default();
        let made = below(directory, "script-requirements.txt");
        let summary = match self.left_to_uv(root, given) {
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
                files.add_made(EnvironmentSpec::UV_SCRIPT, metadata);
                format!("{path}, {} inline requirements", dependencies.len())
            }
        };
        let mut warnings = std::mem::take(&mut files.warnings);
        let required = table.get("requires-python").and_then(toml::Value::as_str);
        let required = required.unwrap_or_default();
        let pinned = wanted_python(root, directory, None, &mut warnings);
        let is_pinned = !pinned.is_empty() && python_fits(required, &pinned) == Some(true);
        let spec = EnvironmentSpecV1 {
            kind: EnvironmentKind::Requirements,
            python: if is_pinned { pinned } else { required.into() },
            files: files.finish(),
            requirements: vec![made],
            packages: Vec::new(),
            import_paths: Vec::new(),
            extras: Vec::new(),
            groups: Vec::new(),
        };
        Ok(Found {
            spec: Some(spec),
            summary,
            warnings,
        })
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
