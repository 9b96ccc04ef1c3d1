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

/// Of the directory whose name a line takes from `__file__`. It is 0 for `Path(__file__).parent.name`.
fn levels_above_module(line: &str) -> Option<usize> {
    let (before, after) = line.split_once("__file__")?;
    let count = match before.split_once("basename(") {
        Some((_, calls)) => calls.matches("dirname(").count(),
        None => {
            let chain = after.split([' ', ',']).next()?;
            let (chain, _) = chain.split_once(".name").or(chain.split_once(".stem"))?;
            match chain.split_once(".parents[") {
                Some((_, index)) => return index.trim_end_matches(']').parse().ok(), // It may be computed.
                None => chain.matches(".parent").count(),
            }
        }
    };
    count.checked_sub(1)
}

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

    /// `directory` is that of the module which has this line.
    pub(super) fn see_query_of_name(&mut self, directory: &Path, line: &str) {
        let root = self.code.root.as_path();
        let mut anchors = self.anchors.iter().filter(|(_, place)| *place == root);
        let asks_anchor = |name: &str| {
            let mut words =
                line.split(|letter: char| !letter.is_alphanumeric() && !"_.".contains(letter));
            line.contains(&format!("basename({name})"))
                || words.any(|word| word.strip_prefix(name) == Some(".name"))
        };
        if self.start == root && QUERIES.iter().any(|query| line.contains(query))
            || levels_above_module(line).and_then(|levels| directory.ancestors().nth(levels))
                == Some(root)
            || anchors.any(|(name, _)| asks_anchor(name))
        {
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

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_the_module_itself_is_that_of_no_directory() {
        for (line, levels) in [
            ("fold = Path(__file__).resolve().parent.name", Some(0)),
            ("Path(__file__).parents[1].name", Some(1)),
            (
                "os.path.basename(os.path.dirname(os.path.abspath(__file__)))",
                Some(0),
            ),
            ("Path(__file__).stem", None),
            ("os.path.basename(__file__)", None),
            ("Path(__file__).parent / args.name", None),
        ] {
            assert_eq!(super::levels_above_module(line), levels, "{line}");
        }
    }
}
