use super::*;

/// Arrival, duration and wait in seconds; then nodes, and the GPUs and cores of each.
fn facts((jobs, _): (Vec<Job>, Vec<String>)) -> Vec<[u64; 6]> {
    let facts = |job: &Job| {
        let (needs, wait) = (&job.kind.needs, job.recorded_wait.unwrap_or_default());
        [
            job.arrival.0,
            job.duration.0,
            wait.0,
            u64::from(needs.nodes) * 1_000,
            needs.gpu_milli,
            needs.cpu_milli,
        ]
        .map(|milli| milli / 1_000)
    };
    jobs.iter().map(facts).collect()
}

#[test]
fn swf_processors_are_cores_or_gpus_spread_over_nodes() {
    let text = "; UnixStartTime: 1000\n; MaxNodes: 4\n; MaxProcs: 16\n\
            1 10 5 60 8 -1 -1 8 100 -1 1 3 1 -1 2 -1 -1 -1\n2 20 -1 -1 -1 -1 -1 8 100 -1 5 3 1 -1 2 -1 -1 -1\n";
    assert!(is_swf(text));
    assert_eq!(
        facts(read_swf(text, &[]).unwrap()),
        [[1_010, 60, 5, 2, 0, 4]]
    );
    let as_gpus = [("num_gpu".to_owned(), "processors".to_owned())];
    assert_eq!(
        facts(read_swf(text, &as_gpus).unwrap()),
        [[1_010, 60, 5, 2, 4, 14]]
    );
}

#[test]
fn the_parts_of_a_swapped_out_job_count_once_with_or_without_their_sum() {
    let row = |start: &str, status: u8| {
        format!("1 {start} 1 -1 -1 1 100 -1 {status} 3 1 -1 2 -1 -1 -1\n")
    };
    let parts = row("10 5 20", 2) + &row("-1 7 40", 3);
    for text in [row("10 5 60", 1) + &parts, parts] {
        let jobs = facts(read_swf(&text, &[]).unwrap());
        assert_eq!(
            Vec::from_iter(jobs.iter().map(|job| job[1])),
            [60],
            "{text}"
        );
    }
}

#[test]
fn instants_may_be_named_as_databases_name_them() {
    for header in [
        "created_at,started_at,finished_at",
        "Submitted At,Started At,Completed At",
        "queued_at,start_date,ended_at",
    ] {
        let jobs = facts(read_table(&format!("{header},gpus\n10,15,75,1\n"), &[]).unwrap());
        assert_eq!(jobs[0][..3], [10, 60, 5], "{header}");
    }
}

#[test]
fn dates_without_separators_are_no_seconds_unless_the_column_says_so() {
    for (name, first, second, gap_s) in [
        ("submit", "20260228", "20260301", 86_400),
        ("submit", "2026022823", "2026030101", 7_200),
        ("submit", "20260301100000", "20260301100130", 90),
        ("submit_s", "20260228", "20260301", 73),
        ("submit", "20260228", "20260290", 62),
    ] {
        let text = format!("{name},duration,gpus\n{first},60,1\n{second},60,1\n");
        let jobs = facts(read_table(&text, &[]).unwrap());
        assert_eq!(jobs[1][0] - jobs[0][0], gap_s, "{text}");
    }
}

#[test]
fn known_columns_are_found_and_others_are_named() {
    let text = "job_id,gpu_num,cpu_num,submit_time,start_time,duration,queue\n\
            a,16,64,1970-01-01 08:01:00+08:00,1970-01-01 08:01:30+08:00,7,30\n";
    assert_eq!(
        facts(read_table(text, &[]).unwrap()),
        [[60, 7, 30, 2, 8, 32]]
    );
    let renamed = text.replace("duration", "took");
    assert!(
        read_table(&renamed, &[])
            .unwrap_err()
            .to_string()
            .contains("--columns duration_s=COLUMN")
    );
    let mapped = read_table(&renamed, &[("duration_s".to_owned(), "took".to_owned())]);
    assert_eq!(facts(mapped.unwrap())[0][1], 7);
}

#[test]
fn a_column_has_the_unit_that_its_name_or_its_cells_state() {
    for (name, cell) in [
        ("duration_min", "90"),
        ("Runtime (h)", "1.5"),
        ("wallHours", "1.5"),
        ("took_ms", "5400000"),
        ("min_runtime", "5400"),
        ("wall (h:m:s)", "0-01:30:00"),
        ("wall", "0 days 01:30:00"),
        ("wall", "1h 30m 0s"),
    ] {
        let text = format!("submit,{name},gpus,mem_gb\n1740000000000,{cell},1,64\n");
        let columns = [("duration_s", name), ("mem_mib", "mem_gb")];
        let read = read_table(
            &text,
            &columns.map(|(field, name)| (field.into(), name.into())),
        )
        .unwrap();
        assert_eq!(read.0[0].kind.needs.memory_bytes, 64 << 30);
        assert_eq!(facts(read)[0][..2], [1_740_000_000, 5_400], "{name}");
    }
}

#[test]
fn the_size_of_a_time_since_1970_shows_its_unit() {
    for zeros in [0, 3, 6, 9] {
        let text = format!(
            "submit,duration,gpus\n1740000000{},1,1\n",
            "0".repeat(zeros)
        );
        assert_eq!(facts(read_table(&text, &[]).unwrap())[0][0], 1_740_000_000);
    }
}

#[test]
fn a_usual_name_with_a_unit_needs_no_option() {
    let text = "submit,runtime_limit_h,Runtime (min),gpus,mem_gb\n1,9,90,1,64\n";
    let read = read_table(text, &[]).unwrap();
    assert_eq!(read.0[0].kind.needs.memory_bytes, 64 << 30);
    assert_eq!(facts(read)[0][1], 5_400);
}

#[test]
fn a_job_of_philly_is_its_last_attempt() {
    let text = r#"[{"jobid": "a", "submitted_time": "1970-01-01 00:00:10", "attempts": [{"start_time": "1970-01-01 00:00:20",
            "end_time": "1970-01-01 00:01:20", "detail": [{"gpus": ["gpu0", "gpu1"]}]}]}, {"submitted_time": "1970-01-01 00:00:10", "attempts": []}]"#;
    assert_eq!(facts(read_philly(text).unwrap()), [[10, 60, 10, 1, 2, 7]]);
}

#[test]
fn a_table_reads_the_same_as_spreadsheets_save_it() {
    let read = |header: &str, [one, two]: [&str; 2]| {
        read_table(&format!("{header}\n{one};60;1\n{two};90;2\n"), &[]).map(facts)
    };
    let (header, iso) = (
        "submit_time;duration;gpu_num",
        ["2026-03-01 10:00", "2026-03-14 15:30"],
    );
    let expected = read(header, iso).unwrap();
    for above in ["sep=;\n", "Submitted jobs, March;;\n;;\n", "Times;;Size\n"] {
        assert_eq!(
            read(&format!("{above}Submit Time;Duration;GPU-Num"), iso).unwrap(),
            expected
        );
    }
    for dates in [
        ["2026/03/01 10:00:00", "2026/03/14 15:30:00"],
        ["01/03/2026 10:00", "14/03/2026 15:30"],
        ["2026-03-01 10:00 AM", "2026-03-14 03:30:00 PM"],
        ["3/1/2026 10:00 AM", "3/14/2026 3:30:00 PM"],
        ["01.03.2026 10:00", "14.03.2026 15:30"],
        ["1 Mar 2026 10:00", "Mar 14, 2026, 15:30"],
    ] {
        assert_eq!(read(header, dates).unwrap(), expected, "{dates:?}");
    }
    for (dates, message) in [
        (["3/1/2026", "3/2/2026"], "which number is the month"),
        (["14/3/2026", "3/14/2026"], "line 3"),
        (["14/3/26", "15/3/26"], "line 2"),
        (["46082,5", "46095"], "submit_time_days"),
    ] {
        let error = read(header, dates).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
    for (name, gap) in [("submit_time_days", 86_400), ("submit_time_s", 1)] {
        let jobs = read(&format!("{name};duration;gpus"), ["46082", "46083"]).unwrap();
        assert_eq!(jobs[1][0] - jobs[0][0], gap);
    }
}

#[test]
fn a_wide_swf_job_takes_several_nodes_also_without_their_size() {
    let text = "1 10 5 60 256 -1 -1 -1 -1 -1 1 3 1 -1 2 -1 -1 -1";
    assert_eq!(facts(read_swf(text, &[]).unwrap()), [[10, 60, 5, 4, 0, 64]]);
}

#[test]
fn amounts_per_node_or_gpu_are_multiplied_and_repeated_rows_are_reported() {
    let text = "job,submit,duration,gpus_per_node,CPUs/GPU,nodes\na,0,60,8,4,2\na,0,60,8,4,2\n";
    let columns = [("num_gpu", "gpus_per_node"), ("cpus", "CPUs/GPU")]
        .map(|(field, name)| (field.to_owned(), name.to_owned()));
    let read = read_table(text, &columns).unwrap();
    assert!(read.1.concat().contains("Also counted 1 row"));
    assert_eq!(facts(read), [[0, 60, 0, 2, 8, 32]; 2]);
}

#[test]
fn the_parts_of_a_swapped_swf_job_are_no_further_jobs() {
    let line = |(run, status)| format!("1 0 0 {run} 1 -1 -1 1 -1 -1 {status} 1 1 1 1 1 -1 -1\n");
    let text = [(60, 1), (20, 2), (40, 3)].map(line).concat();
    assert_eq!(facts(read_swf(&text, &[]).unwrap()), [[0, 60, 0, 1, 0, 1]]);
}

#[test]
fn times_whose_points_may_separate_thousands_get_a_warning() {
    for (second, is_named) in [
        ("900", true),
        ("1.837", true),
        ("0.125", false),
        ("1837.125", false),
    ] {
        let text = format!("submit;duration;gpus\n0;1.800;1\n60;{second};1\n");
        let warnings = read_table(&text, &[]).unwrap().1.concat();
        assert_eq!(
            warnings.contains("1.800 is read as a fraction"),
            is_named,
            "{second}"
        );
    }
}

#[test]
fn memory_whose_points_may_separate_thousands_gets_a_warning() {
    let text = "submit;duration;gpus;memory_mib\n0;60;1;16.384\n60;60;1;512\n";
    let warnings = read_table(text, &[]).unwrap().1.concat();
    assert!(warnings.contains("16.384 is read as a"), "{warnings}");
}
