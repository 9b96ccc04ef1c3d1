//! Searches compared with filtering and sorting in memory.

#![cfg(test)]

use std::cmp::Ordering;
use std::sync::Arc;

use proptest::prelude::*;
use search_index::{Index, Update};
use tracking::query::{Field, Query, parse_filter, parse_order};
use tracking::{Change, Edit, Id, Kind, Sample, Summary};
use types::{LogIndex, Timestamp};

/// A run's metric `a` and parameter `b`.
type Run = (Option<i8>, Option<i8>);

fn index_of(runs: impl Iterator<Item = Vec<Edit>>) -> Index {
    let directory = tempfile::tempdir().unwrap();
    let mut index = Index::create(directory.path(), true).unwrap();
    let changes = (1..).zip(runs).map(|(number, edits)| Change {
        sequence: number,
        index: LogIndex(number),
        at: Timestamp(number),
        user: "user".to_owned(),
        id: Id::from_bits(number),
        creates: Some(Kind::Run),
        revision: 1,
        edits,
    });
    index
        .update(Update {
            changes: changes.map(Arc::new).collect(),
            ..Update::default()
        })
        .unwrap();
    index
}

fn edits((a, b): &Run) -> Vec<Edit> {
    let summary = |value: i8| {
        Summary::of(Sample {
            step: 0,
            at: Timestamp(0),
            bits: f64::from(value).to_bits(),
        })
    };
    let metric = a.map(|value| Edit::Metric("a".to_owned(), summary(value)));
    metric
        .into_iter()
        .chain(b.map(|value| Edit::parameter("b", value.to_string())))
        .collect()
}

fn query(filter: &str, order: &[&str], limit: usize) -> Query {
    Query {
        filters: vec![parse_filter(filter, &Field::resolve).unwrap()],
        order: order
            .iter()
            .map(|key| parse_order(key, &Field::resolve).unwrap())
            .collect(),
        limit,
        ..Query::default()
    }
}

fn found(index: &Index, query: &Query) -> Vec<u64> {
    index
        .all(query)
        .unwrap()
        .iter()
        .map(|entity| entity.id.bits())
        .collect()
}

fn compare(key: &str, one: &Run, other: &Run) -> Ordering {
    let value = |run: &Run| if key.ends_with('a') { run.0 } else { run.1 };
    let order = value(one).cmp(&value(other));
    value(one)
        .is_none()
        .cmp(&value(other).is_none())
        .then(if key.starts_with('-') {
            order.reverse()
        } else {
            order
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn pages_hold_every_match_once_and_in_order(
        runs in prop::collection::vec((prop::option::of(-2..12_i8), prop::option::of(-2..12_i8)), 0..40),
        order in prop::sample::subsequence(vec!["metrics.a", "-params.b", "-metrics.a", "params.b"], 1..3),
        limit in 1..6_usize,
    ) {
        let index = index_of(runs.iter().map(edits));
        let query = query("not metrics.a > 9 and (params.b >= 2 or params.b is null)", &order, limit);
        let mut expected: Vec<_> = (1..).zip(&runs).filter(|(_, (a, b))| a.is_none_or(|a| a <= 9) && b.is_none_or(|b| b >= 2)).collect();
        expected.sort_by(|(_, one), (_, other)| order.iter().fold(Ordering::Equal, |sum, key| sum.then(compare(key, one, other))));
        prop_assert_eq!(index.count(&query).unwrap(), expected.len() as u64);
        prop_assert_eq!(found(&index, &query), expected.into_iter().map(|(id, _)| id).collect::<Vec<u64>>());
    }
}

#[test]
fn users_text_is_never_sql_or_a_wildcard_of_another_kind() {
    let names = [
        "a*[1]",
        "ab1",
        "A*[1]",
        "'); DROP TABLE entities; --",
        "MÜNCHEN-SÜD",
    ];
    let index = index_of(
        names
            .into_iter()
            .map(|name| vec![Edit::Name(name.to_owned()), Edit::tag(name, name)]),
    );
    for (filter, expected) in [
        ("name like 'a*[_]'", vec![1]),
        ("name ilike 'a*%'", vec![3, 1]),
        ("name ilike 'münchen-s_d'", vec![5]),
        ("name ilike '%ß%'", vec![]),
        (
            "tags.\"'); DROP TABLE entities; --\" like '%DROP%'",
            vec![4],
        ),
        ("created >= '1970-01-02'", vec![]),
        ("id in ()", vec![]),
    ] {
        assert_eq!(found(&index, &query(filter, &[], 1)), expected, "{filter}");
    }
    for (filter, cursor) in [
        ("created > 'soon'", None),
        ("metrics.a > 'x'", None),
        ("", Some("i1.tzz")),
    ] {
        let query = Query {
            cursor: cursor.map(str::to_owned),
            ..query(filter, &[], 1)
        };
        assert!(
            matches!(index.search(&query), Err(search_index::Error::Query(_))),
            "{filter}"
        );
    }
}
