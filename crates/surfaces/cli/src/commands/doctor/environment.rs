//! The project that `muster doctor --run` builds: a `uv.lock` and one small package from the node's index.

use api::EnvironmentView;
use types::{EnvironmentFile, EnvironmentKind, EnvironmentSpecV1};

use super::Session;
use crate::environment::{Found, python_for};
use crate::error::Error;
use crate::upload::upload;

const PROJECT: &str =
    "[project]\nname = \"doctor\"\nversion = \"1\"\nrequires-python = \">=3.8\"\n";
const LOCK: &str = "version = 1\nrequires-python = \">=3.8\"\n\n[[package]]\nname = \"doctor\"\nversion = \"1\"\nsource = { virtual = \".\" }\n";
pub(super) const COMMAND: &str = "python packages.py";
pub(super) const SCRIPT: &str = "import platform, six\nprint('built a uv.lock project with Python', platform.python_version())\n";

/// Uploads the description of the environment.
pub(super) async fn store(session: &Session) -> Result<Option<EnvironmentView>, Error> {
    // A unique comment prevents a cached build from hiding today's problem.
    let requirements = format!("# {}\nsix\n", uuid::Uuid::new_v4());
    let files = [
        ("pyproject.toml", PROJECT),
        ("requirements.txt", requirements.as_str()),
        ("uv.lock", LOCK),
    ];
    let file = |(path, content): (&str, &str)| EnvironmentFile {
        path: path.to_owned(),
        content: content.to_owned().into(),
    };
    let found = Found {
        spec: Some(EnvironmentSpecV1 {
            kind: EnvironmentKind::UvLock,
            // The version that `muster run` asks for here, which a node may have to download.
            python: python_for(&std::env::current_dir().unwrap_or_default()),
            files: files.map(file).into(),
            requirements: files.map(|(path, _)| path.to_owned()).into(),
            packages: Vec::new(),
            import_paths: Vec::new(),
            extras: Vec::new(),
            groups: Vec::new(),
        }),
        summary: "uv.lock and requirements.txt".to_owned(),
        warnings: Vec::new(),
        libraries: Vec::new(),
    };
    let Some(captured) = found.captured()? else {
        return Ok(None);
    };
    let blobs = std::slice::from_ref(&captured.blob);
    upload(blobs, &session.client, &session.terminal).await?;
    Ok(Some(EnvironmentView {
        spec: captured.blob.hash.to_string(),
        summary: captured.summary,
    }))
}

/// What to do about a failed build.
pub(super) const ADVICE: &str = "the node needs python3 with its venv module (or uv), and a package index that has `uv` and `six`: set PIP_INDEX_URL or https_proxy in the node's environment if it cannot reach PyPI. It also needs the Python version of your project or shell, or UV_PYTHON_INSTALL_MIRROR if it cannot reach GitHub";
