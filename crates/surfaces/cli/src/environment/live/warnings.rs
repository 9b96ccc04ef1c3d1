//! What a job does not get of the active environment.

use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;

use super::{Installed, Live};

/// Whether conda was asked for no more than Python and pip, as its history shows.
fn has_only_python(executable: &str) -> bool {
    let prefix = Path::new(executable).ancestors().nth(2);
    let history = prefix.map(|prefix| std::fs::read_to_string(prefix.join("conda-meta/history")));
    let history = history.and_then(Result::ok).unwrap_or_default();
    let lists = (history.lines()).filter_map(|line| line.strip_prefix("# update specs: "));
    let specs = lists.flat_map(|list| list.split(['"', '\'']).skip(1).step_by(2));
    let names = Vec::from_iter(specs.filter_map(|spec| {
        let spec = spec.rsplit("::").next()?;
        spec.split(['=', '<', '>', '[', ' ', '~']).next()
    }));
    let is_basic = |name: &&str| ["python", "pip", "setuptools", "wheel"].contains(name);
    !names.is_empty() && names.iter().all(is_basic)
}

/// How the job's packages will differ from these.
pub(super) fn warnings_of(live: &Live, root: Option<&Path>) -> Vec<String> {
    let mut warnings = match live.conda {
        true if live.is_partial => vec![format!(
            "{} is conda's base environment: only the Python packages that the code imports are used, with their dependencies",
            live.executable
        )],
        true if !has_only_python(&live.executable) => vec![format!(
            "{} is a conda environment: only its Python packages are used",
            live.executable
        )],
        _ => Vec::new(),
    };
    warnings.extend(live.packages.iter().filter_map(|package| {
        let (name, file) = (&package.name, package.edited.as_ref()?);
        if package.direct.is_some() {
            return Some(format!("your installed {file} differs from its source, and the job gets the source; install {name} again"));
        }
        Some(format!("{file} is edited or deleted in your environment, but the job gets the published {name}; a copy that you install with `pip install -e` is submitted"))
    }));
    warnings.extend(live.unpackaged.iter().map(|file| format!("{file} is part of no installed package, so the job may not find it; move it to a directory of the checkout that is on PYTHONPATH, or install it with `pip install -e`")));
    warnings.extend((!live.added.is_empty()).then(|| format!("the job does not get what no package has installed into your environment: {}; if the code needs it, move it into the checkout", api::abridged(&live.added))));
    let used = live.packages.iter().filter(|package| package.used);
    warnings.extend(used.filter_map(|package| wheel_warning(package, root?)));
    warnings
}

/// Names a package that was installed from a wheel outside the code.
fn wheel_warning(package: &Installed, root: &Path) -> Option<String> {
    let Installed { name, version, .. } = package;
    let path = package.direct.as_ref()?.url.strip_prefix("file://")?;
    let path = PathBuf::from(&*percent_decode_str(path).decode_utf8_lossy());
    (path.is_file() && !path.starts_with(root)).then(|| format!("you installed {name} from {}, but the job gets {version} from the index; put that file into the code and its requirements", path.display()))
}
