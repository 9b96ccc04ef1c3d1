//! The variables that `conda activate` sets: recorded once by the build, and applied to each job.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::plan::{text, words};
use crate::os::durable_file;

const BEFORE: &str = "muster-before-activation";
const AFTER: &str = "muster-after-activation";
const MAX_BYTES: u64 = 1 << 20;
/// Activation scripts may use bash syntax. They get none of the build's secrets, because their result is stored.
const CLEAN_SHELL: &str = r#"exec env -i "PATH=$PATH" "HOME=$HOME" "TMPDIR=$TMPDIR" "MAMBA_ROOT_PREFIX=$MAMBA_ROOT_PREFIX" \
    "$(command -v bash || echo /bin/sh)" -c "$@""#;
/// conda and mamba 1 have `shell.posix`; micromamba and mamba 2 have `shell`. The latter do not quote an apostrophe in the
/// `variables` of environment.yml, so such values are hidden from them and read from their file afterwards.
const RECORD: &str = r#"muster_after=$4 muster_state=$2/conda-meta/state
env -0 >"$3" || exit
muster_script=$("$1" shell.posix activate "$2" 2>/dev/null) || {
    ! grep -qs "'" "$muster_state" || mv "$muster_state" "$muster_state.hidden" || exit
    muster_script=$("$1" shell activate --shell bash --prefix "$2") || exit
    [ ! -e "$muster_state.hidden" ] || mv "$muster_state.hidden" "$muster_state" || exit
}
"${BASH:-/bin/sh}" -n -c "$muster_script" || exit
set --
eval "$muster_script"
env -0 >"$muster_after""#;
/// State of the shell itself.
const SHELL_VARIABLES: [&str; 5] = ["_", "PS1", "PWD", "OLDPWD", "SHLVL"];
/// These differ between the build and a job, and scripts derive other values from them.
const SUBSTITUTED: [&str; 3] = ["PATH", "HOME", "TMPDIR"];

/// The build step in which `program` activates the environment.
pub(super) fn step(program: &Path, environment: &Path) -> Vec<String> {
    let [before, after] =
        [BEFORE, AFTER].map(|name| text(&environment.join("conda-meta").join(name)));
    let mut step = words(&["/bin/sh", "-c", CLEAN_SHELL, "sh", RECORD, "activate"]);
    step.extend([text(program), text(environment), before, after]);
    step
}

/// The file in which conda keeps the `variables` of environment.yml.
#[derive(serde::Deserialize)]
struct State {
    #[serde(default)]
    env_vars: BTreeMap<String, String>,
}

/// The build's variables before and after activation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Activation {
    before: BTreeMap<String, String>,
    after: BTreeMap<String, String>,
}

impl Activation {
    /// Reads what the build recorded. Blocking.
    pub(crate) fn read(environment: &Path) -> io::Result<Self> {
        let read = |name: &str| -> io::Result<BTreeMap<String, String>> {
            let name = format!("conda-meta/{name}");
            let dump = durable_file::read_of_others(environment, &name, MAX_BYTES)?;
            let dump = dump.unwrap_or_default();
            let pairs = dump.split('\0').filter_map(|entry| entry.split_once('='));
            Ok(pairs
                .filter(|(name, _)| !SHELL_VARIABLES.contains(name))
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect())
        };
        let (before, mut after) = (read(BEFORE)?, read(AFTER)?);
        let state = durable_file::read_of_others(environment, "conda-meta/state", MAX_BYTES)?;
        let state: State = serde_json::from_str(state.as_deref().unwrap_or("{}"))?;
        for (name, value) in state.env_vars {
            if after.get(&name) == before.get(&name) {
                after.insert(name, value);
            }
        }
        Ok(Self { before, after })
    }

    /// The variables that activation sets for a job which has `variables`.
    pub(crate) fn changes(&self, variables: &[(String, String)]) -> Vec<(String, String)> {
        let substitute = |value: String, name: &&str| {
            let of_job = variables.iter().rfind(|(known, _)| known == name);
            match (self.before.get(*name), of_job) {
                (Some(old), Some((_, new))) if !old.is_empty() => value.replace(old, new),
                _ => value,
            }
        };
        self.after
            .iter()
            .filter(|(name, value)| self.before.get(*name) != Some(*value))
            .map(|(name, value)| {
                let value = SUBSTITUTED.iter().fold(value.clone(), substitute);
                (name.clone(), value)
            })
            .collect()
    }
}
