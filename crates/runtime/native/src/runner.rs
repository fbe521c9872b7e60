//! The queue of native tasks, and the threads that run them. An idle runner has no thread.

use crate::{
    progress::{Progress, TAIL_BYTES_MAX},
    sent::{Folders, Peers},
    task::{Blobs, Ended, Task},
    workplace::{Run, Site, Workplace},
};
use parking_lot::{Condvar, Mutex, MutexGuard};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, VecDeque},
    io,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};
use tracing::Span;

/// Workplaces that may wait for each core. A resident process may hold gigabytes.
const IDLE_PER_CORE: usize = 2;
/// However many tasks run, the news of each may have so many bytes of each stream.
const TAIL_BYTES_MIN: usize = 2 << 10;

/// Whose tasks share a number of cores. The owner sets one for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    Own,
    Members,
}

/// Runs native tasks in their order. Dropping it ends all of them.
pub struct Runner(Arc<Shared>);

struct Shared {
    site: Site,
    state: Mutex<State>,
    changed: Condvar,
    on_done: Box<dyn Fn(u64, io::Result<Ended>) + Send + Sync>,
}

#[derive(Default)]
struct State {
    /// For each lane.
    cores: [usize; 2],
    /// The names of the device's cards, which both lanes share.
    cards: Vec<String>,
    queue: VecDeque<(u64, Ticket, Task)>,
    running: BTreeMap<u64, Ticket>,
    /// The one that was used last is at the end.
    idle: Vec<Workplace>,
    /// Those that a thread has to drop, which takes time.
    retired: Vec<Workplace>,
    threads: usize,
    /// The core time of confined tasks that nobody has taken yet.
    usage: BTreeMap<PeerId, Duration>,
    /// The last news of tasks that have ended.
    last_news: Vec<(u64, Progress)>,
}

struct Ticket {
    lane: Lane,
    requester: PeerId,
    run: Arc<Run>,
    since: Instant,
    cores: u16,
    gpus: u16,
    /// Until when its time is in the usage. `None` unless it is confined, and has begun.
    counted: Option<Instant>,
    /// The span in which the task was submitted.
    span: Span,
}

impl Runner {
    /// The runner of the peer `me`, whose data folder is `dir`. One of its threads calls `on_done`
    /// for each task that was not cancelled. An error of the kind [`io::ErrorKind::Unsupported`]
    /// says what this device lacks for the task.
    pub fn new(
        dir: &Path,
        me: PeerId,
        blobs: impl Blobs + 'static,
        peers: impl Peers + 'static,
        is_data_folder: fn(&Path) -> bool,
        on_done: impl Fn(u64, io::Result<Ended>) + Send + Sync + 'static,
    ) -> Self {
        let folders = Arc::new(Folders::new(dir, me, Box::new(peers), is_data_folder));
        Self(Arc::new(Shared {
            site: Site::new(dir, me, Box::new(blobs), folders),
            state: Mutex::default(),
            changed: Condvar::new(),
            on_done: Box::new(on_done),
        }))
    }

    /// From now on, a task of this lane begins only if its cores are free, or no other runs.
    /// With no cores, none begins.
    pub fn set_cores(&self, lane: Lane, cores: usize) {
        self.change(|state| state.cores[lane as usize] = cores);
    }

    /// Names the cards that tasks get, as `CUDA_VISIBLE_DEVICES` does.
    pub fn set_cards(&self, cards: Vec<String>) {
        self.change(|state| state.cards = cards);
    }

    /// The folders that this device sends, and those that it has received.
    pub fn folders(&self) -> &Arc<Folders> {
        &self.0.site.folders
    }

    /// Queues a task.
    pub fn submit(&self, id: u64, lane: Lane, task: Task) {
        let has_gpu = task.setup.confinement.as_ref().is_none_or(|loan| loan.gpu);
        let cards = self.0.state.lock().cards.len() * usize::from(has_gpu);
        let cards = u16::try_from(cards).unwrap_or(u16::MAX);
        let ticket = Ticket {
            lane,
            requester: task.setup.requester,
            run: Arc::default(),
            gpus: task.setup.native.needs.each(cards).gpus.min(cards),
            since: Instant::now(),
            cores: task.setup.native.needs.cores(),
            counted: None,
            span: Span::current(),
        };
        self.change(|state| state.queue.push_back((id, ticket, task)));
    }

    /// Drops a task, and kills its processes.
    pub fn cancel(&self, id: u64) {
        let mut state = self.0.state.lock();
        state.queue.retain(|(queued, ..)| *queued != id);
        if let Some(ticket) = state.running.get(&id) {
            ticket.run.flags.is_stopped.store(true, Relaxed);
        }
    }

    /// Asks the processes of a task to end. It has an outcome all the same, unless its command has
    /// not started.
    pub fn terminate(&self, id: u64) {
        self.change(|state| {
            state.count_usage();
            if let Some(ticket) = state.ticket_of(id) {
                ticket.run.flags.is_terminated.store(true, Relaxed);
                ticket.run.flags.is_suspended.store(false, Relaxed);
            }
        });
    }

    /// Stops the processes of a task and frees its core, or continues them.
    pub fn set_suspended(&self, id: u64, is_suspended: bool) {
        self.change(|state| {
            state.count_usage();
            if let Some(ticket) = state.ticket_of(id) {
                ticket.run.flags.is_suspended.store(is_suspended, Relaxed);
            }
        });
    }

    /// Cancels the tasks of these requesters, and kills all processes that they have left.
    pub fn end(&self, is_meant: impl Fn(PeerId) -> bool) {
        self.change(|state| {
            state
                .queue
                .retain(|(_, ticket, _)| !is_meant(ticket.requester));
            for ticket in state
                .running
                .values()
                .filter(|ticket| is_meant(ticket.requester))
            {
                ticket.run.flags.is_stopped.store(true, Relaxed);
            }
            let theirs = state
                .idle
                .extract_if(.., |place| is_meant(place.requester()));
            state.retired.extend(theirs);
        });
    }

    /// Whether any task waits or runs.
    pub fn is_busy(&self) -> bool {
        let state = self.0.state.lock();
        !(state.running.is_empty() && state.queue.is_empty())
    }

    /// What the running tasks have written and used since the last call.
    pub fn take_news(&self) -> Vec<(u64, Progress)> {
        let state = self.0.state.lock();
        let each = (TAIL_BYTES_MAX / state.running.len().max(1)).max(TAIL_BYTES_MIN);
        let running = state.running.iter();
        running
            .filter_map(|(&id, it)| Some((id, it.run.live.take(each)?)))
            .collect()
    }

    /// The same for the tasks that have ended. It is here before `on_done` is called.
    pub fn take_last_news(&self) -> Vec<(u64, Progress)> {
        std::mem::take(&mut self.0.state.lock().last_news)
    }

    /// How long ago each running task began.
    pub fn times(&self) -> Vec<(u64, Duration)> {
        let state = self.0.state.lock();
        state
            .running
            .iter()
            .map(|(&id, ticket)| (id, ticket.since.elapsed()))
            .collect()
    }

    /// The core time of each requester's confined tasks since the last call. It includes running
    /// and cancelled tasks, but not the time in which they were suspended.
    pub fn take_usage(&self) -> BTreeMap<PeerId, Duration> {
        let mut state = self.0.state.lock();
        state.count_usage();
        std::mem::take(&mut state.usage)
    }

    fn change(&self, act: impl FnOnce(&mut State)) {
        let mut state = self.0.state.lock();
        act(&mut state);
        self.0.provide_threads(&mut state);
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.end(|_| true);
        self.0.changed.notify_all();
    }
}

impl Shared {
    /// Provides a thread for all that can be done now.
    fn provide_threads(self: &Arc<Self>, state: &mut State) {
        let due = state.startable(Lane::Own).count()
            + state.startable(Lane::Members).count()
            + usize::from(!state.retired.is_empty());
        while state.threads < state.running.len() + due {
            let shared = Arc::clone(self);
            let builder = thread::Builder::new().name("native".into());
            if let Err(error) = builder.spawn(move || shared.work()) {
                tracing::warn!(%error, "failed to start a thread: native tasks wait");
                break;
            }
            state.threads += 1;
        }
        for _ in 0..due {
            self.changed.notify_one();
        }
    }

    fn work(self: &Arc<Self>) {
        let mut state = self.state.lock();
        loop {
            if let Some(place) = state.take_retired() {
                MutexGuard::unlocked(&mut state, || drop(place));
            } else if let Some((id, run, task)) = state.begin_next() {
                let _task = state.running[&id].span.clone().entered();
                tracing::debug!("a native task has got its cores");
                // The last task may have freed the cores for several.
                self.provide_threads(&mut state);
                let suited = state
                    .idle
                    .iter()
                    .rposition(|place| place.suits(&task, &run.cards));
                let mut place = suited.map(|at| state.idle.remove(at));
                let in_the_way = state.idle.extract_if(.., |it| it.is_in_the_way_of(&task));
                let in_the_way = Vec::from_iter(in_the_way);
                let ended = MutexGuard::unlocked(&mut state, || {
                    drop(in_the_way);
                    self.site.run(&mut place, task, &run)
                });
                state.count_usage();
                state.running.remove(&id);
                if run.flags.is_stopped.load(Relaxed) {
                    state.retired.extend(place);
                } else {
                    state.idle.extend(place);
                    state
                        .last_news
                        .extend(last_news(&run, &ended).map(|it| (id, it)));
                    MutexGuard::unlocked(&mut state, || (self.on_done)(id, ended));
                }
            } else if let Some(expiry) = state.idle.iter().map(Workplace::expires).min() {
                self.changed.wait_until(&mut state, expiry);
            } else {
                state.threads -= 1;
                return;
            }
        }
    }
}

/// An outcome brings all output. Without one, only the news says what has happened.
fn last_news(run: &Run, ended: &io::Result<Ended>) -> Option<Progress> {
    match ended {
        Ok(_) => run.live.take(0),
        Err(error) => {
            if error.kind() != io::ErrorKind::Interrupted {
                run.live.note(error.to_string());
            }
            run.live.take(TAIL_BYTES_MAX)
        }
    }
}

impl Ticket {
    fn wants_core_of(&self, lane: Lane) -> bool {
        self.lane == lane && !self.run.flags.is_suspended.load(Relaxed)
    }
}

impl State {
    fn ticket_of(&self, id: u64) -> Option<&Ticket> {
        let queued = self.queue.iter().find(|(queued, ..)| *queued == id);
        self.running
            .get(&id)
            .or(queued.map(|(_, ticket, _)| ticket))
    }

    /// The cards that no task holds. A suspended one keeps its own, and its memory on them.
    fn free_cards(&self) -> impl Iterator<Item = &String> {
        let is_held = |card: &String| self.running.values().any(|it| it.run.cards.contains(card));
        self.cards.iter().filter(move |card| !is_held(card))
    }

    /// The positions of the queued tasks of a lane whose cores and cards are free. None overtakes
    /// one that waits for more cores.
    fn startable(&self, lane: Lane) -> impl Iterator<Item = usize> {
        let cores = self.cores[lane as usize];
        let running = self
            .running
            .values()
            .filter(|ticket| ticket.wants_core_of(lane));
        let mut busy: usize = running.map(|ticket| usize::from(ticket.cores)).sum();
        let mut cards = self.free_cards().count();
        let queued = self.queue.iter().map(|(_, ticket, _)| ticket).enumerate();
        let queued = queued.filter(move |(_, ticket)| {
            // A task that is to end needs no card, because it does not start.
            let gpus = ticket
                .run
                .flags
                .require_wanted()
                .map_or(0, |()| ticket.gpus.into());
            let has_cards = ticket.wants_core_of(lane) && gpus <= cards;
            cards -= if has_cards { gpus } else { 0 };
            has_cards
        });
        let fitting = queued.take_while(move |(_, ticket)| {
            let is_alone = busy == 0 && cores > 0;
            busy += usize::from(ticket.cores);
            is_alone || busy <= cores
        });
        fitting.map(|(position, _)| position)
    }

    /// Brings the usage up to date. This comes before a task ends, is suspended or continues.
    fn count_usage(&mut self) {
        let now = Instant::now();
        for ticket in self.running.values_mut() {
            let Some(counted) = &mut ticket.counted else {
                continue;
            };
            if !ticket.run.flags.is_suspended.load(Relaxed) {
                *self.usage.entry(ticket.requester).or_default() +=
                    (now - *counted) * ticket.cores.into();
            }
            *counted = now;
        }
    }

    fn begin_next(&mut self) -> Option<(u64, Arc<Run>, Task)> {
        let lanes = [Lane::Own, Lane::Members].into_iter();
        let next = lanes.flat_map(|lane| self.startable(lane)).next()?;
        let (id, mut ticket, task) = self.queue.remove(next)?;
        ticket.since = Instant::now();
        ticket.counted = task.setup.confinement.is_some().then_some(ticket.since);
        // Nobody else holds the run of a queued task.
        if let Some(run) = Arc::get_mut(&mut ticket.run) {
            run.cards = self
                .free_cards()
                .take(ticket.gpus.into())
                .cloned()
                .collect();
        }
        let run = Arc::clone(&ticket.run);
        self.running.insert(id, ticket);
        Some((id, run, task))
    }

    /// A workplace that is no longer wanted.
    fn take_retired(&mut self) -> Option<Workplace> {
        let now = Instant::now();
        let [own, members] = self.cores;
        let idle_cores: usize = self.idle.iter().map(Workplace::cores).sum();
        let is_crowded = idle_cores > IDLE_PER_CORE * own.max(members);
        let oldest = self
            .idle
            .iter()
            .position(|place| is_crowded || place.expires() <= now);
        oldest
            .map(|at| self.idle.remove(at))
            .or_else(|| self.retired.pop())
    }
}
