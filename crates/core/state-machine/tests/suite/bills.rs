//! Bills stay true when prices change, answers are lost, members leave, and machines are forgotten.

use state_machine::{
    Blame, Command, Day, InstanceNews, LogEntry, MachineBill, NoteOffers, Outcome, RemoveNode,
    UpdateNode,
};
use types::{DurationMs, InstanceId, MachineOffer, NodeFacts};

use crate::renting::{join, news, offer, policy, request, with_member};
use crate::samples::{Cluster, facts, log_entry, node};

const HOUR: DurationMs = DurationMs::from_secs(3_600);

fn bill(cluster: &Cluster) -> MachineBill {
    cluster.state.machine_bill(Day(0), cluster.state.time())
}

fn rent(cluster: &mut Cluster, offer: MachineOffer, number: u8) -> InstanceId {
    cluster.accept(policy(|_| ()));
    match cluster.accept(request(offer, number)) {
        Outcome::InstanceRequested(id) => id,
        other => unreachable!("{other:?}"),
    }
}

fn gone(id: InstanceId) -> Command {
    let (reason, blame) = ("over".to_owned(), Blame::Nobody);
    news(id, InstanceNews::Gone { reason, blame })
}

#[test]
fn a_machine_that_joined_is_billed_though_its_provider_never_named_it() {
    let mut cluster = Cluster::founded();
    let id = rent(&mut cluster, offer("2"), 1);
    cluster.accept(join(1, 2));
    cluster.pass(HOUR);
    cluster.accept(gone(id));
    assert_eq!(bill(&cluster).rented_microdollars, 2_000_000);
}

#[test]
fn what_runs_on_a_spot_machine_pays_its_part_of_the_price_of_each_moment() {
    let mut cluster = Cluster::founded();
    let spot = |dollars| MachineOffer {
        spot: true,
        ..offer(dollars)
    };
    rent(&mut cluster, spot("1"), 1);
    cluster.accept(join(1, 2));
    let id = cluster.run(2).experiment;
    let cost = |cluster: &Cluster| {
        cluster
            .state
            .experiment(id)
            .unwrap()
            .cost(cluster.state.time())
    };
    cluster.pass(HOUR);
    let first_hour = cost(&cluster);
    let (provider, offers) = ("cloud".to_owned(), vec![spot("3")]);
    cluster.accept(Command::NoteOffers(NoteOffers { provider, offers }));
    cluster.pass(HOUR);
    assert!(first_hour > 0);
    assert_eq!(cost(&cluster), 4 * first_hour);
}

#[test]
fn a_new_price_of_a_machine_of_the_house_and_its_removal_change_nothing_of_the_past() {
    let mut cluster = Cluster::founded();
    for price_microdollars_per_hour in [1_000_000, 3_000_000] {
        let facts = NodeFacts {
            price_microdollars_per_hour,
            ..facts("old")
        };
        cluster.accept(Command::UpdateNode(UpdateNode {
            node: node(1),
            facts,
        }));
        cluster.pass(HOUR);
    }
    assert_eq!(bill(&cluster).owned_microdollars, 4_000_000);
    cluster.accept(Command::RemoveNode(RemoveNode {
        node: node(1),
        reason: String::new(),
    }));
    cluster.pass(HOUR);
    assert_eq!(bill(&cluster).owned_microdollars, 4_000_000);
}

#[test]
fn the_dearest_moment_is_known_when_its_machines_are_forgotten() {
    let (mut cluster, first) = with_member();
    let begun = cluster.state.instance(first).unwrap().requested_at;
    let second = rent(&mut cluster, offer("5"), 2);
    cluster.accept(join(2, 3));
    cluster.accept(gone(first));
    cluster.accept(gone(second));
    // Without a check of the whole state after each.
    let entry = |command| LogEntry {
        request: None,
        ..log_entry(command)
    };
    for _ in 0..1_030 {
        cluster.entry(entry(request(offer("1"), 3)));
        let id = InstanceId(cluster.state.applied().0);
        cluster.entry(entry(gone(id)));
    }
    assert_eq!(cluster.state.instance(first), None);
    let MachineBill {
        peak, rented_from, ..
    } = bill(&cluster);
    assert_eq!(
        (peak.microdollars_per_hour, peak.machines, rented_from),
        (6_200_000, 2, Some(begun))
    );
}
