//! Traces of other systems: the Standard Workload Format, Philly's job log, and tables with columns of their own.

mod ambiguous;
mod dates;
mod swf;
mod units;

use formats::table::{Row, Table};
use serde_json::Value;
use types::{DurationMs, ResourceRequest, Timestamp};

use self::dates::Dates;
pub(super) use self::swf::{is_swf, read_swf};
use super::spread::Spread;
use super::{CPU_MILLI_PER_GPU, Job, Kind, Kinds, MEMORY_MIB_PER_GPU};
use crate::error::{Error, invalid};
use crate::numbers::{MIB, whole};
use crate::study::text::count;
use crate::table::from_header;

/// The fields of a job, with the names that published traces give them. Resources are those of the whole job.
const FIELDS: [(&str, &str); 12] = [
    (
        "arrival_s",
        "submit_time submitted_time submission_time submit submitted creation_time created arrival_time arrival timestamp \
         submitted_at queued_at created_at submit_date",
    ),
    (
        "duration_s",
        "duration run_time runtime elapsed execution_time",
    ),
    (
        "start",
        "start_time starting_time scheduled_time started started_at start_date",
    ),
    (
        "end",
        "end_time deletion_time finish_time ended finished ended_at finished_at completed_at end_date",
    ),
    ("num_gpu", "gpu_num num_gpus n_gpus ngpus gpus gpu_count"),
    ("cpus", "cpu_num num_cpus num_cpu ncpus cores cpu_milli"),
    ("mem_mib", "memory_mib"),
    ("nodes", "node_num num_nodes n_nodes nnodes node_count"),
    ("job", "job_id jobid"),
    ("user", "username"),
    // A column named `queue` may hold the wait.
    ("queue", "partition vc"),
    ("gpu_milli", "gpu_milli"),
];
const ARRIVAL: usize = 0;
const DURATION: usize = 1;
const START: usize = 2;
const END: usize = 3;
const GPUS: usize = 4;
const CPUS: usize = 5;
const MEMORY: usize = 6;
const NODES: usize = 7;
/// Thousandths of a single GPU.
const SHARE: usize = 11;
const INSTANTS: [usize; 3] = [ARRIVAL, START, END];
/// Milliseconds, microseconds and nanoseconds in a second. Times since 1970 in these units have sizes that no time in seconds has.
const PER_SECOND: [f64; 3] = [1e3, 1e6, 1e9];
/// From 2001 to 2286.
const PRESENT: std::ops::Range<f64> = 1e9..1e10;
const MAX_NUMBER: f64 = 1e10;
/// Assumed where a trace gives no number of nodes.
const GPUS_PER_NODE: u64 = 8;
const CORES_PER_NODE: f64 = 64.0;

/// Which column holds which field, as the user gave it.
pub(crate) type Columns = [(String, String)];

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
    let is_header =
        |line: &str| Table::parse(line).is_ok_and(|table| places(&table, columns).is_ok());
    let table = Table::parse(&from_header(text, is_header)).map_err(invalid)?;
    ambiguous::reject_serial_dates(&table, &places(&table, columns)?)?;
    jobs_of(&table, columns, true)
}

/// The column of each field.
fn places(table: &Table, columns: &Columns) -> Result<[Option<usize>; FIELDS.len()], Error> {
    let plain = Vec::from_iter(
        table
            .header
            .iter()
            .map(|name| name.to_ascii_lowercase().replace([' ', '-'], "_")),
    );
    let own = |(field, names): (&str, &str)| {
        let mut names = [field]
            .into_iter()
            .filter(|field| *field != "queue")
            .chain(names.split(' '));
        names.find_map(|name| plain.iter().position(|column| column == name))
    };
    let mut places = FIELDS.map(own);
    for (field, names, known) in [
        (ARRIVAL, FIELDS[ARRIVAL].1, &units::TIME[..]),
        (DURATION, FIELDS[DURATION].1, &units::TIME),
        (START, "start start_time", &units::TIME),
        (END, "end end_time", &units::TIME),
        (MEMORY, "mem memory", &units::MEMORY),
    ] {
        let has_unit = |column: &String| units::is_name_with_unit(column, names, known);
        places[field] = places[field].or_else(|| plain.iter().position(has_unit));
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
    let instants = INSTANTS.into_iter().filter(|field| units[*field].is_none());
    let instants = instants.filter_map(|field| places[field]);
    let dates = Dates::of(instants.flat_map(|at| table.rows.iter().map(move |row| row.text(at))));
    let rows = table.rows.iter().map(|row| Cells {
        table,
        row,
        places,
        scales,
        dates,
    });
    for cells in rows.clone() {
        jobs.extend(job_of(&cells, &mut kinds, &mut spread)?);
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
            "Columns: {}. Times without a unit are seconds or dates.{}",
            Vec::from_iter(used).join(", "),
            ambiguous::unused(table, &places)
        )
    }));
    if names_columns {
        warnings.extend(ambiguous::warnings(table, &places));
        warnings.extend(ambiguous::early_starts(rows.clone()));
        warnings.extend(ambiguous::contradiction(rows));
    }
    warnings.extend(
        spread
            .warning()
            .into_iter()
            .chain(ambiguous::repetition(&jobs)),
    );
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
    dates: Dates,
}

impl Cells<'_> {
    fn text(&self, field: usize) -> &str {
        self.places[field].map_or("", |at| self.row.text(at))
    }

    /// The number for the whole job, also from a column such as `gpus_per_node` or `mem_per_cpu`.
    fn total(&self, field: usize) -> Result<Option<f64>, Error> {
        let name = self.places[field].filter(|_| (GPUS..=MEMORY).contains(&field));
        let name = name
            .map_or("", |at| &self.table.header[at])
            .to_ascii_lowercase();
        let name = name.replace(['_', '-', ' '], "").replace('/', "per");
        let mut factors = [
            ("pernode", NODES),
            ("pergpu", GPUS),
            ("percpu", CPUS),
            ("percore", CPUS),
        ]
        .into_iter();
        let factor = match factors
            .find(|(word, other)| name.contains(word) && (*other < field || *other == NODES))
        {
            Some((_, other)) => self.total(other)?,
            None => None,
        };
        Ok(self
            .number(field)?
            .map(|number| (number * factor.unwrap_or(1.0)).min(MAX_NUMBER)))
    }

    /// A number, or a date as seconds since 1970. `None` for an empty cell.
    fn number(&self, field: usize) -> Result<Option<f64>, Error> {
        let text = self.text(field);
        let Some(at) = self.places[field]
            .filter(|_| !["", "None", "NaT", "NaN", "nan", "Unknown"].contains(&text))
        else {
            return Ok(None);
        };
        let scaled = |number: f64| {
            let number = number * self.scales[field];
            let mut times = PER_SECOND.iter().map(|units| number / units);
            let time = times.find(|time| INSTANTS.contains(&field) && PRESENT.contains(time));
            time.unwrap_or(number)
        };
        let number = self
            .row
            .number(at)
            .filter(|number| {
                !(self.dates.are_compact && INSTANTS.contains(&field) && *number > 0.0)
            })
            .map(scaled)
            .or_else(|| {
                if field == DURATION {
                    units::clock_seconds(text)
                } else {
                    self.dates
                        .seconds(text)
                        .filter(|_| INSTANTS.contains(&field))
                }
            })
            .filter(|number| (0.0..MAX_NUMBER).contains(number));
        let wrong = || {
            let problem = match self.dates.is_ambiguous(text) {
                true => {
                    "and no row shows which number is the month; write a date such as 2026-03-01 10:00"
                }
                false if field > END => "not a number",
                false => "not a number, seconds, HH:MM:SS or a date such as 2026-03-01 10:00",
            };
            invalid(format!(
                "line {}: {} is {text:?}, {problem}",
                self.row.line, self.table.header[at]
            ))
        };
        number.map(Some).ok_or_else(wrong)
    }
}

fn job_of(cells: &Cells<'_>, kinds: &mut Kinds, spread: &mut Spread) -> Result<Option<Job>, Error> {
    let [arrival, duration, start, end, gpus, cpus, memory, nodes] =
        [0, 1, 2, 3, 4, 5, 6, 7].map(|field| cells.total(field));
    let (arrival, end) = (arrival?, end?);
    // Exports write 0 or 1970 for a job that never started. A time zone explains less than a day.
    let is_placeholder = |start: f64| {
        end >= arrival && Some(start + if start > 0.0 { 86_400.0 } else { 0.0 }) < arrival
    };
    let start = start?.filter(|start| !is_placeholder(*start));
    let duration = duration?
        .or(start.zip(end).map(|(start, end)| end - start))
        .filter(|seconds| *seconds >= 0.0);
    let Some((arrival, duration)) = arrival.zip(duration) else {
        return Ok(None);
    };
    let (gpu_milli, cpu_milli) = (
        whole(gpus?.unwrap_or(0.0) * 1e3),
        cpus?
            .filter(|cpus| *cpus > 0.0)
            .map(|cpus| whole(cpus * 1e3)),
    );
    let share = cells
        .number(SHARE)?
        .map(whole)
        .filter(|share| gpu_milli == 1_000 && (1..1_000).contains(share));
    let gpu_milli = share.unwrap_or(gpu_milli);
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
mod tests;
