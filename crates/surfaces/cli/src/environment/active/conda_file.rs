//! Chooses between an `environment.yml` that needs conda, and the active environment.

use types::EnvironmentFile;

use super::super::conda::{self, CondaFile};
use super::super::declared::{fits, split_requirement};
use super::super::detect::below;
use super::super::live::Live;
use super::conda_pins::Pins;
use super::{Active, Found, has_python};

/// Conda's names for packages that an index has under another.
pub(super) const ALIASES: [(&str, &str); 4] = [
    ("pytorch", "torch"),
    ("matplotlib-base", "matplotlib"),
    ("pytables", "tables"),
    ("opencv", "opencv-python"),
];

/// The name and the versions of each dependency. An option such as `-e .` has no name.
pub(super) fn requirements(file: &CondaFile) -> Vec<(String, String)> {
    let of_conda = file.packages.iter().map(|item| conda::as_requirement(item));
    let lines = of_conda.chain(file.pip.iter().cloned());
    Vec::from_iter(lines.map(|line| {
        let (name, wanted) = split_requirement(&line).unwrap_or_default();
        let alias = ALIASES.iter().find(|(own, _)| *own == name);
        (
            alias.map_or(name, |(_, other)| (*other).to_owned()),
            wanted.to_owned(),
        )
    }))
}

/// A virtual environment with all that the file asks for wins. One of conda adds its versions to the file instead,
/// since the index has other builds of its packages.
pub(super) fn choose(
    mut declared: Found,
    mut own: Found,
    (active, live): (&Active, &Live),
) -> Found {
    let listed = declared
        .spec
        .as_ref()
        .and_then(|spec| (spec.files.iter()).find(|file| spec.requirements.contains(&file.path)));
    let Some(listed) = listed else {
        return declared;
    };
    let (path, text) = (
        listed.path.clone(),
        String::from_utf8_lossy(&listed.content),
    );
    let file = conda::read(&text);
    let requirements = requirements(&file);

    let is_installed = |(name, wanted): &(String, String)| {
        let mut packages = live.packages.iter();
        packages.any(|package| package.name == *name && fits(wanted, &package.version))
    };
    let has_all = requirements.iter().all(is_installed) && has_python(live, &file.python);
    if has_all && !live.conda && !text.contains("\nvariables:") {
        own.summary += &format!(", because it has all that {path} asks for");
        return own.or_else(declared);
    }

    let pins =
        (live.conda && has_python(live, &file.python)).then(|| Pins::of(active, live, &file));
    if let Some(text) = pins.flatten().and_then(|pins| pins.added_to(&text)) {
        let mut pinned = with_file(declared.clone(), &path, text);
        pinned.warnings.extend(own.warnings.clone());
        return pinned.or_else(declared).or_else(own);
    }

    let imported = live
        .packages
        .iter()
        .filter(|package| !package.modules.is_empty());
    let open = imported.filter(|package| {
        !requirements.iter().any(|(name, wanted)| {
            *name == package.name && wanted.starts_with("==") && fits(wanted, &package.version)
        })
    });
    let open = Vec::from_iter(open.map(|package| format!("{} {}", package.name, package.version)));
    declared.summary += "; --env-mode live uses the Python packages of your environment instead";
    declared.warnings.extend((!open.is_empty()).then(|| {
        format!(
            "your environment has {}, which {path} does not pin, so the job may differ",
            api::abridged(&open)
        )
    }));
    declared.warnings.extend(own.warnings.clone());
    declared.or_else(own)
}

/// Installs `text` in place of the file at `path`. It lies beside that, so that its relative paths hold.
fn with_file(mut found: Found, path: &str, text: String) -> Found {
    let directory = path.rsplit_once('/').unwrap_or_default().0;
    let path = below(directory, "muster-active.yml");
    if let Some(spec) = &mut found.spec {
        spec.requirements = vec![path.clone()];
        let content = text.into();
        spec.files.push(EnvironmentFile { path, content });
    }
    found.summary += ", in the versions of your environment";
    found
}
