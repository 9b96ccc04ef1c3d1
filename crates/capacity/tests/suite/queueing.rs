//! First-come, first-served queues, whose waits are known exactly. `simulations erlang` compares long runs with Erlang C.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use capacity::{Random, read_trace, simulate};
use types::{DurationMs, Timestamp};

use crate::engine::fixed;
use crate::studies::plan_of;

/// The recursion of Kiefer and Wolfowitz: each job takes the server that is free first.
#[test]
fn every_wait_of_a_busy_queue_is_that_of_the_recursion() {
    let mut random = Random::new(1);
    let mut arrival = 0.0;
    let rows = (0..3_000).map(|_| {
        arrival += random.exponential(3_600.0 / 7.6);
        format!("{arrival:.3},{:.3},1\n", random.exponential(3_600.0))
    });
    let jobs =
        read_trace(&("arrival_s,duration_s,num_gpu\n".to_owned() + &rows.collect::<String>()))
            .unwrap();
    let run = simulate(&jobs, &fixed(4, 2), (Timestamp(0), DurationMs(0)), 1).unwrap();
    let mut free = BinaryHeap::from([Reverse(Timestamp(0)); 8]);
    for (job, fate) in jobs.iter().zip(run.fates) {
        let start = free.pop().unwrap().0.max(job.arrival);
        assert_eq!(fate.wait, Some(start.since(job.arrival)), "{}", job.name);
        free.push(Reverse(start + job.duration));
    }
}

/// M/M/1 at half load waits one mean run time. So few jobs have a sampling error of about 5%.
#[test]
fn a_generated_workload_has_its_stated_rate_and_run_times() {
    let plan = plan_of(
        "seeds = 2
        workload.period = '200d'
        jobs = [{ per_week = 168, duration = '30m', distribution = 'exponential', gpus = 1 }]
        machines = [{ type = 'H100' }]",
    );
    let best = plan.recommended;
    assert!(
        best.jobs.abs_diff(4_800) < 200 && (best.utilization - 0.5).abs() < 0.02,
        "{best:?}"
    );
    assert!(
        (best.wait_mean_seconds / 1_800.0 - 1.0).abs() < 0.15,
        "{}",
        best.wait_mean_seconds
    );
}
