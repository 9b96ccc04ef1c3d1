//! The key under which a built environment is cached.

use std::collections::BTreeSet;

use types::{EnvironmentSpec, EnvironmentSpecV1, codec};

use super::python::Python;
use super::{Environments, Source, build, plan, shelf, uv_wrapper};
use crate::sandbox::protection::Confinement;

impl Environments {
    /// A repeat pins the versions of the original, so the original's own build has what it asks for.
    pub(super) fn key_for(&self, job: &build::Job) -> String {
        let key_of = |spec: &EnvironmentSpecV1| {
            self.shelf.unchanged_key(cache_key(
                spec,
                job.source.as_deref(),
                &job.python,
                &job.confinement,
            ))
        };
        let mut unpinned = job.spec.clone();
        let pins = unpinned
            .files
            .extract_if(.., |file| file.path == EnvironmentSpec::PINS)
            .next();
        let original = pins.and_then(|pins| {
            let key = key_of(&unpinned);
            let built = self.shelf.get(&key).ok()??; // It is then built again.
            let installed: BTreeSet<_> = built
                .packages
                .iter()
                .map(|(name, version)| format!("{name}=={version}"))
                .collect();
            (installed
                == String::from_utf8_lossy(&pins.content)
                    .lines()
                    .map(str::to_owned)
                    .collect())
            .then_some(key)
        });
        original.unwrap_or_else(|| key_of(&job.spec))
    }
}

fn cache_key(
    spec: &EnvironmentSpecV1,
    source: Option<&Source>,
    python: &Python,
    confinement: &Confinement,
) -> String {
    let user = confinement.account.as_ref().map(|account| account.uid);
    let mut files = Vec::from_iter(&spec.files);
    files.sort_by_key(|file| &file.path);
    let mut built_from = codec::encode(&(
        (spec.kind, &files, &spec.requirements),
        (&spec.extras, &spec.groups),
        (&spec.packages, &python.executable, &python.version),
        (&python.platform, user),
    ));
    if let Some(source) = source {
        built_from.extend(codec::encode(&source.manifests()));
    }
    if let Some(container) = &confinement.container {
        built_from.extend(codec::encode(&(&container.image, &python.image)));
    }
    if spec.kind == types::EnvironmentKind::Conda {
        // Environments that were built without recording their activation are not reused.
        built_from.extend(b"activated");
    }
    if spec.kind == types::EnvironmentKind::UvLock {
        // Environments that resolved a lock's dependencies or indexes again may have other packages, and are not reused.
        built_from.extend(b"synced");
    }
    if plan::has_file(spec, EnvironmentSpec::UV_CHECK) {
        built_from.extend(uv_wrapper::WRAPPER.as_bytes());
    }
    blake3::hash(&built_from).to_hex()[..shelf::KEY_LENGTH].to_owned()
}
