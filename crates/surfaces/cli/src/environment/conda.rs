//! `environment.yml`, as far as muster needs to understand it: which Python, what is conda's, and what is pip's.

/// Packages that every Python has, or that only install others.
const OWN_OF_PYTHON: [&str; 5] = ["python", "pip", "setuptools", "wheel", "uv"];

/// What an environment of conda consists of.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CondaFile {
    /// The version of Python, as conda writes it without its `=`; empty: any.
    pub(super) python: String,
    /// Packages that only conda brings.
    pub(super) packages: Vec<String>,
    /// Requirements for pip.
    pub(super) pip: Vec<String>,
    /// The installers among conda's packages, as requirements for pip.
    pub(super) tools: Vec<String>,
}

/// Reads the `dependencies` of the file: a list with one item a line, and one inner list of pip's. Written in another of
/// YAML's ways, all of it counts as conda's, which reads them all.
pub(super) fn read(text: &str) -> CondaFile {
    let mut file = CondaFile::default();
    let mut is_inside = false;
    let mut pip_indent = None;
    for line in text.lines() {
        let line = line.split(" #").next().unwrap_or_default().trim_end();
        let item = line.trim_start();
        if item.is_empty() || item.starts_with('#') {
            continue;
        }
        let indent = line.len() - item.len();
        let Some(item) = item.strip_prefix('-') else {
            if indent == 0 {
                is_inside = item == "dependencies:";
                if !is_inside && item.starts_with("dependencies:") {
                    file.packages.push(item.to_owned());
                }
            }
            continue;
        };
        if !is_inside {
            continue;
        }
        let item = item.trim().trim_matches(['"', '\'']).to_owned();
        if pip_indent.is_some_and(|pip| indent > pip) {
            file.pip.push(item);
            continue;
        }
        pip_indent = (item == "pip:").then_some(indent);
        if pip_indent.is_none() {
            file.add(item);
        }
    }
    file
}

/// The names under `variables` that muster gives every job, or every job with a GPU.
pub(super) fn overridden_variables(text: &str) -> impl Iterator<Item = &str> {
    const PREFIXES: &str = "CUDA_VISIBLE_DEVICES CUDA_DEVICE_ORDER PET_NPROC_PER_NODE MLFLOW_TRACKING_ CLEARML_API_ CLEARML_WEB_HOST \
        CLEARML_FILES_HOST";
    let section = text
        .lines()
        .skip_while(|line| !line.starts_with("variables:"))
        .skip(1);
    let entries = section.take_while(|line| !line.starts_with(char::is_alphabetic));
    let names = entries.filter_map(|line| Some(line.split_once(':')?.0.trim()));
    names.filter(|name| PREFIXES.split(' ').any(|prefix| name.starts_with(prefix)))
}

impl CondaFile {
    fn add(&mut self, item: String) {
        let end = item
            .find(['=', '<', '>', '!', ' ', '['])
            .unwrap_or(item.len());
        let (name, version) = item.split_at(end);
        match name {
            "python" => self.python = plain_version(version),
            name if OWN_OF_PYTHON.contains(&name) => {
                self.tools.push(match plain_version(version) {
                    version if version.starts_with(char::is_numeric) => {
                        format!("{name}=={version}.*")
                    }
                    version => format!("{name}{version}"),
                })
            }
            _ => self.packages.push(item),
        }
    }
}

/// `=3.11` and `=3.11.*=h123` of conda are `3.11`; clauses such as `>=3.10` stay.
fn plain_version(version: &str) -> String {
    let version = version.trim();
    if version.starts_with(['<', '>', '!']) {
        return version.to_owned();
    }
    let number = version.trim_start_matches('=').split('=').next();
    number.unwrap_or_default().trim_end_matches(".*").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_that_muster_sets_itself_are_found() {
        let text = "variables:\n  SEED: 1\n  # CLEARML_API_HOST: x\n  MLFLOW_TRACKING_URI: file:./mlruns\nname: x\n";
        assert_eq!(
            Vec::from_iter(overridden_variables(text)),
            ["MLFLOW_TRACKING_URI"]
        );
    }

    #[test]
    fn what_is_condas_is_told_from_what_is_pips() {
        let text = "name: x\nchannels:\n  - conda-forge\ndependencies:\n  - python=3.11 # ours\n  - pip\n  - cudatoolkit=11.8\n  - pip:\n      - torch==2.1\n      - -r more.txt\nprefix: /x\n";
        let file = read(text);
        assert_eq!(file.python, "3.11");
        assert_eq!(file.packages, ["cudatoolkit=11.8"]);
        assert_eq!(file.tools, ["pip"]);
        assert_eq!(
            read("dependencies:\n- setuptools=69.5=h1\n- wheel<1\n").tools,
            ["setuptools==69.5.*", "wheel<1"]
        );
        assert_eq!(file.pip, ["torch==2.1", "-r more.txt"]);
        let short = read("dependencies: [python, numpy]\n");
        assert_eq!(short.packages.len(), 1);
        let flat = read("dependencies:\n- python>=3.10,<3.13\n- pip:\n  - a\n- numpy\n");
        assert_eq!((flat.python.as_str(), flat.pip.len()), (">=3.10,<3.13", 1));
        assert_eq!(flat.packages, ["numpy"]);
    }
}
