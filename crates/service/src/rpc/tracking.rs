//! Requests about tracked entities, which need data level 8.

use ::tracking::query::{Page, Query};
use ::tracking::{Edit, Id, Part};
use api::{ErasureView, SubmitRequest, WorkloadView};
use serde::{Deserialize, Serialize};
use state_machine::{Experiment, TRACKING_LEVEL, Target};
use types::{Role, Timestamp, TokenId};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::replica::lookup::Subject;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;

/// Edits are sent in requests of about this size; a request between nodes holds 1 MiB of JSON.
const CHANGE_BYTES: usize = 256 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TrackingRequest {
    Search(Query),
    /// One entity of any kind.
    Get(Id, Vec<Part>),
    /// An experiment by id, prefix or name.
    Find(String, Vec<Part>, ReadOptions),
    Change {
        target: Target,
        edits: Vec<Edit>,
        submit: Option<Box<SubmitRequest>>,
    },
    /// The processes of these entities have reported.
    Alive(Vec<Id>),
    /// A token for a user of the entry node's socket.
    IssueToken(TokenId, [u8; 32]),
    Erase {
        experiment: String,
        reason: String,
    },
    /// A page of the experiments since a time, for capacity planning.
    Workload(Timestamp, Option<String>, ReadOptions),
    /// From data level 9: whether the owner of a job was removed after submitting it. Answered by `Yes` or `Done`.
    IsOwnerRemoved(Id),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum TrackingReply {
    Page(Page),
    Found(Box<Subject>),
    Changed(Id),
    Erased(ErasureView),
    Done,
    Workload(Box<WorkloadView>),
    Yes,
}

impl TrackingRequest {
    pub(crate) const fn needed_role(&self) -> Role {
        match self {
            Self::Search(_)
            | Self::Get(..)
            | Self::Find(..)
            | Self::Workload(..)
            | Self::IsOwnerRemoved(_)
            | Self::IssueToken(..) => Role::Viewer,
            Self::Change { .. } | Self::Alive(_) => Role::Member,
            Self::Erase { .. } => Role::Admin,
        }
    }

    pub(crate) const fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Search(_)
                | Self::Get(..)
                | Self::Find(..)
                | Self::Workload(..)
                | Self::IsOwnerRemoved(_)
        )
    }
}

impl TrackingReply {
    pub(crate) fn unexpected(self) -> ServiceError {
        unexpected(&Reply::Tracking(Box::new(self)))
    }
}

impl Handle {
    /// Refuses what members of an older release cannot do.
    pub(crate) fn require_tracking(&self) -> Result<(), ServiceError> {
        if self.data_level() >= TRACKING_LEVEL {
            return Ok(());
        }
        let error = ServiceError::new(
            ErrorKind::Conflict,
            "upgrade-required",
            "this needs release 0.2 on every node",
        );
        Err(error.hint("upgrade the nodes that `muster nodes` names"))
    }

    pub(crate) async fn ask_tracking(
        &self,
        caller: &Caller,
        request: TrackingRequest,
    ) -> Result<TrackingReply, ServiceError> {
        // A replica that has just started learns its level from the read itself.
        if !self.is_replica() {
            self.require_tracking()?;
        }
        match self
            .call(caller, Request::Tracking(Box::new(request)), None)
            .await?
        {
            Reply::Tracking(reply) => Ok(*reply),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn ask_page(
        &self,
        caller: &Caller,
        request: TrackingRequest,
    ) -> Result<Page, ServiceError> {
        match self.ask_tracking(caller, request).await? {
            TrackingReply::Page(page) => Ok(page),
            other => Err(other.unexpected()),
        }
    }

    /// As many pages as it takes to reach the query's limit.
    pub(crate) async fn search_pages(
        &self,
        caller: &Caller,
        mut query: Query,
    ) -> Result<Page, ServiceError> {
        let mut entities = Vec::new();
        loop {
            let request = TrackingRequest::Search(query.clone());
            let page = self.ask_page(caller, request).await?;
            query.limit = query.limit.saturating_sub(page.entities.len());
            entities.extend(page.entities);
            query.cursor = page.cursor;
            if query.limit == 0 || query.cursor.is_none() {
                return Ok(Page {
                    entities,
                    cursor: query.cursor,
                });
            }
        }
    }

    /// The experiment that a user means, and the job that executes it: the latest, if it is a task that was enqueued again.
    pub(crate) async fn latest_job(
        &self,
        caller: &Caller,
        text: &str,
        read: ReadOptions,
    ) -> Result<(Id, Experiment), ServiceError> {
        let subject = self.subject(caller, text, Vec::new(), read).await?;
        Ok((subject.id, subject.into_job()?))
    }

    /// An experiment as users see it, whoever started it.
    pub(crate) async fn subject(
        &self,
        caller: &Caller,
        text: &str,
        parts: Vec<Part>,
        read: ReadOptions,
    ) -> Result<Subject, ServiceError> {
        if self.require_tracking().is_err() {
            return Ok(Subject::scheduled(self.record(caller, text, read).await?));
        }
        match self
            .ask_tracking(caller, TrackingRequest::Find(text.to_owned(), parts, read))
            .await?
        {
            TrackingReply::Found(subject) => Ok(*subject),
            other => Err(other.unexpected()),
        }
    }

    /// Commits edits, after checking all of them. More than 256 KiB take several log entries, in order.
    pub(crate) async fn change(
        &self,
        caller: &Caller,
        mut target: Target,
        edits: Vec<Edit>,
        mut submit: Option<Box<SubmitRequest>>,
    ) -> Result<Id, ServiceError> {
        edits
            .iter()
            .try_for_each(Edit::check)
            .map_err(|error| invalid(&error.to_string()))?;
        let mut rest = edits.into_iter().peekable();
        loop {
            let mut edits = Vec::new();
            let mut bytes = 0;
            while let Some(edit) =
                rest.next_if(|edit| edits.is_empty() || bytes + edit.size() <= CHANGE_BYTES)
            {
                bytes += edit.size();
                edits.push(edit);
            }
            let is_last = rest.peek().is_none();
            let submit = submit.take_if(|_| is_last);
            match self
                .ask_tracking(
                    caller,
                    TrackingRequest::Change {
                        target,
                        edits,
                        submit,
                    },
                )
                .await?
            {
                TrackingReply::Changed(id) if is_last => return Ok(id),
                TrackingReply::Changed(id) => target = Target::Any(id),
                other => return Err(other.unexpected()),
            }
        }
    }
}
