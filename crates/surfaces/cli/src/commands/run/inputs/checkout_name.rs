//! Code that depends on the name of its checkout or of a directory above, which are others in a job.

use std::path::Path;

use super::templates::COMPUTED;
use super::{Scan, normalized};

impl Scan<'_> {
    /// Notes a path that leaves the checkout and enters it again, such as `../project/data`.
    pub(super) fn see_path_through_name(&mut self, directory: &Path, text: &str) {
        let enters = |part: &Path| {
            let is_root = |base: &Path| normalized(&base.join(part)) == self.code.root;
            part.file_name().is_some() && (is_root(&self.start) || is_root(directory))
        };
        if text.contains("../") && !text.starts_with('/') && Path::new(text).ancestors().any(enters)
        {
            self.use_of_name
                .get_or_insert_with(|| format!("`{text:.120}`"));
        }
    }

    /// Notes that the code takes the name of a path from the start directory.
    pub(super) fn see_name_of(&mut self, template: &str) {
        let path = normalized(&self.start.join(template));
        if template.ends_with('.')
            && !template.contains(COMPUTED)
            && self.code.root.starts_with(&path)
        {
            self.use_of_name.get_or_insert_with(|| {
                format!("the code takes the name of {}, so it", path.display())
            });
        }
    }

    /// Notes a line that looks for a part of the checkout's path in its own, as `"/lab/" in __file__` does.
    pub(super) fn see_test_of_place(&mut self, line: &str) {
        let has = |texts: [&str; 2]| texts.iter().any(|text| line.contains(text));
        let root = format!("{}/", self.code.root.display());
        let is_part = |text: &str| {
            text.len() > 2 && root.contains(text) && !types::WORKSPACE_PATH.contains(text)
        };
        let searches = [".startswith(", "split(", "partition(", "index(", "find("];
        let is_test = has(["' in ", "\" in "]) || searches.iter().any(|call| line.contains(call));
        if has(["__file__", "cwd("])
            && is_test
            && line.split(['"', '\'']).skip(1).step_by(2).any(is_part)
        {
            self.use_of_name
                .get_or_insert_with(|| format!("`{line:.120}`"));
        }
    }

    pub(super) fn checkout_name_warning(&self) -> Option<String> {
        Some(format!(
            "{} depends on the name of the checkout or its place, but the job's is {}; write it without that name",
            self.use_of_name.as_ref()?,
            types::WORKSPACE_PATH
        ))
    }
}
