//! Gives all that this device keeps for another's native tasks one lifetime: sent folders, Python
//! environments, and blobs. specs/protocol/sent.md §5.

mod marks;

use crate::grants::GrantFiles;
use marks::Marks;
use parking_lot::Mutex;
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_native::{Runner, loans, sent::Folders};
use pocketmesh_protocol::{Item, Peer, RunId};
use pocketmesh_types::{Outcome, Output, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// An environment outlasts a long weekend, and is sent again after a holiday. *Guess*.
const IDLE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// What decides about the bytes of one requester.
#[derive(Debug, Clone, Copy, Default)]
struct Facts {
    /// Whether its tasks may no longer run here.
    has_ended: bool,
    /// Whether it holds a lease.
    is_busy: bool,
    has_asked: bool,
    /// Whether its request has just arrived.
    is_asking: bool,
    idle_for: Duration,
    /// Whether the owner has lowered the loan's disk below what it has.
    is_over_limit: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Keep,
    /// What no task uses goes now, and the rest after the last task.
    Trim,
    /// All goes, but a new task may come at any time.
    Clear,
    End,
}

impl Facts {
    fn fate(self) -> Fate {
        let is_due = self.has_asked || self.is_over_limit || self.idle_for >= IDLE_MAX;
        if self.has_ended {
            Fate::End
        } else if is_due && !self.is_busy {
            Fate::Clear
        } else if self.is_asking {
            Fate::Trim
        } else {
            Fate::Keep
        }
    }
}

/// The bytes of one requester.
#[derive(Debug, Clone, Copy, Default)]
struct Sizes {
    sent: u64,
    environments: u64,
    blobs: u64,
}

impl Sizes {
    fn total(self) -> u64 {
        self.sent + self.environments + self.blobs
    }
}

/// The places of those bytes, which the event loop shares with the work that blocks.
struct Places {
    dir: PathBuf,
    store: Store,
    folders: Arc<Folders>,
    sizes: Mutex<BTreeMap<PeerId, Sizes>>,
    /// Held while files are counted or deleted.
    turn: Mutex<()>,
}

pub struct Belongings {
    places: Arc<Places>,
    /// The borrower of each run. A run can end after its lease.
    runs: BTreeMap<RunId, PeerId>,
    /// The requesters that have had a task since the last review.
    active: BTreeSet<PeerId>,
    asking: BTreeSet<PeerId>,
}

impl Belongings {
    pub fn new(dir: &Path, store: Store, runner: &Runner) -> Self {
        let places = Places {
            dir: dir.into(),
            store,
            folders: Arc::clone(runner.folders()),
            sizes: Mutex::default(),
            turn: Mutex::default(),
        };
        Self {
            places: Arc::new(places),
            runs: BTreeMap::new(),
            active: BTreeSet::new(),
            asking: BTreeSet::new(),
        }
    }

    /// As of the last review.
    pub fn bytes_of(&self, requester: &PeerId) -> u64 {
        let sizes = self.places.sizes.lock();
        sizes.get(requester).map_or(0, |sizes| sizes.total())
    }

    /// An item is about to be fetched from these peers.
    pub fn on_fetch(&mut self, item: Item, sources: &[PeerId], peer: &Peer) {
        let terms = peer.taken_leases().map(|(_, lease)| lease.terms());
        let borrowers = terms.filter(|it| it.is_loan()).map(|it| it.requester());
        for borrower in BTreeSet::from_iter(borrowers.filter(|it| sources.contains(it))) {
            // A borrower may also lend to this device, and deliver its results.
            if peer.jobs().awaiting(item).next().is_none() {
                self.mark(borrower, item);
            }
        }
    }

    pub fn on_run(&mut self, run: RunId, requester: PeerId, is_borrower: bool) {
        self.active.insert(requester);
        if is_borrower {
            self.runs.insert(run, requester);
        }
    }

    /// A run has put a list of files into the store.
    pub fn on_files(&mut self, run: RunId, list: Output) {
        if let Some(&borrower) = self.runs.get(&run).filter(|_| list.len > 0) {
            self.mark(borrower, Item::Tree(list.id));
        }
    }

    pub fn on_outcome(&mut self, run: RunId, outcome: &Outcome) {
        self.on_files(run, outcome.files);
        if let Some(borrower) = self.runs.remove(&run) {
            for stream in [outcome.stdout, outcome.stderr] {
                if self.places.store.contains(stream.id) {
                    self.mark(borrower, Item::Blob(stream.id));
                }
            }
        }
    }

    fn mark(&mut self, borrower: PeerId, item: Item) {
        self.active.insert(borrower);
        warn_of(self.places.marks(borrower).add(item), borrower);
    }

    /// A borrower asks for the deletion of its bytes.
    pub fn on_request(&mut self, borrower: PeerId) {
        self.asking.insert(borrower);
        warn_of(self.places.marks(borrower).note_request(), borrower);
    }

    /// Deletes what is due, and counts the rest, in the background.
    pub fn review(&mut self, peer: &Peer, grants: &GrantFiles, runner: &Runner) {
        if !runner.is_busy() && peer.taken_leases().next().is_none() {
            self.runs.clear();
        }
        let dir = &self.places.dir;
        let marked = loans::peers_in(&dir.join(marks::FOLDER));
        let mut requesters = BTreeSet::from_iter(loans::users(dir).chain(marked));
        requesters.remove(&peer.me());
        for requester in requesters {
            let facts = self.facts(requester, peer, grants);
            let is_known = self.places.sizes.lock().contains_key(&requester);
            let may_grow = facts.is_busy || self.active.contains(&requester);
            if may_grow || !is_known || facts.fate() != Fate::Keep {
                self.settle(requester, facts, runner);
            }
            // Its last task may end before the next review, which then has to count once more.
            if facts.is_busy {
                self.active.insert(requester);
            } else {
                self.active.remove(&requester);
            }
        }
        self.asking.clear();
    }

    fn facts(&self, requester: PeerId, peer: &Peer, grants: &GrantFiles) -> Facts {
        let marks = self.places.marks(requester);
        let mut terms = peer.taken_leases().map(|(_, lease)| lease.terms());
        let is_busy = terms.any(|it| it.requester() == requester && it.job().is_native());
        if is_busy || self.active.contains(&requester) || marks.idle_for().is_none() {
            warn_of(marks.note_use(), requester);
        }
        let is_shut_out = grants.is_removed() || peer.denied().contains(&requester);
        let loan = grants.loans().get(&requester).filter(|_| !is_shut_out);
        let is_of_fleet = peer.consent().named().contains(&requester);
        let sizes = self.places.sizes.lock().get(&requester).copied();
        let largest = sizes.map_or(0, |sizes| sizes.sent.max(sizes.environments));
        Facts {
            has_ended: loan.is_none() && !is_of_fleet,
            is_busy,
            has_asked: marks.has_request(),
            is_asking: self.asking.contains(&requester),
            idle_for: marks.idle_for().unwrap_or_default(),
            is_over_limit: !is_of_fleet && loan.is_some_and(|loan| largest > loan.disk),
        }
    }

    fn settle(&self, requester: PeerId, facts: Facts, runner: &Runner) {
        let mut discarded = None;
        // The event loop does this itself, so that no task can begin in between.
        if matches!(facts.fate(), Fate::Clear | Fate::End) {
            runner.end(|peer| peer == requester);
            let moved = loans::discard_environments(&self.places.dir, &requester);
            warn_of(moved.map(|moved| discarded = moved), requester);
        }
        let places = Arc::clone(&self.places);
        spawn_blocking(move || {
            drop(discarded);
            // A count can be left out. Otherwise those of a slow disk would pile up.
            let turn = match facts.fate() {
                Fate::Keep if facts.is_busy => places.turn.try_lock(),
                _ => Some(places.turn.lock()),
            };
            if turn.is_some() {
                warn_of(places.settle(requester, facts), requester);
            }
        });
    }
}

impl Places {
    fn marks(&self, requester: PeerId) -> Marks {
        Marks::of(&self.dir, &self.store, requester)
    }

    fn settle(&self, requester: PeerId, facts: Facts) -> io::Result<()> {
        let marks = self.marks(requester);
        let fate = facts.fate();
        match fate {
            Fate::Keep => {}
            Fate::Trim | Fate::Clear => self.folders.clear_cache(requester)?,
            Fate::End => self.folders.remove_cache(requester)?,
        }
        if fate != Fate::Keep {
            marks.delete_blobs(facts.is_busy)?;
        }
        let sizes = Sizes {
            sent: self.folders.bytes_of(requester)?,
            environments: loans::bytes_of_environments(&self.dir, &requester)?,
            blobs: marks.measure(facts.is_busy)?,
        };
        self.sizes.lock().insert(requester, sizes);
        // Until then, each review tries again.
        if fate != Fate::Keep && !facts.is_busy && sizes.total() == 0 {
            marks.close()?;
        }
        Ok(())
    }
}

fn warn_of(result: io::Result<()>, requester: PeerId) {
    if let Err(error) = result {
        tracing::warn!(%error, %requester, "failed to note or delete the data of native tasks");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_go_after_idle_days_and_never_under_a_running_task() {
        let idle = Facts {
            idle_for: IDLE_MAX,
            ..Facts::default()
        };
        let asked = Facts {
            has_asked: true,
            ..Facts::default()
        };
        assert_eq!(Facts::default().fate(), Fate::Keep);
        for mut facts in [idle, asked] {
            assert_eq!(facts.fate(), Fate::Clear);
            facts.is_busy = true;
            assert_eq!(facts.fate(), Fate::Keep);
            facts.is_asking = true;
            assert_eq!(facts.fate(), Fate::Trim);
        }
    }
}
