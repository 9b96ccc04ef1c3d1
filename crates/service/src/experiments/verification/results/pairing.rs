//! Pairs the runs of two jobs by their parameters and names, and lists what differs beside their results.

use std::collections::{BTreeMap, BTreeSet};

use ::tracking::{Entity, Status};
use state_machine::Experiment;

use super::{Parameters, Results};
use crate::error::ServiceError;
use crate::experiments::verification::files::pattern_of;
use crate::experiments::verification::judge::Key;
use crate::handle::Handle;
use crate::rpc::caller::Caller;

/// Gives each place to a run with its parameters, preferably one with its name too. The other runs fill the remaining places in their
/// order.
fn in_places(mut runs: Vec<Entity>, places: &[Parameters], names: &[String]) -> Vec<Entity> {
    let mut matched = vec![None; places.len()];
    for needs_name in [true, false] {
        let all = matched.iter_mut().zip(places.iter().zip(names));
        for (place, (parameters, name)) in all.filter(|(place, _)| place.is_none()) {
            let fits =
                |run: &Entity| run.parameters == *parameters && (!needs_name || run.name == *name);
            *place = runs.iter().position(fits).map(|at| runs.remove(at));
        }
    }
    let mut rest = runs.into_iter();
    let mut placed: Vec<_> = matched
        .into_iter()
        .filter_map(|run| run.or_else(|| rest.next()))
        .collect();
    placed.extend(rest);
    placed
}

pub(super) fn status_key(number: usize) -> Key {
    (0, format!("the status of run {number}"))
}

impl Handle {
    /// Adds the further runs of a job to the results of its own run, in the places that they have in `other`.
    pub(super) async fn with_paired_runs(
        &self,
        caller: &Caller,
        (job, runs): (&Experiment, Vec<Entity>),
        mut results: Results,
        other: &Results,
    ) -> Result<Results, ServiceError> {
        // Of runs that start at the same time, any may become the job's own.
        let mut places = other.parameters.get(1..).unwrap_or_default().to_vec();
        let logged = |all: &Parameters| {
            let is_logged = |(name, _): &(&String, _)| {
                job.spec
                    .parameters
                    .iter()
                    .all(|(submitted, _)| submitted != *name)
            };
            all.iter()
                .filter(is_logged)
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect::<Parameters>()
        };
        let (own, theirs) = (
            logged(&results.parameters[0]),
            other.parameters.first().map(logged).unwrap_or_default(),
        );
        let is_swapped = own != theirs && runs.iter().any(|run| run.parameters == theirs);
        let swapped = places
            .iter()
            .position(|place| *place == own)
            .filter(|_| is_swapped);
        if let Some(place) = swapped {
            places[place] = theirs;
        }
        let runs = in_places(runs, &places, other.names.get(1..).unwrap_or_default());
        self.add_further_runs(caller, job, runs, &mut results)
            .await?;
        if let Some(place) = swapped {
            results.swap_own_run(place + 1);
            results.parameters[0].extend(job.spec.parameters.iter().cloned());
            results
                .parameters
                .get_mut(place + 1)
                .into_iter()
                .for_each(|known| known.clone_from(&own));
        }
        Ok(results)
    }
}

impl Results {
    /// Only a failure that its client reported counts here; the job's exit is compared by itself.
    pub(super) fn add_own_status(&mut self, own: Option<&Entity>) {
        let kept = own.filter(|own| own.attributes.contains_key(Entity::OWN_STATUS));
        let status = kept.map_or(Status::Finished, |own| own.status);
        self.statuses
            .insert(status_key(1), status.word().to_owned());
    }

    /// The parameters and details that differ. They are inputs or results, so they are named but do not decide the verdict.
    pub(in super::super) fn other_parameters(&self, other: &Self) -> Vec<String> {
        let mut names = Vec::new();
        for (noun, own, other) in [
            ("parameter ", &self.parameters, &other.parameters),
            ("", &self.details, &other.details),
        ] {
            for (number, (own, other)) in (1..).zip(own.iter().zip(other)) {
                let prefix = if number > 1 {
                    format!("run {number}/")
                } else {
                    String::new()
                };
                let changed = own
                    .keys()
                    .chain(other.keys())
                    .filter(|name| own.get(*name) != other.get(*name));
                names.extend(changed.map(|name| format!("{prefix}{noun}{name}")));
            }
        }
        // Generated names always differ. One that the other job gives to another run does not by chance.
        for (number, (own, theirs)) in (1..).zip(self.names.iter().zip(&other.names)) {
            let is_moved = other.names.contains(own) || self.names.contains(theirs);
            names.extend((own != theirs && is_moved).then(|| format!("run {number}/name")));
        }
        names
    }

    /// Exchanges what clients logged to the job's own run and to the run at this place.
    fn swap_own_run(&mut self, place: usize) {
        fn swap<V>(all: &mut BTreeMap<Key, V>, prefix: &str, is_own: impl Fn(&Key) -> bool) {
            let moved: Vec<_> = all
                .extract_if(.., |key, _| key.1.starts_with(prefix) || is_own(key))
                .collect();
            all.extend(moved.into_iter().map(|((rank, name), value)| {
                let name = name
                    .strip_prefix(prefix)
                    .map_or_else(|| format!("{prefix}{name}"), str::to_owned);
                ((rank, name), value)
            }));
        }
        let prefix = format!("run {}/", place + 1);
        swap(&mut self.points, &prefix, |key| self.logged.contains(key));
        swap(&mut self.files, &prefix, |key| self.uploads.contains(key));
        swap(&mut self.media, &prefix, |(_, name)| {
            name.starts_with("plot ")
        });
        if place < self.parameters.len() {
            let keys = [status_key(1), status_key(place + 1)];
            let [own, further] = keys.each_ref().map(|key| self.statuses.remove(key));
            let swapped = keys.into_iter().zip([further, own]);
            self.statuses
                .extend(swapped.filter_map(|(key, status)| Some((key, status?))));
            self.parameters.swap(0, place);
            self.details.swap(0, place);
            self.names.swap(0, place);
        }
    }

    /// Of parallel folds, whichever logs first has the plain name. If one job has `dice` and `fold1/dice`, and the other `dice` and
    /// `fold0/dice`, each plain name is replaced by the name that its curve has in the other job.
    pub(in super::super) fn pair_plain_names(&mut self, other: &mut Self) {
        let surplus = |own: &Self, other: &Self| {
            let read = own.recognized.iter().chain(&own.from_files);
            // Names that differ only in times are paired in order.
            let known = BTreeSet::from_iter(
                other
                    .points
                    .keys()
                    .map(|(rank, name)| (*rank, pattern_of(name))),
            );
            Vec::from_iter(
                read.filter(|(rank, name)| !known.contains(&(*rank, pattern_of(name))))
                    .cloned(),
            )
        };
        let (ours, theirs) = (surplus(self, other), surplus(other, self));
        let common = self
            .recognized
            .iter()
            .chain(&self.from_files)
            .filter(|key| other.recognized.contains(key) || other.from_files.contains(key));
        for plain in Vec::from_iter(common.cloned()) {
            let suffix = format!("/{}", plain.1);
            let [ours, theirs] = [&ours, &theirs].map(|keys| {
                Vec::from_iter(
                    keys.iter()
                        .filter(|key| key.0 == plain.0 && key.1.ends_with(&suffix)),
                )
            });
            // The outputs show if a job lacks the other's fold.
            let lacks = |own: &Self, other: &Self, (_, name): &Key| {
                let directory = name.strip_suffix(&suffix).unwrap_or_default();
                other.has_directory(directory) && !own.has_directory(directory)
            };
            if let ([ours], [theirs]) = (&ours[..], &theirs[..])
                && !lacks(self, other, theirs)
                && !lacks(other, self, ours)
            {
                self.rename(&plain, theirs);
                other.rename(&plain, ours);
            }
        }
    }

    fn has_directory(&self, directory: &str) -> bool {
        let wanted = pattern_of(&format!("/{directory}/"));
        (self.files.keys()).any(|(_, path)| pattern_of(&format!("/{path}")).contains(&wanted))
    }

    fn rename(&mut self, from: &Key, to: &Key) {
        if !self.points.contains_key(to)
            && let Some(points) = self.points.remove(from)
        {
            self.points.insert(to.clone(), points);
            for keys in [&mut self.recognized, &mut self.from_files] {
                if keys.remove(from) {
                    keys.insert(to.clone());
                }
            }
        }
    }

    /// The uploads of an edited job are left out, so these have nothing to be compared with.
    pub(in super::super) fn drop_uploads_if_edited(&mut self, other: &Self) {
        for key in self.uploads.iter().filter(|_| other.is_edited) {
            self.files.remove(key);
        }
    }
}
