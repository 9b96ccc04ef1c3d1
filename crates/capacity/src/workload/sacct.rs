//! Slurm's accounting records, as `sacct` prints them: with `--parsable2`, in columns, or saved as CSV.

mod unmodelled;

use std::collections::BTreeMap;

use types::{DurationMs, ResourceRequest, Timestamp};

use self::unmodelled::Unmodelled;
use super::spread::Spread;
use super::{Job, Kind, Kinds};
use crate::numbers::{MIB, whole};
use crate::table::{Row, Table, TableError};

const COLUMNS: [&str; 18] = [
    "Submit",
    "Start",
    "AllocTRES",
    "End",
    "Elapsed",
    "jobid*",
    "User",
    "Partition",
    "Timelimit",
    "ElapsedRaw",
    "ReqTRES",
    "AllocCPUS",
    "NCPUS",
    "NNodes",
    "ReqMem",
    "AllocGRES",
    "ReqGRES",
    "Eligible",
];
const REQUIRED: usize = 2;
const MOST_NAMED: usize = 5;
const ELIGIBLE: &str =
    "Jobs arrive at their Eligible time, so waiting for another job or on hold is no wait.";

pub(super) fn is_sacct(text: &str) -> bool {
    let header = text.trim_start().lines().next().unwrap_or_default();
    let header = header.to_ascii_lowercase();
    !header.contains("arrival_s") && (header.contains("jobid") || header.contains("alloctres"))
}

/// Splits at `|` or by padded columns, as sacct writes them, or else as a spreadsheet does.
fn table(text: &str) -> Result<formats::table::Table, TableError> {
    let header = text.trim_start().lines().next().unwrap_or_default();
    Ok(match without_padding(text) {
        Some(text) => formats::table::Table::parse_with(&text, b'|'),
        None if header.contains('|') => formats::table::Table::parse_with(text, b'|'),
        None => formats::table::Table::parse(text),
    }?)
}

/// The jobs in order of submission, and a warning about those that never started.
pub(super) fn read(text: &str) -> Result<(Vec<Job>, Vec<String>), TableError> {
    let table = table(text)?;
    let has_any = |columns: &[usize]| {
        columns
            .iter()
            .any(|column| table.column(COLUMNS[*column]).is_some())
    };
    if !has_any(&[2, 10, 11, 12]) {
        let wanted = "Submit,Start,Elapsed,AllocTRES".to_owned();
        return Err(TableError::Column {
            wanted,
            missing: COLUMNS[2],
        });
    }
    let no_gpus = "The records have no AllocTRES column, so no job asks for a GPU.";
    let no_gpus = (!has_any(&[2, 10, 15, 16])).then(|| no_gpus.to_owned());
    let has_eligible = has_any(&[17]);
    let (required, optional) = COLUMNS.split_at(REQUIRED);
    let (mut kinds, mut unstarted) = (Kinds::default(), Vec::new());
    let (mut spread, mut unmodelled) = (Spread::default(), Unmodelled::default());
    let jobs = Table::of(table, required, optional)?.rows(|row| {
        // A step runs inside its job's allocation. Outputs that were concatenated repeat the header.
        if row.text(5).contains('.') || row.text(0) == COLUMNS[0] {
            return Ok(None);
        }
        let job = job(&row, &mut kinds, &mut spread)?;
        if job.is_none() {
            unstarted.push(row.line().to_string());
        }
        for column in [2, 10, 15, 16] {
            unmodelled.see(row.text(column));
        }
        Ok(job)
    })?;
    let mut jobs: Vec<_> = jobs.into_iter().flatten().collect();
    let deferred = has_eligible.then(|| ELIGIBLE.to_owned());
    let repeated = remove_repeated(&mut jobs);
    jobs.sort_by_key(|job| job.arrival);
    let warning = (!unstarted.is_empty()).then(|| {
        let more = if unstarted.len() > MOST_NAMED { ", …" } else { "" };
        let lines = unstarted[..unstarted.len().min(MOST_NAMED)].join(", ");
        let count = crate::study::text::count(unstarted.len() as u64, "job");
        format!("Left out {count} that never started, so that the run time is unknown: line {lines}{more}.")
    });
    Ok((
        jobs,
        warning
            .into_iter()
            .chain(repeated)
            .chain(no_gpus)
            .chain(deferred)
            .chain(unmodelled.warnings())
            .chain(spread.warning())
            .collect(),
    ))
}

/// A job that spans the periods of two outputs is in both. Its longest record counts, since it may have been running at first.
fn remove_repeated(jobs: &mut Vec<Job>) -> Option<String> {
    let key = |job: &Job| (job.name.clone(), job.arrival, job.recorded_wait);
    let mut longest = BTreeMap::new();
    for job in jobs.iter() {
        let duration = longest.entry(key(job)).or_insert(job.duration);
        *duration = job.duration.max(*duration);
    }
    let repeated = (jobs.len() - longest.len()) as u64;
    jobs.retain(|job| {
        longest.get(&key(job)) == Some(&job.duration) && longest.remove(&key(job)).is_some()
    });
    (repeated > 0).then(|| {
        format!(
            "Left out {} with the id and times of another.",
            crate::study::text::count(repeated, "record")
        )
    })
}

/// Turns padded columns into `|`-separated ones. The second line has dashes under each column.
fn without_padding(text: &str) -> Option<String> {
    let is_rule = |line: &str| line.contains("--") && line.chars().all(|one| "- ".contains(one));
    let rule = text.lines().nth(1).filter(|line| is_rule(line))?.as_bytes();
    let lines = text.lines().map(|line| {
        let letters = line.chars().enumerate().filter(|_| !is_rule(line));
        let separated = letters.map(|(at, letter)| match (rule.get(at), letter) {
            (Some(b' '), _) => '|',
            (_, '|') => ' ',
            _ => letter,
        });
        separated.chain(['\n']).collect::<String>()
    });
    Some(lines.collect())
}

fn job(row: &Row<'_>, kinds: &mut Kinds, spread: &mut Spread) -> Result<Option<Job>, TableError> {
    let submitted = moment(row, 0)?.ok_or_else(|| row.unexpected(0, "a time"))?;
    let raw = row
        .number(9, u32::MAX.into())
        .ok()
        .map(DurationMs::from_secs); // The column is optional.
    let elapsed_time = elapsed(row.text(4)).or(raw);
    // Older versions give a job that was cancelled in the queue a start, but no time and no allocation.
    let was_cancelled = row.text(2).is_empty()
        && (elapsed_time == Some(DurationMs(0)) || row.text(1) == row.text(3));
    let Some(started) = moment(row, 1)?.filter(|_| !was_cancelled) else {
        return Ok(None);
    };
    // Until then it was held, or waited for another job. More machines would not have started it.
    let eligible = moment(row, 17)?.filter(|at| (submitted..=started).contains(at));
    let submitted = eligible.unwrap_or(submitted);
    let duration = match (elapsed_time, moment(row, 3)?) {
        (Some(elapsed), _) => elapsed,
        (None, Some(ended)) if ended >= started => ended.since(started),
        (None, _) => return Err(row.unexpected(4, "a run time such as 1-02:30:00")),
    };
    let expected = "resources such as cpu=8,mem=32G,gres/gpu=1,node=1 (sacct --parsable2 does not truncate them)";
    let kind = Kind {
        needs: tres(row)
            .and_then(|tres| resources(&tres, spread))
            .ok_or_else(|| row.unexpected(2, expected))?,
        user: row.text(6).to_owned(),
        queue: row.text(7).to_owned(),
        ..Kind::default()
    };
    Ok(Some(Job {
        name: match row.text(5) {
            "" => format!("line {}", row.line()).into(),
            // It is truncated, so other jobs may have it too.
            id if id.ends_with('+') => format!("{id} in line {}", row.line()).into(),
            id => id.into(),
        },
        arrival: submitted,
        duration,
        // It may be `UNLIMITED` or `Partition_Limit`.
        expected: elapsed(row.text(8)).unwrap_or_default(),
        recorded_wait: Some(started.since(submitted)),
        kind: kinds.share(kind),
    }))
}

/// Local times are taken as UTC.
fn moment(row: &Row<'_>, column: usize) -> Result<Option<Timestamp>, TableError> {
    let text = row.text(column);
    if ["", "None", "Unknown"].contains(&text) {
        return Ok(None);
    }
    let civil = || {
        let time = text.parse::<jiff::civil::DateTime>().ok()?; // Reported below.
        let zoned = time.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?; // The same.
        u32::try_from(zoned.timestamp().as_second()).ok() // The same.
    };
    let seconds = text.parse::<u32>().ok().or_else(civil); // With SLURM_TIME_FORMAT=%s it is a number.
    let at = seconds.map(|seconds| Timestamp(u64::from(seconds) * 1_000));
    at.map(Some)
        .ok_or_else(|| row.unexpected(column, "a time such as 2026-01-31T14:00:00"))
}

/// `[DAYS-][HOURS:]MINUTES:SECONDS`.
fn elapsed(text: &str) -> Option<DurationMs> {
    let padded = match text.matches(':').count() {
        1 => format!("00:{text}"),
        2 => text.to_owned(),
        _ => return None,
    };
    types::parse_duration(&padded).ok() // The caller reports it.
}

/// The job's resources in the form of `AllocTRES`, from older columns if need be.
fn tres(row: &Row<'_>) -> Option<String> {
    let first = |columns: [usize; 2]| {
        columns
            .map(|column| row.text(column))
            .into_iter()
            .find(|text| !text.is_empty())
    };
    if let Some(tres) = first([2, 10]) {
        return Some(tres.to_owned());
    }
    let (cpus, nodes) = (first([11, 12])?, first([13, 13]).unwrap_or("1"));
    let count = |text: &str| text.parse::<u32>().ok().map(u64::from); // The caller reports it.
    // `4Gc` is per core, `16Gn` per node.
    let memory = first([14, 14]).unwrap_or("0");
    let memory = match (memory.strip_suffix('c'), memory.strip_suffix('n')) {
        (Some(each), _) => mebibytes(each)?.checked_mul(count(cpus)?)?,
        (_, Some(each)) => mebibytes(each)?.checked_mul(count(nodes)?)?,
        _ => mebibytes(memory)?,
    };
    let gres = first([15, 16]).unwrap_or_default().split(',');
    let gpus = gres
        .filter(|one| one.starts_with("gpu"))
        .map(|one| one.rsplit(':').next().and_then(count).unwrap_or(1));
    // `--gres` asks for GPUs on each node, whereas the allocation counts them over all.
    let factor = if row.text(15).is_empty() {
        count(nodes)?
    } else {
        1
    };
    let gpus = gpus.sum::<u64>().checked_mul(factor)?;
    Some(format!(
        "cpu={cpus},node={nodes},mem={memory}M,gres/gpu={gpus}"
    ))
}

/// Slurm counts resources over all nodes, and muster per node. GPU models are dropped, so that other machines can be tried.
fn resources(tres: &str, spread: &mut Spread) -> Option<ResourceRequest> {
    let (mut cpus, mut memory, mut nodes) = (1, 0, 1);
    let (mut gpus, mut typed_gpus) = (None, 0_u64);
    for part in tres.split(',') {
        let (name, amount) = part.split_once('=').filter(|_| !part.ends_with('+'))?;
        let count = || amount.parse::<u32>().ok().map(u64::from); // The caller reports it.
        match name {
            "cpu" => cpus = count()?,
            "node" => nodes = count()?.max(1),
            "mem" => memory = mebibytes(amount)?,
            "gres/gpu" => gpus = Some(count()?),
            _ if name.starts_with("gres/gpu:") => typed_gpus += count()?,
            _ => {}
        }
    }
    Some(ResourceRequest {
        cpu_milli: cpus * 1_000 / nodes,
        memory_bytes: (memory / nodes).max(1) * MIB,
        gpu_milli: spread.gpus_per_node(gpus.unwrap_or(typed_gpus), nodes) * 1_000,
        nodes: u32::try_from(nodes).unwrap_or(u32::MAX),
        ..ResourceRequest::default()
    })
}

fn mebibytes(amount: &str) -> Option<u64> {
    let units = [('K', -10), ('M', 0), ('G', 10), ('T', 20), ('P', 30)];
    let mut scaled = units
        .iter()
        .filter_map(|(unit, power)| Some((amount.strip_suffix(*unit)?, *power)));
    let (number, power) = scaled.next().unwrap_or((amount, 0));
    let mebibytes = number.parse::<f64>().ok()? * 2_f64.powi(power); // The caller reports it.
    (0.0..1e12).contains(&mebibytes).then(|| whole(mebibytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_in_overlapping_outputs_counts_once() {
        let rows = "7|1|2|01:00|cpu=1\n8|1|2|01:00|cpu=1\n7|1|2|02:00|cpu=1\n7|1|500|03:00|cpu=1\n";
        let (jobs, warnings) =
            read(&format!("JobID|Submit|Start|Elapsed|AllocTRES\n{rows}")).unwrap();
        assert_eq!(
            Vec::from_iter(jobs.iter().map(|job| job.duration.0 / 60_000)),
            [1, 2, 3]
        );
        assert!(warnings[0].contains("1 record"), "{warnings:?}");
    }

    #[test]
    fn a_job_that_waited_for_another_arrives_when_it_became_eligible() {
        let rows = "10|500|530|01:00|cpu=1\n20|Unknown|40|01:00|cpu=1\n";
        let (jobs, _) = read(&format!("Submit|Eligible|Start|Elapsed|AllocTRES\n{rows}")).unwrap();
        let times = jobs
            .iter()
            .map(|job| (job.arrival.0, job.recorded_wait.unwrap().0));
        assert_eq!(Vec::from_iter(times), [(20_000, 20_000), (500_000, 30_000)]);
    }

    #[test]
    fn resources_that_are_not_simulated_are_named() {
        let records = |tres| format!("Submit|Start|Elapsed|AllocTRES\n1|2|01:00|{tres}\n");
        let warnings = |tres| read(&records(tres)).unwrap().1.concat();
        assert_eq!(warnings("billing=2,gres/gpu:a100=1,gres/gpumem=80G"), "");
        for (tres, name) in [
            ("gres/shard=3", "shard"),
            ("gres/gpu:a100_1g.10gb=4", "MIG"),
            ("gres/mps:a100=50", "mps"),
            ("license/x=1", "license/x"),
        ] {
            assert!(warnings(tres).contains(name), "{tres}");
        }
    }

    const PARSABLE: &str = "JobID|User|Partition|Submit|Start|Elapsed|Timelimit|AllocTRES
7|ada|gpu|2026-01-05T08:00:00|2026-01-05T08:01:00|1-00:00:10|UNLIMITED|billing=9,cpu=16,gres/gpu:a100=4,gres/gpu=4,mem=62.50G,node=2
7.batch|||2026-01-05T08:01:00|2026-01-05T08:01:00|1-00:00:10||cpu=8,mem=1G,node=1
8_[1-9]|bo|gpu|2026-01-05T08:00:00|None|00:00:00|01:00:00|
";

    #[test]
    fn jobs_are_read_per_node_without_steps_and_unstarted_ones_are_named() {
        let (jobs, warnings) = read(PARSABLE).unwrap();
        let [job] = &jobs[..] else { panic!("{jobs:?}") };
        assert_eq!((job.duration.0, job.expected.0), (86_410_000, 0));
        assert_eq!(job.recorded_wait, Some(DurationMs(60_000)));
        let needs = &job.kind.needs;
        assert_eq!(
            (needs.nodes, needs.gpu_milli, needs.cpu_milli),
            (2, 2_000, 8_000)
        );
        assert_eq!(needs.memory_bytes, 32_000 * MIB);
        assert!(warnings[0].ends_with("line 4."), "{warnings:?}");
    }

    #[test]
    fn padded_and_spreadsheet_forms_give_the_same_jobs() {
        let join = |cell: fn(&str) -> String, between: &str| -> Vec<String> {
            let lines = PARSABLE.lines();
            lines
                .map(|line| line.split('|').map(cell).collect::<Vec<_>>().join(between))
                .collect()
        };
        let mut padded = join(|cell| format!("{cell:>70}"), " ");
        padded.insert(1, vec!["-".repeat(70); 8].join(" "));
        let quoted = join(|cell| format!("\"{}\"", cell.replace("05T", "05 ")), ",");
        for lines in [padded, quoted] {
            let text = lines.join("\r\n");
            assert!(is_sacct(&text));
            assert_eq!(read(&text).unwrap().0, read(PARSABLE).unwrap().0);
        }
    }

    #[test]
    fn older_columns_give_the_same_resources() {
        let older = "JobIDRaw|Submit|Start|ElapsedRaw|NCPUS|NNodes|ReqMem|AllocGRES|
7|2026-01-05T08:00:00|2026-01-05T08:01:00|86410|16|2|4000Mc|gpu:a100:4|";
        let (job, known) = (&read(older).unwrap().0[0], &read(PARSABLE).unwrap().0[0]);
        assert_eq!(
            (&job.kind.needs, job.duration),
            (&known.kind.needs, known.duration)
        );
        let requested = older.replace("AllocGRES", "ReqGRES").replace(":4|", ":2|");
        assert_eq!(read(&requested).unwrap().0[0].kind.needs, known.kind.needs);
        let (_, warnings) = read(&older.replace("AllocGRES", "Other")).unwrap();
        assert!(warnings[0].contains("no job asks for a GPU"));
    }

    #[test]
    fn truncated_resources_are_an_error() {
        let error = read(&PARSABLE.replace("mem=62.50G,node=2", "me+")).unwrap_err();
        assert!(
            error.to_string().starts_with("line 2: AllocTRES"),
            "{error}"
        );
    }
}
