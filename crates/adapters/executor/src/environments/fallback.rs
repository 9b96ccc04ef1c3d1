//! Builds the first description that works, of one and its fallbacks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use formats::installed_package::CHECKSUMS;
use tokio::sync::mpsc;
use types::{EnvironmentKind, EnvironmentSpec, EnvironmentSpecV1, GivenSecret, codec};

use super::{Environments, Failure, Line, Pin, Provided, Source, lock};
use crate::sandbox::protection::Confinement;

/// For this long a failed build is not repeated, so that the trials of a sweep do not each wait for it.
const RETRY_AFTER: Duration = Duration::from_hours(1);
const MAX_FALLBACKS: usize = 8;

impl Environments {
    /// The environment of a description, built if necessary, and kept from eviction until the pin is dropped.
    ///
    /// # Errors
    /// That of the last fallback.
    pub(crate) async fn provide(
        self: &Arc<Self>,
        (EnvironmentSpec::V1(spec), source): (&EnvironmentSpec, impl Fn() -> Option<Source>),
        confinement: &Confinement,
        variables: &[(String, String)],
        (secrets, say): (&Arc<[GivenSecret]>, &mpsc::Sender<Vec<Line>>),
    ) -> Result<(Provided, Pin), Failure> {
        let mut spec = spec.clone();
        let mut fallback = None;
        let labelled = |fallback| {
            |(provided, pin)| {
                (
                    Provided {
                        fallback,
                        ..provided
                    },
                    pin,
                )
            }
        };
        for _ in 0..MAX_FALLBACKS {
            let Some(mut next) = take_fallback(&mut spec) else {
                break;
            };
            let keys = failure_keys(&spec, confinement);
            lock(&self.failures).retain(|_, (at, _)| at.elapsed() < RETRY_AFTER);
            let known = keys
                .iter()
                .find_map(|key| lock(&self.failures).get(key).map(|(_, why)| why.clone()));
            let why = match known {
                Some(why) => format!("as this node found within the last hour: {why}"),
                None => match self
                    .provide_exactly((&spec, &source), confinement, variables, (secrets, say))
                    .await
                {
                    // These two are not remembered, because the user is told to install what is missing.
                    Err(Failure::NoPython(lines)) => {
                        let rest = std::iter::successors(Some(next), |spec| {
                            take_fallback(&mut spec.clone())
                        });
                        let other = rest
                            .take(MAX_FALLBACKS)
                            .find(|other| other.python != spec.python);
                        next = other.ok_or(Failure::NoPython(lines))?;
                        format!("this node has no Python {}", spec.python)
                    }
                    Err(Failure::Lacking(lines)) => summarize(&lines),
                    Err(Failure::Build(lines)) => {
                        let why = summarize(&lines);
                        let skipped = skip_alike(&spec, &lines, &mut next);
                        let failed = skipped
                            .iter()
                            .map(|spec| failure_keys(spec, confinement)[0]);
                        let remember = |key| (key, (Instant::now(), why.clone()));
                        lock(&self.failures).extend(failed.chain([keys[0]]).map(remember));
                        why
                    }
                    result => return result.map(labelled(fallback)),
                },
            };
            let instead = describe_change(&spec, &next);
            let line = format!(
                "warning: the packages cannot be installed as submitted ({why}); trying {instead}"
            );
            // Nobody listens once the attempt is stopped.
            drop(say.send(vec![Line::muster(line)]).await);
            (spec, fallback) = (next, Some(instead));
        }
        take_fallback(&mut spec);
        self.provide_exactly((&spec, &source), confinement, variables, (secrets, say))
            .await
            .map(labelled(fallback))
    }
}

/// That of the description, and for a repeat also that of its original, whose failure would otherwise be repeated.
fn failure_keys(spec: &EnvironmentSpecV1, confinement: &Confinement) -> [[u8; 32]; 2] {
    let user = confinement.account.as_ref().map(|account| account.uid);
    let mut original = spec.clone();
    original
        .files
        .retain(|file| file.path != EnvironmentSpec::PINS);
    [spec.clone(), original].map(|mut spec| {
        spec.files.sort_by(|one, other| one.path.cmp(&other.path));
        *blake3::hash(&codec::encode(&(&spec, user))).as_bytes()
    })
}

fn summarize(lines: &[String]) -> String {
    let error_at = lines
        .iter()
        .position(|line| line.starts_with("error") || line.contains("Failed to "))
        .unwrap_or(0);
    let words = lines[error_at..]
        .iter()
        .enumerate()
        // The log has the traceback.
        .filter(|(at, line)| *at == 0 || !line.starts_with("          "))
        .flat_map(|(_, line)| line.split_whitespace());
    format!("{:.400}", Vec::from_iter(words).join(" "))
}

fn lines_of(spec: &EnvironmentSpecV1) -> BTreeSet<String> {
    let lists = (spec.files.iter()).filter(|file| spec.requirements.contains(&file.path));
    let texts = Vec::from_iter(lists.map(|file| String::from_utf8_lossy(&file.content)));
    let lines = texts.iter().flat_map(|text| text.lines());
    BTreeSet::from_iter(lines.filter(|line| !line.is_empty()).map(str::to_owned))
}

/// The requirements that by themselves cause this error of uv. Empty if that is not certain.
fn blamed_lines(spec: &EnvironmentSpecV1, error: &[String]) -> BTreeSet<String> {
    let plain = |text: &str| text.to_lowercase().replace(['_', '.'], "-");
    let error = plain(&error.join(" "));
    let mut lines = lines_of(spec);
    if let Some((_, proof)) = error.split_once("no solution found when resolving dependencies")
        && !error.contains("failed to ")
    {
        let is_gap = |letter: char| !letter.is_ascii_alphanumeric() && letter != '-';
        let words = BTreeSet::from_iter(proof.split(is_gap).filter(|word| !word.is_empty()));
        lines.retain(|line| {
            plain(line)
                .split(is_gap)
                .take(1)
                .any(|name| words.contains(name))
        });
    } else {
        // Another set of packages might get another version of one that is not pinned.
        let pin = |line: &str| String::from_iter(line.split([' ', '#']).take(1));
        // The current versions of these exist only to fail.
        let is_placeholder = |line: &str| {
            let name = String::from_iter(line.split(['<', '>', '=', '~', ' ', '#']).take(1));
            ["sklearn", "pytorch"].contains(&name.as_str())
                && error.contains(&format!("build `{name}=="))
        };
        lines.retain(|line| {
            error.contains(&format!("build `{}`", plain(&pin(line)))) && pin(line).contains("==")
                || is_placeholder(line)
        });
    }
    lines
}

/// Moves `next` past the fallbacks that keep the cause of `error`, since a build that fails takes minutes. Returns those.
fn skip_alike(
    failed: &EnvironmentSpecV1,
    error: &[String],
    next: &mut EnvironmentSpecV1,
) -> Vec<EnvironmentSpecV1> {
    let (blamed, mut skipped) = (blamed_lines(failed, error), Vec::new());
    while !blamed.is_empty()
        && skipped.len() < MAX_FALLBACKS
        && (failed.kind, &failed.python) == (next.kind, &next.python)
        && blamed.is_subset(&lines_of(next))
        && let Some(later) = take_fallback(next)
    {
        skipped.push(std::mem::replace(next, later));
    }
    skipped
}

fn describe_change(failed: &EnvironmentSpecV1, next: &EnvironmentSpecV1) -> String {
    let (before, after) = (lines_of(failed), lines_of(next));
    let dropped = Vec::from_iter(&before - &after).join(", ");
    let is_same_form = (failed.kind, &failed.requirements) == (next.kind, &next.requirements);
    if is_same_form && after.is_subset(&before) && !dropped.is_empty() {
        format!("without the packages that the code does not import, such as {dropped:.300}")
    } else if next.kind == EnvironmentKind::Live {
        "the submitter's environment, whatever the project's files ask for".to_owned()
    } else {
        "what the project's files ask for, in versions that may differ from the submitter's"
            .to_owned()
    }
}

/// Removes what is no part of the build, so that it does not change its key. The fallback inherits what was added to the whole.
fn take_fallback(spec: &mut EnvironmentSpecV1) -> Option<EnvironmentSpecV1> {
    spec.files
        .retain(|file| ![EnvironmentSpec::LINK, CHECKSUMS].contains(&&*file.path));
    let file = spec
        .files
        .extract_if(.., |file| file.path == EnvironmentSpec::FALLBACK)
        .next()?;
    let mut next: EnvironmentSpec = codec::decode(&file.content, codec::MAX_MESSAGE_BYTES).ok()?; // A damaged one is no fallback.
    next.validate().ok()?; // The same.
    let own = |path: &str| spec.files.iter().find(|file| file.path == path).cloned();
    if let Some(pins) = own(EnvironmentSpec::PINS) {
        next = next.with_pins(pins.content);
    }
    let EnvironmentSpec::V1(mut next) = next;
    next.files.extend(own(EnvironmentSpec::UV_CHECK));
    Some(next)
}
