//! `muster projects` and `muster model ls`.

use api::{ModelView, ProjectView};

use super::amounts::ago;
use super::look::Look;
use super::sheet::{Sheet, cell};

pub(crate) fn projects(projects: &[ProjectView], look: &Look) -> String {
    if projects.is_empty() {
        return "no projects (`muster edit ID --project NAME` creates one)\n".to_owned();
    }
    let mut sheet = Sheet::new(&["PROJECT", "USER", "CREATED", "NOTES"], look);
    for project in projects {
        let name = if project.archived {
            format!("{} (deleted)", project.name)
        } else {
            project.name.clone()
        };
        sheet.short_row(vec![
            cell(name),
            cell(&project.user),
            cell(ago(look.now_ms, project.created_at)),
            cell(&project.notes),
        ]);
    }
    sheet.text()
}

pub(crate) fn models(models: &[ModelView], look: &Look) -> String {
    if models.is_empty() {
        return "no models (`muster model register` adds one)\n".to_owned();
    }
    let mut sheet = Sheet::new(
        &[
            "MODEL",
            "VERSION",
            "ALIASES",
            "EXPERIMENT",
            "USER",
            "REGISTERED",
            "SOURCE",
        ],
        look,
    );
    for model in models {
        if model.versions.is_empty() {
            sheet.short_row(vec![cell(&model.name), cell("-")]);
        }
        for version in &model.versions {
            sheet.short_row(vec![
                cell(&model.name),
                cell(version.version.to_string()),
                cell(version.aliases.join(",")),
                cell(match version.discarded_attempt {
                    Some(number) => format!(
                        "{} (attempt {number}, which was started over)",
                        version.experiment
                    ),
                    None => version.experiment.clone(),
                }),
                cell(&version.user),
                cell(ago(look.now_ms, version.created_at)),
                cell(&version.source),
            ]);
        }
    }
    sheet.text()
}
