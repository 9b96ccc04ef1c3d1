//! What launches teach: pauses after refusals, what machines have in fact, and when a provider is left alone.

use state_machine::{
    Blame, Budget, Capacity, Command, InstanceNews, NoteBudget, NoteOffers, Outcome, PauseScaling,
    RefusalCode, SetPrices,
};
use types::{DurationMs, InstanceId, MachineOffer, Timestamp};

use crate::renting::{join, news, offer, policy, request, with_member};
use crate::samples::{Cluster, node, place, resources, spec};

const MINUTE: u64 = 60_000;

fn named(name: &str, zone: &str, cpus: u64) -> MachineOffer {
    MachineOffer {
        name: name.to_owned(),
        zone: zone.to_owned(),
        cpu_milli: cpus * 1_000,
        ..offer("1")
    }
}

fn note(offers: Vec<MachineOffer>) -> Command {
    Command::NoteOffers(NoteOffers {
        provider: "cloud".to_owned(),
        offers,
    })
}

fn renting(offers: Vec<MachineOffer>) -> Cluster {
    let mut cluster = Cluster::founded();
    cluster.accept(policy(|policy| policy.max_instances = 20));
    cluster.accept(note(offers));
    cluster
}

fn ask(cluster: &mut Cluster, offer: &MachineOffer, number: u8) -> InstanceId {
    match cluster.accept(request(offer.clone(), number)) {
        Outcome::InstanceRequested(id) => id,
        other => unreachable!("{other:?}"),
    }
}

fn refused(blame: Blame) -> InstanceNews {
    InstanceNews::Gone {
        reason: "there is none".to_owned(),
        blame,
    }
}

fn open_names(cluster: &Cluster, after: u64) -> Vec<String> {
    let at = cluster.state.time() + DurationMs(after);
    let open = cluster.state.open_offers(at).into_iter();
    open.map(|offer| format!("{}{}", offer.name, offer.zone))
        .collect()
}

#[test]
fn several_that_are_refused_at_once_are_one_failure() {
    let small = named("small", "a", 4);
    let mut cluster = renting(vec![small.clone()]);
    let asked: Vec<_> = (1..=8)
        .map(|number| ask(&mut cluster, &small, number))
        .collect();
    for id in asked {
        cluster.accept(news(id, refused(Blame::Kind)));
    }
    assert_eq!(open_names(&cluster, 0).len(), 0);
    assert_eq!(open_names(&cluster, 31_000).len(), 1, "30 s, not an hour");
    // One that was asked for after the pause is another.
    cluster.pass(DurationMs(31_000));
    let next = ask(&mut cluster, &small, 9);
    cluster.accept(news(next, refused(Blame::Kind)));
    assert_eq!(open_names(&cluster, 31_000).len(), 0);
    assert_eq!(open_names(&cluster, 61_000).len(), 1);
}

#[test]
fn a_quota_holds_for_the_family_in_all_zones_and_not_for_smaller_ones() {
    let large = named("g5.4xlarge", "a", 16);
    let mut cluster = renting(vec![
        large.clone(),
        named("g5.4xlarge", "b", 16),
        named("g5.8xlarge", "a", 32),
        named("g5.xlarge", "a", 4),
        named("m5.4xlarge", "a", 16),
        MachineOffer {
            spot: true,
            ..named("g5.4xlarge", "c", 16)
        },
    ]);
    let asked = ask(&mut cluster, &large, 1);
    cluster.accept(news(asked, refused(Blame::Account)));
    let open = open_names(&cluster, 0);
    assert_eq!(open, ["g5.xlargea", "m5.4xlargea", "g5.4xlargec"]);
}

#[test]
fn a_provider_whose_machines_never_join_is_left_alone_but_for_one_now_and_then() {
    let kinds = ["a", "b", "c", "d"].map(|zone| named("small", zone, 4));
    let mut cluster = renting(kinds.to_vec());
    let fail = |cluster: &mut Cluster, kind: &MachineOffer, number: u8| {
        let id = ask(cluster, kind, number);
        let provider_id = format!("vm-{number}");
        cluster.accept(news(id, InstanceNews::Launched { provider_id }));
        cluster.accept(news(id, InstanceNews::Booted));
        cluster.pass(DurationMs(10 * MINUTE));
        let given_up = InstanceNews::Terminate {
            reason: "it has not become a member".to_owned(),
            console: "no route to host".to_owned(),
        };
        cluster.accept(news(id, given_up));
    };
    for (number, kind) in (1..).zip(&kinds[..3]) {
        assert!(!open_names(&cluster, 0).is_empty(), "{number}");
        fail(&mut cluster, kind, number);
    }
    assert_eq!(open_names(&cluster, 0).len(), 0);
    let resting = cluster.state.resting_offers(cluster.state.time());
    assert!(
        resting[3].why.contains("never became members"),
        "{resting:?}"
    );
    cluster.refuse(request(kinds[3].clone(), 7), RefusalCode::NotAllowed);
    // Offers that come again change nothing.
    cluster.accept(note(kinds[1..].to_vec()));
    cluster.accept(note(kinds.to_vec()));
    assert_eq!(open_names(&cluster, 119 * MINUTE).len(), 0);
    cluster.pass(DurationMs(120 * MINUTE));
    assert_eq!(open_names(&cluster, 0).len(), 4);
    ask(&mut cluster, &kinds[0], 8);
    assert_eq!(open_names(&cluster, 0).len(), 0, "one is tried");
    cluster.refuse(request(kinds[3].clone(), 9), RefusalCode::NotAllowed);
    // One that joins says that all is well.
    cluster.accept(join(8, 2));
    assert_eq!(open_names(&cluster, 0).len(), 4);
    for (number, kind) in (11..).zip(&kinds[..3]) {
        fail(&mut cluster, kind, number);
    }
    assert_eq!(open_names(&cluster, 0).len(), 0);
    // So does a person.
    cluster.accept(Command::PauseScaling(PauseScaling { reason: None }));
    assert_eq!(open_names(&cluster, 0).len(), 4);
}

#[test]
fn offers_are_as_large_as_the_machine_that_joined() {
    let (mut cluster, id) = with_member();
    let elsewhere = MachineOffer {
        zone: "b".to_owned(),
        ..offer("1.20")
    };
    cluster.accept(note(vec![offer("1.20"), elsewhere]));
    let capacity = Capacity {
        instance: id,
        cpu_milli: 4_000,
        memory_bytes: 15 << 30,
        disk_bytes: 80 << 30,
        gpus: Vec::new(),
    };
    cluster.accept(news(id, InstanceNews::Measured(capacity)));
    let memory = |cluster: &Cluster| {
        let open = cluster.state.open_offers(cluster.state.time());
        let memory = open.iter().map(|offer| offer.memory_bytes >> 30);
        memory.collect::<Vec<_>>()
    };
    assert_eq!(memory(&cluster), [15, 15]);
    let other = MachineOffer {
        memory_bytes: 32 << 30,
        ..offer("1.20")
    };
    cluster.accept(note(vec![other]));
    assert_eq!(memory(&cluster), [32], "its provider means another machine");
}

#[test]
fn what_its_provider_has_no_price_for_is_offered_at_that_of_the_table() {
    let unpriced = MachineOffer {
        price_microdollars_per_hour: MachineOffer::UNPRICED,
        ..offer("1")
    };
    let mut cluster = renting(vec![unpriced]);
    assert_eq!(open_names(&cluster, 0).len(), 0);
    let prices = vec![("small".to_owned(), 900_000)];
    cluster.accept(Command::SetPrices(SetPrices { prices }));
    let open = cluster.state.open_offers(cluster.state.time());
    assert_eq!(open[0].price_microdollars_per_hour, 900_000);
}

#[test]
fn another_budget_is_told_of_anew() {
    let mut cluster = Cluster::founded();
    let budget = |dollars: u64| {
        policy(move |policy| policy.max_microdollars_per_month = dollars * 1_000_000)
    };
    cluster.accept(budget(100));
    let note = Command::NoteBudget(NoteBudget {
        budget: Budget::Month,
        percent: 100,
    });
    cluster.accept(note.clone());
    cluster.refuse(note, RefusalCode::Stale);
    cluster.accept(budget(200));
    let now: Timestamp = cluster.state.time();
    assert!(!cluster.state.is_budget_noted(Budget::Month, 50, now));
}

#[test]
fn each_machine_of_a_gang_is_billed_for_its_rank() {
    let (mut cluster, _) = with_member();
    let mut spec = spec("gang");
    spec.resources.nodes = 2;
    let id = cluster.submit(spec);
    let ranks = [(node(0), resources(500)), (node(2), resources(500))];
    cluster.accept(place(id, 1, &ranks));
    cluster.pass(DurationMs(30 * MINUTE));
    let experiment = cluster.state.experiment(id).unwrap();
    let attempt = experiment.current_attempt().unwrap();
    let now = cluster.state.time();
    let costs = cluster.state.costs_of(experiment, attempt, now);
    let costs: Vec<_> = costs
        .map(|(_, on, sum)| (on.clone(), sum.microdollars > 0, sum.attempts))
        .collect();
    assert_eq!(costs, [(node(0), false, 1), (node(2), true, 0)]);
    let token = attempt.token;
    for rank in 0..2 {
        cluster.accept(crate::samples::lose_rank((token, rank)));
    }
    let billed = cluster.state.costs().iter();
    let billed = billed.filter(|(_, sum)| sum.microdollars > 0);
    let names: Vec<_> = billed.map(|(key, _)| key.node.as_str()).collect();
    assert_eq!(names, ["rented"]);
}

#[test]
fn a_provider_that_does_not_answer_is_asked_for_no_more_machines() {
    let small = named("small", "a", 4);
    let mut cluster = renting(vec![small.clone(), named("small", "b", 4)]);
    let id = ask(&mut cluster, &small, 1);
    for left in [2, 2, 0] {
        let message = "no answer".to_owned();
        cluster.accept(news(
            id,
            InstanceNews::CallFailed {
                message,
                retry_at: cluster.state.time(),
            },
        ));
        assert_eq!(open_names(&cluster, 0).len(), left);
    }
    let given_up = InstanceNews::Terminate {
        reason: "it has not become a member".to_owned(),
        console: "its provider never promised it".to_owned(),
    };
    cluster.accept(news(id, given_up));
    assert_eq!(
        open_names(&cluster, 60 * MINUTE).len(),
        0,
        "it may exist all the same"
    );
    cluster.accept(news(id, refused(Blame::Nobody)));
    assert_eq!(open_names(&cluster, 60 * MINUTE).len(), 2);
}
