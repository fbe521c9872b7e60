//! Who took part in each of our jobs, who checked whom, and who was paid. specs/protocol/jobs.md §2.
//!
//! A story is a sum over the journal. The daemon adds each record as it writes it, and a start or a
//! checkpoint adds the same records in the same way. So a story is as durable as the results and
//! the payments that it counts. What no other record says, such as bids, goes to the journal as a
//! [`Note`]. Nothing here decides anything.

mod part;

pub use part::{Bid, Checked, Found, Part, Work};

use crate::statements::open_unchecked;
use pocketmesh_ledger::record::Payment;
use pocketmesh_protocol::{
    FinalTask,
    compute::{Record, verification::audit::batches::BatchId},
};
use pocketmesh_types::{JobId, PeerId, Policy, UnixTime};
use pocketmesh_wire::envelope;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The most events kept for a job.
const EVENTS_MAX: usize = 256;
/// The most peers in a story. Each takes up to 1 KiB, and a story must fit into one record.
const PEERS_MAX: usize = 1 << 14;
/// The most bytes of attempts in a story: enough for a small job.
const ATTEMPTS_BYTES_MAX: usize = 2 << 10;

/// The stories of all jobs that were not removed.
#[derive(Debug, Default)]
pub struct Stories {
    jobs: BTreeMap<JobId, Story>,
    /// What the stories have, and the journal still lacks.
    unwritten: BTreeMap<JobId, Note>,
}

/// The story of one job. A checkpoint stores it in place of the records from which it follows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    peers: BTreeMap<PeerId, Part>,
    /// The workers that decide a task by agreeing. `None` if the job is audited instead.
    replicas: Option<u8>,
    /// The audit windows that are neither final nor void.
    windows: BTreeMap<BatchId, Window>,
    /// The final results that were counted.
    results: u64,
    /// The latest events, oldest first.
    events: VecDeque<(UnixTime, String)>,
    /// The number of events that were dropped before them, since the start of the daemon.
    #[serde(skip)]
    dropped: usize,
    /// The first lines of a native job's attempts, which spare a small job their file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    attempts: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Window {
    worker: PeerId,
    results: u64,
}

/// What has happened to a job since its last note, and is in no other record.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    events: VecDeque<(UnixTime, String)>,
    /// For each spot check that has agreed, the worker of its result.
    confirmed: Vec<PeerId>,
    seen: Seen,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    attempts: String,
}

/// What the daemon knows better than the story. It replaces what that says about these peers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    pub bids: BTreeMap<PeerId, Bid>,
    pub work: BTreeMap<PeerId, Work>,
}

impl Stories {
    pub fn of(&self, job: &JobId) -> Option<&Story> {
        self.jobs.get(job)
    }

    pub fn forget(&mut self, job: &JobId) {
        self.jobs.remove(job);
        self.unwritten.remove(job);
    }

    /// Adds a record of computing.
    pub fn on_record(&mut self, record: &Record) {
        match record {
            Record::Submitted { job, .. } => {
                let id = JobId(envelope::id(&job.clone().into()));
                self.jobs.insert(id, Story::new(job.policy));
            }
            Record::Released { job, removed, .. } if *removed => self.forget(job),
            Record::Granted { job, .. }
            | Record::Final { job, .. }
            | Record::Delivered { job, .. }
            | Record::Agreed { job, .. }
            | Record::WindowFinal { job, .. }
            | Record::Refuted { job, .. }
            | Record::BrokeOff { job, .. } => {
                if let Some(story) = self.jobs.get_mut(job) {
                    story.on_record(record);
                }
            }
            _ => {}
        }
    }

    /// Adds a payment of ours that is on disk. The accounts report one that cannot be read.
    pub fn on_paid(&mut self, payment: &Payment) {
        let Ok(opened) = payment.open(&open_unchecked) else {
            return;
        };
        for charge in opened.tasks() {
            let story = self.jobs.get_mut(&charge.job);
            if let Some(part) = story.and_then(|story| story.part(opened.voucher.payee)) {
                part.on_paid(charge);
            }
        }
    }

    /// Adds an event, which the job's next note will have.
    pub fn on_event(&mut self, job: JobId, time: UnixTime, text: String) {
        if let Some(story) = self.jobs.get_mut(&job) {
            story.add_event((time, text.clone()));
            let unwritten = &mut self.unwritten.entry(job).or_default().events;
            if unwritten.len() == EVENTS_MAX {
                unwritten.pop_front();
            }
            unwritten.push_back((time, text));
        }
    }

    /// Adds the line of an attempt, which the job's next note will have. Returns whether it fits.
    pub fn add_attempt(&mut self, job: JobId, line: &str) -> bool {
        let story = self.jobs.get_mut(&job);
        let Some(story) = story.filter(|it| it.attempts.len() + line.len() <= ATTEMPTS_BYTES_MAX)
        else {
            return false;
        };
        story.attempts += line;
        self.unwritten.entry(job).or_default().attempts += line;
        true
    }

    /// A spot check has agreed with a result that this worker had delivered on trust.
    pub fn on_confirmed(&mut self, job: JobId, worker: PeerId) {
        if let Some(story) = self.jobs.get_mut(&job) {
            story.agree(worker, None, 1);
            let note = self.unwritten.entry(job).or_default();
            note.confirmed.push(worker);
        }
    }

    /// Takes a note for each job to which something has happened. `look` completes it.
    pub fn take_notes(&mut self, look: impl Fn(&JobId, &Story) -> Seen) -> BTreeMap<JobId, Note> {
        let mut notes = std::mem::take(&mut self.unwritten);
        for (job, note) in &mut notes {
            if let Some(story) = self.jobs.get_mut(job) {
                note.seen = look(job, story);
                story.update(&note.seen);
            }
        }
        notes
    }

    /// Replays a note of the journal.
    pub fn restore_note(&mut self, job: &JobId, note: &Note) {
        if let Some(story) = self.jobs.get_mut(job) {
            for event in &note.events {
                story.add_event(event.clone());
            }
            for &worker in &note.confirmed {
                story.agree(worker, None, 1);
            }
            story.update(&note.seen);
            story.attempts += &note.attempts;
        }
    }

    /// Replays a story of a checkpoint. It includes the records that the checkpoint has kept.
    pub fn restore(&mut self, job: JobId, story: Story) {
        self.jobs.insert(job, story);
    }
}

impl Story {
    fn new(policy: Policy) -> Self {
        let replicas = match policy {
            Policy::Replicas(replicas) => Some(replicas),
            Policy::Audited(_) => None,
        };
        Self {
            replicas,
            ..Self::default()
        }
    }

    pub fn peers(&self) -> &BTreeMap<PeerId, Part> {
        &self.peers
    }

    /// The number of final results whose workers and checks are known. A result that was replaced
    /// counts twice.
    pub fn results(&self) -> u64 {
        self.results
    }

    /// The lines of the attempts that precede those in the job's file.
    pub fn attempts(&self) -> &str {
        &self.attempts
    }

    /// The latest events, oldest first.
    pub fn events(&self) -> &VecDeque<(UnixTime, String)> {
        &self.events
    }

    /// The number of events that were dropped before them, since the start of the daemon.
    pub fn dropped(&self) -> usize {
        self.dropped
    }

    pub fn update(&mut self, seen: &Seen) {
        for (&peer, &work) in &seen.work {
            if let Some(part) = self.part(peer) {
                part.work = Some(work);
            }
        }
        for (&peer, bid) in &seen.bids {
            if let Some(part) = self.part(peer) {
                part.bid = Some(bid.clone());
            }
        }
    }

    fn add_event(&mut self, event: (UnixTime, String)) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
            self.dropped += 1;
        }
        self.events.push_back(event);
    }

    fn on_record(&mut self, record: &Record) {
        match *record {
            Record::Granted { worker, price, .. } => {
                if let Some(part) = self.part(worker) {
                    part.is_paid = true;
                    part.work.get_or_insert_default().price = price;
                }
            }
            Record::Final { ref tasks, .. } => tasks.iter().for_each(|task| self.on_final(task)),
            Record::Delivered {
                window,
                worker,
                ref tasks,
                ..
            } => {
                let results = tasks.len() as u64;
                let empty = Window { worker, results: 0 };
                self.windows.entry(window).or_insert(empty).results += results;
                self.count(worker, |work| work.done += results);
            }
            Record::Agreed {
                window,
                ref tasks,
                ref checkers,
                ..
            } => self.on_agreed(window, tasks.len() as u64, checkers),
            Record::WindowFinal { window, .. } => {
                if let Some(Window { worker, results }) = self.windows.remove(&window) {
                    self.results += results;
                    self.count(worker, |work| work.accepted += results);
                }
            }
            Record::Refuted { worker, .. } => {
                if let Some(part) = self.part(worker) {
                    part.checked.refuted += 1;
                }
                // The refuted claim may belong to no window.
                self.void(worker, 1);
            }
            Record::BrokeOff { worker, .. } => self.void(worker, 0),
            _ => {}
        }
    }

    /// Counts a result that is final without a window.
    fn on_final(&mut self, task: &FinalTask) {
        self.results += 1;
        let workers = &task.workers;
        // Unless enough paid workers agree, only a run of this device makes their result final.
        let has_quorum = (self.replicas).is_some_and(|needed| workers.len() >= needed.into());
        let is_paid = |worker| self.peers.get(worker).is_some_and(|part| part.is_paid);
        let ran_here = !has_quorum && task.trusted.is_none() && workers.iter().all(is_paid);
        for &worker in workers {
            self.count(worker, |work| work.add_accepted(1));
            for &other in workers.iter().filter(|&&other| other != worker) {
                self.agree(worker, Some(other), 1);
            }
            if ran_here {
                self.agree(worker, None, 1);
            }
        }
    }

    fn on_agreed(&mut self, window: BatchId, audits: u64, checkers: &[PeerId]) {
        let Some(&Window { worker, .. }) = self.windows.get(&window) else {
            return;
        };
        if checkers.is_empty() {
            self.agree(worker, None, audits);
        }
        for &checker in checkers {
            self.agree(worker, Some(checker), audits);
            self.count(checker, |work| work.add_accepted(audits));
        }
    }

    /// Excludes a worker, and counts its results that are not final as void: `at_least` so many.
    fn void(&mut self, worker: PeerId, at_least: u64) {
        let windows = (self.windows).extract_if(.., |_, window| window.worker == worker);
        let held: u64 = windows.map(|(_, window)| window.results).sum();
        self.count(worker, |work| {
            work.voided += held.max(at_least);
            work.done = work.done.max(work.accepted + work.voided);
            work.is_excluded = true;
        });
    }

    /// So many runs of a worker, or else of this device, have confirmed results of `worker`.
    fn agree(&mut self, worker: PeerId, by: Option<PeerId>, runs: u64) {
        if let Some(part) = self.part(worker) {
            part.checked.agree(by, runs);
        }
    }

    fn count(&mut self, worker: PeerId, change: impl FnOnce(&mut Work)) {
        if let Some(part) = self.part(worker) {
            change(part.work.get_or_insert_default());
        }
    }

    /// A peer's part. A new peer gets one while there is room.
    fn part(&mut self, peer: PeerId) -> Option<&mut Part> {
        if self.peers.len() < PEERS_MAX {
            Some(self.peers.entry(peer).or_default())
        } else {
            self.peers.get_mut(&peer)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::reason;
    use pocketmesh_types::{Hash, Via};
    use pocketmesh_wire::cbor;

    fn peer(number: usize) -> PeerId {
        PeerId(Hash::of(&number.to_le_bytes()).0)
    }

    #[test]
    fn a_story_is_bounded_keeps_its_sums_and_can_be_read_again() {
        let mut story = Story::default();
        for number in 1..PEERS_MAX + 100 {
            story.agree(peer(0), Some(peer(number)), 2);
            story.count(peer(number), |work| work.done += 1);
        }
        for number in 0..1000 {
            story.add_event((UnixTime(number), String::new()));
        }
        let from = Some(peer(1));
        story.part(peer(0)).expect("it is known").bid = Some(Bid {
            found: Some(Found(Via::Kademlia { from })),
            asked: None,
            outcome: reason::job::HIRED.finding(),
        });

        let read: Story = cbor::decode(&cbor::encode(&story), usize::MAX).expect("decoded");
        assert!(read.peers == story.peers && read.events == story.events);
        assert_eq!(read.peers.len(), PEERS_MAX);
        assert_eq!(read.events.len(), EVENTS_MAX);
        let checked = &read.peers[&peer(0)].checked;
        assert_eq!(checked.by_workers.len(), part::CHECKERS_MAX);
        assert_eq!(checked.agreed, 2 * (PEERS_MAX as u64 + 99));
    }
}
