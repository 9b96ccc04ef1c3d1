//! What keeps a request off a node, in words.

use std::fmt;

use state_machine::OverLimit;
use types::{DurationMs, ExperimentId, describe_missing_label};

use crate::amount::{bytes, cpus, whole};
use crate::rented::TooDear;

/// One thing that keeps a request off a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// The node takes no attempts at all.
    TakesNoWork,
    /// It is being emptied.
    Draining,
    /// It refuses work just now.
    Refuses(String),
    /// It has been silent.
    Silent,
    /// It never reported.
    NeverReported,
    /// It is one person's for a time.
    Reserved {
        /// Whose.
        user: String,
        /// For how long still.
        left: DurationMs,
    },
    /// Something that wants the node alone runs there.
    TakenAlone,
    /// It wants the node alone, and others run there.
    NotEmpty {
        /// How many.
        attempts: usize,
    },
    /// It is being found out which machines it has a direct way to.
    ReachUnknown,
    /// It has a direct way to too few machines for all ranks.
    CutOff {
        /// To so many others that take work.
        left: usize,
    },
    /// Room is kept for one that was there before.
    KeptFor(ExperimentId),
    /// It lacks a label.
    Label {
        /// Name of the label.
        name: String,
        /// Value that is asked for.
        value: String,
    },
    /// Thousandths of cores.
    Cpu(Amounts),
    /// Bytes of memory.
    Memory(Amounts),
    /// Bytes of disk.
    Disk(Amounts),
    /// GPUs.
    Gpu(GpuShortfall),
    /// The part of its GPU that the memory asked for is would pass a limit of the queue.
    Limit(OverLimit),
    /// It is rented, and a machine of its own is cheaper.
    TooDear(TooDear),
    /// The provider may take it back, and the work would be lost.
    Spot,
    /// It is rented, and what its user or its queue may cause in a day is spent.
    PartSpent,
}

/// What is asked for and what there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amounts {
    /// Asked for.
    pub need: u64,
    /// Left.
    pub free: u64,
    /// In all.
    pub total: u64,
    /// Of memory, what is in use although nobody has booked it, if that is much.
    pub unbooked: u64,
}

/// How the GPUs of a node fall short.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GpuShortfall {
    /// Thousandths of GPUs asked for.
    pub need_milli: u64,
    /// Bytes of memory asked for on each; 0: what the share implies.
    pub need_vram_bytes: u64,
    /// GPUs that are asked for.
    pub need: usize,
    /// GPUs that could serve now.
    pub free: usize,
    /// GPUs that could serve if nobody else used them.
    pub suitable: usize,
    /// All GPUs.
    pub total: usize,
    /// MIG instances among them that do not count, since several GPUs are asked for.
    pub instances: usize,
    /// Accepted models, when no GPU of the node is of one.
    pub models: Vec<String>,
    /// Most bytes that are in use unbooked on a suitable GPU.
    pub unbooked_vram_bytes: u64,
    /// Those of them that processes outside muster use, as far as the driver tells whose they are.
    pub foreign_vram_bytes: u64,
    /// Highest utilisation by processes outside muster of a GPU that would be free without them; 0: there is none such.
    pub foreign_busy_percent: u8,
}

impl Shortfall {
    /// It stays so however long one waits, as long as the node is what it is.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        match self {
            Self::TakesNoWork | Self::Label { .. } => true,
            Self::Draining
            | Self::Refuses(_)
            | Self::Silent
            | Self::NeverReported
            | Self::Reserved { .. }
            | Self::TakenAlone
            | Self::NotEmpty { .. }
            | Self::ReachUnknown
            | Self::CutOff { .. }
            | Self::KeptFor(_)
            | Self::Limit(_)
            | Self::TooDear(_)
            | Self::Spot
            | Self::PartSpent => false,
            Self::Cpu(amounts) | Self::Memory(amounts) | Self::Disk(amounts) => {
                amounts.need > amounts.total
            }
            Self::Gpu(gpu) => gpu.suitable < gpu.need,
        }
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TakesNoWork => f.write_str("takes no work (started with --no-work)"),
            Self::Draining => f.write_str("is draining: takes no new attempts"),
            Self::Refuses(why) => f.write_str(why),
            Self::Silent => f.write_str("is suspect"),
            Self::NeverReported => f.write_str("has not reported yet"),
            Self::Reserved { user, left } => {
                write!(f, "is reserved for {user} for another {left}")
            }
            Self::TakenAlone => f.write_str("runs an exclusive experiment"),
            Self::NotEmpty { attempts } => {
                write!(
                    f,
                    "is not empty, as --exclusive requires: {attempts} run there"
                )
            }
            Self::ReachUnknown => {
                f.write_str("is still being probed for direct connections")
            }
            Self::CutOff { left } => {
                let others = match left {
                    0 => "no other machine".to_owned(),
                    1 => "1 other machine".to_owned(),
                    several => format!("{several} other machines"),
                };
                write!(
                    f,
                    "has a direct connection to {others}, but all ranks need one (check routers and firewalls)"
                )
            }
            Self::KeptFor(id) => write!(f, "is reserved for {id}, which is ahead of it"),
            Self::Label { name, value } => {
                f.write_str(&describe_missing_label(&(name.clone(), value.clone())))
            }
            Self::Cpu(amounts) => amounts.write(f, &cpus(amounts.need), whole),
            Self::Memory(amounts) => {
                amounts.write(f, &format!("{} memory", bytes(amounts.need)), bytes)
            }
            Self::Disk(amounts) => {
                amounts.write(f, &format!("{} disk", bytes(amounts.need)), bytes)
            }
            Self::Gpu(gpu) => gpu.fmt(f),
            Self::Limit(over) => write!(f, "would take too much of its GPU: {over}"),
            Self::TooDear(why) => why.fmt(f),
            Self::Spot => f.write_str(
                "is a spot instance, which takes only experiments with --checkpoint",
            ),
            Self::PartSpent => f.write_str(
                "is a cloud instance, and the user's or queue's daily budget is spent (`muster scale`)",
            ),
        }
    }
}

impl Amounts {
    fn write(
        &self,
        f: &mut fmt::Formatter<'_>,
        need: &str,
        text: fn(u64) -> String,
    ) -> fmt::Result {
        if self.need > self.total {
            write!(f, "needs {need}, has {} in all", text(self.total))
        } else {
            write!(
                f,
                "needs {need}, has {} of {} free",
                text(self.free),
                text(self.total)
            )?;
            match self.unbooked {
                0 => Ok(()),
                unbooked => write!(f, ", {} are in use unbooked", text(unbooked)),
            }
        }
    }
}

impl fmt::Display for GpuShortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.need_milli == 1_000 { "" } else { "s" };
        match self.need_milli {
            0 => f.write_str("needs a gpu")?,
            milli => write!(f, "needs {} gpu{plural}", whole(milli))?,
        }
        if self.need_vram_bytes > 0 {
            write!(f, " with {} vram", bytes(self.need_vram_bytes))?;
        }
        if self.total == 0 {
            return f.write_str(", has none");
        }
        if !self.models.is_empty() {
            return write!(f, ", has none of model {}", self.models.join(" or "));
        }
        if self.suitable < self.need {
            write!(f, ", has {} usable", self.suitable)?;
            if self.instances > 0 {
                let count = self.instances;
                write!(
                    f,
                    " ({count} MIG instances do not count: CUDA gives a process only one)"
                )?;
            }
            return Ok(());
        }
        write!(f, ", has {} of {} free", self.free, self.suitable)?;
        if self.free >= self.need {
            return f.write_str(", but waits for that many of one model");
        }
        if self.foreign_busy_percent > 0 {
            let busy = self.foreign_busy_percent;
            return write!(f, " (processes outside muster keep it busy: {busy} %)");
        }
        let (unbooked, foreign) = (self.unbooked_vram_bytes, self.foreign_vram_bytes);
        if unbooked == 0 {
            return Ok(());
        }
        if foreign == unbooked {
            return write!(
                f,
                " (processes outside muster use {} of vram)",
                bytes(foreign)
            );
        }
        // Of an attempt that takes more than it was given, of the driver, or of nobody knows whom.
        write!(f, " ({} of vram are in use unbooked", bytes(unbooked))?;
        if foreign > 0 {
            write!(f, ", {} by processes outside muster", bytes(foreign))?;
        }
        f.write_str(")")
    }
}
