//! Requests of users.

use bytes::Bytes;
use types::{Author, NodeId, RequestId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::rpc::call::{Reply, Request, json};
use crate::rpc::caller::Vouched;
use crate::rpc::tracking::{TrackingReply, TrackingRequest};

impl Handle {
    /// A peer's forwarded request, answered as JSON.
    pub(crate) async fn answer_call(
        &self,
        from: &NodeId,
        vouched: Vouched,
    ) -> Result<Bytes, ServiceError> {
        let author = self.author_of(from, &vouched)?;
        let request: Request = serde_json::from_slice(&vouched.request).map_err(|error| {
            let message = format!("the request is not understood by this version: {error}");
            ServiceError::new(ErrorKind::Invalid, "bad-request", message)
                .hint("upgrade the nodes that `muster nodes` names")
        })?;
        request.check_role(author.role)?;
        if !(self.is_leader() || request.is_read() && self.is_replica()) {
            return Err(self.not_leader());
        }
        let reply = self.execute(&author, vouched.request_id, request).await?;
        Ok(json(&reply))
    }

    async fn execute_tracking(
        &self,
        author: &Author,
        request: RequestId,
        what: TrackingRequest,
    ) -> Result<TrackingReply, ServiceError> {
        match what {
            TrackingRequest::Search(query) => {
                self.read_entities(query).await.map(TrackingReply::Page)
            }
            TrackingRequest::Workload(from, cursor, read) => {
                let view = self.read_workload(from, cursor, read).await?;
                Ok(TrackingReply::Workload(Box::new(view)))
            }
            TrackingRequest::Get(id, parts) => {
                self.read_entity(id, parts).await.map(TrackingReply::Page)
            }
            TrackingRequest::Find(text, parts, read) => {
                self.freshen(read).await?;
                Ok(TrackingReply::Found(Box::new(
                    self.find_subject(&text, parts).await?,
                )))
            }
            TrackingRequest::Change {
                target,
                edits,
                submit,
            } => self
                .execute_change((author, Some(request)), target, edits, submit)
                .await
                .map(TrackingReply::Changed),
            TrackingRequest::IsOwnerRemoved(id) => {
                Ok(match self.inner.consensus.state().is_owner_removed(id) {
                    true => TrackingReply::Yes,
                    false => TrackingReply::Done,
                })
            }
            TrackingRequest::Alive(ids) => {
                self.execute_alive(ids).await.map(|()| TrackingReply::Done)
            }
            TrackingRequest::IssueToken(id, secret_hash) => self
                .execute_issue_token(author, id, secret_hash)
                .await
                .map(|()| TrackingReply::Done),
            TrackingRequest::Erase { experiment, reason } => self
                .execute_erase(author, experiment, reason)
                .await
                .map(TrackingReply::Erased),
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm per request")]
    pub(crate) async fn execute(
        &self,
        author: &Author,
        request: RequestId,
        what: Request,
    ) -> Result<Reply, ServiceError> {
        match what {
            Request::Submit(submit) => self
                .execute_submit(author, request, *submit)
                .await
                .map(Reply::Submit),
            Request::Tracking(what) => {
                let reply = Box::pin(self.execute_tracking(author, request, *what)).await?;
                Ok(Reply::Tracking(Box::new(reply)))
            }
            Request::Data(ask) => self
                .execute_data(author, request, ask)
                .await
                .map(Reply::Data),
            Request::Scale(ask) => self
                .execute_scale(author, request, *ask)
                .await
                .map(|answer| Reply::Scale(Box::new(answer))),
            Request::Secret(ask) => self
                .execute_secret(author, request, ask)
                .await
                .map(Reply::Secrets),
            Request::Group(ask) => self
                .execute_group(author, request, *ask)
                .await
                .map(|answer| Reply::Group(Box::new(answer))),
            Request::Again(id, again) => self
                .execute_again(author, request, &id, again)
                .await
                .map(Reply::Submit),
            Request::OpenSession(id, session) => self
                .execute_open_session(author, request, &id, session)
                .await
                .map(Reply::Session),
            Request::Stop(id) => self
                .execute_stop(author, request, &id)
                .await
                .map(Reply::Summary),
            Request::Move { id, queue } => self
                .execute_move(author, request, &id, &queue)
                .await
                .map(Reply::Summary),
            Request::AcceptLate { id, attempt } => self
                .execute_accept_late(author, request, &id, attempt)
                .await
                .map(Reply::Summary),
            Request::CreateQueue(queue) => self
                .execute_create_queue(author, request, &queue)
                .await
                .map(Reply::Queue),
            Request::CreateJoinToken(token) => self
                .execute_create_join_token(author, &token)
                .await
                .map(Reply::Token),
            Request::CreateUserToken(token) => self
                .execute_create_user_token(author, &token)
                .await
                .map(Reply::Token),
            Request::RevokeToken(id) => self
                .execute_revoke(author, request, id)
                .await
                .map(|()| Reply::Done),
            Request::SealRecords => self.seal_records().await.map(Reply::Unsealed),
            Request::NoteBackup { with_blobs } => self
                .execute_note_backup(author, request, with_blobs)
                .await
                .map(Reply::Noted),
            Request::OpenBackup { with_blobs, read } => self
                .execute_open_backup(author, with_blobs, read)
                .await
                .map(|opened| Reply::Backup(Box::new(opened))),
            Request::Experiments(filter, read) => self
                .read_experiments(&filter, read)
                .await
                .map(Reply::Experiments),
            Request::Experiment(id, read) => self
                .read_experiment(&id, read)
                .await
                .map(|answer| Reply::Experiment(Box::new(answer))),
            Request::Why(id, read) => self.read_why(&id, read).await.map(Reply::Why),
            Request::ChangeNode(node, change) => self
                .execute_change_node(author, request, &node, change)
                .await
                .map(Reply::NodeChanged),
            Request::Steer(id, steer) => self
                .execute_steer(author, request, &id, steer)
                .await
                .map(Reply::Summary),
            Request::ChangeQueue(queue, change) => self
                .execute_change_queue(author, request, &queue, change)
                .await
                .map(Reply::Queue),
            Request::WeighUser(user, weight) => self
                .execute_weigh_user(author, request, user, weight)
                .await
                .map(|()| Reply::Done),
            Request::Nodes(read) => {
                let mut nodes = self.read_nodes(read).await?;
                let alerts = self.scale_alerts(&self.consensus().state());
                nodes.body.warnings.splice(..0, alerts);
                Ok(Reply::Nodes(nodes))
            }
            Request::Queues(read) => self.read_queues(read).await.map(Reply::Queues),
            Request::Ledger(filter, read) => {
                self.read_ledger(&filter, read).await.map(Reply::Ledger)
            }
            Request::LedgerRecords { from, limit, read } => self
                .read_ledger_records(from, limit, read)
                .await
                .map(Reply::LedgerRecords),
            Request::LedgerHead(read) => self.read_ledger_head(read).await.map(Reply::LedgerHead),
            Request::Record(id, read) => self
                .read_record(&id, read)
                .await
                .map(|answer| Reply::Record(Box::new(answer))),
            Request::UserToken(id) => Ok(Reply::UserToken(self.user_token_here(&id).map(Box::new))),
            Request::JoinTokenHolds(id, verifier) => self.join_token_holds(&id, verifier).await,
            Request::UserTokens(read) => self
                .read_user_tokens(author, read)
                .await
                .map(Reply::UserTokens),
            Request::JoinTokens(read) => self.read_join_tokens(read).await.map(Reply::JoinTokens),
            Request::RemoveUser(user) => self
                .execute_remove_user(author, request, user)
                .await
                .map(|()| Reply::Done),
        }
    }
}
