//! Recognizes what muster's own commands print. A job may run them, but their numbers are those of other runs.

/// How the heading of each table starts, and a later cell of it.
const HEADINGS: [(&str, &str); 3] = [
    ("METRIC  ", "  POINTS  "),
    ("ID  ", "  STATE  "),
    ("#  ", "  STATE  "),
];
/// Later cells of a row may be empty.
const COMPARED_COLUMNS: usize = 2;

#[derive(Debug, Default)]
pub(super) struct OwnOutput {
    /// Where the columns after the first begin, while a table lasts.
    columns: Vec<usize>,
}

/// The character positions that follow two or more spaces.
fn cell_starts(line: &str) -> impl Iterator<Item = usize> {
    let mut spaces = 0;
    line.chars().enumerate().filter_map(move |(at, letter)| {
        let before = std::mem::replace(&mut spaces, 0);
        if letter == ' ' {
            spaces = before + 1;
        }
        (letter != ' ' && before >= 2).then_some(at)
    })
}

impl OwnOutput {
    /// Whether the line may begin or end a table.
    pub(super) fn needs(&self, line: &[u8]) -> bool {
        let mut starts = HEADINGS.iter().map(|(start, _)| start.as_bytes());
        !self.columns.is_empty() || starts.any(|start| line.starts_with(start))
    }

    pub(super) fn claims(&mut self, line: &str) -> bool {
        let own_columns = || cell_starts(line).take(COMPARED_COLUMNS);
        if !self.columns.is_empty() && own_columns().eq(self.columns.iter().copied()) {
            return true;
        }
        self.columns.clear();

        let is_heading = HEADINGS
            .iter()
            .any(|(start, cell)| line.starts_with(start) && line.contains(cell));
        if is_heading {
            self.columns.extend(own_columns());
        }
        let names_rule =
            line.contains("stopped by its rule ") || line.trim_start().starts_with("its rule ");
        let is_stop_reason = names_rule && line.contains(" at step ");
        let is_curve_heading =
            line.contains("  attempt ") && line.trim_end_matches('s').ends_with(" point");
        is_heading || is_stop_reason || is_curve_heading
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    #[test]
    fn a_program_may_use_the_words_of_a_stop_reason() {
        let line = "epoch 3 loss 0.5, its rule changed at step 7\n";
        assert!(LineMetrics::points_in(line).any(|point| point.tag == "loss"));
    }

    #[test]
    fn the_output_of_muster_gives_no_points_or_warnings_and_hides_none() {
        for output in [
            "teexaa49  attempt 1  val_loss  80 points",
            "971h3aja  t.py  stopped: stopped by its rule loss is nan (loss = NaN at step 2)",
            "  its rule loss < 0.4 (loss = 0.25 at step 3): it had already exited",
            "METRIC   POINTS  STEPS   LAST  MIN   AT  MAX   AT\n\
             loss     3       1 to 3  0.25  0.25  3   1     1\n\
             val_acc  3       1 to 3  0.35  0.15  1   0.35  3",
            "METRIC  VERDICT    POINTS  LAST  REPEATED  MAX DIFFERENCE  NOTE\n\
             loss    identical  3       0.35  0.35",
            "#  ID        STATE     lr   loss  val_acc  STEP  NODE  RAN   WHY\n\
             1  yq55yd0k  finished  0.1  0.25  0.35     3     m     20 s",
        ] {
            let mut metrics = LineMetrics::default();
            for line in output.lines().chain(["step 7  loss 0.5  acc 0.75"]) {
                if !metrics.skips(line.as_bytes(), true, 0) {
                    metrics.read(Line::plain(line));
                }
            }
            let points = metrics.take(u64::MAX).into_iter();
            let points = points.map(|(one, _)| format!("{}@{}={}", one.tag, one.step, one.value));
            assert_eq!(Vec::from_iter(points), ["loss@7=0.5", "acc@7=0.75"]);
            assert_eq!(metrics.take_warnings(), [""; 0], "{output}");
        }
    }
}
