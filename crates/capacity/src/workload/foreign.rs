//! Traces of other systems: the Standard Workload Format, Philly's job log, and tables with columns of their own.

mod ambiguous;
mod units;

use formats::table::{Row, Table};
use serde_json::Value;
use types::{DurationMs, ResourceRequest, Timestamp};

use super::spread::Spread;
use super::{CPU_MILLI_PER_GPU, Job, Kind, Kinds, MEMORY_MIB_PER_GPU};
use crate::error::{Error, invalid};
use crate::numbers::{MIB, whole};
use crate::study::text::count;

/// The fields of a job, with the names that published traces give them. Resources are those of the whole job.
const FIELDS: [(&str, &str); 11] = [
    (
        "arrival_s",
        "submit_time submitted_time submission_time submit submitted creation_time arrival_time arrival timestamp",
    ),
    ("duration_s", "duration run_time runtime elapsed"),
    ("start", "start_time scheduled_time started"),
    ("end", "end_time deletion_time finish_time ended"),
    ("num_gpu", "gpu_num num_gpus n_gpus gpus gpu_count"),
    ("cpus", "cpu_num num_cpus num_cpu cores"),
    ("mem_mib", "memory_mib"),
    ("nodes", "node_num num_nodes"),
    ("job", "job_id jobid"),
    ("user", "username"),
    // A column named `queue` may hold the wait.
    ("queue", "partition vc"),
];
const ARRIVAL: usize = 0;
const DURATION: usize = 1;
const START: usize = 2;
const END: usize = 3;
const GPUS: usize = 4;
const CPUS: usize = 5;
const MEMORY: usize = 6;
/// As seconds these would be beyond the year 30000, so they are milliseconds since 1970.
const EPOCH_MS: std::ops::Range<f64> = 1e12..1e13;
/// Assumed where a trace gives no number of nodes.
const GPUS_PER_NODE: u64 = 8;
/// The columns of the table that an SWF file becomes.
const SWF_HEADER: &str = "job,submit,start,duration,processors,nodes,mem_mib,user,partition";

/// Which column holds which field, as the user gave it.
pub(crate) type Columns = [(String, String)];

pub(super) fn is_swf(text: &str) -> bool {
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
pub(super) fn read_swf(text: &str, columns: &Columns) -> Result<(Vec<Job>, Vec<String>), Error> {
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
        .map(|(processors, nodes)| (processors / nodes).ceil());
    let origin = header("UnixStartTime").unwrap_or(0.0);
    let mut table = format!("{SWF_HEADER}\n");
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        let fields: Result<Vec<f64>, _> = line
            .split_whitespace()
            .take_while(|field| !field.starts_with(';'))
            .map(str::parse)
            .collect();
        match fields.as_deref() {
            Ok([]) => {}
            Ok(fields) if fields.len() == 18 => table += &swf_row(fields, origin, per_node),
            _ => {
                return Err(invalid(format!(
                    "line {number} does not have the 18 numbers of a job"
                )));
            }
        }
        table.push('\n');
    }
    let are_gpus = columns.iter().any(|(field, _)| field == "num_gpu");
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
        .zip(per_node.filter(|per_node| *per_node > 1.0))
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

/// A job is its last attempt.
pub(super) fn read_philly(text: &str) -> Result<(Vec<Job>, Vec<String>), Error> {
    let jobs: Vec<Value> = serde_json::from_str(text).map_err(invalid)?;
    let mut table = "job,user,vc,submit,start,end,num_gpu,nodes\n".to_owned();
    for job in &jobs {
        let attempts = job["attempts"].as_array().ok_or_else(|| {
            invalid("a trace in JSON must be a list of jobs with `attempts`, as Philly's is")
        })?;
        let last = attempts.last().unwrap_or(&Value::Null);
        let nodes = last["detail"].as_array().map_or(&[][..], Vec::as_slice);
        let gpus: usize = nodes
            .iter()
            .filter_map(|node| Some(node["gpus"].as_array()?.len()))
            .sum();
        let texts = [
            &job["jobid"],
            &job["user"],
            &job["vc"],
            &job["submitted_time"],
            &last["start_time"],
            &last["end_time"],
        ];
        table.extend(
            texts.map(|text| formats::table::text_cell(text.as_str().unwrap_or_default()) + ","),
        );
        table += &format!("{gpus},{}\n", nodes.len());
    }
    let (read, mut warnings) = jobs_of(&Table::parse(&table).map_err(invalid)?, &[], false)?;
    let retried = jobs
        .iter()
        .filter(|job| job["attempts"][1].is_object())
        .count() as u64;
    warnings.extend((retried > 0).then(|| {
        format!(
            "Only the last attempt counts of {} with several.",
            count(retried, "job")
        )
    }));
    Ok((read, warnings))
}

pub(super) fn read_table(text: &str, columns: &Columns) -> Result<(Vec<Job>, Vec<String>), Error> {
    jobs_of(&Table::parse(text).map_err(invalid)?, columns, true)
}

/// The column of each field.
fn places(table: &Table, columns: &Columns) -> Result<[Option<usize>; FIELDS.len()], Error> {
    let own = |(field, names): (&str, &str)| {
        let mut names = [field]
            .into_iter()
            .filter(|field| *field != "queue")
            .chain(names.split(' '));
        names.find_map(|name| table.column(name))
    };
    let mut places = FIELDS.map(own);
    for (field, names, known) in [
        (DURATION, FIELDS[DURATION].1, &units::TIME[..]),
        (MEMORY, "mem memory", &units::MEMORY),
    ] {
        let has_unit = |column: &String| units::is_name_with_unit(column, names, known);
        places[field] = places[field].or_else(|| table.header.iter().position(has_unit));
    }
    let header = table.header.join(", ");
    for (field, column) in columns {
        let fields = FIELDS.map(|(name, _)| name);
        let at = fields.iter().position(|name| name == field);
        let at = at.ok_or_else(|| {
            invalid(format!(
                "--columns has no field {field}; it has {}",
                fields.join(", ")
            ))
        })?;
        places[at] = Some(
            table
                .column(column)
                .ok_or_else(|| invalid(format!("it has no column {column}; it has {header}")))?,
        );
    }
    let has_duration = places[DURATION].is_some() || places[START].and(places[END]).is_some();
    let has_size = places[GPUS].or(places[CPUS]).is_some();
    match [
        (ARRIVAL, places[ARRIVAL].is_some()),
        (DURATION, has_duration),
        (GPUS, has_size),
    ]
    .into_iter()
    .find(|(_, has)| !has)
    {
        Some((missing, _)) => {
            let field = FIELDS[missing].0;
            Err(invalid(format!(
                "{field} is missing among the columns {header}: name one with `--columns {field}=COLUMN`"
            )))
        }
        None => Ok(places),
    }
}

fn jobs_of(
    table: &Table,
    columns: &Columns,
    names_columns: bool,
) -> Result<(Vec<Job>, Vec<String>), Error> {
    let places = places(table, columns)?;
    let units: [_; FIELDS.len()] = std::array::from_fn(|field| {
        let known = match field {
            ARRIVAL..=END => &units::TIME[..],
            GPUS | CPUS => &units::COUNT,
            MEMORY => &units::MEMORY,
            _ => &[],
        };
        units::of(&table.header[places[field]?], known)
    });
    let scales = units.map(|unit| unit.map_or(1.0, |(_, size)| size));
    let (mut kinds, mut jobs) = (Kinds::default(), Vec::new());
    let mut spread = Spread::default();
    for row in &table.rows {
        jobs.extend(job_of(
            &Cells {
                table,
                row,
                places,
                scales,
            },
            &mut kinds,
            &mut spread,
        )?);
    }
    jobs.sort_by_key(|job| job.arrival);

    let used = FIELDS
        .iter()
        .zip(places)
        .zip(units)
        .filter_map(|(((field, _), at), unit)| {
            let unit = unit
                .map(|(name, _)| format!(" in {name}"))
                .unwrap_or_default();
            Some(format!("{field}={}{unit}", table.header[at?]))
        });
    let mut warnings = Vec::from_iter(names_columns.then(|| {
        format!(
            "Columns: {}. Times without a unit are seconds or dates.",
            Vec::from_iter(used).join(", ")
        )
    }));
    if names_columns {
        warnings.extend(ambiguous::warnings(table, &places));
    }
    warnings.extend(spread.warning());
    let skipped = (table.rows.len() - jobs.len()) as u64;
    warnings.extend((skipped > 0).then(|| {
        format!(
            "Left out {} whose run time is unknown.",
            count(skipped, "job")
        )
    }));
    Ok((jobs, warnings))
}

struct Cells<'a> {
    table: &'a Table,
    row: &'a Row,
    places: [Option<usize>; FIELDS.len()],
    scales: [f64; FIELDS.len()],
}

impl Cells<'_> {
    fn text(&self, field: usize) -> &str {
        self.places[field].map_or("", |at| self.row.text(at))
    }

    /// A number, or a date as seconds since 1970. `None` for an empty cell.
    fn number(&self, field: usize) -> Result<Option<f64>, Error> {
        let text = self.text(field);
        let Some(at) = self.places[field]
            .filter(|_| !["", "None", "NaT", "NaN", "nan", "Unknown"].contains(&text))
        else {
            return Ok(None);
        };
        let date = || {
            // A date without a zone is taken as UTC. Anything else is reported below.
            let civil = || {
                text.parse::<jiff::civil::DateTime>()
                    .ok()?
                    .to_zoned(jiff::tz::TimeZone::UTC)
                    .ok()
                    .map(|time| time.timestamp())
            };
            Some(
                text.parse::<jiff::Timestamp>()
                    .ok()
                    .or_else(civil)?
                    .as_millisecond() as f64
                    / 1e3,
            )
        };
        let scaled = |number: f64| match number * self.scales[field] {
            time if [ARRIVAL, START, END].contains(&field) && EPOCH_MS.contains(&time) => {
                time / 1e3
            }
            number => number,
        };
        let number = self
            .row
            .number(at)
            .map(scaled)
            .or_else(|| {
                if field == DURATION {
                    units::clock_seconds(text)
                } else {
                    date()
                }
            })
            .filter(|number| (0.0..1e10).contains(number));
        let wrong = || {
            invalid(format!(
                "line {}: {} is {text:?}, not a number, seconds or a date such as 2026-03-01 10:00",
                self.row.line, self.table.header[at]
            ))
        };
        number.map(Some).ok_or_else(wrong)
    }
}

fn job_of(cells: &Cells<'_>, kinds: &mut Kinds, spread: &mut Spread) -> Result<Option<Job>, Error> {
    let [arrival, duration, start, end, gpus, cpus, memory, nodes] =
        [0, 1, 2, 3, 4, 5, 6, 7].map(|field| cells.number(field));
    let (start, end) = (start?, end?);
    let duration = duration?
        .or(start.zip(end).map(|(start, end)| end - start))
        .filter(|seconds| *seconds >= 0.0);
    let Some((arrival, duration)) = arrival?.zip(duration) else {
        return Ok(None);
    };
    let (gpu_milli, cpu_milli) = (
        whole(gpus?.unwrap_or(0.0) * 1e3),
        cpus?
            .filter(|cpus| *cpus > 0.0)
            .map(|cpus| whole(cpus * 1e3)),
    );
    let gpus = gpu_milli.div_ceil(1_000);
    let nodes = nodes?
        .map(whole)
        .filter(|nodes| *nodes > 0)
        .unwrap_or(gpus.div_ceil(GPUS_PER_NODE))
        .max(1);
    let default = ResourceRequest::default();
    let needs = ResourceRequest {
        gpu_milli: if gpu_milli < 1_000 {
            gpu_milli
        } else {
            spread.gpus_per_node(gpus, nodes) * 1_000
        },
        cpu_milli: (cpu_milli.unwrap_or(CPU_MILLI_PER_GPU * gpus) / nodes).max(default.cpu_milli),
        memory_bytes: (memory?.map_or(MEMORY_MIB_PER_GPU * gpus, whole) / nodes * MIB)
            .max(default.memory_bytes),
        nodes: u32::try_from(nodes).unwrap_or(u32::MAX),
        ..default
    };
    let milliseconds = |seconds: f64| DurationMs(whole(seconds.max(0.0) * 1e3));
    Ok(Some(Job {
        name: match cells.text(8) {
            "" => format!("line {}", cells.row.line).into(),
            name => name.into(),
        },
        arrival: Timestamp(milliseconds(arrival).0),
        duration: milliseconds(duration),
        expected: DurationMs(0),
        recorded_wait: start.map(|start| milliseconds(start - arrival)),
        kind: kinds.share(Kind {
            needs,
            user: cells.text(9).to_owned(),
            queue: cells.text(10).to_owned(),
            ..Kind::default()
        }),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Arrival, duration and wait in seconds; then nodes, and the GPUs and cores of each.
    fn facts((jobs, _): (Vec<Job>, Vec<String>)) -> Vec<[u64; 6]> {
        let facts = |job: &Job| {
            let (needs, wait) = (&job.kind.needs, job.recorded_wait.unwrap_or_default());
            [
                job.arrival.0,
                job.duration.0,
                wait.0,
                u64::from(needs.nodes) * 1_000,
                needs.gpu_milli,
                needs.cpu_milli,
            ]
            .map(|milli| milli / 1_000)
        };
        jobs.iter().map(facts).collect()
    }

    #[test]
    fn swf_processors_are_cores_or_gpus_spread_over_nodes() {
        let text = "; UnixStartTime: 1000\n; MaxNodes: 4\n; MaxProcs: 16\n\
            1 10 5 60 8 -1 -1 8 100 -1 1 3 1 -1 2 -1 -1 -1\n2 20 -1 -1 -1 -1 -1 8 100 -1 5 3 1 -1 2 -1 -1 -1\n";
        assert!(is_swf(text));
        assert_eq!(
            facts(read_swf(text, &[]).unwrap()),
            [[1_010, 60, 5, 2, 0, 4]]
        );
        let as_gpus = [("num_gpu".to_owned(), "processors".to_owned())];
        assert_eq!(
            facts(read_swf(text, &as_gpus).unwrap()),
            [[1_010, 60, 5, 2, 4, 14]]
        );
    }

    #[test]
    fn known_columns_are_found_and_others_are_named() {
        let text = "job_id,gpu_num,cpu_num,submit_time,start_time,duration,queue\n\
            a,16,64,1970-01-01 08:01:00+08:00,1970-01-01 08:01:30+08:00,7,30\n";
        assert_eq!(
            facts(read_table(text, &[]).unwrap()),
            [[60, 7, 30, 2, 8, 32]]
        );
        let renamed = text.replace("duration", "took");
        assert!(
            read_table(&renamed, &[])
                .unwrap_err()
                .to_string()
                .contains("--columns duration_s=COLUMN")
        );
        let mapped = read_table(&renamed, &[("duration_s".to_owned(), "took".to_owned())]);
        assert_eq!(facts(mapped.unwrap())[0][1], 7);
    }

    #[test]
    fn a_column_has_the_unit_that_its_name_or_its_cells_state() {
        for (name, cell) in [
            ("duration_min", "90"),
            ("Runtime (h)", "1.5"),
            ("wallHours", "1.5"),
            ("took_ms", "5400000"),
            ("min_runtime", "5400"),
            ("wall (h:m:s)", "0-01:30:00"),
        ] {
            let text = format!("submit,{name},gpus,mem_gb\n1740000000000,{cell},1,64\n");
            let columns = [("duration_s", name), ("mem_mib", "mem_gb")];
            let read = read_table(
                &text,
                &columns.map(|(field, name)| (field.into(), name.into())),
            )
            .unwrap();
            assert_eq!(read.0[0].kind.needs.memory_bytes, 64 << 30);
            assert_eq!(facts(read)[0][..2], [1_740_000_000, 5_400], "{name}");
        }
    }

    #[test]
    fn a_usual_name_with_a_unit_needs_no_option() {
        let text = "submit,runtime_limit_h,Runtime (min),gpus,mem_gb\n1,9,90,1,64\n";
        let read = read_table(text, &[]).unwrap();
        assert_eq!(read.0[0].kind.needs.memory_bytes, 64 << 30);
        assert_eq!(facts(read)[0][1], 5_400);
    }

    #[test]
    fn a_job_of_philly_is_its_last_attempt() {
        let text = r#"[{"jobid": "a", "submitted_time": "1970-01-01 00:00:10", "attempts": [{"start_time": "1970-01-01 00:00:20",
            "end_time": "1970-01-01 00:01:20", "detail": [{"gpus": ["gpu0", "gpu1"]}]}]}, {"submitted_time": "1970-01-01 00:00:10", "attempts": []}]"#;
        assert_eq!(facts(read_philly(text).unwrap()), [[10, 60, 10, 1, 2, 7]]);
    }
}
