//! Gives sent files to a worker: our own from where they are, and another requester's from its
//! cache. specs/protocol/sent.md §3.

use super::{
    Folders, Leases,
    cache::Cache,
    exchange::{self, Answer, Connection, Frame, Hello, PIECE_BYTES, Welcome, Wish},
    grant::Grant,
    index,
};
use crate::process::TICK;
use pocketmesh_types::{BlobId, Folder, Native, PeerId, folder::Entry};
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
    thread,
};

/// The askers that are remembered, for all lists together.
const ASKERS_MAX: usize = 1024;
/// The sources that a worker is told of.
pub const SOURCES_MAX: usize = 2;

/// The workers that have asked for our lists, the latest first.
#[derive(Default)]
pub struct Askers {
    turns: u64,
    latest: VecDeque<(BlobId, PeerId)>,
}

impl Askers {
    fn welcome(&mut self, list: BlobId, asker: PeerId) -> Welcome {
        self.latest.retain(|known| *known != (list, asker));
        let earlier = self.latest.iter().filter(|(known, _)| *known == list);
        let sources = earlier.map(|(_, peer)| *peer).take(SOURCES_MAX).collect();
        self.latest.push_front((list, asker));
        self.latest.truncate(ASKERS_MAX);
        self.turns += 1;
        Welcome {
            turn: self.turns,
            sources,
        }
    }
}

impl Folders {
    /// Answers a stream until it ends. Of our own lists, the asker gets only those of its `leases`.
    /// For one of another requester, it suffices that it knows the id, which only leases reveal.
    pub fn serve(
        &self,
        stream: &mut dyn Connection,
        asker: PeerId,
        leases: &Leases,
    ) -> io::Result<()> {
        let hello: Hello = exchange::receive(stream)?;
        let names_list = |job: &Native| super::lists_of(job).any(|list| list == hello.list);
        let is_leased = || leases.lock().values().any(names_list);
        if hello.has_question {
            self.serve_question(stream, hello, leases)
        } else if hello.owner == self.me && is_leased() {
            self.serve_own(stream, asker, hello, &is_leased)
        } else if super::cache_of(&self.dir, &hello.owner).exists() {
            self.serve_cached(stream, &self.cache(hello.owner), hello)
        } else {
            Err(io::ErrorKind::PermissionDenied.into())
        }
    }

    fn serve_question(
        &self,
        stream: &mut dyn Connection,
        hello: Hello,
        leases: &Leases,
    ) -> io::Result<()> {
        let granted = || {
            let mut grants = Vec::from_iter(leases.lock().values().map(Grant::of)).into_iter();
            let grant = grants.find(|grant| grant.id() == hello.list);
            grant.ok_or(io::ErrorKind::PermissionDenied)
        };
        granted()?;
        let question = exchange::receive(stream)?;
        // The asker may have held its question back until the lease had ended.
        let answer = self.answer(&granted()?, &question)?;
        exchange::send(stream, &answer)?;
        if let Answer::Bytes(bytes) = answer {
            stream.write_all(&bytes)?;
        }
        stream.flush()
    }

    fn serve_own(
        &self,
        stream: &mut dyn Connection,
        asker: PeerId,
        hello: Hello,
        is_leased: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let place = self.own_list(hello.list);
        let list = self.read_list(&place)?;
        let welcome = match hello.turn {
            None => self.askers.lock().welcome(hello.list, asker),
            Some(_) => Welcome::default(),
        };
        exchange::send(stream, &welcome)?;
        answer(stream, |stream, (path, offset), buffer| {
            let file = match list.entries().get(path) {
                _ if path.is_empty() => File::open(&place),
                Some(Entry::File(listed)) => {
                    index::open_unchanged(&Path::new("/").join(path), listed)
                }
                _ => return Ok(()),
            };
            let mut file = match file {
                Ok(file) => file,
                // After a broken stream the worker asks again. No bytes would mean a changed file.
                Err(error) if pocketmesh_io::is_shortage(&error) => return Err(error),
                Err(_) => return Ok(()),
            };
            file.seek(SeekFrom::Start(*offset))?;
            while is_leased() {
                if send_piece(stream, &mut file, buffer)? == 0 {
                    return Ok(());
                }
            }
            Err(io::ErrorKind::PermissionDenied.into())
        })
    }

    fn serve_cached(
        &self,
        stream: &mut dyn Connection,
        cache: &Cache,
        hello: Hello,
    ) -> io::Result<()> {
        let will_get = |file| cache.will_get(hello, file);
        while !cache.place_of(hello.list).exists() && will_get(hello.list) {
            thread::park_timeout(TICK);
        }
        let list = self.read_list(&cache.place_of(hello.list))?;
        exchange::send(stream, &Welcome::default())?;
        answer(stream, |stream, (path, offset), buffer| {
            let Some(content) = content_at(&list, path) else {
                return Ok(());
            };
            let mut position = *offset;
            // A file that is still arriving is passed on as it grows.
            while position < content.len {
                let may_grow = will_get(content.id);
                if let Some(mut file) = cache.open(content.id) {
                    file.seek(SeekFrom::Start(position))?;
                    while let len @ 1.. = send_piece(stream, &mut file, buffer)? {
                        position += len as u64;
                    }
                }
                if !may_grow {
                    break;
                } else if position < content.len {
                    Frame::Piece(0).send(stream)?;
                    stream.flush()?;
                    thread::park_timeout(TICK);
                }
            }
            Ok(())
        })
    }
}

fn content_at(list: &Folder, path: &str) -> Option<pocketmesh_types::Output> {
    match list.entries().get(path)? {
        Entry::File(file) => Some(file.content),
        Entry::Link(_) | Entry::Folder => None,
    }
}

/// Answers batches of wishes, until the asker has no more.
fn answer(
    stream: &mut dyn Connection,
    send_file: impl Fn(&mut dyn Connection, &Wish, &mut [u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = vec![0; PIECE_BYTES];
    while let Ok(wishes) = exchange::receive::<Vec<Wish>>(stream) {
        for wish in &wishes {
            send_file(stream, wish, &mut buffer)?;
            Frame::End.send(stream)?;
        }
        stream.flush()?;
    }
    Ok(())
}

/// Returns the length of the piece, which is 0 at the file's end.
fn send_piece(
    stream: &mut dyn Connection,
    file: &mut File,
    buffer: &mut [u8],
) -> io::Result<usize> {
    let len = file.read(buffer)?;
    if len > 0 {
        Frame::Piece(len).send(stream)?;
        stream.write_all(&buffer[..len])?;
    }
    Ok(len)
}
