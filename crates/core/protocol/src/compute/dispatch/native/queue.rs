//! The one queue of all native jobs: the next task goes to any free core.
//! specs/protocol/native.md §6.
//!
//! It keeps no state. What is in use follows from the jobs, so no path on which a task ends can
//! forget to free its core.

use super::devices::Device;
use crate::{
    compute::{
        job::view::JobView,
        jobs::{submissions::Submissions, table::Table},
    },
    context::Context,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{Instant, JobId, Native, PeerId, Resources, UnixTime, limits};

/// The least time between two looks for which no message or run has given a reason.
pub const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A worker declines leases beyond its limit, which other requesters share.
const LEASES_PER_DEVICE_MAX: usize = limits::LEASES_PER_WORKER_MAX - 4;

/// A device, and what our tasks leave of it.
struct Room {
    peer: PeerId,
    /// `None` for this device.
    device: Option<Device>,
    cards: u16,
    free: Resources,
    leases: usize,
    /// Whether a part of it is kept for a task that does not fit yet.
    is_reserved: bool,
}

/// A job's place in the line. One that holds fewer cores comes first, then the one that has waited
/// longest, and then the older one. So neither a long job nor a stream of new ones starves the other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    cores: usize,
    waits_since: Instant,
    submitted: UnixTime,
    job: JobId,
}

/// Gives waiting tasks to free cores. The jobs that get some count as changed.
pub fn dispatch(context: &mut Context, table: &mut Table, submissions: &Submissions) {
    let mut line = BTreeSet::from_iter(native_jobs(table).filter_map(Place::of));
    if line.is_empty() {
        return;
    }
    let mut rooms = rooms(context, table);
    let mut waiting = Vec::new();
    while let Some(mut place) = line.pop_first() {
        let id = place.job;
        let Some(job) = table.get(&id) else { continue };
        let is_stored = !submissions.contains(id);
        let is_full = rooms.iter().all(|room| room.free.cores == 0);
        if is_full && !line.is_empty() && job.attempts().repeated().next().is_none() {
            waiting.push((id, Vec::new()));
            continue;
        }
        let usable = rooms.iter().filter(|room| room.suits(context, job));
        let usable = Vec::from_iter(usable.map(|room| room.peer));
        if table.with(&id, |job| job.end_attempts(&usable)) == Some(true) {
            table.mark(id);
        }
        let most = if line.is_empty() { usize::MAX } else { 1 };
        let mut open = rooms.iter_mut().filter(|room| usable.contains(&room.peer));
        let cores = open.find_map(|room| {
            // No other device may learn of a job that a restart would forget.
            let may_get = is_stored || room.device.is_none();
            may_get.then(|| room.take(context, table, id, most, &usable))?
        });
        let Some(job) = table.get(&id).filter(|job| job.waiting_tasks() > 0) else {
            continue;
        };
        if let Some(cores) = cores {
            place.cores += cores;
            line.insert(place);
        } else {
            reserve(&mut rooms, job, &usable);
            waiting.push((id, usable));
        }
    }
    // Tasks that wait at a worker would overtake those of any other job.
    if let [(id, usable)] = &waiting[..] {
        table.with(id, |job| job.queue_ahead(context, usable));
    }
}

impl Place {
    fn of((job, native): (JobView<'_>, &Native)) -> Option<Self> {
        let elsewhere = job.live().map(|(_, granted)| granted.running().len());
        let tasks = job.own_runs().taken() + elsewhere.sum::<usize>();
        let each = usize::from(native.needs.cores());
        (job.waiting_tasks() > 0).then(|| Self {
            cores: tasks * each,
            waits_since: job.attempts().last_turn(),
            submitted: job.submitted_at(),
            job: job.id(),
        })
    }
}

impl Room {
    /// Whether a job's tasks may run here, now or when there is room.
    fn suits(&self, context: &Context, job: JobView<'_>) -> bool {
        job.may_use(context, self.device.as_ref())
    }

    fn each(&self, job: JobView<'_>) -> Resources {
        let native = job.spec().native.as_ref();
        native.map_or_else(Resources::default, |it| it.needs.each(self.cards))
    }

    /// Takes at most so many tasks of a job. Returns their cores, if it has taken any.
    fn take(
        &mut self,
        context: &mut Context,
        table: &mut Table,
        id: JobId,
        most: usize,
        usable: &[PeerId],
    ) -> Option<usize> {
        let job = table.get(&id)?;
        let each = self.each(job);
        let most = most.min(self.free.slots_for(each).into());
        let needs_lease = self.device.is_some() && job.roster().lease_of(&self.peer).is_none();
        if most == 0 || (needs_lease && self.leases >= LEASES_PER_DEVICE_MAX) {
            return None;
        }
        let device = self.device.as_ref();
        let tasks = table.with(&id, |job| job.place(context, device, most, usable))?;
        if tasks == 0 {
            return None;
        }
        table.mark(id);
        self.free = self.free.without(tasks, each);
        self.leases += usize::from(needs_lease);
        Some(tasks * usize::from(each.cores))
    }
}

/// Keeps room for one task of a job that fits nowhere. Smaller tasks behind it would otherwise
/// take each core as soon as it is free.
fn reserve(rooms: &mut [Room], job: JobView<'_>, usable: &[PeerId]) {
    let candidates = rooms.iter_mut().filter(|room| {
        usable.contains(&room.peer) && !room.is_reserved && room.free.slots_for(room.each(job)) == 0
    });
    if let Some(room) = candidates.max_by_key(|room| room.free.cores) {
        room.free = room.free.without(1, room.each(job));
        room.is_reserved = true;
    }
}

fn native_jobs(table: &Table) -> impl Iterator<Item = (JobView<'_>, &Native)> {
    let jobs = table.open();
    jobs.filter_map(|job| Some((job, job.spec().native.as_deref()?)))
}

/// This device, which needs no transfer, and then the others from the fastest to the slowest.
fn rooms(context: &Context, table: &Table) -> Vec<Room> {
    let mut others = Device::others(context);
    others.sort_by_key(|device| Reverse(device.speed));
    let here = (context.config.me, own_resources(context, table), None);
    let others = others.into_iter();
    let others = others.map(|device| (device.peer, device.resources, Some(device)));
    let rooms = [here].into_iter().chain(others);
    let mut rooms = Vec::from_iter(rooms.map(|(peer, free, device)| Room {
        peer,
        device,
        cards: free.gpus,
        free,
        leases: 0,
        is_reserved: false,
    }));
    for (job, _) in native_jobs(table) {
        let elsewhere = job.live().map(|(_, it)| (it.worker(), it.running().len()));
        for (peer, tasks) in elsewhere.chain([(context.config.me, job.own_runs().taken())]) {
            if let Some(room) = rooms.iter_mut().find(|room| room.peer == peer) {
                room.free = room.free.without(tasks, room.each(job));
                room.leases += 1;
            }
        }
    }
    rooms
}

/// What our own tasks may take here. A job keeps the slots with which it was submitted.
fn own_resources(context: &Context, table: &Table) -> Resources {
    let mut own = context.capacity.equipment().own;
    for (job, native) in native_jobs(table) {
        let each = native.needs.each(own.gpus);
        let slots = job.own_slots();
        own.cores = own.cores.max(each.cores.saturating_mul(slots));
        own.memory = own.memory.max(each.memory.saturating_mul(slots.into()));
    }
    own
}
