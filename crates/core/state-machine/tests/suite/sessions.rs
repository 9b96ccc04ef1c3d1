//! Those who go inside running experiments.

use state_machine::{Action, AttemptReport, Command, OpenSession, RefusalCode};
use types::{AttemptStart, AttemptToken, CauseKind, Role, Timestamp};

use crate::samples::{Cluster, author, ended, node, refusal, report};

fn session(token: AttemptToken, rank: u32) -> Command {
    Command::OpenSession(OpenSession {
        token,
        rank,
        what: "runs: nvidia-smi".to_owned(),
    })
}

#[test]
fn the_owner_goes_inside_while_it_runs_and_the_ledger_says_what_for() {
    let mut cluster = Cluster::founded();
    let token = cluster.run(0);
    cluster.refuse(session(token, 0), RefusalCode::Stale);
    let started = AttemptReport::Started(AttemptStart::at(Timestamp(1)));
    cluster.accept(report(token, node(0), started));
    cluster.refuse(session(token, 1), RefusalCode::Stale);
    let stranger = cluster.by(author("eve", Role::Member), session(token, 0));
    assert_eq!(refusal(&stranger), Some(RefusalCode::NotAllowed));
    cluster.accept(session(token, 0));
    let entry = cluster.state.ledger().last().unwrap();
    assert_eq!(entry.action, Action::SessionOpened);
    assert_eq!(entry.experiment, Some(token.experiment));
    assert!(
        entry.detail.text().ends_with("runs: nvidia-smi"),
        "{entry:?}"
    );
    cluster.accept(report(token, node(0), ended(CauseKind::Finished)));
    cluster.refuse(session(token, 0), RefusalCode::Stale);
}
