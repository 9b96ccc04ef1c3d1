//! Code that depends on the name of its checkout, which is another in a job.

use std::path::Path;

use super::{Scan, normalized};

/// Ways to get the name of the current directory in Python.
const QUERIES: [&str; 4] = [
    "basename(os.getcwd())",
    "getcwd().split(",
    "cwd().name",
    "cwd().stem",
];

impl Scan<'_> {
    /// Notes a path that leaves the checkout and enters it again, such as `../project/data`.
    pub(super) fn see_path_through_name(&mut self, directory: &Path, text: &str) {
        let enters = |part: &Path| {
            let is_root = |base: &Path| normalized(&base.join(part)) == self.code.root;
            part.file_name().is_some() && (is_root(&self.start) || is_root(directory))
        };
        if text.contains("../") && !text.starts_with('/') && Path::new(text).ancestors().any(enters)
        {
            self.use_of_name.get_or_insert_with(|| text.to_owned());
        }
    }

    pub(super) fn see_query_of_name(&mut self, line: &str) {
        if self.start == self.code.root && QUERIES.iter().any(|query| line.contains(query)) {
            self.use_of_name.get_or_insert_with(|| line.to_owned());
        }
    }

    pub(super) fn checkout_name_warning(&self) -> Option<String> {
        Some(format!(
            "`{:.120}` depends on the name of the checkout, but the job's is {}; write it without that name",
            self.use_of_name.as_ref()?,
            types::WORKSPACE_PATH
        ))
    }
}
