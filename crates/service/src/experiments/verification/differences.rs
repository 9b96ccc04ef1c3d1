//! How two jobs differ in their inputs, machines and ends.

use std::collections::{BTreeMap, BTreeSet};

use api::{Difference, FactsView, VerifiedRun};
use state_machine::{Experiment, ExperimentPhase};
use types::ExperimentSpec;

use crate::experiments::spec_views::other_inputs;

/// The end of a verdict about jobs that ended in the same way, if that was a failure.
pub(super) fn common_failure(original: &Experiment) -> Option<String> {
    match &original.phase {
        ExperimentPhase::Ended { cause, .. } if cause.exit_code() != 0 => {
            Some(format!("; both failed: {cause}"))
        }
        _ => None,
    }
}

/// The inputs that a [`VerifiedRun`] lacks. Reports are passed on, so they hold no variable's value.
pub(super) fn different_inputs(
    original: &ExperimentSpec,
    repeat: &ExperimentSpec,
) -> Vec<Difference> {
    let [inputs, other_inputs] = [original, repeat].map(|spec| {
        let directory = ("directory".to_owned(), spec.working_directory.clone());
        [other_inputs(spec), vec![directory]].concat()
    });
    let variables = changed(&original.variables, &repeat.variables)
        .into_iter()
        .map(|(name, (first, second))| {
            let words = match (first == ABSENT, second == ABSENT) {
                (true, _) => (ABSENT, "set"),
                (_, true) => ("set", ABSENT),
                _ => ("one value", "another"),
            };
            (
                format!("variable {name}"),
                (words.0.to_owned(), words.1.to_owned()),
            )
        });
    let all = changed(&inputs, &other_inputs).into_iter().chain(variables);
    all.map(|(what, (original, repeat))| Difference {
        what,
        original,
        repeat,
    })
    .collect()
}

/// The causes, where they are not of one kind: what their evidence says of times and places is not compared.
pub(super) fn different_end(original: &Experiment, repeat: &Experiment) -> Option<Difference> {
    let cause = |experiment: &Experiment| match &experiment.phase {
        ExperimentPhase::Ended { cause, .. } => Some(cause.clone()),
        ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
    };
    let (first, second) = (cause(original)?, cause(repeat)?);
    let is_same = first.kind == second.kind && first.exit_code() == second.exit_code();
    (!is_same).then(|| Difference {
        what: "end".to_owned(),
        original: first.to_string(),
        repeat: second.to_string(),
    })
}

const ABSENT: &str = "-";

/// The names whose values differ, with both values.
fn changed(
    first: &[(String, String)],
    second: &[(String, String)],
) -> BTreeMap<String, (String, String)> {
    let none = || ABSENT.to_owned();
    let mut all = BTreeMap::new();
    for (name, version) in first {
        all.insert(name.clone(), (version.clone(), none()));
    }
    for (name, version) in second {
        all.entry(name.clone())
            .or_insert_with(|| (none(), none()))
            .1 = version.clone();
    }
    all.retain(|_, (first, second)| first != second);
    all
}

/// A name, and how to read what it names.
type Field<T> = (&'static str, fn(&T) -> String);

/// What else is not the same.
pub(super) fn differences(original: &VerifiedRun, repeat: &VerifiedRun) -> Vec<Difference> {
    let mut found = Vec::new();
    let mut compare = |what: &str, first: String, second: String| {
        if first != second {
            found.push(Difference {
                what: what.to_owned(),
                original: first,
                repeat: second,
            });
        }
    };
    let both = |read: fn(&VerifiedRun) -> String| (read(original), read(repeat));
    let fields: [Field<VerifiedRun>; 6] = [
        ("command", |run| run.command.join(" ")),
        ("source tree", |run| run.source.clone()),
        ("environment", |run| run.environment.clone()),
        ("parameters", |run| pairs(&run.parameters)),
        ("data", |run| run.data.join(", ")),
        ("machines", |run| run.nodes.join(", ")),
    ];
    for (what, read) in fields {
        let (first, second) = both(read);
        compare(what, first, second);
    }
    let facts = |run: &VerifiedRun| run.facts.clone().unwrap_or_default();
    let (first, second) = (facts(original), facts(repeat));
    let fields: [Field<FactsView>; 9] = [
        ("processor", |facts| facts.cpu.clone()),
        ("gpus", |facts| {
            let models = facts.gpus.iter().map(|gpu| gpu.model.as_str());
            models.collect::<Vec<_>>().join(", ")
        }),
        ("driver", |facts| facts.driver.clone()),
        ("cuda", |facts| facts.cuda.clone()),
        ("system", |facts| facts.os.clone()),
        ("kernel", |facts| facts.kernel.clone()),
        ("python", |facts| facts.python.clone()),
        ("locale", |facts| facts.locale.clone()),
        ("image", |facts| facts.image.clone()),
    ];
    for (what, read) in fields {
        compare(what, read(&first), read(&second));
    }
    let value = |facts: &FactsView, name: &str| {
        let found = facts.variables.iter().find(|(known, _)| known == name);
        found.map_or_else(String::new, |(_, value)| value.clone())
    };
    for (name, versions) in changed(&original.installed, &repeat.installed) {
        compare(&format!("package {name}"), versions.0, versions.1);
    }
    let names = first.variables.iter().chain(&second.variables);
    let names: BTreeSet<&String> = names.map(|(name, _)| name).collect();
    for name in names {
        compare(name, value(&first, name), value(&second, name));
    }
    found
}

fn pairs(pairs: &[(String, String)]) -> String {
    let texts = pairs.iter().map(|(name, value)| format!("{name}={value}"));
    texts.collect::<Vec<_>>().join(" ")
}
