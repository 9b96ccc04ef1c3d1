//! Machines are rented and given back while leaders die.

use simulations::{Span, rent};

#[test]
fn no_machine_is_lost_or_doubled_whenever_the_leader_dies() {
    std::thread::scope(|scope| {
        for span in [Span::Launching, Span::Ending] {
            scope.spawn(move || kill_the_leader_throughout(span));
        }
    });
}

fn kill_the_leader_throughout(span: Span) {
    for death in 0..100 {
        let rented = rent(death, span, death * 10);
        assert!(
            rented.as_ref().is_ok_and(|rented| rented.machines <= 1),
            "{span:?}, seed {death}, death at {} of 1000: {rented:?}",
            death * 10
        );
    }
}
