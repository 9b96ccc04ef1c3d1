//! Rented machines: asked for within limits, members once, given back when empty, and billed.

use state_machine::{
    AdmitNode, AttemptReport, Blame, Budget, Command, Day, EndOverCost, InstanceNews,
    InstancePhase, NoteBudget, NoteInstance, NoteOffers, Outcome, PauseScaling, ReapInstance,
    RefusalCode, RequestInstance, ScaleToZero, SetPrices, SetScalePolicy, UndrainNode,
};
use types::{
    CauseKind, DurationMs, ExperimentId, InstanceId, MachineOffer, ScalePolicy, Timestamp,
    parse_dollars,
};

use crate::samples::{Cluster, ended, facts, node, report, started, token_id};

const MINUTE: u64 = 60_000;

pub(crate) fn offer(dollars: &str) -> MachineOffer {
    MachineOffer {
        provider: "cloud".to_owned(),
        name: "small".to_owned(),
        zone: "a".to_owned(),
        spot: false,
        cpu_milli: 4_000,
        memory_bytes: 16 << 30,
        disk_bytes: 0,
        gpus: Vec::new(),
        price_microdollars_per_hour: parse_dollars(dollars).expect("dollars"),
        boot_ms: DurationMs::from_secs(90),
        minimum_billed_ms: DurationMs::from_secs(60),
    }
}

pub(crate) fn request(offer: MachineOffer, number: u8) -> Command {
    Command::RequestInstance(Box::new(RequestInstance {
        offer,
        serves: Vec::new(),
        reason: "one waits".to_owned(),
        ticket: [number; 16],
        token: token_id(&format!("t-r{number}")),
        verifier: [number; 32],
        end_after_ms: DurationMs::from_secs(1_800),
        joins_until: Timestamp(u64::MAX / 2),
        addresses: vec!["/ip4/127.0.0.1/tcp/4001".to_owned()],
    }))
}

pub(crate) fn policy(change: impl FnOnce(&mut ScalePolicy)) -> Command {
    let mut policy = ScalePolicy {
        max_instances: 2,
        ..ScalePolicy::default()
    };
    change(&mut policy);
    Command::SetScalePolicy(SetScalePolicy { policy })
}

pub(crate) fn news(instance: InstanceId, news: InstanceNews) -> Command {
    Command::NoteInstance(NoteInstance { instance, news })
}

fn drain(evacuate: bool) -> InstanceNews {
    InstanceNews::Drain {
        reason: "idle".to_owned(),
        evacuate,
    }
}

/// One of each command about rented machines.
pub(crate) fn commands() -> Vec<(&'static str, Command)> {
    vec![
        ("set-scale-policy", policy(|_| ())),
        (
            "note-offers",
            Command::NoteOffers(NoteOffers {
                provider: "cloud".to_owned(),
                offers: vec![offer("1.006")],
            }),
        ),
        ("request-instance", request(offer("1.006"), 1)),
        ("note-instance", news(InstanceId(3), drain(false))),
        (
            "reap-instance",
            Command::ReapInstance(ReapInstance {
                provider: "cloud".to_owned(),
                provider_id: "vm-7".to_owned(),
                client_token: "i-7".to_owned(),
                reason: "nobody asked for it".to_owned(),
            }),
        ),
        (
            "pause-scaling",
            Command::PauseScaling(PauseScaling {
                reason: Some("holidays".to_owned()),
            }),
        ),
        (
            "set-prices",
            Command::SetPrices(SetPrices {
                prices: vec![("small".to_owned(), 900_000)],
            }),
        ),
        (
            "note-budget",
            Command::NoteBudget(NoteBudget {
                budget: Budget::Day,
                percent: 80,
            }),
        ),
        (
            "scale-to-zero",
            Command::ScaleToZero(ScaleToZero {
                reason: "holidays".to_owned(),
                evacuate: true,
            }),
        ),
        (
            "end-over-cost",
            Command::EndOverCost(EndOverCost {
                experiment: ExperimentId::from_bits(5),
            }),
        ),
    ]
}

/// A cluster that rents one machine, which is the member `node(2)`.
pub(crate) fn with_member() -> (Cluster, InstanceId) {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|_| ()));
    let Outcome::InstanceRequested(id) = cluster.accept(request(offer("1.20"), 1)) else {
        unreachable!()
    };
    let provider_id = "vm-1".to_owned();
    cluster.accept(news(id, InstanceNews::Launched { provider_id }));
    cluster.accept(join(1, 2));
    (cluster, id)
}

pub(crate) fn join(number: u8, of: usize) -> Command {
    Command::AdmitNode(AdmitNode {
        token: token_id(&format!("t-r{number}")),
        node: node(of),
        facts: facts("rented"),
    })
}

#[test]
fn a_rented_machine_becomes_a_member_works_and_is_given_back_when_empty() {
    let (mut cluster, id) = with_member();
    let phase = |cluster: &Cluster| cluster.state.instance(id).unwrap().phase;
    assert_eq!(phase(&cluster), InstancePhase::Joined);
    cluster.accept(news(id, InstanceNews::Booted)); // Late news lead nowhere back.
    assert_eq!(phase(&cluster), InstancePhase::Joined);
    assert_eq!(cluster.state.instance_of(&node(2)).unwrap().id, id);

    let attempt = cluster.run(2);
    cluster.refuse(news(id, drain(false)), RefusalCode::Stale);
    assert_eq!(cluster.state.empty_since(&node(2)), None);
    cluster.accept(report(attempt, node(2), started()));
    cluster.accept(report(attempt, node(2), ended(CauseKind::Finished)));
    assert!(cluster.state.empty_since(&node(2)).is_some());
    cluster.accept(news(id, drain(false)));
    assert!(cluster.state.node(&node(2)).unwrap().draining);
    assert_eq!(phase(&cluster), InstancePhase::Draining);
    // It would take work, and cost, for as long as somebody has some.
    let undrain = Command::UndrainNode(UndrainNode { node: node(2) });
    cluster.refuse(undrain, RefusalCode::NotAllowed);
}

#[test]
fn what_does_nothing_on_a_rented_machine_has_the_limit_of_who_pays() {
    let (mut cluster, _) = with_member();
    let hour = DurationMs::from_secs(3_600);
    cluster.accept(policy(|policy| policy.idle_limit_ms = hour));
    let limits = |cluster: &Cluster, of: usize| -> Vec<_> {
        let attempts = cluster.state.wanted_set(&node(of)).attempts;
        let limits = attempts.into_iter();
        limits.map(|one| one.spec.policy.idle_limit_ms).collect()
    };
    cluster.run(2);
    assert_eq!(limits(&cluster, 2), [hour]);
    cluster.run(0);
    assert_eq!(
        limits(&cluster, 0),
        [DurationMs(0)],
        "a machine of one's own"
    );

    let own = DurationMs::from_secs(60);
    let mut spec = crate::samples::spec("own");
    spec.policy.idle_limit_ms = own;
    let patient = cluster.submit(spec);
    let place = crate::samples::place(patient, 1, &[(node(2), crate::samples::resources(100))]);
    cluster.accept(place);
    assert_eq!(limits(&cluster, 2), [hour, own]);
}

#[test]
fn nothing_is_placed_on_a_machine_that_was_given_back_in_the_same_moment() {
    let (mut cluster, id) = with_member();
    cluster.accept(news(id, drain(false)));
    let waiting = cluster.submit(crate::samples::spec("late"));
    let resources = crate::samples::resources(1_000);
    let place = crate::samples::place(waiting, 1, &[(node(2), resources)]);
    cluster.refuse(place, RefusalCode::DoesNotFit);
}

#[test]
fn who_was_given_up_does_not_get_in_any_more() {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|_| ()));
    let Outcome::InstanceRequested(id) = cluster.accept(request(offer("1"), 1)) else {
        unreachable!()
    };
    let given_up = InstanceNews::Terminate {
        reason: "too late".to_owned(),
        console: "kernel panic".to_owned(),
    };
    cluster.accept(news(id, given_up));
    cluster.refuse(join(1, 2), RefusalCode::UnknownToken);
    assert_eq!(cluster.state.instance(id).unwrap().console, "kernel panic");
    let gone = InstanceNews::Gone {
        reason: "ended".to_owned(),
        blame: Blame::Kind,
    };
    cluster.accept(news(id, gone));
    let offers = Command::NoteOffers(NoteOffers {
        provider: "cloud".to_owned(),
        offers: vec![offer("1")],
    });
    cluster.accept(offers);
    let now = cluster.state.time();
    assert!(
        cluster.state.open_offers(now).is_empty(),
        "not at once again"
    );
    let later = now + DurationMs(31_000);
    assert_eq!(cluster.state.open_offers(later).len(), 1);
}

#[test]
fn who_joined_in_the_moment_in_which_it_was_given_up_is_not_ended_under_its_work() {
    let (mut cluster, id) = with_member();
    let given_up = || InstanceNews::Terminate {
        reason: "too late".to_owned(),
        console: "booting".to_owned(),
    };
    cluster.refuse(news(id, given_up()), RefusalCode::Stale);
    let token = cluster.run(2);
    assert_eq!(token.attempt, 1);
    cluster.accept(news(id, drain(true)));
    cluster.accept(news(id, given_up()));
}

#[test]
fn limits_of_the_owner_hold_whoever_asks() {
    let mut cluster = Cluster::founded();
    cluster.refuse(request(offer("1"), 1), RefusalCode::OverBudget);
    cluster.accept(policy(|policy| {
        policy.max_microdollars_per_hour = 3_000_000;
    }));
    cluster.accept(request(offer("2"), 1));
    cluster.refuse(request(offer("2"), 2), RefusalCode::OverBudget);
    cluster.accept(request(offer("1"), 3));
    cluster.refuse(request(offer("0.01"), 4), RefusalCode::OverBudget);
    let pause = Command::PauseScaling(PauseScaling {
        reason: Some(String::new()),
    });
    cluster.accept(policy(|policy| policy.max_instances = 9));
    cluster.accept(pause);
    cluster.refuse(request(offer("0.01"), 5), RefusalCode::OverBudget);
}

#[test]
fn a_budget_keeps_what_ending_its_machines_costs() {
    let mut cluster = Cluster::founded();
    // Seven minutes of 6 dollars an hour are 70 cents.
    cluster.accept(policy(|policy| {
        policy.max_microdollars_per_day = 699_999;
    }));
    cluster.refuse(request(offer("6"), 1), RefusalCode::OverBudget);
    cluster.accept(policy(|policy| {
        policy.max_microdollars_per_day = 900_000;
    }));
    cluster.accept(request(offer("6"), 1));
    cluster.refuse(request(offer("6"), 2), RefusalCode::OverBudget);
    let now = cluster.state.time();
    // Nobody may spend what is left of the day on it: 90 cents less 10 for the first minute, and 70 to end it.
    assert_eq!(cluster.state.budget_left(now), Some(100_000));
    assert_eq!(
        cluster.state.budget_left(now + DurationMs(3 * MINUTE)),
        Some(0)
    );
}

#[test]
fn a_machine_that_is_wanted_is_nobodys_stray() {
    let (mut cluster, id) = with_member();
    let reap = |provider_id: &str, client_token: String| {
        Command::ReapInstance(ReapInstance {
            provider: "cloud".to_owned(),
            provider_id: provider_id.to_owned(),
            client_token,
            reason: "stray".to_owned(),
        })
    };
    cluster.refuse(reap("vm-1", "other".to_owned()), RefusalCode::NotAllowed);
    let token = cluster.state.client_token(id);
    cluster.refuse(reap("vm-9", token.clone()), RefusalCode::NotAllowed);
    // Others number their machines as well.
    let own = cluster.state.cluster().unwrap().to_string();
    assert_eq!(token, format!("{}-{id}", &own[..12]));
    cluster.accept(reap("vm-9", id.to_string()));
}

#[test]
fn attempts_pay_their_part_of_the_machine_and_failures_are_waste() {
    let (mut cluster, _) = with_member();
    let attempt = cluster.run(2);
    cluster.accept(report(attempt, node(2), started()));
    cluster.pass(DurationMs(30 * MINUTE));
    let mut end = ended(CauseKind::ExitCode(1));
    if let AttemptReport::Ended { end, .. } = &mut end {
        end.at = cluster.state.time();
    }
    cluster.accept(report(attempt, node(2), end));
    let costs: Vec<_> = cluster.state.costs().iter().collect();
    let [(key, sum)] = costs[..] else {
        panic!("{costs:?}")
    };
    assert_eq!(key.node, "rented");
    assert!(
        sum.microdollars > 0 && sum.microdollars <= 600_100,
        "{sum:?}"
    );
    assert_eq!(sum.wasted_microdollars, sum.microdollars);
}

#[test]
fn being_told_again_to_leave_changes_nothing_and_wakes_nobody() {
    let (mut cluster, id) = with_member();
    cluster.run(2);
    let mut tell = |evacuate| {
        let command = news(id, drain(evacuate));
        let applied = cluster.entry(crate::samples::log_entry(command));
        assert!(
            matches!(applied.outcome, Outcome::Done),
            "{:?}",
            applied.outcome
        );
        let drained = cluster
            .state
            .standing(&node(2))
            .drain
            .expect("it is drained");
        (applied.events.len(), drained)
    };
    let (events, first) = tell(true);
    assert!(events > 0);
    assert_eq!(tell(true), (0, first.clone()));
    assert_eq!(tell(false), (0, first));
}

#[test]
fn a_night_is_billed_to_both_days_and_what_was_rented_apart() {
    let (mut cluster, _) = with_member();
    cluster.pass(DurationMs(22 * 60 * MINUTE));
    let rented = cluster.run(2);
    let own = cluster.run(0);
    cluster.pass(DurationMs(3 * 60 * MINUTE));
    let now = cluster.state.time();
    let today = cluster.state.spendings(now);
    let user = &cluster
        .state
        .experiment(rented.experiment)
        .unwrap()
        .author
        .user;
    let running = today[&types::Spender::User(user.clone())];
    for (attempt, on) in [(rented, 2), (own, 0)] {
        let mut end = ended(CauseKind::Finished);
        if let AttemptReport::Ended { end, .. } = &mut end {
            end.at = now;
        }
        cluster.accept(report(attempt, node(on), end));
    }
    let of = |day: u32| {
        let all = cluster.state.costs().iter();
        let of_day = all.filter(|(key, _)| key.day.0 == day);
        of_day.fold(state_machine::CostSum::default(), |sum, (_, more)| {
            sum.plus(*more)
        })
    };
    let (first, second) = (of(0), of(1));
    assert_eq!((first.attempts, second.attempts), (0, 2));
    assert!(
        first.held_ms.0.abs_diff(2 * second.held_ms.0) < MINUTE,
        "{first:?} {second:?}"
    );
    assert!(second.rented_microdollars > 0);
    assert!(
        first
            .rented_microdollars
            .abs_diff(2 * second.rented_microdollars)
            < 10_000
    );
    assert!(second.microdollars >= second.rented_microdollars);
    // What runs counts for its user as what has ended.
    assert_eq!(running.today_microdollars, second.rented_microdollars);
    assert!(running.microdollars_per_hour > 0);
}

#[test]
fn a_spot_machine_costs_what_the_market_says_while_it_runs() {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|_| ()));
    let spot = |dollars| MachineOffer {
        spot: true,
        ..offer(dollars)
    };
    let Outcome::InstanceRequested(id) = cluster.accept(request(spot("1.20"), 1)) else {
        unreachable!()
    };
    let provider_id = "vm-1".to_owned();
    cluster.accept(news(id, InstanceNews::Launched { provider_id }));
    let begun = cluster.state.time();
    let mut expected = 0;
    for (hours, next) in [(1, "2.40"), (2, "0.60"), (3, "0.60")] {
        let before = cluster.state.instance(id).unwrap().offer.clone();
        cluster.pass(DurationMs(hours * 60 * MINUTE));
        cluster.accept(Command::NoteOffers(NoteOffers {
            provider: "cloud".to_owned(),
            offers: vec![spot(next), offer("9.00")],
        }));
        expected += before.price_microdollars_per_hour * hours;
    }
    let now = cluster.state.time();
    assert!(now.since(begun).0 < 24 * 60 * MINUTE);
    let cost = cluster.state.instance(id).unwrap().cost(now);
    let (_, month) = cluster.state.spent(now);
    // Commands take a moment of the clock.
    assert!(cost.abs_diff(expected) < 10_000, "{cost} {expected}");
    assert!(month.abs_diff(expected) < 10_000, "{month} {expected}");
    let (reason, blame) = ("over".to_owned(), Blame::Nobody);
    cluster.accept(news(id, InstanceNews::Gone { reason, blame }));
    let (_, gone) = cluster.state.spent(now);
    assert!(gone.abs_diff(expected) < 10_000, "{gone} {expected}");
}

#[test]
fn after_some_spot_machines_that_were_not_to_be_had_one_on_demand_is_taken() {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|_| ()));
    let spot = |zone: &str| MachineOffer {
        zone: zone.to_owned(),
        spot: true,
        ..offer("0.30")
    };
    let offers = ["a", "b", "c", "d"].map(spot).to_vec();
    let offers = [offers, vec![offer("1")]].concat();
    cluster.accept(Command::NoteOffers(NoteOffers {
        provider: "cloud".to_owned(),
        offers,
    }));
    let open = |cluster: &Cluster| {
        let open = cluster.state.open_offers(cluster.state.time());
        open.iter().filter(|offer| offer.spot).count()
    };
    for (number, zone, left) in [(1, "a", 3), (2, "b", 2), (3, "c", 0)] {
        let Outcome::InstanceRequested(id) = cluster.accept(request(spot(zone), number)) else {
            unreachable!()
        };
        let gone = InstanceNews::Gone {
            reason: "none is free".to_owned(),
            blame: Blame::Kind,
        };
        cluster.accept(news(id, gone));
        assert_eq!(open(&cluster), left);
    }
    let later = cluster.state.time() + DurationMs(MINUTE);
    assert_eq!(cluster.state.open_offers(later).len(), 5);
}

#[test]
fn what_no_provider_has_promised_is_reserved_and_not_spent() {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|policy| {
        policy.max_microdollars_per_day = 2_000_000;
    }));
    let Outcome::InstanceRequested(id) = cluster.accept(request(offer("6"), 1)) else {
        unreachable!()
    };
    cluster.pass(DurationMs(10 * MINUTE));
    let now = cluster.state.time();
    assert_eq!(cluster.state.surely_spent(now), (0, 0));
    assert_eq!(
        cluster
            .state
            .machine_bill(Day::of(now), now)
            .rented_microdollars,
        0
    );
    // Ten minutes of it, and seven to end it, may be gone.
    assert_eq!(cluster.state.budget_left(now), Some(300_000));
    let provider_id = "vm-1".to_owned();
    cluster.accept(news(id, InstanceNews::Launched { provider_id }));
    assert_eq!(
        cluster.state.surely_spent(now),
        (1_000_000, 1_000_000),
        "from the request on"
    );
}
