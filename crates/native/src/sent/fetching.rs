//! Gets sent files from other workers and from their owner. specs/protocol/sent.md §3.
//!
//! Each file grows in the cache's folder for partial ones, so any source can go on where another
//! has stopped. Only its hash makes it a file of the cache.

use super::{
    Folders,
    cache::Cache,
    exchange::{self, Connection, Frame, Hello, PIECE_BYTES, WISHES_MAX, Welcome, Wish},
    index::open_unchanged,
    serving::SOURCES_MAX,
};
use crate::{process::TICK, task::Fault, workplace::Run};
use pocketmesh_types::{BlobId, PeerId, folder::File};
use std::{
    fs,
    io::{self, ErrorKind, Read, Write},
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// How long a source is tried before it is compared with the owner.
const TRIAL: Duration = Duration::from_secs(5);
/// A source that gives so many bytes in that time is compared with nobody.
const FAST_BYTES: u64 = 100 << 20;
/// How long a task waits for an owner that gives nothing. Its laptop may be changing networks.
pub const ABSENCE_MAX: Duration = Duration::from_secs(120);
pub const RETRY_AFTER: Duration = Duration::from_secs(2);

/// A file that the cache lacks, with one of its paths in the list.
pub type Missing = (String, File);

/// The transfers of one list for one task.
pub struct Fetch<'a> {
    folders: &'a Folders,
    cache: &'a Cache,
    run: &'a Run,
    hello: Hello,
    /// `None` until the owner has welcomed us.
    sources: Option<Vec<PeerId>>,
    received: u64,
}

/// Why a transfer has ended early.
enum Break {
    /// Another attempt or another source may go on.
    Line(io::Error),
    Fault(Fault),
}

impl<'a> Fetch<'a> {
    pub fn new(folders: &'a Folders, cache: &'a Cache, list: BlobId, run: &'a Run) -> Self {
        let hello = Hello {
            owner: cache.requester(),
            list,
            turn: None,
            has_question: false,
        };
        Self {
            folders,
            cache,
            run,
            hello,
            sources: None,
            received: 0,
        }
    }

    /// Puts these files into the cache.
    pub fn get(&mut self, mut files: Vec<Missing>) -> Result<(), Fault> {
        if files.is_empty() {
            return Ok(());
        } else if self.hello.owner == self.folders.me {
            return self.copy(files);
        }
        let is_list = files.iter().all(|(path, _)| path.is_empty());
        if !is_list {
            self.cache
                .expect(files.iter().map(|(_, file)| file.content.id));
            if self.sources.is_none() {
                self.ask_owner(&[])?;
            }
            for source in self.sources.clone().into_iter().flatten().take(SOURCES_MAX) {
                self.ask_source(source, &files)?;
            }
        }
        // A wrong hash may stem from another worker, or from a power cut. The second time it does not.
        for _ in 0..2 {
            self.ask_owner(&files)?;
            files = self.cache.admit(files, &self.run.flags)?;
        }
        files
            .first()
            .map_or(Ok(()), |(path, _)| Err(Fault::changed(path)))
    }

    /// Takes this device's own files from where they are.
    fn copy(&self, files: Vec<Missing>) -> Result<(), Fault> {
        for (path, file) in &files {
            self.run.flags.require_wanted()?;
            let place = match path.as_str() {
                "" => self.folders.own_list(self.hello.list),
                path => Path::new("/").join(path),
            };
            let source =
                open_unchanged(&place, file).map_err(|error| Fault::unreadable(path, error))?;
            let mut partial = fs::File::create(self.cache.partial(file.content.id))?;
            io::copy(&mut source.take(file.content.len), &mut partial)?;
        }
        let wrong = self.cache.admit(files, &self.run.flags)?;
        wrong
            .first()
            .map_or(Ok(()), |(path, _)| Err(Fault::changed(path)))
    }

    /// Takes what another worker has, unless the owner is much faster.
    fn ask_source(&mut self, source: PeerId, files: &[Missing]) -> Result<(), Fault> {
        let Some(bytes) = self.try_for(Some(TRIAL), source, files)? else {
            return Ok(());
        };
        let is_slow = bytes < FAST_BYTES
            && self.try_for(Some(TRIAL), self.hello.owner, files)? > Some(2 * bytes);
        if !is_slow {
            self.try_for(None, source, files)?;
        }
        Ok(())
    }

    /// Returns the bytes that a peer has given, if it has more.
    fn try_for(
        &mut self,
        time: Option<Duration>,
        peer: PeerId,
        files: &[Missing],
    ) -> Result<Option<u64>, Fault> {
        let before = self.received;
        match self.ask(peer, files, time) {
            Ok(has_more) => Ok(has_more.then_some(self.received - before)),
            Err(Break::Fault(fault)) => Err(fault),
            Err(Break::Line(error)) => {
                tracing::debug!(%peer, %error, "a source of sent files has failed");
                Ok(None)
            }
        }
    }

    /// Takes all that the owner has of these files, however often its line breaks.
    fn ask_owner(&mut self, files: &[Missing]) -> Result<(), Fault> {
        let mut progressed = Instant::now();
        loop {
            let before = self.received;
            let error = match self.ask(self.hello.owner, files, None) {
                Ok(_) => return Ok(()),
                Err(Break::Fault(fault)) => return Err(fault),
                Err(Break::Line(error)) => error,
            };
            if self.received > before {
                progressed = Instant::now();
            } else if progressed.elapsed() > ABSENCE_MAX {
                let why = format!("cannot get the sent files from their owner: {error}");
                return Err(io::Error::other(why).into());
            }
            let failed = Instant::now();
            while failed.elapsed() < RETRY_AFTER {
                self.run.flags.require_wanted()?;
                thread::park_timeout(TICK);
            }
        }
    }

    /// Asks one peer for what is not here yet. Returns whether the `time` was up before its end.
    fn ask(
        &mut self,
        peer: PeerId,
        files: &[Missing],
        time: Option<Duration>,
    ) -> Result<bool, Break> {
        let wishes = files.iter().filter_map(|(path, file)| {
            let here = self.cache.partial(file.content.id).metadata();
            let offset = here.map_or(0, |about| about.len());
            (offset < file.content.len).then(|| ((path.clone(), offset), file))
        });
        let wishes: Vec<(Wish, &File)> = wishes.collect();
        if wishes.is_empty() && self.sources.is_some() {
            return Ok(false);
        }
        let mut stream = self.greet(peer).map_err(Break::Line)?;
        let until = time.map(|time| Instant::now() + time);
        let mut buffer = vec![0; PIECE_BYTES];
        for batch in wishes.chunks(WISHES_MAX) {
            let asked = Vec::from_iter(batch.iter().map(|(wish, _)| wish));
            exchange::send(&mut *stream, &asked).map_err(Break::Line)?;
            for ((_, offset), file) in batch {
                if self.receive(&mut *stream, file, *offset, until, &mut buffer)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn greet(&mut self, peer: PeerId) -> io::Result<Box<dyn Connection>> {
        let mut stream = self.folders.peers.connect(peer)?;
        exchange::send(&mut *stream, &self.hello)?;
        let welcome: Welcome = exchange::receive(&mut *stream)?;
        if self.sources.is_none() {
            self.hello.turn = Some(welcome.turn);
            self.sources = Some(welcome.sources);
            self.cache.set_turn(welcome.turn);
        }
        Ok(stream)
    }

    /// Appends to a partial file. Returns whether the time was up before the last frame.
    fn receive(
        &mut self,
        stream: &mut dyn Connection,
        file: &File,
        mut position: u64,
        until: Option<Instant>,
        buffer: &mut [u8],
    ) -> Result<bool, Break> {
        let path = self.cache.partial(file.content.id);
        let partial = fs::File::options().append(true).create(true).open(path);
        let mut partial = partial.map_err(not_written)?;
        while let Frame::Piece(len) = Frame::receive(stream).map_err(Break::Line)? {
            self.run.flags.require_wanted().map_err(Break::Fault)?;
            stream.read_exact(&mut buffer[..len]).map_err(Break::Line)?;
            // Room was made for the listed length only. The hash will show that the file differs.
            let len = (len as u64).min(file.content.len - position);
            partial
                .write_all(&buffer[..len as usize])
                .map_err(not_written)?;
            position += len;
            self.received += len;
            if until.is_some_and(|until| Instant::now() > until) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn not_written(error: io::Error) -> Break {
    Break::Fault(match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            Fault::unsupported("the disk of this device has no room for the sent files")
        }
        _ => error.into(),
    })
}
