//! Model files.

pub mod integrity;
mod pickle;

const MODEL_EXTENSIONS: [&str; 14] = [
    "bin",
    "ckpt",
    "gguf",
    "h5",
    "joblib",
    "keras",
    "msgpack",
    "npz",
    "onnx",
    "pickle",
    "pkl",
    "pt",
    "pth",
    "safetensors",
];

/// Whether the extension is one that frameworks use for weights.
#[must_use]
pub fn is_model(path: &str) -> bool {
    let extension = std::path::Path::new(path).extension().unwrap_or_default();
    MODEL_EXTENSIONS
        .iter()
        .any(|known| extension.eq_ignore_ascii_case(known))
}
