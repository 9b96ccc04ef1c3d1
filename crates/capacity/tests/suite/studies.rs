use std::num::NonZero;
use std::path::Path;

use api::{PlanRequest, PlanView};
use capacity::{Error, Study, text};

/// Exactly six GPUs are busy for eight days.
fn steady_trace() -> String {
    let rows = (0..=8 * 24).map(|hour| format!("{},3600,1\n", hour * 3_600).repeat(6));
    "arrival_s,duration_s,num_gpu\n".to_owned() + &rows.collect::<String>()
}

fn try_plan(scenario: &str, request: &PlanRequest, threads: usize) -> Result<PlanView, Error> {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("steady.csv"), steady_trace()).unwrap();
    let path = directory.path().join("scenario.toml");
    std::fs::write(&path, scenario).unwrap();
    let mut study = Study::of_scenario(&path, None)?;
    study.change(request)?;
    study.run(NonZero::new(threads).unwrap(), &|_, _| {})
}

pub(crate) fn plan_of(scenario: &str) -> PlanView {
    try_plan(scenario, &PlanRequest::default(), 2).unwrap()
}

#[test]
fn the_search_buys_what_steady_work_needs_and_says_when_that_pays() {
    let plan = plan_of(
        "seeds = 1
        workload.trace = 'steady.csv'
        machines = [{ name = 'box', type = '2xL4', count = 0, price = 10000, watts = 0 }]
        cloud.offers = ['g6.xlarge']
        [search]",
    );
    let best = &plan.recommended;
    assert!(best.name.starts_with("3 × box"), "{}", best.name);
    assert!((best.cost_per_year_dollars - 7_500.0).abs() < 1.0);
    let rented = plan
        .options
        .iter()
        .find(|one| one.name == "on-demand")
        .unwrap();
    // Six instances cost 6 × $0.8048 × 8,760 h. Boots and overlaps add to that.
    assert!((42_300.0..50_000.0).contains(&rented.cost_per_year_dollars));
    let months = 30_000.0 / (rented.cost_per_year_dollars / 12.0);
    assert_eq!(best.break_even_month.map(f64::from), Some(months.ceil()));
    assert!(rented.meets_target && !rented.on_frontier);
}

#[test]
fn an_option_that_cannot_run_some_jobs_is_not_recommended_for_being_cheap() {
    let plan = plan_of(
        "workload.period = '7d'
        jobs = [{ per_week = 20, duration = '1h', gpus = 1 }, { name = 'large', per_week = 9, duration = '1m', gpus = 8 }]
        options = [{ name = 'small', add = ['4xL4'] }, { name = 'large', add = ['2x8xL4'] }]",
    );
    assert_eq!(plan.recommended.name, "large");
    assert!(
        plan.options[0].unfit[0].ends_with("(large)"),
        "{:?}",
        plan.options[0].unfit
    );
    assert!(text::options(&plan).headings.contains(&"NOT RUN"));
}

#[test]
fn growth_multiplies_the_jobs_and_threads_change_nothing() {
    let request = PlanRequest {
        growth: Some(1.5),
        add: vec!["2x8xL4".to_owned()],
        seeds: Some(2),
        ..PlanRequest::default()
    };
    let [one, four] =
        [1, 4].map(|threads| try_plan("workload.trace = 'steady.csv'", &request, threads).unwrap());
    assert_eq!(one, four);
    assert!(
        one.recommended.jobs.abs_diff(1_737) < 60,
        "{}",
        one.recommended.jobs
    );
}

#[test]
fn names_stay_text_in_the_report_and_in_csv() {
    let plan = plan_of(
        r#"name = "<script>alert(1)</script>"
        workload.period = "7d"
        jobs = [{ per_week = 30, duration = "1h", gpus = 1, users = ["<i>", "b"], queue = "Not A Queue!" }]
        options = [{ name = "=1+<script>", add = ["8xL4"] }, { name = "</svg><i>", add = ["g6.xlarge"] }]"#,
    );
    let html = text::html(&plan).unwrap();
    assert!(!html.contains("<script") && !html.contains("<i>") && !html.contains("src="));
    assert_eq!(html.matches("</svg>").count(), 3);
    assert!(text::csv(&plan).contains("\n'=1+<script>,"));
}

#[test]
fn a_mistake_in_a_scenario_is_named() {
    let job = "[[jobs]]\nper_week = 1\nduration = '1h'\n";
    for (scenario, said) in [
        (String::new(), "no workload"),
        (job.to_owned(), "there are no machines"),
        (format!("{job}gpu = 1"), "line 4"),
        (job.replace("1h", "soon"), "is not a duration"),
        (job.replace("= 1", "= -1"), "line 2"),
        (job.replace("= 1", "= 1e9") + "[policy]", "at most 5000000"),
        (
            format!("{job}[[machines]]\ntype = '8xZ9'"),
            "unknown machine",
        ),
        (
            format!("{job}[[machines]]\ncpus = 4\nmemory = '8G'\ngpus = 1"),
            "need vram",
        ),
        (
            format!("{job}[cloud]\noffers = ['g99']"),
            "no instance type",
        ),
        ("workload.trace = 'none.csv'".to_owned(), "none.csv"),
    ] {
        let error = try_plan(&scenario, &PlanRequest::default(), 1).unwrap_err();
        assert!(error.to_string().contains(said), "{scenario}: {error}");
    }
}

#[test]
fn every_example_runs_and_finishes_its_jobs() {
    let root = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let examples = std::fs::read_dir(Path::new(&root).join("../../simulations/scenarios")).unwrap();
    let plans = examples.map(|entry| {
        let scenario = std::fs::read_to_string(entry.unwrap().path()).unwrap();
        plan_of(&format!(
            "seeds = 1\n{}",
            scenario
                .replace("\"91d\"", "\"4d\"")
                .replace("\"56d\"", "\"4d\"")
        ))
    });
    let plans: Vec<_> = plans.collect();
    assert_eq!(plans.len(), 4);
    for plan in plans {
        let best = plan.recommended;
        assert!(
            best.jobs > 0 && best.unfit_jobs + best.unfinished_jobs == 0,
            "{}",
            plan.title
        );
    }
}
