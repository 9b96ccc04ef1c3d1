//! Unmet demand over a real state.

use autoscaler::{Situation, demand, situation, summary};
use membership::View;
use scheduler::{SchedulerConfig, place_next};
use state_machine::{
    ClusterState, Command, FoundCluster, HoldExperiment, Limits, LogEntry, Outcome, SetScalePolicy,
    ShapeQueue, SubmitExperiment,
};
use types::{
    Author, ClusterId, DurationMs, ExperimentId, ExperimentSpec, LogIndex, NodeFacts, NodeId,
    NodeReport, Policy, QueueName, ResourceRequest, ScalePolicy, Timestamp,
};

const NOW: Timestamp = Timestamp(60_000);

fn node() -> NodeId {
    "nodea".parse().expect("a base58 name")
}

fn apply(state: &mut ClusterState, command: Command) -> Outcome {
    let index = LogIndex(state.applied().0 + 1);
    let entry = LogEntry {
        time: Timestamp(1_000),
        author: Author::node(node()),
        request: None,
        command,
    };
    state.apply(index, &entry).outcome
}

/// One node of 4 cores and 8 GiB.
fn cluster() -> (ClusterState, View) {
    let mut state = ClusterState::default();
    let facts = NodeFacts {
        name: "box1".to_owned(),
        version: String::new(),
        control_addresses: Vec::new(),
        bulk_addresses: Vec::new(),
        takes_work: true,
        may_vote: true,
        keeps_blobs: true,
        labels: Vec::new(),
        price_microdollars_per_hour: 0,
        providers: Vec::new(),
    };
    apply(
        &mut state,
        Command::FoundCluster(FoundCluster {
            cluster: ClusterId([1; 32]),
            public_key: Vec::new(),
            founder: node(),
            facts,
            timing: "lan".to_owned(),
        }),
    );
    let report = NodeReport {
        node: node(),
        node_started_at: Timestamp(1),
        sequence: 1,
        taken_at: Timestamp(1),
        boot_id: 1,
        cpu_milli: 4_000,
        cpu_busy_milli: 0,
        memory_bytes: 8 << 30,
        memory_used_bytes: 0,
        memory_unbooked_bytes: 0,
        disk_free_bytes: 100 << 30,
        disk_bytes: 100 << 30,
        gpus: Vec::new(),
        declared: Vec::new(),
        warnings: Vec::new(),
        refuses_work: false,
    };
    let mut view = View::default();
    view.observe(report, NOW);
    (state, view)
}

fn submit(state: &mut ClusterState, cpus: u64) -> ExperimentId {
    submit_for(state, cpus, 0)
}

/// The same with a limit of its time, in seconds.
fn submit_for(state: &mut ClusterState, cpus: u64, seconds: u64) -> ExperimentId {
    let spec = ExperimentSpec {
        name: "x".to_owned(),
        command: vec!["true".to_owned()],
        resources: ResourceRequest {
            cpu_milli: cpus * 1_000,
            ..ResourceRequest::default()
        },
        policy: Policy {
            time_limit_ms: DurationMs::from_secs(seconds),
            ..Policy::default()
        },
        ..ExperimentSpec::default()
    };
    match apply(
        state,
        Command::SubmitExperiment(Box::new(SubmitExperiment { spec })),
    ) {
        Outcome::Submitted(id) => id,
        other => unreachable!("{other:?}"),
    }
}

#[test]
fn only_what_would_still_wait_is_demand() {
    let (mut state, view) = cluster();
    submit(&mut state, 3);
    let later = submit(&mut state, 3);
    let never = submit(&mut state, 64);
    let config = SchedulerConfig::default();
    let unmet = demand(&state, &view, NOW, &config);
    let found: Vec<_> = unmet
        .iter()
        .map(|unmet| (unmet.experiment, unmet.possible_here))
        .collect();
    assert_eq!(found, [(later, true), (never, false)]);
    assert_eq!(
        summary(&unmet, NOW),
        "2 wait for 67 cpus, 2 GiB memory in all, the oldest for 59 s; 1 of them fit no node of this cluster, even an empty one"
    );
}

fn seen(state: &ClusterState, view: &View) -> Situation {
    let clocks = (state.time(), NOW);
    situation(state, view, clocks, &SchedulerConfig::default())
}

fn waiting(situation: &Situation) -> Vec<ExperimentId> {
    let waiting = situation.waiting.iter();
    waiting.map(|waiting| waiting.experiment).collect()
}

#[test]
fn no_machine_is_for_one_that_may_not_run() {
    let (mut state, view) = cluster();
    let held = submit(&mut state, 8);
    let first = submit(&mut state, 8);
    let second = submit(&mut state, 8);
    assert_eq!(waiting(&seen(&state, &view)), [held, first, second]);
    let hold = HoldExperiment {
        experiment: held,
        reason: "not yet".to_owned(),
    };
    apply(&mut state, Command::HoldExperiment(hold));
    let shape = ShapeQueue {
        queue: QueueName::default(),
        priority: None,
        weight: None,
        limits: Some(Limits {
            experiments: 1,
            ..Limits::default()
        }),
        user_limits: None,
    };
    apply(&mut state, Command::ShapeQueue(shape));
    let seen = seen(&state, &view);
    assert_eq!(waiting(&seen), [first]);
    let told: Vec<_> = seen.patient.iter().map(|one| one.reason.as_str()).collect();
    assert!(told[0].contains("not yet"), "{told:?}");
    assert!(told[1].contains("1 experiment at once"), "{told:?}");
}

#[test]
fn who_soon_has_room_waits_for_that_and_only_as_many_as_it_is_for() {
    let (mut state, view) = cluster();
    submit_for(&mut state, 3, 100);
    let config = SchedulerConfig::default();
    for placement in place_next(&state, &view, NOW, &config) {
        apply(&mut state, Command::PlaceAttempt(placement));
    }
    let next = submit(&mut state, 3);
    let last = submit(&mut state, 3);
    // Nobody is to wait for more than a minute.
    assert_eq!(waiting(&seen(&state, &view)), [next, last]);
    let policy = ScalePolicy {
        wait_target_ms: DurationMs::from_secs(600),
        ..ScalePolicy::default()
    };
    apply(
        &mut state,
        Command::SetScalePolicy(SetScalePolicy { policy }),
    );
    let seen = seen(&state, &view);
    assert_eq!(waiting(&seen), [last]);
    let patient = &seen.patient[0];
    let ends = state.time() + DurationMs::from_secs(100);
    assert_eq!((patient.experiment, patient.until), (next, Some(ends)));
}

#[test]
fn an_empty_queue_asks_for_nothing() {
    let (state, view) = cluster();
    assert_eq!(
        summary(
            &demand(&state, &view, NOW, &SchedulerConfig::default()),
            NOW
        ),
        "no experiment waits for resources"
    );
}
