//! The variables of the shell that a job needs and does not get.

use std::collections::BTreeSet;

/// What precedes the name of a variable that Python or Hydra reads.
pub(super) const READERS: [&str; 6] = [
    "environ.get(",
    "environ.setdefault(",
    "environ.pop(",
    "environ[",
    "getenv(",
    "oc.env:",
];
/// Python or its libraries read these, and they change results.
pub(super) const OF_RUNTIME: [&str; 9] = [
    "PYTHONHASHSEED",
    "PYTHONOPTIMIZE",
    "CUBLAS_WORKSPACE_CONFIG",
    "NVIDIA_TF32_OVERRIDE",
    "TF_DETERMINISTIC_OPS",
    "TF_USE_LEGACY_KERAS",
    "TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD",
    "KERAS_BACKEND",
    "JAX_ENABLE_X64",
];
/// Jobs get these from their node, or they describe the user's terminal.
const PROVIDED: &str = "PATH HOME USER LOGNAME LANG PWD OLDPWD SHELL SHLVL TERM TMPDIR TMP TEMP HOSTNAME DISPLAY COLUMNS LINES EDITOR \
    NO_COLOR VIRTUAL_ENV PYTHONUNBUFFERED OMP_NUM_THREADS CUDA_VISIBLE_DEVICES CUDA_HOME LD_LIBRARY_PATH HF_HOME TORCH_HOME \
    MASTER_ADDR MASTER_PORT";
const PROVIDED_PREFIXES: [&str; 8] = [
    "MUSTER_",
    "MLFLOW_TRACKING_",
    "CLEARML_API_",
    "SLURM_",
    "CONDA_",
    "LC_",
    "XDG_",
    "BASH",
];
const CREDENTIAL_WORDS: [&str; 5] = ["TOKEN", "KEY", "SECRET", "PASSWORD", "CREDENTIAL"];

pub(super) fn variable_warnings(names: &BTreeSet<String>) -> Vec<String> {
    let is_provided = |name: &str| {
        let is_listed = PROVIDED.split_ascii_whitespace().any(|known| known == name);
        is_listed
            || name.to_ascii_lowercase().ends_with("_proxy")
            || PROVIDED_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix) && name != "SLURM_ARRAY_TASK_ID")
    };
    let exported = names.iter().filter(|name| {
        !is_provided(name) && std::env::var_os(name).is_some_and(|value| !value.is_empty())
    });
    let (credentials, settings): (Vec<_>, Vec<_>) =
        exported.partition(|name| CREDENTIAL_WORDS.iter().any(|word| name.contains(word)));
    let warning = |(names, option, first): (Vec<&String>, &str, &str)| {
        let options = Vec::from_iter(names.iter().map(|name| format!("{option} {name}"))).join(" ");
        let names = Vec::from_iter(names.into_iter().cloned()).join(", ");
        (!names.is_empty()).then(|| {
            format!("the code reads {names}, which only your shell has: {first}add `{options}`")
        })
    };
    [
        (settings, "--env", ""),
        (credentials, "--secret", "after `muster secret set`, "),
    ]
    .into_iter()
    .filter_map(warning)
    .collect()
}
