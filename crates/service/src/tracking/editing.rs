//! Projects, and edits of experiments through the native API.

use ::tracking::query::{Field, Order, Query};
use ::tracking::{Edit, Kind, Section};
use api::{EditRequest, ProjectView};

use crate::error::{ServiceError, invalid};
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// All projects, by name.
    pub async fn projects(&self) -> Result<Vec<ProjectView>, ServiceError> {
        let query = Query {
            order: vec![Order::by(Field::Name, false)],
            ..Query::all(Kind::Project, Vec::new())
        };
        let projects = self.search(query).await?.entities.into_iter();
        let views = projects.map(|project| ProjectView {
            id: project.id.to_string(),
            name: project.name,
            user: project.user,
            notes: project.notes,
            created_at: project.created.0,
            archived: project.archived,
        });
        Ok(views.collect())
    }

    /// Edits the experiment that `text` names, and returns its id.
    pub async fn edit_experiment(
        &self,
        text: &str,
        request: EditRequest,
    ) -> Result<String, ServiceError> {
        let subject = self
            .handle
            .subject(&self.caller, text, Vec::new(), ReadOptions::default())
            .await?;
        let mut submitted = subject
            .experiment
            .iter()
            .flat_map(|experiment| &experiment.spec.parameters);
        if let Some((name, _)) = submitted.find(|(name, _)| request.parameters.contains_key(name)) {
            let error = invalid(&format!(
                "the parameter {name} is part of what was submitted, and cannot change"
            ));
            return Err(error.hint(format!(
                "`muster clone {} --param {name}=VALUE` runs it with another value",
                subject.id
            )));
        }
        let mut edits = Vec::from_iter(request.name.map(Edit::Name));
        edits.extend(request.notes.map(Edit::Notes));
        for (section, values) in [
            (Section::Tag, request.tags),
            (Section::Parameter, request.parameters),
        ] {
            edits.extend(
                values
                    .into_iter()
                    .map(|(name, value)| Edit::Set(section, name, value)),
            );
        }
        match request.project.as_deref() {
            Some("") => edits.push(Edit::Project(None)),
            Some(name) => edits.push(Edit::Project(Some(self.ensure(Kind::Project, name).await?))),
            None => {}
        }
        self.edit(subject.id, edits).await?;
        Ok(subject.id.to_string())
    }
}
