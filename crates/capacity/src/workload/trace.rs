//! CSV traces, one job per row.

use types::{DurationMs, ResourceRequest, Timestamp};

use super::{CPU_MILLI_PER_GPU, Job, Kind, Kinds, MEMORY_MIB_PER_GPU};
use crate::numbers::MIB;
use crate::table::{Row, Table, TableError};

pub(super) const REQUIRED: [&str; 3] = ["arrival_s", "duration_s", "num_gpu"];
pub(super) const OPTIONAL: [&str; 13] = [
    "gpu_milli",
    "vram_mib",
    "cpu_milli",
    "mem_mib",
    "nodes",
    "gpu_model",
    "job",
    "user",
    "queue",
    "priority",
    "checkpoint_s",
    "expected_s",
    "wait_s",
];
const MOST: u64 = 1 << 30;

/// Reads the jobs of a trace, in order of arrival.
///
/// # Errors
/// A required column is missing, or a cell is invalid.
pub fn read_trace(text: &str) -> Result<Vec<Job>, TableError> {
    let mut kinds = Kinds::default();
    let mut jobs = Table::read(text, &REQUIRED, &OPTIONAL)?.rows(|row| {
        let time = |column| match row.text(column) {
            "" => Ok(None),
            _ => row.milliseconds(column).map(DurationMs).map(Some),
        };
        if row.text(9).eq_ignore_ascii_case("total") {
            return Err(row.unexpected(9, "a job: remove the row of sums"));
        }
        let kind = Kind {
            needs: needs(&row)?,
            user: row.text(10).to_owned(),
            queue: row.text(11).to_owned(),
            priority: priority(&row)?,
            checkpoint_interval: time(13)?.unwrap_or_default(),
        };
        Ok(Job {
            name: match row.text(9) {
                "" => format!("line {}", row.line()).into(),
                name => name.into(),
            },
            arrival: Timestamp(row.milliseconds(0)?),
            duration: DurationMs(row.milliseconds(1)?),
            expected: time(14)?.unwrap_or_default(),
            recorded_wait: time(15)?,
            kind: kinds.share(kind),
        })
    })?;
    jobs.sort_by_key(|job| job.arrival);
    Ok(jobs)
}

/// A warning, because a column such as `cpus` may be meant as one of ours.
pub(super) fn unused_columns(text: &str) -> Option<String> {
    let line = text
        .lines()
        .find(|line| line.to_ascii_lowercase().contains(REQUIRED[0]))?;
    let mut names = formats::table::Table::parse(line).ok()?.header; // `read_trace` reports that.
    names.retain(|name| {
        !name.is_empty()
            && !REQUIRED
                .iter()
                .chain(&OPTIONAL)
                .any(|known| name.eq_ignore_ascii_case(known))
    });
    (!names.is_empty()).then(|| {
        format!(
            "These columns are not simulated: {:.400}.",
            names.join(", ")
        )
    })
}

fn priority(row: &Row<'_>) -> Result<i32, TableError> {
    match row.text(12) {
        "" => Ok(0),
        text => {
            let number = text.trim_end_matches(".0").parse();
            number.map_err(|_not_whole| row.unexpected(12, "a whole number"))
        }
    }
}

/// A share of one GPU is requested by its memory if the row states that, and else by its fraction.
fn needs(row: &Row<'_>) -> Result<ResourceRequest, TableError> {
    let or = |column: usize, default: u64| match row.text(column) {
        "" => Ok(default),
        _ => row.number(column, MOST),
    };
    let gpus = row.number(2, 1_000)?;
    let (share, vram_mib) = (or(3, 1_000)?, or(4, 0)?);
    let (gpu_milli, vram_mib) = match (gpus, share, vram_mib) {
        (1, 0..1_000, 0) => (share, 0),
        (1, 0..1_000, _) => (0, vram_mib),
        // With a share of 1,000, traces give the size of the GPU that the job happened to get.
        (1.., _, _) if row.text(3).is_empty() => (gpus * 1_000, vram_mib),
        _ => (gpus * 1_000, 0),
    };
    let nodes = u32::try_from(or(7, 1)?).unwrap_or(u32::MAX);
    if nodes == 0 {
        return Err(row.unexpected(7, "a number from 1"));
    }
    let default = ResourceRequest::default();
    let models = row.text(8).split('|').filter(|name| !name.is_empty());
    Ok(ResourceRequest {
        cpu_milli: or(5, default.cpu_milli.max(CPU_MILLI_PER_GPU * gpus))?,
        memory_bytes: or(
            6,
            (default.memory_bytes / MIB).max(MEMORY_MIB_PER_GPU * gpus),
        )? * MIB,
        gpu_milli,
        vram_bytes: vram_mib * MIB,
        gpu_models: models.map(str::to_owned).collect(),
        nodes,
        ..default
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_columns_are_named() {
        assert_eq!(unused_columns("Arrival_s;duration_s;num_gpu;"), None);
        assert!(
            unused_columns("arrival_s,num_gpu,cpus")
                .unwrap()
                .ends_with(": cpus.")
        );
    }

    #[test]
    fn a_trace_is_the_same_however_a_spreadsheet_saves_it() {
        let plain =
            read_trace("arrival_s,duration_s,num_gpu,user\n5,60.5,2,a\n0,10,1,b\n").unwrap();
        assert_eq!(plain[1].duration, DurationMs(60_500));
        assert_eq!(plain[1].kind.needs.gpu_milli, 2_000);
        for saved in [
            "Arrival_s;Duration_s;NUM_GPU;user\r\n5;60,5;2,0;a\r\n0;1,0E+01;1;b\r\n;;;\r\n",
            "\"user\"\t\"num_gpu\"\tduration_s\tarrival_s\t\n\"a\"\t2.0\t60.50\t 5\t\nb\t1\t10\t0\n",
        ] {
            assert_eq!(read_trace(saved).unwrap(), plain, "{saved}");
        }
    }

    #[test]
    fn thousands_are_read_where_the_file_shows_its_decimal_separator() {
        let duration = |text: &str| read_trace(text).map(|jobs| jobs[0].duration.0);
        let read = |rows: &str| {
            duration(&format!(
                "sep=;\nJobs of May\narrival_s;duration_s;num_gpu\n{rows}"
            ))
        };
        for rows in ["0,5;3.600;1", "0.5;3,600;1", "0;3\u{a0}600;1"] {
            assert_eq!(read(rows).unwrap(), 3_600_000, "{rows}");
        }
        assert_eq!(read("0,5;3,600;1").unwrap(), 3_600);
        assert!(
            read("0;3.600;1")
                .unwrap_err()
                .to_string()
                .starts_with("line 4: duration_s")
        );
        assert_eq!(
            duration("arrival_s,duration_s,num_gpu\n0,3.600,1").unwrap(),
            3_600
        );
        assert!(duration("job,arrival_s,duration_s,num_gpu\nTotal,9,9,2").is_err());
    }

    #[test]
    fn a_bad_row_is_named() {
        for row in [
            "1,#N/A,1,",
            "1,-5,1,",
            "1,,1,",
            "1,5,0.5,",
            "1,5,1,0",
            "Total,9,9,",
            "1,5,1,1,1",
        ] {
            let text = format!("arrival_s,duration_s,num_gpu,nodes\n0,1,1,1\n\n{row}\n");
            let error = read_trace(&text).unwrap_err().to_string();
            assert!(error.starts_with("line 4"), "{row}: {error}");
        }
    }
}
