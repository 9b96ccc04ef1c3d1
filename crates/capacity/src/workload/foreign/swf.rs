//! The Standard Workload Format, which is read as a table.

use std::collections::{BTreeMap, BTreeSet};

use formats::table::Table;

use super::{CORES_PER_NODE, Columns, jobs_of};
use crate::error::{Error, invalid};
use crate::workload::Job;

/// The columns of the table that an SWF file becomes.
const SWF_HEADER: &str = "job,submit,start,duration,processors,nodes,mem_mib,user,partition";

pub(in crate::workload) fn is_swf(text: &str) -> bool {
    let first = text
        .lines()
        .map(str::trim)
        .find(|line| !line.is_empty() && !line.starts_with(';'));
    first.is_some_and(|line| {
        line.split_whitespace().count() == 18
            && line
                .split_whitespace()
                .all(|field| field.parse::<f64>().is_ok())
    })
}

/// SWF counts processors, which are cores unless `columns` makes them GPUs.
pub(in crate::workload) fn read_swf(
    text: &str,
    columns: &Columns,
) -> Result<(Vec<Job>, Vec<String>), Error> {
    let header = |name: &str| {
        let line = text.lines().find_map(|line| {
            line.trim_start_matches([';', ' '])
                .strip_prefix(name)?
                .strip_prefix(':')
        })?;
        line.split_whitespace()
            .next()?
            .parse::<f64>()
            .ok()
            .filter(|number| *number > 0.0) // Headers are optional.
    };
    let per_node = header("MaxProcs")
        .zip(header("MaxNodes"))
        .map(|(processors, nodes)| (processors / nodes).ceil())
        .filter(|per_node| *per_node > 1.0);
    let are_gpus = columns.iter().any(|(field, _)| field == "num_gpu");
    let per_node = per_node.or((!are_gpus).then_some(CORES_PER_NODE));
    let origin = header("UnixStartTime").unwrap_or(0.0);
    let mut rows = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        let fields: Result<Vec<f64>, _> = line
            .split_whitespace()
            .take_while(|field| !field.starts_with(';'))
            .map(str::parse)
            .collect();
        match fields {
            Ok(fields) if [0, 18].contains(&fields.len()) => rows.push(fields),
            _ => {
                return Err(invalid(format!(
                    "line {number} does not have the 18 numbers of a job"
                )));
            }
        }
    }
    merge_swf_parts(&mut rows);
    // Empty rows keep the line numbers of errors.
    let mut table = format!("{SWF_HEADER}\n");
    for fields in &rows {
        table.extend((!fields.is_empty()).then(|| swf_row(fields, origin, per_node)));
        table.push('\n');
    }
    let cores = (!are_gpus).then(|| ("cpus".to_owned(), "processors".to_owned()));
    let (jobs, mut warnings) = jobs_of(
        &Table::parse(&table).map_err(invalid)?,
        &[Vec::from_iter(cores), columns.to_vec()].concat(),
        false,
    )?;
    warnings.extend((!are_gpus).then(|| {
        "SWF has no GPUs; `--columns num_gpu=processors` counts its processors as GPUs.".to_owned()
    }));
    Ok((jobs, warnings))
}

/// Statuses 2 to 4 mark the parts of a job that was swapped out. Unless another row sums them up, the first part gets their whole time.
fn merge_swf_parts(rows: &mut [Vec<f64>]) {
    let is_part = |row: &[f64]| (2.0..=4.0).contains(&row[10]);
    let whole = rows.iter().filter(|row| !row.is_empty() && !is_part(row));
    let summed = BTreeSet::from_iter(whole.map(|row| row[0].to_bits()));
    let mut first_parts = BTreeMap::new();
    for at in 0..rows.len() {
        if rows[at].is_empty() || !is_part(&rows[at]) {
            continue;
        }
        let (job, seconds) = (rows[at][0].to_bits(), rows[at][3].max(0.0));
        let first = *first_parts.entry(job).or_insert(at);
        if summed.contains(&job) {
            rows[at].clear();
        } else if first != at {
            rows[first][3] = rows[first][3].max(0.0) + seconds;
            rows[at].clear();
        }
    }
}

/// A job of SWF under [`SWF_HEADER`]. The format writes -1 for what is unknown.
fn swf_row(fields: &[f64], origin: f64, per_node: Option<f64>) -> String {
    let known = |at: usize| Some(fields[at]).filter(|number| *number >= 0.0);
    let positive = |at: usize| known(at).filter(|number| *number > 0.0);
    // What it got, or else what it asked for.
    let processors = positive(4).or(positive(7));
    let kib_per_processor = positive(9).or(positive(6));
    let submit = known(1).map(|submit| origin + submit);
    let start = submit.zip(known(2)).map(|(submit, wait)| submit + wait);
    let nodes = processors
        .zip(per_node)
        .map(|(all, each)| (all / each).ceil());
    let memory = processors
        .zip(kib_per_processor)
        .map(|(count, kib)| count * kib / 1_024.0);
    let (job, run, user, queue) = (known(0), processors.and(known(3)), known(11), known(14));
    let cells = [
        job, submit, start, run, processors, nodes, memory, user, queue,
    ];
    cells
        .map(|cell| cell.map(|number| number.to_string()).unwrap_or_default())
        .join(",")
}
