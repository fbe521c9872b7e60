//! The order in which native jobs get cores, and what their tasks need.
//! specs/protocol/native.md §6.
//!
//! Everything here follows from the jobs. It is kept between two inputs so that the
//! [queue](super::queue) has to read only the jobs that have changed.

use crate::compute::{job::view::JobView, jobs::table::Table};
use alloc::{
    collections::{BTreeMap, BTreeSet, btree_map},
    string::String,
    vec::Vec,
};
use pocketmesh_types::{Instant, JobId, NativeNeeds, UnixTime};

/// The native jobs that are open. Those with waiting tasks have a place in the line.
#[derive(Debug, Default)]
pub struct Line {
    entries: BTreeMap<JobId, Entry>,
    places: BTreeSet<Place>,
    /// The number of entries of each kind.
    kinds: BTreeMap<Kind, usize>,
    /// The waiting jobs with a task that has failed, and may run again.
    repeating: BTreeSet<JobId>,
    /// The jobs that the queue has taken out, which [`follow`](Self::follow) reads again.
    taken: Vec<JobId>,
    visits: u64,
}

/// What the line knows of one job.
#[derive(Debug)]
pub struct Entry {
    place: Place,
    kind: Kind,
    repeats: bool,
}

/// A job's place in the line. One that holds fewer cores comes first, then the one that has waited
/// longest, and then the older one. So neither a long job nor a stream of new ones starves the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    cores: usize,
    waits_since: Instant,
    submitted: UnixTime,
    job: JobId,
}

/// What a job asks of a device. A thousand jobs are usually of a few kinds. Small tasks come first,
/// so a search for one that fits ends early.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    cores: Option<u16>,
    memory: Option<u64>,
    gpus: Option<u16>,
    labels: Vec<String>,
    pub(super) own_slots: u16,
    pub(super) may_run_here: bool,
    pub(super) waits: bool,
}

impl Line {
    /// Reads the jobs that have changed since the last call.
    pub fn follow(&mut self, table: &mut Table) {
        let mut stale = table.take_touched();
        stale.extend(self.taken.drain(..));
        for id in stale {
            self.visits += 1;
            self.remove(&id);
            let job = table.get(&id).filter(|_| table.is_open(&id));
            if let Some(entry) = job.and_then(Entry::of) {
                self.insert(entry);
            }
        }
    }

    /// The number of jobs that wait.
    pub fn waiting(&self) -> usize {
        self.places.len()
    }

    /// Whether this job waits.
    pub fn has(&self, id: &JobId) -> bool {
        self.entries.get(id).is_some_and(|entry| entry.kind.waits)
    }

    /// How often a job was read since the start. This is the work that the queue has done.
    pub fn visits(&self) -> u64 {
        self.visits
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = &Kind> {
        self.kinds.keys()
    }

    pub(super) fn repeating(&self) -> &BTreeSet<JobId> {
        &self.repeating
    }

    /// Takes the first job out, until it is put back or [followed](Self::follow).
    pub(super) fn take_first(&mut self) -> Option<Entry> {
        let id = self.places.first()?.job;
        self.taken.push(id);
        self.remove(&id)
    }

    /// Puts a job back that has just got so many `cores`.
    pub(super) fn put_back(&mut self, mut entry: Entry, cores: usize) {
        entry.place.cores += cores;
        self.insert(entry);
    }

    fn insert(&mut self, entry: Entry) {
        if entry.kind.waits {
            self.places.insert(entry.place);
            if entry.repeats {
                self.repeating.insert(entry.job());
            }
        }
        *self.kinds.entry(entry.kind.clone()).or_default() += 1;
        self.entries.insert(entry.job(), entry);
    }

    fn remove(&mut self, id: &JobId) -> Option<Entry> {
        let entry = self.entries.remove(id)?;
        self.places.remove(&entry.place);
        self.repeating.remove(id);
        if let btree_map::Entry::Occupied(mut count) = self.kinds.entry(entry.kind.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        Some(entry)
    }
}

impl Entry {
    /// `None` unless the job is native.
    fn of(job: JobView<'_>) -> Option<Self> {
        let needs = &job.spec().native.as_deref()?.needs;
        let elsewhere = job.live().map(|(_, granted)| granted.running().len());
        let tasks = job.own_runs().taken() + elsewhere.sum::<usize>();
        Some(Self {
            place: Place {
                cores: tasks * usize::from(needs.cores()),
                waits_since: job.attempts().last_turn(),
                submitted: job.submitted_at(),
                job: job.id(),
            },
            kind: Kind {
                cores: needs.cores,
                memory: needs.memory,
                gpus: needs.gpus,
                labels: needs.labels.clone(),
                own_slots: job.own_slots(),
                may_run_here: job.own_runs().could_do_some(),
                waits: job.waiting_tasks() > 0,
            },
            repeats: job.attempts().repeated().next().is_some(),
        })
    }

    pub(super) fn job(&self) -> JobId {
        self.place.job
    }
}

impl Kind {
    /// The needs of its tasks, without the commands: only a worker can look for those.
    pub(super) fn needs(&self) -> NativeNeeds {
        NativeNeeds {
            cores: self.cores,
            memory: self.memory,
            gpus: self.gpus,
            labels: self.labels.clone(),
            commands: Vec::new(),
        }
    }
}
