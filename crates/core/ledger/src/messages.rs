//! The catalog of messages: one constructor for each, whose name is the stored code.
//!
//! A released entry never changes. Its original wording is needed to replay logs of data level 7 and to verify audit
//! exports. To change what users read, add a line to `REWORDED`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Current wordings, by code. They are never stored or hashed, and may change at any time.
const REWORDED: &[(&str, &str)] = &[
    (
        "admin_required",
        "permission denied: {author} is not an administrator",
    ),
    ("attempt_preempted", "preempted for {id}: {reason}"),
    ("queue_resumed", "{queue}: resumed"),
];

/// An entry of the catalog.
pub(crate) struct Template {
    code: &'static str,
    pub(crate) parameters: &'static [&'static str],
    pub(crate) original: &'static str,
}

macro_rules! catalog {
    ($($code:ident($($parameter:ident),*) = $original:literal;)+) => {
        pub(super) const TEMPLATES: &[super::Template] = &[$(super::Template {
            code: stringify!($code),
            parameters: &[$(stringify!($parameter)),*],
            original: $original,
        }),+];

        $(
            #[doc = concat!("`` ", $original, " ``")]
            #[must_use]
            pub fn $code($($parameter: &dyn crate::Argument),*) -> crate::Message {
                crate::Message::coded(stringify!($code), &[$($parameter),*])
            }
        )+
    };
}

mod access;
mod cloud;
mod cluster;
mod data;
mod experiments;
mod scheduling;
mod submission;
mod tracking;

pub use access::*;
pub use cloud::*;
pub use cluster::*;
pub use data::*;
pub use experiments::*;
pub use scheduling::*;
pub use submission::*;
pub use tracking::*;

#[expect(unused_qualifications, reason = "every module exports this name")]
fn templates() -> impl Iterator<Item = &'static Template> {
    [
        access::TEMPLATES,
        cloud::TEMPLATES,
        cluster::TEMPLATES,
        data::TEMPLATES,
        experiments::TEMPLATES,
        scheduling::TEMPLATES,
        submission::TEMPLATES,
        tracking::TEMPLATES,
    ]
    .into_iter()
    .flatten()
}

impl Template {
    pub(crate) fn find(code: &str) -> Option<&'static Self> {
        static BY_CODE: LazyLock<BTreeMap<&str, &Template>> =
            LazyLock::new(|| templates().map(|one| (one.code, one)).collect());
        BY_CODE.get(code).copied()
    }

    pub(crate) fn current(&self) -> &'static str {
        let reworded = REWORDED.iter().find(|(code, _)| *code == self.code);
        reworded.map_or(self.original, |(_, wording)| wording)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::fill;

    #[test]
    fn every_wording_uses_only_its_own_parameters() {
        assert!(
            REWORDED
                .iter()
                .all(|(code, _)| Template::find(code).is_some())
        );
        for template in templates() {
            let values = vec![String::new(); template.parameters.len()];
            for wording in [template.original, template.current()] {
                assert!(
                    fill(wording, template.parameters, &values).is_some(),
                    "{wording}"
                );
            }
        }
    }

    #[test]
    #[expect(unused_qualifications, reason = "every module exports this name")]
    fn released_entries_are_unchanged() {
        let level_8 = [
            &experiments::TEMPLATES[..59],
            &scheduling::TEMPLATES[..43],
            &access::TEMPLATES[..32],
            &data::TEMPLATES[..11],
            &cluster::TEMPLATES[..36],
            &cloud::TEMPLATES[..39],
            &submission::TEMPLATES[..13],
        ];
        let entries = level_8.into_iter().flatten();
        let entries: Vec<_> = entries
            .map(|one| (one.code, one.parameters, one.original))
            .collect();
        let hash = blake3::hash(&types::codec::encode(&entries)).to_hex();
        assert_eq!(
            &hash[..16],
            "3d3fbe916dda7c90",
            "append an entry, or use REWORDED"
        );
    }
}
