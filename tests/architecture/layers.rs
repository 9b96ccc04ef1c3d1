//! Import rules inside crates: folders form layers, so there are no cycles between them.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};

use crate::{read, root, rust_files};

/// Folders of `service`, lowest first. Each may use only those before it, and `handle`, which composes them.
const SERVICE: &str = "error views replica rpc auth storage records cluster scheduling worker cloud experiments tracking admin dispatch";
/// The one upward call: a request addressed to this node enters the dispatcher without crossing the network.
const LOOPBACK: (&str, &str) = ("rpc", "execute");
/// Folders of `executor`, lowest first.
const EXECUTOR: &str =
    "error checks os sandbox attempt records secrets workspace environments hold node";
/// Modules that belong to no layer.
const COMPOSITION: [&str; 3] = ["lib", "handle", "fuzzing"];
/// The only items of the decision-making crates that `src/` may name: it drives them and decides nothing itself.
const ROOT_IMPORTS: [(&str, &[&str]); 3] = [
    ("scheduler", &["Planner", "SchedulerConfig"]),
    ("autoscaler", &[]),
    ("diagnosis", &[]),
];

/// The names that one top-level module defines and uses.
#[derive(Default)]
struct Names {
    /// Adjacent segments of every path.
    paths: BTreeSet<(String, String)>,
    /// Methods defined in `impl Handle`.
    methods: BTreeSet<String>,
    /// Methods called on a `Handle`.
    calls: BTreeSet<String>,
}

impl Names {
    fn scan(&mut self, stream: TokenStream, in_handle: bool) {
        let tokens: Vec<_> = stream.into_iter().collect();
        let words: Vec<_> = tokens.iter().map(word).collect();
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        for (at, token) in tokens.iter().enumerate() {
            let before = &words[..at];
            if let [.., parent, ":", ":"] = before {
                let paths = segments(token).into_iter();
                self.paths
                    .extend(paths.map(|name| ((*parent).to_owned(), name)));
            }
            let TokenTree::Group(group) = token else {
                if in_handle && before.ends_with(&["fn"]) {
                    self.methods.insert(word(token));
                }
                continue;
            };
            if let [.., receiver, ".", method] = before
                && (*receiver == "handle" || in_handle && *receiver == "self")
            {
                self.calls.insert((*method).to_owned());
            }
            self.scan(
                group.stream(),
                in_handle || before.ends_with(&["impl", "Handle"]),
            );
        }
    }

    fn below<'a>(&'a self, parent: &'a str) -> impl Iterator<Item = &'a str> {
        let paths = self.paths.iter().filter(move |(first, _)| first == parent);
        paths.map(|(_, name)| name.as_str())
    }
}

fn word(token: &TokenTree) -> String {
    match token {
        TokenTree::Group(_) => String::new(),
        other => other.to_string(),
    }
}

/// What follows `::`: one name, or the first name of each item of a list.
fn segments(token: &TokenTree) -> Vec<String> {
    let TokenTree::Group(list) = token else {
        return vec![word(token)];
    };
    let words: Vec<_> = list.stream().into_iter().map(|one| word(&one)).collect();
    let items = words.split(|word| word == ",");
    items.filter_map(|item| item.first().cloned()).collect()
}

fn modules(directory: &str) -> BTreeMap<String, Names> {
    let mut modules = BTreeMap::<String, Names>::new();
    for file in rust_files() {
        if let Ok(below) = file.with_extension("").strip_prefix(root().join(directory)) {
            let name = below.iter().next().unwrap().to_string_lossy().into_owned();
            modules
                .entry(name)
                .or_default()
                .scan(read(&file).parse().unwrap(), false);
        }
    }
    modules
}

/// Imports and method calls that point to a higher layer.
fn violations(modules: &BTreeMap<String, Names>, layers: &str) -> Vec<String> {
    let layers: Vec<_> = layers.split(' ').collect();
    let mut found = Vec::new();
    for (name, names) in modules
        .iter()
        .filter(|(name, _)| !COMPOSITION.contains(&name.as_str()))
    {
        let Some(layer) = layers.iter().position(|layer| layer == name) else {
            found.push(format!("{name} has no layer"));
            continue;
        };
        for higher in &layers[layer + 1..] {
            if names.below("crate").any(|used| used == *higher) {
                found.push(format!("{name} imports {higher}"));
            }
            let calls = names.calls.intersection(&modules[*higher].methods);
            let calls = calls.filter(|call| (name.as_str(), call.as_str()) != LOOPBACK);
            found.extend(calls.map(|call| format!("{name} calls {call} of {higher}")));
        }
    }
    found
}

#[test]
fn folders_use_only_lower_layers() {
    for (directory, layers) in [
        ("crates/service/src", SERVICE),
        ("crates/adapters/executor/src", EXECUTOR),
    ] {
        let modules = modules(directory);
        assert!(layers.split(' ').all(|layer| modules.contains_key(layer)));
        let found = violations(&modules, layers);
        assert!(found.is_empty(), "{directory}: {found:#?}");
    }
}

#[test]
fn upward_imports_and_calls_are_detected() {
    let sources = [
        (
            "low",
            "use crate::{error::E, high::T}; impl Handle { fn a(&self) { self.b(); } }",
        ),
        (
            "high",
            "use crate::low::T; impl Handle { fn b(&self) { self.a(); } }",
        ),
    ];
    let modules = sources.map(|(name, source)| {
        let mut names = Names::default();
        names.scan(source.parse().unwrap(), false);
        (name.to_owned(), names)
    });
    assert_eq!(
        violations(&modules.into(), "low high"),
        ["low imports high", "low calls b of high"]
    );
}

#[test]
fn the_root_only_connects() {
    let modules = modules("src");
    assert!(modules["loops"].below("scheduler").count() > 0);
    for (name, names) in &modules {
        for (library, allowed) in ROOT_IMPORTS {
            for used in names.below(library) {
                assert!(allowed.contains(&used), "src/{name} uses {library}::{used}");
            }
        }
        let drives_core = ["agent", "scheduler"]
            .iter()
            .any(|core| names.below(core).count() > 0);
        assert!(
            name == "loops" || !drives_core,
            "src/{name} drives a core crate; only src/loops may"
        );
    }
}
