//! A file system in memory that records every call and can simulate a crash after any of them.

use pocketmesh_io::{
    atomic_file::Access,
    files::{Disk, Files, OpenFile},
};
use std::{
    collections::BTreeMap,
    ffi::OsString,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};

/// The unit that a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// The files and their contents after a restart.
pub type Image = BTreeMap<PathBuf, Vec<u8>>;

/// A call that changes something or makes it durable.
#[derive(Debug, Clone)]
pub enum Call {
    Create(PathBuf, usize),
    Write(usize, usize, Vec<u8>),
    Truncate(usize, usize),
    Sync(usize),
    Rename(PathBuf, PathBuf),
    Link(PathBuf, PathBuf),
    Remove(PathBuf),
    SyncFolder,
}

/// What a crash does with unsynced changes.
#[derive(Debug, Clone, Copy)]
pub enum CrashMode {
    /// All of them survive: only the process was killed, not the system.
    Kept,
    Lost,
    /// File names survive, contents do not.
    NamesOnly,
    /// A random subset of the written sectors survives.
    Torn(u64),
    CutShort(u64),
}

#[derive(Debug, Default)]
struct State {
    bytes: Vec<Vec<u8>>,
    names: BTreeMap<PathBuf, usize>,
    calls: Vec<Call>,
}

#[derive(Debug, Clone, Default)]
pub struct Memory(Arc<Mutex<State>>);

#[derive(Debug)]
pub struct MemoryFile {
    files: Memory,
    inode: usize,
    at: usize,
}

impl Memory {
    /// A file system with these contents.
    pub fn of(image: &Image) -> Self {
        let names = image.keys().cloned().zip(0..).collect();
        let state = State {
            bytes: image.values().cloned().collect(),
            names,
            calls: Vec::new(),
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// A file system after these calls. The process is gone but the system still runs, so unsynced
    /// changes are visible, but not yet on the disk.
    pub fn after(calls: &[Call]) -> Self {
        let mut state = State::default();
        calls.iter().cloned().for_each(|call| state.make(call));
        Self(Arc::new(Mutex::new(state)))
    }

    /// All calls so far.
    pub fn calls(&self) -> Vec<Call> {
        self.0.lock().unwrap().calls.clone()
    }

    pub fn calls_count(&self) -> usize {
        self.0.lock().unwrap().calls.len()
    }

    /// All files, synced or not.
    pub fn image(&self) -> Image {
        let state = self.state();
        image_of(&state.names, &state.bytes)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn inode(&self, path: &Path) -> io::Result<usize> {
        let inode = self.state().names.get(path).copied();
        Ok(inode.ok_or(io::ErrorKind::NotFound)?)
    }

    fn check_free(&self, path: &Path) -> io::Result<()> {
        match self.exists(path)? {
            true => Err(io::ErrorKind::AlreadyExists.into()),
            false => Ok(()),
        }
    }

    fn make(&self, call: Call) -> io::Result<()> {
        self.state().make(call);
        Ok(())
    }
}

fn image_of(names: &BTreeMap<PathBuf, usize>, bytes: &[Vec<u8>]) -> Image {
    let file = |(name, &inode): (&PathBuf, &usize)| (name.clone(), bytes[inode].clone());
    names.iter().map(file).collect()
}

impl State {
    /// Carries out a call, and records it.
    fn make(&mut self, call: Call) {
        match &call {
            Call::Create(..) => self.bytes.push(Vec::new()),
            Call::Write(inode, at, bytes) => put(&mut self.bytes[*inode], *at, bytes),
            Call::Truncate(inode, len) => self.bytes[*inode].truncate(*len),
            _ => {}
        }
        change_names(&mut self.names, &call);
        self.calls.push(call);
    }
}

/// What a call does to the names in the folder.
fn change_names(names: &mut BTreeMap<PathBuf, usize>, call: &Call) {
    match call {
        Call::Create(path, inode) => names.insert(path.clone(), *inode),
        Call::Rename(from, to) => {
            let inode = names.remove(from).unwrap();
            names.insert(to.clone(), inode)
        }
        Call::Link(path, second) => names.insert(second.clone(), names[path]),
        Call::Remove(path) => names.remove(path),
        Call::Write(..) | Call::Truncate(..) | Call::Sync(_) | Call::SyncFolder => None,
    };
}

impl Files for Memory {
    type File = MemoryFile;

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state().names.contains_key(path))
    }

    fn create(&self, path: &Path, _: Access) -> io::Result<MemoryFile> {
        self.check_free(path)?;
        let inode = self.state().bytes.len();
        self.make(Call::Create(path.into(), inode))?;
        self.open(path)
    }

    fn open(&self, path: &Path) -> io::Result<MemoryFile> {
        Ok(MemoryFile {
            files: self.clone(),
            inode: self.inode(path)?,
            at: 0,
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inode(from)?;
        self.make(Call::Rename(from.into(), to.into()))
    }

    fn rename_new(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.check_free(to)?;
        self.rename(from, to)
    }

    fn link(&self, path: &Path, second: &Path) -> io::Result<()> {
        self.check_free(second)?;
        self.inode(path)?;
        self.make(Call::Link(path.into(), second.into()))
    }

    fn list(&self, _: &Path) -> io::Result<Vec<(OsString, u64)>> {
        let files = self.image().into_iter();
        Ok(files
            .map(|(name, bytes)| (name.into_os_string(), bytes.len() as u64))
            .collect())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inode(path)?;
        self.make(Call::Remove(path.into()))
    }

    fn sync_folder(&self, _: &Path) -> io::Result<()> {
        self.make(Call::SyncFolder)
    }
}

impl Disk for MemoryFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let write = Call::Write(self.inode, self.at, bytes.to_vec());
        self.files.make(write)?;
        self.at += bytes.len();
        Ok(bytes.len())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.files.make(Call::Sync(self.inode))
    }
}

impl OpenFile for MemoryFile {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let state = self.files.state();
        let rest = state.bytes[self.inode].get(self.at..).unwrap_or_default();
        let count = rest.len().min(bytes.len());
        bytes[..count].copy_from_slice(&rest[..count]);
        self.at += count;
        Ok(count)
    }

    fn seek(&mut self, at: u64) -> io::Result<()> {
        self.at = at as usize;
        Ok(())
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        self.files.make(Call::Truncate(self.inode, len as usize))
    }

    fn sync_all(&mut self) -> io::Result<()> {
        self.sync()
    }

    fn sync_and_drop_cache(&mut self) -> io::Result<()> {
        self.sync()
    }
}

fn put(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    file.resize(file.len().max(at + bytes.len()), 0);
    file[at..at + bytes.len()].copy_from_slice(bytes);
}

/// A change that has not reached the disk yet.
#[derive(Debug, Clone)]
enum Pending {
    Write(usize, Vec<u8>),
    Truncate(usize),
}

/// The contents of the disk if these calls are made and then the power fails.
pub fn after_crash(before: &Image, calls: &[Call], mode: CrashMode) -> Image {
    let mut stored: Vec<Vec<u8>> = before.values().cloned().collect();
    let mut pending: Vec<Vec<Pending>> = vec![Vec::new(); stored.len()];
    let mut names: BTreeMap<PathBuf, usize> = before.keys().cloned().zip(0..).collect();
    let mut stored_names = names.clone();
    for call in calls {
        change_names(&mut names, call);
        match call {
            Call::Create(..) => {
                stored.push(Vec::new());
                pending.push(Vec::new());
            }
            Call::Write(inode, at, bytes) => {
                pending[*inode].push(Pending::Write(*at, bytes.clone()))
            }
            Call::Truncate(inode, len) => pending[*inode].push(Pending::Truncate(*len)),
            Call::Sync(inode) => {
                let all = std::mem::take(&mut pending[*inode]);
                apply(&mut stored[*inode], all, CrashMode::Kept);
            }
            Call::Rename(..) | Call::Link(..) | Call::Remove(_) => {}
            Call::SyncFolder => stored_names = names.clone(),
        }
    }
    for (inode, pending) in pending.into_iter().enumerate() {
        apply(&mut stored[inode], pending, mode);
    }
    match mode {
        CrashMode::Lost => image_of(&stored_names, &stored),
        _ => image_of(&names, &stored),
    }
}

fn apply(file: &mut Vec<u8>, pending: Vec<Pending>, mode: CrashMode) {
    let mut rng = match mode {
        CrashMode::Torn(seed) | CrashMode::CutShort(seed) => TestRng(seed),
        CrashMode::Kept | CrashMode::Lost | CrashMode::NamesOnly => TestRng(0),
    };
    let written = pending.iter().map(|pending| match pending {
        Pending::Write(_, bytes) => bytes.len(),
        Pending::Truncate(_) => 0,
    });
    let all: usize = written.sum();
    let mut left = rng.below(all as u64 + 1) as usize;
    for pending in pending {
        match (mode, pending) {
            (CrashMode::Lost | CrashMode::NamesOnly, _) => {}
            (CrashMode::Kept, Pending::Write(at, bytes)) => put(file, at, &bytes),
            (CrashMode::Kept, Pending::Truncate(len)) => file.truncate(len),
            (CrashMode::CutShort(_), Pending::Write(at, bytes)) => {
                let count = bytes.len().min(left);
                left -= count;
                put(file, at, &bytes[..count]);
            }
            (CrashMode::Torn(_), Pending::Write(at, bytes)) => tear(file, at, &bytes, &mut rng),
            (CrashMode::CutShort(_) | CrashMode::Torn(_), Pending::Truncate(len)) => {
                if rng.below(2) == 0 {
                    file.truncate(len);
                }
            }
        }
    }
}

/// Writes a random subset of the sectors.
fn tear(file: &mut Vec<u8>, at: usize, bytes: &[u8], rng: &mut TestRng) {
    let mut start = 0;
    while start < bytes.len() {
        let end = bytes
            .len()
            .min((at + start) / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES - at);
        if rng.below(2) == 0 {
            put(file, at + start, &bytes[start..end]);
        }
        start = end;
    }
}

/// A reproducible random number generator.
#[derive(Debug, Clone)]
pub struct TestRng(pub u64);

impl TestRng {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}
