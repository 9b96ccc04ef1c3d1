use std::sync::Arc;

use capacity::{Cloud, Fleet, Job, Kind, Machines, Run, Zone, catalog, read_trace, simulate};
use proptest::prelude::*;
use types::{
    DurationMs, MachineOffer, OfferedGpu, ResourceRequest, ScalePolicy, SpotUse, Timestamp,
};

const HEADER: &str = "arrival_s,duration_s,num_gpu,nodes,priority,checkpoint_s,user";

/// Costs a dollar per GPU and hour, and boots in 100 s.
fn machine(gpus: usize) -> MachineOffer {
    let gpu = OfferedGpu {
        model: "Test".to_owned(),
        vram_bytes: 24 << 30,
    };
    MachineOffer {
        provider: "cloud".to_owned(),
        cpu_milli: 64_000,
        memory_bytes: 512 << 30,
        gpus: vec![gpu; gpus],
        price_microdollars_per_hour: gpus as u64 * 1_000_000,
        boot_ms: DurationMs::from_secs(100),
        minimum_billed_ms: DurationMs::from_secs(60),
        ..catalog::empty_machine(&format!("gpu{gpus}"))
    }
}

pub(crate) fn fixed(count: u32, gpus: usize) -> Fleet {
    Fleet {
        machines: vec![Machines::new(count, machine(gpus))],
        ..Fleet::default()
    }
}

fn rented(offers: Vec<MachineOffer>) -> Fleet {
    Fleet {
        cloud: Cloud {
            offers,
            ..Cloud::default()
        },
        policy: ScalePolicy {
            max_instances: 8,
            wait_target_ms: DurationMs::from_secs(100),
            ..ScalePolicy::default()
        },
        ..Fleet::default()
    }
}

fn spot(gpus: usize) -> MachineOffer {
    MachineOffer {
        spot: true,
        zone: "a".to_owned(),
        price_microdollars_per_hour: gpus as u64 * 360_000,
        ..machine(gpus)
    }
}

fn run(rows: &str, fleet: &Fleet) -> Run {
    let jobs = read_trace(&format!("{HEADER}\n{rows}")).unwrap();
    simulate(&jobs, fleet, (Timestamp(0), DurationMs(0)), 1).unwrap()
}

fn waits(run: &Run) -> Vec<Option<u64>> {
    run.fates
        .iter()
        .map(|fate| fate.wait.map(|wait| wait.0 / 1_000))
        .collect()
}

#[test]
fn jobs_queue_for_a_fixed_fleet_which_is_paid_while_idle() {
    let run = run("0,3600,1\n0,1800,1\n600,1800,2\n700,10,3", &fixed(1, 2));
    assert_eq!(waits(&run), [Some(0), Some(0), Some(3_000), None]);
    assert!(!run.fates[3].fits);
    assert_eq!(
        (run.fixed_microdollars, run.used_microdollars),
        (3_000_000, 2_500_000)
    );
    assert!((run.utilization - 2.5 / 3.0).abs() < 1e-9);
}

#[test]
fn an_instance_is_paid_from_its_launch_and_released_when_its_job_ends() {
    let run = run(
        "0,3500,1\n90000,3500,1",
        &rented(vec![machine(1), machine(4)]),
    );
    assert_eq!(waits(&run), [Some(100), Some(100)]);
    assert_eq!((run.instances, run.autoscaled_microdollars), (2, 2_000_000));
}

#[test]
fn a_gang_waits_for_all_of_its_nodes() {
    let run = run("0,500,4\n1,100,4,2\n2,1,4,3", &fixed(2, 4));
    assert_eq!(waits(&run), [Some(0), Some(499), None]);
    let run = self::run("0,3500,4,3", &rented(vec![machine(4)]));
    assert_eq!(
        (waits(&run), run.autoscaled_microdollars),
        (vec![Some(100)], 12_000_000)
    );
}

#[test]
fn a_preempted_job_loses_the_work_since_its_checkpoint() {
    let run = run("0,3000,1,1,0,600\n1000,50,1,1,100", &fixed(1, 1));
    assert_eq!(waits(&run), [Some(0), Some(0)]);
    assert_eq!(
        (run.preemptions, run.lost_work),
        (1, DurationMs::from_secs(400))
    );
    assert_eq!(run.last_end, Timestamp(3_450_000));
}

#[test]
fn a_user_below_the_fair_share_preempts_without_any_other_event() {
    let run = run(
        "0,90000,1,1,0,60,a\n0,90000,1,1,0,60,a\n10,50,1,1,0,0,b",
        &fixed(1, 2),
    );
    assert_eq!(waits(&run)[2], Some(120));
}

#[test]
fn an_interrupted_job_resumes_on_demand_when_the_zone_is_empty() {
    let mut fleet = rented(vec![machine(1), spot(1)]);
    let capacity = r#"{"metadata": {"gap_seconds": 1000}, "data": [1, 0, 0, 0, 0, 0]}"#;
    fleet.cloud.zones = vec![Zone::read("a", capacity).unwrap()];
    let run = run("0,4100,1,1,0,600", &fleet);
    assert_eq!(
        (run.interruptions, run.lost_work),
        (1, DurationMs::from_secs(300))
    );
    // Spot for 1,000 s, then a boot and the remaining 3,500 s on demand.
    assert_eq!(run.autoscaled_microdollars, 100_000 + 1_000_000);
}

#[test]
fn a_daily_budget_delays_work_and_a_job_that_can_never_finish_is_counted() {
    let mut fleet = rented(vec![machine(1)]);
    fleet.policy.max_microdollars_per_day = 2_000_000;
    let resumable = run("0,18000,1,1,0,60", &fleet);
    assert!(resumable.fates[0].finished);
    assert_eq!(resumable.last_end.0 / 86_400_000, 2);
    assert!(!run("0,18000,1", &fleet).fates[0].finished);
    fleet.policy.max_microdollars_per_day = 1;
    assert_eq!(waits(&run("0,18000,1", &fleet)), [None]);
}

#[test]
fn a_faster_gpu_shortens_the_run() {
    let mut fleet = fixed(1, 1);
    fleet.speeds = vec![("test".to_owned(), 4_000)];
    assert_eq!(run("0,400,1", &fleet).last_end, Timestamp(100_000));
}

#[test]
fn a_queue_longer_than_the_scheduler_sees_is_served_in_order() {
    let run = run(&"0,10,1\n".repeat(700), &fixed(1, 1));
    assert!(run.overflowed);
    assert_eq!(
        waits(&run),
        (0..700).map(|place| Some(place * 10)).collect::<Vec<_>>()
    );
}

fn job() -> impl Strategy<Value = Job> {
    let size = (
        prop::sample::select(vec![0, 500, 1_000, 2_000, 4_000]),
        1..=2_u32,
    );
    (
        0..20_000_000_u64,
        0..9_000_000_u64,
        size,
        0..3_u8,
        -1..=1,
        any::<bool>(),
    )
        .prop_map(
            |(arrival, duration, (gpu_milli, nodes), user, class, resumes)| Job {
                name: "job".into(),
                arrival: Timestamp(arrival),
                duration: DurationMs(duration),
                expected: DurationMs(duration * u64::from(user % 2)),
                recorded_wait: None,
                kind: Arc::new(Kind {
                    needs: ResourceRequest {
                        gpu_milli,
                        nodes,
                        ..ResourceRequest::default()
                    },
                    user: user.to_string(),
                    priority: class * 100,
                    checkpoint_interval: DurationMs(300_000 * u64::from(resumes)),
                    ..Kind::default()
                }),
            },
        )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// `simulate` itself fails if its accounts of work or money disagree.
    #[test]
    fn every_job_finishes_and_work_and_money_are_conserved(
        mut jobs in prop::collection::vec(job(), 1..30),
        owned in 0..3_u32,
        speed in 300..3_000_u64,
        seed in 1..1_000_u64,
    ) {
        jobs.sort_by_key(|job| job.arrival);
        let mut fleet = rented(vec![machine(0), machine(1), machine(4), spot(1), spot(4)]);
        fleet.cloud.offers[0].price_microdollars_per_hour = 100_000;
        fleet.machines = fixed(owned, 4).machines;
        fleet.cloud.spot_lifetime = DurationMs::from_secs(3_600);
        fleet.policy.spot = SpotUse::Resumable;
        fleet.speeds = vec![("Test".to_owned(), speed)];
        let once = || simulate(&jobs, &fleet, (Timestamp(0), DurationMs(0)), seed).unwrap();
        let (run, again) = (once(), once());
        prop_assert!(run.fates.iter().all(|fate| fate.finished), "{:?}", run.fates);
        prop_assert!(run.used_microdollars <= run.fixed_microdollars + run.autoscaled_microdollars + run.instances + 1);
        prop_assert_eq!((run.fates, run.autoscaled_microdollars), (again.fates, again.autoscaled_microdollars));
    }
}
