//! Names the curves of log files so that those of different directories do not mix, within an attempt or across attempts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use formats::events::{Scalar, is_event_file};
use formats::log_directory::{is_later_sibling, pattern_of};
use types::MetricPoint;

use super::{MAX_FILES, directory_of};

/// Keras and many scripts log the same tags in directories of these names.
const SPLITS: [&str; 5] = ["train", "validation", "val", "eval", "test"];
/// These name the split of a table too. Release 0.2 gave plain names to the other logs in such directories, and those stay.
const SPLITS_OF_TABLES: [&str; 4] = ["valid", "dev", "testing", "evaluation"];

const MAX_NAMED_OWNERS: usize = 10;
/// A table may have rounded the values of an event file.
const ROUNDING: f64 = 1e-3;

#[derive(Default)]
pub(super) struct Names {
    /// The metrics of earlier attempts.
    earlier: BTreeSet<String>,
    /// The first step of each tag and directory in the files of earlier attempts.
    restored: BTreeMap<(String, String), i64>,
    /// For each name, the directory that logged it first and whether it came from events.
    owners: BTreeMap<String, (String, bool)>,
    /// The first point of each tag, by its directory and whether it came from events. `None` if that curve copies another.
    firsts: BTreeMap<String, BTreeMap<(String, bool), Option<Scalar>>>,
    /// For each name, the tag that has it.
    tags: BTreeMap<String, String>,
    /// Those with a log in this attempt.
    directories: BTreeSet<String>,
    /// The results of [`Self::earlier_name`].
    continued: BTreeMap<(String, String), Option<String>>,
    /// For each directory, the names that it has logged after another.
    lost: BTreeMap<String, BTreeSet<String>>,
    /// The directories that the job's log has named as owners, and its lines that are not sent yet.
    named_owners: BTreeSet<String>,
    collisions: Vec<String>,
}

impl Names {
    pub(super) fn new(earlier: BTreeSet<String>) -> Self {
        Self {
            earlier,
            ..Self::default()
        }
    }

    /// Notes a scalar that an earlier attempt has recorded.
    pub(super) fn note_restored(&mut self, path: &str, scalar: &Scalar) {
        if self.restored.len() < MAX_FILES {
            let curve = (scalar.tag.clone(), directory_of(path).to_owned());
            self.restored.entry(curve).or_insert(scalar.step);
        }
    }

    /// The new lines for the job's log about names that two logs share.
    pub(super) fn take_collision(&mut self) -> Option<String> {
        (!self.collisions.is_empty()).then(|| std::mem::take(&mut self.collisions).join("\n"))
    }

    /// Whether the log has yet to name this owner.
    fn is_unnamed(&mut self, owner: &str) -> bool {
        self.named_owners.len() < MAX_NAMED_OWNERS && self.named_owners.insert(owner.to_owned())
    }

    /// A plain name usually means training, so the log says whose it is if another directory has the training's.
    fn note_plain_name(&mut self, tag: &str) {
        let owner_of = |name: &str| self.owners.get(name).map(|(owner, _)| owner.clone());
        if let (Some(owner), Some(training)) = (owner_of(tag), owner_of(&format!("train/{tag}")))
            && owner != training
            && self.is_unnamed(&owner)
        {
            self.collisions.push(format!(
                "the metric {tag} is that of ./{owner}; that of ./{training} is train/{tag} (shown once)"
            ));
        }
    }

    /// The directory that logs the same as this one and has the plain names, as with two models that train side by side. It also
    /// gets a name that this one logs first, or the plain names would mix the two.
    fn leader_of(&self, directory: &str) -> Option<&String> {
        let lost = self.lost.get(directory)?;
        let (leader, _) = self.owners.get(lost.first()?)?;
        let mut logged = (self.owners.iter())
            .filter(|(name, (owner, _))| owner == leader && self.tags.contains_key(*name));
        let depth = |directory: &str| Path::new(directory).iter().count();
        (depth(leader) == depth(directory) && logged.all(|(name, _)| lost.contains(name)))
            .then_some(leader)
    }

    /// A renamed directory keeps its names.
    pub(super) fn rename(&mut self, from: &str, to: &str) {
        for (owner, _) in self.owners.values_mut().filter(|(owner, _)| owner == from) {
            to.clone_into(owner);
        }
    }

    /// The name with a directory that earlier attempts gave to this curve, or would have given after those of its siblings. Otherwise
    /// the first fold that a resumed attempt runs would take the plain name, and replace the curve of fold 0.
    fn earlier_name(
        &mut self,
        directory: &str,
        Scalar { tag, step, .. }: &Scalar,
    ) -> Option<String> {
        let Self {
            earlier, restored, ..
        } = &*self;
        if earlier.is_empty() {
            return None;
        }
        let curve = (directory.to_owned(), tag.clone());
        if let Some(known) = self.continued.get(&curve) {
            return known.clone();
        }
        let starts = directory.match_indices('/').map(|(at, _)| at + 1);
        let mut names = [0]
            .into_iter()
            .chain(starts)
            .map(|at| format!("{}/{tag}", &directory[at..]));
        let is_claimed = |name: &String| {
            self.continued
                .values()
                .flatten()
                .any(|claimed| claimed == name)
        };
        let named = names.find_map(|name| {
            let key = pattern_of(&name);
            let same = earlier
                .get(&name)
                .or_else(|| earlier.iter().rfind(|known| pattern_of(known) == key));
            let follows = |known: &String| is_later_sibling(&key, &pattern_of(known));
            // A name such as `version_2` does not say whose curve it holds. Only later steps show that it is no new fold.
            let continues = |same: &String| {
                let is_anonymous =
                    !pattern_of(&name[..name.len() - tag.len()]).contains(char::is_alphanumeric);
                let mut firsts = restored.iter().filter(|((known, directory), _)| {
                    known == tag && format!("{directory}/{tag}").ends_with(same)
                });
                *same == name || !is_anonymous || firsts.any(|(_, first)| first < step)
            };
            match same {
                Some(same) if !is_claimed(same) && continues(same) => Some(same.clone()),
                Some(_) => Some(name),
                None => earlier.iter().any(follows).then_some(name),
            }
        });
        // Only the plain name exists so far. Another directory continues that curve only if it goes on with later steps.
        let name = named.or_else(|| {
            let curves = restored.iter().filter(|((known, _), _)| known == tag);
            let own = pattern_of(directory);
            if curves
                .clone()
                .any(|((_, known), _)| pattern_of(known) == own)
            {
                return None;
            }
            let ((_, owner), _) = curves.clone().find(|(_, first)| step <= *first)?;
            Some(name_beside(owner, directory, tag))
        });
        self.continued.insert(curve, name.clone());
        name
    }

    /// Notes a log before its points are named.
    pub(super) fn note_file(&mut self, path: &str) {
        if self.directories.len() < MAX_FILES {
            self.directories.insert(directory_of(path).to_owned());
        }
    }

    /// `add_hparams` writes below the writer's directory, into one that is named by the time, such as `1767225600.5`.
    pub(super) fn is_of_hparams(&self, path: &str) -> bool {
        let directory = directory_of(path);
        let name = directory.rsplit('/').next().unwrap_or_default();
        let is_time = name.contains('.') && name.parse().is_ok_and(|seconds: f64| seconds > 1e9);
        is_time && self.directories.contains(directory_of(directory))
    }

    /// `add_scalars("loss", {"train": …})` logs the tag `loss` in `loss_train`, or with tensorboardX in `loss/train`. The writer's own file
    /// above it tells that from an experiment named `loss_focal`.
    fn series_of<'a>(&self, directory: &'a str, tag: &str) -> Option<&'a str> {
        let prefixes = [format!("{}_", tag.replace('/', "_")), format!("{tag}/")];
        // tensorboardX replaces signs such as `@` and spaces in the tag, but not in the directory.
        let is_sign = |letter: char| {
            letter.is_ascii() && !letter.is_alphanumeric() && !"-/.".contains(letter)
        };
        let cleaned = directory.replace(is_sign, "_");
        let starts = directory
            .rmatch_indices('/')
            .map(|(at, _)| at + 1)
            .chain([0]);
        starts.into_iter().find_map(|at| {
            let is_start = |prefix: &&String| {
                directory[at..].starts_with(*prefix) || cleaned[at..].starts_with(*prefix)
            };
            let series = &directory[at + prefixes.iter().find(is_start)?.len()..];
            let has_writer = self
                .directories
                .contains(directory[..at].trim_end_matches('/'));
            has_writer.then_some(series)
        })
    }

    /// `CatBoost` logs its evaluation sets in `test`, `test1` and so on beside `learn`. The tags of all but the last end in their number.
    fn is_set_of_catboost(&self, directory: &str) -> bool {
        let above = directory
            .trim_end_matches(char::is_numeric)
            .strip_suffix("test");
        above.is_some_and(|above| self.directories.contains(&format!("{above}learn")))
    }

    /// The name of a curve, unless another log has it.
    fn usual_name(&self, path: &str, tag: &str) -> String {
        let directory = directory_of(path);
        let (run, is_split) = run_of(path, tag);
        let series = self
            .series_of(directory, tag)
            .filter(|_| is_event_file(path));
        match series {
            Some(series) => format!("{tag}/{series}"),
            None if self.is_set_of_catboost(directory) => {
                let is_number = |(_, end): &(&str, &str)| end.parse::<u32>().is_ok();
                let numbered = tag.rsplit_once(':').filter(is_number);
                format!("{run}/{}", numbered.map_or(tag, |(plain, _)| plain))
            }
            None if is_split && !starts_with_word(tag, run) => format!("{run}/{tag}"),
            None => tag.to_owned(),
        }
    }

    /// Whether its curve starts as one of the other format does, as with two loggers of one trainer.
    fn is_copy(&mut self, path: &str, scalar: &Scalar) -> bool {
        let own = (directory_of(path).to_owned(), is_event_file(path));
        if self.firsts.len() >= MAX_FILES {
            return false;
        }
        let curves = self.firsts.entry(scalar.tag.clone()).or_default();
        if let Some(first) = curves.get(&own) {
            return first.is_none();
        }
        let is_same = |other: &Scalar| {
            let is_far =
                (other.value - scalar.value).abs() > ROUNDING * scalar.value.abs().max(0.1);
            other.step == scalar.step && !is_far
        };
        let mut others = curves
            .iter()
            .filter(|((_, from_events), _)| *from_events != own.1);
        let is_copy = others.any(|(_, first)| first.as_ref().is_some_and(is_same));
        curves.insert(own, (!is_copy).then(|| scalar.clone()));
        is_copy
    }

    /// `None` if a logger of the other format reports the same curve.
    pub(super) fn point(&mut self, path: &str, scalar: &Scalar) -> Option<MetricPoint> {
        if self.is_copy(path, scalar) {
            return None;
        }
        let (directory, tag) = (directory_of(path), &scalar.tag);
        let mut name = self.usual_name(path, tag);
        if let Some(earlier) = self
            .earlier_name(directory, scalar)
            .filter(|earlier| *earlier != name)
        {
            name = earlier;
        } else if self.owners.len() < MAX_FILES {
            if !self.owners.contains_key(&name) {
                let leader = self
                    .leader_of(directory)
                    .filter(|_| name == *tag && !self.is_of_hparams(path));
                let owner = leader.map_or(directory, String::as_str).to_owned();
                self.owners
                    .insert(name.clone(), (owner, is_event_file(path)));
                self.note_plain_name(tag);
            }
            let (owner, from_events) = self.owners[&name].clone();
            let own = (directory.to_owned(), is_event_file(path));
            if (&owner, from_events) != (&own.0, own.1) {
                let format = if own.1 { "tensorboard" } else { "csv" };
                let beside = match owner == directory {
                    true => format!("{format}/{tag}"),
                    false => name_beside(&owner, directory, tag),
                };
                let plain = std::mem::replace(&mut name, beside);
                let (holder, from_events) = self.owners.entry(name.clone()).or_insert(own);
                if holder != directory {
                    name = format!("./{directory}/{tag}").replace("//", "/");
                } else if *from_events != is_event_file(path) {
                    name = format!("{format}/{name}");
                }
                if self.is_unnamed(&owner) {
                    self.collisions.push(format!(
                        "the metric {plain} is that of ./{owner}, which logged it first; that of ./{directory} is {name} (shown once)"
                    ));
                }
                self.lost
                    .entry(directory.to_owned())
                    .or_default()
                    .insert(plain);
            }
        }
        // In `train/`, the tags `loss` and `train/loss` both lead to the name `train/loss`.
        if self.tags.len() < MAX_FILES && !self.tags.contains_key(&name) {
            self.tags.insert(name.clone(), tag.clone());
        }
        if self.tags.get(&name).is_some_and(|owner| owner != tag) {
            name = format!("./{directory}/{tag}").replace("//", "/");
        }
        Some(MetricPoint {
            name,
            step: scalar.step,
            value_bits: scalar.value.to_bits(),
        })
    }
}

/// The word in a log's path that may name the split of `tag`, and whether it does.
fn run_of<'a>(path: &'a str, tag: &str) -> (&'a str, bool) {
    let directory = directory_of(path);
    let is_table = path.ends_with("/table");
    let run = match is_table {
        true => split_of_table(directory, tag),
        false => directory.rsplit('/').next().unwrap_or_default(),
    };
    let is_of_table = is_table && SPLITS_OF_TABLES.contains(&run) && has_no_split(tag);
    (run, SPLITS.contains(&run) || is_of_table)
}

fn has_no_split(tag: &str) -> bool {
    let tag = tag.to_lowercase();
    SPLITS.iter().all(|split| !tag.contains(split))
}

/// The word in a table's path, which has no extension, that may name the split of its column `tag`.
fn split_of_table<'a>(table: &'a str, tag: &str) -> &'a str {
    const CONTENTS: [&str; 7] = [
        "log", "logs", "metrics", "results", "history", "scores", "error",
    ];
    // DVCLive writes `val/acc` to the column `acc` of `val/acc.tsv`.
    let name = table
        .rsplit('/')
        .find(|part| *part != tag)
        .unwrap_or_default();
    match name.split_once(['_', '-']) {
        // A plain name means training, and `train_log.csv` often has both splits.
        Some((split, rest))
            if has_no_split(tag)
                && split != "train"
                && (rest == tag || CONTENTS.contains(&rest)) =>
        {
            split
        }
        _ => name,
    }
}

/// `val_loss` and `validation/loss` start with the word `val`, but `value_loss` does not.
fn starts_with_word(tag: &str, split: &str) -> bool {
    const ENDINGS: [&str; 5] = ["", "id", "idation", "uation", "ing"];
    tag.strip_prefix(split).is_some_and(|rest| {
        let mut word = rest.split(|c: char| !c.is_ascii_lowercase());
        word.next().is_some_and(|end| ENDINGS.contains(&end))
    })
}

/// The tag, below the part of `directory` that differs from `owner`.
fn name_beside(owner: &str, directory: &str, tag: &str) -> String {
    let pairs = owner.split('/').zip(directory.split('/'));
    let common = pairs.take_while(|(a, b)| a == b).count();
    // A directory above the owner keeps its last part.
    let parts = directory.split('/');
    let common = common.min(parts.clone().count() - 1);
    let own: Vec<&str> = parts
        .skip(common)
        .map(|part| if part.is_empty() { "." } else { part })
        .chain([tag])
        .collect();
    own.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plain_names_are_those_of_one_model_or_the_log_says_whose_they_are() {
        let named = |logged: &[(&str, &str)]| {
            let mut names = Names::default();
            let name = |(directory, tag): &(&str, &str)| {
                let scalar = Scalar::new((*tag).to_owned(), 0, 0.0);
                names
                    .point(&format!("{directory}/x.tfevents"), &scalar)
                    .unwrap()
                    .name
            };
            let all = Vec::from_iter(logged.iter().map(name)).join(" ");
            (all, names.take_collision().unwrap())
        };
        let (side_by_side, _) = named(&[
            ("a", "loss"),
            ("b", "loss"),
            ("b", "acc"),
            ("a", "acc"),
            ("b", "acc"),
        ]);
        assert_eq!(side_by_side, "loss b/loss b/acc acc b/acc");
        let (evaluation, _) = named(&[("a", "loss"), ("a", "lr"), ("b", "loss"), ("b", "acc")]);
        assert_eq!(evaluation, "loss lr b/loss acc");
        let (_, log) = named(&[("a", "loss"), ("b", "acc"), ("b", "loss"), ("a", "acc")]);
        assert!(
            log.contains("loss is that of ./a") && log.contains("acc is that of ./b"),
            "{log}"
        );
    }

    #[test]
    fn a_log_of_the_other_format_is_dropped_only_if_it_has_the_same_curve() {
        let mut names = Names::default();
        let given = [
            ("a/x.tfevents", 0.123_456),
            ("csv/a/metrics.csv", 0.1235),
            ("a/metrics.csv", 7.0),
            ("b/metrics.csv", 2.0),
            ("b/x.tfevents", 2.0),
            ("csv/a/metrics.csv", 0.1),
        ]
        .map(|(path, value)| {
            let point = names.point(path, &Scalar::new("loss".to_owned(), 0, value));
            point.map(|point| point.name).unwrap_or_default()
        });
        assert_eq!(given, ["loss", "", "csv/loss", "b/loss", "", ""]);
    }

    #[test]
    fn a_series_keeps_its_name_where_tensorboardx_has_cleaned_the_tag() {
        let mut names = Names::default();
        names.note_file("runs/x.tfevents");
        for (directory, tag, name) in [
            ("Recall@K/5", "Recall_K", "Recall_K/5"),
            ("dice score/left lobe", "dice_score", "dice_score/left lobe"),
        ] {
            let path = format!("runs/{directory}/x.tfevents");
            let point = names.point(&path, &Scalar::new(tag.to_owned(), 0, 0.0));
            assert_eq!(point.unwrap().name, name);
        }
    }

    #[test]
    fn curves_of_different_directories_get_different_names() {
        let mut names = Names::default();
        names.note_file("runs/today/x.tfevents");
        let scalar = Scalar::new("loss".to_owned(), 0, 0.0);
        for (path, name) in [
            ("runs/today/fold0/x.tfevents", Some("loss")),
            ("runs/today/fold1/x.tfevents", Some("fold1/loss")),
            ("runs/today/loss_a/x.tfevents", Some("loss/a")),
            ("runs/today/loss/b/x.tfevents", Some("loss/b")),
            (
                "runs/today/loss/val/liver/x.tfevents",
                Some("loss/val/liver"),
            ),
            (
                "runs/today/loss_val/tumor/x.tfevents",
                Some("loss/val/tumor"),
            ),
            ("logs/validation/x.tfevents", Some("validation/loss")),
            ("runs/today/x.tfevents", Some("today/loss")),
            ("fold1/x.tfevents", Some("./fold1/loss")),
            ("x.tfevents", Some("./loss")),
            ("runs/today/fold1/x.tfevents", Some("fold1/loss")),
            ("csv/metrics.csv", None),
        ] {
            assert_eq!(
                names
                    .point(path, &scalar)
                    .map(|point| point.name)
                    .as_deref(),
                name
            );
        }
    }

    #[test]
    fn a_tag_gets_the_name_of_its_split_unless_it_starts_with_that_word() {
        let mut names = Names::default();
        let given = ["value_loss", "val_acc", "validation/f1", "valDice"].map(|tag| {
            let scalar = Scalar::new(tag.to_owned(), 0, 0.0);
            names.point("val/x.tfevents", &scalar).unwrap().name
        });
        assert_eq!(
            given,
            ["val/value_loss", "val_acc", "validation/f1", "valDice"]
        );
    }

    #[test]
    fn each_evaluation_set_of_catboost_has_the_name_that_it_prints() {
        let mut names = Names::default();
        names.note_file("info/learn/x.tfevents");
        let given = [
            ("info/test", "AUC:0"),
            ("info/test1", "AUC"),
            ("test2", "AUC"),
        ]
        .map(|(directory, tag)| {
            let scalar = Scalar::new(tag.to_owned(), 0, 0.0);
            names
                .point(&format!("{directory}/x.tfevents"), &scalar)
                .unwrap()
                .name
        });
        assert_eq!(given, ["test/AUC", "test1/AUC", "AUC"]);
    }

    #[test]
    fn a_table_gets_the_split_that_its_path_names() {
        let mut names = Names::default();
        let scalar = Scalar::new("loss".to_owned(), 0, 0.0);
        let given = [
            "runs/train/results",
            "live/train/loss",
            "live/val/loss",
            "test_error",
            "valid",
            "dev_log",
        ]
        .map(|table| {
            names
                .point(&format!("{table}/table"), &scalar)
                .unwrap()
                .name
        });
        assert_eq!(
            given,
            [
                "loss",
                "train/loss",
                "val/loss",
                "test/loss",
                "valid/loss",
                "dev/loss"
            ]
        );
    }

    #[test]
    fn the_log_says_whose_a_plain_name_is_if_it_is_not_that_of_training() {
        for [first, second] in [
            ["train/x.tfevents", "valid/x.tfevents"],
            ["heldout/table", "train/table"],
        ] {
            let mut names = Names::default();
            for path in [first, second] {
                names.point(path, &Scalar::new("loss".to_owned(), 0, 0.0));
            }
            let note = names.take_collision().unwrap();
            assert!(note.contains("that of ./train is train/loss"), "{note}");
        }
    }

    #[test]
    fn a_directory_that_is_named_after_a_metric_does_not_rename_it() {
        for path in [
            "runs/loss_focal/x.tfevents",
            "out/loss_focal/metrics.csv",
            "loss_history/table",
        ] {
            let mut names = Names::default();
            names.note_file("out/x.tfevents");
            names.note_file(path);
            let point = names.point(path, &Scalar::new("loss".to_owned(), 0, 0.0));
            assert_eq!(point.unwrap().name, "loss", "{path}");
        }
    }

    #[test]
    fn different_tags_get_different_names() {
        let mut names = Names::default();
        let given = ["loss", "train/loss", "loss"].map(|tag| {
            let (tag, step, value) = (tag.to_owned(), 0, 0.0);
            names
                .point("train/x.tfevents", &Scalar::new(tag, step, value))
                .unwrap()
                .name
        });
        assert_eq!(given, ["train/loss", "./train/train/loss", "train/loss"]);
    }

    #[test]
    fn a_resumed_attempt_takes_the_plain_name_only_to_continue_its_curve() {
        let scalar = |step| Scalar::new("loss".to_owned(), step, 0.0);
        for (before, after, step, name) in [
            ("fold0", "fold1", 0, "fold1/loss"),
            ("fold0", "fold0", 0, "loss"),
            ("PPO_1", "PPO_2", 500, "loss"),
            ("version_0", "version_1", 0, "loss"),
            ("resnet", "vit", 0, "vit/loss"),
            (
                "Dec28_23-27-01_a_fold0",
                "Dec28_23-29-11_b_fold0",
                0,
                "loss",
            ),
            (
                "Dec28_23-27-01_a_fold0",
                "Dec28_23-29-11_a_fold1",
                0,
                "Dec28_23-29-11_a_fold1/loss",
            ),
            (
                "fold0_20261228-232701",
                "fold1_20261228-232911",
                0,
                "fold1_20261228-232911/loss",
            ),
            ("2026-12-28/23-27-01", "2026-12-28/23-29-11", 0, "loss"),
        ] {
            let mut names = Names::new(["loss".to_owned()].into());
            names.note_restored(&format!("runs/{before}/a.tfevents"), &scalar(0));
            let point = names.point(&format!("runs/{after}/b.tfevents"), &scalar(step));
            assert_eq!(point.unwrap().name, name);
        }
    }

    #[test]
    fn one_directory_at_most_continues_an_earlier_name_and_only_with_later_steps() {
        let scalar = |step| Scalar::new("loss".to_owned(), step, 0.0);
        for (step, first) in [(50, "version_1/loss"), (5, "version_2/loss")] {
            let mut names = Names::new(["loss", "version_1/loss"].map(str::to_owned).into());
            names.note_restored("version_1/a.tfevents", &scalar(5));
            let given = ["version_2", "version_3"].map(|run| {
                names
                    .point(&format!("{run}/a.tfevents"), &scalar(step))
                    .unwrap()
                    .name
            });
            assert_eq!(given, [first, "version_3/loss"]);
        }
    }
}
