use proptest::prelude::*;

use super::*;

const PATHS: [&str; 2] = ["metrics.csv", "log.csv"];

/// One attempt that reads a file after each write.
struct Attempt {
    work: tempfile::TempDir,
    path: &'static str,
    tables: Tables,
    names: Names,
    points: Vec<(String, i64, f64)>,
    kept: Vec<String>,
    warnings: Vec<String>,
}

impl Attempt {
    fn new(path: &'static str, restored: &str) -> Self {
        let work = tempfile::tempdir().unwrap();
        std::fs::write(work.path().join(path), restored).unwrap();
        let file = File::open(work.path().join(path)).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let earlier = (!restored.is_empty()).then(|| "loss".to_owned());
        let roots = Roots {
            work: work.path().to_owned(),
            ..Roots::default()
        };
        let mut tables = Tables::new(roots, earlier.into_iter().collect());
        let mut names = Names::default();
        if let Some(text) = tables.restored_text(path) {
            tables.skip_restored(path, text, &mut names);
        }
        Self {
            work,
            path,
            tables,
            names,
            points: Vec::new(),
            kept: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the new points as text.
    fn write(&mut self, text: impl AsRef<[u8]>, job: Job) -> String {
        std::fs::write(self.work.path().join(self.path), text).unwrap();
        self.read(job)
    }

    fn read(&mut self, job: Job) -> String {
        let before = self.points.len();
        let mut take = |logged: Logged| {
            let points = logged.points.into_iter();
            self.points.extend(
                points.map(|(one, _)| (one.name, one.step, f64::from_bits(one.value_bits))),
            );
            let kept = logged.kept_rows.iter();
            self.kept
                .extend(kept.map(|last| format!("{}@{}", last.name, last.step)));
            self.warnings.extend(logged.warning);
        };
        let changed = [(self.path.to_owned(), 0)].into_iter();
        self.tables.read(
            changed,
            (job, &WorkspacePlan::default()),
            &mut self.names,
            &mut take,
        );
        let news = self.points[before..].iter();
        Vec::from_iter(news.map(|(name, step, value)| format!("{name}@{step}={value}"))).join(" ")
    }

    fn assert_warned(&self, text: &str) {
        assert!(
            matches!(&self.warnings[..], [one] if one.contains(text)),
            "{:?}",
            self.warnings
        );
    }
}

/// The values of `loss` and `acc` at the steps 0, 1 and so on. They are few, so that they often repeat.
type Rows = Vec<(u8, Option<u8>)>;

fn rows() -> impl Strategy<Value = Rows> {
    prop::collection::vec((10..13_u8, prop::option::of(20..23_u8)), 1..8)
}

const HEADER: &str = "step,note,loss,acc\r\n";

fn text_of(rows: &Rows, first_step: usize) -> String {
    let row = |(step, (loss, acc)): (usize, &(u8, Option<u8>))| {
        let acc = acc.map(|acc| acc.to_string()).unwrap_or_default();
        format!("{step},\"é\n7,8,9\",{loss},{acc}\r\n")
    };
    (first_step..).zip(rows).map(row).collect()
}

fn points_of(rows: &Rows, first_step: usize) -> Vec<(String, i64, f64)> {
    let steps = i64::try_from(first_step).unwrap()..;
    let cells = steps
        .zip(rows)
        .flat_map(|(step, (loss, acc))| [("loss", step, Some(*loss)), ("acc", step, *acc)]);
    cells
        .filter_map(|(name, step, value)| Some((name.to_owned(), step, f64::from(value?))))
        .collect()
}

proptest! {
    /// The cuts are in any order, so they stand for appends and for rewrites that are read halfway.
    #[test]
    fn a_table_gives_each_point_once_whenever_it_is_read(
        path in prop::sample::select(&PATHS[..]),
        rows in rows(),
        cuts in prop::collection::vec(any::<prop::sample::Index>(), 0..6),
    ) {
        let text = format!("{HEADER}{}", text_of(&rows, 0));
        let mut attempt = Attempt::new(path, "");
        for cut in cuts {
            attempt.write(&text.as_bytes()[..cut.index(text.len())], Job::Running);
        }
        attempt.write(text.trim_end(), Job::Exited);
        prop_assert_eq!(attempt.points, points_of(&rows, 0));
        let filled = rows.iter().take_while(|(_, acc)| acc.is_some()).count();
        let has_ended = (1..rows.len()).contains(&filled) && rows[filled..].iter().all(|(_, acc)| acc.is_none());
        prop_assert_eq!(attempt.warnings.len(), usize::from(has_ended), "{:?}", attempt.warnings);
    }

    #[test]
    fn after_any_rewrites_the_record_ends_with_the_table_or_the_log_warns(
        path in prop::sample::select(&PATHS[..]),
        versions in prop::collection::vec(rows(), 1..5),
    ) {
        let mut attempt = Attempt::new(path, "");
        let mut text = String::new();
        for rows in &versions {
            text = format!("{HEADER}{}", text_of(rows, 0));
            attempt.write(&text, Job::Running);
        }
        attempt.write(&text, Job::Exited);
        let losses = |points: &[(String, i64, f64)]| {
            let name = points.iter().map(|one| &one.0).filter(|name| name.starts_with("loss")).max();
            BTreeMap::from_iter(points.iter().filter(|one| Some(&one.0) == name).map(|one| (one.1, one.2)))
        };
        let (mut recorded, expected) = (losses(&attempt.points), losses(&points_of(versions.last().unwrap(), 0)));
        let surplus = recorded.split_off(&i64::try_from(expected.len()).unwrap());
        prop_assert_eq!(recorded, expected);
        prop_assert!(surplus.is_empty() || attempt.warnings.iter().any(|line| line.contains("rows were removed")));
    }

    /// A rewrite that begins with the restored rows cannot be told from them, so those rows may count as the earlier attempt's.
    #[test]
    fn a_resumed_attempt_records_its_own_rows(
        path in prop::sample::select(&PATHS[..]),
        (restored, own) in (rows(), rows()),
        resumed_at in any::<prop::sample::Index>(),
        rewrites in any::<bool>(),
    ) {
        let first_step = resumed_at.index(restored.len()) + 1;
        let mut attempt = Attempt::new(path, &format!("{HEADER}{}", text_of(&restored, 0)));
        let kept = if rewrites { restored[..first_step].to_vec() } else { restored.clone() };
        attempt.write(format!("{HEADER}{}", text_of(&kept, 0)), Job::Running);
        prop_assert_eq!(attempt.points.len(), 0);
        attempt.write(format!("{HEADER}{}{}", text_of(&kept, 0), text_of(&own, first_step)), Job::Exited);

        let (expected, earlier) = (points_of(&own, first_step), points_of(&restored, 0));
        let repeated = expected.iter().take_while(|point| rewrites && earlier.contains(point)).count();
        // A sparse curve that repeats its first step is a second curve.
        prop_assume!(attempt.points.iter().all(|point| point.0 != "acc/2"));
        prop_assert!(expected.ends_with(&attempt.points), "{:?}", attempt.points);
        prop_assert!(attempt.points.len() >= expected.len() - repeated, "{:?}", attempt.points);
    }
}

#[test]
fn a_recomputed_or_added_column_repeats_no_other_column() {
    for path in PATHS {
        let mut attempt = Attempt::new(path, "");
        for (text, expected) in [
            ("step,acc,rel\n0,1,1\n", "acc@0=1 rel@0=1"),
            (
                "step,acc,rel\n0,1,0.5\n1,2,1\n",
                "rel@0=0.5 acc@1=2 rel@1=1",
            ),
            (
                "rank,step,acc,rel\n2,0,1,0.5\n1,1,2,1\n",
                "rank@0=2 rank@1=1",
            ),
            (
                "rank,step,acc,rel\n2,0,1,1\n1,1,2,1\n,1,3,\n",
                "rel@0=1 acc@1=3",
            ),
            ("rank,step,acc,rel\n2,0,1,1\n1,1,2,1\n", ""),
        ] {
            assert_eq!(attempt.write(text, Job::Running), expected);
        }
        assert_eq!(
            attempt.write("step,acc\n0,1\n1,2\n", Job::Exited),
            "acc@1=2"
        );
    }
}

#[test]
fn a_shorter_run_that_overwrites_the_table_gets_its_own_curves() {
    for path in PATHS {
        let mut attempt = Attempt::new(path, "");
        attempt.write("step,loss,lr\n0,9,1\n1,8,1\n2,7,1\n", Job::Running);
        assert_eq!(
            attempt.write("step,loss,lr\n0,5,1\n", Job::Running),
            "loss/2@0=5 lr/2@0=1"
        );
        assert_eq!(
            attempt.write("step,loss,lr\n0,5,1\n1,4,1\n", Job::Exited),
            "loss/2@1=4 lr/2@1=1"
        );
        attempt.assert_warned("overwritten");
    }
}

#[test]
fn a_file_that_holds_only_the_latest_row_is_one_curve() {
    let mut attempt = Attempt::new("log.csv", "");
    attempt.write("epoch,loss\n0,9\n", Job::Running);
    attempt.write("epoch,loss\n1,8\n", Job::Running);
    assert_eq!(attempt.write("epoch,loss\n2,7\n", Job::Exited), "loss@2=7");
    assert_eq!(attempt.warnings, Vec::<String>::new());
}

#[test]
fn a_torn_row_gives_no_point_and_a_warning() {
    for path in PATHS {
        let torn = "step,loss\n1,9\n1";
        let mut killed = Attempt::new(path, "");
        assert_eq!(killed.write(torn, Job::Killed), "loss@1=9");
        killed.assert_warned("no line break");

        let mut resumed = Attempt::new(path, torn);
        assert_eq!(
            resumed.write(format!("{torn}2,8\n3,7\n"), Job::Exited),
            "loss@3=7"
        );
        resumed.assert_warned("left unfinished");

        let mut crashed = Attempt::new(path, "");
        assert_eq!(
            crashed.write("step,loss\n1,9\n2,8\0\0\n3,7\n", Job::Exited),
            "loss@1=9 loss@3=7"
        );
        crashed.assert_warned("line 3");
    }
}

#[test]
fn a_resumed_attempt_records_the_later_steps_of_a_table_that_is_sorted_by_value() {
    let mut attempt = Attempt::new("results.csv", "epoch,acc\n1,9\n0,5\n");
    assert_eq!(
        attempt.write("epoch,acc\n1,9\n2,7\n0,5\n", Job::Exited),
        "acc@1=9 acc@2=7 acc@0=5"
    );
}

#[test]
fn a_short_table_whose_last_epoch_is_repeated_after_a_resume_is_still_a_curve() {
    let restored = "epoch,loss\n0,9\n1,8\n";
    let mut attempt = Attempt::new("log.csv", restored);
    assert_eq!(
        attempt.write(format!("{restored}1,7\n"), Job::Exited),
        "loss@1=7"
    );
}

#[test]
fn the_last_rows_of_a_rotated_or_deleted_table_are_read() {
    for path in PATHS {
        let mut attempt = Attempt::new(path, "");
        let file = attempt.work.path().join(path);
        attempt.write("step,loss\n0,9\n", Job::Running);
        std::fs::write(&file, "step,loss\n0,9\n1,8\n").unwrap();
        std::fs::rename(&file, file.with_extension("csv.1")).unwrap();
        assert_eq!(
            attempt.write("step,loss\n2,7\n", Job::Running),
            "loss@1=8 loss@2=7"
        );

        std::fs::write(&file, "step,loss\n2,7\n3,6").unwrap();
        std::fs::remove_file(&file).unwrap();
        assert_eq!(attempt.read(Job::Exited), "loss@3=6");
        assert_eq!(attempt.warnings, Vec::<String>::new());
    }
}

#[test]
fn restored_rows_are_kept_if_the_attempt_writes_to_their_table_without_going_back() {
    let restored = "epoch,loss,acc\n0,9,\n1,8,\n2,7,1\n3,6,\n";
    for (written, kept) in [
        (None, ""),
        (Some(restored.to_owned()), "acc@2 loss@3"),
        (Some("epoch,loss,acc\n0,9,\n1,8,\n".to_owned()), "loss@1"),
        (
            Some("epoch,loss,acc\n0,9,\n1,8,\n2,5,\n".to_owned()),
            "loss@1",
        ),
        (Some(format!("{restored}4,5,\n")), "acc@2 loss@3"),
        (Some(format!("{restored}3,5,\n")), ""),
        (Some(format!("{restored}2,5,\n")), ""),
        (Some(format!("{restored}0,5,\n1,4,\n")), ""),
    ] {
        let mut attempt = Attempt::new("log.csv", restored);
        match &written {
            Some(text) => attempt.write(text, Job::Exited),
            None => attempt.read(Job::Exited),
        };
        assert_eq!(attempt.kept.join(" "), kept, "{written:?}");
    }
}
