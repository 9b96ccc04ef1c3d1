//! What the path of a file outside the working tree says about it.

use std::path::Path;

use crate::workspace::outputs::is_model;

/// Beside those that [`is_model`] knows.
const MODEL_ENDINGS: [&str; 21] = [
    "model.txt",
    "model.json",
    "booster.txt",
    "booster.json",
    ".skops",
    ".dill",
    ".eqx",
    "model.tar",
    "checkpoint.tar",
    ".pth.tar",
    ".pt.tar",
    ".ckpt.tar",
    ".sav",
    ".cbm",
    ".ubj",
    ".model",
    ".pb",
    ".tflite",
    ".hdf5",
    ".pdparams",
    ".weights",
];
/// In a directory from `tempfile`, a file with one of these extensions or none is scratch data, unless its content is serialized.
const SCRATCH_EXTENSIONS: [&str; 9] = ["", "lock", "pid", "tmp", "log", "sh", "py", "so", "o"];
/// The names that `tempfile`, compilers and libraries give to their scratch directories start like this.
const SCRATCH: [&str; 19] = [
    ".",
    "tmp",
    "torch/",
    "torchinductor",
    "torchelastic",
    "torch_extensions",
    "torch_compile",
    "torch-shm",
    "triton/",
    "triton_cache",
    "triton-cache",
    "pip-",
    "uv-",
    "pymp-",
    "joblib_",
    "pytest-",
    "matplotlib-",
    "hsperf",
    "tfhub",
];
const TRAINED_WORDS: [&str; 8] = [
    "best",
    "last",
    "final",
    "epoch",
    "ckpt",
    "checkpoints",
    "results",
    "runs",
];
const RESULT_WORDS: &str = "result model weights checkpoint ckpt score metric train eval pred report .npy .csv .tsv .parquet .db .sqlite \
    .txt .jsonl .xlsx .png .jpg .svg .pdf";
/// Files of these formats may be results too, unless a path has one of [`TOOLS`].
const DATA_EXTENSIONS: &str = "json yaml yml xml html md npz pkl pickle mat h5 feather dat out gif jpeg tif tiff mp4 wav nii gz zip";
const TOOLS: &str = "CACHEDIR.TAG pyvenv.cfg go-build pre-commit ms-playwright flashinfer vllm/ matplotlib triton torch/kernels/ torchinductor torchelastic torch_extensions jupyter ipython wandb clearml conda mamba \
    poetry virtualenv Ultralytics keras.json mlflow/telemetry /uv/ /pip/ pip- uv- joblib_ .git/ .nv/ .cupy/ .ssh/ .aws/ .pki/ .local/bin/ .npm/ .cargo/ pymp- pytest- hsperf";
/// The directories of Hugging Face's libraries. People save their own beside them.
const OF_HUGGING_FACE: &str =
    "hub download datasets modules xet assets metrics evaluate transformers accelerate trackio";

pub(super) fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// `.bin`, `.npz` and pickles are as often data as they are weights.
pub(crate) fn is_surely_model(path: &str) -> bool {
    let path = [".gz", ".xz", ".bz2", ".z"]
        .iter()
        .fold(path, |path, ending| path.trim_end_matches(ending));
    is_model(path) && (!path.ends_with(".bin") || path.contains("model"))
        || MODEL_ENDINGS.iter().any(|ending| path.ends_with(ending))
}

/// Whether neither a tool nor a download is known to put a file there.
pub(in crate::workspace::outputs) fn may_be_own(path: &str) -> bool {
    !is_of_tool(path) && !is_download(path)
}

pub(in crate::workspace::outputs) fn is_named_like_result(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_code = [".py", ".pyc", ".sh", ".so", ".lock", ".pid"]
        .iter()
        .any(|end| name.ends_with(end));
    let extension = name.rsplit_once('.').map(|(_, extension)| extension);
    let is_data = DATA_EXTENSIONS
        .split(' ')
        .any(|known| Some(known) == extension)
        && !is_of_tool(path);
    (is_data || RESULT_WORDS.split(' ').any(|word| name.contains(word)))
        && !is_code
        && !is_download(path)
}

/// Whether more than its extension is typical of a result.
pub(in crate::workspace::outputs) fn has_result_word(path: &str) -> bool {
    let name = &path[directory_of(path).len()..];
    let mut words = RESULT_WORDS.split(' ');
    words.any(|word| !word.starts_with('.') && name.contains(word)) && is_named_like_result(name)
}

/// Whether a file in a hidden directory is named as the settings and state of programs are.
pub(super) fn is_state(path: &str) -> bool {
    const WORDS: &str =
        "state config conf settings session history token id lock log pid db sqlite";
    let name = &path[directory_of(path).len()..];
    let mut words = name.split(|letter: char| !letter.is_ascii_alphabetic());
    path.starts_with("/.config/")
        || Path::new(name).extension().is_none()
        || words.any(|word| WORDS.split(' ').any(|known| known == word))
}

pub(in crate::workspace::outputs) fn is_figure(path: &str) -> bool {
    [".png", ".pdf"].iter().any(|ending| path.ends_with(ending))
}

/// Unlike the state of a desktop program, which may be a database or have any name.
pub(in crate::workspace::outputs) fn is_surely_result(path: &str) -> bool {
    let is_text = [".json", ".jsonl", ".txt"]
        .iter()
        .any(|end| path.ends_with(end));
    let words = ["result", "score", "metrics", "pred", "/runs/"];
    is_table(path) || is_text && words.iter().any(|word| path.contains(word))
}

pub(super) fn is_table(path: &str) -> bool {
    [".csv", ".tsv", ".npy", ".parquet"]
        .iter()
        .any(|ending| path.ends_with(ending))
}

pub(super) fn is_of_tool(path: &str) -> bool {
    let is_of_hugging_face = path.split_once("huggingface/").is_some_and(|(_, inside)| {
        let mut known = OF_HUGGING_FACE.split(' ');
        !inside.contains('/') || known.any(|name| inside.starts_with(name))
    });
    is_of_hugging_face || TOOLS.split(' ').any(|tool| path.contains(tool))
}

/// Whether a file in a hidden or scratch directory may be a result. People give such names to their own directories too.
pub(super) fn is_worth_naming(path: &str) -> bool {
    let file = Path::new(path);
    let extension = file.extension().unwrap_or_default();
    let is_own = path.split_once('/').is_some_and(|(top, _)| {
        let is_generated =
            top.starts_with("tmp.") || top.starts_with("tmp") && top.len() == "tmpXXXXXXXX".len();
        !(is_generated && SCRATCH_EXTENSIONS.iter().any(|known| extension == *known)
            || ["lock", "pid"].iter().any(|known| extension == *known)
            || path[directory_of(path).len()..].starts_with("/.")
            || is_of_tool(path)
            || is_download(path))
    });
    is_own || may_be_own_model(path) || is_named_like_result(path)
}

/// Libraries keep downloaded and temporary models in hidden and scratch directories, but not under such names.
pub(super) fn is_trained_model(path: &str) -> bool {
    let mut words = path.split(|letter: char| !letter.is_ascii_alphabetic());
    may_be_own_model(path) && words.any(|word| TRAINED_WORDS.contains(&word))
}

pub(in crate::workspace::outputs) fn may_be_own_model(path: &str) -> bool {
    is_surely_model(path) && !is_download(path)
}

/// The names of downloads in `torch.hub` end in a hash, as in `resnet18-f37072fd.pth`. Hugging Face's are below `models--NAME`.
pub(super) fn is_saved_among_downloads(path: &str) -> bool {
    let is_hash = |word: &str| word.len() >= 6 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_in_hub = ["/torch/hub", "/torch/hub/checkpoints"].contains(&directory_of(path));
    let is_own = is_in_hub && !path.split(['-', '_', '.']).any(is_hash)
        || path.starts_with("/huggingface/hub/") && !path.contains("--");
    is_own && is_surely_model(path)
}

fn is_download(path: &str) -> bool {
    [
        "/hub/",
        "/huggingface/download/",
        "cache",
        ".keras/datasets",
        ".ipython/profile_",
        "_tf_kernels",
        "notop.",
        "tfhub",
        "site-packages/",
        "/joblib/",
        ".muster",
    ]
    .iter()
    .any(|part| path.contains(part))
}

pub(crate) fn is_scratch(path: &str) -> bool {
    let directory = format!("{path}/");
    SCRATCH.iter().any(|start| directory.starts_with(start))
        || path.replace("/.hydra/", "/").contains("/.")
        || path.ends_with(".cache")
        || path.ends_with("/cache.db")
}
