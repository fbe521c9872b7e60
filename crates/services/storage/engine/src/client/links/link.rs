//! The calls in flight to one keeper, and what earlier calls have shown about it.

use super::passing::PASSED_BYTES_MIN;
use crate::request::CALLS_MAX;
use parking_lot::Mutex;
use pocketmesh_io::Activity;
use pocketmesh_types::{
    Hash, PeerId,
    rental::{DAY, HOUR},
};
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    sync::{MutexGuard, OwnedMutexGuard, Semaphore, SemaphorePermit},
    time::Instant,
};

/// A keeper that has refused to pass blocks on is asked again after this time.
const APART_FOR: Duration = Duration::from_secs(600);
/// A keeper that has failed a read, or was overtaken, is asked last for this long.
const SLOW_FOR: Duration = Duration::from_secs(60);
/// A custodian on another device may replace a damaged block, and this device would not know.
pub const DAMAGED_FOR: Duration = DAY;
/// The rate of uploads until one has been measured.
const UPLOAD_BYTES_PER_S_MIN: f64 = 16_384.0;
/// A source is avoided for the time that its failure has cost, times this for each failure in a row.
const AVOID_FACTOR: u32 = 4;
const LOST_MIN: Duration = Duration::from_secs(1);

pub struct Link {
    /// All streams to the keeper. None of them times out while another moves.
    pub activity: Activity,
    calls: Semaphore,
    committing: tokio::sync::Mutex<()>,
    /// By source.
    gathering: Mutex<HashMap<PeerId, Arc<tokio::sync::Mutex<()>>>>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// Since when it is known not to pass blocks on.
    apart_since: Option<Instant>,
    /// The sources from which it has last failed to gather.
    setbacks: HashMap<PeerId, Setback>,
    upload_bytes_per_s: Option<f64>,
    slow_since: Option<Instant>,
    read_rate: u64,
    room: Option<u64>,
    damaged: HashMap<Hash, Instant>,
}

struct Setback {
    in_a_row: u32,
    until: Instant,
}

/// How long a block takes on the slowest line that we expect.
pub fn longest_upload_time(len: u64) -> Duration {
    Duration::from_secs_f64(len as f64 / UPLOAD_BYTES_PER_S_MIN)
}

impl Default for Link {
    fn default() -> Self {
        Self {
            activity: Activity::default(),
            calls: Semaphore::new(CALLS_MAX),
            committing: ().into(),
            gathering: Mutex::default(),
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

    /// Two shards at once from one source would both seem slow.
    pub async fn begin_gathering(&self, source: PeerId) -> OwnedMutexGuard<()> {
        let turn = Arc::clone(self.gathering.lock().entry(source).or_default());
        turn.lock_owned().await
    }

    pub fn calls_in_flight(&self) -> usize {
        CALLS_MAX - self.calls.available_permits()
    }

    /// Whether the keeper lends and gathers, for all that we know.
    pub fn passes_on(&self) -> bool {
        !is_within(self.notes.lock().apart_since, APART_FOR)
    }

    pub(super) fn note_apart(&self) {
        self.notes.lock().apart_since = Some(Instant::now());
    }

    /// Whether the keeper should not gather from `source` for now.
    pub fn avoids(&self, source: PeerId) -> bool {
        let notes = self.notes.lock();
        let setback = notes.setbacks.get(&source);
        setback.is_some_and(|it| Instant::now() < it.until)
    }

    /// Notes that an attempt to gather from `source` has cost this time in vain.
    pub fn avoid(&self, source: PeerId, lost: Duration) {
        // Attempts that were under way together count as one.
        if self.avoids(source) {
            return;
        }
        let setbacks = &mut self.notes.lock().setbacks;
        let in_a_row = setbacks.get(&source).map_or(1, |it| it.in_a_row + 1);
        let pause = lost.max(LOST_MIN) * AVOID_FACTOR.saturating_pow(in_a_row);
        let until = Instant::now() + pause.min(HOUR);
        setbacks.insert(source, Setback { in_a_row, until });
    }

    pub(super) fn note_gathered(&self, source: PeerId) {
        self.notes.lock().setbacks.remove(&source);
    }

    /// How long an upload of `len` bytes takes at the rate of the last one.
    pub fn upload_time(&self, len: u64) -> Duration {
        match self.notes.lock().upload_bytes_per_s {
            Some(rate) => Duration::from_secs_f64(len as f64 / rate),
            None => longest_upload_time(len),
        }
    }

    pub(super) fn note_upload(&self, bytes: u64, time: Duration) {
        if bytes >= PASSED_BYTES_MIN {
            self.notes.lock().upload_bytes_per_s = Some(bytes as f64 / time.as_secs_f64());
        }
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
