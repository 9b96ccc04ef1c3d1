//! Lines without results that announce an epoch or an evaluation.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::alone::Counter;
use super::headings::BEST;
use super::mentions::Mention;
use super::{TextCurves, best, compiled, is_noise};
use crate::curves::names::{is_among, is_evaluation, parts};
use crate::curves::series::BASELINE;
use crate::curves::steps::Position;

/// Below a heading with one of these, numbers are no results.
const SETTINGS: &str = "config configuration settings args arguments options parameters params";

/// As in `04 Jan 18:53 INFO valid result:` and `Test (900 samples):`, where the message starts with its split. Returns the text before that.
fn prefix_of_heading<'a>(line: &'a str, split: &str) -> Option<&'a str> {
    let starts_with_split = |text: &str| parts(text).find(|word| !is_noise(word)) == Some(split);
    let is_heading =
        line.trim_end().ends_with(':') && !parts(line).any(|word| is_among(word, SETTINGS));
    let messages =
        super::prefix::messages_of(line).filter(|text| is_heading && starts_with_split(text));
    line.strip_suffix(messages.last()?)
}

/// A line in Chinese, with its splits in English.
pub(super) fn translated(line: String) -> String {
    static BEFORE_NAME: LazyLock<Regex> = LazyLock::new(|| {
        compiled("(?:(测试)|(验证)|训练)集?(?:上的?)?(?: ?(?:平均|准确率|精度|损失))*(:?) *([a-z])")
    });
    if line.is_ascii() {
        return line;
    }
    let in_english = |found: &Captures<'_>| {
        let split = match (found.get(1), found.get(2)) {
            (Some(_), _) => "test",
            (_, Some(_)) => "val",
            _ => "train",
        };
        format!(" {split}{} {}", &found[3], &found[4])
    };
    let indented = line.starts_with(' ');
    let line = BEFORE_NAME.replace_all(&line, in_english);
    let line = if indented {
        &line
    } else {
        line.trim_prefix(' ')
    }
    .to_owned();
    let is_heading =
        line.trim_end().ends_with(':') && !line.contains('.') && !super::COUNTER.is_match(&line);
    let split = [("测试", "test"), ("验证", "validation")]
        .into_iter()
        .find(|(word, _)| is_heading && line.contains(word));
    let with_best = |line: String| {
        ["最佳", "最好", "最优"]
            .iter()
            .fold(line, |line, word| line.replace(word, " best "))
    };
    split.map_or_else(|| with_best(line), |(_, split)| format!("{split}:"))
}

/// As in `Best results so far:`.
fn is_best_heading(words: &[&str]) -> bool {
    let is_plain = |word: &&str| is_among(word, "result results metrics performance scores so far");
    match words {
        ["current" | "overall", BEST, rest @ ..] => rest.iter().all(is_plain),
        [BEST, rest @ ..] => !rest.is_empty() && rest.iter().all(is_plain),
        _ => false,
    }
}

impl TextCurves {
    /// Notes the counter of a lower-case line that has nothing else.
    pub(super) fn read_lone_counter(&mut self, line: &str) {
        match self.lone.read(line) {
            // `read_announcement` takes only the next epoch from a line that is written like a setting.
            Some(Counter::Epoch(epoch))
                if line.contains([':', '=']) && self.epoch.unwrap_or(0) + 1 < epoch =>
            {
                self.epoch = Some(epoch);
                self.headings.set(None);
            }
            Some(Counter::Step(step)) => self.see_stated_step(Some(step)),
            _ => {}
        }
    }

    /// The results after a line such as `loading the model of epoch 2` may be of that epoch.
    pub(super) fn see_loaded_model(&mut self, line: &str) {
        let Position { epoch, step, .. } = best::loaded(line).unwrap_or_default();
        if epoch.is_some() && epoch < self.epoch {
            self.best.set(epoch);
        } else if step.is_some() && step < self.step {
            self.best.set_step(step);
        }
    }

    /// The same after `best epoch: 2`. `current` is the position before that line.
    pub(super) fn see_best(&mut self, own: Position, current: Position, line: &str) {
        // The lines after `Best so far: epoch 1, acc 0.9` are still of the current epoch.
        self.epoch = self.epoch.max(current.epoch);
        let earlier =
            |best: Option<i64>, now| best.filter(|_| best < now && !line.contains("so far"));
        self.best.set(earlier(own.epoch, current.epoch));
        self.best
            .set_step(earlier(own.step, current.step).filter(|_| own.epoch.is_none()));
    }

    /// The last epoch and step that were printed.
    pub(super) fn position(&self) -> Position {
        Position {
            epoch: self.epoch,
            step: self.step,
            ..Position::default()
        }
    }

    /// A line without results, and without its counters. It may say where the next ones belong.
    pub(super) fn read_announcement(&mut self, own: Position, is_setting: bool, line: &str) {
        let words = Vec::from_iter(
            parts(line).filter(|word| word.starts_with(char::is_alphabetic) && !is_noise(word)),
        );
        let has_any = |list| words.iter().any(|word| is_among(word, list));
        let has_number = line.contains(|letter: char| letter.is_ascii_digit());
        let is_retrospect =
            has_number && has_any("time took elapsed duration") || has_any("saved saving");
        let is_of_training = line.contains("train") && !is_retrospect;
        let is_start = line.contains("start") || line.contains("begin") || is_of_training;
        let is_end = is_retrospect || has_any("done finished complete completed ended end");
        if is_end && !is_start {
            self.note_end_of_epoch(own);
        } else if own.epoch > self.epoch && (is_start || words.is_empty()) {
            self.steps.forget_preceding();
        }
        if let Some(epoch) = own.epoch {
            let follows = epoch <= 1 || self.is_resumed || self.epoch == Some(epoch - 1);
            // As in `No improvement since epoch 1`.
            let looks_back = Some(epoch) < self.epoch && words.len() >= 3 && !is_start;
            // As in `Warmup ends at epoch 5`.
            let looks_ahead = has_any("will until next scheduled")
                || has_any("ends starts begins") && has_any("at after from") && !follows;
            // PyTorch's schedulers count epochs by themselves.
            let is_of_scheduler =
                has_any("reducing adjusting") && line.contains("of group") && self.epoch.is_some();
            let mention = Mention {
                epoch,
                words: &words,
                is_start,
                is_end,
            };
            if (follows || !is_setting)
                && !looks_back
                && !is_of_scheduler
                && (!looks_ahead || line.starts_with('|'))
                && self.mentions.announces(&mention, self.epoch)
            {
                self.epoch = Some(epoch);
                self.headings.set(None);
            }
        }
        // In `test evaluation`, the first word is the more exact.
        let splits = words.iter().rev().filter(|word| is_evaluation(word));
        let Some(split) = splits.min_by_key(|word| word.starts_with("eval")) else {
            if line.contains("train") {
                self.headings.set(None);
            } else if has_any(BASELINE) && words.len() <= 5 && line.trim_end().ends_with(':') {
                self.headings.set(Some(BASELINE));
            } else if is_best_heading(&words) && !has_number && own == Position::default() {
                self.headings.set(Some(BEST));
            }
            return;
        };
        if own.total.is_none() && self.epoch.is_none() && !has_any("saved saving") {
            self.step = self.step.max(own.step);
        }
        let prefix = prefix_of_heading(line, split).filter(|_| !is_end);
        let is_heading = words.len() <= 5 && !is_of_training && !is_end && !has_number;
        self.headings
            .set((is_heading || prefix.is_some()).then_some(split));
        self.headings.set_prefix(prefix.unwrap_or_default());
    }
}
