//! A growing CSV file with a `step` column. Lightning rewrites the whole file when it adds a column.

use std::io::{self, BufRead as _, BufReader, Read, Seek, SeekFrom};

use formats::events::Scalar;
use formats::table::Table;

const MAX_LINE_BYTES: u64 = 1 << 20;

/// How far a file was read.
#[derive(Debug, Default)]
pub(super) struct CsvLog {
    header: String,
    offset: u64,
    /// Rows before `offset`.
    rows: usize,
    /// Rows that were reported, possibly from an earlier version of the file.
    reported: usize,
}

impl CsvLog {
    /// Returns the values of the rows that were completed since the last call, stopping after about `limit`.
    pub(super) fn read(
        &mut self,
        mut file: impl Read + Seek,
        limit: usize,
    ) -> io::Result<Vec<Scalar>> {
        let size = file.seek(SeekFrom::End(0))?;
        file.rewind()?;
        let mut file = BufReader::new(file);
        let mut scalars = Vec::new();
        let Some(header) = complete_line(&mut file)? else {
            return Ok(scalars);
        };
        if header != self.header || size < self.offset {
            let gained_columns = header.len() > self.header.len();
            *self = Self {
                offset: header.len() as u64,
                rows: 0,
                reported: if gained_columns { self.reported } else { 0 },
                header,
            };
        }
        file.seek(SeekFrom::Start(self.offset))?;
        while scalars.len() < limit
            && let Some(line) = complete_line(&mut file)?
        {
            self.offset += line.len() as u64;
            self.rows += 1;
            if self.rows > self.reported {
                self.reported = self.rows;
                scalars.extend(self.values(&line).into_iter().flatten());
            }
        }
        Ok(scalars)
    }

    /// `None` for a row that is malformed or has no step.
    fn values(&self, line: &str) -> Option<Vec<Scalar>> {
        let table = Table::parse(&format!("{}{line}", self.header)).ok()?;
        let (row, step_column) = (table.rows.first()?, table.column("step")?);
        let step = row.scaled(step_column, 1.0)?.cast_signed();
        let columns = table
            .header
            .iter()
            .enumerate()
            .filter(|(column, _)| *column != step_column);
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

fn complete_line(file: &mut BufReader<impl Read>) -> io::Result<Option<String>> {
    let mut line = String::new();
    file.take(MAX_LINE_BYTES).read_line(&mut line)?;
    Ok(line.ends_with('\n').then_some(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rewrite_with_a_new_column_repeats_no_row() {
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
    }
}
