//! Whether a request fits a node, and what it would book.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use membership::Health;
use types::{GpuShare, ResourceRequest, Resources, Timestamp};

use crate::closeness::{closest, company};
use crate::company::Company;
use crate::experience::WHOLE;
use crate::machine_room::share_of;
use crate::offer::{GpuOffer, NodeOffer};
use crate::shortfall::{Amounts, GpuShortfall, Shortfall};

/// Everything that keeps the request off the node now; empty: it fits.
pub(crate) fn shortfalls(offer: &NodeOffer, who: Who<'_>) -> Vec<Shortfall> {
    let mut short = Vec::new();
    // It breaks off where no more can be said.
    let (ControlFlow::Continue(()) | ControlFlow::Break(())) =
        each_shortfall(offer, who, &mut |why| {
            short.push(why());
            ControlFlow::Continue(())
        });
    short
}

/// Tells one by one what keeps the request off the node now, until the listener has heard enough. The decision listens to
/// the first only, `why` to all: so both go by the same.
fn each_shortfall(offer: &NodeOffer, who: Who<'_>, tell: Listener<'_>) -> ControlFlow<()> {
    let request = who.request;
    each_refusal(offer, who, tell)?;
    if request.nodes > 1 {
        each_lack_of_company(offer, request.nodes, tell)?;
    }
    let labels = request.constraints.iter();
    for (name, value) in labels.filter(|label| !offer.carries(label)) {
        tell(&|| Shortfall::Label {
            name: name.clone(),
            value: value.clone(),
        })?;
    }
    let (free, total) = (&offer.free, &offer.capacity);
    let amounts = |need, free, total| {
        let amounts = Amounts {
            need,
            free,
            total,
            unbooked: 0,
        };
        (need > free).then_some(amounts)
    };
    if let Some(cpu) = amounts(request.cpu_milli, free.cpu_milli, total.cpu_milli) {
        tell(&|| Shortfall::Cpu(cpu))?;
    }
    if let Some(memory) = amounts(request.memory_bytes, free.memory_bytes, total.memory_bytes) {
        tell(&|| {
            Shortfall::Memory(Amounts {
                unbooked: offer.memory_lost_bytes(),
                ..memory
            })
        })?;
    }
    if let Some(disk) = amounts(request.disk_bytes, free.disk_bytes, offer.disk_bytes) {
        tell(&|| Shortfall::Disk(disk))?;
    }
    if wants_gpus(request) {
        let want = Want::of(request);
        let free = suitable(offer, request).filter(|gpu| want.fits(gpu, request));
        if free.take(want.count).count() < want.count
            || want.count > 1 && is_mixed(offer) && choices(offer, request).is_empty()
        {
            tell(&|| Shortfall::Gpu(gpu_shortfall(offer, request)))?;
        }
    }
    ControlFlow::Continue(())
}

/// Hears what is short, made only if it is wanted, and says whether to go on.
type Listener<'l> = &'l mut dyn FnMut(&dyn Fn() -> Shortfall) -> ControlFlow<()>;

/// Why the node takes nothing, or nothing of theirs.
fn each_refusal(offer: &NodeOffer, who: Who<'_>, tell: Listener<'_>) -> ControlFlow<()> {
    if !offer.takes_work {
        tell(&|| Shortfall::TakesNoWork)?;
    }
    if offer.draining {
        tell(&|| Shortfall::Draining)?;
    }
    if let Some(why) = &offer.refuses_work {
        tell(&|| Shortfall::Refuses(why.clone()))?;
    }
    match offer.health {
        Health::Live => {}
        Health::Suspect => tell(&|| Shortfall::Silent)?,
        // Its size is not known: what else is short nobody can say.
        Health::Unknown => {
            tell(&|| Shortfall::NeverReported)?;
            return ControlFlow::Break(());
        }
    }
    if let Some(reserved) = offer.reserved.as_ref().filter(|one| one.user != who.user) {
        tell(&|| Shortfall::Reserved {
            user: reserved.user.clone(),
            left: reserved.until.since(who.now),
        })?;
    }
    if offer.tenants.alone {
        tell(&|| Shortfall::TakenAlone)?;
    } else if who.request.exclusive && !offer.is_empty() {
        let attempts = offer.tenants.attempts;
        tell(&|| Shortfall::NotEmpty { attempts })?;
    }
    ControlFlow::Continue(())
}

/// Why ranks elsewhere would not find one here.
fn each_lack_of_company(offer: &NodeOffer, nodes: u32, tell: Listener<'_>) -> ControlFlow<()> {
    match &offer.company {
        Company::Unknown => tell(&|| Shortfall::ReachUnknown),
        Company::AllBut { left, .. } if *left + 1 < nodes as usize => {
            tell(&|| Shortfall::CutOff { left: *left })
        }
        Company::All | Company::AllBut { .. } => ControlFlow::Continue(()),
    }
}

/// Who asks, and when on the clock of the state.
#[derive(Clone, Copy, Debug)]
pub struct Who<'a> {
    /// What is asked for.
    pub request: &'a ResourceRequest,
    /// The user, without a node.
    pub user: &'a str,
    /// State time.
    pub now: Timestamp,
}

/// The ways in which a request can be put on a node now: one booking for each GPU, or set of GPUs, that makes a
/// difference to what is left. None: it does not fit.
#[must_use]
pub fn fits(offer: &NodeOffer, who: Who<'_>) -> Vec<Resources> {
    let request = who.request;
    if each_shortfall(offer, who, &mut |_| ControlFlow::Break(())).is_break() {
        return Vec::new();
    }
    let booking = |gpus| Resources {
        cpu_milli: request.cpu_milli,
        memory_bytes: request.memory_bytes,
        disk_bytes: request.disk_bytes,
        gpus,
    };
    if !wants_gpus(request) {
        return vec![booking(Vec::new())];
    }
    choices(offer, request).into_iter().map(booking).collect()
}

/// Bytes of GPU memory that the share asked for brings where it brings most, and all that such a GPU has; none: no GPU of
/// these nodes could serve it.
#[must_use]
pub fn largest_share(offers: &[NodeOffer], request: &ResourceRequest) -> Option<(u64, u64)> {
    let want = Want::of(request);
    let gpus = offers.iter().flat_map(|offer| suitable(offer, request));
    let shares = gpus.map(|gpu| (want.vram_on(gpu, request), gpu.vram_total_bytes));
    shares.max()
}

/// Whether there are enough nodes for all ranks of it, if they had nothing else to do.
#[must_use]
pub fn could_ever_run(offers: &[NodeOffer], request: &ResourceRequest) -> bool {
    let large = offers.iter().filter(|offer| could_ever_fit(offer, request));
    let ranks = request.nodes as usize;
    large.take(ranks).count() == ranks
}

/// Whether the node could run a rank of it if it had nothing else to do.
#[must_use]
pub fn could_ever_fit(offer: &NodeOffer, request: &ResourceRequest) -> bool {
    let total = &offer.capacity;
    offer.takes_work
        && offer.health != Health::Unknown
        && request.cpu_milli <= total.cpu_milli
        && request.memory_bytes <= total.memory_bytes
        && request.disk_bytes <= offer.disk_bytes
        && carries_labels(offer, request)
        && (!wants_gpus(request) || suitable(offer, request).count() >= Want::of(request).count)
}

fn carries_labels(offer: &NodeOffer, request: &ResourceRequest) -> bool {
    request.constraints.iter().all(|label| offer.carries(label))
}

/// The GPUs that a request asks for.
struct Want {
    count: usize,
    /// Of each; none: the part of a GPU that its memory is.
    milli_each: Option<u64>,
}

/// Whether it asks for GPUs at all, by number or by memory.
#[must_use]
pub fn wants_gpus(request: &ResourceRequest) -> bool {
    request.gpu_milli > 0 || request.vram_bytes > 0
}

/// Whether it asks for a part of one GPU by its memory alone.
#[must_use]
pub fn is_part_by_memory(request: &ResourceRequest) -> bool {
    request.gpu_milli == 0 && request.vram_bytes > 0
}

/// The fewest thousandths of GPUs that a rank of it can hold on one of these nodes: a part that is asked for by its memory is
/// smallest on the largest GPU.
pub(crate) fn least_gpu_milli(offers: &[NodeOffer], request: &ResourceRequest) -> u64 {
    if !is_part_by_memory(request) {
        return request.gpu_milli;
    }
    let want = Want::of(request);
    let gpus = offers.iter().flat_map(|offer| suitable(offer, request));
    let parts = gpus.map(|gpu| want.milli_on(gpu, request));
    parts.min().unwrap_or(1)
}

impl Want {
    fn of(request: &ResourceRequest) -> Self {
        if is_part_by_memory(request) {
            return Self {
                count: 1,
                milli_each: None,
            };
        }
        let count = usize::try_from(request.gpu_milli.div_ceil(WHOLE)).unwrap_or(usize::MAX);
        Self {
            count,
            milli_each: Some(request.gpu_milli.min(WHOLE)),
        }
    }

    fn milli_on(&self, gpu: &GpuOffer, request: &ResourceRequest) -> u64 {
        let part = || share_of(gpu.vram_total_bytes, request).0.min(WHOLE);
        self.milli_each.unwrap_or_else(part)
    }

    fn vram_on(&self, gpu: &GpuOffer, request: &ResourceRequest) -> u64 {
        if request.vram_bytes > 0 {
            request.vram_bytes
        } else {
            // Rounded down, so that shares that make up a whole never book more than there is.
            let milli = self.milli_on(gpu, request);
            let share = u128::from(gpu.vram_total_bytes) * u128::from(milli) / u128::from(WHOLE);
            u64::try_from(share).unwrap_or(u64::MAX)
        }
    }

    fn fits(&self, gpu: &GpuOffer, request: &ResourceRequest) -> bool {
        self.has_room(gpu, request) && (request.vram_bytes > 0 || !gpu.is_busy_for_others())
    }

    /// Whether so much of it is left, whoever computes there.
    fn has_room(&self, gpu: &GpuOffer, request: &ResourceRequest) -> bool {
        let vram = self.vram_on(gpu, request);
        let room = gpu.booked_milli.saturating_add(self.milli_on(gpu, request)) <= WHOLE
            && gpu.vram_booked_bytes.saturating_add(vram) <= gpu.vram_total_bytes;
        room && if request.vram_bytes > 0 {
            vram <= gpu.free().vram_bytes
        } else {
            gpu.unbooked_vram_bytes() <= gpu.tolerated_vram_bytes()
        }
    }
}

/// GPUs that could serve the request if nobody used them. One without memory is broken: it only keeps its number.
fn suitable<'a>(
    offer: &'a NodeOffer,
    request: &'a ResourceRequest,
) -> impl Iterator<Item = &'a GpuOffer> {
    let mut last: Option<(&str, bool)> = None;
    let wants_several = request.gpu_milli > WHOLE;
    offer.gpus.iter().filter(move |gpu| {
        // The GPUs of a node are mostly of one model.
        let known = last.filter(|(model, _)| *model == gpu.model);
        let accepted = known.map_or_else(|| request.accepts_model(&gpu.model), |(_, known)| known);
        last = Some((&gpu.model, accepted));
        accepted
            && !(wants_several && gpu.is_instance)
            && gpu.vram_total_bytes > 0
            && request.vram_bytes <= gpu.vram_total_bytes
    })
}

/// GPUs that the request could have now.
fn free_gpus<'a>(offer: &'a NodeOffer, request: &'a ResourceRequest) -> Vec<&'a GpuOffer> {
    let want = Want::of(request);
    suitable(offer, request)
        .filter(|gpu| want.fits(gpu, request))
        .collect()
}

/// Sets of GPUs to choose from: for one GPU, or a share, each that has another amount left, else the set that is closest
/// together. Among equals the better one is in front: the fullest, then who leaves the fewest neighbours alone.
fn choices(offer: &NodeOffer, request: &ResourceRequest) -> Vec<Vec<GpuShare>> {
    let want = Want::of(request);
    let found = free_gpus(offer, request);
    if found.len() < want.count {
        return Vec::new();
    }
    let share = |gpu: &GpuOffer| GpuShare {
        index: gpu.index,
        milli: want.milli_on(gpu, request),
        vram_bytes: want.vram_on(gpu, request),
    };
    if want.count != 1 {
        let pool = of_one_model(offer, request, found, want.count);
        let closest = pool.map(|pool| closest(&pool, want.count).into_iter().map(share).collect());
        return closest.into_iter().collect();
    }
    let found = without_small_cards(found, request);
    let key = |gpu: &GpuOffer| {
        // The smallest model, and of that the card that loses least to a desktop.
        let same_model = found.iter().filter(|other| other.model == gpu.model);
        (
            gpu.free().milli,
            same_model.map(|other| other.vram_total_bytes).max(),
            Reverse(gpu.vram_total_bytes),
            company(gpu, &found),
            gpu.index,
        )
    };
    let mut ordered = found.clone();
    ordered.sort_by_cached_key(|gpu| key(gpu));
    let mut choices = Vec::new();
    let mut seen = BTreeSet::new();
    for gpu in ordered {
        if seen.insert((gpu.booked_milli, gpu.free().vram_bytes, gpu.model.as_str())) {
            choices.push(vec![share(gpu)]);
        }
    }
    choices
}

/// A job that names no amount of memory gets a small card or MIG instance only if no card of twice its size is free.
fn without_small_cards<'a>(
    mut free: Vec<&'a GpuOffer>,
    request: &ResourceRequest,
) -> Vec<&'a GpuOffer> {
    /// The largest cards that workstations have for their displays.
    const SMALL_BYTES: u64 = 16 << 30;
    if request.vram_bytes == 0 {
        let cards = free.iter().filter(|gpu| !gpu.is_instance);
        let largest = cards.map(|gpu| gpu.vram_total_bytes).max().unwrap_or(0);
        // A little over half, because cards report less than their nominal size.
        let limit = SMALL_BYTES.min(largest / 100 * 55);
        free.retain(|gpu| gpu.vram_total_bytes > limit);
    }
    free
}

fn is_mixed(offer: &NodeOffer) -> bool {
    offer
        .gpus
        .windows(2)
        .any(|pair| pair[0].model != pair[1].model)
}

/// The free GPUs from which a job gets `count`: those of the smallest model that has enough free, because data-parallel
/// training runs at the pace of its slowest GPU. Models are mixed only where the node has too few of each.
fn of_one_model<'a>(
    offer: &NodeOffer,
    request: &ResourceRequest,
    free: Vec<&'a GpuOffer>,
    count: usize,
) -> Option<Vec<&'a GpuOffer>> {
    let has_enough = |gpu: &GpuOffer| {
        suitable(offer, request)
            .filter(|other| other.model == gpu.model)
            .count()
            >= count
    };
    if !is_mixed(offer) || !suitable(offer, request).any(has_enough) {
        return Some(free);
    }
    let pools = free.iter().map(|gpu| {
        let same_model = free.iter().filter(|other| other.model == gpu.model);
        same_model.copied().collect::<Vec<_>>()
    });
    pools
        .filter(|pool| pool.len() >= count)
        .min_by_key(|pool| pool[0].vram_total_bytes)
}

fn gpu_shortfall(offer: &NodeOffer, request: &ResourceRequest) -> GpuShortfall {
    let want = Want::of(request);
    let models = &request.gpu_models;
    let no_model = offer
        .gpus
        .iter()
        .all(|gpu| !request.accepts_model(&gpu.model));
    let fitting = suitable(offer, request).filter(|gpu| want.fits(gpu, request));
    let fullest = suitable(offer, request).max_by_key(|gpu| gpu.unbooked_vram_bytes());
    let only_busy = suitable(offer, request)
        .filter(|gpu| want.has_room(gpu, request) && !want.fits(gpu, request));
    GpuShortfall {
        need_milli: request.gpu_milli,
        need_vram_bytes: request.vram_bytes,
        need: want.count,
        free: fitting.count(),
        suitable: suitable(offer, request).count(),
        total: offer.gpus.len(),
        instances: match want.count {
            0 | 1 => 0,
            _ => offer.gpus.iter().filter(|gpu| gpu.is_instance).count(),
        },
        models: if no_model { models.clone() } else { Vec::new() },
        unbooked_vram_bytes: fullest.map_or(0, GpuOffer::unbooked_vram_bytes),
        foreign_vram_bytes: fullest.map_or(0, |gpu| gpu.vram_foreign_bytes),
        foreign_busy_percent: only_busy
            .map(|gpu| gpu.foreign_busy_percent)
            .max()
            .unwrap_or(0),
    }
}
