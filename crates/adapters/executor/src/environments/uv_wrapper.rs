//! Installs `uv_wrapper.py`, which checks a job's `uv run` commands against the environment that the node built.

use std::path::{Path, PathBuf};

use types::{EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1};

use super::plan::{Places, has_file, text, words};
use super::uv_lock;

/// Tells the wrapper where the job sees the lock that the environment was built from.
pub(crate) const LOCK_VARIABLE: &str = "MUSTER_UV_LOCK_DIRECTORY";

pub(super) const WRAPPER: &str = include_str!("uv_wrapper.py");
/// The launcher is a shell script because the path of the interpreter may be too long for a shebang, or contain spaces.
const INSTALL: &str = r#"mkdir "$1" && cd "$1" && printf %s "$2" > wrapper.py &&
    printf '#!/bin/sh\nexec "${0%%/*/*}/bin/python" -I "${0%%/*}/wrapper.py" "$@"\n' > uv && chmod 755 uv"#;

/// The directory that goes first in the job's `PATH`, if the submission asks for the check.
pub(crate) fn directory(spec: &EnvironmentSpecV1, environment: &Path) -> Option<PathBuf> {
    has_file(spec, EnvironmentSpec::UV_CHECK).then(|| environment.join("muster-uv"))
}

/// A live environment always gets the wrapper, so that jobs with and without the check share one build.
pub(super) fn to_build(spec: &EnvironmentSpecV1) -> EnvironmentSpecV1 {
    let mut spec = spec.clone();
    if spec.kind == EnvironmentKind::Live && !has_file(&spec, EnvironmentSpec::UV_CHECK) {
        spec.files.push(types::EnvironmentFile {
            path: EnvironmentSpec::UV_CHECK.to_owned(),
            content: Vec::new().into(),
        });
    }
    spec
}

pub(super) fn steps(spec: &EnvironmentSpecV1, uv: &str, places: &Places) -> Vec<Vec<String>> {
    let Some(directory) = directory(spec, &places.environment) else {
        return Vec::new();
    };
    let install = ["/bin/sh", "-c", INSTALL, "sh", &text(&directory), WRAPPER];
    let mut steps = vec![words(&install)];
    if has_file(spec, EnvironmentSpec::UV_SCRIPT) {
        let metadata = text(&places.files().join(EnvironmentSpec::UV_SCRIPT));
        steps.push(words(&[
            "cp",
            &metadata,
            &text(&directory.join("script.txt")),
        ]));
    }
    if spec.kind == EnvironmentKind::UvLock {
        let exported = text(&directory.join("exported.txt"));
        let export = words(&[uv, "export", "--quiet", "--output-file", &exported]);
        steps.push([export, uv_lock::selection(spec, places)].concat());
        // Only this format names the files. An older uv lacks it, and the wrapper then assumes a difference.
        let output = text(&directory.join("pylock.toml"));
        let script = [
            "/bin/sh",
            "-c",
            r#""$@" 2>/dev/null || true"#,
            "sh",
            uv,
            "export",
            "--quiet",
        ];
        let format = ["--format", "pylock.toml", "--output-file", &output];
        steps.push(
            [
                words(&script),
                words(&format),
                uv_lock::selection(spec, places),
            ]
            .concat(),
        );
        let project = uv_lock::lock_directory(spec)
            .unwrap_or(Path::new(""))
            .join("pyproject.toml");
        steps.push(words(&[
            "cp",
            &text(&places.files().join(project)),
            &text(&directory.join("project.txt")),
        ]));
    }
    steps
}
