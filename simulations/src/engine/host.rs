//! A peer with its disk, sandbox and connections, and how it starts and stops.

use super::{Model, network::Link, perform_all, sandbox::Slots};
use pocketmesh_ledger as ledger;
use pocketmesh_protocol::{Config, Input, Peer, Record, compute, membership::Papers};
use pocketmesh_types::{Instant, PeerId};
use pocketmesh_wire::Key;

/// One peer on its device. `T` is the model's [task](super::State::Task).
#[derive(Debug)]
pub struct Host<T> {
    pub id: PeerId,
    /// The state machine; `None` while the peer is down.
    pub peer: Option<Box<Peer>>,
    /// Increases at every start and stop. Events scheduled for an earlier incarnation are ignored.
    pub incarnation: u32,
    /// Its connections, sorted by peer.
    pub links: Vec<Link>,
    /// The protocol records on its disk.
    pub disk: Vec<Record>,
    /// The credit records on its disk.
    pub credit: Vec<ledger::Record>,
    pub slots: Slots<T>,
    /// How many times as fast as the true time its clocks run. It may change only at a start.
    pub clock_rate: u64,
    started_at: u64,
    /// When the next scheduled deadline event is due; `u64::MAX` if there is none.
    pub(super) armed_deadline: u64,
}

impl<T> Host<T> {
    /// A peer that has not been started yet.
    pub fn new(id: PeerId) -> Self {
        Self {
            id,
            peer: None,
            incarnation: 0,
            links: Vec::new(),
            disk: Vec::new(),
            credit: Vec::new(),
            slots: Slots::default(),
            clock_rate: 1,
            started_at: 0,
            armed_deadline: u64::MAX,
        }
    }

    pub fn is_up(&self) -> bool {
        self.peer.is_some()
    }

    /// The records about computing on its disk.
    pub fn compute_records(&self) -> impl Iterator<Item = &compute::Record> {
        self.disk.iter().filter_map(Record::as_compute)
    }

    /// Stops the peer at once: everything that is not on its disk is lost. Returns its connections,
    /// whose other ends have noticed nothing yet.
    pub fn stop(&mut self) -> Vec<Link> {
        self.peer = None;
        self.incarnation += 1;
        self.slots = Slots::default();
        std::mem::take(&mut self.links)
    }

    /// What its monotonic clock shows.
    pub(super) fn clock(&self, now: u64) -> Instant {
        Instant(now.saturating_sub(self.started_at) * self.clock_rate)
    }

    pub(super) fn next_deadline(&self) -> Option<u64> {
        let due = self.peer.as_ref()?.next_deadline()?;
        Some(self.started_at + due.0.div_ceil(self.clock_rate))
    }
}

/// What a peer starts with.
pub struct Boot {
    pub config: Config,
    /// The protocol records that it reads from its disk.
    pub records: Vec<Record>,
    /// The credit records that it reads from its disk.
    pub credit: Vec<ledger::Record>,
    /// How often the journal is replaced by a checkpoint, to test that a checkpoint loses nothing.
    pub checkpoints: usize,
    /// The key of a fleet's owner, on the owner's device.
    pub fleet_key: Option<Key>,
    /// Those of a closed mesh.
    pub papers: Option<Papers>,
    /// What the driver reports before the peer resumes its jobs.
    pub inputs: Vec<Input>,
}

/// Starts a peer from what is on its disk.
pub fn start(model: &mut impl Model, at: u32) {
    let now = model.core().now;
    let host = model.core_mut().host_mut(at);
    host.incarnation += 1;
    host.started_at = now;
    host.armed_deadline = u64::MAX;
    host.slots = Slots::default();
    let boot = model.boot(at);
    let mut peer = Peer::new(boot.config.clone());
    for record in &boot.records {
        peer.restore(record.clone());
    }
    let mut effects = Vec::new();
    let mut credit = boot.credit.iter();
    if let Err(refusal) = credit.try_for_each(|record| peer.restore_credit(record)) {
        // A checkpoint would hide the damage.
        let reason = refusal.to_string();
        model.on_journal_refused(&reason);
        effects = peer.handle(Instant::default(), Input::CreditFailed { reason });
    } else {
        for _ in 0..boot.checkpoints {
            peer = from_checkpoint(&peer, &boot);
        }
    }
    if let Some(key) = boot.fleet_key {
        peer.own_fleet(key);
    }
    if let Some(papers) = boot.papers {
        peer.enter_mesh(papers);
    }
    for input in boot.inputs {
        effects.extend(peer.handle(Instant::default(), input));
    }
    effects.extend(peer.resume(Instant::default()));
    model.core_mut().host_mut(at).peer = Some(Box::new(peer));
    perform_all(model, at, effects);
}

/// Restores a peer from a checkpoint of `read`, as a restart does when the disk holds nothing else.
fn from_checkpoint(read: &Peer, boot: &Boot) -> Peer {
    let jobs = read.jobs().kept(read.settlement());
    let (credit, reputation) = read.checkpoint(&jobs);
    let mut peer = Peer::new(boot.config.clone());
    for content in credit {
        let taken = peer.restore_credit(&ledger::Record::new(content));
        taken.expect("a checkpoint is consistent with its journal");
    }
    let records = boot.records.iter().cloned();
    records
        .filter_map(|record| read.carried(record, &jobs))
        .for_each(|record| peer.restore(record));
    peer.restore(reputation);
    peer
}
