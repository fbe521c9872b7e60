//! The table of descriptors. A program starts with the three standard streams and `/`.

use super::MODULE;
use super::directory::Listing;
use super::errno::Errno;
use super::guest::{CallResult, Guest, call};
use super::host::Host;
use super::stat::{FILETYPE_DIRECTORY, FILETYPE_FILE, FILETYPE_STREAM};
use super::streams::Stream;
use super::tree::{Ino, ROOT};
use wasmtime::{Caller, Linker};

/// How many descriptors a program may have open, including the streams.
pub(super) const DESCRIPTORS_MAX: usize = 1024;
/// The name of the directory that is open from the start. C libraries resolve paths from there, so
/// both absolute and relative paths lead where they say.
const PREOPENED: &[u8] = b"/";

pub(super) const FLAG_APPEND: u16 = 1;
/// All flags: append, dsync, nonblock, rsync, sync.
pub(super) const FLAGS: u32 = 0b11111;

pub(super) const RIGHT_READ: u64 = 1 << 1;
pub(super) const RIGHT_WRITE: u64 = 1 << 6;
/// Rights of any stream: to set its flags, stat it and poll it. Reading or writing is added.
const RIGHTS_STREAM: u64 = (1 << 3) | (1 << 21) | (1 << 27);
/// Rights of any file: all from `fd_datasync` to `fd_advise` except writing, and stat, setting
/// times and polling.
const RIGHTS_FILE: u64 = 0b1011_1111 | (1 << 21) | (1 << 23) | (1 << 27);
/// Additional rights of a file that may be changed: to write, allocate and set the size.
const RIGHTS_FILE_WRITE: u64 = RIGHT_WRITE | (1 << 8) | (1 << 22);
/// Rights of a directory: setting flags, sync, all `path_` functions, `fd_readdir`, stat and
/// setting times.
const RIGHTS_DIRECTORY: u64 =
    (1 << 0) | (1 << 3) | (1 << 4) | (0xfff << 9) | (1 << 21) | (1 << 23) | (0b111 << 24);

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(MODULE, "fd_close", |caller: Caller<'_, Host>, fd: u32| {
        call(caller, |guest| guest.host().close(fd))
    })?;
    linker.func_wrap(
        MODULE,
        "fd_renumber",
        |caller: Caller<'_, Host>, from: u32, to: u32| {
            call(caller, |guest| renumber(guest.host(), from, to))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_fdstat_get",
        |caller: Caller<'_, Host>, fd: u32, stat: u32| {
            call(caller, |guest| fdstat(guest, fd, stat))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_fdstat_set_flags",
        |caller: Caller<'_, Host>, fd: u32, flags: u32| {
            call(caller, |guest| set_flags(guest, fd, flags))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_prestat_get",
        |caller: Caller<'_, Host>, fd: u32, stat: u32| {
            call(caller, |guest| {
                guest.host().descriptors.preopened(fd)?;
                // The tag 0 for a directory, then the length of its name.
                guest.write_u64(stat, (PREOPENED.len() as u64) << 32)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_prestat_dir_name",
        |caller: Caller<'_, Host>, fd: u32, name: u32, len: u32| {
            call(caller, |guest| {
                guest.host().descriptors.preopened(fd)?;
                if (len as usize) < PREOPENED.len() {
                    return Err(Errno::Nametoolong.into());
                }
                guest.write(name, PREOPENED)
            })
        },
    )?;
    Ok(())
}

/// What a descriptor refers to.
#[derive(Debug)]
pub(super) enum Object {
    Stream(Stream),
    File(OpenFile),
    Directory(OpenDirectory),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct OpenFile {
    pub(super) ino: Ino,
    /// The position of the next read or write.
    pub(super) at: u64,
    pub(super) reads: bool,
    pub(super) writes: bool,
}

#[derive(Debug)]
pub(super) struct OpenDirectory {
    pub(super) ino: Ino,
    /// Its path in the working folder when it was opened. Only set if lookups are recorded.
    pub(super) path: String,
    preopened: bool,
    /// The entries as they were when the program began to list them. Kept while it lists them.
    pub(super) listing: Option<Listing>,
}

#[derive(Debug)]
pub(super) struct Descriptor {
    pub(super) object: Object,
    pub(super) flags: u16,
}

/// The open descriptors, indexed by number.
#[derive(Debug)]
pub(super) struct Descriptors(Vec<Option<Descriptor>>);

impl Default for Descriptors {
    /// Standard input, output and error, and `/`.
    fn default() -> Self {
        let mut objects = Vec::with_capacity(8);
        objects.extend([Stream::Input, Stream::Output, Stream::Error].map(Object::Stream));
        objects.push(Object::Directory(OpenDirectory {
            ino: ROOT,
            path: ".".into(),
            preopened: true,
            listing: None,
        }));
        Self(
            objects
                .into_iter()
                .map(|object| Some(Descriptor { object, flags: 0 }))
                .collect(),
        )
    }
}

impl OpenDirectory {
    pub(super) fn new(ino: Ino) -> Self {
        Self {
            ino,
            path: String::new(),
            preopened: false,
            listing: None,
        }
    }
}

impl Descriptors {
    pub(super) fn get(&self, fd: u32) -> Result<&Descriptor, Errno> {
        self.0
            .get(fd as usize)
            .and_then(Option::as_ref)
            .ok_or(Errno::Badf)
    }

    pub(super) fn get_mut(&mut self, fd: u32) -> Result<&mut Descriptor, Errno> {
        self.0
            .get_mut(fd as usize)
            .and_then(Option::as_mut)
            .ok_or(Errno::Badf)
    }

    /// The file that a descriptor refers to. `stream` and `directory` are the errors for other
    /// objects.
    pub(super) fn file(
        &mut self,
        fd: u32,
        stream: Errno,
        directory: Errno,
    ) -> Result<&mut OpenFile, Errno> {
        match &mut self.get_mut(fd)?.object {
            Object::File(file) => Ok(file),
            Object::Stream(_) => Err(stream),
            Object::Directory(_) => Err(directory),
        }
    }

    /// The directory that a descriptor refers to.
    pub(super) fn directory(&mut self, fd: u32) -> Result<&mut OpenDirectory, Errno> {
        match &mut self.get_mut(fd)?.object {
            Object::Directory(directory) => Ok(directory),
            Object::File(_) | Object::Stream(_) => Err(Errno::Notdir),
        }
    }

    /// The lowest free number.
    pub(super) fn free(&self) -> Result<u32, Errno> {
        let free = self
            .0
            .iter()
            .position(Option::is_none)
            .unwrap_or(self.0.len());
        if free < DESCRIPTORS_MAX {
            Ok(free as u32)
        } else {
            Err(Errno::Mfile)
        }
    }

    /// Stores a descriptor under a free number.
    pub(super) fn put(&mut self, fd: u32, descriptor: Descriptor) {
        let index = fd as usize;
        if index == self.0.len() {
            self.0.push(None);
        }
        self.0[index] = Some(descriptor);
    }

    fn take(&mut self, fd: u32) -> Result<Descriptor, Errno> {
        self.0
            .get_mut(fd as usize)
            .and_then(Option::take)
            .ok_or(Errno::Badf)
    }

    fn preopened(&mut self, fd: u32) -> CallResult {
        match self.get(fd)?.object {
            Object::Directory(OpenDirectory {
                preopened: true, ..
            }) => Ok(()),
            _ => Err(Errno::Badf.into()),
        }
    }
}

impl Host {
    fn close(&mut self, fd: u32) -> CallResult {
        let descriptor = self.descriptors.take(fd)?;
        let memory = &mut self.limiter;
        match descriptor.object {
            Object::Stream(_) => {}
            Object::File(file) => self.files.nodes().close(file.ino, memory),
            Object::Directory(directory) => {
                directory
                    .listing
                    .into_iter()
                    .for_each(|listing| listing.free(memory));
                self.files.nodes().close(directory.ino, memory);
            }
        }
        Ok(())
    }
}

/// Moves a descriptor to the number of another one, which is closed.
fn renumber(host: &mut Host, from: u32, to: u32) -> CallResult {
    host.descriptors.get(from)?;
    host.descriptors.get(to)?;
    if from != to {
        host.close(to)?;
        let moved = host.descriptors.take(from)?;
        host.descriptors.put(to, moved);
    }
    Ok(())
}

/// Writes the file type, the flags, and the rights of the descriptor and of those opened through
/// it.
fn fdstat(guest: &mut Guest<'_>, fd: u32, at: u32) -> CallResult {
    let Descriptor { object, flags } = guest.host().descriptors.get(fd)?;
    let (filetype, rights, inherited) = match object {
        Object::Stream(Stream::Input) => (FILETYPE_STREAM, RIGHTS_STREAM | RIGHT_READ, 0),
        Object::Stream(_) => (FILETYPE_STREAM, RIGHTS_STREAM | RIGHT_WRITE, 0),
        Object::File(file) => (FILETYPE_FILE, file.rights(), 0),
        Object::Directory(_) => (
            FILETYPE_DIRECTORY,
            RIGHTS_DIRECTORY,
            RIGHTS_DIRECTORY | RIGHTS_FILE | RIGHTS_FILE_WRITE,
        ),
    };
    let mut stat = [0; 24];
    stat[0] = filetype;
    stat[2..4].copy_from_slice(&flags.to_le_bytes());
    stat[8..16].copy_from_slice(&rights.to_le_bytes());
    stat[16..24].copy_from_slice(&inherited.to_le_bytes());
    guest.write(at, &stat)
}

impl OpenFile {
    fn rights(self) -> u64 {
        let unread = if self.reads { 0 } else { RIGHT_READ };
        let written = if self.writes { RIGHTS_FILE_WRITE } else { 0 };
        (RIGHTS_FILE & !unread) | written
    }
}

/// Stores the flags. Only `append` has an effect: nothing here blocks, and nothing can be lost.
fn set_flags(guest: &mut Guest<'_>, fd: u32, flags: u32) -> CallResult {
    let descriptor = guest.host().descriptors.get_mut(fd)?;
    if flags & !FLAGS != 0 {
        return Err(Errno::Inval.into());
    }
    descriptor.flags = flags as u16;
    Ok(())
}
