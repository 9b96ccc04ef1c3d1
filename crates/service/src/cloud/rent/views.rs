//! What people ask about rented machines, and what they change.

use std::collections::BTreeMap;

use api::{
    Answer, EndInstanceRequest, InstanceView, ProviderCheckView, ProviderView, ScaleActionView,
    ScaleHistoryView, ScalePlanView, ScalePolicyView, ScaleView,
};
use autoscaler::Action;
use state_machine::{
    ClusterState, Command, Instance, InstanceNews, InstancePhase, NoteInstance, PauseScaling,
    ScaleToZero, SetPrices, SetScalePolicy,
};
use types::{Author, DurationMs, QueueName, RequestId, ScalePolicy, SpotUse};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::{Handle, view_now};
use crate::rpc::arguments::{ScaleAnswer, ScaleAsk};
use crate::rpc::call::{Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::views::experiment::node_ref;

impl Handle {
    /// Answers a question about rented machines and money, or changes what may be rented.
    ///
    /// # Errors
    /// The caller may not, the values make no sense, or no majority answers.
    pub async fn scale(
        &self,
        caller: &Caller,
        ask: ScaleAsk,
    ) -> Result<Answer<ScaleAnswer>, ServiceError> {
        let request = Request::Scale(Box::new(ask));
        match self.call(caller, request, None).await? {
            Reply::Scale(answer) => Ok(*answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_scale(
        &self,
        author: &Author,
        request_id: RequestId,
        ask: ScaleAsk,
    ) -> Result<Answer<ScaleAnswer>, ServiceError> {
        let change = change(&self.consensus().state(), &ask)?;
        if let Some(command) = change {
            self.propose(author, Some(request_id), command).await?;
        }
        let age_ms = match &ask {
            ScaleAsk::Show(read)
            | ScaleAsk::Plan(read)
            | ScaleAsk::History(read)
            | ScaleAsk::Cost(_, read) => self.freshen(*read).await?,
            ScaleAsk::Check
            | ScaleAsk::Policy(_)
            | ScaleAsk::Pause(_)
            | ScaleAsk::Prices(_)
            | ScaleAsk::End(..)
            | ScaleAsk::ToZero(_) => 0,
        };
        let state = self.consensus().state();
        let body = match ask {
            ScaleAsk::Plan(_) => ScaleAnswer::Plan(self.plan(&state)),
            ScaleAsk::History(_) => {
                let now = self.cluster_time();
                let all = state.instances().rev().map(|one| instance_view(one, now));
                ScaleAnswer::History(ScaleHistoryView {
                    instances: all.collect(),
                })
            }
            ScaleAsk::Cost(request, _) => ScaleAnswer::Cost(self.cost(&state, &request)?),
            ScaleAsk::Check => ScaleAnswer::Checks(self.check_providers().await),
            ScaleAsk::Show(_)
            | ScaleAsk::Policy(_)
            | ScaleAsk::Pause(_)
            | ScaleAsk::Prices(_)
            | ScaleAsk::End(..)
            | ScaleAsk::ToZero(_) => ScaleAnswer::Show(Box::new(self.show_scale(&state))),
        };
        Ok(Answer {
            index: state.applied().0,
            age_ms,
            body,
        })
    }

    fn show_scale(&self, state: &ClusterState) -> ScaleView {
        let now = self.cluster_time();
        let providers = self.provider_views(state);
        let (today, month) = state.surely_spent(now);
        let unmet = autoscaler::demand(
            state,
            &self.view(),
            view_now(),
            &self.scheduler_config(state),
        );
        let live = state.instances().filter(|one| one.is_live());
        let voters = self.consensus().voters();
        let prices = voters.iter().map(|node| state.hourly_price(node));
        ScaleView {
            voters_microdollars_per_hour: prices.fold(0, u64::saturating_add),
            voters: voters
                .iter()
                .map(|node| node_ref(state, node).name)
                .collect(),
            policy: policy_view(state.scale_policy()),
            prices: state
                .imported_prices()
                .map(|(name, price)| (name.clone(), *price))
                .collect(),
            paused: state.scale_paused().map(ToString::to_string),
            alerts: self.scale_alerts(state),
            providers,
            instances: live.map(|one| instance_view(one, now)).collect(),
            today_microdollars: today,
            month_microdollars: month,
            demand: autoscaler::summary(&unmet, now),
        }
    }

    fn provider_views(&self, state: &ClusterState) -> Vec<ProviderView> {
        let now = self.cluster_time();
        let facts = self.member_facts();
        let hosts = self.provider_hosts();
        let views = hosts.into_iter().map(|(name, host)| {
            let known = state.provider_offers().get(&name);
            let memories = state.offer_memories().iter();
            let blocked = memories
                .filter(|(key, memory)| key.provider == name && now < memory.blocked_until)
                .map(|(key, memory)| {
                    let left = memory.blocked_until.since(now);
                    if key.is_any() {
                        return format!(
                            "all instance types: the last {} never joined ({}), none is launched for {left}; `muster scale resume` tries again",
                            memory.failures, memory.message
                        );
                    }
                    format!(
                        "{} {}: {}, not tried for {left}",
                        key.name, key.zone, memory.message
                    )
                });
            ProviderView {
                host: host.map(|node| {
                    let facts = facts.get(&node);
                    facts.map_or_else(|| node.to_string(), |facts| facts.name.clone())
                }),
                offers: known.map_or(0, |known| known.offers.len() as u64),
                blocked: blocked.collect(),
                name,
            }
        });
        views.collect()
    }

    fn plan(&self, state: &ClusterState) -> ScalePlanView {
        let now = self.cluster_time();
        let situation = {
            let config = self.scheduler_config(state);
            autoscaler::situation(state, &self.view(), (now, view_now()), &config)
        };
        let decision = autoscaler::decide(&situation, state.scale_policy(), now);
        let actions = decision.actions.into_iter().map(action_view);
        let unserved = decision.unserved.into_iter();
        ScalePlanView {
            actions: actions.collect(),
            unserved: unserved
                .map(|(id, reason)| ScaleActionView {
                    action: "wait".to_owned(),
                    what: id.to_string(),
                    reason,
                })
                .collect(),
            paused: state.scale_paused().map(ToString::to_string),
            look_again_in_ms: decision.look_again_at.map(|at| at.since(now).0),
        }
    }

    async fn check_providers(&self) -> Vec<ProviderCheckView> {
        let mut checks = Vec::new();
        for provider in self.provider_hosts().into_keys() {
            let answer = self.ask_provider(&provider, None, provisioner::Call::Check);
            let view = |name: &str, ok, message| ProviderCheckView {
                provider: provider.clone(),
                name: name.to_owned(),
                ok,
                message,
            };
            match answer.await {
                Ok(provisioner::Reply::Checks(all)) => {
                    checks.extend(
                        all.into_iter()
                            .map(|one| view(&one.name, one.ok, one.message)),
                    );
                }
                Ok(other) => checks.push(view("answer", false, format!("it answered {other:?}"))),
                Err(error) => checks.push(view("reached", false, error.to_string())),
            }
        }
        checks
    }
}

/// What is to be written down; none: it is a question.
fn change(state: &ClusterState, ask: &ScaleAsk) -> Result<Option<Command>, ServiceError> {
    Ok(match ask {
        ScaleAsk::Policy(change) => {
            let policy = changed(state.scale_policy(), change)?;
            Some(Command::SetScalePolicy(SetScalePolicy { policy }))
        }
        ScaleAsk::Pause(pause) => {
            let reason = pause.reason.clone();
            Some(Command::PauseScaling(PauseScaling { reason }))
        }
        ScaleAsk::Prices(table) => {
            let prices = table.prices.clone();
            Some(Command::SetPrices(SetPrices { prices }))
        }
        ScaleAsk::End(id, request) => Some(ending(state, id, request)?),
        ScaleAsk::ToZero(request) => Some(Command::ScaleToZero(ScaleToZero {
            reason: request.reason.clone(),
            evacuate: request.now,
        })),
        ScaleAsk::Show(_)
        | ScaleAsk::Plan(_)
        | ScaleAsk::History(_)
        | ScaleAsk::Cost(..)
        | ScaleAsk::Check => None,
    })
}

/// A person ends a machine: at once while it boots, else when what runs there goes on elsewhere.
fn ending(
    state: &ClusterState,
    id: &str,
    request: &EndInstanceRequest,
) -> Result<Command, ServiceError> {
    let mut live = state.instances().filter(|one| one.is_live());
    let found = live.find(|one| one.id.to_string() == id || one.node_name == id);
    let instance = found.ok_or_else(|| {
        let message = format!("no instance {id} runs: `muster scale` lists them");
        ServiceError::new(ErrorKind::NotFound, "unknown-instance", message)
    })?;
    let reason = match request.reason.as_str() {
        "" => "terminated on request".to_owned(),
        reason => reason.to_owned(),
    };
    let news = if instance.phase < InstancePhase::Joined {
        let console = String::new();
        InstanceNews::Terminate { reason, console }
    } else {
        let evacuate = true;
        InstanceNews::Drain { reason, evacuate }
    };
    let instance = instance.id;
    Ok(Command::NoteInstance(NoteInstance { instance, news }))
}

fn action_view(action: Action) -> ScaleActionView {
    let (action, what, reason) = match action {
        Action::Launch { offer, reason, .. } => ("launch", offer.name, reason),
        Action::Close { instance, reason } => ("close", instance.to_string(), reason),
        Action::Retire { instance, reason } => ("retire", instance.to_string(), reason),
        Action::Evacuate { instance, reason } => ("evacuate", instance.to_string(), reason),
    };
    ScaleActionView {
        action: action.to_owned(),
        what,
        reason,
    }
}

/// The policy with what a person changes of it.
fn changed(known: &ScalePolicy, change: &ScalePolicyView) -> Result<ScalePolicy, ServiceError> {
    let spot = match change.spot.as_deref() {
        None => known.spot,
        Some("never") => SpotUse::Never,
        Some("resumable") => SpotUse::Resumable,
        Some("always") => SpotUse::Always,
        Some(other) => {
            return Err(invalid(&format!(
                "{other:?} is not a spot policy: never, resumable or always"
            )));
        }
    };
    let or = |given: Option<u64>, known: u64| given.unwrap_or(known);
    let policy = ScalePolicy {
        max_instances: change.max_instances.unwrap_or(known.max_instances),
        max_gpus: change.max_gpus.unwrap_or(known.max_gpus),
        max_microdollars_per_hour: or(
            change.max_microdollars_per_hour,
            known.max_microdollars_per_hour,
        ),
        max_microdollars_per_day: or(
            change.max_microdollars_per_day,
            known.max_microdollars_per_day,
        ),
        max_microdollars_per_month: or(
            change.max_microdollars_per_month,
            known.max_microdollars_per_month,
        ),
        user_percent: change.user_percent.unwrap_or(known.user_percent),
        queue_microdollars_per_day: queue_limits(known, &change.queue_microdollars_per_day)?,
        wait_target_ms: change
            .wait_target_ms
            .map_or(known.wait_target_ms, DurationMs),
        spot,
        quiet_hours: change.quiet_hours.unwrap_or(known.quiet_hours),
        keep_instances: change.keep_instances.unwrap_or(known.keep_instances),
        idle_limit_ms: change.idle_limit_ms.map_or(known.idle_limit_ms, DurationMs),
    };
    // What was so before keeps nobody from changing the rest.
    let is_new = change.user_percent.is_some() || change.max_microdollars_per_day.is_some();
    if is_new && policy.user_percent > 0 && policy.max_microdollars_per_day == 0 {
        return Err(invalid(
            "--user-percent needs a daily budget: set one (--max-per-day DOLLARS), or remove the share (--user-percent 0)",
        ));
    }
    Ok(policy)
}

/// Those that are known, with these changes.
fn queue_limits(
    known: &ScalePolicy,
    changes: &[(String, u64)],
) -> Result<Vec<(QueueName, u64)>, ServiceError> {
    let known = known.queue_microdollars_per_day.iter().cloned();
    let mut limits: BTreeMap<QueueName, u64> = known.collect();
    for (queue, limit) in changes {
        let queue = queue.parse();
        let queue = queue.map_err(|error: types::IdError| invalid(&error.to_string()))?;
        limits.insert(queue, *limit);
    }
    limits.retain(|_, limit| *limit > 0);
    Ok(limits.into_iter().collect())
}

pub(crate) fn policy_view(policy: &ScalePolicy) -> ScalePolicyView {
    let spot = match policy.spot {
        SpotUse::Never => "never",
        SpotUse::Resumable => "resumable",
        SpotUse::Always => "always",
    };
    ScalePolicyView {
        max_instances: Some(policy.max_instances),
        max_gpus: Some(policy.max_gpus),
        max_microdollars_per_hour: Some(policy.max_microdollars_per_hour),
        max_microdollars_per_day: Some(policy.max_microdollars_per_day),
        max_microdollars_per_month: Some(policy.max_microdollars_per_month),
        user_percent: Some(policy.user_percent),
        queue_microdollars_per_day: policy
            .queue_microdollars_per_day
            .iter()
            .map(|(queue, limit)| (queue.to_string(), *limit))
            .collect(),
        wait_target_ms: Some(policy.wait_target_ms.0),
        spot: Some(spot.to_owned()),
        quiet_hours: Some(policy.quiet_hours),
        keep_instances: Some(policy.keep_instances),
        idle_limit_ms: Some(policy.idle_limit_ms.0),
    }
}

fn instance_view(instance: &Instance, now: types::Timestamp) -> InstanceView {
    let phase = match instance.phase {
        InstancePhase::Requested => "requested",
        InstancePhase::Launching => "launching",
        InstancePhase::Booted => "booted",
        InstancePhase::Joined => "joined",
        InstancePhase::Draining => "draining",
        InstancePhase::Terminating => "terminating",
        InstancePhase::Gone => "gone",
    };
    let offer = &instance.offer;
    InstanceView {
        id: instance.id.to_string(),
        phase: phase.to_owned(),
        since: instance.since.0,
        why: match instance.failure.as_str() {
            "" => instance.why.clone(),
            failure => format!("{}; {failure}", instance.why),
        },
        provider: offer.provider.clone(),
        offer: offer.name.clone(),
        zone: offer.zone.clone(),
        spot: offer.spot,
        price_microdollars_per_hour: offer.price_microdollars_per_hour,
        cost_microdollars: match instance.is_promised() {
            true => instance.cost(now),
            false => 0,
        },
        reason: instance.reason.clone(),
        serves: instance.serves.iter().map(ToString::to_string).collect(),
        requested_at: instance.requested_at.0,
        joined_at: instance.joined_at.map(|at| at.0),
        provider_id: instance.provider_id.clone(),
        node: instance.node_name.clone(),
        console: instance.console.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_for_each_user_is_refused_without_the_daily_limit_of_which_it_is_one() {
        let change = |user_percent, max_microdollars_per_day| ScalePolicyView {
            user_percent,
            max_microdollars_per_day,
            ..ScalePolicyView::default()
        };
        let none = ScalePolicy::default();
        let refused = changed(&none, &change(Some(50), None)).unwrap_err();
        assert!(refused.message.contains("--max-per-day"), "{refused}");
        let both = changed(&none, &change(Some(50), Some(9_000_000))).unwrap();
        assert!(changed(&both, &change(None, Some(0))).is_err());
        let before = ScalePolicy {
            max_microdollars_per_day: 0,
            ..both
        };
        assert!(changed(&before, &change(None, None)).is_ok());
        assert!(changed(&before, &change(Some(0), None)).is_ok());
    }
}
