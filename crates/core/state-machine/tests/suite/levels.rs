//! New formats switch on only when every member supports them.

use state_machine::{
    AdmitNode, Command, Outcome, RaiseLevel, RefusalCode, UpdateNode, verify_chain,
};
use types::{NodeFacts, codec};

use crate::samples::{Cluster, NODES, every_command, facts, node, token_id};

const RAISE: Command = Command::RaiseLevel(RaiseLevel::LATEST);

fn runs(number: usize, version: &str) -> Command {
    let facts = NodeFacts {
        version: version.to_owned(),
        ..facts(NODES[number])
    };
    Command::UpdateNode(UpdateNode {
        node: node(number),
        facts,
    })
}

/// A cluster at level 7 whose members all run this build.
pub(crate) fn upgraded_members() -> Cluster {
    let mut cluster = Cluster::founded();
    for number in [0, 1] {
        cluster.accept(runs(number, &NodeFacts::own_version()));
    }
    cluster
}

#[test]
fn one_old_member_keeps_the_old_formats() {
    let mut cluster = upgraded_members();
    cluster.accept(runs(1, "0.1.0"));
    cluster.refuse(RAISE, RefusalCode::NotAllowed);
    assert_eq!(codec::level_of(&codec::encode(&cluster.state)), 7);
    cluster.accept(runs(1, &NodeFacts::own_version()));
    cluster.accept(RAISE);
    assert_eq!(cluster.state.data_level(), codec::DATA_LEVEL);
    let length = cluster.state.ledger_head();
    cluster.accept(RAISE);
    assert_eq!(
        cluster.state.ledger_head(),
        length,
        "a repeat changes nothing"
    );
}

#[test]
fn an_upgraded_cluster_refuses_old_builds() {
    let mut cluster = upgraded_members();
    cluster.accept(RAISE);
    cluster.refuse(runs(1, "0.1.0"), RefusalCode::NotAllowed);
    let admit = AdmitNode {
        token: token_id("t-1"),
        node: node(2),
        facts: facts(NODES[2]),
    };
    cluster.refuse(Command::AdmitNode(admit), RefusalCode::NotAllowed);
}

#[test]
fn messages_are_stored_as_codes_and_the_chain_spans_the_upgrade() {
    let mut cluster = upgraded_members();
    assert!(
        cluster
            .state
            .ledger()
            .all(|entry| entry.detail.parts().is_empty())
    );
    cluster.accept(RAISE);
    for (name, command) in every_command() {
        if let Outcome::Refused(refusal) = cluster.apply(command) {
            assert!(!refusal.message.parts().is_empty(), "{name}: {refusal}");
        }
    }
    let coded = cluster
        .state
        .ledger()
        .filter(|entry| !entry.detail.parts().is_empty());
    assert!(coded.count() > 10);
    assert_eq!(
        verify_chain([0; 32], cluster.state.ledger()),
        Ok(cluster.state.ledger_head().0)
    );
}
