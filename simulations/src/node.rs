//! One simulated peer: the real state machine with its modelled disk, sandbox and connections.

use crate::truth;
use pocketmesh_protocol::{Peer, Record, RunId};
use pocketmesh_types::{BlobId, PeerId, TaskIndex};
use std::collections::{BTreeSet, VecDeque};

/// A connection, as one of its ends knows it.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    pub peer: u32,
    /// The number of the connection. Each new connection gets a higher one.
    pub epoch: u32,
    /// When the last message sent over it arrives. Later messages arrive no earlier.
    pub last: u64,
}

/// A task in a sandbox.
#[derive(Debug, Clone, Copy)]
pub struct Task {
    pub run: RunId,
    pub job: u32,
    pub task: TaskIndex,
    /// The seed that decides the task's outcome.
    pub seed: [u8; 32],
    /// How often an attacker has delayed the result.
    pub waited: u8,
    /// The processor time that it had received when it last began or continued, in microseconds.
    pub received: u64,
}

/// A task that runs.
#[derive(Debug, Clone, Copy)]
pub struct Running {
    pub task: Task,
    /// When it began or continued.
    pub since: u64,
    pub ends: u64,
}

impl Running {
    /// The processor time that the task has received, in microseconds, on a device with this load.
    /// It stands still when the task should have ended and its peer delivers nothing.
    pub fn received(&self, now: u64, load: f64) -> u64 {
        let ran = now.min(self.ends).saturating_sub(self.since);
        self.task.received + (ran as f64 / load) as u64
    }
}

/// A task that was started and then suspended.
#[derive(Debug, Clone, Copy)]
pub struct Suspended {
    pub task: Task,
    /// The remaining run time, in microseconds.
    pub remaining: u64,
    /// Whether it resumes when a slot is free.
    pub resumes: bool,
}

/// The tasks in a peer's sandbox.
#[derive(Debug, Default)]
pub struct Sandbox {
    pub running: Vec<Running>,
    pub queued: VecDeque<Task>,
    pub suspended: Vec<Suspended>,
}

/// One simulated peer.
#[derive(Debug)]
pub struct Node {
    pub id: PeerId,
    /// How many times it has taken a new identity.
    pub generation: u32,
    /// The state machine; `None` while the peer is down.
    pub peer: Option<Box<Peer>>,
    /// Increases at every start and stop. Events scheduled for an earlier incarnation are ignored.
    pub incarnation: u32,
    /// When it was started.
    pub started_at: u64,
    /// When the next scheduled deadline event is due; `u64::MAX` if there is none.
    pub armed_deadline: u64,
    /// Its connections, sorted by peer.
    pub links: Vec<Link>,
    /// The protocol records on its disk.
    pub disk: Vec<Record>,
    /// The credit records on its disk.
    pub credit: Vec<pocketmesh_ledger::Record>,
    /// When its disk has written everything that was handed to it.
    pub disk_idle_at: u64,
    pub sandbox: Sandbox,
    /// The programs that it has fetched.
    pub programs: BTreeSet<BlobId>,
    /// How far its wall clock is ahead of the true time, in milliseconds.
    pub skew_ms: i64,
    /// How many results it has delivered; sleepers count them.
    pub delivered: u64,
    /// Whether churn keeps it away.
    pub away: bool,
}

impl Node {
    /// A peer that has not been started yet.
    pub fn new(seed: u64, index: u32) -> Self {
        Self {
            id: truth::identity_of(seed, index, 0),
            generation: 0,
            peer: None,
            incarnation: 0,
            started_at: 0,
            armed_deadline: u64::MAX,
            links: Vec::new(),
            disk: Vec::new(),
            credit: Vec::new(),
            disk_idle_at: 0,
            sandbox: Sandbox::default(),
            programs: BTreeSet::new(),
            skew_ms: 0,
            delivered: 0,
            away: false,
        }
    }

    /// Its connection with `peer`.
    pub fn link(&self, peer: u32) -> Option<&Link> {
        self.links
            .binary_search_by_key(&peer, |link| link.peer)
            .ok()
            .map(|at| &self.links[at])
    }

    /// Its connection with `peer`, to be changed.
    pub fn link_mut(&mut self, peer: u32) -> Option<&mut Link> {
        self.links
            .binary_search_by_key(&peer, |link| link.peer)
            .ok()
            .map(|at| &mut self.links[at])
    }

    /// Adds a connection, or replaces the one with the same peer.
    pub fn insert_link(&mut self, link: Link) {
        match self
            .links
            .binary_search_by_key(&link.peer, |link| link.peer)
        {
            Ok(at) => self.links[at] = link,
            Err(at) => self.links.insert(at, link),
        }
    }

    /// Removes the connection with `peer` if it has this epoch, or any if none is given. Returns
    /// whether there was one.
    pub fn remove_link(&mut self, peer: u32, epoch: Option<u32>) -> bool {
        match self.links.binary_search_by_key(&peer, |link| link.peer) {
            Ok(at) if epoch.is_none_or(|epoch| self.links[at].epoch == epoch) => {
                self.links.remove(at);
                true
            }
            _ => false,
        }
    }
}
