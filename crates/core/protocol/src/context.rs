//! What all state machines of a peer share while it handles one input: its configuration, the time,
//! random numbers, timers, and the list of effects.

use crate::{
    admission::Admission,
    capacity::Capacity,
    consent::Consent,
    effect::{Effect, Event, Reply},
    input::{CommandId, Item},
    mesh::Mesh,
    record::{Record, RecordId},
    reputation::Reputation,
    settlement::{self, SettlementConfig},
    timers::Timers,
};
use crate::{input::Terms, measures::Measures};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;
use pocketmesh_ledger::priority::Applicant;
use pocketmesh_types::factors::Requirements;
use pocketmesh_types::{
    BlobId, Bytes, Hash, Instant, Output, PeerId, PerGib, Price, ProfileId, UnixTime, limits,
};
use pocketmesh_wire::Message;
use rand_chacha::{
    ChaCha20Rng,
    rand_core::{Rng, SeedableRng},
};

/// The settings with which the driver creates a peer.
#[derive(Debug, Clone)]
pub struct Config {
    pub me: PeerId,
    /// The execution profile that its sandbox supports.
    pub profile: ProfileId,
    /// The price that it asks for its work.
    pub ask: Price,
    /// The least that it accepts for each GiB moved for a task.
    pub floor_per_gib: PerGib,
    /// How many tasks it runs at once, until the driver reports a change; 0 if it does not work for
    /// others.
    pub slots: u16,
    /// The memory for all running tasks of others together, and so the most for one, in bytes.
    pub memory_max: u64,
    /// The longest time limit that it accepts in tasks of a requester without history or credit.
    pub task_time_max: Duration,
    /// The most strangers that the auctions of one job hire at a time.
    pub leases_per_job_max: usize,
    /// Whether its sandbox can suspend a task and resume it later.
    pub suspends: bool,
    /// The seed of its random numbers. A peer with the same seed and inputs behaves the same.
    pub seed: [u8; 32],
    /// The secret from which the salts of commitments are derived. It outlives a restart, so a
    /// restarted worker makes the same commitments.
    pub salt_key: [u8; 32],
    /// Whom it serves without payment, and how it verifies statements about payment.
    pub settlement: SettlementConfig,
}

/// The environment of a peer's machines.
///
/// [`Peer`](crate::Peer) owns it and lends it to one machine after another:
///
/// - A machine reads the configuration, the time, the state of the mesh, and the capacity of this
///   device. Only `Peer` changes these.
/// - A machine sets timers, draws random numbers, and reports what is to be done with
///   [`emit`](Self::emit) and the methods built on it.
/// - `reputation` and `settlement` are machines themselves. They are lent along because several
///   others call them.
///
/// No service keeps its machines here, and machines leave no messages for each other. They return
/// what others have to know.
#[derive(Debug)]
pub struct Context {
    /// What the peer was told at its start. Only its [`Terms`] can change.
    pub config: Config,
    /// The time at which the current input arrived.
    pub now: Instant,
    pub mesh: Mesh,
    pub capacity: Capacity,
    pub admission: Admission,
    /// The peers that are neither served nor hired: those of the deny list outside the fleet.
    pub denied: BTreeSet<PeerId>,
    pub consent: Consent,
    pub timers: Timers,
    /// What this peer has observed of others.
    pub reputation: Reputation,
    pub measures: Measures,
    /// What this peer owes, and what others owe it.
    pub settlement: settlement::State,
    effects: Vec<Effect>,
    rng: ChaCha20Rng,
    /// The Unix time in milliseconds at `Instant(0)`.
    wall_at_zero: u64,
    numbers: u64,
    records: u64,
}

impl Context {
    /// The context of a peer that has just started.
    pub fn new(config: Config) -> Self {
        Self {
            rng: ChaCha20Rng::from_seed(config.seed),
            capacity: Capacity::new(config.slots),
            settlement: config.settlement.accounts_of(config.me),
            config,
            now: Instant::default(),
            mesh: Mesh::default(),
            admission: Admission::default(),
            denied: BTreeSet::new(),
            consent: Consent::default(),
            timers: Timers::default(),
            reputation: Reputation::default(),
            measures: Measures::default(),
            effects: Vec::new(),
            wall_at_zero: 0,
            numbers: 0,
            records: 0,
        }
    }

    /// The owner has changed the terms.
    pub fn set_terms(&mut self, terms: Terms) {
        self.config.ask = terms.ask;
        self.config.floor_per_gib = terms.floor_per_gib;
        self.config.memory_max = terms.memory_max;
        self.config.task_time_max = terms.task_time_max;
        self.config.settlement.unpaid = terms.unpaid;
        self.settlement.set_unpaid(terms.unpaid);
    }

    /// Adds an effect.
    pub fn emit(&mut self, effect: impl Into<Effect>) {
        self.effects.push(effect.into());
    }

    /// Sends a message to one peer.
    pub fn send(&mut self, to: PeerId, message: impl Into<Message>) {
        self.send_with(to, message, Vec::new());
    }

    /// Sends a message to one peer, with small blobs attached.
    pub fn send_with(&mut self, to: PeerId, message: impl Into<Message>, attached: Vec<Bytes>) {
        self.emit(Effect::Send {
            to,
            message: message.into(),
            attached,
        });
    }

    /// Reports an event for the log.
    pub fn notify(&mut self, event: impl Into<Event>) {
        self.emit(Effect::Notify(event.into()));
    }

    /// Answers a command.
    pub fn reply(&mut self, command: CommandId, reply: Reply) {
        self.emit(Effect::Reply { command, reply });
    }

    /// Writes a record to the journal. [`Input::Stored`](crate::Input::Stored) with the returned id
    /// confirms it.
    pub fn store(&mut self, record: impl Into<Record>) -> RecordId {
        let record = record.into();
        self.records += 1;
        let id = RecordId::new(record.owner(), self.records);
        self.emit(Effect::Store { id, record });
        id
    }

    /// Fetches a blob.
    pub fn fetch(&mut self, blob: BlobId, len: u64, from: Vec<PeerId>) {
        self.emit(Effect::Fetch {
            item: Item::Blob(blob),
            len,
            files_max: 0,
            from,
            co_fetchers: Vec::new(),
            is_of_task: true,
        });
    }

    /// Fetches a list of files, and the files, which together may have at most `files_max` bytes.
    pub fn fetch_tree(&mut self, list: Output, files_max: u64, from: Vec<PeerId>) {
        self.emit(Effect::Fetch {
            item: Item::Tree(list.id),
            len: list.len,
            files_max,
            from,
            co_fetchers: Vec::new(),
            is_of_task: true,
        });
    }

    /// A number that no machine of this peer has got before, for the id of an effect.
    pub fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// A random number below `bound`, which is at least 1. Its bias, less than 2⁻³², does not
    /// matter for the choices made here.
    pub fn below(&mut self, bound: usize) -> usize {
        debug_assert!(bound > 0, "there is nothing to choose from");
        ((u128::from(self.rng.next_u64()) * bound as u128) >> 64) as usize
    }

    /// Thirty-two random bytes that nobody can guess.
    pub fn secret(&mut self) -> Hash {
        let mut bytes = [0; 32];
        self.rng.fill_bytes(&mut bytes);
        Hash(bytes)
    }

    /// Describes a peer that asks for work on credit.
    pub fn applicant(&self, peer: PeerId) -> Applicant {
        Applicant {
            peer,
            prefix: self.mesh.prefix_of(&peer),
            has_history: false,
        }
    }

    /// Whether a peer may work for us: it is not denied, and no result of it was wrong, unless the
    /// owner has trusted it since.
    pub fn may_hire(&self, peer: &PeerId) -> bool {
        !self.denied.contains(peer)
            && (!self.reputation.is_distrusted(peer) || self.consent.trusts(peer))
    }

    /// Whether a requester has rejected no result that we stand by. If our owner trusts it, the
    /// fault may have been ours.
    pub fn serves(&self, requester: &PeerId) -> bool {
        self.reputation.is_served(requester) || self.consent.trusts(requester)
    }

    /// The number of compatible peers that are denied.
    pub fn denied_neighbours(&self) -> usize {
        let denied = self.denied.iter();
        denied.filter(|peer| self.mesh.is_compatible(peer)).count()
    }

    /// Whether a peer meets these requirements, by our own measurements.
    pub fn meets(&self, peer: &PeerId, require: &Requirements) -> bool {
        require.is_empty() || require.unmet(&self.measures.factors(peer)).is_none()
    }

    /// Sets the wall clock.
    pub fn set_wall_clock(&mut self, wall: UnixTime) {
        self.wall_at_zero = wall.0.saturating_sub(self.now.0 / 1000);
    }

    /// What the wall clock showed when this peer started.
    pub fn started_at(&self) -> UnixTime {
        UnixTime(self.wall_at_zero)
    }

    /// The wall clock, for statements and filters.
    pub fn wall(&self) -> UnixTime {
        UnixTime(self.wall_at_zero.saturating_add(self.now.0 / 1000))
    }

    /// Whether a statement that expires at `expires` is still valid, and does not come from a clock
    /// far ahead of ours.
    pub fn is_current(&self, expires: UnixTime, life_max: Duration) -> bool {
        let skew = limits::CLOCK_SKEW;
        expires + skew >= self.wall() && expires <= self.wall() + life_max + skew
    }

    /// Takes out all effects of the current input, in order.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        for effect in self.settlement.take_effects(self.now) {
            self.emit(effect);
        }
        core::mem::take(&mut self.effects)
    }
}
