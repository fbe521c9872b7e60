//! Listing a directory: `.` and `..` first, then by name, byte for byte.
//!
//! A program reads as many entries as fit its buffer, then continues where it stopped. It may
//! remove and rename entries in between, and must neither miss nor repeat the others. So if a
//! directory does not fit one buffer, a snapshot is taken at the first call.

use super::MODULE;
use super::descriptors::OpenDirectory;
use super::errno::Errno;
use super::guest::{BYTE_FUEL, CallResult, Guest, ITEM_FUEL, call};
use super::host::Host;
use super::lookups;
use super::stat::{FILETYPE_DIRECTORY, filetype};
use super::tree::{Ino, Nodes};
use crate::limiter::Limiter;
use wasmtime::{Caller, Linker};

/// The size of an entry without its name.
const ENTRY_BYTES: usize = 24;
/// How much of the memory limit an entry of a snapshot takes, besides its name.
pub(super) const LISTED_BYTES: u64 = 64;
/// Fuel of each entry of a snapshot.
pub(super) const LISTED_FUEL: u64 = 100;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "fd_readdir",
        |caller: Caller<'_, Host>, fd: u32, buffer: u32, len: u32, cookie: u64, used: u32| {
            call(caller, |guest| {
                readdir(guest, fd, (buffer, len), cookie, used)
            })
        },
    )?;
    Ok(())
}

/// A snapshot of a directory's entries, without `.` and `..`.
#[derive(Debug)]
pub(super) struct Listing {
    entries: Vec<(Box<str>, Ino, u8)>,
    charged: u64,
}

impl Listing {
    /// Takes a snapshot. Returns `None` if the memory limit has no room for it.
    fn new(nodes: &Nodes, directory: Ino, memory: &mut Limiter) -> Result<Option<Self>, Errno> {
        let children = &nodes.directory(directory)?.children;
        let charged = children
            .keys()
            .map(|name| LISTED_BYTES + name.len() as u64)
            .sum();
        Ok(memory.take(charged).then(|| {
            let kind = |ino| filetype(&nodes.node(ino).kind);
            let entries = nodes
                .entries(directory)
                .map(|(name, ino)| (name.into(), ino, kind(ino)))
                .collect();
            Self { entries, charged }
        }))
    }

    /// Returns its memory to the limit.
    pub(super) fn free(self, memory: &mut Limiter) {
        memory.release(self.charged);
    }
}

fn readdir(
    guest: &mut Guest<'_>,
    fd: u32,
    (buffer, len): (u32, u32),
    cookie: u64,
    used: u32,
) -> CallResult {
    let ino = guest.host().descriptors.directory(fd)?.ino;
    guest.check(buffer, len)?;
    guest.check(used, 4)?;
    if cookie == 0 {
        forget(guest, fd)?;
    }
    lookups::note_listing(guest.host(), fd, ino);
    let host = guest.host();
    let page = Page::fill(
        host.descriptors.directory(fd)?,
        host.files.nodes(),
        cookie,
        len as usize,
    )?;
    guest.charge(page.walked as u64 * ITEM_FUEL + page.bytes.len() as u64 * BYTE_FUEL)?;
    // A buffer that is not full tells the program that the listing is complete.
    if page.bytes.len() < len as usize {
        forget(guest, fd)?;
    } else if cookie == 0 {
        let entries = guest.host().files.nodes().directory(ino)?.children.len();
        guest.charge(entries as u64 * LISTED_FUEL)?;
        let Host {
            descriptors,
            files,
            limiter,
            ..
        } = guest.host();
        descriptors.directory(fd)?.listing = Listing::new(files.nodes(), ino, limiter)?;
    }
    guest.write(buffer, &page.bytes)?;
    guest.write_u32(used, page.bytes.len() as u32)
}

/// Drops the snapshot, because the listing is complete or starts again.
fn forget(guest: &mut Guest<'_>, fd: u32) -> CallResult {
    let host = guest.host();
    if let Some(listing) = host.descriptors.directory(fd)?.listing.take() {
        listing.free(&mut host.limiter);
    }
    Ok(())
}

/// The entries that fit one buffer. The last one may be cut off.
struct Page {
    bytes: Vec<u8>,
    len_max: usize,
    /// How many entries were visited.
    walked: usize,
}

impl Page {
    /// Collects the entries from number `cookie` on.
    fn fill(
        directory: &OpenDirectory,
        nodes: &Nodes,
        cookie: u64,
        len_max: usize,
    ) -> Result<Self, Errno> {
        let here = nodes.directory(directory.ino)?;
        let dots = [
            (".", directory.ino, FILETYPE_DIRECTORY),
            ("..", here.parent, FILETYPE_DIRECTORY),
        ];
        let skipped = usize::try_from(cookie).unwrap_or(usize::MAX);
        let beyond = skipped.saturating_sub(dots.len());
        let dots = dots.into_iter().skip(skipped);
        let mut page = Self {
            bytes: Vec::new(),
            len_max,
            walked: 0,
        };
        match &directory.listing {
            Some(listing) => {
                let entries = listing
                    .entries
                    .iter()
                    .skip(beyond)
                    .map(|(name, ino, kind)| (&**name, *ino, *kind));
                page.extend(dots.chain(entries), cookie);
            }
            None => {
                let kind = |ino| filetype(&nodes.node(ino).kind);
                let entries = nodes
                    .entries(directory.ino)
                    .skip(beyond)
                    .map(|(name, ino)| (name, ino, kind(ino)));
                page.extend(dots.chain(entries), cookie);
                page.walked += beyond.min(here.children.len());
            }
        }
        Ok(page)
    }

    fn extend<'a>(&mut self, entries: impl Iterator<Item = (&'a str, Ino, u8)>, mut number: u64) {
        for (name, ino, kind) in entries {
            if self.bytes.len() == self.len_max {
                break;
            }
            self.walked += 1;
            number += 1;
            let mut entry = [0; ENTRY_BYTES];
            entry[..8].copy_from_slice(&number.to_le_bytes());
            entry[8..16].copy_from_slice(&ino.to_le_bytes());
            entry[16..20].copy_from_slice(&(name.len() as u32).to_le_bytes());
            entry[20] = kind;
            self.push(&entry);
            self.push(name.as_bytes());
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        let fits = bytes.len().min(self.len_max - self.bytes.len());
        self.bytes.extend_from_slice(&bytes[..fits]);
    }
}
