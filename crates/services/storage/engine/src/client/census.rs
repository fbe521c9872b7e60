//! Which shards each keeper has confirmed, and when. Every claim of safety rests on this.
//!
//! It is kept in memory alone, so after a start nothing is confirmed until the keepers answer.

use super::State;
use crate::format::pack::{Pack, PackId};
use parking_lot::Mutex;
use pocketmesh_io::now;
use pocketmesh_types::{
    Hash, PeerId, UnixTime,
    rental::{Head, RETENTION, Set},
};
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// The packs that keepers should have: for a present file, or for undo.
pub fn kept_packs(state: &State) -> impl Iterator<Item = &Pack> {
    let now = state.index.clock.confirmed();
    let packs = state.packs.values();
    packs.filter(move |pack| pack.dropped.is_none_or(|at| at + RETENTION >= now))
}

/// The latest answers of all keepers. Its locks are taken after that of the [`State`].
#[derive(Default)]
pub struct Census {
    keepers: Mutex<BTreeMap<PeerId, Record>>,
    hopeless: Mutex<Hopeless>,
    changes: watch::Sender<()>,
}

/// The packs that a repair has failed to rebuild, although all their keepers answered.
#[derive(Default)]
struct Hopeless {
    packs: HashSet<PackId>,
    /// The present and former holders of places that it could ask.
    sources: Vec<(usize, PeerId)>,
}

#[derive(Default)]
struct Record {
    /// `None` unless the keeper has answered the latest survey.
    inventory: Option<Inventory>,
    /// When the latest survey began that it has answered.
    surveyed: Option<Instant>,
    unanswered_since: Option<Instant>,
    answered: Option<UnixTime>,
}

/// What a keeper has said that it holds.
pub struct Inventory {
    pub head: Option<Head>,
    /// Whether it has each shard, by the first 8 bytes of the name.
    pub shards: HashMap<u64, bool>,
    /// Whether it had all shards of the packs that are not dropped.
    pub is_whole: bool,
}

/// What this device has last heard from a keeper.
#[derive(Debug, Clone, Copy, Default)]
pub struct Heard {
    /// When the keeper last said what it holds.
    pub at: Option<UnixTime>,
    /// Whether it had everything. `None` if it has not answered the latest survey.
    pub is_whole: Option<bool>,
    /// For how long it has left a survey unanswered.
    pub unanswered_for: Option<Duration>,
}

/// The places of a pack, by what their holders have said.
#[derive(Debug, Clone, Copy)]
pub struct Copies {
    held: usize,
    lacking: usize,
    /// Those that are held, or have a silent holder.
    possible: usize,
    needed: usize,
    quorum: usize,
}

impl Copies {
    pub fn is_confirmed(self) -> bool {
        self.held >= self.quorum
    }

    /// Whether a quorum has answered, and has too few shards. Silence alone is no loss.
    pub fn is_lost(self) -> bool {
        self.held < self.needed && self.held + self.lacking >= self.quorum
    }

    /// Whether the shards would be too few even if all silent keepers had theirs.
    fn is_gone(self) -> bool {
        self.possible < self.needed
    }

    /// Whether too few keepers have answered to confirm it, whatever they hold.
    pub fn lacks_answers(self) -> bool {
        self.held + self.lacking < self.quorum
    }
}

impl Census {
    /// Notes that a survey begins. The result is passed to [`record`](Self::record).
    pub fn begin(&self, keeper: PeerId) -> Instant {
        let now = Instant::now();
        let mut keepers = self.keepers.lock();
        let record = keepers.entry(keeper).or_default();
        record.unanswered_since.get_or_insert(now);
        now
    }

    /// Notes how a survey has ended, unless the keeper has answered a later one.
    pub fn record(&self, keeper: PeerId, began: Instant, inventory: Option<Inventory>) {
        let mut keepers = self.keepers.lock();
        let record = keepers.entry(keeper).or_default();
        if record.surveyed > Some(began) {
            return;
        }
        if inventory.is_some() {
            record.answered = Some(now());
            record.unanswered_since = None;
            record.surveyed = Some(began);
        }
        record.inventory = inventory;
        self.changes.send_replace(());
    }

    /// Notes that a keeper has taken a shard, or has failed to give it.
    pub fn amend(&self, keeper: PeerId, shard: Hash, is_held: bool) {
        let mut keepers = self.keepers.lock();
        if let Some(inventory) = keepers
            .get_mut(&keeper)
            .and_then(|it| it.inventory.as_mut())
        {
            inventory.shards.insert(shard.to_u64(), is_held);
            inventory.is_whole &= is_held;
            self.changes.send_replace(());
        }
    }

    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub fn heard(&self, keeper: PeerId) -> Heard {
        let keepers = self.keepers.lock();
        keepers
            .get(&keeper)
            .map_or_else(Heard::default, |it| Heard {
                at: it.answered,
                is_whole: it.inventory.as_ref().map(|it| it.is_whole),
                unanswered_for: it.unanswered_since.map(|since| since.elapsed()),
            })
    }

    /// Whether a keeper has confirmed this head, or a later one.
    pub fn has_head(&self, keeper: PeerId, head: Option<Head>) -> bool {
        let keepers = self.keepers.lock();
        let inventory = keepers.get(&keeper).and_then(|it| it.inventory.as_ref());
        inventory.is_some_and(|it| it.head >= head)
    }

    /// `None` if the keeper is silent, or was not asked about the shard.
    pub fn holds(&self, keeper: PeerId, shard: Hash) -> Option<bool> {
        let keepers = self.keepers.lock();
        let inventory = keepers.get(&keeper)?.inventory.as_ref()?;
        inventory.shards.get(&shard.to_u64()).copied()
    }

    pub fn copies(&self, state: &State, pack: &Pack) -> Copies {
        let set = state.papers.sets().get(pack.set);
        let mut copies = Copies {
            held: 0,
            lacking: 0,
            possible: 0,
            needed: pack.needed(),
            quorum: set.map_or(0, Set::quorum).max(pack.needed()),
        };
        let places = set.iter().flat_map(|set| &set.places);
        for (place, &shard) in places.zip(&pack.shards) {
            let any = |answer| place.holders().any(|it| self.holds(it, shard) == answer);
            if any(Some(true)) {
                copies.held += 1;
            } else if any(Some(false)) {
                copies.lacking += 1;
            }
            copies.possible += usize::from(any(Some(true)) || any(None));
        }
        copies
    }

    /// Whether a quorum has said that it holds a pack undamaged.
    pub fn is_confirmed(&self, state: &State, pack: PackId) -> bool {
        let pack = state.packs.get(&pack);
        pack.is_some_and(|pack| self.copies(state, pack).is_confirmed())
    }

    /// Whether a further attempt to rebuild a pack would fail like the last.
    pub fn is_hopeless(&self, state: &State, pack: &Pack) -> bool {
        self.copies(state, pack).is_gone() && self.hopeless.lock().packs.contains(&pack.id)
    }

    pub fn note_hopeless(&self, pack: PackId) {
        self.hopeless.lock().packs.insert(pack);
    }

    /// Notes whom a repair can ask now. A further source gives hope for every pack.
    pub fn note_sources(&self, sources: Vec<(usize, PeerId)>) {
        let mut hopeless = self.hopeless.lock();
        if sources.iter().any(|it| !hopeless.sources.contains(it)) {
            hopeless.packs.clear();
        }
        hopeless.sources = sources;
    }
}
