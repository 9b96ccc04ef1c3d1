//! A directory that `--include` names: where it may be, and what the checkout's `.musterignore` excludes inside it.

use std::path::{Path, PathBuf};

use super::CaptureOptions;
use super::git::Checkout;
use super::ignore::{IGNORE_FILE, ignore_rules};
use super::listing::Listing;
use crate::error::Error;

fn root_of(start: &Path) -> PathBuf {
    Checkout::around(start).map_or_else(|| start.to_owned(), |checkout| checkout.root().to_owned())
}

/// Refuses a directory that a job cannot have in its place.
pub(super) fn check_place(options: &CaptureOptions) -> Result<(), Error> {
    let Some((start, directory)) = &options.included_as else {
        return Ok(());
    };
    let root = root_of(start);
    let parent = root.parent().unwrap_or(&root);
    match directory.starts_with(parent) && directory != parent {
        true => Ok(()),
        false => Err(Error::Environment {
            problem: format!("{} cannot be included", directory.display()),
            hint: "give --include a directory in the checkout or beside it, such as ../data"
                .to_owned(),
        }),
    }
}

/// Returns a warning that names what it removed. The option overrides only a rule for the directory as a whole.
pub(super) fn remove_excluded(
    options: &CaptureOptions,
    listing: &mut Listing,
) -> Result<Option<String>, Error> {
    let Some((start, directory)) = &options.included_as else {
        return Ok(None);
    };
    let root = &root_of(start);
    let Ok(inside) = directory.strip_prefix(root) else {
        return Ok(None);
    };
    let (rules, depth) = (ignore_rules(root, &[])?, inside.components().count());

    let mut excluded = Vec::new();
    listing.paths.retain(|listed| {
        let path = inside.join(&*String::from_utf8_lossy(&listed.bytes));
        let path = path.to_string_lossy();
        let is_excluded = rules.leave_out_below(depth, &path, false);
        excluded.extend(is_excluded.then(|| path.into_owned()));
        !is_excluded
    });
    if excluded.is_empty() {
        return Ok(None);
    }
    let inside = inside.display();
    if listing.paths.is_empty() {
        return Err(Error::Environment {
            problem: format!("{IGNORE_FILE} excludes everything in {inside}"),
            hint: format!("to keep it out of the code only, exclude `{inside}/` as a whole"),
        });
    }
    excluded.sort();
    let names = api::abridged(&Vec::from_iter(excluded.iter().map(String::as_str)));
    Ok(Some(format!(
        "{inside} is included without {names}, which {IGNORE_FILE} excludes"
    )))
}
