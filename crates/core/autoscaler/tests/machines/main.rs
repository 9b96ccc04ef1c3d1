//! What machines teach, and when one that its provider does not list is gone: over a real state.

mod budgets;

use autoscaler::{
    Action, Clocks, Decision, ListedMachine, ListedState, Listing, Patience, Reconciler, Sight,
    Step, lessons, situation,
};
use membership::View;
use scheduler::{SchedulerConfig, place_next};
use state_machine::{
    AdmitNode, ClusterState, Command, FoundCluster, InstanceNews, LogEntry, NoteInstance,
    NoteOffers, Outcome, RecordCheckpoint, RequestInstance, SetScalePolicy, StopExperiment,
    SubmitExperiment,
};
use types::{
    Author, BlobHash, Checkpoint, ClusterId, DurationMs, ExperimentId, ExperimentSpec, InstanceId,
    LogIndex, MachineOffer, NodeFacts, NodeId, NodeReport, Policy, ResourceRequest, ScalePolicy,
    Timestamp, TokenId,
};

const MINUTE: u64 = 60_000;
const PATIENCE: Patience = Patience {
    boot: DurationMs(10 * MINUTE),
    emptying: DurationMs(2 * MINUTE),
    strays: DurationMs(10 * MINUTE),
};

fn node(name: &str) -> NodeId {
    name.parse().expect("a base58 name")
}

fn facts(name: &str) -> NodeFacts {
    NodeFacts {
        name: name.to_owned(),
        version: NodeFacts::own_version(),
        control_addresses: Vec::new(),
        bulk_addresses: Vec::new(),
        takes_work: true,
        may_vote: true,
        keeps_blobs: true,
        labels: Vec::new(),
        price_microdollars_per_hour: 0,
        providers: Vec::new(),
    }
}

fn offer() -> MachineOffer {
    MachineOffer {
        provider: "cloud".to_owned(),
        name: "m5.xlarge".to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: 4_000,
        memory_bytes: 16 << 30,
        disk_bytes: 0,
        gpus: Vec::new(),
        price_microdollars_per_hour: 192_000,
        boot_ms: DurationMs(MINUTE),
        minimum_billed_ms: DurationMs(MINUTE),
    }
}

/// A cluster that has rented a machine for somebody who needs 16 GiB.
struct Lab {
    state: ClusterState,
    view: View,
    now: Timestamp,
    instance: InstanceId,
}

impl Lab {
    /// Before anything is rented.
    fn founded(now: Timestamp) -> Self {
        let mut lab = Self {
            state: ClusterState::default(),
            view: View::default(),
            now,
            instance: InstanceId(0),
        };
        lab.apply(Command::FoundCluster(FoundCluster {
            cluster: ClusterId([1; 32]),
            public_key: Vec::new(),
            founder: node("nodea"),
            facts: facts("house"),
            timing: "lan".to_owned(),
        }));
        lab
    }

    fn new() -> Self {
        let mut lab = Self::founded(Timestamp(MINUTE));
        let policy = ScalePolicy {
            max_instances: 3,
            ..ScalePolicy::default()
        };
        lab.apply(Command::SetScalePolicy(SetScalePolicy { policy }));
        lab.apply(Command::NoteOffers(NoteOffers {
            provider: "cloud".to_owned(),
            offers: vec![offer()],
        }));
        let waiting = lab.submit(16 << 30);
        let token = lab.ask("t-r1", offer(), vec![waiting]);
        let provider_id = "vm-1".to_owned();
        lab.note(InstanceNews::Launched { provider_id });
        lab.apply(Command::AdmitNode(AdmitNode {
            token,
            node: node("nodeb"),
            facts: facts("rented"),
        }));
        lab
    }

    /// Wishes for one more machine, which is looked at from then on.
    fn ask(&mut self, token: &str, offer: MachineOffer, serves: Vec<ExperimentId>) -> TokenId {
        let token: TokenId = token.parse().expect("a token id");
        let asked = self.apply(Command::RequestInstance(Box::new(RequestInstance {
            offer,
            serves,
            reason: "one waits".to_owned(),
            ticket: [1; 16],
            token: token.clone(),
            verifier: [1; 32],
            end_after_ms: DurationMs::from_secs(1_800),
            joins_until: self.now + PATIENCE.boot,
            addresses: Vec::new(),
        })));
        let Outcome::InstanceRequested(instance) = asked else {
            unreachable!("{asked:?}")
        };
        self.instance = instance;
        token
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.apply_as("nodea", command)
    }

    fn apply_as(&mut self, author: &str, command: Command) -> Outcome {
        let index = LogIndex(self.state.applied().0 + 1);
        let entry = LogEntry {
            time: self.now,
            author: Author::node(node(author)),
            request: None,
            command,
        };
        self.state.apply(index, &entry).outcome
    }

    fn note(&mut self, news: InstanceNews) {
        let instance = self.instance;
        let noted = self.apply(Command::NoteInstance(NoteInstance { instance, news }));
        assert!(matches!(noted, Outcome::Done), "{noted:?}");
    }

    fn submit(&mut self, memory_bytes: u64) -> ExperimentId {
        let spec = ExperimentSpec {
            name: "x".to_owned(),
            command: vec!["true".to_owned()],
            resources: ResourceRequest {
                memory_bytes,
                ..ResourceRequest::default()
            },
            policy: Policy {
                checkpoint_directory: "saved".to_owned(),
                ..Policy::default()
            },
            ..ExperimentSpec::default()
        };
        match self.apply(Command::SubmitExperiment(Box::new(SubmitExperiment {
            spec,
        }))) {
            Outcome::Submitted(id) => id,
            other => unreachable!("{other:?}"),
        }
    }

    /// The rented node reports what it has.
    fn report(&mut self, memory_bytes: u64, refuses_work: bool) {
        self.report_of("nodeb", memory_bytes, refuses_work);
    }

    fn report_of(&mut self, name: &str, memory_bytes: u64, refuses_work: bool) {
        let report = NodeReport {
            node: node(name),
            node_started_at: Timestamp(1),
            sequence: self.now.0,
            taken_at: self.now,
            boot_id: 1,
            cpu_milli: 4_000,
            cpu_busy_milli: 0,
            memory_bytes,
            memory_used_bytes: 0,
            memory_unbooked_bytes: 0,
            disk_free_bytes: 80 << 30,
            disk_bytes: 100 << 30,
            gpus: Vec::new(),
            declared: Vec::new(),
            warnings: Vec::new(),
            refuses_work,
        };
        self.view.observe(report, self.now);
    }

    fn lessons(&self) -> Vec<(InstanceId, InstanceNews)> {
        lessons(&self.state, &self.view, (self.now, self.now))
    }

    fn decide(&self) -> Decision {
        let config = SchedulerConfig::default();
        let situation = situation(&self.state, &self.view, (self.now, self.now), &config);
        autoscaler::decide(&situation, self.state.scale_policy(), self.now)
    }

    fn why_no_machine(&self) -> String {
        let decision = self.decide();
        let launches = decision.actions.iter();
        let mut launches = launches.filter(|one| matches!(one, Action::Launch { .. }));
        assert_eq!(launches.next(), None);
        decision.unserved[0].1.clone()
    }

    fn step(&mut self, reconciler: &mut Reconciler, is_down: bool) -> Option<Step> {
        // Without any machine.
        let listing = Listing {
            asked_at: self.now,
            machines: Vec::new(),
        };
        let sight = Sight {
            listing: (!is_down).then_some(&listing),
            ..Sight::default()
        };
        self.look(reconciler, sight)
    }

    /// The next step of the machine, whose member is heard or not as the view has it; signs of life are written down.
    fn look(&mut self, reconciler: &mut Reconciler, sight: Sight<'_>) -> Option<Step> {
        let health = self.view.health(&node("nodeb"), self.now);
        let sight = Sight {
            is_heard: health == membership::Health::Live,
            ..sight
        };
        let clocks = Clocks {
            cluster: self.now,
            steady: self.now,
        };
        let instance = self.state.instance(self.instance).expect("it is known");
        match reconciler.step(&self.state, instance, sight, clocks, &PATIENCE) {
            Some(Step::Note(news @ (InstanceNews::EndsBy(_) | InstanceNews::Answers(_)))) => {
                self.note(news);
                self.look(reconciler, sight)
            }
            step => step,
        }
    }
}

#[test]
fn what_a_machine_has_in_fact_is_learned_and_no_other_is_rented_for_who_needs_more() {
    let mut lab = Lab::new();
    assert_eq!(lab.lessons(), [], "it has told nothing yet");
    lab.report((16 << 30) - (500 << 20), false);
    let lessons = lab.lessons();
    let [(instance, news @ InstanceNews::Measured(capacity))] = &lessons[..] else {
        panic!("{lessons:?}")
    };
    assert_eq!((*instance, capacity.cpu_milli), (lab.instance, 4_000));
    lab.note(news.clone());
    assert_eq!(lab.lessons(), [], "once");
    lab.now = lab.now + DurationMs(2 * MINUTE);
    lab.report((16 << 30) - (500 << 20), false);
    let why = lab.why_no_machine();
    assert!(
        why.contains("the largest memory is that of m5.xlarge, 15.5 GiB"),
        "{why}"
    );
}

#[test]
fn a_kind_that_did_not_take_what_it_was_started_for_is_not_started_for_that_again() {
    let mut lab = Lab::new();
    lab.report(16 << 30, true);
    let lessons = lab.lessons();
    lab.note(lessons[0].1.clone());
    assert_eq!(lab.lessons(), [], "it may still take it");
    lab.now = lab.now + DurationMs(MINUTE);
    lab.report(16 << 30, true);
    let lessons = lab.lessons();
    assert!(matches!(&lessons[0].1, InstanceNews::Unfit(all) if all.len() == 1));
    lab.note(lessons[0].1.clone());
    assert_eq!(lab.lessons(), []);
    let why = lab.why_no_machine();
    assert!(
        why.contains("m5.xlarge was launched for a similar request"),
        "{why}"
    );
}

#[test]
fn a_machine_that_answers_is_not_gone_because_a_list_lacks_it() {
    let mut lab = Lab::new();
    let mut reconciler = Reconciler::default();
    for _ in 0..5 {
        lab.now = lab.now + DurationMs(MINUTE);
        lab.report(16 << 30, false);
        assert_eq!(lab.step(&mut reconciler, false), None);
    }
    let unlisted: Vec<_> = reconciler.unlisted().collect();
    assert_eq!(unlisted, [lab.instance], "people are told");
    // Silent, and missing from two lists.
    lab.now = lab.now + DurationMs(MINUTE);
    assert_eq!(lab.step(&mut reconciler, false), None);
    lab.now = lab.now + DurationMs(MINUTE);
    let step = lab.step(&mut reconciler, false);
    assert!(matches!(step, Some(Step::Evict { .. })), "{step:?}");
}

#[test]
fn a_silent_machine_whose_provider_left_is_closed_when_it_has_ended_itself() {
    let mut lab = Lab::new();
    let mut reconciler = Reconciler::default();
    lab.now = lab.now + DurationMs(MINUTE);
    lab.report(16 << 30, false);
    assert_eq!(lab.step(&mut reconciler, true), None);
    lab.now = lab.now + DurationMs(MINUTE);
    assert_eq!(lab.step(&mut reconciler, true), None, "silent from now on");
    // It had ten minutes to boot, lives for thirty more, and its provider has two to say otherwise.
    lab.now = lab.now + DurationMs(39 * MINUTE);
    assert_eq!(lab.step(&mut reconciler, true), None);
    lab.now = lab.now + DurationMs(MINUTE);
    let Some(Step::Evict { reason, .. }) = lab.step(&mut reconciler, true) else {
        panic!("its bill is closed")
    };
    assert!(reason.contains("its provider is unreachable"), "{reason}");
}

#[test]
fn a_member_that_is_silent_for_long_and_runs_nothing_is_given_back_unless_it_votes() {
    for listed in [ListedState::Running, ListedState::Stopping] {
        check_silent(listed);
    }
}

fn check_silent(listed_as: ListedState) {
    let mut lab = Lab::new();
    let mut reconciler = Reconciler::default();
    let look = |lab: &mut Lab, reconciler: &mut Reconciler, minutes: u64, is_voter: bool| {
        lab.now = lab.now + DurationMs(minutes * MINUTE);
        let listed = ListedMachine {
            id: "vm-1".to_owned(),
            client_token: lab.state.client_token(lab.instance),
            state: listed_as,
            ended_because: String::new(),
            ran: None,
            addresses: Vec::new(),
            is_marked: true,
        };
        let listing = Listing {
            asked_at: lab.now,
            machines: vec![listed],
        };
        let sight = Sight {
            listing: Some(&listing),
            is_voter,
            ..Sight::default()
        };
        lab.look(reconciler, sight)
    };
    lab.report(16 << 30, false);
    assert_eq!(look(&mut lab, &mut reconciler, 0, false), None);
    assert_eq!(look(&mut lab, &mut reconciler, 60, true), None);
    assert_eq!(
        look(&mut lab, &mut reconciler, 1, false),
        None,
        "from now on"
    );
    // Another leader goes on counting.
    let mut reconciler = Reconciler::default();
    assert_eq!(look(&mut lab, &mut reconciler, 12, false), None);
    assert_eq!(look(&mut lab, &mut reconciler, 2, false), None);
    let step = look(&mut lab, &mut reconciler, 1, false);
    assert_eq!(
        look(&mut lab, &mut Reconciler::default(), 0, false),
        None,
        "one that has not listened yet"
    );
    let Some(Step::Note(InstanceNews::Drain { reason, evacuate })) = step else {
        unreachable!("{step:?}")
    };
    assert!(reason.contains("has not answered for 15 min"), "{reason}");
    lab.note(InstanceNews::Drain { reason, evacuate });
    let step = look(&mut lab, &mut reconciler, 0, false);
    assert!(matches!(step, Some(Step::Remove { .. })), "{step:?}");
}

/// A provider is down for an hour, in which the machine that was asked for would have cost three times the budget.
#[test]
fn money_that_nobody_is_known_to_have_spent_ends_no_machine() {
    let mut lab = Lab::new();
    let policy = ScalePolicy {
        max_instances: 3,
        max_microdollars_per_day: 1_000_000,
        ..ScalePolicy::default()
    };
    lab.apply(Command::SetScalePolicy(SetScalePolicy { policy }));
    let dear = MachineOffer {
        price_microdollars_per_hour: 3_000_000,
        ..offer()
    };
    lab.ask("t-r2", dear, Vec::new());
    let ends = |lab: &Lab| {
        let actions = lab.decide().actions;
        let mut ended = actions.iter();
        ended.any(|one| matches!(one, Action::Evacuate { .. }))
    };
    lab.now = lab.now + DurationMs(60 * MINUTE);
    assert!(!ends(&lab));
    // It was started after all.
    let provider_id = "vm-2".to_owned();
    lab.note(InstanceNews::Launched { provider_id });
    assert!(ends(&lab));
}

#[test]
fn a_machine_that_was_never_promised_is_forgotten_when_it_would_have_ended_itself() {
    let mut lab = Lab::new();
    lab.ask("t-r2", offer(), Vec::new());
    let mut reconciler = Reconciler::default();
    let mut look = |lab: &mut Lab, minutes: u64| {
        lab.now = lab.now + DurationMs(minutes * MINUTE);
        lab.look(&mut reconciler, Sight::default())
    };
    let Some(Step::GiveUp { reason }) = look(&mut lab, 11) else {
        panic!("it has had its time")
    };
    let console = "its provider never confirmed the launch".to_owned();
    lab.note(InstanceNews::Terminate { reason, console });
    assert_eq!(look(&mut lab, 0), None);
    assert_eq!(look(&mut lab, 30), None, "it may exist");
    let step = look(&mut lab, 1);
    assert!(
        matches!(step, Some(Step::Note(InstanceNews::Gone { .. }))),
        "{step:?}"
    );
}

/// Between the end of one experiment and the placement of the next nothing runs on a machine.
#[test]
fn a_machine_on_which_somebody_is_about_to_be_placed_is_not_given_back() {
    let mut lab = Lab::new();
    lab.report(16 << 30, false);
    lab.now = lab.now + DurationMs(60 * MINUTE);
    lab.report(16 << 30, false);
    let actions = lab.decide().actions;
    assert_eq!(actions, [], "who it was rented for is placed in a moment");
    let waiting = lab.state.waiting().map(|one| one.id);
    for experiment in waiting.collect::<Vec<_>>() {
        lab.apply(Command::StopExperiment(StopExperiment { experiment }));
    }
    let actions = lab.decide().actions;
    assert!(
        matches!(&actions[..], [Action::Retire { .. }]),
        "{actions:?}"
    );
}

/// The machine of the house was off while somebody needed 16 GiB.
#[test]
fn what_goes_on_from_checkpoints_leaves_a_rented_machine_for_room_in_the_house() {
    let mut lab = Lab::new();
    lab.report(16 << 30, false);
    let config = SchedulerConfig::default();
    let placement = place_next(&lab.state, &lab.view, lab.now, &config).remove(0);
    let Outcome::Placed(token) = lab.apply(Command::PlaceAttempt(placement)) else {
        panic!("the machine was rented for it")
    };
    lab.now = lab.now + DurationMs(40 * MINUTE);
    let checkpoint = Checkpoint {
        tree: BlobHash([1; 32]),
        files: 1,
        bytes: 1,
        at: lab.now,
        attempt: 1,
    };
    lab.apply(Command::RecordCheckpoint(Box::new(RecordCheckpoint {
        token,
        node: node("nodeb"),
        checkpoint,
    })));
    lab.report(16 << 30, false);
    assert_eq!(lab.decide().actions, []);
    lab.report_of("nodea", 32 << 30, false);
    let actions = lab.decide().actions;
    let [Action::Evacuate { reason, .. }] = &actions[..] else {
        panic!("{actions:?}")
    };
    assert!(
        reason.contains("fit on house, which is on-premises"),
        "{reason}"
    );
    // Somebody who comes to the house goes first.
    lab.submit(32 << 30);
    assert_eq!(lab.decide().actions, []);
}

/// EC2 forgets a machine an hour after its end.
#[test]
fn a_weekend_without_a_cluster_is_billed_neither_to_a_machine_nor_to_what_ran_there() {
    let mut lab = Lab::new();
    lab.report(16 << 30, false);
    let placement =
        place_next(&lab.state, &lab.view, lab.now, &SchedulerConfig::default()).remove(0);
    let experiment = placement.experiment;
    lab.apply(Command::PlaceAttempt(placement));
    for _ in 0..120 {
        lab.now = lab.now + DurationMs(MINUTE);
        lab.report(16 << 30, false);
        assert_eq!(lab.step(&mut Reconciler::default(), true), None);
    }
    let costs = |lab: &Lab| {
        [
            lab.state.surely_spent(lab.now).1,
            lab.state.experiment(experiment).unwrap().cost(lab.now),
        ]
    };
    let minute = offer().price_microdollars_per_hour / 60;
    assert_eq!(costs(&lab), [120 * minute; 2]);
    lab.now = lab.now + DurationMs(60 * 60 * MINUTE);
    lab.step(&mut Reconciler::default(), false);
    for cost in costs(&lab) {
        assert!((150..=156).contains(&(cost / minute)), "{cost}");
    }
}

#[test]
fn the_pause_after_a_failed_call_outlasts_its_leader() {
    let mut lab = Lab::new();
    lab.ask("t-r2", offer(), Vec::new());
    let (message, retry_at) = ("slow down".to_owned(), lab.now + DurationMs(MINUTE));
    lab.note(InstanceNews::CallFailed { message, retry_at });
    assert_eq!(lab.step(&mut Reconciler::default(), true), None);
    lab.now = retry_at;
    assert_eq!(
        lab.step(&mut Reconciler::default(), true),
        Some(Step::Launch)
    );
}

#[test]
fn a_spot_pool_is_avoided_for_a_while_after_a_warning_but_not_after_a_drain_by_others() {
    for (drained_by, is_avoided) in [("nodec", true), ("nodea", false)] {
        let mut lab = Lab::new();
        lab.apply(Command::RaiseLevel(state_machine::RaiseLevel::LATEST));
        let spot = MachineOffer {
            spot: true,
            ..offer()
        };
        let (provider, offers) = ("cloud".to_owned(), vec![offer(), spot.clone()]);
        lab.apply(Command::NoteOffers(NoteOffers { provider, offers }));
        let token = lab.ask("t-r2", spot, Vec::new());
        lab.note(InstanceNews::Launched {
            provider_id: "vm-2".to_owned(),
        });
        lab.apply(Command::AdmitNode(AdmitNode {
            token,
            node: node("nodec"),
            facts: facts("spot"),
        }));
        let drain = state_machine::DrainNode {
            node: node("nodec"),
            evacuate: false,
            reason: "rebalance".to_owned(),
        };
        lab.apply_as(drained_by, Command::DrainNode(drain));

        let has_spot = |minutes| {
            let open = lab
                .state
                .open_offers(lab.now + DurationMs(minutes * MINUTE));
            open.iter().any(|offer| offer.spot)
        };
        assert_eq!(
            (has_spot(14), has_spot(15)),
            (!is_avoided, true),
            "{drained_by}"
        );
    }
}
