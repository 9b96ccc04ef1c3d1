//! Tracked entities and erasure.

use state_machine::{
    ArchiveContent, Command, ConfirmErasure, Erase, Outcome, RaiseLevel, RefusalCode, Target,
    Track, decode_archive, redact_archive,
};
use tracking::{Edit, Id, Kind, Status};
use types::codec::Requires;
use types::{BlobHash, CauseKind, Role};

use crate::samples::{Cluster, author, ended, log_entry, node, report, spec};

pub(crate) fn track(target: Target, edits: Vec<Edit>) -> Track {
    Track {
        level: Requires,
        target,
        edits,
        audited: true,
        submit: None,
        detail: types::codec::Since::default(),
    }
}

fn change(target: Target, edits: Vec<Edit>) -> Command {
    Command::Track(Box::new(track(target, edits)))
}

pub(crate) fn erase(experiment: Id) -> Command {
    Command::Erase(Erase {
        level: Requires,
        experiment,
        related: Vec::new(),
        manifest: BlobHash([7; 32]),
        shared: 0,
        reason: "asked".into(),
    })
}

fn cluster() -> Cluster {
    let mut cluster = crate::levels::upgraded_members();
    cluster.accept(Command::RaiseLevel(RaiseLevel::LATEST));
    cluster
}

fn create(cluster: &mut Cluster, kind: Kind, name: &str) -> Id {
    match cluster.accept(change(Target::New(kind), vec![Edit::Name(name.into())])) {
        Outcome::Submitted(id) => id,
        other => panic!("{other:?}"),
    }
}

fn last_edits(cluster: &Cluster) -> Vec<Edit> {
    cluster.state.changes_after(0).last().unwrap().edits.clone()
}

#[test]
fn stale_revisions_taken_names_and_unknown_ids_are_rejected() {
    let mut cluster = cluster();
    let project = create(&mut cluster, Kind::Project, "a");
    cluster.refuse(
        change(Target::New(Kind::Project), vec![Edit::Name("a".into())]),
        RefusalCode::NameTaken,
    );
    cluster.accept(change(
        Target::Any(project),
        vec![Edit::Segment(BlobHash([1; 32]))],
    ));
    cluster.accept(change(
        Target::Revision(project, 1),
        vec![Edit::Name("b".into())],
    ));
    cluster.refuse(
        change(Target::Revision(project, 1), Vec::new()),
        RefusalCode::Stale,
    );
    create(&mut cluster, Kind::Project, "a");
    create(&mut cluster, Kind::RegisteredModel, "a");
    cluster.refuse(
        change(Target::Any(Id::from_bits(1)), Vec::new()),
        RefusalCode::UnknownExperiment,
    );
}

#[test]
fn a_run_keeps_its_id_when_first_enqueued_and_follows_its_execution() {
    let mut cluster = cluster();
    let run = create(&mut cluster, Kind::Run, "task");
    let enqueue = Command::Track(Box::new(Track {
        submit: Some(spec("task")),
        ..track(Target::Any(run), Vec::new())
    }));
    cluster.accept(enqueue.clone());
    assert!(cluster.state.experiment(run).is_some());
    cluster.accept(Command::StopExperiment(state_machine::StopExperiment {
        experiment: run,
    }));
    assert_eq!(last_edits(&cluster)[0], Edit::Status(Status::Stopped));
    cluster.accept(enqueue);
    assert_eq!(
        (
            cluster.state.experiments().count(),
            &last_edits(&cluster)[0]
        ),
        (2, &Edit::Status(Status::Queued))
    );
}

#[test]
fn erasure_removes_an_ended_experiment_from_the_state_and_from_archives() {
    let mut cluster = cluster();
    let token = cluster.run(0);
    let id = token.experiment;
    cluster.accept(change(
        Target::Any(id),
        vec![Edit::parameter("patient", "4711")],
    ));
    cluster.refuse(erase(id), RefusalCode::Invalid);
    cluster.accept(report(token, node(0), ended(CauseKind::Finished)));
    let filler = change(
        Target::New(Kind::Run),
        vec![Edit::Notes("x".repeat(2 << 20))],
    );
    let archive = cluster.entry(log_entry(filler)).archives.remove(0);
    cluster.accept(change(Target::Any(id), vec![Edit::tag("patient", "4711")]));
    assert!(matches!(
        cluster.by(author("ana", Role::Member), erase(id)),
        Outcome::Refused(_)
    ));
    cluster.accept(erase(id));
    assert!(cluster.state.experiment(id).is_none());
    assert!(!String::from_utf8_lossy(&types::codec::encode(&cluster.state)).contains("patient"));
    cluster.refuse(
        change(Target::Any(id), Vec::new()),
        RefusalCode::UnknownExperiment,
    );
    let redacted = redact_archive(&archive.bytes, &[id]).unwrap().unwrap();
    assert!(
        matches!(decode_archive(&redacted).unwrap(), ArchiveContent::Changes { entries, .. } if entries.len() == 1)
    );
    cluster.accept(Command::ConfirmErasure(ConfirmErasure {
        level: Requires,
        experiment: id,
        node: node(0),
    }));
    assert_eq!(cluster.state.erasure(id).unwrap().pending, [node(1)].into());
}
