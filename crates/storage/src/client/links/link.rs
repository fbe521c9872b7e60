//! The calls in flight to one keeper, and what earlier calls have shown about it.

use crate::request::CALLS_MAX;
use parking_lot::Mutex;
use pocketmesh_io::Activity;
use pocketmesh_types::{Hash, rental::DAY};
use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::{MutexGuard, Semaphore, SemaphorePermit},
    time::Instant,
};

/// A keeper without extensions is asked again after this time: it may have been updated.
const BASIC_FOR: Duration = Duration::from_secs(600);
/// A keeper that has failed a read, or was overtaken, is asked last for this long.
const SLOW_FOR: Duration = Duration::from_secs(60);
/// A custodian on another device may replace a damaged block, and this device would not know.
pub const DAMAGED_FOR: Duration = DAY;

pub struct Link {
    /// All streams to the keeper. None of them times out while another moves.
    pub activity: Activity,
    calls: Semaphore,
    committing: tokio::sync::Mutex<()>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    basic_since: Option<Instant>,
    slow_since: Option<Instant>,
    read_rate: u64,
    room: Option<u64>,
    damaged: HashMap<Hash, Instant>,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            activity: Activity::default(),
            calls: Semaphore::new(CALLS_MAX),
            committing: ().into(),
            notes: Mutex::default(),
        }
    }
}

fn is_within(since: Option<Instant>, span: Duration) -> bool {
    since.is_some_and(|since| since.elapsed() < span)
}

impl Link {
    pub(super) async fn begin_call(&self) -> SemaphorePermit<'_> {
        self.calls.acquire().await.expect("it is never closed")
    }

    /// A flush and a visit may offer the same commit. The second then finds it there.
    pub(super) async fn begin_commit(&self) -> MutexGuard<'_, ()> {
        self.committing.lock().await
    }

    pub fn calls_in_flight(&self) -> usize {
        CALLS_MAX - self.calls.available_permits()
    }

    /// Whether the keeper is known to lack the extensions of the protocol.
    pub fn is_basic(&self) -> bool {
        is_within(self.notes.lock().basic_since, BASIC_FOR)
    }

    pub(super) fn note_basic(&self) {
        self.notes.lock().basic_since = Some(Instant::now());
    }

    pub fn is_slow(&self) -> bool {
        is_within(self.notes.lock().slow_since, SLOW_FOR)
    }

    pub fn note_slow(&self) {
        self.notes.lock().slow_since = Some(Instant::now());
    }

    /// The bytes a second of its last read. 0 if that is not known.
    pub fn read_rate(&self) -> u64 {
        self.notes.lock().read_rate
    }

    pub fn note_read_rate(&self, bytes_per_s: u64) {
        self.notes.lock().read_rate = bytes_per_s;
    }

    /// The room in its last quote.
    pub fn room(&self) -> Option<u64> {
        self.notes.lock().room
    }

    pub(super) fn note_room(&self, room: u64) {
        self.notes.lock().room = Some(room);
    }

    /// Whether a block has failed a read, and the keeper could not be told.
    pub fn is_damaged(&self, block: Hash) -> bool {
        is_within(self.notes.lock().damaged.get(&block).copied(), DAMAGED_FOR)
    }

    pub(super) fn note_damaged(&self, block: Hash) {
        self.notes.lock().damaged.insert(block, Instant::now());
    }

    pub(super) fn note_replaced(&self, block: Hash) {
        self.notes.lock().damaged.remove(&block);
    }
}
