//! The decision: who is served by what is there, what is started for the others, and what ends.

use std::collections::BTreeMap;

use types::{ScalePolicy, Spender, Timestamp};

use crate::decision::{Action, Decision};
use crate::money::Purse;
use crate::plan::Plan;
use crate::situation::{Machine, MachinePhase, Situation};

/// What is to be done about machines now. Pure and quick: it is asked on every change, and tells when time alone matters.
///
/// In this order: all machines end when a budget is spent, and those of a user or queue whose part of it is; those beyond a
/// limit take nothing new. Else those who wait are planned on machines that are starting,
/// where that costs less than one more ([`scheduler::Newcomer`]); for the others machines are started, each for as many as
/// save money by sharing it. Idle machines are kept, and spare ones started, only if what came lately pays for them. Last,
/// work that goes on from checkpoints leaves a machine that is too large for it, or whose work has room elsewhere.
#[must_use]
pub fn decide(situation: &Situation, policy: &ScalePolicy, now: Timestamp) -> Decision {
    let mut purse = Purse::new(situation, policy, now);
    let mut decision = Decision::default();
    match purse.is_spent(now) {
        Ok(at) => decision.look_again(at),
        Err(why) => return end_all(situation, &purse, &why),
    }
    decision.actions = close_beyond_limits(situation, policy);
    if !decision.actions.is_empty() {
        return decision; // All else is decided without them, in a moment.
    }
    for patient in &situation.patient {
        let told = (patient.experiment, patient.reason.clone());
        decision.unserved.push(told);
        decision.look_again(patient.until);
    }
    end_of_spent_parts(situation, &purse, now, &mut decision);
    let mut plan = Plan::new(situation, policy, now);
    let unserved = plan.serve();
    plan.start_machines(unserved, &mut purse, &mut decision);
    plan.keep_stock(&mut purse, &mut decision);
    if decision.actions.is_empty() {
        plan.consolidate(&purse, &mut decision);
    }
    decision
}

/// The money is spent.
fn end_all(situation: &Situation, purse: &Purse<'_>, why: &str) -> Decision {
    // Those that are leaving have been told to be quick.
    let machines = situation.machines.iter();
    let left = machines.filter(|one| one.phase != MachinePhase::Leaving);
    let evacuate = |machine: &Machine| Action::Evacuate {
        instance: machine.instance,
        reason: why.to_owned(),
    };
    let waits = situation.waiting.iter();
    Decision {
        actions: left.map(evacuate).collect(),
        unserved: waits
            .map(|waiting| (waiting.experiment, why.to_owned()))
            .collect(),
        look_again_at: purse.renewed_at(),
    }
}

/// Closes what a limit has no room for, since it was lowered or spot prices rose: empty machines first, then the newest.
fn close_beyond_limits(situation: &Situation, policy: &ScalePolicy) -> Vec<Action> {
    let machines = situation.machines.iter();
    let mut open: Vec<_> = machines.filter(|one| one.phase.takes_work()).collect();
    open.sort_by_key(|one| (one.running.is_empty(), one.instance));
    let (mut kept, mut actions) = (Purse::empty(policy), Vec::new());
    for machine in open {
        match kept.allows(&machine.offer, 1) {
            Ok(()) => kept.add(&machine.offer),
            Err(why) => actions.push(Action::Close {
                instance: machine.instance,
                reason: format!("over the limit: {why}"),
            }),
        }
    }
    actions
}

/// Ends the machines on which nobody runs but users and queues whose part of the day's money is spent.
fn end_of_spent_parts(
    situation: &Situation,
    purse: &Purse<'_>,
    now: Timestamp,
    decision: &mut Decision,
) {
    let mut spent = BTreeMap::new();
    for (spender, sum) in &situation.spent.by {
        match purse.is_part_spent(spender, sum, now) {
            Ok(at) => decision.look_again(at),
            Err(why) => {
                spent.insert(spender, why);
            }
        }
    }
    let working = situation.machines.iter();
    let working =
        working.filter(|one| matches!(one.phase, MachinePhase::Ready | MachinePhase::Closed));
    for machine in working {
        let reasons: Option<Vec<_>> = machine
            .running
            .iter()
            .map(|running| {
                let user = Spender::User(running.user.clone());
                let of_user = spent.get(&user);
                of_user.or_else(|| spent.get(&Spender::Queue(running.queue.clone())))
            })
            .collect();
        if let Some(reason) = reasons.as_deref().and_then(<[_]>::first) {
            decision.actions.push(Action::Evacuate {
                instance: machine.instance,
                reason: (*reason).clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests;
