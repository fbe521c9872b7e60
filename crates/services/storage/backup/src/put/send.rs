//! Hands the unsent items of a plan to the daemon, small ones in batches.
//!
//! One request follows the other, so that neighbours in a folder are neighbours in a pack.

use super::{
    item::State,
    logs,
    options::Mode,
    plan::Plan,
    reader::Reader,
    rest::{Rule, Verdict, WATCHED_AT_ONCE, Watch},
    sqlite,
    walk::has_vanished,
};
use crate::{
    Error, FileError, Report, Result, Store,
    contents::{self, Stat},
    paths::{self, Kind},
    store::push_line,
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_io::blocking;
use pocketmesh_storage_api::storage::{BATCH_BYTES_MAX, PutStored, RESUMABLE_BYTES, ROWS_MAX};
use std::{
    collections::BTreeSet,
    fs, io, mem,
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// The rest of a request is for files that have grown since the walk.
const BATCH_BYTES: u64 = BATCH_BYTES_MAX / 2;
/// The MD5 of no bytes.
const FOLDER_ETAG: &str = "d41d8cd98f00b204e9800998ecf8427e";

pub struct Sender<'a> {
    pub store: &'a dyn Store,
    pub plan: &'a mut Plan,
    pub report: &'a mut Report,
    /// The bytes that were read.
    pub progress: Arc<AtomicU64>,
    /// The paths of the databases that it has met, and not dealt with yet.
    pub databases: BTreeSet<String>,
    /// The others.
    pub settled: BTreeSet<String>,
    /// Those of them that have new contents, in which SQLite finds no damage.
    pub valid: &'a mut Vec<String>,
    /// The large files whose upload has failed once.
    pub torn: BTreeSet<String>,
    pub rule: Rule,
    /// For the copies of databases and of large files.
    pub scratch: &'a Path,
}

/// An item as it is now.
enum Opened {
    Read(Stat, Vec<u8>),
    Large(Box<Reader>),
    /// A program may be in the middle of writing it.
    Recent,
    Database,
    Failed(io::Error),
}

impl Sender<'_> {
    /// Sends all but the databases, which it only notes.
    pub async fn send_files(&mut self) -> Result<()> {
        let with_logs = logs::with_logs(&self.plan.tree);
        self.databases
            .extend(with_logs.filter(|it| !self.settled.contains(it)));
        let mut batch = Vec::new();
        let mut bytes = 0;
        for at in 0..self.plan.tree.items.len() {
            let item = &self.plan.tree.items[at];
            let len = item.stat.len;
            let is_log =
                paths::database_of(&item.path).is_some_and(|it| self.databases.contains(it));
            if !item.is_unsent() || is_log || self.databases.contains(&*item.path) {
                continue;
            }
            // A folder has no bytes, so it need not wait for its snapshot.
            if self.plan.mode == Mode::Backup && !paths::is_file(&item.path) {
                self.plan.tree.items[at].state = State::Stored(FOLDER_ETAG.into());
                continue;
            }
            if batch.len() == ROWS_MAX || bytes + len > BATCH_BYTES {
                self.send(mem::take(&mut batch)).await?;
                bytes = 0;
            }
            batch.push(at);
            bytes += len;
        }
        self.send(batch).await
    }

    /// Leaves each of these items stored, unread or gone, unless it is a database.
    async fn send(&mut self, batch: Vec<usize>) -> Result<()> {
        let sources = Vec::from_iter(batch.iter().map(|&at| self.source(at)));
        let rule = self.rule.clone();
        let opened = blocking(move || open_all(sources, &rule)).await;
        let mut recent = self.upload(batch.into_iter().zip(opened).collect()).await?;
        while !recent.is_empty() {
            let some = recent.drain(..recent.len().min(WATCHED_AT_ONCE));
            let files = some.map(|at| (at, self.source(at).0));
            let mut watch = Watch::new(files, self.rule.clone());
            while let Some(verdicts) = watch.next().await {
                let opened = blocking(move || read_rested(verdicts)).await;
                recent.extend(self.upload(opened).await?);
            }
        }
        Ok(())
    }

    /// Returns the items that must rest first.
    async fn upload(&mut self, files: Vec<(usize, Opened)>) -> Result<Vec<usize>> {
        let mut body = Vec::new();
        let mut sent = Vec::new();
        let mut recent = Vec::new();
        for (at, opened) in files {
            let item = &mut self.plan.tree.items[at];
            match opened {
                Opened::Read(stat, bytes) => {
                    item.stat = stat;
                    push_line(&mut body, &request(self.plan, at));
                    body.extend(bytes);
                    sent.push((at, stat.len));
                }
                Opened::Large(reader) => {
                    item.stat = reader.opened;
                    let path = item.path.to_string();
                    match self.stream_large(at, *reader).await {
                        Err(Error::File(FileError::Io(_))) if self.torn.insert(path) => {
                            recent.push(at);
                        }
                        Err(Error::File(FileError::Io(error))) => self.on_failed(at, error),
                        other => other?,
                    }
                }
                Opened::Recent => recent.push(at),
                Opened::Database => {
                    self.databases.insert(item.path.to_string());
                }
                Opened::Failed(error) => self.on_failed(at, error),
            }
        }
        if !sent.is_empty() {
            let etags = self
                .store
                .put(stream::iter([Ok(body.into())]).boxed())
                .await?;
            for ((at, len), etag) in sent.into_iter().zip(etags) {
                self.progress.fetch_add(len, Relaxed);
                self.on_sent(at, len, etag);
            }
        }
        self.plan.seen.flush();
        Ok(recent)
    }

    fn source(&self, at: usize) -> (PathBuf, Stat) {
        let item = &self.plan.tree.items[at];
        (self.plan.tree.root.place_of(&item.path), item.stat)
    }

    /// Only a backup looks for a vanished file under other names.
    pub fn on_failed(&mut self, at: usize, error: io::Error) {
        let tree = &mut self.plan.tree;
        if self.plan.mode == Mode::Backup && has_vanished(&error) {
            tree.items[at].state = State::Gone;
            tree.has_lost_track = true;
        } else {
            tree.items[at].fail(error);
        }
    }

    fn on_sent(&mut self, at: usize, bytes: u64, etag: String) {
        let item = &mut self.plan.tree.items[at];
        if paths::is_file(&item.path) {
            self.report.replaced +=
                u64::from(matches!(item.state, State::Changed(_)) && !item.is_sent);
            item.is_sent = true;
            self.report.bytes += bytes;
            self.plan.seen.note(&item.stat, &etag);
        }
        item.state = State::Stored(etag.into());
    }

    /// An upload may take hours, and keepers hold even a failed one for a week. So a file that may
    /// change is copied first. After a failure, the copy shares most chunks with what was sent.
    async fn stream_large(&mut self, at: usize, reader: Reader) -> Result<()> {
        let was_torn = self.torn.contains(&*self.plan.tree.items[at].path);
        let rule = self.rule.clone();
        let scratch = self.scratch.to_owned();
        let steady = blocking(move || {
            if was_torn || rule.writer(&reader.opened).is_some() {
                return reader.detached(&scratch);
            }
            Ok(reader)
        });
        // A full disk concerns only this file.
        let reader = steady.await.map_err(FileError::Io)?;
        self.stream(at, reader).await
    }

    /// Sends the bytes of a reader as those of an item, which must have their length.
    pub async fn stream(&mut self, at: usize, mut reader: Reader) -> Result<()> {
        let mut request = request(self.plan, at);
        // The file may have changed since an upload broke off, even with the same length and time.
        let etags = parts(self.store, &request).await?;
        let file = reader.file.try_clone()?;
        request.offset = blocking(move || contents::common_start(&file, &etags)).await?;
        reader.offset = request.offset;
        request.holes = reader.skip_holes()?;
        let holes = request.holes.iter().flat_map(|it| it.bytes());
        let ahead = holes.skip((request.offset / RESUMABLE_BYTES) as usize);
        let skipped = ahead.filter(|&it| it == b'1').count() as u64 * RESUMABLE_BYTES;
        self.progress.fetch_add(request.offset + skipped, Relaxed);

        // To the daemon, a file that fails is only a request that breaks off.
        let problem = Arc::new(OnceLock::new());
        let noted = Arc::clone(&problem);
        let progress = Arc::clone(&self.progress);
        let chunks = reader
            .into_chunks()
            .inspect_ok(move |chunk| _ = progress.fetch_add(chunk.len() as u64, Relaxed))
            .inspect_err(move |error| drop(noted.set(error.to_string())));
        let mut line = Vec::new();
        push_line(&mut line, &request);
        let etags = self
            .store
            .put(stream::iter([Ok(line.into())]).chain(chunks).boxed())
            .await;
        if let Some(why) = problem.get() {
            return Err(io::Error::other(why.clone()).into());
        }
        self.on_sent(at, request.len - request.offset, etags?.concat());
        Ok(())
    }
}

pub fn request(plan: &Plan, at: usize) -> PutStored {
    let item = &plan.tree.items[at];
    let (seconds, nanos) = item.stat.modified();
    PutStored {
        path: format!("/{}", item.path),
        len: item.stat.len,
        mode: Some(item.stat.mode),
        modified: Some(format!("{seconds}:{nanos}")),
        source: plan.origin(&item.path),
        backup: (plan.mode == Mode::Backup).then(|| plan.tree.root.top.clone()),
        ..PutStored::default()
    }
}

/// The ETags of the parts that the daemon has from a broken upload.
pub async fn parts(store: &dyn Store, request: &PutStored) -> Result<Vec<String>> {
    if request.len <= RESUMABLE_BYTES {
        return Ok(Vec::new());
    }
    Ok(store.parts(request.clone()).await?)
}

/// Reads the files that fit into one request. It blocks.
fn open_all(sources: Vec<(PathBuf, Stat)>, rule: &Rule) -> Vec<Opened> {
    let mut spare = BATCH_BYTES_MAX - BATCH_BYTES;
    let opened = sources
        .into_iter()
        .map(|(place, stat)| open(&place, stat, rule, &mut spare));
    opened.map(|it| it.unwrap_or_else(Opened::Failed)).collect()
}

/// Reads those of the watched files that fit into one request. It blocks.
fn read_rested(verdicts: Vec<Verdict>) -> Vec<(usize, Opened)> {
    let mut room = BATCH_BYTES_MAX;
    let opened = verdicts.into_iter().map(|(at, reader)| {
        let opened = reader.and_then(|reader| read(reader, 0, &mut room));
        (at, opened.unwrap_or_else(Opened::Failed))
    });
    opened.collect()
}

/// `spare` is the number of bytes by which files may still have grown.
fn open(place: &Path, mut stat: Stat, rule: &Rule, spare: &mut u64) -> io::Result<Opened> {
    match stat.kind() {
        Some(Kind::Folder) => Ok(Opened::Read(stat, Vec::new())),
        Some(Kind::Link) => {
            let target = fs::read_link(place).map_err(|error| match error.kind() {
                io::ErrorKind::InvalidInput => {
                    io::Error::new(io::ErrorKind::NotFound, "it is no longer a link")
                }
                _ => error,
            });
            let target = target?.into_os_string().into_vec();
            stat.len = target.len() as u64;
            Ok(Opened::Read(stat, target))
        }
        _ => {
            let reader = Reader::open(place)?;
            if !sqlite::is_database(&reader) && !rule.has_rested(&reader, place) {
                return Ok(Opened::Recent);
            }
            read(reader, stat.len, spare)
        }
    }
}

/// The request has `reserved` bytes for this file, and `spare` ones for all.
fn read(reader: Reader, reserved: u64, spare: &mut u64) -> io::Result<Opened> {
    if sqlite::is_database(&reader) {
        return Ok(Opened::Database);
    }
    let len = reader.opened.len;
    let growth = len.saturating_sub(reserved);
    if len > BATCH_BYTES || growth > *spare {
        return Ok(Opened::Large(reader.into()));
    }
    *spare -= growth;
    Ok(Opened::Read(reader.opened, reader.read_all()?))
}
