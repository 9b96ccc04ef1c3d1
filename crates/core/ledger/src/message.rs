//! Ledger details and rejections, stored as a code with arguments and worded only when they are shown.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use types::codec::Since;

use crate::argument::{Argument, Part};
use crate::messages::Template;

/// The data level from which messages are stored as codes.
const CODED_SINCE: u32 = 8;
/// Longest rendered text. A forged export could otherwise nest messages that repeat an argument until memory runs out.
const MAX_TEXT_BYTES: usize = 4 << 20;

/// A message from the [catalog](crate::messages), or plain text. It does not implement `Display`, so that its current
/// wording cannot slip into replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Empty if there are parts.
    text: String,
    /// In prefix order: a code, then its arguments, each a value or another message.
    parts: Since<CODED_SINCE, Vec<Part>>,
}

impl Message {
    /// Text that is stored as it is, such as a name or a reason that a user typed.
    #[must_use]
    pub fn verbatim(text: impl Display) -> Self {
        Self {
            text: text.to_string(),
            parts: Since::default(),
        }
    }

    /// The message that has these [`parts`](Self::parts).
    #[must_use]
    pub const fn from_parts(parts: Vec<Part>) -> Self {
        Self {
            text: String::new(),
            parts: Since(parts),
        }
    }

    pub(crate) fn coded(code: &str, arguments: &[&dyn Argument]) -> Self {
        let mut parts = vec![Part::Code(code.to_owned())];
        for argument in arguments {
            argument.append_to(&mut parts);
        }
        Self::from_parts(parts)
    }

    /// The code and its arguments; empty for plain text.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// The form that a cluster at this data level stores.
    #[must_use]
    pub fn at_level(self, level: u32) -> Self {
        if level < CODED_SINCE {
            Self::verbatim(self.original_text())
        } else {
            self
        }
    }

    /// The current wording, for users. Never store it.
    #[must_use]
    pub fn text(&self) -> String {
        self.worded(Template::current)
    }

    /// The wording that the message was released with, which never changes.
    #[must_use]
    pub fn original_text(&self) -> String {
        self.worded(|template| template.original)
    }

    /// Whether this build knows all of its codes.
    #[must_use]
    pub fn is_known(&self) -> bool {
        !self
            .parts
            .iter()
            .any(|part| matches!(part, Part::Code(code) if Template::find(code).is_none()))
    }

    fn worded(&self, wording: fn(&Template) -> &'static str) -> String {
        if self.parts.is_empty() {
            return self.text.clone();
        }
        render(&self.parts, wording).unwrap_or_else(|| {
            let words: Vec<_> = self.parts.iter().map(Part::to_string).collect();
            words.join(" ")
        })
    }
}

/// `None` if a code is unknown or its arguments do not match.
fn render(parts: &[Part], wording: fn(&Template) -> &'static str) -> Option<String> {
    let mut stack = Vec::new();
    for part in parts.iter().rev() {
        let Part::Code(code) = part else {
            stack.push(part.to_string());
            continue;
        };
        let template = Template::find(code)?;
        let values: Option<Vec<_>> = template.parameters.iter().map(|_| stack.pop()).collect();
        stack.push(fill(wording(template), template.parameters, &values?)?);
        if stack.iter().map(String::len).sum::<usize>() > MAX_TEXT_BYTES {
            return None;
        }
    }
    stack.pop().filter(|_| stack.is_empty())
}

/// Replaces each `{name}` in one pass, so that braces in a value stay text.
pub(crate) fn fill(wording: &str, names: &[&str], values: &[String]) -> Option<String> {
    let mut pieces = wording.split('{');
    let mut text = pieces.next()?.to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}')?;
        text.push_str(values.get(names.iter().position(|known| *known == name)?)?);
        text.push_str(rest);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use types::codec;

    use super::*;
    use crate::messages;

    #[test]
    fn rewording_changes_nothing_that_is_stored() {
        let message = messages::queue_resumed(&"night");
        assert_eq!(message.text(), "night: resumed");
        assert_eq!(
            codec::encode(&message.clone().at_level(7)),
            codec::encode("night: goes on")
        );
        let parts = vec![
            Part::Code("queue_resumed".into()),
            Part::Text("night".into()),
        ];
        assert_eq!(message.at_level(8), Message::from_parts(parts));
    }

    #[test]
    fn messages_nest_and_braces_in_arguments_stay_text() {
        let message = messages::with_reason(&messages::node_identity(&"{reason}", &7_u32), &"{");
        assert_eq!(message.text(), "{reason} (7): {");
    }

    #[test]
    fn an_unknown_code_is_shown_with_its_arguments() {
        let message = Message::coded("from_the_future", &[&"a", &1_u32]);
        assert!(!message.is_known());
        assert_eq!(message.text(), "from_the_future a 1");
    }

    #[test]
    fn deep_nesting_does_not_exhaust_memory() {
        let message = (0..100).fold(Message::verbatim("x"), |inner, _| {
            messages::not_ended(&inner)
        });
        assert!(message.text().starts_with("not_ended not_ended"));
    }
}
