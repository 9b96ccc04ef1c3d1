//! Rented machines: they end themselves when nobody needs them, and are left in time when they are taken back.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use provisioner::{
    BinarySource, BootBinary, Instance, InstanceState, Launch, LocalOffers, Order, Provider,
    ProviderConfig, boot_script, start,
};
use service::view::NodesView;
use tokio::runtime::Runtime;
use types::{DurationMs, Incarnation, JoinTokenText, LogIndex};

use crate::harness::{Lab, Node, PATIENCE, read_lossy, run, skip, wait_until};

const MUSTER: &str = env!("CARGO_BIN_EXE_muster");
/// Words of `unshare` for mounts that nobody else sees.
const PRIVATE: [&str; 3] = ["--mount", "--propagation", "private"];
/// Until a machine that boots ends itself: longer than a busy host takes.
const END_AFTER: DurationMs = DurationMs(600_000);
/// What its node then gives it each time: short, for the test's sake, and longer than a busy host lets a node wait.
const LIFE: &str = "20s";

/// A provider whose machines are processes here and run the real node.
struct Cloud {
    runtime: Runtime,
    provider: Provider,
    directory: PathBuf,
}

impl Cloud {
    fn new(lab: &Path, spot: bool) -> Self {
        let runtime = Runtime::new().unwrap();
        let directory = lab.join("cloud");
        let mut offers = LocalOffers::own().unwrap();
        offers.offers[0].spot = spot;
        let config = ProviderConfig {
            program: MUSTER.into(),
            arguments: vec![
                "provide-local".to_owned(),
                MUSTER.to_owned(),
                directory.display().to_string(),
                serde_json::to_string(&offers).unwrap(),
            ],
            variables: Vec::new(),
            orders_file: lab.join("orders.json"),
            deadline: PATIENCE,
        };
        let (provider, conversation) = {
            let _inside = runtime.enter();
            start(config).unwrap()
        };
        runtime.spawn(conversation);
        Self {
            runtime,
            provider,
            directory,
        }
    }

    /// Starts a machine whose node joins by a token.
    fn launch(&self, node: &Node, token: &str, spot: bool) -> Instance {
        let mut arguments: Vec<_> = ["up", "--no-mdns", "--listen", "127.0.0.1:0", "--port", "0"]
            .map(str::to_owned)
            .to_vec();
        let path = |path: &Path| path.display().to_string();
        arguments.extend(["--name".to_owned(), node.name.clone()]);
        arguments.extend(["--data-dir".to_owned(), path(&node.data())]);
        arguments.extend(["--socket".to_owned(), path(&node.socket)]);
        arguments.extend(["--join".to_owned(), token.to_owned()]);
        let variables = [
            ("HOME", path(&node.home)),
            ("MUSTER_LABELS", "[\"cloud=yes\"]".to_owned()),
            ("MUSTER_SELF_END", LIFE.to_owned()),
        ];
        let launch = Launch {
            client_token: "one".to_owned(),
            offer: "local".to_owned(),
            zone: String::new(),
            spot,
            arguments,
            variables: variables
                .map(|(name, value)| (name.to_owned(), value))
                .to_vec(),
            tags: Vec::new(),
            end_after_ms: END_AFTER,
        };
        let order = Order {
            incarnation: Incarnation(1),
            log_index: LogIndex(1),
        };
        self.runtime
            .block_on(self.provider.launch(order, launch))
            .unwrap()
    }

    fn only(&self) -> Instance {
        self.runtime
            .block_on(self.provider.list())
            .unwrap()
            .remove(0)
    }

    fn wait_ended(&self) -> Instance {
        wait_until(PATIENCE, "the machine ends", || {
            let only = self.only();
            (only.state == InstanceState::Ended).then_some(only)
        })
    }
}

fn wait_member(node: &Node, name: &str) {
    wait_until(PATIENCE, "the machine joins and tells what it has", || {
        let output = node.muster(&["--json", "nodes"]);
        let view: NodesView = serde_json::from_str(&output.out).ok()?; // an election may be under way
        let found = view.nodes.iter().find(|node| node.name == name)?;
        (found.health == "live").then_some(())
    });
}

#[test]
fn a_machine_outlives_its_cluster_by_no_more_than_its_own_end() {
    let lab = Lab::new();
    let a = lab.one();
    let cloud = Cloud::new(lab.path(), false);
    let rented = lab.machine("rented");
    cloud.launch(&rented, &a.first_token(), false);
    wait_member(&a, "rented");
    // Pushed forward: longer than its life without a push.
    let since = std::time::Instant::now();
    wait_until(PATIENCE, "it outlives its life", || {
        assert_eq!(
            cloud.only().state,
            InstanceState::Running,
            "{:?}",
            cloud.only()
        );
        (since.elapsed() > Duration::from_secs(24)).then_some(())
    });
    a.kill_machine();
    let ended = cloud.wait_ended();
    assert!(
        ended.ended_because.contains("it shut down at its deadline"),
        "{ended:?}"
    );
    assert!(rented.processes().is_empty(), "nothing is left of it");
}

/// A spot machine that has joined.
fn spot_machine(lab: &Lab, a: &Node) -> Cloud {
    let cloud = Cloud::new(lab.path(), true);
    let rented = lab.machine("rented");
    cloud.launch(&rented, &a.first_token(), true);
    wait_member(a, "rented");
    cloud
}

/// Begins one on the rented machine that saves how far it is when it is asked to, and goes on from there; gives the id.
fn begin_there(a: &Node) -> String {
    let script = "n=0; [ -f ckpt/step ] && n=$(cat ckpt/step); echo begins at $n; \
        trap 'echo $n > ckpt/step; echo saved at $n' USR1; while :; do n=$((n+1)); sleep 0.1; done";
    let options = [
        "--checkpoint",
        "ckpt",
        "--checkpoint-on",
        "USR1",
        "--prefer-node",
        "rented",
    ];
    let id = a.submit(&[&options[..], &["--", "sh", "-c", script]].concat());
    wait_until(PATIENCE, "it has begun there", || {
        let begun = a.muster(&["logs", &id]).out.contains("begins at 0");
        (begun && a.show(&id).attempts[0].nodes[0].name == "rented").then_some(())
    });
    id
}

/// Waits until it goes on at `a` with the work that it has saved.
fn wait_moved(a: &Node, id: &str) {
    let detail = wait_until(PATIENCE, "it goes on elsewhere", || {
        let detail = a.show(id);
        (detail.attempts.len() == 2 && detail.summary.state == "running").then_some(detail)
    });
    assert_eq!(detail.attempts[1].nodes[0].name, "a");
    assert_eq!(detail.attempts[0].cause.as_ref().unwrap().kind, "moved");
    let logs = wait_until(PATIENCE, "it says where it begins", || {
        let logs = a.muster(&["logs", id]).out;
        (logs.matches("begins at").count() == 2).then_some(logs)
    });
    let saved = logs.lines().find_map(|line| line.strip_prefix("saved at "));
    let saved = saved.expect("it was asked for a checkpoint");
    assert!(
        saved != "0" && logs.contains(&format!("begins at {saved}")),
        "{logs}"
    );
}

#[test]
fn what_runs_on_a_spot_machine_goes_on_elsewhere_before_it_is_taken_back() {
    let lab = Lab::new();
    let a = lab.one();
    let cloud = spot_machine(&lab, &a);
    let id = begin_there(&a);
    fs::write(cloud.directory.join("one/reclaim"), "40000").unwrap();
    wait_moved(&a, &id);
    assert_eq!(cloud.only().state, InstanceState::Running, "in time");
    let nodes = a.muster(&["nodes"]).success();
    println!("{nodes}");
    assert!(
        nodes.contains("its provider reclaims the instance at"),
        "{nodes}"
    );
    let ended = cloud.wait_ended();
    assert_eq!(ended.ended_because, "the provider reclaimed it (spot)");
    a.muster(&["stop", &id]).success();
    a.wait_end(&id);
}

#[test]
fn a_machine_that_may_soon_be_taken_back_gets_nothing_new_and_is_left_when_no_work_is_lost() {
    let lab = Lab::new();
    let a = lab.one();
    let cloud = spot_machine(&lab, &a);
    let moves = begin_there(&a);
    let stop = lab.path().join("stop");
    let script = format!("until [ -e {} ]; do sleep 0.1; done", stop.display());
    let stays = a.submit(&["--constraint", "cloud=yes", "--", "sh", "-c", &script]);
    a.wait_state(&stays, &["running"]);

    fs::write(cloud.directory.join("one/rebalance"), "").unwrap();
    let drained = wait_until(PATIENCE, "the cluster hears of it", || {
        let view: NodesView = a.ask(&["nodes"]);
        view.nodes.into_iter().find_map(|node| node.draining)
    });
    assert!(
        drained.contains("it may soon reclaim the instance"),
        "{drained}"
    );
    let new = a.submit(&["--prefer-node", "rented", "--", "true"]);
    assert_eq!(a.wait_end(&new).attempts[0].nodes[0].name, "a");
    // The machine may live for hours: it is not left while somebody there would have to begin anew.
    for id in [&moves, &stays] {
        let detail = a.show(id);
        assert_eq!(detail.summary.state, "running", "{detail:?}");
        assert_eq!(detail.attempts.len(), 1, "{detail:?}");
    }

    fs::write(&stop, "").unwrap();
    let stayed = a.wait_end(&stays);
    assert_eq!(stayed.summary.state, "finished", "{:?}", stayed.cause);
    assert_eq!(stayed.attempts.len(), 1, "{:?}", stayed.attempts);
    wait_moved(&a, &moves);
    assert_eq!(cloud.only().state, InstanceState::Running);
    a.muster(&["stop", &moves]).success();
    a.wait_end(&moves);
}

#[test]
fn a_machine_that_may_sleep_does_so_when_it_is_idle_and_works_after_it_was_woken() {
    let lab = Lab::new();
    let a = lab.one();
    let b = lab.machine("b");
    b.settings("sleeps=yes", "64MiB");
    // A machine that sleeps holds all its processes up; here the node alone stands still, for as long as the test wants.
    let settings = fs::read_to_string(b.data().join("muster.toml")).unwrap();
    let slept = b.home.join("slept");
    let sleep = format!("suspend_after = \"3s\"\nsuspend_command = [\"touch\", {slept:?}]\n");
    fs::write(b.data().join("muster.toml"), sleep + &settings).unwrap();
    b.up(&["--join", &a.first_token()]);
    wait_until(PATIENCE, "it sleeps", || slept.exists().then_some(()));
    let nodes = a.muster(&["nodes"]).success();
    assert!(nodes.contains("it sleeps until it is needed"), "{nodes}");
    let id = a.submit(&["--constraint", "sleeps=yes", "--", "true"]);
    let detail = a.wait_end(&id);
    assert_eq!(detail.summary.state, "finished");
    assert_eq!(detail.attempts[0].nodes[0].name, "b");
}

/// Gives the script a machine of its own as far as it looks: no systemd, an empty /usr/local, and a switch that writes down
/// that it was used.
const INSIDE: &str = "mount -t tmpfs none /run && mount -t tmpfs none /usr/local && mkdir /usr/local/sbin \
    && printf '#!/bin/sh\\necho \"$@\" >>%s\\n' \"$1\" >/usr/local/sbin/shutdown && chmod 755 /usr/local/sbin/shutdown \
    && exec sh \"$2\"";

fn may_mount() -> bool {
    let probe = Command::new("unshare").args(PRIVATE).arg("true").output();
    probe.is_ok_and(|output| output.status.success())
}

/// Boots the machine `rented` by the script; gives the file that is there when it was switched off.
fn boot(
    lab: &Lab,
    rented: &Node,
    (token, life): (&str, &str),
    sources: Vec<BinarySource>,
) -> PathBuf {
    let sum = run(Command::new("sha256sum").arg(MUSTER), "sha256sum").success();
    let sha256 = sum.split_whitespace().next().unwrap().to_owned();
    let binary = BootBinary { sha256, sources };
    let path = |path: &Path| path.display().to_string();
    let variables = [
        ("HOME", path(&rented.home)),
        ("MUSTER_JOIN", token.to_owned()),
        ("MUSTER_NAME", rented.name.clone()),
        ("MUSTER_DATA_DIR", path(&rented.data())),
        ("MUSTER_SOCKET", path(&rented.socket)),
        ("MUSTER_LISTEN", "127.0.0.1:0".to_owned()),
        ("MUSTER_PORT", "0".to_owned()),
        ("MUSTER_MDNS", "false".to_owned()),
        ("MUSTER_LABELS", "[\"cloud=it's\"]".to_owned()),
        ("MUSTER_SELF_END", life.to_owned()),
    ];
    let launch = Launch {
        client_token: "one".to_owned(),
        offer: String::new(),
        zone: String::new(),
        spot: false,
        arguments: vec!["up".to_owned()],
        variables: variables
            .map(|(name, value)| (name.to_owned(), value))
            .to_vec(),
        tags: Vec::new(),
        end_after_ms: END_AFTER,
    };
    let script = lab.path().join("user-data");
    fs::write(&script, boot_script(&launch, &binary).unwrap()).unwrap();
    let off = lab.path().join("off");
    let log = fs::File::create(lab.path().join("boot.log")).unwrap();
    let booted = rented
        .with_environment(Command::new("unshare"))
        .args(PRIVATE)
        .args(["sh", "-c", INSIDE, "sh", &path(&off), &path(&script)])
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .status();
    let said = read_lossy(&lab.path().join("boot.log"));
    assert!(booted.unwrap().success(), "{said}");
    wait_until(PATIENCE, "its node has taken over its end", || {
        let said = read_lossy(&lab.path().join("boot.log"));
        said.contains("this machine lives on").then_some(())
    });
    assert!(!off.exists(), "{}", read_lossy(&off));
    off
}

#[test]
fn a_machine_that_cannot_run_the_program_switches_itself_off_at_once() {
    if !may_mount() {
        return skip("it takes mounts of its own");
    }
    let lab = Lab::new();
    let (script, off) = (lab.path().join("user-data"), lab.path().join("off"));
    let sum = run(Command::new("sha256sum").arg("/bin/false"), "sha256sum").success();
    let binary = BootBinary {
        sha256: sum[..64].to_owned(),
        sources: vec![BinarySource::Baked("/bin/false".into())],
    };
    let launch = Launch {
        client_token: "one".to_owned(),
        offer: String::new(),
        zone: String::new(),
        spot: false,
        arguments: vec!["up".to_owned()],
        variables: Vec::new(),
        tags: Vec::new(),
        end_after_ms: DurationMs::from_secs(3_600),
    };
    fs::write(&script, boot_script(&launch, &binary).unwrap()).unwrap();
    let mut command = lab
        .machine("rented")
        .with_environment(Command::new("unshare"));
    command
        .args(PRIVATE)
        .args(["sh", "-c", INSIDE, "sh"])
        .args([&off, &script]);
    assert!(
        !command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(read_lossy(&off), "-h now\n");
}

fn wait_switched_off(off: &Path) {
    wait_until(PATIENCE, "it is switched off", || {
        read_lossy(off).starts_with("-h now").then_some(())
    });
}

#[test]
fn the_boot_script_gets_the_program_from_a_node_joins_and_switches_the_machine_off() {
    let has = |program| Command::new(program).arg("--help").output().is_ok();
    if !may_mount() || !has("curl") || !has("openssl") {
        return skip("it takes curl, openssl, and mounts of its own");
    }
    let lab = Lab::new();
    let a = lab.machine("a");
    let shell = |words: String| run(Command::new("sh").args(["-c", &words]), &words).success();
    let [certificate, key, settings] =
        ["own.crt", "own.key", "muster.toml"].map(|name| a.data().join(name));
    shell(format!(
        "umask 77; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -out {certificate:?} -keyout {key:?}"
    ));
    let tls = format!("tls_certificate = {certificate:?}\ntls_key = {key:?}\n");
    fs::write(&settings, tls + &read_lossy(&settings)).unwrap();
    a.up(&["--new"]);
    let token = a.first_token();
    let url = format!("https://{}/api/v1/program", a.printed_word("https://"));
    // As deploy/ec2.toml says.
    let key = shell(format!(
        "openssl x509 -in {certificate:?} -noout -pubkey | openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64"
    ));
    let mut guessed: JoinTokenText = token.parse().unwrap();
    guessed.secret[0] ^= 1;
    for header in [
        "Accept: */*".to_owned(),
        format!("Authorization: Bearer {guessed}"),
    ] {
        assert_eq!(
            shell(format!(
                "curl -sk -o /dev/null -w '%{{http_code}}' -H '{header}' {url}"
            )),
            "401"
        );
    }
    let pinned = |key: &str| BinarySource::Pinned {
        url: url.clone(),
        public_key: format!("sha256//{}", key.trim()),
    };
    // The first has something else, and the second is somebody else.
    let other = BinarySource::Url("file:///bin/sh".to_owned());
    let sources = vec![other, pinned(&format!("{}=", "A".repeat(43))), pinned(&key)];
    let rented = lab.machine("rented");
    let off = boot(&lab, &rented, (&token, LIFE), sources);
    let said = read_lossy(&lab.path().join("boot.log"));
    assert_eq!(said.matches("muster: not by curl").count(), 2, "{said}");
    wait_member(&a, "rented");
    a.kill_machine();
    wait_switched_off(&off);
}

#[test]
fn a_machine_whose_member_is_taken_out_switches_itself_off_at_once() {
    if !may_mount() {
        return skip("no mounts of its own are permitted");
    }
    let lab = Lab::new();
    let (a, rented) = (lab.one(), lab.machine("rented"));
    let baked = vec![BinarySource::Baked(MUSTER.into())];
    let off = boot(&lab, &rented, (&a.first_token(), "9m"), baked);
    a.muster(&["node", "remove", "rented"]).success();
    wait_switched_off(&off);
}

#[test]
fn a_machine_that_votes_has_no_end() {
    let lab = Lab::new();
    let (a, end) = (lab.machine("a"), lab.path().join("end"));
    let settings = a.data().join("muster.toml");
    let own = format!("self_end = {LIFE:?}\nself_end_file = {end:?}\n");
    fs::write(&settings, own + &read_lossy(&settings)).unwrap();
    a.up(&["--new"]);
    wait_until(PATIENCE, "its end is decades after its boot", || {
        let seconds = read_lossy(&end).trim().parse::<u64>();
        seconds.is_ok_and(|seconds| seconds > 1 << 30).then_some(())
    });
}

#[test]
fn a_voter_that_is_refused_without_a_notice_of_removal_gets_a_deadline_that_passes() {
    let lab = Lab::new();
    let end = lab.path().join("end");
    let [a, b, mut c] = ["a", "b", "c"].map(|name| lab.machine(name));
    c.variables = vec![
        ("MUSTER_SELF_END".to_owned(), "5s".to_owned()),
        ("MUSTER_SELF_END_FILE".to_owned(), end.display().to_string()),
    ];
    let [mut a, b, c] = crate::harness::cluster_of([a, b, c]);
    let deadline = || read_lossy(&end).trim().parse::<f64>().unwrap_or(f64::MAX);
    wait_until(PATIENCE, "it has no deadline", || {
        (1e9..1e10).contains(&deadline()).then_some(())
    });

    // The same key at the same address, with no record of c.
    let token: JoinTokenText = a.first_token().parse().unwrap();
    let mut addresses = token.addresses.iter();
    let (_, port) = addresses.find_map(|one| one.split_once("/tcp/")).unwrap();
    a.listen = format!("127.0.0.1:{}", port.split('/').next().unwrap());
    b.kill();
    a.kill();
    let former = a.home.join("former");
    fs::rename(a.data(), &former).unwrap();
    fs::create_dir(a.data()).unwrap();
    for kept in ["node.key", "muster.toml"] {
        fs::rename(former.join(kept), a.data().join(kept)).unwrap();
    }
    a.up(&["--new"]);
    wait_until(PATIENCE, "its deadline passes", || {
        let uptime = read_lossy(Path::new("/proc/uptime"));
        let now: f64 = uptime.split(' ').next()?.parse().ok()?;
        (now > deadline()).then_some(())
    });
    c.assert_alive();
}

#[test]
fn an_instance_works_on_its_instance_store_unless_that_is_smaller_or_it_began_elsewhere() {
    if !may_mount() {
        return skip("no mounts of its own are permitted");
    }
    let store = |size| format!("mount -t tmpfs -o size={size} none /opt/dlami/nvme");
    let began = |size, place| format!("{} && mkdir {place} && : >{place}/node.key", store(size));
    for (disks, expected) in [
        ("true".to_owned(), "default"),
        (store("4m"), "/opt/dlami/nvme/muster"),
        (store("1m"), "default"),
        (began("4m", "/var/lib/muster"), "default"),
        (
            began("1m", "/opt/dlami/nvme/muster"),
            "/opt/dlami/nvme/muster",
        ),
    ] {
        let lab = Lab::new();
        let said = lab.path().join("said");
        let text = format!(
            "[ $1 != up ] || echo ${{MUSTER_DATA_DIR:-default}} >{}",
            said.display()
        );
        let program = crate::harness::cloud::script(&lab, "program", &text);
        let sum = run(Command::new("sha256sum").arg(&program), "sha256sum").success();
        let binary = BootBinary {
            sha256: sum[..64].to_owned(),
            sources: vec![BinarySource::Baked(program.into())],
        };
        let launch = Launch {
            client_token: "one".to_owned(),
            offer: String::new(),
            zone: String::new(),
            spot: false,
            arguments: vec!["up".to_owned()],
            variables: Vec::new(),
            tags: Vec::new(),
            end_after_ms: END_AFTER,
        };
        let script = lab.path().join("user-data");
        fs::write(&script, boot_script(&launch, &binary).unwrap()).unwrap();
        let inside = format!(
            "mount -t tmpfs -o size=2m none /var/lib && mount -t tmpfs none /opt && mkdir -p /opt/dlami/nvme && {disks} && {INSIDE}"
        );
        let booted = lab
            .machine("rented")
            .with_environment(Command::new("unshare"))
            .args(PRIVATE)
            .args(["sh", "-c", &inside, "sh"])
            .args([&lab.path().join("off"), &script])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        assert!(booted.unwrap().success(), "{disks}");
        let directory = wait_until(PATIENCE, "the node starts", || {
            Some(read_lossy(&said)).filter(|text| text.ends_with('\n'))
        });
        assert_eq!(directory.trim(), expected, "{disks}");
    }
}
