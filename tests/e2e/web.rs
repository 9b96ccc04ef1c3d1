//! What surrounds the web UI: links, Prometheus metrics, probes, webhooks and the terminal plot. The pages themselves are
//! tested in a browser, by `crates/surfaces/web/ui/tests`.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};
use service::view::TokenCreated;

use crate::harness::skip::say_skipped;
use crate::harness::{Lab, Node, PATIENCE, leader_and_others, run, wait_until};
use crate::renting::hear;

fn post(node: &Node, path: &str, bearer: Option<&str>, body: &Value) -> (u16, Value) {
    let mut headers = vec![("Content-Type", "application/json")];
    headers.extend(bearer.map(|bearer| ("Authorization", bearer)));
    let (status, text) = node.http(
        "POST",
        &format!("/api/v1{path}"),
        &headers,
        &body.to_string(),
    );
    (status, serde_json::from_str(&text).unwrap())
}

fn viewer(node: &Node) -> String {
    format!(
        "Bearer {}",
        node.ask::<TokenCreated>(&["user", "add", "reader", "--role", "viewer"])
            .token
    )
}

#[test]
fn login_and_download_links_work_once() {
    let lab = Lab::new();
    let node = lab.one();
    let link = node.muster(&["ui", "--print"]).success();
    let ticket = link
        .trim()
        .strip_prefix(&format!("http://{}/#ticket=", node.tcp()))
        .unwrap();
    let (_, reply) = post(&node, "/login", None, &json!({"ticket": ticket}));
    assert_eq!(
        post(&node, "/login", None, &json!({"ticket": ticket})).1["code"],
        "link-used"
    );

    let id = node.submit(&["--", "sh", "-c", "echo content > page.html"]);
    node.wait_end(&id);
    let bearer = format!("Bearer {}", reply["token"].as_str().unwrap());
    let (_, link) = post(
        &node,
        &format!("/experiments/{id}/outputs/link"),
        Some(&bearer),
        &json!({"path": "page.html"}),
    );
    let download = || node.http("GET", link["path"].as_str().unwrap(), &[], "");
    assert_eq!(download(), (200, "content\n".to_owned()));
    assert_eq!(download().0, 400);

    // A link on another site leads to the page, but a rebound name does not.
    assert_eq!(
        node.http(
            "GET",
            "/experiments/x",
            &[("Sec-Fetch-Site", "cross-site")],
            ""
        )
        .0,
        200
    );
    assert_eq!(node.http("GET", "/", &[("Host", "evil.test")], "").0, 421);
}

#[test]
fn metrics_pass_promtool_and_readiness_follows_the_quorum() {
    let lab = Lab::new();
    let nodes = lab.three();
    let (leader, [node, other]) = leader_and_others(&nodes);
    node.submit(&["--cpus", "1000", "--", "true"]);
    let bearer = viewer(node);
    let scrape = || {
        node.http("GET", "/metrics", &[("Authorization", &bearer)], "")
            .1
    };
    wait_until(PATIENCE, "the waiting job is counted", || {
        let text = scrape();
        (text.contains("muster_queue_waiting_experiments{queue=\"default\"} 1")
            && text.contains("muster_ready{} 1"))
        .then_some(())
    });
    assert_eq!(node.http("GET", "/metrics", &[], "").0, 401);
    assert_eq!(node.http("GET", "/readyz", &[], "").0, 200);
    if Command::new("promtool").arg("--version").output().is_ok() {
        let file = lab.path().join("metrics.txt");
        fs::write(&file, scrape()).unwrap();
        run(
            Command::new("sh")
                .args(["-c", "promtool check metrics < $0"])
                .arg(file),
            "promtool",
        )
        .success();
    } else {
        say_skipped("promtool is not installed");
    }

    leader.kill();
    other.kill();
    wait_until(PATIENCE, "the node is not ready", || {
        (node.http("GET", "/readyz", &[], "").0 == 503).then_some(())
    });
    assert_eq!(node.http("GET", "/healthz", &[], "").0, 200);
    assert!(scrape().contains("muster_ready{} 0"));
}

#[test]
fn a_test_message_reaches_a_webhook_and_a_failure_is_reported() {
    let lab = Lab::new();
    let node = lab.machine("a");
    let hooks = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", hooks.local_addr().unwrap());
    for (flags, expected) in [(&[][..], "answered 2"), (&["--json"], r#"{"status":2"#)] {
        std::thread::scope(|scope| {
            let receiver = scope.spawn(|| hear(&hooks));
            let mut send = Command::new(&node.binary);
            let sent = run(
                send.args(["test-webhook", &url]).args(flags),
                "test-webhook",
            );
            assert!(sent.success().contains(expected));
            assert!(receiver.join().unwrap().contains(r#""kind":"test""#));
        });
    }
    let mut no_url = Command::new(&node.binary);
    let refused = run(no_url.args(["test-webhook", "chat"]), "test-webhook");
    assert!(refused.failure(1).contains("not delivered"));
}

#[test]
fn a_webhook_hears_of_finished_and_failed_experiments_once_each() {
    let lab = Lab::new();
    let hooks = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut node = lab.machine("a");
    node.variables.push((
        "MUSTER_EXPERIMENT_WEBHOOK".to_owned(),
        format!("http://{}/", hooks.local_addr().unwrap()),
    ));
    node.up(&["--new"]);
    node.muster(&["stop", &node.submit(&["--cpus", "1000", "--", "true"])])
        .success();
    for (command, kind) in [
        ("true", "experiment-finished"),
        ("false", "experiment-failed"),
        ("true", "experiment-finished"),
    ] {
        let id = node.submit(&["--name", "<!channel>", "--", command]);
        let heard: Value =
            serde_json::from_str(hear(&hooks).split_once("\r\n\r\n").unwrap().1).unwrap();
        assert_eq!(
            (&heard["kind"], &heard["experiment"]["id"]),
            (&json!(kind), &json!(id))
        );
        assert!(
            heard["text"].as_str().unwrap().starts_with("‹!channel›"),
            "{heard}"
        );
    }
}

#[test]
fn undelivered_webhook_messages_survive_a_restart() {
    let lab = Lab::new();
    let hooks = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut node = lab.machine("a");
    let url = format!("http://{}/", hooks.local_addr().unwrap());
    node.variables
        .push(("MUSTER_EXPERIMENT_WEBHOOK".to_owned(), url));
    node.up(&["--new"]);
    let ids = [(); 2].map(|()| node.wait_end(&node.submit(&["--", "true"])).summary.id);
    // The node has stored its position before it retries.
    for _ in 0..2 {
        drop(hooks.accept().unwrap());
    }
    node.kill();
    hooks.set_nonblocking(true).unwrap();
    while hooks.accept().is_ok() {}
    hooks.set_nonblocking(false).unwrap();
    node.up(&[]);
    let heard = [(); 2].map(|()| hear(&hooks)).concat();
    assert!(ids.iter().all(|id| heard.contains(id)), "{heard}");
}

#[test]
fn a_curve_is_drawn_in_the_terminal() {
    let lab = Lab::new();
    let node = lab.one();
    let script = "for step in 0 1 2 3; do echo metric: loss=$((9 - 3 * step)) flat=2 odd=nan step=$step; done; echo metric: one=1 step=0";
    let id = node.submit(&["--", "sh", "-c", script]);
    node.wait_end(&id);
    let plot = |name| node.muster(&["metrics", &id, name, "--plot"]).success();
    let is_dot = |character| ('\u{2801}'..='\u{28ff}').contains(&character);
    let first_dots = |text: &str| {
        text.lines()
            .filter_map(|line| line.chars().position(is_dot))
            .collect::<Vec<_>>()
    };
    let falling = plot("loss");
    let columns = first_dots(&falling);
    assert!(
        columns.len() > 10 && columns.is_sorted() && falling.contains(" 9\n"),
        "{falling}"
    );
    assert_eq!(
        (
            first_dots(&plot("flat")).len(),
            first_dots(&plot("one")).len()
        ),
        (1, 1)
    );
    assert!(plot("odd").contains("no finite values"));
}
