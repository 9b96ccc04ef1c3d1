//! The JSON that nodes exchange keeps the form of release 0.2.0. See `tests/fixtures/level-8/README.md`.

use provisioner::{Call, Order};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cloud::providers::ProviderError;
use crate::rpc::call::{Reply, Request};

const RELEASED: &str = include_str!("../../../../tests/fixtures/level-8/messages.txt");

/// Each released message of `kind`, and what this build writes after reading it.
fn round_trips<T: Serialize + DeserializeOwned>(kind: &str) -> Vec<(Value, Value)> {
    let lines = RELEASED.lines().filter_map(|line| line.split_once(' '));
    let round_trip = |(_, text): (&str, &str)| {
        let message: T =
            serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"));
        let written = serde_json::to_value(message).unwrap();
        (serde_json::from_str(text).unwrap(), written)
    };
    let pairs: Vec<_> = lines
        .filter(|(found, _)| *found == kind)
        .map(round_trip)
        .collect();
    assert!(!pairs.is_empty(), "no {kind} is recorded");
    pairs
}

/// Removes the fields that `released` does not have.
fn remove_new_fields(written: &mut Value, released: &Value) {
    match (written, released) {
        (Value::Object(written), Value::Object(released)) => written.retain(|name, value| {
            let known = released.get(name);
            known.inspect(|old| remove_new_fields(value, old)).is_some()
        }),
        (Value::Array(written), Value::Array(released)) => {
            for (value, old) in written.iter_mut().zip(released) {
                remove_new_fields(value, old);
            }
        }
        _ => {}
    }
}

/// A released node rejects or ignores a field that it does not know, so a new one must be omitted while it is unused.
#[test]
fn released_requests_are_read_and_written_unchanged() {
    let requests = round_trips::<Request>("request");
    let calls = round_trips::<(Option<Order>, Call)>("provider-call");
    for (released, written) in requests.into_iter().chain(calls) {
        assert_eq!(written, released);
    }
}

#[test]
fn released_replies_are_read_and_keep_every_field() {
    let replies = round_trips::<Reply>("reply");
    let answers = round_trips::<Result<provisioner::Reply, ProviderError>>("provider-reply");
    for (released, mut written) in replies.into_iter().chain(answers) {
        remove_new_fields(&mut written, &released);
        assert_eq!(written, released);
    }
}
