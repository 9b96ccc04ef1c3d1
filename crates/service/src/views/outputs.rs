//! Outputs of attempts as API types.

use std::collections::BTreeMap;

use api::{KeptView, OutputView};
use state_machine::Attempt;
use types::{KeptOutputs, MediaKind, TreeEntry, TreeEntryKind};

/// `gone`: why nothing of it is kept any more.
pub(crate) fn kept_views(attempt: &Attempt, gone: Option<&str>) -> Vec<KeptView> {
    let view = |(rank, kept): (u32, &KeptOutputs)| KeptView {
        rank,
        files: kept.files,
        bytes: kept.bytes,
        left_out: kept.left_out.clone(),
        tree: kept.tree.to_string(),
        gone: gone.map(str::to_owned),
    };
    last_kept(attempt).map(view).collect()
}

/// What was kept of each rank, the newest word of each.
pub(crate) fn last_kept(attempt: &Attempt) -> impl Iterator<Item = (u32, &KeptOutputs)> {
    let all: BTreeMap<_, _> = attempt.kept().collect();
    all.into_iter()
}

pub(crate) fn output_view(rank: u32, entry: TreeEntry) -> OutputView {
    let view = OutputView {
        rank,
        path: entry.path,
        ..OutputView::default()
    };
    match entry.kind {
        TreeEntryKind::File {
            hash,
            bytes,
            executable,
        } => OutputView {
            kind: "file".to_owned(),
            holds: holds(&view.path).to_owned(),
            bytes,
            executable,
            hash: hash.to_string(),
            ..view
        },
        TreeEntryKind::Symlink { target } => OutputView {
            kind: "link".to_owned(),
            target,
            ..view
        },
        TreeEntryKind::Directory => OutputView {
            kind: "directory".to_owned(),
            ..view
        },
    }
}

/// What a file may be for people.
pub(crate) const KINDS: [&str; 5] = ["image", "table", "text", "model", "file"];

/// What a file is, by its name.
pub(crate) fn holds(path: &str) -> &'static str {
    // PyTorch's examples name their checkpoints `.pth.tar`.
    let name = path.trim_suffix(".tar");
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let extension = extension.to_ascii_lowercase();
    let mut models = "pt pth ckpt safetensors onnx h5 gguf keras joblib".split(' ');
    match MediaKind::of_path(path).word() {
        _ if models.any(|model| model == extension) => "model",
        kind if KINDS.contains(&kind) => kind,
        _ => "file",
    }
}
