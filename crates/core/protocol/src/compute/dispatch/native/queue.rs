//! The one queue of all native jobs: the next task goes to any free core.
//! specs/protocol/native.md §6.
//!
//! What is in use follows from the jobs, so no path on which a task ends can forget to free its
//! core. Their order is kept in the [`Line`].

use super::{
    devices::Device,
    line::{Kind, Line},
};
use crate::{
    compute::{
        job::view::JobView,
        jobs::{submissions::Submissions, table::Table},
    },
    context::Context,
};
use alloc::vec::Vec;
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{JobId, PeerId, Resources, limits};

/// The least time between two looks for which no message or run has given a reason.
pub const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The most waiting jobs that each have a timer. More of them share one: together they would wake
/// the peer all the time, and one look serves them all. *Guess*.
pub const OWN_TIMERS_MAX: usize = 16;
/// The period of the timer that they share, which is that of their own ones.
pub const SHARED_TIMER: Duration = Duration::from_millis(250);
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

/// Gives waiting tasks to free cores. The jobs that get some count as changed.
pub fn dispatch(
    context: &mut Context,
    table: &mut Table,
    line: &mut Line,
    submissions: &Submissions,
) {
    line.follow(table);
    if line.waiting() == 0 {
        return;
    }
    let mut rooms = rooms(context, table, line);
    let mut waiting: Vec<(JobId, Vec<PeerId>)> = Vec::new();
    while !is_stuck(line, &rooms) {
        let Some(entry) = line.take_first() else {
            // Tasks that wait at a worker would overtake those of any other job.
            if let [(id, usable)] = &waiting[..] {
                table.with(id, |job| job.queue_ahead(context, usable));
            }
            return;
        };
        let id = entry.job();
        let is_stored = !submissions.contains(id);
        let usable = review(context, table, &rooms, id);
        let most = if line.waiting() == 0 { usize::MAX } else { 1 };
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
            line.put_back(entry, cores);
        } else {
            reserve(&mut rooms, job, &usable);
            waiting.push((id, usable));
        }
    }
    for &id in line.repeating() {
        review(context, table, &rooms, id);
    }
}

/// Whether no job of the line can get a core, and at least two of them go on waiting. Only a job
/// with a failed task can stop waiting without a core.
fn is_stuck(line: &Line, rooms: &[Room]) -> bool {
    let fits = |kind: &Kind| kind.waits && rooms.iter().any(|room| room.fits(kind));
    line.waiting() >= line.repeating().len() + 2 && !line.kinds().any(fits)
}

/// Returns the devices that a job may use, and ends its tasks that none of them could try again.
fn review(context: &Context, table: &mut Table, rooms: &[Room], id: JobId) -> Vec<PeerId> {
    let Some(job) = table.get(&id) else {
        return Vec::new();
    };
    let usable = rooms.iter().filter(|room| room.suits(context, job));
    let usable = Vec::from_iter(usable.map(|room| room.peer));
    if table.with(&id, |job| job.end_attempts(&usable)) == Some(true) {
        table.mark(id);
    }
    usable
}

impl Room {
    /// Whether a job's tasks may run here, now or when there is room.
    fn suits(&self, context: &Context, job: JobView<'_>) -> bool {
        job.may_use(context, self.device.as_ref())
    }

    /// Whether a task of this kind fits now. Its job may still have a reason not to use the device.
    fn fits(&self, kind: &Kind) -> bool {
        let needs = kind.needs();
        let device = self.device.as_ref();
        self.free.slots_for(needs.each(self.cards)) > 0
            && device.map_or(kind.may_run_here, |device| device.meets(&needs))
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

/// This device, which needs no transfer, and then the others from the fastest to the slowest.
fn rooms(context: &Context, table: &Table, line: &Line) -> Vec<Room> {
    let mut others = Device::others(context);
    others.sort_by_key(|device| Reverse(device.speed));
    let here = (context.config.me, own_resources(context, line), None);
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
    for job in table.engaged().filter(|job| job.spec().is_native()) {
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
fn own_resources(context: &Context, line: &Line) -> Resources {
    let mut own = context.capacity.equipment().own;
    for kind in line.kinds() {
        let each = kind.needs().each(own.gpus);
        let slots = kind.own_slots;
        own.cores = own.cores.max(each.cores.saturating_mul(slots));
        own.memory = own.memory.max(each.memory.saturating_mul(slots.into()));
    }
    own
}
