//! Random sequences of logging, retries, resumes, edits, erasures and restarts, after which every reader agrees with a simple model.
//! `RECORD_SEED` and `RECORD_ROUNDS` choose others.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use service::view::{CompareView, ExperimentList, MetricsView, SeriesView};

use super::{Client, submit_job};
use crate::harness::{Lab, Node, PATIENCE, wait_until};

/// The bits of each value, by metric and step.
type Curves = BTreeMap<String, BTreeMap<i64, u64>>;

#[derive(Debug, Default)]
struct Run {
    id: String,
    printed: Curves,
    logged: Curves,
    /// What each attempt of a job shows alone.
    attempts: Vec<Curves>,
    is_edited: bool,
}

fn merged(printed: &Curves, logged: &Curves) -> Curves {
    printed.clone().into_iter().chain(logged.clone()).collect()
}

fn value(random: &mut StdRng) -> f64 {
    (random.random::<f64>() - 0.5) * 10_f64.powi(random.random_range(-12..12))
}

fn run_job(node: &Node, random: &mut StdRng) -> Run {
    let (mut run, mut script, mut reached) = (Run::default(), Vec::new(), 0);
    let client = ["mlflow", "clearml", "none"][random.random_range(0..3)];
    for _ in 0..random.random_range(1..4) {
        let first = random.random_range(0..=reached);
        reached = first + random.random_range(1..5);
        let mut steps = Vec::from_iter((client == "mlflow").then(|| json!(["start", "train"])));
        let (mut printed, mut logged) = (Curves::new(), Curves::new());
        let streams = [
            ("print", "loss"),
            ("print", "rate"),
            ("print", "rare"),
            (client, "loss"),
            (client, "seldom"),
        ];
        for (kind, name) in streams.into_iter().filter(|(kind, _)| *kind != "none") {
            if ["rare", "seldom"].contains(&name) && random.random() {
                continue;
            }
            for step in first..reached {
                let (value, curves) = (
                    value(random),
                    if kind == "print" {
                        &mut printed
                    } else {
                        &mut logged
                    },
                );
                curves
                    .entry(name.to_owned())
                    .or_default()
                    .insert(step, value.to_bits());
                steps.push(json!([kind, name, step, value]));
            }
        }
        run.attempts.push(merged(&printed, &logged));
        for (all, new) in [(&mut run.printed, printed), (&mut run.logged, logged)] {
            for curve in all.values_mut() {
                curve.retain(|step, _| *step < first);
            }
            all.retain(|_, curve| !curve.is_empty());
            for (name, points) in new {
                all.entry(name).or_default().extend(points);
            }
        }
        script.push(steps);
    }
    run.id = submit_job(node, &[], &json!(script));
    assert_eq!(
        node.wait_end(&run.id).summary.state,
        "finished",
        "{}",
        node.logs(&run.id)
    );
    run
}

/// Logs one new step through any node and either API.
fn log(client: &Client<'_>, nodes: &[Node; 3], run: &mut Run, random: &mut StdRng) {
    let name = ["loss", "dice"][random.random_range(0..2)];
    let curve = run.logged.entry(name.to_owned()).or_default();
    let step = std::iter::repeat_with(|| random.random_range(20..200))
        .find(|step| !curve.contains_key(step))
        .unwrap();
    let (value, client) = (value(random), client.at(&nodes[random.random_range(0..3)]));
    curve.insert(step, value.to_bits());
    if random.random() {
        client.mlflow(
            "runs/log-metric",
            &json!({"run_id": run.id, "key": name, "value": value, "step": step, "timestamp": 5}),
        );
    } else {
        let event = json!({"task": run.id, "type": "training_stats_scalar", "metric": name, "variant": name, "iter": step, "value": value});
        client.post("/v2.23/events.add", &event);
    }
}

fn bits(value: &Value) -> u64 {
    value.as_f64().unwrap().to_bits()
}

/// The last, least and greatest value.
fn summary(curve: &BTreeMap<i64, u64>) -> [u64; 3] {
    let values = || curve.values().map(|bits| f64::from_bits(*bits));
    [
        values().next_back(),
        values().reduce(f64::min),
        values().reduce(f64::max),
    ]
    .map(|value| value.unwrap().to_bits())
}

fn exported(node: &Node, id: &str, more: &[&str]) -> Curves {
    let listed: MetricsView = node.ask(&[&["metrics", id], more].concat());
    let curves = listed.metrics.into_iter().map(|metric| {
        let series: SeriesView = node.ask(&[&["metrics", id, &metric.name], more].concat());
        let curve: BTreeMap<_, _> = series
            .points
            .iter()
            .map(|point| (point.last_step, point.last.to_bits()))
            .collect();
        let all = metric.points;
        assert_eq!(
            ([all.last, all.min, all.max].map(f64::to_bits), all.count),
            (summary(&curve), curve.len() as u64)
        );
        (metric.name, curve)
    });
    curves.collect()
}

fn check_commands(node: &Node, run: &Run, expected: &Curves) {
    assert_eq!(exported(node, &run.id, &[]), *expected);
    for (number, attempt) in (1..).zip(&run.attempts) {
        assert_eq!(
            exported(node, &run.id, &["--attempt", &number.to_string()]),
            *attempt,
            "attempt {number}"
        );
    }
    let columns = expected
        .keys()
        .flat_map(|name| ["", ".min", ".max"].map(|end| format!("metrics.{name}{end}")));
    let columns: Vec<_> = columns.collect();
    let (filter, chosen) = (
        format!("id = '{}'", run.id),
        format!("metrics.*,{}", columns.join(",")),
    );
    let row = wait_until(PATIENCE, "the metrics are indexed", || {
        let mut list: ExperimentList = node.ask(&["ls", "--where", &filter, "--columns", &chosen]);
        list.warnings.is_empty().then(|| list.experiments.remove(0))
    });
    let listed: Vec<_> = columns
        .iter()
        .map(|name| bits(&row.columns[name]))
        .collect();
    assert_eq!(
        listed,
        expected.values().flat_map(summary).collect::<Vec<_>>()
    );
    assert_eq!(
        (row.columns.len(), row.edited),
        (columns.len(), run.is_edited)
    );

    let compared: CompareView = node.ask(&["compare", &run.id, &run.id]);
    let last = compared.experiments[0]
        .metrics
        .iter()
        .map(|metric| (&metric.name, metric.value.to_bits()));
    assert!(
        last.eq(expected
            .iter()
            .map(|(name, curve)| (name, summary(curve)[0]))),
        "{compared:?}"
    );
}

fn check_clients(client: &Client<'_>, id: &str, expected: &Curves) {
    let get = |path: String| {
        serde_json::from_str::<Value>(&client.send("GET", &format!("/api/2.0/mlflow/{path}"), "").1)
            .unwrap()
    };
    let latest = get(format!("runs/get?run_id={id}"))["run"]["data"]["metrics"].clone();
    let latest: Vec<_> = latest
        .as_array()
        .unwrap()
        .iter()
        .map(|metric| bits(&metric["value"]))
        .collect();
    assert_eq!(
        latest,
        expected
            .values()
            .map(|curve| summary(curve)[0])
            .collect::<Vec<_>>()
    );
    let scalars = client.post(
        "/v2.23/events.scalar_metrics_iter_histogram",
        &json!({"task": id}),
    )["data"]
        .clone();
    assert_eq!(scalars.as_object().unwrap().len(), expected.len());
    for (name, curve) in expected {
        let (mut history, mut token) = (Vec::new(), Some(String::new()));
        while let Some(text) = token {
            let page = get(format!(
                "metrics/get-history?run_id={id}&metric_key={name}&max_results=3&page_token={text}"
            ));
            history.extend(
                page["metrics"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|point| (point["step"].as_i64().unwrap(), bits(&point["value"]))),
            );
            token = page["next_page_token"].as_str().map(str::to_owned);
        }
        history.sort_unstable();
        assert_eq!(history, Vec::from_iter(curve.clone()), "{name}");
        let [x, y] = ["x", "y"].map(|axis| scalars[name][name][axis].as_array().unwrap().iter());
        assert_eq!(
            x.map(|step| step.as_i64().unwrap())
                .zip(y.map(bits))
                .collect::<Vec<_>>(),
            history,
            "{name}"
        );
    }
}

#[test]
fn every_reader_agrees_with_a_simple_model() {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let seed: u64 = setting("RECORD_SEED", 1);
    let mut random = StdRng::seed_from_u64(seed);
    let lab = Lab::new();
    let nodes = lab.three();
    let client = Client::of(&nodes[0]);
    let mut runs: Vec<Run> = Vec::new();
    let check = |node: &Node, run: &Run| {
        println!("seed {seed}, on {}: {run:?}", node.name);
        let expected = merged(&run.printed, &run.logged);
        check_commands(node, run, &expected);
        check_clients(&client.at(node), &run.id, &expected);
    };
    for _round in 0..setting("RECORD_ROUNDS", 14) {
        let node = &nodes[random.random_range(0..3)];
        let chosen = random.random_range(0..runs.len().max(1));
        match random.random_range(0..if runs.is_empty() { 5 } else { 10 }) {
            0..3 => runs.push(run_job(node, &mut random)),
            3..5 => {
                let mut run = Run {
                    id: client.at(node).start("tracked"),
                    ..Run::default()
                };
                (0..8).for_each(|_| log(&client, &nodes, &mut run, &mut random));
                check(node, &run);
                client.at(node).finish(&run.id);
                runs.push(run);
            }
            5..7 => {
                log(&client, &nodes, &mut runs[chosen], &mut random);
                runs[chosen].is_edited = true;
            }
            7 => {
                let id = runs.remove(chosen).id;
                wait_until(PATIENCE, "it is erased", || {
                    (node.muster(&["delete", &id]).code == 0).then_some(())
                });
                node.muster(&["metrics", &id]).failure(1);
            }
            _ => {
                node.kill();
                node.up(&[]);
                wait_until(PATIENCE, "every node reaches the others", || {
                    nodes
                        .iter()
                        .all(|node| {
                            node.muster(&["audit", "verify"])
                                .out
                                .matches("signed  by")
                                .count()
                                == 3
                        })
                        .then_some(())
                });
            }
        }
        if let Some(run) = runs.get(chosen).or(runs.last()) {
            check(&nodes[random.random_range(0..3)], run);
        }
    }
    runs.iter()
        .for_each(|run| check(&nodes[random.random_range(0..3)], run));
}
