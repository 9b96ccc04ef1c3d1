//! Why the best node is better than the next.

use std::fmt;

use super::{Packing, Score, Wishes};

/// What decided between two nodes that a request fits: the first thing in which they differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merit {
    /// It failed on the other, or is moved away from it.
    NotAvoided,
    /// Its owner would like the one, or it is moved there.
    Preferred,
    /// It needs no GPU, and the other has some.
    SparesGpus,
    /// Earlier runs took more GPU memory than the other has.
    LargeEnough,
    /// More of its code, packages and data is there already.
    HasData,
    /// What others typically ask for keeps more room.
    LosesLeast,
    /// The other's GPUs are larger.
    SmallestGpus,
    /// Less stays unused there, or both are alike.
    Tightest,
}

impl fmt::Display for Merit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotAvoided => "it failed on the others or is migrating from them",
            Self::Preferred => "that node is preferred",
            Self::SparesGpus => "the others have GPUs, which it does not need",
            Self::LargeEnough => "earlier runs took more GPU memory than the others have",
            Self::HasData => "most of its inputs are cached there",
            Self::LosesLeast => "it causes the least fragmentation",
            Self::Tightest => "it leaves the least unused",
            Self::SmallestGpus => "the others have larger GPUs than it needs",
        })
    }
}

impl Packing {
    /// What makes the first score better than the second, in the order in which scores are compared.
    pub(super) fn merit(&self, first: &Score, next: &Score, wishes: Wishes<'_>) -> Merit {
        // What it would cost if nothing was there yet.
        let bare = |score: &Score| {
            let node = &self.offers[score.at].node;
            score.rise + self.experience.warmth(wishes.brought, node)
        };
        if first.avoided != next.avoided {
            Merit::NotAvoided
        } else if first.not_preferred != next.not_preferred {
            Merit::Preferred
        } else if first.wastes_gpus != next.wastes_gpus {
            Merit::SparesGpus
        } else if first.lacks_bytes != next.lacks_bytes {
            Merit::LargeEnough
        } else if first.rise != next.rise && bare(first) >= bare(next) {
            Merit::HasData
        } else if first.rise != next.rise {
            Merit::LosesLeast
        } else if first.gpu_steps != next.gpu_steps {
            Merit::SmallestGpus
        } else {
            Merit::Tightest
        }
    }
}
