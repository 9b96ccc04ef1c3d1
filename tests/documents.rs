//! The documents refer only to tests, files and headings that exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// Documents that name tests, each as `` `a_name_with_underscores` ``.
const NAMING_TESTS: [&str; 2] = ["docs/faults.md", "ARCHITECTURE.md"];
/// Rows of the table of faults.
const FAULTS: usize = 72;
/// Directories without sources of ours.
const SKIPPED: [&str; 5] = ["target", ".git", "corpus", "node_modules", "test-results"];

fn sources(directory: &Path, wanted: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("a directory of the repository") {
        let path = entry.expect("an entry").path();
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if path.is_dir() && !SKIPPED.contains(&name.as_str()) {
            sources(&path, wanted, found);
        } else if path
            .extension()
            .is_some_and(|extension| extension == wanted)
        {
            found.push(path);
        }
    }
}

/// The word after `fn`, if this line begins a function.
fn function_in(line: &str) -> Option<String> {
    let (before, rest) = line.split_once("fn ")?;
    let only_words = before.chars().all(|c| c.is_ascii_lowercase() || c == ' ');
    let is_word = |c: &char| c.is_ascii_alphanumeric() || *c == '_';
    only_words.then(|| rest.chars().take_while(is_word).collect())
}

/// Names of the tests of a source: functions with the attribute, those of `proptest!` included.
fn tests_in(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut is_test = false;
    for line in text.lines().map(str::trim_start) {
        is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        if let Some(name) = function_in(line) {
            names.extend(is_test.then_some(name));
            is_test = false;
        }
    }
    names
}

/// Names of all tests, and of the fuzz targets.
fn tests(root: &Path) -> BTreeSet<String> {
    let mut files = Vec::new();
    sources(root, "rs", &mut files);
    let mut names = BTreeSet::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("a source");
        names.extend(tests_in(&text));
        if file
            .parent()
            .is_some_and(|parent| parent.ends_with("fuzz_targets"))
        {
            names.extend(
                file.file_stem()
                    .map(|stem| stem.to_string_lossy().into_owned()),
            );
        }
    }
    names
}

#[test]
fn a_function_that_is_no_test_does_not_count() {
    let text = "
        #[test]
        /// Says what.
        #[ignore = \"long\"]
        fn one() {}
        fn helper() {}
        #[tokio::test(flavor = \"multi_thread\")]
        async fn two() { let x = 1; }
        // #[test]
        pub(crate) fn three() {}
    ";
    assert_eq!(tests_in(text), ["one", "two"]);
}

/// Where cargo runs this, not where it was built: clones may share what is built.
fn root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| PathBuf::from("."), PathBuf::from)
}

#[test]
fn every_test_that_a_document_names_exists() {
    let root = root();
    let tests = tests(&root);
    for document in NAMING_TESTS {
        let text = fs::read_to_string(root.join(document)).expect("the document");
        let quoted = text.split('`').skip(1).step_by(2);
        let named: Vec<_> = quoted
            .filter(|name| {
                name.contains('_')
                    && name
                        .bytes()
                        .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
            })
            .collect();
        assert!(named.len() > 10, "{document} names tests");
        for name in named {
            assert!(
                tests.contains(name),
                "{document} names `{name}`, which is no test"
            );
        }
    }
}

#[test]
fn the_table_of_faults_has_all_its_rows_in_order() {
    let path = root().join("docs/faults.md");
    let text = fs::read_to_string(path).expect("the document");
    let first_cells = text.lines().filter_map(|line| line.strip_prefix("| "));
    let numbers = first_cells.filter_map(|cells| cells.split_once(" |")?.0.parse().ok()); // the head is no number
    assert_eq!(
        numbers.collect::<Vec<usize>>(),
        (1..=FAULTS).collect::<Vec<_>>()
    );
    for line in text.lines().filter(|line| line.starts_with("| ")) {
        let cells = line.matches('|').count();
        assert_eq!(cells, 5, "four cells: {line}");
        assert!(!line.ends_with("|  |"), "shown by nothing: {line}");
    }
}

/// The anchors that GitHub generates for the headings of a page.
fn anchors(page: &str) -> Vec<String> {
    let (mut anchors, mut heading) = (Vec::new(), None::<String>);
    for event in Parser::new(page) {
        match (event, &mut heading) {
            (Event::Start(Tag::Heading { .. }), _) => heading = Some(String::new()),
            (Event::Text(text) | Event::Code(text), Some(anchor)) => {
                let kept = |c: char| c.is_alphanumeric() || "-_".contains(c);
                let words = text.to_lowercase().replace(' ', "-");
                anchor.extend(words.matches(kept));
            }
            (Event::End(TagEnd::Heading(_)), _) => anchors.extend(heading.take()),
            _ => {}
        }
    }
    anchors
}

#[test]
fn every_relative_link_leads_to_a_file_and_a_heading() {
    let mut pages = Vec::new();
    sources(&root(), "md", &mut pages);
    let (mut checked, mut broken) = (0, Vec::new());
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        for event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
            let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event
            else {
                continue;
            };
            if dest_url.contains("://") {
                continue;
            }
            let (path, anchor) = dest_url.split_once('#').unwrap_or((&dest_url, ""));
            let target = match path {
                "" => page.clone(),
                _ => page.with_file_name(path),
            };
            let has_anchor = |text: String| anchors(&text).iter().any(|one| one == anchor);
            let found = match anchor {
                "" => target.exists(),
                _ => fs::read_to_string(&target).is_ok_and(has_anchor),
            };
            checked += 1;
            broken.extend((!found).then(|| format!("{}: {dest_url}", page.display())));
        }
    }
    assert!(checked > 50, "only {checked} links were found");
    assert!(broken.is_empty(), "{broken:#?}");
}

/// Names that only the code and the glossary use.
const INTERNAL_TERMS: [&str; 9] = [
    "doorkeeper",
    "far store",
    "go on from",
    "holder",
    "ledger",
    "make room",
    "patience",
    "stranger",
    "wanted set",
];

#[test]
fn the_manual_uses_the_standard_terms() {
    let mut pages = vec![root().join("README.md"), root().join("deploy/README.md")];
    sources(&root().join("docs"), "md", &mut pages);
    let mut found = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let before_glossary = text.split("\n## Glossary").next().unwrap();
        for event in Parser::new_ext(before_glossary, Options::ENABLE_TABLES) {
            let Event::Text(prose) = event else { continue };
            let prose = format!(" {}", prose.to_lowercase());
            let used = INTERNAL_TERMS
                .iter()
                .filter(|term| prose.contains(&format!(" {term}")));
            found.extend(used.map(|term| format!("{}: {term}", page.display())));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
