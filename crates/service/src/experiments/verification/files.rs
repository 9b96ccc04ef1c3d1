//! Which output files a verification compares, and how.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use api::VerifiedOutput;
use formats::events::{EventReader, Scalar, is_event_file};
use formats::table::Table;
use state_machine::Experiment;
use types::ExperimentSpec;

use super::judge::{DIFFERENT, IN_FILE, Key, LEFT_OUT, Points};
use super::results::Results;
use super::{tables, texts};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::views::outputs::holds;

/// Hashes by rank and path.
type Files = BTreeMap<Key, String>;

/// Largest JSON or CSV file that is compared by its values.
const MAX_TABLE_BYTES: u64 = 4 << 20;

/// A compressed file is judged as its content would be.
fn content_path(path: &str) -> &str {
    path.trim_suffix(".gz")
}

pub(super) fn is_checkpoint(spec: &ExperimentSpec, path: &str) -> bool {
    let directory = &spec.policy.checkpoint_directory;
    !directory.is_empty() && Path::new(path).starts_with(directory)
}

/// None if the file is unreadable, too large or no text.
fn small_text(file: impl Read) -> Option<String> {
    let mut bytes = Vec::new();
    let length = file.take(MAX_TABLE_BYTES + 1).read_to_end(&mut bytes);
    let is_read = length.is_ok_and(|length| length as u64 <= MAX_TABLE_BYTES);
    formats::text::decode(&bytes).into_iter().find(|_| is_read)
}

impl Handle {
    /// Judges the JSON, CSV and result files that differ by their values, except for checkpoints and `metrics.csv`.
    pub(super) async fn compare_tables(
        &self,
        spec: &ExperimentSpec,
        outputs: &mut [VerifiedOutput],
    ) -> Result<(), ServiceError> {
        for output in outputs {
            let path = content_path(&output.path);
            let is_compressed = path != output.path;
            let read = async |hash: &str| {
                let Ok(hash) = hash.parse() else {
                    return Ok(None);
                };
                let file = self.read_blob(hash).await?.1.into_std().await;
                let text = tokio::task::spawn_blocking(move || match is_compressed {
                    true => small_text(formats::archive::gunzipped(file)),
                    false => small_text(file),
                });
                Ok::<_, ServiceError>(text.await.into_iter().flatten().next())
            };
            let is_left_out = output.verdict == LEFT_OUT;
            let is_text = is_left_out && texts::is_result(path);
            // With steps, its values are compared as metrics, with their tolerances.
            let is_log = |text: &str| {
                let has_steps =
                    || Table::parse(text).is_ok_and(|table| table.column("step").is_some());
                is_left_out && Path::new(&output.path).ends_with("metrics.csv") && has_steps()
            };
            if ![DIFFERENT, LEFT_OUT].contains(&output.verdict.as_str())
                || !is_text && !tables::is_readable(path)
                || is_left_out && is_checkpoint(spec, path)
            {
                continue;
            }
            let verdict = match (read(&output.original).await?, read(&output.repeat).await?) {
                (Some(original), _) if is_log(&original) => None,
                (Some(original), Some(repeat)) if is_text => texts::verdict(&original, &repeat),
                (Some(original), Some(repeat)) => tables::verdict(path, &original, &repeat),
                // It is missing or too large, so nothing shows that only its times differ.
                _ => Some(DIFFERENT),
            };
            if let Some(verdict) = verdict {
                verdict.clone_into(&mut output.verdict);
            }
        }
        Ok(())
    }

    /// Event files differ in their names and timestamps, so their scalars are compared instead. Most are among the recorded
    /// metrics already; those of an experiment from release 0.1 are not. Whatever else they hold is named as left out, unless
    /// it is among the recorded media.
    pub(super) async fn replace_event_files(
        &self,
        results: &mut Results,
        was_retried: bool,
    ) -> Result<(), ServiceError> {
        let Results {
            files,
            points,
            from_files,
            hidden,
            media,
            left_out,
            ..
        } = results;
        let recorded: BTreeSet<Key> = points.keys().cloned().collect();
        let events: Vec<_> = files
            .extract_if(.., |(_, path), _| is_event_file(path))
            .collect();
        for ((rank, _), hash) in events {
            let Ok(hash) = hash.parse() else {
                continue; // A link or a directory.
            };
            let file = self.read_blob(hash).await?.1.into_std().await;
            let read = tokio::task::spawn_blocking(move || contents(file));
            let read = read.await.map_err(std::io::Error::other).flatten();
            let (scalars, others) = read.map_err(|error| {
                ServiceError::new(ErrorKind::Internal, "outputs", error.to_string())
            })?;
            let is_compared = |name: &String| media.contains_key(&(rank, name.clone()));
            left_out.extend(others.into_iter().filter(|name| !is_compared(name)));
            let mut by_tag: BTreeMap<String, Points> = BTreeMap::new();
            for scalar in scalars {
                by_tag
                    .entry(scalar.tag)
                    .or_default()
                    .push((scalar.step, scalar.value));
            }
            // A recorded name may have a directory before or after its tag.
            let is_named = |(of, name): &Key, tag: &str| {
                *of == rank
                    && (name == tag
                        || name.starts_with(&format!("{tag}/"))
                        || name.ends_with(&format!("/{tag}")))
            };
            for (tag, scalars) in by_tag {
                let curves = from_files
                    .iter()
                    .filter(|key| is_named(key, &tag))
                    .filter_map(|key| points.get(key));
                let known: BTreeSet<_> = curves
                    .flatten()
                    .map(|(step, value)| (*step, value.to_bits()))
                    .collect();
                if !recorded.iter().any(|key| is_named(key, &tag)) {
                    points.entry((rank, tag)).or_default().extend(scalars);
                } else if scalars
                    .iter()
                    .all(|(step, value)| known.contains(&(*step, value.to_bits())))
                {
                    // They are the recorded points.
                } else if was_retried {
                    left_out.push(format!("{tag}{IN_FILE}"));
                } else {
                    hidden
                        .entry((rank, format!("{tag}{IN_FILE}")))
                        .or_default()
                        .extend(scalars);
                }
            }
        }
        Ok(())
    }
}

/// The scalars of an event file, and the names of everything else in it.
fn contents(mut file: std::fs::File) -> std::io::Result<(Vec<Scalar>, BTreeSet<String>)> {
    let (mut reader, mut scalars, mut others) =
        (EventReader::default(), Vec::new(), BTreeSet::new());
    loop {
        let batch = reader.read_batch(&mut file, super::MAX_POINTS)?;
        others.extend(
            batch
                .unread
                .iter()
                .map(|name| format!("TensorBoard's {name}")),
        );
        if batch.is_empty() {
            return Ok((scalars, others));
        }
        if batch.oversized + batch.damaged > 0 {
            others.insert("TensorBoard's damaged entries or those over 32 MiB".to_owned());
        }
        others.extend(batch.items.iter().map(|item| {
            let kind = format!("{:?}", item.kind).to_lowercase();
            let tag = item.tag.trim_suffix("/text_summary");
            format!("{kind} {tag}")
        }));
        if scalars.len() < super::MAX_POINTS {
            scalars.extend(batch.scalars);
        }
    }
}

/// A path without its times and ids, which differ from run to run. A number such as the 0.93 in `acc0.93.pt` is a result, and stays.
pub(super) fn pattern_of(path: &str) -> String {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    let mut parts = Vec::new();
    for part in directory.split('/').filter(|part| !part.is_empty()) {
        parts.push(match without_numbers(&without_ids(part)) {
            Some(pattern) if pattern.contains(|letter: char| letter.is_ascii_digit()) => pattern,
            Some(_) => "*".to_owned(),
            None if is_random_word(part) => "*".to_owned(),
            None => part.to_owned(),
        });
    }
    // The step in the name of an MLflow image is a result.
    let (kept, rest) = name.split_at(
        name.find("timestamp")
            .filter(|at| name[..*at].contains("step"))
            .unwrap_or(0),
    );
    let rest = without_numbers(&without_ids(rest)).unwrap_or_else(|| rest.to_owned());
    parts.push(format!("{kept}{rest}"));
    parts.join("/")
}

/// A name with `*` for its integers, if they have enough digits to be a time or an id.
fn without_numbers(name: &str) -> Option<String> {
    let (pattern, digits) = numbers_as_stars(name);
    (digits >= 6).then_some(pattern)
}

/// A name with `*` for its integers, and the number of their digits.
fn numbers_as_stars(name: &str) -> (String, usize) {
    let digits_of = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let (mut pattern, mut rest, mut replaced) = (String::new(), name, 0);
    while let Some(start) = rest.find(|letter: char| letter.is_ascii_digit()) {
        let (before, number) = rest.split_at(start);
        let whole = digits_of(number);
        let decimals = number[whole..].strip_prefix('.').map_or(0, digits_of);
        // Seconds have a fraction too, but they have two digits and follow the minutes.
        let is_result =
            decimals > 0 && (whole == 1 || whole < 4 && before.contains(char::is_alphabetic));
        let (number, after) = number.split_at(if is_result {
            whole + 1 + decimals
        } else {
            whole
        });
        pattern.extend([before, if is_result { number } else { "*" }]);
        replaced += if is_result { 0 } else { whole };
        rest = after;
    }
    (pattern + rest, replaced)
}

/// Such as `iw8ucbukgm`. Unlike in `epoch120` or `resnet50`, a letter follows a digit.
fn is_random_word(name: &str) -> bool {
    name.len() >= 8
        && !["epoch", "step", "iter", "fold", "seed", "layer"]
            .iter()
            .any(|counter| name.contains(counter))
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric())
        && (name.as_bytes().windows(2))
            .any(|pair| pair[0].is_ascii_digit() && pair[1].is_ascii_alphabetic())
}

/// Replaces UUIDs, and hexadecimal ids such as `uuid4().hex[:8]`, with a number.
fn without_ids(name: &str) -> String {
    let name = without_uuid(name);
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric();
    let replaced = name.split_inclusive(is_separator).flat_map(|part| {
        let (word, end) = part.split_at(part.trim_end_matches(is_separator).len());
        let is_id = word.len() >= 8
            && word.bytes().all(|digit| digit.is_ascii_hexdigit())
            && word.contains(char::is_alphabetic);
        [if is_id { "000000" } else { word }, end]
    });
    replaced.collect()
}

/// MLflow puts one into the name of each image.
fn without_uuid(name: &str) -> String {
    let is_uuid = |window: &[u8]| {
        let mut bytes = window.iter().enumerate();
        bytes.all(|(at, byte)| {
            if [8, 13, 18, 23].contains(&at) {
                *byte == b'-'
            } else {
                byte.is_ascii_alphanumeric()
            }
        })
    };
    match name.as_bytes().windows(36).position(is_uuid) {
        Some(at) => format!("{}000000{}", &name[..at], &name[at + 36..]),
        None => name.to_owned(),
    }
}

/// The same as [`pair_by_pattern`] for metrics that are named after their directories.
pub(super) fn pair_metrics(
    original: &mut BTreeMap<Key, Points>,
    repeat: &mut BTreeMap<Key, Points>,
    jobs: [&Experiment; 2],
) -> Vec<String> {
    let [mut first, mut second] = [&*original, &*repeat].map(|all| {
        all.keys()
            .map(|key| (key.clone(), key.1.clone()))
            .collect::<Files>()
    });
    // Digits in a metric's own name may be a result.
    for names in [&mut first, &mut second] {
        names.retain(|(_, name), _| pattern_of(name).rsplit('/').next() == name.rsplit('/').next());
    }
    let renamed = pair_by_pattern(&mut first, &mut second, jobs);
    for (all, names) in [(original, first), (repeat, second)] {
        for ((rank, name), former) in names {
            let points = all.remove(&(rank, former));
            all.extend(points.map(|points| ((rank, name), points)));
        }
    }
    renamed
}

/// Each attempt of a retried job may write to a directory of its own, named by time. If `other` has fewer files of a pattern, the
/// newest are compared.
pub(super) fn leave_out_abandoned(own: &mut Results, other: &Files, job: &Experiment) {
    let earlier_attempts = job.attempts.len().saturating_sub(1);
    let mut groups: BTreeMap<Key, (Vec<Key>, usize)> = BTreeMap::new();
    for key in own
        .files
        .keys()
        .filter(|key| earlier_attempts > 0 && !other.contains_key(key))
    {
        groups
            .entry((key.0, pattern_of(&key.1)))
            .or_default()
            .0
            .push(key.clone());
    }
    for (rank, path) in other.keys().filter(|key| !own.files.contains_key(key)) {
        groups
            .entry((*rank, pattern_of(path)))
            .and_modify(|(_, count)| *count += 1);
    }
    for (keys, count) in groups.into_values().filter(|(_, count)| *count > 0) {
        for key in &keys[..keys.len().saturating_sub(count)] {
            own.files.remove(key);
            own.left_out
                .push(format!("{} (probably of an earlier attempt)", key.1));
        }
    }
}

/// The pattern of a model that the other run has with the same content, under a short id that [`pattern_of`] would keep.
fn of_renumbered_model((rank, path): (u32, &str), own: &Files, other: &Files) -> Option<String> {
    if holds(path) != "model" || pattern_of(path) != path {
        return None;
    }
    // A shorter number is a size or an epoch, as in `resnet18`.
    let without_id = |path: &str| {
        let (directory, name) = path.split_at(path.rfind('/').unwrap_or(0));
        let (name, digits) = numbers_as_stars(name);
        (digits >= 4).then(|| format!("{directory}{name}"))
    };
    let pattern = without_id(path)?;
    let content = &own[&(rank, path.to_owned())];
    let mut twins = other
        .iter()
        .filter(|(key, hash)| *hash == content && key.0 == rank && !own.contains_key(key));
    twins
        .any(|((_, twin), _)| without_id(twin).as_ref() == Some(&pattern))
        .then_some(pattern)
}

/// Gives the same name to files of the two runs whose paths differ only in times and ids. Returns the names that may be results.
pub(super) fn pair_by_pattern(
    original: &mut Files,
    repeat: &mut Files,
    jobs: [&Experiment; 2],
) -> Vec<String> {
    let mut renamed = Vec::new();
    let mut groups: BTreeMap<Key, [Vec<String>; 2]> = BTreeMap::new();
    for (side, (own, other)) in [(&*original, &*repeat), (&*repeat, &*original)]
        .into_iter()
        .enumerate()
    {
        for (rank, path) in own.keys().filter(|key| !other.contains_key(key)) {
            let pattern =
                of_renumbered_model((*rank, path), own, other).unwrap_or_else(|| pattern_of(path));
            groups.entry((*rank, pattern)).or_default()[side].push(path.clone());
        }
    }
    for ((rank, pattern), mut paths) in groups {
        // Unlike times, random ids have no order, so the content decides among them.
        for (paths, files) in paths.iter_mut().zip([&*original, &*repeat]) {
            paths.sort_by_cached_key(|path| {
                (without_ids(path), files[&(rank, path.clone())].clone())
            });
        }
        for (number, pair) in (1..).zip(paths[0].iter().zip(&paths[1])) {
            let name = if number == 1 {
                pattern.clone()
            } else {
                pattern.replacen('*', &format!("*{number}"), 1)
            };
            for (files, path) in [(&mut *original, pair.0), (&mut *repeat, pair.1)] {
                let content = files.remove(&(rank, path.clone()));
                files.extend(content.map(|content| ((rank, name.clone()), content)));
            }
            renamed.extend(differing_names(pair.0, pair.1, jobs));
        }
    }
    renamed
}

/// Describes the first parts of two paths that differ, unless they are directories named by the time of their job, or images named by MLflow.
/// Any other number may be a result, such as the best step or a patient's id.
fn differing_names(original: &str, repeat: &str, jobs: [&Experiment; 2]) -> Option<String> {
    let parts = original
        .split_inclusive('/')
        .zip(repeat.split_inclusive('/'));
    let (mut one_path, mut other_path) = (String::new(), String::new());
    for (one, other) in parts {
        one_path.push_str(one);
        other_path.push_str(other);
        let is_incidental = match one.ends_with('/') {
            true => without_own_times(one, jobs[0]) == without_own_times(other, jobs[1]),
            false => one
                .find("timestamp")
                .is_some_and(|at| one[..at].contains("step")),
        };
        if one != other && !is_incidental {
            return Some(format!(
                "the name of {one_path} ({other_path} in the repetition)"
            ));
        }
    }
    None
}

/// A date or Unix time that is far from the job's own is a setting, a result or an id.
fn without_own_times(directory: &str, job: &Experiment) -> String {
    // A date stands for its midnight, in any time zone.
    const MARGIN_SECONDS: u64 = 2 * 86_400;
    let is_near = |seconds: u64| {
        job.attempts.iter().any(|attempt| {
            let end = attempt.end.as_ref().map_or(attempt.placed_at, |end| end.at);
            let first = (attempt.placed_at.0 / 1_000).saturating_sub(MARGIN_SECONDS);
            (first..=end.0 / 1_000 + MARGIN_SECONDS).contains(&seconds)
        })
    };
    formats::log_directory::pattern_where(directory, |found| {
        let digits = found.replace(|letter: char| !letter.is_ascii_digit(), "");
        // Other patterns, such as a time of day or `version_2`, have no year.
        if digits.len() < 8 || !found.starts_with(['1', '2']) {
            return true;
        }
        let seconds = if found.starts_with('1') {
            digits.get(..10).and_then(|seconds| seconds.parse().ok())
        } else {
            let date = digits[..8].parse::<jiff::civil::Date>().ok();
            let midnight =
                date.and_then(|date| date.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok());
            midnight.and_then(|time| time.timestamp().as_second().try_into().ok())
        };
        seconds.is_some_and(is_near)
    })
}

/// Files that nobody named include logs and checkpoints, which hold times. Where those differ, they do not decide the verdict.
pub(super) fn leave_out_incidental(spec: &ExperimentSpec, outputs: &mut [VerifiedOutput]) {
    const WITH_TIMES: [&str; 13] = [
        "out", "err", "db", "sqlite", "wandb", "lock", "pid", "prof", "pdf", "zip", "tar", "tgz",
        "xml",
    ];
    let named = &spec.outputs.paths;
    let is_in =
        |path: &str, ancestor: &str| !ancestor.is_empty() && Path::new(path).starts_with(ancestor);
    for output in outputs
        .iter_mut()
        .filter(|output| output.verdict == DIFFERENT)
    {
        let path = output.path.as_str();
        let content = content_path(path);
        let extension = Path::new(content)
            .extension()
            .and_then(|extension| extension.to_str());
        let is_data = holds(content) == "model"
            || holds(content) == "file"
                && extension.is_some_and(|extension| !WITH_TIMES.contains(&extension));
        let of_child = path
            .strip_prefix("run ")
            .and_then(|rest| rest.split_once('/'));
        let is_named = is_in(of_child.map_or(path, |(_, own)| own), "artifacts")
            || named.iter().any(|name| is_in(path, name));
        let is_selected = !named.is_empty();
        // scikit-learn's diagram and MLflow's description of a model have ids in them.
        let has_ids = path.ends_with("/estimator.html") || path.ends_with("/MLmodel");
        if has_ids || !is_named && (is_checkpoint(spec, path) || !is_data && !is_selected) {
            LEFT_OUT.clone_into(&mut output.verdict);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_ids_are_taken_out_of_paths() {
        for (path, pattern) in [
            (
                "outputs/2026-12-27/10-51-57/model.pt",
                "outputs/*/*/model.pt",
            ),
            (
                "output/train/20261227-105157-resnet50-224/last.pth.tar",
                "output/train/*/last.pth.tar",
            ),
            ("fold1/model_20261227_105157.pt", "fold1/model_*_*.pt"),
            (
                "images/a+step+1+timestamp+1798444527351+g2f1c0de-1a2b-4c3d-8e4f-0a1b2c3d4e5f.png",
                "images/a+step+1+timestamp+*+*.png",
            ),
            ("model_acc0.26318025.pt", "model_acc0.26318025.pt"),
            (
                "20261227_acc=93.25/10-51-57.123456.pt",
                "*_acc=93.25/*-*-*.*.pt",
            ),
            (
                "3f2a9c1e/gem_2027_1517d0f096a04c3d8e4f0a1b2c3d4e5f.pt",
                "*/gem_*_*.pt",
            ),
            ("resnet50/iw8ucbukgm/a.pt", "resnet50/*/a.pt"),
            ("epoch3step100/a.pt", "epoch3step100/a.pt"),
            ("epoch12.pt", "epoch12.pt"),
        ] {
            assert_eq!(pattern_of(path), pattern);
        }
    }
}
