//! The write-ahead log: data on this disk that is not safe at the keepers yet. All calls block.
//!
//! A *batch* is a folder with packs and a log of changes, and becomes one head. Its changes use
//! only its own packs and earlier ones. Only the newest batch of the running daemon is written to.

use crate::{
    Host,
    format::{
        commit::{Change, Extent},
        pack::PackId,
    },
};
use pocketmesh_io::{Folder, atomic_file, files::unless_absent};
use pocketmesh_types::Hash;
use pocketmesh_wire::cbor;
use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, File},
    io, iter,
    os::unix::fs::FileExt,
    path::PathBuf,
    sync::Arc,
};

const LOG: &str = "log";
/// What a batch is called while it is deleted.
const SAFE: &str = "safe";
/// A batch of this size takes no further pack.
const BATCH_BYTES: u64 = 32 << 20;

pub struct Spool {
    folder: Folder,
    batches: VecDeque<Batch>,
    next: u64,
    /// The log of the newest batch, unless that is closed.
    log: Option<Tail>,
    pack: Option<(PackId, Tail)>,
}

#[derive(Clone)]
pub struct Batch {
    pub number: u64,
    pub folder: Folder,
    pub packs: Vec<PackId>,
    pub changes: usize,
    pub bytes: u64,
}

/// A file that grows. What a failed write leaves is overwritten by the next.
struct Tail {
    file: Arc<File>,
    len: u64,
}

impl Tail {
    fn create(folder: &Folder, name: impl ToString) -> io::Result<Self> {
        let file = Arc::new(File::create(folder.path(name))?);
        folder.sync()?;
        Ok(Self { file, len: 0 })
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.len)?;
        self.len += bytes.len() as u64;
        Ok(())
    }
}

impl Spool {
    /// Also returns the changes of all batches.
    pub fn open(folder: Folder) -> io::Result<(Self, Vec<Change>)> {
        folder.child(SAFE).remove_all()?;
        let mut batches = VecDeque::new();
        let mut all = Vec::new();
        for number in folder.list::<u64>()? {
            let folder = folder.child(number);
            let log = unless_absent(fs::read(folder.path(LOG)))?.unwrap_or_default();
            let changes = read_log(&log);
            let packs = folder.list()?;
            let mut bytes = log.len() as u64;
            for pack in &packs {
                bytes += fs::metadata(folder.path(pack))?.len();
            }
            batches.push_back(Batch {
                number,
                folder,
                packs,
                changes: changes.len(),
                bytes,
            });
            all.extend(changes);
        }
        let next = batches.back().map_or(0, |batch| batch.number + 1);
        Ok((
            Self {
                folder,
                batches,
                next,
                log: None,
                pack: None,
            },
            all,
        ))
    }

    pub fn bytes(&self) -> u64 {
        self.batches.iter().map(|batch| batch.bytes).sum()
    }

    /// The numbers of its batches.
    pub fn numbers(&self) -> std::ops::Range<u64> {
        self.batches.front().map_or(self.next, |batch| batch.number)..self.next
    }

    /// For each of its changes in turn, the number of the batch.
    pub fn batch_of_each(&self) -> impl Iterator<Item = u64> {
        let batches = self.batches.iter();
        batches.flat_map(|batch| iter::repeat_n(batch.number, batch.changes))
    }

    /// Whether a batch is closed, and so has no reason to wait.
    pub fn has_closed(&self) -> bool {
        self.batches.len() > usize::from(self.log.is_some())
    }

    fn close(&mut self) {
        self.log = None;
        self.pack = None;
    }

    /// The batch that is written to.
    fn newest(&mut self) -> io::Result<&mut Batch> {
        let is_full = self.pack.is_none()
            && self
                .batches
                .back()
                .is_some_and(|it| it.bytes >= BATCH_BYTES);
        if is_full || self.log.as_ref().is_none_or(|log| log.len >= BATCH_BYTES) {
            self.close();
            let folder = self.folder.child(self.next);
            folder.create()?;
            self.log = Some(Tail::create(&folder, LOG)?);
            self.batches.push_back(Batch {
                number: self.next,
                folder,
                packs: Vec::new(),
                changes: 0,
                bytes: 0,
            });
            self.next += 1;
        }
        Ok(self.batches.back_mut().expect("an open log has a batch"))
    }

    /// Appends a chunk to a pack of at most `capacity` bytes. It never spans two packs.
    pub fn append(&mut self, bytes: &[u8], capacity: u64, host: &dyn Host) -> io::Result<Extent> {
        let len = bytes.len() as u64;
        self.pack.take_if(|(_, tail)| tail.len + len > capacity);
        let folder = self.newest()?.folder.clone();
        let batch = self.batches.back_mut().expect("it was just opened");
        let (id, tail) = match &mut self.pack {
            Some(open) => open,
            none => {
                let id = host.random()?;
                let open = none.insert((id, Tail::create(&folder, id)?));
                batch.packs.push(id);
                open
            }
        };
        let extent = Extent(*id, tail.len as u32, len as u32);
        tail.append(bytes)?;
        batch.bytes += len;
        Ok(extent)
    }

    /// Appends changes, all or none. They are durable once the returned file is synced.
    pub fn log(&mut self, changes: &[Change]) -> io::Result<Arc<File>> {
        self.newest()?;
        let (log, batch) = self
            .log
            .as_mut()
            .zip(self.batches.back_mut())
            .expect("it was just opened");
        let body = cbor::encode(&changes);
        let frame = [
            &(body.len() as u64).to_le_bytes()[..],
            &Hash::of(&body).0,
            &body,
        ]
        .concat();
        log.append(&frame)?;
        batch.bytes += frame.len() as u64;
        batch.changes += changes.len();
        Ok(Arc::clone(&log.file))
    }

    pub fn has(&self, pack: PackId) -> bool {
        self.batches.iter().any(|batch| batch.packs.contains(&pack))
    }

    fn path_of(&self, pack: PackId) -> Option<PathBuf> {
        let batch = self
            .batches
            .iter()
            .find(|batch| batch.packs.contains(&pack))?;
        Some(batch.folder.path(pack))
    }

    /// Opens those packs of these extents that are still here.
    pub fn files(&self, extents: &[Extent]) -> io::Result<Vec<File>> {
        let packs: BTreeSet<_> = extents.iter().map(|&Extent(pack, ..)| pack).collect();
        packs
            .into_iter()
            .filter_map(|pack| self.path_of(pack))
            .map(File::open)
            .collect()
    }

    /// Closes the oldest batch, and returns it. Also returns whether it is the only one.
    pub fn oldest(&mut self) -> Option<(Batch, bool)> {
        let is_only = self.batches.len() == 1;
        if is_only {
            self.close();
        }
        Some((self.batches.front()?.clone(), is_only))
    }

    /// Takes the oldest batch away in one step, and returns the folder to be removed.
    pub fn retire(&mut self) -> io::Result<Folder> {
        let safe = self.folder.child(SAFE);
        safe.remove_all()?;
        let oldest = self.folder.path(self.numbers().start);
        if unless_absent(atomic_file::rename(&oldest, &self.folder.path(SAFE)))?.is_none() {
            // An earlier attempt may have renamed the batch, and then failed to sync.
            self.folder.sync()?;
        }
        self.batches.pop_front();
        Ok(safe)
    }
}

/// A torn frame was never acknowledged. Frames after a damaged one are found by their hashes.
fn read_log(mut log: &[u8]) -> Vec<Change> {
    let mut changes = Vec::new();
    while !log.is_empty() {
        let (found, rest) = frame(log).unwrap_or((Vec::new(), &log[1..]));
        changes.extend(found);
        log = rest;
    }
    changes
}

fn frame(log: &[u8]) -> Option<(Vec<Change>, &[u8])> {
    let (&len, rest) = log.split_first_chunk()?;
    let (&hash, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u64::from_le_bytes(len).try_into().ok()?)?;
    let changes = (Hash::of(body) == Hash(hash)).then(|| cbor::decode(body, usize::MAX).ok())??;
    Some((changes, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_to_any_byte_of_the_log_costs_only_its_own_change() {
        let dir = tempfile::tempdir().unwrap();
        let (mut spool, _) = Spool::open(Folder::new(dir.path().into())).unwrap();
        for path in ["a", "b", "c"] {
            spool
                .log(&[Change {
                    path: path.into(),
                    at: pocketmesh_io::now(),
                    entry: None,
                }])
                .unwrap();
        }
        let log = fs::read(dir.path().join("0/log")).unwrap();
        for at in 0..log.len() {
            assert_eq!(read_log(&log[..at]).len(), at / (log.len() / 3));
            let mut damaged = log.clone();
            damaged[at] ^= 1;
            assert_eq!(read_log(&damaged).len(), 2);
        }
    }
}
