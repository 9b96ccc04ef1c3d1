//! Packages on top of a container image. They are built inside it, with its Python and pip, which keeps what the image already has.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use types::EnvironmentKind;

use super::build::{self, Job};
use super::flight::{Failure, Line};
use super::plan::{text, words};
use super::python::Python;
use super::{Environments, shelf};
use crate::os::durable_file::read_of_others;

const SCRIPT: &str = include_str!("image.py");
const FIND_PYTHON: &str = r#"python=$(command -v python3 || command -v python) && exec "$python" "$@"
echo "the image has no Python, so no packages can be added to it" >&2; exit 1"#;
const ANSWER: &str = "python.json";
const MAX_ANSWER_BYTES: u64 = 1 << 20;
/// Settings that name a file of the machine, which the build is shown.
const SHOWN_FILES: [&str; 4] = [
    "PIP_CERT",
    "PIP_FIND_LINKS",
    "SSL_CERT_FILE",
    "REQUESTS_CA_BUNDLE",
];

/// What an image's Python tells about its image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Image {
    /// A hash of their names and versions.
    packages: String,
    pub(crate) path: String,
    pub(crate) python_path: String,
}

/// A step of `image.py`.
pub(super) fn step(python: &str, verb: &str, target: &Path) -> Vec<String> {
    words(&[python, "-c", SCRIPT, verb, &text(target)])
}

/// The files of the machine that these package settings name.
pub(super) fn shown_files(variables: &[(String, String)]) -> Vec<String> {
    let named = variables
        .iter()
        .filter(|(name, _)| SHOWN_FILES.contains(&name.as_str()));
    let paths = named
        .map(|(_, path)| path.clone())
        .filter(|path| path.starts_with('/') && Path::new(path).exists());
    Vec::from_iter(paths.collect::<std::collections::BTreeSet<_>>())
}

impl Environments {
    /// Asks the Python in the job's image, which is pulled if need be.
    pub(super) async fn python_of_image(
        self: &Arc<Self>,
        job: &Job,
        say: &mpsc::Sender<Vec<Line>>,
    ) -> Result<Python, Failure> {
        if matches!(
            job.spec.kind,
            EnvironmentKind::Conda | EnvironmentKind::UvLock
        ) {
            let why = "only pip adds packages to an image: give --env-file a requirements file, such as the output of `uv export`";
            return Err(Failure::Build(vec![why.to_owned()]));
        }
        let number = self.builds.fetch_add(1, Ordering::Relaxed);
        let key = blake3::hash(&number.to_le_bytes()).to_hex()[..shelf::KEY_LENGTH].to_owned();
        let job = Job {
            key,
            source: None,
            ..job.clone()
        };
        let place = self.shelf.place(&job.key);
        let scratch = place.join("build");
        let mut ask = step("sh", "describe", &scratch.join(ANSWER));
        ask.splice(..0, words(&["/bin/sh", "-c", FIND_PYTHON]));
        let order = self.order(&job, vec![ask], &scratch, Vec::new());

        let (own, copy) = (Arc::clone(self), job.clone());
        build::blocking(move || own.lay_out(&copy, &order)).await?;
        let outcome = build::run_alone(self, (&job, &place), say).await;
        let own = Arc::clone(self);
        let answer = build::blocking(move || {
            let answer = read_of_others(&scratch, ANSWER, MAX_ANSWER_BYTES);
            own.shelf.remove(&job.key).and(answer)
        });
        let answer = answer.await?.unwrap_or_default();
        outcome?;
        serde_json::from_str(&answer).map_err(|error| {
            Failure::Build(vec![format!("the image's Python gave no answer: {error}")])
        })
    }
}
