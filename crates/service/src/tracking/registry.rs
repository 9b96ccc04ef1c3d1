//! The model registry: names, numbered versions and aliases.

mod files;

use ::tracking::query::{Field, Order, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Section};
use api::{ModelVersionView, ModelView};
use state_machine::Target;
use types::Author;

use crate::error::{ServiceError, invalid};
use crate::handle::Handle;
use crate::tracking::client::Tracker;
use crate::tracking::leader::unknown_entity;

pub use crate::records::registered::{RUN, SOURCE, STORAGE, VERSION, storage_of};

/// Prefix of a model's attributes whose values are version numbers.
pub const ALIAS: &str = Entity::ALIAS;
/// Attribute of a model. Numbers are never reused.
pub const LAST_VERSION: &str = "last_version";

/// The aliases of `model` that point at `version`.
#[must_use]
pub fn aliases_of(model: &Entity, version: &Entity) -> Vec<String> {
    let aliases = model
        .attributes_under(ALIAS)
        .filter(|(_, number)| *number == version.attribute(VERSION));
    aliases.map(|(alias, _)| alias.to_owned()).collect()
}

/// `NAME/NUMBER` of the version that `edits` create.
pub(super) fn version_name(edits: &[Edit]) -> String {
    let part = |edit: &Edit| match edit {
        Edit::Name(name) => Some(name.clone()),
        Edit::Set(Section::Attribute, name, number) if name == VERSION => number.clone(),
        _ => None,
    };
    Vec::from_iter(edits.iter().filter_map(part)).join("/")
}

impl Handle {
    /// Removes, with audit entries, the aliases that point at any model versions among `ids`.
    pub(crate) async fn remove_aliases_of(
        &self,
        author: &Author,
        ids: Vec<Id>,
    ) -> Result<(), ServiceError> {
        let found = self.with_index(move |index, _| {
            let mut aliases = Vec::new();
            for &id in &ids {
                let version = index.entity(id, &[Part::Attributes(VERSION.to_owned())])?;
                let Some(version) = version.filter(|entity| entity.kind == Kind::ModelVersion)
                else {
                    continue;
                };
                let model = version
                    .parent
                    .map(|id| index.entity(id, &[Part::Attributes(ALIAS.to_owned())]));
                if let Some(model) = model.transpose()?.flatten() {
                    aliases.extend(
                        aliases_of(&model, &version)
                            .into_iter()
                            .map(|alias| (model.id, alias)),
                    );
                }
            }
            Ok(aliases)
        });
        for (model, alias) in found.await? {
            let removal = Edit::Set(Section::Attribute, format!("{ALIAS}{alias}"), None);
            self.execute_change((author, None), Target::Any(model), vec![removal], None)
                .await?;
        }
        Ok(())
    }
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// A registered model with its metadata; an error if there is none.
    pub async fn model(&self, name: &str) -> Result<Entity, ServiceError> {
        let model = self
            .named(Kind::RegisteredModel, name, Part::metadata())
            .await?;
        model.ok_or_else(|| unknown_entity(Kind::RegisteredModel, name))
    }

    /// The versions of a model, newest first.
    pub async fn versions(&self, model: &Entity) -> Result<Vec<Entity>, ServiceError> {
        let mut query = Query::all(Kind::ModelVersion, vec![Field::Parent.equals(model.id)])
            .with(Part::metadata());
        query.order = vec![Order::by(Field::Attribute(VERSION.to_owned()), true)];
        Ok(self.search(query).await?.entities)
    }

    /// One version of a model; an error if there is none.
    pub async fn version(&self, model: &Entity, number: &str) -> Result<Entity, ServiceError> {
        let filters = vec![
            Field::Parent.equals(model.id),
            Field::Attribute(VERSION.to_owned()).equals(number),
        ];
        let found = self
            .page(Query::all(Kind::ModelVersion, filters).with(Part::metadata()))
            .await?;
        found
            .entities
            .into_iter()
            .next()
            .ok_or_else(|| unknown_entity(Kind::ModelVersion, &format!("{}/{number}", model.name)))
    }

    /// Adds the next version to a model.
    pub async fn add_version(
        &self,
        model: &Entity,
        mut edits: Vec<Edit>,
    ) -> Result<Entity, ServiceError> {
        let next = |model: &Entity| {
            (model.attribute(LAST_VERSION).parse::<u32>().unwrap_or(0) + 1).to_string()
        };
        let reserve = |model: &Entity| {
            Ok::<_, ServiceError>(vec![Edit::attribute(LAST_VERSION, next(model))])
        };
        let before = self
            .update(
                Kind::RegisteredModel,
                &model.id.to_string(),
                Part::metadata(),
                reserve,
            )
            .await?;
        edits.extend([
            Edit::Name(before.name.clone()),
            Edit::Parent(Some(model.id)),
            Edit::attribute(VERSION, next(&before)),
        ]);
        let id = self.create(Kind::ModelVersion, edits).await?;
        self.get(Kind::ModelVersion, &id.to_string(), Part::metadata())
            .await
    }

    /// Points an alias at a version, or removes it.
    pub async fn set_alias(
        &self,
        name: &str,
        alias: &str,
        number: Option<String>,
    ) -> Result<(), ServiceError> {
        let is_plain =
            |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '-');
        let is_version = alias
            .strip_prefix(['v', 'V'])
            .is_some_and(|rest| rest.parse::<u64>().is_ok());
        if alias.is_empty()
            || alias.len() > 255
            || !alias.chars().all(is_plain)
            || is_version
            || alias.eq_ignore_ascii_case("latest")
        {
            return Err(invalid(&format!(
                "invalid alias {alias:?}: use letters, digits, _ and -; `latest` and names like `v1` are reserved"
            )));
        }
        let model = self.model(name).await?;
        if let Some(number) = &number {
            self.version(&model, number).await?;
        }
        self.edit(
            model.id,
            vec![Edit::Set(
                Section::Attribute,
                format!("{ALIAS}{alias}"),
                number,
            )],
        )
        .await
    }

    /// All registered models, by name.
    pub async fn models(&self) -> Result<Vec<ModelView>, ServiceError> {
        let mut query = Query::all(Kind::RegisteredModel, Vec::new()).with(Part::metadata());
        query.order = vec![Order::by(Field::Name, false)];
        let mut views = Vec::new();
        for model in self.search(query).await?.entities {
            let versions = self
                .versions(&model)
                .await?
                .iter()
                .map(|version| version_view(&model, version))
                .collect();
            views.push(ModelView {
                name: model.name,
                notes: model.notes,
                versions,
            });
        }
        Ok(views)
    }
}

/// MLflow's clients need not name the run of a version.
fn experiment_of(version: &Entity) -> &str {
    let of_source = version
        .attribute(SOURCE)
        .strip_prefix("runs:/")
        .and_then(|rest| rest.split('/').next());
    Some(version.attribute(RUN))
        .filter(|run| !run.is_empty())
        .or(of_source)
        .unwrap_or_default()
}

fn version_view(model: &Entity, version: &Entity) -> ModelVersionView {
    ModelVersionView {
        version: version.attribute(VERSION).parse().unwrap_or(0),
        aliases: aliases_of(model, version),
        experiment: experiment_of(version).to_owned(),
        discarded_attempt: (version.tags.get(Entity::DISCARDED_ATTEMPT))
            .and_then(|number| number.parse().into_iter().next()),
        source: version.attribute(SOURCE).to_owned(),
        user: version.user.clone(),
        created_at: version.created.0,
    }
}
