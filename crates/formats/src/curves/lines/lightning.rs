//! Lightning's progress bar. It shows the latest value of each metric, so a finished bar mixes those of different epochs.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use crate::curves::names::is_result;
use crate::curves::text::compiled;

const MAX_NAMES: usize = 64;

static BAR: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"^(Epoch [0-9]+: [^\[]*\[[^,\]]*, [^,\]]*)([^\]]*)(\].*)"));

/// The same bar drawn by Rich, which wraps the times and the values within their columns.
static RICH_BAR: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"^(Epoch [0-9]+/-?[0-9]+ +[━╸╺][^a-z]*it/s)(.*)"));
/// Those columns start further right than this.
const MIN_RICH_INDENT: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Lightning {
    is_running: bool,
    /// The previous line was part of a bar of Rich.
    is_in_rich_bar: bool,
    /// The results that its bar has shown.
    pub(super) names: BTreeSet<String>,
}

impl Lightning {
    /// The line without the values of that bar. It overwrites `previous`.
    pub(super) fn without_values<'a>(
        &mut self,
        line: Cow<'a, str>,
        previous: &str,
    ) -> Cow<'a, str> {
        self.is_in_rich_bar &= line.len() - line.trim_start().len() >= MIN_RICH_INDENT;
        let rich = RICH_BAR.captures(&line).map(|found| found.extract().1);
        if let Some([bar, values]) = rich.or(self.is_in_rich_bar.then_some(["", &line])) {
            self.is_in_rich_bar = true;
            self.add_names(values.split(' ').filter_map(|word| word.strip_suffix(':')));
            return Cow::Owned(bar.to_owned());
        }

        if !self.is_running && !previous.starts_with("Training: ") {
            return line;
        }
        let Some((_, [bar, values, rest])) = BAR.captures(&line).map(|found| found.extract())
        else {
            return line;
        };
        self.is_running = true;
        self.add_names(
            values
                .split(", ")
                .filter_map(|field| Some(field.split_once('=')?.0)),
        );
        Cow::Owned(format!("{bar}{rest}"))
    }

    fn add_names<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        for name in names {
            if self.names.len() < MAX_NAMES
                && !self.names.contains(name)
                && is_result(&name.to_ascii_lowercase())
            {
                self.names.insert(name.to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::overwritten::tests::read;

    #[test]
    fn the_wrapped_bar_of_rich_gives_no_points() {
        let indent = " ".repeat(60);
        let mut metrics = read(&format!(
            "Epoch 1/1  ━━━━━━ 8/8 0:00:00 • 0:00:00 38.40it/s v_num: 0.000\n{indent}val/acc: 0.900\n\
            {indent}0.900 train/loss:\n{indent}0.312\ndice 0.5\n"
        ));
        let points = metrics.take(u64::MAX);
        assert!(matches!(&points[..], [(only, _)] if only.tag == "dice"));
        assert_eq!(metrics.shown_by_lightning(), ["train/loss", "val/acc"]);
        assert_eq!(metrics.take_warnings(), [""; 0]);
    }

    #[test]
    fn a_bar_of_rich_whose_times_are_wrapped_gives_no_points() {
        let indent = " ".repeat(25);
        let mut metrics = read(&format!(
            "Epoch 1/1  ━━━ 1000/1000 0:00:02 •   457.15it/s loss: 0.000 acc:\n{indent}0:00:00      0.900 dice:\n{indent}             0.800\n"
        ));
        assert!(metrics.take(u64::MAX).is_empty());
        assert_eq!(metrics.shown_by_lightning(), ["acc", "dice", "loss"]);
    }

    #[test]
    fn only_the_bar_of_lightning_gives_no_points() {
        let bars = "Epoch 1:   0%|  | 0/6 [00:00<?, ?it/s]\r\
            Epoch 1: 100%|##| 6/6 [00:04<00:00,  1.41it/s, val_loss=1.240]\n\
            dice 0.5\n";
        for (start, expected, unread) in [
            (
                "Training:   0%|  | 0/6 [00:00<?, ?it/s]\r",
                &["dice"][..],
                1,
            ),
            ("", &["val_loss", "dice"], 0),
        ] {
            let mut metrics = read(&format!("{start}{bars}"));
            let points = metrics.take(u64::MAX);
            assert_eq!(
                Vec::from_iter(points.iter().map(|(point, _)| &point.tag)),
                expected
            );
            assert_eq!(points.last().unwrap().0.step, 1);
            assert_eq!(metrics.shown_by_lightning().len(), unread);
        }
    }
}
