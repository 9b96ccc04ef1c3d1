use types::{
    DurationMs, ExperimentId, InstanceId, MachineOffer, OfferedGpu, QueueName, ResourceRequest,
    ScalePolicy, Spender, SpotUse, Timestamp,
};

use state_machine::{RestingOffer, Spending};

use crate::{Action, Machine, MachinePhase, Patient, Running, Situation, Spent, Waiting, decide};

/// Noon of some day.
const NOW: Timestamp = Timestamp(20_000 * 86_400_000 + 12 * 3_600_000);

fn offer(name: &str, cpus: u64, gpus: usize, milli_dollars: u64) -> MachineOffer {
    let gpu = OfferedGpu {
        model: "NVIDIA T4".to_owned(),
        vram_bytes: 16 << 30,
    };
    MachineOffer {
        provider: "cloud".to_owned(),
        name: name.to_owned(),
        zone: String::new(),
        spot: false,
        cpu_milli: cpus * 1_000,
        memory_bytes: cpus * (4 << 30),
        disk_bytes: 0,
        gpus: vec![gpu; gpus],
        price_microdollars_per_hour: milli_dollars * 1_000,
        boot_ms: DurationMs::from_secs(180),
        minimum_billed_ms: DurationMs::from_secs(60),
    }
}

fn offers() -> Vec<MachineOffer> {
    vec![
        offer("small", 4, 1, 526),
        offer("large", 48, 4, 1_200),
        offer("plain", 4, 0, 170),
    ]
}

fn policy() -> ScalePolicy {
    ScalePolicy {
        max_instances: 10,
        ..ScalePolicy::default()
    }
}

fn gpus(count: u64) -> ResourceRequest {
    ResourceRequest {
        gpu_milli: count * 1_000,
        ..ResourceRequest::default()
    }
}

fn waiting(id: u64, needs: ResourceRequest) -> Waiting {
    Waiting {
        experiment: ExperimentId::from_bits(id),
        needs,
        own_nodes: 0,
        since: NOW,
        expected: None,
        resumes: false,
        queue: QueueName::default(),
        user: "ada".to_owned(),
        cost_left_microdollars: None,
    }
}

fn machine(id: u64, offer: MachineOffer, phase: MachinePhase) -> Machine {
    Machine {
        instance: InstanceId(id),
        offer,
        requested_at: Timestamp(NOW.0 - 3_600_000),
        phase,
        serves: Vec::new(),
        is_open: true,
        running: Vec::new(),
        idle_since: None,
    }
}

fn launched(situation: &Situation, policy: &ScalePolicy) -> Vec<(String, usize)> {
    let decision = decide(situation, policy, NOW);
    let launches = decision.actions.iter().filter_map(|action| match action {
        Action::Launch { offer, serves, .. } => Some((offer.name.clone(), serves.len())),
        Action::Close { .. } | Action::Retire { .. } | Action::Evacuate { .. } => None,
    });
    launches.collect()
}

#[test]
fn several_that_end_together_share_a_machine_when_that_is_cheaper() {
    let mut situation = Situation {
        waiting: vec![waiting(1, gpus(1))],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(launched(&situation, &policy()), [("small".to_owned(), 1)]);
    // Nobody knows which of four ends last, and a large machine would be kept by that one.
    situation.waiting = (1..=4).map(|id| waiting(id, gpus(1))).collect();
    assert_eq!(launched(&situation, &policy()).len(), 4);
    for waiting in &mut situation.waiting {
        waiting.expected = Some(DurationMs::from_secs(3_600));
    }
    assert_eq!(launched(&situation, &policy()), [("large".to_owned(), 4)]);
}

#[test]
fn a_starting_machine_counts() {
    let ready_at = Timestamp(NOW.0 + 60_000);
    let booting = machine(
        7,
        offer("small", 4, 1, 526),
        MachinePhase::Booting { ready_at },
    );
    let situation = Situation {
        waiting: vec![waiting(1, gpus(1)), waiting(2, gpus(1))],
        machines: vec![booting],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(launched(&situation, &policy()), [("small".to_owned(), 1)]);
}

#[test]
fn a_limit_is_told_with_its_figures() {
    let situation = Situation {
        waiting: vec![waiting(1, gpus(1)), waiting(2, gpus(16))],
        offers: offers(),
        ..Situation::default()
    };
    let limited = ScalePolicy {
        max_microdollars_per_day: 100_000,
        ..policy()
    };
    let decision = decide(&situation, &limited, NOW);
    assert_eq!(decision.actions, []);
    let told: Vec<_> = decision
        .unserved
        .iter()
        .map(|(_, why)| why.as_str())
        .collect();
    assert_eq!(
        told,
        [
            "$0.1000 of the day's $0.1000 are left, and 20 min 0 s of all instances with small cost $0.1753",
            "none of 3 available instance types has 1 cpus, 1 GiB memory, 16 gpus",
        ]
    );
    let midnight = Timestamp(20_001 * 86_400_000);
    assert_eq!(decision.look_again_at, Some(midnight));
}

#[test]
fn an_experiment_that_may_cost_too_little_gets_no_machine() {
    let mut poor = waiting(1, gpus(1));
    poor.cost_left_microdollars = Some(50_000);
    let situation = Situation {
        waiting: vec![poor],
        offers: offers(),
        ..Situation::default()
    };
    let decision = decide(&situation, &policy(), NOW);
    assert_eq!(decision.actions, []);
    assert!(
        decision.unserved[0].1.contains("--max-cost"),
        "{decision:?}"
    );
}

#[test]
fn a_gang_gets_all_its_machines_or_none() {
    let gang = ResourceRequest {
        nodes: 3,
        ..gpus(1)
    };
    let situation = Situation {
        waiting: vec![waiting(1, gang)],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(launched(&situation, &policy()).len(), 3);
    let two = ScalePolicy {
        max_instances: 2,
        ..policy()
    };
    let decision = decide(&situation, &two, NOW);
    assert_eq!(decision.actions, []);
    let why = &decision.unserved[0].1;
    assert!(why.starts_with("it needs 3 instances at once"), "{why}");
}

#[test]
fn the_machines_of_a_gang_count_while_they_start_and_only_those_that_lack_are_started() {
    let gang = ResourceRequest {
        nodes: 3,
        ..gpus(1)
    };
    let ready_at = Timestamp(NOW.0 + 60_000);
    let booting = |id| {
        let small = offer("small", 4, 1, 526);
        let mut machine = machine(id, small, MachinePhase::Booting { ready_at });
        machine.serves = vec![ExperimentId::from_bits(1)];
        machine
    };
    let mut situation = Situation {
        waiting: vec![waiting(1, gang)],
        machines: vec![booting(1), booting(2), booting(3)],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(launched(&situation, &policy()), []);
    // One of them has died while it booted.
    situation.machines.pop();
    assert_eq!(launched(&situation, &policy()).len(), 1);
    // A node of the house has room for the third.
    situation.waiting[0].own_nodes = 1;
    assert_eq!(launched(&situation, &policy()), []);
    // One that works for nobody is as good as a new one.
    situation.waiting[0].own_nodes = 0;
    let mut idle = machine(4, offer("small", 4, 1, 526), MachinePhase::Ready);
    idle.idle_since = Some(Timestamp(NOW.0 - 3_600_000));
    situation.machines.push(idle);
    assert_eq!(decide(&situation, &policy(), NOW).actions, []);
    // It is not kept for a gang that gets no other machines.
    situation.machines.drain(..2);
    let one = ScalePolicy {
        max_instances: 1,
        ..policy()
    };
    let decision = decide(&situation, &one, NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Retire { instance, .. }] if *instance == InstanceId(4)),
        "{decision:?}"
    );
}

#[test]
fn machines_that_are_kept_always_are_started_when_they_lack() {
    let mut situation = Situation {
        offers: offers(),
        ..Situation::default()
    };
    let keep = ScalePolicy {
        keep_instances: 2,
        ..policy()
    };
    let plain = |count| vec![("plain".to_owned(), 0); count];
    assert_eq!(launched(&situation, &keep), plain(2));
    let mut kept = machine(1, offer("plain", 4, 0, 170), MachinePhase::Ready);
    kept.idle_since = Some(Timestamp(NOW.0 - 3_600_000));
    situation.machines = vec![kept.clone()];
    assert_eq!(launched(&situation, &keep), plain(1));
    kept.instance = InstanceId(2);
    situation.machines.push(kept);
    assert_eq!(decide(&situation, &keep, NOW).actions, []);
}

#[test]
fn what_leaves_already_is_not_told_again_when_a_budget_is_spent() {
    let works = |id, phase| {
        let mut machine = machine(id, offer("small", 4, 1, 526), phase);
        machine.running.push(running(id, "ada"));
        machine
    };
    let situation = Situation {
        machines: vec![
            works(1, MachinePhase::Leaving),
            works(2, MachinePhase::Ready),
        ],
        offers: offers(),
        spent: Spent {
            today_microdollars: 1_000_000,
            ..Spent::default()
        },
        ..Situation::default()
    };
    let limited = ScalePolicy {
        max_microdollars_per_day: 1_000_000,
        ..policy()
    };
    let decision = decide(&situation, &limited, NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Evacuate { instance, .. }] if *instance == InstanceId(2)),
        "{decision:?}"
    );
}

fn running(id: u64, user: &str) -> Running {
    Running {
        experiment: ExperimentId::from_bits(id),
        user: user.to_owned(),
        queue: QueueName::default(),
        needs: gpus(1),
        since: Timestamp(NOW.0 - 3_000_000),
        expected: None,
        resumes: false,
        saved_at: None,
        own_node: None,
        cost_left_microdollars: None,
    }
}

/// One that has run for an hour of two days, and saved its work ten minutes ago.
fn resumable(id: u64) -> Running {
    Running {
        since: Timestamp(NOW.0 - 3_600_000),
        expected: Some(DurationMs::from_secs(48 * 3_600)),
        resumes: true,
        saved_at: Some(Timestamp(NOW.0 - 600_000)),
        ..running(id, "ada")
    }
}

#[test]
fn a_user_causes_their_part_of_a_day_and_no_more() {
    let half = ScalePolicy {
        max_microdollars_per_day: 2_000_000,
        user_percent: 50,
        ..policy()
    };
    let works = |id, users: &[&str]| {
        let mut machine = machine(id, offer("large", 48, 4, 1_200), MachinePhase::Ready);
        machine.running = users.iter().map(|user| running(id, user)).collect();
        machine
    };
    let mut situation = Situation {
        waiting: vec![waiting(1, gpus(1))],
        machines: vec![
            works(1, &["ada"]),
            works(2, &["ada", "bob"]),
            works(3, &["bob"]),
        ],
        offers: offers(),
        ..Situation::default()
    };
    let spent = |today_microdollars| Spending {
        today_microdollars,
        microdollars_per_hour: 600_000,
    };
    let by = &mut situation.spent.by;
    by.insert(Spender::User("ada".to_owned()), spent(900_000));
    let decision = decide(&situation, &half, NOW);
    assert_eq!(decision.actions, []);
    assert_eq!(
        decision.unserved[0].1,
        "its user ada has spent $0.9000 on instances today, of a budget of $1.00, and small costs $0.1140 for its first 10 min of work"
    );
    // Ten cents are gone after ten minutes.
    assert_eq!(decision.look_again_at, Some(Timestamp(NOW.0 + 600_000)));

    let by = &mut situation.spent.by;
    by.insert(Spender::User("ada".to_owned()), spent(1_000_000));
    let decision = decide(&situation, &half, NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Evacuate { instance, .. }] if *instance == InstanceId(1)),
        "{decision:?}"
    );
}

#[test]
fn a_queue_causes_no_more_than_it_may_and_the_others_go_on() {
    let limited = ScalePolicy {
        queue_microdollars_per_day: vec![(QueueName::default(), 1_000_000)],
        ..policy()
    };
    let works = |id, queue: &str| {
        let mut machine = machine(id, offer("large", 48, 4, 1_200), MachinePhase::Ready);
        let mut one = running(id, "ada");
        one.queue = queue.parse().unwrap();
        machine.running = vec![one];
        machine
    };
    let mut situation = Situation {
        machines: vec![works(1, "default"), works(2, "night")],
        offers: offers(),
        ..Situation::default()
    };
    let spent = Spending {
        today_microdollars: 1_000_000,
        microdollars_per_hour: 600_000,
    };
    let queue = Spender::Queue(QueueName::default());
    situation.spent.by.insert(queue, spent);
    let decision = decide(&situation, &limited, NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Evacuate { instance, reason }]
            if *instance == InstanceId(1) && reason.contains("its queue default has spent $1.00")),
        "{decision:?}"
    );
}

#[test]
fn who_needs_no_machine_is_told_why() {
    let until = Some(Timestamp(NOW.0 + 35_000));
    let experiment = ExperimentId::from_bits(1);
    let situation = Situation {
        patient: vec![Patient {
            experiment,
            reason: "room comes".to_owned(),
            until,
        }],
        offers: offers(),
        ..Situation::default()
    };
    let decision = decide(&situation, &policy(), NOW);
    assert_eq!(decision.actions, []);
    assert_eq!(decision.unserved, [(experiment, "room comes".to_owned())]);
    assert_eq!(decision.look_again_at, until);
}

#[test]
fn what_resumes_leaves_a_machine_that_is_too_large_for_it() {
    let mut large = machine(1, offer("large", 48, 4, 3_900), MachinePhase::Ready);
    large.requested_at = Timestamp(NOW.0 - 86_400_000);
    large.running.push(resumable(9));
    let mut situation = Situation {
        machines: vec![large],
        offers: offers(),
        ..Situation::default()
    };
    let decision = decide(&situation, &policy(), NOW);
    let [Action::Evacuate { reason, .. }] = &decision.actions[..] else {
        panic!("{decision:?}");
    };
    assert!(reason.contains("small at $0.5260/h"), "{reason}");
    let stays = |situation: &Situation, policy: &ScalePolicy| {
        assert_eq!(decide(situation, policy, NOW).actions, [], "{policy:?}");
    };
    // Not where it would get no machine in the place of this one.
    let quiet = ScalePolicy {
        quiet_hours: (11, 14),
        ..policy()
    };
    stays(&situation, &quiet);
    let one = ScalePolicy {
        max_instances: 1,
        ..policy()
    };
    stays(&situation, &one);
    situation.is_paused = true;
    stays(&situation, &policy());
    situation.is_paused = false;
    // Nor when two days of work would be lost, or all of it.
    let running = &mut situation.machines[0].running[0];
    running.since = Timestamp(NOW.0 - 48 * 3_600_000);
    running.saved_at = Some(running.since);
    stays(&situation, &policy());
    situation.machines[0].running[0].saved_at = None;
    stays(&situation, &policy());
}

/// Two large machines, each with two of its four GPUs in use.
fn half_used() -> Situation {
    let works = |id: u64| {
        let mut machine = machine(id, offer("large", 48, 4, 1_200), MachinePhase::Ready);
        machine.running = vec![resumable(10 * id), resumable(10 * id + 1)];
        machine
    };
    Situation {
        machines: vec![works(1), works(2)],
        offers: offers(),
        ..Situation::default()
    }
}

/// No more machines than those two.
fn two_at_most() -> ScalePolicy {
    ScalePolicy {
        max_instances: 2,
        ..policy()
    }
}

#[test]
fn two_half_used_machines_become_one_and_it_stays_so() {
    let mut situation = half_used();
    let decision = decide(&situation, &two_at_most(), NOW);
    let [Action::Evacuate { instance, reason }] = &decision.actions[..] else {
        panic!("{decision:?}");
    };
    assert_eq!(*instance, InstanceId(2));
    let told = "large at $1.20/h fit on i-1 (large), which runs anyway: migrating saves $";
    assert!(reason.contains(told), "{reason}");

    // Nothing takes its room while what runs there saves its work.
    situation.machines[1].phase = MachinePhase::Leaving;
    assert_eq!(decide(&situation, &two_at_most(), NOW).actions, []);
    let mut left = situation.machines.remove(1).running;
    for moved in &mut left {
        moved.since = NOW;
    }
    situation.machines[0].running.extend(left);
    for hours in 1..=12 {
        let now = NOW + DurationMs::from_secs(hours * 3_600);
        for running in &mut situation.machines[0].running {
            running.saved_at = Some(now);
        }
        assert_eq!(decide(&situation, &policy(), now).actions, [], "{hours} h");
    }
}

#[test]
fn nothing_is_moved_into_room_where_that_does_not_pay_or_somebody_waits_for_it() {
    let stays = |situation: &Situation| {
        assert_eq!(decide(situation, &two_at_most(), NOW).actions, []);
    };
    let mut nearly_over = half_used();
    let machines = nearly_over.machines.iter_mut();
    for running in machines.flat_map(|machine| &mut machine.running) {
        running.expected = Some(DurationMs::from_secs(3_600));
    }
    stays(&nearly_over);
    let mut wanted = half_used();
    wanted.waiting.push(waiting(5, gpus(4)));
    stays(&wanted);
    let mut closed = half_used();
    for machine in &mut closed.machines {
        machine.is_open = false;
    }
    stays(&closed);
}

/// The large machine is emptied as soon as its own work has checkpoints, and what was moved there would move again.
#[test]
fn nothing_is_moved_to_a_machine_that_is_too_large_itself() {
    let mut small = machine(1, offer("small", 4, 1, 526), MachinePhase::Ready);
    small.running.push(resumable(1));
    let mut large = machine(2, offer("large", 48, 4, 1_200), MachinePhase::Ready);
    large.running.push(Running {
        saved_at: None,
        ..resumable(2)
    });
    let mut situation = Situation {
        machines: vec![small, large],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(decide(&situation, &policy(), NOW).actions, []);
    // One that never leaves any keeps the machine.
    situation.machines[1].running[0].resumes = false;
    let decision = decide(&situation, &policy(), NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Evacuate { instance, .. }] if *instance == InstanceId(1)),
        "{decision:?}"
    );
}

#[test]
fn an_hour_that_is_billed_in_any_case_makes_another_machine_the_cheapest_for_ten_minutes() {
    let hourly = MachineOffer {
        minimum_billed_ms: DurationMs::from_secs(3_600),
        ..offer("hourly", 4, 1, 500)
    };
    let mut situation = Situation {
        waiting: vec![waiting(1, gpus(1))],
        offers: vec![hourly, offer("small", 4, 1, 526)],
        ..Situation::default()
    };
    let mut started_for = |minutes: Option<u64>| {
        let expected = minutes.map(|minutes| DurationMs::from_secs(60 * minutes));
        situation.waiting[0].expected = expected;
        launched(&situation, &policy())
    };
    assert_eq!(started_for(Some(10)), [("small".to_owned(), 1)]);
    assert_eq!(started_for(Some(300)), [("hourly".to_owned(), 1)]);
    assert_eq!(started_for(None), [("hourly".to_owned(), 1)]);
}

#[test]
fn an_idle_machine_ends_and_a_working_one_does_not() {
    let mut idle = machine(1, offer("small", 4, 1, 526), MachinePhase::Ready);
    idle.idle_since = Some(Timestamp(NOW.0 - 3_600_000));
    let mut works = machine(2, offer("small", 4, 1, 526), MachinePhase::Ready);
    works.running.push(running(9, "ada"));
    let situation = Situation {
        machines: vec![idle, works],
        offers: offers(),
        ..Situation::default()
    };
    let decision = decide(&situation, &policy(), NOW);
    assert!(
        matches!(&decision.actions[..], [Action::Retire { instance, .. }] if *instance == InstanceId(1)),
        "{decision:?}"
    );
}

#[test]
fn a_shorter_wait_target_keeps_an_idle_machine_longer_unless_it_boots_quickly() {
    let idle_minutes = |target: u64, boot: u64| {
        let mut idle = machine(1, offer("small", 4, 1, 526), MachinePhase::Ready);
        idle.offer.boot_ms = DurationMs::from_secs(boot);
        idle.idle_since = Some(NOW);
        let situation = Situation {
            machines: vec![idle],
            offers: offers(),
            ..Situation::default()
        };
        let policy = ScalePolicy {
            wait_target_ms: DurationMs::from_secs(target),
            ..policy()
        };
        let end = decide(&situation, &policy, NOW)
            .look_again_at
            .unwrap_or(NOW);
        assert!(matches!(
            decide(&situation, &policy, end).actions[..],
            [Action::Retire { .. }]
        ));
        end.since(NOW).0 / 60_000
    };
    assert_eq!(
        [60, 30, 0].map(|target| idle_minutes(target, 180)),
        [0, 48, 684]
    );
    assert_eq!(idle_minutes(0, 60), 0);
}

#[test]
fn quiet_hours_start_nothing_until_they_end() {
    let situation = Situation {
        waiting: vec![waiting(1, gpus(1))],
        offers: offers(),
        ..Situation::default()
    };
    let quiet = ScalePolicy {
        quiet_hours: (11, 14),
        spot: SpotUse::Never,
        ..policy()
    };
    let decision = decide(&situation, &quiet, NOW);
    assert_eq!(decision.actions, []);
    assert_eq!(
        decision.look_again_at,
        Some(Timestamp(NOW.0 + 2 * 3_600_000))
    );
}

/// Ada may cause a dollar a day: no more machines start than that pays, and those who come after her are not kept waiting.
#[test]
fn what_starts_for_a_user_or_queue_counts_before_it_has_cost_anything() {
    let limited = ScalePolicy {
        queue_microdollars_per_day: vec![(QueueName::default(), 300_000)],
        ..policy()
    };
    let small = offer("small", 4, 1, 526);
    let mut situation = Situation {
        waiting: (1..=6).map(|id| waiting(id, gpus(1))).collect(),
        offers: vec![small.clone()],
        ..Situation::default()
    };
    situation.waiting[5].queue = "night".parse().unwrap();
    // $0.1140 each before they have done anything of use.
    let started = |situation: &Situation| -> Vec<ExperimentId> {
        let actions = decide(situation, &limited, NOW).actions.into_iter();
        let served = actions.filter_map(|action| match action {
            Action::Launch { serves, .. } => Some(serves),
            Action::Close { .. } | Action::Retire { .. } | Action::Evacuate { .. } => None,
        });
        served.flatten().collect()
    };
    let id = ExperimentId::from_bits;
    assert_eq!(started(&situation), [id(1), id(2), id(6)]);

    let ready_at = NOW + DurationMs::from_secs(100);
    let mut starting = machine(1, small, MachinePhase::Booting { ready_at });
    starting.serves = vec![id(1)];
    situation.machines = vec![starting];
    assert_eq!(started(&situation), [id(2), id(6)]);
}

#[test]
fn a_short_scarcity_is_waited_out_when_the_next_machine_is_far_dearer() {
    let left = DurationMs::from_secs(30);
    let resting = |offer: MachineOffer, left: DurationMs| RestingOffer {
        offer,
        until: NOW + left,
        why: "there is none".to_owned(),
        is_scarce: true,
    };
    let mut situation = Situation {
        waiting: vec![waiting(1, gpus(1))],
        offers: vec![offer("huge", 96, 8, 32_000)],
        resting: vec![resting(offer("small", 4, 1, 526), left)],
        ..Situation::default()
    };
    let decision = decide(&situation, &policy(), NOW);
    assert_eq!(decision.actions, []);
    let why = &decision.unserved[0].1;
    assert!(
        why.contains("small at $0.5260/h was unavailable and is retried in 30 s"),
        "{why}"
    );
    assert_eq!(decision.look_again_at, Some(NOW + left));
    // Not for long, and not for little.
    situation.resting[0].until = NOW + DurationMs::from_secs(900);
    assert_eq!(launched(&situation, &policy()), [("huge".to_owned(), 1)]);
    situation.resting[0].until = NOW + left;
    situation.offers = vec![offer("other", 4, 1, 530)];
    assert_eq!(launched(&situation, &policy()), [("other".to_owned(), 1)]);
}

#[test]
fn a_gang_does_not_wait_for_machines_that_take_nothing() {
    let gang = ResourceRequest {
        nodes: 2,
        ..gpus(1)
    };
    let mut works = machine(1, offer("large", 48, 4, 1_200), MachinePhase::Ready);
    works.running.push(running(9, "ada"));
    let mut situation = Situation {
        waiting: vec![waiting(1, gang)],
        machines: vec![works],
        offers: offers(),
        ..Situation::default()
    };
    assert_eq!(launched(&situation, &policy()).len(), 1);
    situation.machines[0].is_open = false;
    assert_eq!(launched(&situation, &policy()).len(), 2);
}

#[test]
fn what_may_have_been_spent_starts_no_machine_and_ends_none() {
    let mut works = machine(1, offer("small", 4, 1, 526), MachinePhase::Ready);
    works.running.push(running(1, "ada"));
    let given_up = machine(2, offer("small", 4, 1, 526), MachinePhase::Leaving);
    let situation = Situation {
        waiting: vec![waiting(3, gpus(1))],
        machines: vec![works, given_up],
        offers: offers(),
        spent: Spent {
            today_microdollars: 100_000,
            unsure_microdollars: 2_000_000,
            unsure_microdollars_per_hour: 526_000,
            ..Spent::default()
        },
        ..Situation::default()
    };
    let limited = ScalePolicy {
        max_microdollars_per_day: 1_000_000,
        ..policy()
    };
    let decision = decide(&situation, &limited, NOW);
    assert_eq!(decision.actions, []);
    let (_, why) = &decision.unserved[0];
    assert!(why.contains("of the day's $1.00 are left"), "{why}");
}

/// An idle machine with a GPU, after so many that need one came so many seconds apart, the last half an hour ago.
fn idle_after(count: u64, apart: u64) -> Situation {
    let came = |number| (NOW - DurationMs::from_secs(1_800 + number * apart), gpus(1));
    Situation {
        machines: vec![machine(1, offer("small", 4, 1, 526), MachinePhase::Ready)],
        offers: offers(),
        lately: (0..count).map(came).collect(),
        ..Situation::default()
    }
}

#[test]
fn a_machine_is_kept_warm_for_those_who_come_one_by_one_and_not_after_a_sweep() {
    assert_eq!(decide(&idle_after(8, 600), &policy(), NOW).actions, []);
    let actions = decide(&idle_after(500, 0), &policy(), NOW).actions;
    assert!(
        matches!(actions[..], [Action::Retire { .. }]),
        "{actions:?}"
    );
}

#[test]
fn no_machine_is_kept_warm_in_the_place_of_one_that_somebody_waits_for() {
    let mut situation = idle_after(8, 600);
    situation.waiting.push(waiting(1, gpus(4)));
    let one = ScalePolicy {
        max_instances: 1,
        ..policy()
    };
    let actions = decide(&situation, &one, NOW).actions;
    assert!(
        matches!(actions[..], [Action::Retire { .. }]),
        "{actions:?}"
    );
    // Who would get none anyway takes none away: it would be started again, and given back again.
    situation.waiting[0].cost_left_microdollars = Some(1);
    assert_eq!(decide(&situation, &one, NOW).actions, []);
}
