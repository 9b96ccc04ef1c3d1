//! Secrets: who may use and change them, and what is told of them.

use state_machine::{
    ClusterState, Command, NewHistory, RefusalCode, RemoveSecret, RemoveUser, SetSecret,
    SubmitExperiment, Survivors,
};
use types::{
    Author, ClusterId, DurationMs, ExperimentSpec, Incarnation, Role, SecretUse, Timestamp,
};

use crate::samples::{
    CLUSTER, Cluster, author, facts, node, place, refusal, resources, set_secret, spec,
};

fn uses(name: &str) -> ExperimentSpec {
    let mut spec = spec("uses");
    spec.sandbox.secrets = vec![SecretUse {
        name: name.to_owned(),
        variable: name.to_owned(),
    }];
    spec
}

fn submit(name: &str) -> Command {
    Command::SubmitExperiment(Box::new(SubmitExperiment { spec: uses(name) }))
}

fn remove(name: &str, shared: bool) -> Command {
    let name = name.to_owned();
    Command::RemoveSecret(RemoveSecret { name, shared })
}

fn member(name: &str) -> Author {
    author(name, Role::Member)
}

#[test]
fn ones_own_secret_is_nobody_elses_and_not_told() {
    let mut cluster = Cluster::founded();
    cluster.by(member("ada"), set_secret("TOKEN", false));
    let foreign = cluster.by(member("eve"), submit("TOKEN"));
    let unknown = cluster.by(member("eve"), submit("TOKEM"));
    assert_eq!(refusal(&foreign), Some(RefusalCode::UnknownSecret));
    let text = |outcome| format!("{outcome:?}").replace("TOKEM", "TOKEN");
    assert_eq!(
        text(foreign),
        text(unknown),
        "one cannot be told from the other"
    );
    let taken = cluster.by(member("eve"), remove("TOKEN", false));
    assert_eq!(refusal(&taken), Some(RefusalCode::UnknownSecret));
    let admin = cluster.by(author("root", Role::Admin), submit("TOKEN"));
    assert_eq!(refusal(&admin), Some(RefusalCode::UnknownSecret));
    assert_eq!(refusal(&cluster.by(member("ada"), submit("TOKEN"))), None);
    let told = cluster.state.ledger().map(|entry| entry.detail.text());
    assert!(told.filter(|detail| detail.contains("TOKEN")).count() == 0);
}

#[test]
fn a_shared_secret_is_for_all_and_only_its_owner_or_an_admin_changes_it() {
    let mut cluster = Cluster::founded();
    cluster.by(member("ada"), set_secret("INDEX", true));
    assert_eq!(refusal(&cluster.by(member("eve"), submit("INDEX"))), None);
    for change in [set_secret("INDEX", true), remove("INDEX", true)] {
        let refused = cluster.by(member("eve"), change);
        assert_eq!(refusal(&refused), Some(RefusalCode::NotAllowed));
    }
    // An own one of that name comes first.
    cluster.by(member("eve"), set_secret("INDEX", false));
    let found = |state: &ClusterState, user: &str| state.secret_for(user, "INDEX").unwrap().0.user;
    assert_eq!(found(&cluster.state, "eve").as_deref(), Some("eve"));
    assert_eq!(found(&cluster.state, "ada"), None);
    cluster.by(author("root", Role::Admin), set_secret("INDEX", true));
    let (_, secret) = cluster.state.secret_for("ada", "INDEX").unwrap();
    assert_eq!(
        (secret.owner.as_str(), &secret.set_by[..5]),
        ("ada", "root@")
    );
    cluster.by(author("root", Role::Admin), remove("INDEX", true));
    assert!(cluster.state.secret_for("ada", "INDEX").is_none());
}

#[test]
fn the_last_use_is_that_of_the_last_attempt() {
    let mut cluster = Cluster::founded();
    cluster.by(member("ada"), set_secret("TOKEN", false));
    cluster.by(member("ada"), submit("TOKEN"));
    let used = |cluster: &Cluster| {
        cluster
            .state
            .secret_for("ada", "TOKEN")
            .unwrap()
            .1
            .used
            .clone()
    };
    assert_eq!(used(&cluster), None);
    let id = cluster.state.experiments().next().unwrap().id;
    cluster.accept(place(id, 1, &[(node(0), resources(1_000))]));
    let seen = used(&cluster).unwrap();
    assert_eq!((seen.experiment, &seen.by[..4]), (id, "ada@"));
}

#[test]
fn secrets_go_with_their_user_and_cannot_be_opened_in_a_copy() {
    let mut cluster = Cluster::founded();
    cluster.by(member("ada"), set_secret("TOKEN", false));
    cluster.by(member("ada"), set_secret("INDEX", true));
    let user = "ada".to_owned();
    cluster.accept(Command::RemoveUser(RemoveUser { user }));
    assert!(cluster.state.secret_for("ada", "TOKEN").is_none());
    let history = NewHistory {
        incarnation: Incarnation(2),
        founder: node(3),
        facts: facts("noded"),
        cluster: Some((ClusterId([9; 32]), vec![4, 5])),
        survivors: Survivors::FounderAlone,
        hold: DurationMs(0),
        now: Timestamp(5_000),
        reason: "restored".to_owned(),
    };
    let mut copy = cluster.state.clone();
    copy.begin_history(&history).unwrap();
    let why = copy.missing_secret("ada", &uses("INDEX")).unwrap();
    assert!(why.contains("set it again"), "{why}");
    assert_eq!(cluster.state.missing_secret("ada", &uses("INDEX")), None);
}

#[test]
fn what_is_no_secret_of_this_cluster_is_refused() {
    let mut cluster = Cluster::founded();
    let with = |name: &str, key: ClusterId, bytes: usize| {
        Command::SetSecret(SetSecret {
            name: name.to_owned(),
            shared: false,
            value: types::SealedSecret {
                key,
                sealed: vec![1; bytes].into(),
            },
        })
    };
    cluster.refuse(with("A-B", CLUSTER, 9), RefusalCode::Invalid);
    cluster.refuse(with("A", ClusterId([9; 32]), 9), RefusalCode::Invalid);
    cluster.refuse(with("A", CLUSTER, 40_000), RefusalCode::Invalid);
    for number in 0..128 {
        cluster.accept(with(&format!("A{number}"), CLUSTER, 9));
    }
    cluster.refuse(with("B", CLUSTER, 9), RefusalCode::Invalid);
    cluster.accept(with("A7", CLUSTER, 9));
}
