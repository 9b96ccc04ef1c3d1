//! Groups of experiments: made by a sweep, shown as a table, ended as one.

use api::{Answer, GroupOriginal, GroupReply, GroupRequest, GroupSummary, GroupView};
use state_machine::{Command, MAX_GROUP_MEMBERS, Outcome, StopGroup, SubmitGroup};
use types::{Author, ExperimentSpec, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::experiments::again::is_read_from;
use crate::experiments::places::{
    range_as_text, removed_switch, surprises, unsplit_list, useless_parameters,
};
use crate::experiments::spec_request::check_filled_paths;
use crate::experiments::sweep::{Choice, Choices, choose, parse};
use crate::experiments::sweeps::unknown_group;
use crate::handle::Handle;
use crate::rpc::arguments::{GroupAnswer, GroupAsk};
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;

/// The combinations of a sweep, and its text as it is stored. A random sweep gets a seed if it has none.
fn combinations(request: &mut GroupRequest) -> Result<(Choices, String), ServiceError> {
    let wrong = |error: crate::experiments::sweep::SweepError| invalid(&error.to_string());
    let parsed = parse(&request.sweep).map_err(wrong)?;
    let words: Vec<&str> = request.sweep.split_whitespace().collect();
    let mut sweep = words.join(" ");
    let choice = match (request.samples, request.seed) {
        (None, None) => Choice::Grid,
        (None, Some(_)) => {
            let error = invalid("--seed needs --samples");
            return Err(error.hint("add --samples N, or remove --seed"));
        }
        (Some(samples), _) => {
            // 32 bits: people write it down.
            let seed = *request
                .seed
                .get_or_insert_with(|| u64::from(rand::random::<u32>()));
            sweep.push_str(&format!(", {samples} samples of seed {seed}"));
            Choice::Random { samples, seed }
        }
    };
    Ok((
        choose(&parsed, choice, MAX_GROUP_MEMBERS).map_err(wrong)?,
        sweep,
    ))
}

/// Each name and value that the members of a sweep get. This fixes the seed of a random one.
///
/// # Errors
/// The sweep is invalid.
pub fn sweep_values(request: &mut GroupRequest) -> Result<Vec<(String, String)>, ServiceError> {
    let (Choices { names, rows }, _) = combinations(request)?;
    Ok(rows
        .into_iter()
        .flat_map(|row| names.iter().cloned().zip(row))
        .collect())
}

impl Handle {
    /// Puts all experiments of a sweep into the queue, or none; durable on a majority when it returns.
    ///
    /// # Errors
    /// The sweep or the experiment makes no sense, its blobs are missing, or no majority answers.
    pub async fn submit_group(
        &self,
        caller: &Caller,
        mut request: GroupRequest,
        idempotency_key: Option<&str>,
    ) -> Result<GroupReply, ServiceError> {
        // Before anything is copied.
        parse(&request.sweep).map_err(|error| invalid(&error.to_string()))?;
        self.prepare_submission(&mut request.experiment).await?;
        if let Some(original) = &mut request.original {
            let (_, record) = self
                .latest_job(caller, &original.experiment, ReadOptions::default())
                .await
                .map_err(|error| match error.code == "not-scheduled" {
                    true => error.hint("clone it once without --sweep, and sweep over that clone"),
                    false => error,
                })?;
            self.secure_code_of(&record, &original.changes.data).await?;
            original.experiment = record.id.to_string();
        }
        let ask = GroupAsk::Submit(Box::new(request));
        match self.ask_group(caller, ask, idempotency_key).await? {
            GroupAnswer::Submitted(reply) => Ok(reply),
            other => Err(unexpected(&Reply::Group(Box::new(other)))),
        }
    }

    /// Lists the groups of which something is left, newest first.
    ///
    /// # Errors
    /// No majority answers (unless a stale answer will do).
    pub async fn groups(
        &self,
        caller: &Caller,
        read: ReadOptions,
    ) -> Result<Answer<Vec<GroupSummary>>, ServiceError> {
        let ask = GroupAsk::List(read);
        match self.ask_group(caller, ask, None).await? {
            GroupAnswer::List(answer) => Ok(answer),
            other => Err(unexpected(&Reply::Group(Box::new(other)))),
        }
    }

    /// A group with its experiments, their parameters and their last metrics.
    ///
    /// # Errors
    /// There is no such group, or no majority answers.
    pub async fn group(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<Answer<GroupView>, ServiceError> {
        let ask = GroupAsk::Show(id.to_owned(), read);
        match self.ask_group(caller, ask, None).await? {
            GroupAnswer::Shown(answer) => Ok(answer),
            other => Err(unexpected(&Reply::Group(Box::new(other)))),
        }
    }

    /// Asks for the end of all experiments of a group that are not over.
    ///
    /// # Errors
    /// There is no such group, all of it is over already, or it is somebody else's.
    pub async fn stop_group(
        &self,
        caller: &Caller,
        id: &str,
        key: Option<&str>,
    ) -> Result<Answer<GroupSummary>, ServiceError> {
        let key = key.map(|key| format!("stop {id} {key}"));
        let ask = GroupAsk::Stop(id.to_owned());
        match self.ask_group(caller, ask, key.as_deref()).await? {
            GroupAnswer::Stopped(answer) => Ok(answer),
            other => Err(unexpected(&Reply::Group(Box::new(other)))),
        }
    }

    async fn ask_group(
        &self,
        caller: &Caller,
        ask: GroupAsk,
        key: Option<&str>,
    ) -> Result<GroupAnswer, ServiceError> {
        match self
            .call(caller, Request::Group(Box::new(ask)), key)
            .await?
        {
            Reply::Group(answer) => Ok(*answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_group(
        &self,
        author: &Author,
        request_id: RequestId,
        ask: GroupAsk,
    ) -> Result<GroupAnswer, ServiceError> {
        match ask {
            GroupAsk::Submit(request) => {
                Box::pin(self.execute_submit_group(author, request_id, *request))
                    .await
                    .map(GroupAnswer::Submitted)
            }
            GroupAsk::Stop(id) => self
                .execute_stop_group(author, request_id, &id)
                .await
                .map(GroupAnswer::Stopped),
            GroupAsk::Show(id, read) => self.read_group(&id, read).await.map(GroupAnswer::Shown),
            GroupAsk::List(read) => self.read_groups(read).await.map(GroupAnswer::List),
        }
    }

    async fn execute_submit_group(
        &self,
        author: &Author,
        request_id: RequestId,
        mut request: GroupRequest,
    ) -> Result<GroupReply, ServiceError> {
        let (mut chosen, sweep) = combinations(&mut request)?;
        let original = request.original.as_ref().map(|one| one.experiment.clone());
        let task = match &original {
            Some(id) => self.parameter_source(id).await?,
            None => None,
        };
        let fail_if_impossible = request.experiment.fail_if_impossible;
        let (mut spec, learned, lost_pins) =
            Box::pin(self.common_spec(request, &mut chosen.names)).await?;
        let removed = self.bind_switches(&mut spec, &chosen.names, &chosen.rows);
        for row in &chosen.rows {
            check_filled_paths(&spec, chosen.names.iter().cloned().zip(row.iter().cloned()))?;
        }
        self.check_secrets(author, request_id, &spec).await?;
        let mut warnings = self
            .prospects(request_id, &spec.resources, fail_if_impossible)
            .await?;
        let common = spec.parameters.len();
        let varied = chosen.names.iter().cloned();
        spec.parameters
            .extend(varied.map(|name| (name, String::new())));
        warnings.extend(surprises(&spec).into_iter().chain(lost_pins).chain(removed));
        warnings.extend(self.omitted_stages(&spec.after).await);
        warnings.extend(useless_parameters(
            |name| {
                chosen.names.iter().all(|varied| varied != name)
                    || is_read_from(task.as_ref(), name)
            },
            &spec,
        ));
        if let Some(id) = &original {
            let original = self.find(id).await?;
            warnings.extend(self.meaning_warning(id, &original.spec, &spec).await?);
        }
        warnings.extend(self.repeat_warning(request_id));
        warnings.extend(range_as_text(&chosen.names, &chosen.rows));
        warnings.extend(unsplit_list(&spec, &chosen.names, &chosen.rows));
        spec.parameters.truncate(common);
        let command = SubmitGroup {
            spec,
            sweep,
            varied: chosen.names,
            values: chosen.rows,
        };
        let command = Command::SubmitGroup(Box::new(command));
        let (index, outcome) = self.propose(author, Some(request_id), command).await?;
        let Outcome::GroupSubmitted(id) = outcome else {
            return Err(crate::experiments::submit::key_reused());
        };
        let state = self.inner.consensus.state();
        let group = state
            .group(id)
            .ok_or_else(|| unknown_group(&id.to_string()))?;
        Ok(GroupReply {
            id: id.to_string(),
            name: group.name.clone(),
            index: index.0,
            sweep: group.sweep.clone(),
            experiments: group.members.iter().map(ToString::to_string).collect(),
            learned,
            warnings,
        })
    }

    /// Binds the switches that a sweep varies. Returns the warnings about those that it removes.
    fn bind_switches(
        &self,
        spec: &mut ExperimentSpec,
        names: &[String],
        rows: &[Vec<String>],
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        for (at, name) in names.iter().enumerate() {
            let values = rows.iter().map(|row| &row[at]);
            let warning = removed_switch(spec, name, values.clone());
            self.bind_switch(spec, name, values);
            warnings.extend(warning.filter(|_| spec.has_switch(name)));
        }
        warnings
    }

    /// What the members have in common, what was learned about its resources, and a warning.
    async fn common_spec(
        &self,
        request: GroupRequest,
        varied: &mut [String],
    ) -> Result<(ExperimentSpec, Vec<String>, Option<String>), ServiceError> {
        let (mut spec, learned, warning) = match request.original {
            Some(GroupOriginal {
                experiment,
                changes,
            }) => {
                self.freshen(ReadOptions::default()).await?;
                let given = changes.parameters.clone();
                let mut spec = self
                    .clone_spec(&self.find(&experiment).await?, changes)
                    .await?;
                for name in varied.iter_mut() {
                    super::again::respell(name, &spec);
                }
                // One that is both given and varied is rejected later.
                spec.parameters
                    .retain(|pair| !varied.contains(&pair.0) || given.contains(pair));
                let warning = self.without_lost_pins(&mut spec).await;
                (spec, Vec::new(), warning)
            }
            None => {
                let (spec, learned) = self.spec_for(request.experiment).await?;
                (spec, learned, None)
            }
        };
        for name in varied {
            spec.bind_argument(name, None);
        }
        Ok((spec, learned, warning))
    }

    async fn execute_stop_group(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
    ) -> Result<Answer<GroupSummary>, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let group = self.find_sweep(text).await?;
        if author.role != Role::Admin && author.user != group.user {
            let message = format!(
                "{} belongs to another user: members can stop only their own",
                group.id
            );
            let error = ServiceError::new(ErrorKind::Forbidden, "not-allowed", message);
            return Err(error.hint("ask its owner or an administrator"));
        }
        let id = group.id.parse().map_err(|_malformed| unknown_group(text))?;
        let command = Command::StopGroup(StopGroup { group: id });
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        let body = self.sweep_summary(&group.id).await?;
        Ok(Answer {
            index: index.0,
            age_ms: 0,
            body,
        })
    }
}
