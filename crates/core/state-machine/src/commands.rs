//! One file per command: its stored form and what it does.

mod accept_late;
mod choose_mirror;
mod create_queue;
mod create_tokens;
mod data;
mod erase;
mod evict_node;
mod extend_lease;
mod found_cluster;
mod hold_experiment;
mod index_archive;
mod instances;
mod keep_artifacts;
mod late_report;
mod lose_attempt;
mod mark_node;
mod migrate_experiment;
mod move_experiment;
mod node_standing;
mod nodes;
mod note_backup;
mod note_refusals;
mod open_session;
mod order_experiment;
mod place_attempt;
mod preempt_for;
mod purge_outputs;
mod raise_level;
mod record_checkpoint;
mod release_placements;
mod rent;
mod report_attempt;
mod request_instance;
mod seal_segment;
mod secrets;
mod shape_queue;
mod stop_experiment;
mod stop_group;
mod submit_experiment;
mod submit_group;
mod track;
mod user_tokens;

pub use accept_late::AcceptLate;
pub use choose_mirror::ChooseMirror;
pub use create_queue::CreateQueue;
pub use create_tokens::{CreateJoinToken, CreateUserToken, RevokeToken};
pub use data::{ChangeData, DataChange, PutData};
pub use erase::{ConfirmErasure, Erase};
pub use evict_node::{EvictNode, EvictedAttempts, ReplaceNode};
pub use extend_lease::ExtendLease;
pub use found_cluster::FoundCluster;
pub use hold_experiment::{HoldExperiment, ReleaseExperiment};
pub use index_archive::IndexArchive;
pub use instances::{Blame, InstanceNews, NoteInstance, ReapInstance};
pub use keep_artifacts::KeepArtifacts;
pub use lose_attempt::LoseAttempt;
pub use mark_node::{LabelNode, ReserveNode};
pub use migrate_experiment::MigrateExperiment;
pub use move_experiment::MoveExperiment;
pub use node_standing::{DrainNode, PinRole, UndrainNode};
pub use nodes::{AdmitNode, RemoveNode, UpdateNode};
pub use note_backup::NoteBackup;
pub use note_refusals::{Entrance, NoteRefusals};
pub use open_session::OpenSession;
pub use order_experiment::{LinePlace, MAX_MEMBER_PRIORITY, OrderExperiment, SetPriority};
pub use place_attempt::{PlaceAttempt, RankCapacity};
pub use preempt_for::PreemptFor;
pub use purge_outputs::PurgeOutputs;
pub use raise_level::RaiseLevel;
pub use record_checkpoint::RecordCheckpoint;
pub use release_placements::ReleasePlacements;
pub use rent::{
    Budget, NoteBudget, NoteOffers, PauseScaling, ScaleToZero, SetPrices, SetScalePolicy,
};
pub use report_attempt::{AttemptReport, ReportAttempt};
pub use request_instance::RequestInstance;
pub use seal_segment::SealSegment;
pub use secrets::{RemoveSecret, SetSecret};
pub use shape_queue::{PauseQueue, ShapeQueue, WeighUser};
pub use stop_experiment::{EndOverCost, StopExperiment};
pub use stop_group::StopGroup;
pub use submit_experiment::SubmitExperiment;
pub use submit_group::{MAX_GROUP_MEMBERS, SubmitGroup};
pub use track::{Target, Track};
pub use user_tokens::{IssueUserToken, NoteTokenUses, RemoveUser};

pub(crate) use report_attempt::with_evidence;

use ledger::{Message, messages};
use types::{AttemptToken, Author, AuthorProof, ExperimentId, Role, TokenId};

use crate::command::Command;
use crate::outcome::{Outcome, RefusalCode};
use crate::records::{Experiment, ExperimentPhase};
use crate::state::{ClusterState, Context};

impl Command {
    #[expect(clippy::too_many_lines, reason = "one arm per command")]
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if context.author.role < self.needed_role() {
            let message = match self.needed_role() {
                Role::Admin => messages::admin_required(&context.author),
                Role::Viewer | Role::Member => messages::read_only_user(&context.author),
            };
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        if let AuthorProof::Token { token } = &context.author.proof
            && !is_good(state, token, context)
        {
            let message = messages::token_revoked(&token);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        match self {
            Self::FoundCluster(command) => command.apply(state, context),
            Self::CreateJoinToken(command) => command.apply(state, context),
            Self::RevokeToken(command) => command.apply(state, context),
            Self::AdmitNode(command) => command.apply(state, context),
            Self::UpdateNode(command) => command.apply(state, context),
            Self::RemoveNode(command) => command.apply(state, context),
            Self::SubmitExperiment(command) => command.apply(state, context),
            Self::StopExperiment(command) => command.apply(state, context),
            Self::PlaceAttempt(command) => command.apply(state, context),
            Self::ReportAttempt(command) => command.apply(state, context),
            Self::ExtendLease(command) => command.apply(state, context),
            Self::LoseAttempt(command) => command.apply(state, context),
            Self::SealSegment(command) => command.apply(state, context),
            Self::CreateQueue(command) => command.apply(state, context),
            Self::MoveExperiment(command) => command.apply(state, context),
            Self::CreateUserToken(command) => command.apply(state, context),
            Self::IssueUserToken(command) => command.apply(state, context),
            Self::RemoveUser(command) => command.apply(state, context),
            Self::NoteTokenUses(command) => command.apply(state, context),
            Self::NoteRefusals(command) => command.apply(state, context),
            Self::ReleasePlacements(command) => command.apply(state, context),
            Self::DrainNode(command) => command.apply(state, context),
            Self::UndrainNode(command) => command.apply(state, context),
            Self::PinRole(command) => command.apply(state, context),
            Self::EvictNode(command) => command.apply(state, context),
            Self::ReplaceNode(command) => command.apply(state, context),
            Self::AcceptLate(command) => command.apply(state, context),
            Self::NoteBackup(command) => command.apply(state, context),
            Self::HoldExperiment(command) => command.apply(state, context),
            Self::PurgeOutputs(command) => command.apply(state, context),
            Self::ReleaseExperiment(command) => command.apply(state, context),
            Self::OrderExperiment(command) => command.apply(state, context),
            Self::SetPriority(command) => command.apply(state, context),
            Self::PauseQueue(command) => command.apply(state, context),
            Self::ShapeQueue(command) => command.apply(state, context),
            Self::WeighUser(command) => command.apply(state, context),
            Self::LabelNode(command) => command.apply(state, context),
            Self::ReserveNode(command) => command.apply(state, context),
            Self::PreemptFor(command) => command.apply(state, context),
            Self::SubmitGroup(command) => command.apply(state, context),
            Self::StopGroup(command) => command.apply(state, context),
            Self::MigrateExperiment(command) => command.apply(state, context),
            Self::RecordCheckpoint(command) => command.apply(state, context),
            Self::PutData(command) => command.apply(state, context),
            Self::ChangeData(command) => command.apply(state, context),
            Self::SetScalePolicy(command) => command.apply(state, context),
            Self::ScaleToZero(command) => command.apply(state, context),
            Self::PauseScaling(command) => command.apply(state, context),
            Self::NoteOffers(command) => command.apply(state, context),
            Self::RequestInstance(command) => command.apply(state, context),
            Self::NoteInstance(command) => command.apply(state, context),
            Self::ReapInstance(command) => command.apply(state, context),
            Self::SetPrices(command) => command.apply(state, context),
            Self::NoteBudget(command) => command.apply(state, context),
            Self::EndOverCost(command) => command.apply(state, context),
            Self::SetSecret(command) => command.apply(state, context),
            Self::RemoveSecret(command) => command.apply(state, context),
            Self::OpenSession(command) => command.apply(state, context),
            Self::RaiseLevel(command) => command.apply(state, context),
            Self::IndexArchive(command) => command.apply(state),
            Self::Track(command) => command.apply(state, context),
            Self::Erase(command) => command.apply(state, context),
            Self::ConfirmErasure(command) => command.apply(state),
            Self::ChooseMirror(command) => command.apply(state, context),
            Self::KeepArtifacts(command) => command.apply(state, context),
        }
    }

    fn needed_role(&self) -> Role {
        match self {
            Self::SubmitExperiment(_)
            | Self::SubmitGroup(_)
            | Self::StopGroup(_)
            | Self::MigrateExperiment(_)
            | Self::PutData(_)
            | Self::ChangeData(_)
            | Self::SetSecret(_)
            | Self::RemoveSecret(_)
            | Self::OpenSession(_)
            | Self::StopExperiment(_)
            | Self::MoveExperiment(_)
            | Self::HoldExperiment(_)
            | Self::PurgeOutputs(_)
            | Self::ReleaseExperiment(_)
            | Self::OrderExperiment(_)
            | Self::SetPriority(_)
            | Self::Track(_)
            | Self::AcceptLate(_) => Role::Member,
            Self::FoundCluster(_)
            | Self::CreateJoinToken(_)
            | Self::RevokeToken(_)
            | Self::AdmitNode(_)
            | Self::UpdateNode(_)
            | Self::RemoveNode(_)
            | Self::PlaceAttempt(_)
            | Self::ReportAttempt(_)
            | Self::ExtendLease(_)
            | Self::LoseAttempt(_)
            | Self::SealSegment(_)
            | Self::RecordCheckpoint(_)
            | Self::ChooseMirror(_)
            | Self::KeepArtifacts(_)
            | Self::CreateQueue(_)
            | Self::CreateUserToken(_)
            | Self::IssueUserToken(_)
            | Self::RemoveUser(_)
            | Self::NoteTokenUses(_)
            | Self::NoteRefusals(_)
            | Self::ReleasePlacements(_)
            | Self::NoteBackup(_)
            | Self::DrainNode(_)
            | Self::UndrainNode(_)
            | Self::PinRole(_)
            | Self::EvictNode(_)
            | Self::PauseQueue(_)
            | Self::ShapeQueue(_)
            | Self::WeighUser(_)
            | Self::LabelNode(_)
            | Self::ReserveNode(_)
            | Self::PreemptFor(_)
            | Self::SetScalePolicy(_)
            | Self::PauseScaling(_)
            | Self::ScaleToZero(_)
            | Self::NoteOffers(_)
            | Self::RequestInstance(_)
            | Self::NoteInstance(_)
            | Self::ReapInstance(_)
            | Self::SetPrices(_)
            | Self::NoteBudget(_)
            | Self::EndOverCost(_)
            | Self::IndexArchive(_)
            | Self::RaiseLevel(_)
            | Self::Erase(_)
            | Self::ConfirmErasure(_)
            | Self::ReplaceNode(_) => Role::Admin,
        }
    }
}

/// The token that vouches for the author is still what it was when the leader looked: it may have been revoked since.
fn is_good(state: &ClusterState, token: &TokenId, context: &Context<'_>) -> bool {
    let known = state.user_token(token);
    let same = known.is_some_and(|known| {
        known.user == context.author.user && known.role == context.author.role
    });
    let end = state.user_token_terms(token).expires_at;
    same && end.is_none_or(|end| context.now < end)
}

/// A member steers own experiments, an admin all.
fn may_steer(author: &Author, experiment: &Experiment) -> bool {
    author.role == Role::Admin || author.user == experiment.author.user
}

fn unknown_experiment(id: ExperimentId) -> Outcome {
    let message = messages::unknown_experiment(&id);
    Outcome::refused(RefusalCode::UnknownExperiment, message)
}

/// A working copy of a waiting experiment that the author may steer.
fn waiting_of(
    state: &ClusterState,
    context: &Context<'_>,
    id: ExperimentId,
    verb: &Message,
) -> Result<Experiment, Outcome> {
    let Some(experiment) = state.experiments.get(&id) else {
        return Err(unknown_experiment(id));
    };
    if !may_steer(context.author, experiment) {
        let message = messages::not_owner(&id, &experiment.author, &verb);
        return Err(Outcome::refused(RefusalCode::NotAllowed, message));
    }
    if !matches!(experiment.phase, ExperimentPhase::Queued { .. }) {
        let message = messages::not_waiting(&id, &verb);
        return Err(Outcome::refused(RefusalCode::NotWaiting, message));
    }
    Ok(experiment.as_ref().clone())
}

/// A working copy of the experiment if `token` is its current attempt's.
fn current(state: &ClusterState, token: &AttemptToken) -> Option<Experiment> {
    let experiment = state.experiments.get(&token.experiment)?;
    let attempt = experiment.current_attempt()?;
    (attempt.token == *token).then(|| experiment.as_ref().clone())
}

fn stale(token: &AttemptToken) -> Outcome {
    Outcome::refused(RefusalCode::Stale, messages::stale_attempt(&token))
}
