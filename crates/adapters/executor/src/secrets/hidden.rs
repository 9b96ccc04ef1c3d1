//! Secrets in what is printed: found in all forms in which programs print them, and replaced by their names.

mod forms;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use aho_corasick::{AhoCorasick, Input, MatchKind};
use types::{GivenSecret, SecretValue};

use self::forms::forms;

/// What is looked for. Debug prints none of it.
pub(crate) struct Hidden {
    finder: AhoCorasick,
    /// None holds a line's end: what is printed of a longer secret is found line by line.
    texts: Vec<Vec<u8>>,
    /// What stands in the place of each.
    masks: Vec<Arc<[u8]>>,
    /// Whether a text begins with a byte.
    begins: [bool; 256],
    longest: usize,
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Hidden({} texts)", self.texts.len())
    }
}

impl Hidden {
    /// None if there is nothing to hide.
    pub(crate) fn new(secrets: &[GivenSecret]) -> Option<Arc<Self>> {
        let mut texts = Vec::new();
        let mut masks = Vec::new();
        let mut known = BTreeSet::new();
        for secret in secrets {
            let mask: Arc<[u8]> = format!("***{}***", secret.used.name).into_bytes().into();
            for text in forms(secret.value.reveal()) {
                if text.len() >= SecretValue::MIN_HIDDEN_BYTES && known.insert(text.clone()) {
                    texts.push(text.into_bytes());
                    masks.push(Arc::clone(&mask));
                }
            }
        }
        if texts.is_empty() {
            return None;
        }
        let finder = AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostLongest)
            .build(&texts)
            .expect("the texts are far fewer and shorter than a matcher takes");
        let mut begins = [false; 256];
        for text in &texts {
            begins[usize::from(text[0])] = true;
        }
        Some(Arc::new(Self {
            finder,
            longest: texts.iter().map(Vec::len).max().unwrap_or(0),
            texts,
            masks,
            begins,
        }))
    }

    /// The same without secrets.
    pub(crate) fn hide<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if !self.finder.is_match(text) {
            return Cow::Borrowed(text);
        }
        let mut clean = Vec::with_capacity(text.len());
        let rest = self.clean(text.as_bytes(), &mut clean, |_from| None);
        clean.extend_from_slice(&text.as_bytes()[rest..]);
        Cow::Owned(String::from_utf8_lossy(&clean).into_owned())
    }

    /// Writes what comes before `open(from)`, where a secret may have begun that has not ended yet; up to where it came.
    fn clean(
        &self,
        bytes: &[u8],
        clean: &mut Vec<u8>,
        open: impl Fn(usize) -> Option<usize>,
    ) -> usize {
        let mut at = 0;
        let mut begun = open(0);
        loop {
            let found = self.finder.find(Input::new(bytes).range(at..));
            // What begins first counts, and the longest of those: just as if all had come at once.
            let found = found.filter(|found| begun.is_none_or(|begun| found.start() < begun));
            let Some(found) = found else {
                let end = begun.unwrap_or(bytes.len());
                clean.extend_from_slice(&bytes[at..end]);
                return end;
            };
            clean.extend_from_slice(&bytes[at..found.start()]);
            clean.extend_from_slice(&self.masks[found.pattern().as_usize()]);
            at = found.end();
            if begun.is_some_and(|begun| begun < at) {
                begun = open(at);
            }
        }
    }

    /// The first place from `from` on at which the rest of `bytes` is the beginning of a text.
    fn begun(&self, bytes: &[u8], from: usize) -> Option<usize> {
        let first = from.max((bytes.len() + 1).saturating_sub(self.longest));
        (first..bytes.len()).find(|at| {
            let rest = &bytes[*at..];
            let is_begun = |text: &Vec<u8>| text.len() > rest.len() && text.starts_with(rest);
            self.begins[usize::from(rest[0])] && self.texts.iter().any(is_begun)
        })
    }

    /// What stands for a text of which only the beginning came.
    fn mask_of_begun(&self, begun: &[u8]) -> Option<&Arc<[u8]>> {
        let place = self.texts.iter().position(|text| text.starts_with(begun));
        place.map(|place| &self.masks[place])
    }
}

/// One stream of output that comes in pieces, cut anywhere.
#[derive(Debug)]
pub(crate) struct HiddenStream {
    hidden: Arc<Hidden>,
    /// The beginning of a secret, perhaps: at the end of what came.
    held: Vec<u8>,
}

impl HiddenStream {
    pub(crate) fn new(hidden: Arc<Hidden>) -> Self {
        Self {
            hidden,
            held: Vec::new(),
        }
    }

    /// What can be shown now that this has come.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.held.extend_from_slice(bytes);
        let mut clean = Vec::with_capacity(self.held.len());
        let (hidden, held) = (&self.hidden, &self.held);
        let rest = hidden.clean(held, &mut clean, |from| hidden.begun(held, from));
        self.held.drain(..rest);
        clean
    }

    /// What was held back, when nothing more comes. As much of a secret as would be hidden alone is none to show.
    pub(crate) fn finish(&mut self) -> Vec<u8> {
        let held = std::mem::take(&mut self.held);
        if held.len() < SecretValue::MIN_HIDDEN_BYTES {
            return held;
        }
        let mask = self.hidden.mask_of_begun(&held);
        mask.map_or(held, |mask| mask.to_vec())
    }
}

#[cfg(test)]
mod tests;
