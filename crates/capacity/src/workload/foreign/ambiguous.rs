//! Columns that can be read, but probably not as their author meant.

use formats::table::Table;

use super::{Cells, DURATION, END, GPUS, INSTANTS, MEMORY, START, units};
use crate::error::{Error, invalid};

/// The years 2000 to 2099, as spreadsheets count days.
const SERIAL_DATES: std::ops::Range<f64> = 36_526.0..73_051.0;

/// Read as seconds, such dates would put a month's jobs into half a minute.
pub(super) fn reject_serial_dates(table: &Table, places: &[Option<usize>]) -> Result<(), Error> {
    for at in INSTANTS.into_iter().filter_map(|field| places[field]) {
        let name = &table.header[at];
        let mut times = table
            .rows
            .iter()
            .filter_map(|row| row.number(at))
            .peekable();
        if units::of(name, &units::TIME).is_none()
            && times.peek().is_some()
            && times.all(|time| SERIAL_DATES.contains(&time))
        {
            return Err(invalid(format!(
                "{name} may hold seconds, or dates as spreadsheets count them: rename it to {name}_s or {name}_days"
            )));
        }
    }
    Ok(())
}

/// `places` has the column of each field.
pub(super) fn warnings(table: &Table, places: &[Option<usize>]) -> Vec<String> {
    let mut warnings = Vec::new();
    let numeric = || places[..=MEMORY].iter().flatten().copied();
    let cells = || {
        table
            .rows
            .iter()
            .flat_map(|row| numeric().map(move |at| (row.line, row.text(at))))
    };
    let is_grouped = |text: &str| {
        text.split_once('.')
            .is_some_and(|(first, rest)| first.len() <= 3 && rest.len() == 3)
    };
    if cells().any(|(_, text)| text.contains(','))
        && let Some((line, text)) = cells().find(|(_, text)| is_grouped(text))
    {
        warnings.push(format!("Line {line}: {text} is read as a fraction, although other cells have a decimal comma; remove any thousands separators."));
    } else if let Some((line, text)) = numeric().find_map(|at| {
        // Numbers that never reach 1,000, and whose fractions all have three digits, may be whole numbers instead.
        let mut long = table
            .rows
            .iter()
            .map(|row| (row.line, row.text(at)))
            .filter(|(_, text)| text.len() > 3);
        let may_be_whole = long
            .clone()
            .all(|(_, text)| is_grouped(text) && !text.starts_with('0'));
        long.next().filter(|_| may_be_whole)
    }) {
        warnings.push(format!("Line {line}: {text} is read as a fraction; if the point separates thousands, remove it."));
    }
    if let Some(at) = places[GPUS]
        && table.rows.iter().all(|row| row.text(at).is_empty())
    {
        warnings.push(format!(
            "{} is empty, so no job has a GPU.",
            table.header[at]
        ));
    }
    warnings
}

/// A duration that is far from the time between start and end has another unit, or is a time limit.
pub(super) fn contradiction<'a>(rows: impl Iterator<Item = Cells<'a>>) -> Option<String> {
    let (mut stated, mut elapsed) = (0.0, 0.0);
    for cells in rows {
        if let [Ok(Some(duration)), Ok(Some(start)), Ok(Some(end))] =
            [DURATION, START, END].map(|field| cells.number(field))
        {
            (stated, elapsed) = (stated + duration, elapsed + end - start);
        }
    }
    (elapsed > 0.0 && !(0.9..=1.1).contains(&(stated / elapsed))).then(|| format!(
        "The durations, which are simulated, add up to {stated:.0} s, but the times from start to end to {elapsed:.0} s; put any other unit into the column's name, as in duration_min, or remove the column."
    ))
}

/// Names the rows that start before their submission, by more than clocks differ.
pub(super) fn early_starts<'a>(rows: impl Iterator<Item = Cells<'a>>) -> Option<String> {
    let mut early = rows.filter(|cells| {
        let times = [super::ARRIVAL, START].map(|field| cells.number(field));
        matches!(times, [Ok(Some(arrival)), Ok(Some(start))] if start + 60.0 < arrival)
    });
    let line = early.next()?.row.line;
    Some(format!(
        "The start is before the submission in {}, first in line {line}; check their times.",
        super::count(early.count() as u64 + 1, "row")
    ))
}

/// A sentence about the columns that no field has, if there are any.
pub(super) fn unused(table: &Table, places: &[Option<usize>]) -> String {
    let columns = table
        .header
        .iter()
        .enumerate()
        .filter(|(at, name)| !name.is_empty() && !places.contains(&Some(*at)));
    match Vec::from_iter(columns.map(|(_, name)| name.as_str())).join(", ") {
        names if names.is_empty() => names,
        names => format!(" Not simulated: {names:.400}."),
    }
}

/// Rows with one id may be the tasks of a job, or come from exports that overlap.
pub(super) fn repetition(jobs: &[super::Job]) -> Option<String> {
    let distinct =
        std::collections::BTreeSet::from_iter(jobs.iter().map(|job| (&job.name, job.arrival)));
    let repeated = (jobs.len() - distinct.len()) as u64;
    (repeated > 0).then(|| {
        format!(
            "Also counted {} with the id and arrival of another; remove any duplicates.",
            super::count(repeated, "row")
        )
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_placeholder_for_the_start_gives_no_run_time() {
        let text = "submit,start,end,gpus\n1772341200,0,1772343000,8\n1772341200,1772341190,1772343000,8\n";
        let (jobs, warnings) = read_table(text, &[]).unwrap();
        assert_eq!(jobs.len(), 1);
        assert!(warnings.concat().contains("Left out 1 job"));
        assert!(warnings.concat().contains("1 row, first in line 2"));
    }

    #[test]
    fn a_duration_that_contradicts_start_and_end_gets_a_warning() {
        for (name, is_warned) in [("duration", true), ("duration_min", false)] {
            let text = format!("submit,start,end,{name},gpus\n0,0,7200,120,8\n9,7200,10810,60,8\n");
            let (_, warnings) = read_table(&text, &[]).unwrap();
            assert_eq!(warnings.concat().contains("from start to end"), is_warned);
        }
    }

    use super::super::read_table;

    #[test]
    fn shares_are_read_and_other_columns_are_named() {
        let text = "submit,duration,num_gpu,gpu_milli,cpu_milli,qos\n0,9,1,460,6000,a\n1,9,2,1000,2000,a\n";
        let (jobs, warnings) = read_table(text, &[]).unwrap();
        let needs = jobs
            .iter()
            .map(|job| (job.kind.needs.gpu_milli, job.kind.needs.cpu_milli));
        assert_eq!(Vec::from_iter(needs), [(460, 6_000), (2_000, 2_000)]);
        assert!(warnings[0].ends_with("Not simulated: qos."), "{warnings:?}");
    }

    #[test]
    fn what_a_spreadsheet_may_have_changed_gets_a_warning() {
        for (rows, expected) in [
            ("0;90,5;2\n9;1.200;4", "Line 3: 1.200"),
            ("0;90;\n9;60;", "gpus is empty"),
            ("0;90.5;2\n46095;1.200;", "Columns"),
        ] {
            let (_, warnings) =
                read_table(&format!("submit;duration;gpus\n{rows}\n"), &[]).unwrap();
            assert!(warnings.last().unwrap().contains(expected), "{warnings:?}");
        }
    }
}
