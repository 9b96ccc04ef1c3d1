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

#[derive(Debug, Default)]
pub(super) struct Lightning {
    is_running: bool,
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
        if !self.is_running && !previous.starts_with("Training: ") {
            return line;
        }
        let Some((_, [bar, values, rest])) = BAR.captures(&line).map(|found| found.extract())
        else {
            return line;
        };
        self.is_running = true;
        for (name, _) in values.split(", ").filter_map(|field| field.split_once('=')) {
            if self.names.len() < MAX_NAMES
                && !self.names.contains(name)
                && is_result(&name.to_ascii_lowercase())
            {
                self.names.insert(name.to_owned());
            }
        }
        Cow::Owned(format!("{bar}{rest}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::overwritten::tests::read;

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
