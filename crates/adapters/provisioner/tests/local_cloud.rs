//! The local cloud, spoken to as a provider: what its machines do from power on to their end.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use provisioner::{
    Error, FailureKind, Instance, InstanceState, Launch, LocalOffers, Metadata, Notice, Offer,
    OfferedGpu, Order, Provider, ProviderConfig, start,
};
use types::{DurationMs, Incarnation, LogIndex};

/// Far beyond what a busy machine takes.
const PATIENCE: Duration = Duration::from_secs(60);
/// Between two looks.
const LOOK: Duration = Duration::from_millis(50);
const ORDER: Order = Order {
    incarnation: Incarnation(1),
    log_index: LogIndex(1),
};

fn offer(name: &str, spot: bool, boot_ms: u64) -> Offer {
    Offer {
        name: name.to_owned(),
        cpu_milli: 2_500,
        memory_bytes: 4 << 30,
        gpus: vec![OfferedGpu {
            model: "NVIDIA T4".to_owned(),
            vram_bytes: 16 << 30,
        }],
        price_microdollars_per_hour: 526_000,
        price_unknown: false,
        spot,
        zone: "a".to_owned(),
        boot_ms: DurationMs(boot_ms),
        minimum_billed_ms: DurationMs(60_000),
    }
}

fn launch(token: &str, offer: &Offer, script: &str) -> Launch {
    Launch {
        client_token: token.to_owned(),
        offer: offer.name.clone(),
        zone: offer.zone.clone(),
        spot: offer.spot,
        arguments: vec!["-c".to_owned(), script.to_owned()],
        variables: vec![("GREETING".to_owned(), "hello".to_owned())],
        tags: vec![("muster-cluster".to_owned(), "c1".to_owned())],
        end_after_ms: DurationMs(0),
    }
}

fn cloud(directory: &Path, offers: &LocalOffers) -> Provider {
    let state = directory.join("state");
    let (provider, conversation) = start(ProviderConfig {
        program: PathBuf::from(env!("CARGO_BIN_EXE_provisioner-local")),
        arguments: vec![
            "/bin/sh".to_owned(),
            state.display().to_string(),
            serde_json::to_string(offers).expect("offers have text keys"),
        ],
        // As of a node that was set up by variables and runs this provider.
        variables: vec![("MUSTER_NAME".to_owned(), "office".to_owned())],
        orders_file: directory.join("orders.json"),
        deadline: Duration::from_secs(30),
    })
    .expect("the provider starts");
    tokio::spawn(conversation);
    provider
}

async fn wait(provider: &Provider, what: &str, is_so: impl Fn(&Instance) -> bool) -> Instance {
    let since = Instant::now();
    loop {
        let all = provider.list().await.expect("it lists");
        if let Some(found) = all.iter().find(|one| is_so(one)) {
            return found.clone();
        }
        assert!(since.elapsed() < PATIENCE, "in vain: {what}: {all:?}");
        tokio::time::sleep(LOOK).await;
    }
}

async fn console(provider: &Provider, id: &str, word: &str) -> String {
    let since = Instant::now();
    loop {
        let text = provider.console(id.to_owned()).await.expect("it prints");
        if text.contains(word) {
            return text;
        }
        assert!(since.elapsed() < PATIENCE, "no {word} in {text}");
        tokio::time::sleep(LOOK).await;
    }
}

/// What a machine is told next that knows the last notice.
async fn next_notice(metadata: &mut Metadata, last: Option<&Notice>) -> Notice {
    let since = Instant::now();
    loop {
        let notice = metadata.notice().await.expect("it answers");
        if let Some(notice) = notice.filter(|notice| Some(notice) != last) {
            return notice;
        }
        assert!(since.elapsed() < PATIENCE, "no notice after {last:?}");
        tokio::time::sleep(LOOK).await;
    }
}

#[tokio::test]
async fn a_machine_boots_runs_with_what_was_offered_and_is_terminated() {
    let directory = tempfile::tempdir().unwrap();
    let slow = offer("g4", false, 300);
    let offers = LocalOffers {
        offers: vec![slow.clone()],
        limits: [("g4".to_owned(), 1)].into(),
    };
    let provider = cloud(directory.path(), &offers);
    assert_eq!(provider.offers().await.unwrap(), offers.offers);
    assert!(provider.check().await.unwrap().iter().all(|check| check.ok));

    let script = "echo $GREETING $MUSTER_RESOURCES__CPUS $MUSTER_RESOURCES__GPUS; exec sleep 1000";
    let ordered = launch("one", &slow, script);
    let asked = Instant::now();
    let launched = provider.launch(ORDER, ordered.clone()).await.unwrap();
    // Unless the answer took as long as the boot.
    let is_slow = asked.elapsed() >= Duration::from_millis(300);
    assert!(is_slow || launched.state == InstanceState::Starting);
    assert_eq!(launched.tags, ordered.tags);
    let again = provider.launch(ORDER, ordered.clone()).await.unwrap();
    assert_eq!(again.id, launched.id);
    let other = Launch {
        tags: Vec::new(),
        ..ordered
    };
    let Err(Error::Refused(refused)) = provider.launch(ORDER, other).await else {
        panic!("another launch under the same token");
    };
    assert_eq!(refused.kind, FailureKind::Invalid, "{refused}");
    let Err(Error::Refused(full)) = provider.launch(ORDER, launch("two", &slow, "")).await else {
        panic!("there is only one");
    };
    assert_eq!(full.kind, FailureKind::NoCapacity, "{full}");
    let unknown = offer("p5", false, 0);
    let Err(Error::Refused(unknown)) = provider.launch(ORDER, launch("two", &unknown, "")).await
    else {
        panic!("there is no such offer");
    };
    assert_eq!(
        unknown.message,
        "there is no offer p5 in a: there are g4 in a"
    );

    let running = wait(&provider, "it runs", |i| i.state == InstanceState::Running).await;
    let printed = console(&provider, &running.id, "hello").await;
    assert!(
        printed.contains(r#"hello "2.500" [{model="NVIDIA T4",vram="16384MiB"}]"#),
        "{printed}"
    );
    provider.terminate(ORDER, running.id).await.unwrap();
    let ended = &provider.list().await.unwrap()[0];
    assert_eq!(ended.state, InstanceState::Ended);
    assert_eq!(ended.ended_because, "it was terminated on request");
}

#[tokio::test]
async fn a_machine_has_no_settings_of_the_node_that_rents_it() {
    let directory = tempfile::tempdir().unwrap();
    let offers = LocalOffers::own().unwrap();
    let provider = cloud(directory.path(), &offers);
    let ordered = launch("own", &offers.offers[0], "echo name: ${MUSTER_NAME-none}");
    let id = provider.launch(ORDER, ordered).await.unwrap().id;
    let printed = console(&provider, &id, "name").await;
    assert_eq!(printed, "name: none\n");
}

#[tokio::test]
async fn a_machine_whose_end_nobody_pushes_forward_ends_itself() {
    let directory = tempfile::tempdir().unwrap();
    let offers = LocalOffers::own().unwrap();
    let provider = cloud(directory.path(), &offers);
    let mut ordered = launch("lonely", &offers.offers[0], "sleep 1000");
    ordered.end_after_ms = DurationMs(1_000);
    provider.launch(ORDER, ordered).await.unwrap();
    let ended = wait(&provider, "it ends", |i| i.state == InstanceState::Ended).await;
    assert!(
        ended.ended_because.contains("shut down at its deadline"),
        "{ended:?}"
    );
}

#[tokio::test]
async fn a_spot_machine_is_told_by_its_metadata_service_before_it_is_taken_back() {
    let directory = tempfile::tempdir().unwrap();
    let spot = offer("g4", true, 0);
    let offers = LocalOffers {
        offers: vec![spot.clone()],
        ..LocalOffers::default()
    };
    let provider = cloud(directory.path(), &offers);
    let script = "echo at $MUSTER_INSTANCE_METADATA.; sleep 1000";
    let launched = provider
        .launch(ORDER, launch("spot", &spot, script))
        .await
        .unwrap();
    assert!(launched.spot);
    let printed = console(&provider, &launched.id, "at http").await;
    let url = printed
        .trim()
        .trim_start_matches("at ")
        .trim_end_matches('.');
    let mut metadata = Metadata::new(url);
    assert_eq!(metadata.notice().await.unwrap(), None);

    let papers = directory.path().join("state/spot");
    fs::write(papers.join("rebalance"), "").unwrap();
    let advice = next_notice(&mut metadata, None).await;
    assert!(matches!(advice, Notice::Rebalance { .. }), "{advice:?}");
    // However often it asks.
    let again = metadata.notice().await.unwrap();
    assert_eq!(again.as_ref(), Some(&advice));

    fs::write(papers.join("reclaim"), "2000").unwrap();
    let notice = next_notice(&mut metadata, Some(&advice)).await;
    let Notice::Reclaim { action, .. } = notice else {
        panic!("{notice:?}");
    };
    assert_eq!(action, "terminate");
    let ended = wait(&provider, "it is gone", |i| i.state == InstanceState::Ended).await;
    assert_eq!(ended.ended_because, "the provider reclaimed it (spot)");
}

#[tokio::test]
async fn a_machine_killed_from_outside_takes_its_processes_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let offers = LocalOffers::own().unwrap();
    let provider = cloud(directory.path(), &offers);
    let script = "echo pid $$ $PPID.; exec sleep 1000";
    let launched = provider
        .launch(ORDER, launch("hand", &offers.offers[0], script))
        .await
        .unwrap();
    let printed = console(&provider, &launched.id, "pid").await;
    let pids: Vec<i32> = printed
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|word| word.parse().ok())
        .collect();
    let pid = |raw| rustix::process::Pid::from_raw(raw).unwrap();
    rustix::process::kill_process(pid(pids[1]), rustix::process::Signal::KILL).unwrap();
    let ended = wait(&provider, "it is gone", |i| i.state == InstanceState::Ended).await;
    assert_eq!(ended.ended_because, "it was ended from outside");
    // Whoever inherited it may not have asked for its exit code yet.
    let stat = fs::read_to_string(format!("/proc/{}/stat", pids[0])).unwrap_or_default();
    assert!(stat.is_empty() || stat.contains(") Z "), "{stat}");
}
