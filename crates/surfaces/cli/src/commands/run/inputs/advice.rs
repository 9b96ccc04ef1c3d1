//! The warnings about paths that the job will not have.

use std::path::{Path, PathBuf};

use super::MAX_NAMED;
use crate::commands::run::included::relative;

/// A warning if `--include` cannot place this path.
pub(in super::super) fn too_far((root, start): (&Path, &Path), path: &Path) -> Option<String> {
    let name = relative(start, path);
    (!path.starts_with(root.parent()?)).then(|| {
        format!("the job will not have {name}, which is more than one level above the checkout; use a link to it in the checkout and --include that, or an absolute path that the nodes have")
    })
}

/// One line for all paths, with the options that submit them, and one for the first that no option can.
pub(in super::super) fn warnings_of<'a>(
    (root, start): (&Path, &Path),
    paths: impl Iterator<Item = &'a PathBuf>,
) -> [Option<String>; 2] {
    let (mut outermost, mut of_far_path) = (Vec::<&Path>::new(), None);
    for path in paths {
        if let Some(warning) = too_far((root, start), path) {
            of_far_path.get_or_insert(warning);
            continue;
        }
        // Outside the checkout, only a directory can be included.
        let parent = path.parent().filter(|parent| {
            path.is_file() && !path.starts_with(root) && !root.starts_with(parent)
        });
        let path = parent.unwrap_or(path);
        if outermost.iter().all(|known| !path.starts_with(known)) {
            outermost.push(path);
        }
    }
    let names: Vec<_> = outermost
        .iter()
        .take(MAX_NAMED)
        .map(|path| relative(start, path))
        .collect();
    let options = names
        .iter()
        .map(|name| format!("--include {}", shlex::try_quote(name).unwrap_or_default()));
    let options = Vec::from_iter(options).join(" ");
    let more = match outermost.len() - names.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let of_others = (!names.is_empty()).then(|| {
        format!(
            "the code names {}{more}, which the job will not have; if it is an input, add `{options}`",
            names.join(", ")
        )
    });
    [of_others, of_far_path]
}
