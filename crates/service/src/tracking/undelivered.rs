//! Where the webhook's undelivered messages begin. It is replicated, so that a restarted or new leader continues there.

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Kind, Part, Section};
use state_machine::Target;
use types::{Author, Timestamp};

use crate::error::ServiceError;
use crate::handle::Handle;

/// A worker that never runs holds it, because workers are neither listed nor audited. Those of agents have a `/` in their names.
const HOLDER: &str = "webhook";
const SINCE: &str = "undelivered_since";

impl Handle {
    async fn holder(&self) -> Result<Option<Entity>, ServiceError> {
        let query = Query::all(Kind::Worker, vec![Field::Name.equals(HOLDER)])
            .with(vec![Part::Attributes(SINCE.to_owned())]);
        Ok(self
            .with_index(move |index, _| index.all(&query))
            .await?
            .pop())
    }

    /// When the experiment of the first undelivered message ended. Only the leader may ask.
    ///
    /// # Errors
    /// The search index cannot be read.
    pub async fn undelivered_since(&self) -> Result<Option<Timestamp>, ServiceError> {
        let holder = self.holder().await?;
        Ok(holder
            .and_then(|holder| holder.attribute(SINCE).parse().into_iter().next())
            .map(Timestamp))
    }

    /// Sets or clears it.
    ///
    /// # Errors
    /// This node is not the leader, or the cluster has a node of release 0.1.
    pub async fn set_undelivered_since(
        &self,
        since: Option<Timestamp>,
    ) -> Result<(), ServiceError> {
        let mut edits = vec![Edit::Set(
            Section::Attribute,
            SINCE.to_owned(),
            since.map(|since| since.0.to_string()),
        )];
        let holder = self.holder().await?;
        edits.extend(holder.is_none().then(|| Edit::Name(HOLDER.to_owned())));
        let target = holder.map_or(Target::New(Kind::Worker), |holder| Target::Any(holder.id));
        let author = Author::node(self.node_id().clone());
        self.execute_change((&author, None), target, edits, None)
            .await
            .map(drop)
    }
}
