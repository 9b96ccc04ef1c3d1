//! Chooses between an `environment.yml` that needs conda, and the active environment.

use super::super::conda::{self, CondaFile};
use super::super::declared::{fits, split_requirement};
use super::super::live::Live;
use super::{Found, has_python};

/// Conda's names for packages that an index has under another.
const ALIASES: [(&str, &str); 4] = [
    ("pytorch", "torch"),
    ("matplotlib-base", "matplotlib"),
    ("pytables", "tables"),
    ("opencv", "opencv-python"),
];

/// The name and the versions of each dependency. An option such as `-e .` has no name.
fn requirements(file: &CondaFile) -> Vec<(String, String)> {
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

/// A virtual environment with all that the file asks for wins. One of conda does not, since the index has other builds of its packages.
pub(super) fn choose(mut declared: Found, mut own: Found, live: &Live) -> Found {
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
