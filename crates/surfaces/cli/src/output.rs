//! Text for people, one file per table or page. Pure: data and a [`Look`] in, text out.

pub(crate) mod amounts;
mod changes;
mod columns;
mod comparison;
mod data;
mod doctor;
mod experiment_page;
mod experiments;
mod facts;
mod groups;
mod ledger;
mod look;
mod machines;
mod metrics;
mod nodes;
mod outputs;
mod plan;
mod plot;
mod queues;
mod registry;
mod scale;
mod secrets;
pub(crate) mod sheet;
mod tokens;
mod usage;
mod verification;
mod why;

pub(crate) use changes::changes;
pub(crate) use columns::{experiment_columns, experiments_csv};
pub(crate) use comparison::comparison;
pub(crate) use data::{data, data_difference, storage};
pub(crate) use doctor::doctor;
pub(crate) use experiment_page::experiment_page;
pub(crate) use experiments::experiments;
pub(crate) use groups::{group_page, groups, stopped_group};
pub(crate) use ledger::{audit_report, ledger};
pub(crate) use look::Look;
pub(crate) use machines::machines;
pub(crate) use metrics::sweep_metrics;
pub(crate) use metrics::{metrics, metrics_csv, series, series_csv};
pub(crate) use nodes::nodes;
pub(crate) use outputs::kept as kept_outputs;
pub(crate) use outputs::{data_files, outputs};
pub(crate) use plan::plan;
pub(crate) use plot::plot;
pub(crate) use queues::{queue_limits, queues};
pub(crate) use registry::{models, projects};
pub(crate) use scale::{cost, cost_csv, scale, scale_checks, scale_history, scale_plan};
pub(crate) use secrets::secrets;
pub(crate) use tokens::{caller, join_tokens, user_tokens};
pub(crate) use usage::{chart_columns, usage, usage_lines};
pub(crate) use verification::{
    VERIFICATION_MARK, checked_verification, verification, verification_page,
};
pub(crate) use why::why;
