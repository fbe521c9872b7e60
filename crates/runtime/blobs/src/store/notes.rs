//! Optional notes about blobs, kept across restarts: when each was last used, and whether it was
//! synced.
//!
//! The store works without them. A blob without a note is hashed at its first use, and counts as
//! last used when it was written. A note is valid only while it matches the length and modification
//! time of the file.

use super::{Store, catalogue::Entry, files::Found};
use pocketmesh_types::BlobId;
use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// How old a noted use may become before it is written again. Notes only order evictions, so an
/// hour is precise enough.
const USE_NOTED_EVERY: Duration = Duration::from_secs(3600);
/// Length of an encoded note.
const NOTE_BYTES: usize = 25;

/// Storage for the notes: a map from bytes to bytes. It may lose anything at any time, but must not
/// panic.
pub trait Notes: Send + Sync + fmt::Debug {
    fn all(&self) -> Vec<(Vec<u8>, Vec<u8>)>;
    fn set(&self, key: &[u8], value: &[u8]);
    fn unset(&self, key: &[u8]);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Note {
    len: u64,
    /// Nanoseconds since the epoch.
    modified: u64,
    /// Seconds since the epoch.
    used: u64,
    durable: bool,
}

impl Note {
    fn encode(self) -> [u8; NOTE_BYTES] {
        let mut bytes = [u8::from(self.durable); NOTE_BYTES];
        for (at, number) in [self.len, self.modified, self.used].into_iter().enumerate() {
            bytes[at * 8..][..8].copy_from_slice(&number.to_le_bytes());
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; NOTE_BYTES] = bytes.try_into().ok()?;
        let number =
            |at: usize| u64::from_le_bytes(std::array::from_fn(|byte| bytes[at * 8 + byte]));
        let durable = [false, true].get(usize::from(bytes[24])).copied()?;
        Some(Self {
            len: number(0),
            modified: number(1),
            used: number(2),
            durable,
        })
    }
}

/// Combines the blobs found on disk with their notes, the least recently used first. Removes notes
/// without a blob.
pub(super) fn merge(found: Vec<Found>, notes: Option<&dyn Notes>) -> Vec<(BlobId, Entry)> {
    let mut noted: BTreeMap<Vec<u8>, Vec<u8>> = notes
        .map(Notes::all)
        .unwrap_or_default()
        .into_iter()
        .collect();
    let mut blobs: Vec<(u64, BlobId, Entry)> = Vec::with_capacity(found.len());
    for blob in found {
        let note = noted
            .remove(&blob.id.as_bytes()[..])
            .and_then(|bytes| Note::decode(&bytes));
        let note =
            note.filter(|note| note.len == blob.len && note.modified == nanos(blob.modified));
        let durable = note.is_some_and(|note| note.durable);
        let used = note.map_or(nanos(blob.modified) / 1_000_000_000, |note| note.used);
        blobs.push((
            used,
            blob.id,
            Entry {
                len: blob.len,
                checked: durable,
                modified: Some(blob.modified),
                durable,
                use_noted: used,
            },
        ));
    }
    if let Some(notes) = notes {
        noted.keys().for_each(|key| notes.unset(key));
    }
    blobs.sort_by_key(|&(used, id, _)| (used, id));
    blobs
        .into_iter()
        .map(|(_, id, entry)| (id, entry))
        .collect()
}

impl Store {
    /// Counts a use of a blob, and updates its note if that is old.
    pub(super) fn record_use(&self, id: BlobId) -> Option<Entry> {
        let entry = self.catalogue().touch(id)?;
        if now().saturating_sub(entry.use_noted) >= USE_NOTED_EVERY.as_secs() {
            self.note(id);
        }
        Some(entry)
    }

    /// Writes the note of a blob.
    pub(super) fn note(&self, id: BlobId) {
        let Some(notes) = &self.0.notes else { return };
        let used = now();
        let Some(entry) = self.catalogue().mark_use_noted(id, used) else {
            return;
        };
        let note = Note {
            len: entry.len,
            modified: entry.modified.map_or(0, nanos),
            used,
            durable: entry.durable,
        };
        notes.set(id.as_bytes(), &note.encode());
    }

    /// Removes the file and the note of a blob.
    pub(super) fn remove_file(&self, id: BlobId) -> std::io::Result<()> {
        tracing::debug!(%id, "removing a blob");
        if let Some(notes) = &self.0.notes {
            notes.unset(id.as_bytes());
        }
        self.0.files.remove(id)
    }
}

fn nanos(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}
