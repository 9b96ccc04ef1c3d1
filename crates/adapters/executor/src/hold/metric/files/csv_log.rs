//! A growing CSV file with a `step` column. Lightning rewrites the whole file when it adds a column.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::io::{self, BufRead as _, BufReader, Read, Seek, SeekFrom};

use formats::events::Scalar;
use formats::table::{Table, is_quoted_after};

const MAX_LINE_BYTES: u64 = 1 << 20;

/// A file up to this size is checked for rewritten rows whenever it changes, and a larger one at the end.
const RESCAN_BYTES: u64 = 1 << 20;
/// A killed writer leaves a multiple of this, possibly in the middle of a number.
const BUFFER_BYTES: u64 = 4_096;

/// How far a file was read.
#[derive(Clone, Debug, Default)]
pub(super) struct CsvLog {
    header: String,
    /// The header of the row at `offset`: a later stage may append its own.
    columns: String,
    offset: u64,
    /// Rows before `offset`.
    rows: usize,
    /// The hash of each row that was reported; none if that was before the file gained a column.
    reported: Vec<Option<u64>>,
    /// For the rows within [`RESCAN_BYTES`], the hash of each value that was reported.
    cells: Vec<Vec<u64>>,
    /// The number of rows that an earlier attempt has recorded.
    restored_rows: usize,
    /// The last call stopped at its limit.
    is_paused: bool,
    /// The job has ended, so a last row needs no line break.
    pub(super) is_complete: bool,
    /// Its last row may be cut off, and so needs a line break after all.
    pub(super) was_killed: bool,
    /// Rows that were skipped since the caller reset this.
    pub(super) malformed: usize,
}

impl CsvLog {
    /// A reader that is past the first `length` bytes, which came with the code, if the job has appended steps that start over. If
    /// its steps go on, it resumed that curve or wrote the same rows again, and they all count.
    pub(super) fn after_submitted(bytes: &[u8], length: usize) -> Self {
        let read = |log: &mut Self, bytes: &[u8]| {
            log.read(io::Cursor::new(bytes), usize::MAX)
                .unwrap_or_default()
        };
        let mut log = Self::default();
        let last = read(&mut log, &bytes[..length])
            .last()
            .map(|scalar| scalar.step);
        let next = read(&mut log.clone(), bytes)
            .first()
            .map(|scalar| scalar.step);
        match last.zip(next) {
            Some((last, next)) if next <= last => log,
            _ => Self::default(),
        }
    }

    /// Returns the values of the rows that were completed or rewritten since the last call, stopping after about `limit`.
    pub(super) fn read(
        &mut self,
        mut file: impl Read + Seek,
        limit: usize,
    ) -> io::Result<Vec<Scalar>> {
        let size = file.seek(SeekFrom::End(0))?;
        file.rewind()?;
        let mut file = BufReader::new(file);
        let mut scalars = Vec::new();
        let Some(header) = next_line(&mut file, false)? else {
            return Ok(scalars);
        };
        let is_new = header != self.header;
        if is_new && header.len() > self.header.len() {
            self.reported.fill(None);
        } else if is_new {
            self.reported.clear();
            self.cells.clear();
        }
        if is_new
            || size < self.offset
            || !self.is_paused && (size <= RESCAN_BYTES || self.is_complete)
        {
            self.columns.clone_from(&header);
            (self.offset, self.rows, self.header) = (header.len() as u64, 0, header);
        }
        file.seek(SeekFrom::Start(self.offset))?;
        while scalars.len() < limit
            && let Some(line) = self.next_row(&mut file, size)?
        {
            let hash = hash_of(line.trim_end());
            let known = match self.reported.get_mut(self.rows) {
                Some(known) => Some(known.replace(hash)),
                None => {
                    self.reported.push(Some(hash));
                    None
                }
            };
            let is_reported = match known {
                // The file gained a column, which only the cells can tell from the old ones.
                Some(None) => self.rows >= self.cells.len(),
                known => known == Some(Some(hash)),
            };
            if line.contains("step")
                && Table::parse(&line).is_ok_and(|table| table.column("step").is_some())
            {
                self.columns.clone_from(&line);
                self.changed_cells(Vec::new());
            } else if !is_reported {
                let values = self.values(&line);
                let has_steps =
                    || Table::parse(&self.header).is_ok_and(|table| table.column("step").is_some());
                self.malformed += usize::from(
                    values.is_none() && !line.trim().is_empty() && has_steps() && known.is_none(),
                );
                let changed = self.changed_cells(values.unwrap_or_default());
                if !changed.is_empty() {
                    self.forget_later_restored_rows();
                }
                scalars.extend(changed);
            }
            self.offset += line.len() as u64;
            self.rows += 1;
        }
        self.is_paused = scalars.len() >= limit;
        Ok(scalars)
    }

    /// Attributes the rows so far to an earlier attempt.
    pub(super) const fn mark_restored(&mut self) {
        self.restored_rows = self.rows;
    }

    /// A resumed attempt replaces the earlier curves from its own first point on, so the rows after it count even if they are unchanged.
    fn forget_later_restored_rows(&mut self) {
        if self.rows < self.restored_rows {
            self.restored_rows = 0;
            self.reported.truncate(self.rows + 1);
            self.cells.truncate(self.rows + 1);
        }
    }

    /// The row at `offset`: one line, or several if a quoted cell has line breaks. A quote that is never closed spans no lines.
    fn next_row(
        &self,
        file: &mut BufReader<impl Read + Seek>,
        size: u64,
    ) -> io::Result<Option<String>> {
        let may_lack_break =
            self.is_complete && !self.was_killed && !size.is_multiple_of(BUFFER_BYTES);
        let (mut row, mut is_quoted) = (String::new(), false);
        while (row.len() as u64) < MAX_LINE_BYTES {
            let line = match next_line(file, may_lack_break)? {
                Some(line) => line,
                None if self.is_complete => break,
                None => return Ok(None),
            };
            is_quoted = is_quoted_after(&line, is_quoted);
            row.push_str(&line);
            if !is_quoted {
                return Ok(Some(row));
            }
        }
        file.seek(SeekFrom::Start(self.offset))?;
        next_line(file, may_lack_break)
    }

    /// Whether a file has the header and the first row of this one.
    pub(super) fn starts_like(&self, file: impl Read) -> bool {
        let mut file = BufReader::new(file);
        let [header, row] = [(); 2].map(|()| {
            next_line(&mut file, false)
                .unwrap_or_default()
                .unwrap_or_default()
        });
        header == self.header && self.reported.first() == Some(&Some(hash_of(row.trim_end())))
    }

    /// The values of the current row that were not reported as they are.
    fn changed_cells(&mut self, mut values: Vec<Scalar>) -> Vec<Scalar> {
        let hash = |cell: &Scalar| hash_of((&cell.tag, cell.step, cell.value.to_bits()));
        let hashes = values.iter().map(hash).collect();
        if let Some(known) = self.cells.get_mut(self.rows) {
            values.retain(|cell| !known.contains(&hash(cell)));
            *known = hashes;
        } else if self.rows == self.cells.len() && self.offset <= RESCAN_BYTES {
            self.cells.push(hashes);
        }
        values
    }

    /// `None` for a row that is malformed or has no step.
    fn values(&self, line: &str) -> Option<Vec<Scalar>> {
        let table = Table::parse(&format!("{}{line}", self.columns)).ok()?;
        // `Tables` reads those.
        if formats::curves::tables::has_groups(&table.header) {
            return Some(Vec::new());
        }
        let (row, step_column) = (table.rows.first()?, table.column("step")?);
        // Between semicolons, spreadsheets group thousands with a point. A step is a whole number, so that is unambiguous.
        let mut groups = row.text(step_column).split('.');
        let is_grouped = self.header.contains(';')
            && groups.nth(1).is_some_and(|group| group.len() == 3)
            && groups.all(|group| group.len() == 3);
        let step = match is_grouped {
            true => row.text(step_column).replace('.', "").parse().ok()?,
            false => row.scaled(step_column, 1.0)?.cast_signed(),
        };
        let columns = table
            .header
            .iter()
            .enumerate()
            .filter(|(column, name)| *column != step_column && !name.is_empty());
        let scalar = |(column, tag): (usize, &String)| {
            let value = row.number(column)?;
            Some(Scalar {
                tag: tag.clone(),
                step,
                value,
            })
        };
        Some(columns.filter_map(scalar).collect())
    }
}

fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

fn next_line(file: &mut BufReader<impl Read>, may_lack_break: bool) -> io::Result<Option<String>> {
    let mut line = String::new();
    file.take(MAX_LINE_BYTES).read_line(&mut line)?;
    Ok((line.ends_with('\n') || may_lack_break && !line.is_empty()).then_some(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_between_semicolons_may_have_thousands_separators() {
        let text = "step;loss\n999;0,5\n1.199;0,25\n2.0;1\n";
        let scalars = CsvLog::default().read(io::Cursor::new(text), 100).unwrap();
        assert!(scalars.iter().map(|one| one.step).eq([999, 1_199, 2]));
    }

    #[test]
    fn a_quoted_cell_may_span_lines_also_while_it_is_written() {
        let text = "step,note,loss\n0,3\" disk,5\n1,\"a \"\"b\"\"\n7,8,9\n\",4\n2,c,3\n";
        for cut in 0..text.len() {
            let mut log = CsvLog::default();
            let mut scalars = log.read(io::Cursor::new(&text[..cut]), 100).unwrap();
            scalars.extend(log.read(io::Cursor::new(text), 100).unwrap());
            let points = Vec::from_iter(scalars.iter().map(|one| (one.step, one.value)));
            assert_eq!(points, [(0, 5.0), (1, 4.0), (2, 3.0)], "cut at {cut}");
        }
        let mut log = CsvLog {
            is_complete: true,
            ..CsvLog::default()
        };
        let unclosed = io::Cursor::new("step,note,loss\n0,\"a,5\n1,b,4\n");
        let scalars = log.read(unclosed, 100).unwrap();
        assert!(
            scalars
                .iter()
                .map(|one| (one.step, one.value))
                .eq([(1, 4.0)])
        );
    }

    #[test]
    fn a_later_stage_may_append_its_own_header() {
        let text = "step,loss,acc\n0,1,2\nstep,acc,loss\n1,3,4\n";
        let scalars = CsvLog::default().read(io::Cursor::new(text), 100).unwrap();
        let cells = scalars
            .iter()
            .map(|one| format!("{}={}", one.tag, one.value));
        assert_eq!(
            Vec::from_iter(cells),
            ["loss=1", "acc=2", "acc=3", "loss=4"]
        );
    }

    #[test]
    fn a_recomputed_or_added_column_repeats_no_other_column() {
        let mut log = CsvLog::default();
        let mut read = |text: &str| {
            let scalars = log.read(io::Cursor::new(text), 100).unwrap();
            Vec::from_iter(
                scalars
                    .iter()
                    .map(|one| format!("{}@{}={}", one.tag, one.step, one.value)),
            )
            .join(" ")
        };
        assert_eq!(read("step,acc,rel\n0,1,1\n"), "acc@0=1 rel@0=1");
        assert_eq!(
            read("step,acc,rel\n0,1,0.5\n1,2,1\n"),
            "rel@0=0.5 acc@1=2 rel@1=1"
        );
        assert_eq!(
            read("step,acc,rel,rank\n0,1,0.5,2\n1,2,1,1\n"),
            "rank@0=2 rank@1=1"
        );
    }

    #[test]
    fn a_rewrite_repeats_only_changed_rows_and_the_last_needs_no_line_break() {
        let mut log = CsvLog::default();
        let mut read = |text: &str| {
            let scalars = log.read(io::Cursor::new(text), 100).unwrap();
            let texts = scalars
                .iter()
                .map(|one| format!("{}@{}={}", one.tag, one.step, one.value));
            texts.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(read("loss,step\r\n2,0\r\n1,1\r\n0."), "loss@0=2 loss@1=1");
        assert_eq!(read(""), "");
        assert_eq!(read("loss,step,val\r\n2,0,\r\n"), "");
        assert_eq!(read("loss,step,val\r\n2,0,\r\n1,1,\r\n,1,7\r\n"), "val@1=7");
        assert_eq!(
            read("loss,step,val\r\n2,0,\r\n3,1,\r\n,1,7\r\n4,2,"),
            "loss@1=3"
        );
        log.is_complete = true;
        let last = log
            .read(
                io::Cursor::new("loss,step,val\r\n2,0,\r\n3,1,\r\n,1,7\r\n4,2,"),
                100,
            )
            .unwrap();
        assert_eq!((last.len(), last[0].value), (1, 4.0));
    }
}
