//! Operations on paths: opening, creating, removing and renaming.

use super::MODULE;
use super::descriptors::{
    Descriptor, FLAGS, Object, OpenDirectory, OpenFile, RIGHT_READ, RIGHT_WRITE,
};
use super::errno::Errno;
use super::files;
use super::guest::{BYTE_FUEL, CallResult, Guest, call};
use super::host::Host;
use super::lookups::{self, Purpose};
use super::tree::{Ino, Kind, Place};
use pocketmesh_types::limits;
use wasmtime::{Caller, Linker};

/// Fuel of each name in a path, which requires a lookup, and of each file or directory that a
/// rename visits.
pub(super) const NAME_FUEL: u64 = 200;
/// Fuel of creating a file or directory. This also pays for removing it.
pub(super) const NODE_FUEL: u64 = 1000;
/// The longest path that a call may pass: as on Linux, and twice the longest path in a tree.
pub(super) const PATH_BYTES_MAX: usize = 2 * limits::PATH_BYTES_MAX;

const OPEN_CREATE: u32 = 1;
const OPEN_DIRECTORY: u32 = 2;
const OPEN_EXCLUSIVE: u32 = 4;
const OPEN_TRUNCATE: u32 = 8;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "path_open",
        |caller: Caller<'_, Host>,
         fd: u32,
         _lookup: u32,
         path: u32,
         len: u32,
         how: u32,
         rights: u64,
         _inherited: u64,
         flags: u32,
         opened: u32| {
            call(caller, |guest| {
                let (base, path) = read(guest, fd, path, len, purpose_of_opening(how))?;
                guest.check(opened, 4)?;
                let new = Open::new(how, rights, flags)?.open(guest, base, &path)?;
                lookups::note_opened(guest.host(), fd, &path, new);
                guest.write_u32(opened, new)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_create_directory",
        |caller: Caller<'_, Host>, fd: u32, path: u32, len: u32| {
            call(caller, |guest| {
                let (base, path) = read(guest, fd, path, len, Purpose::MakeDirectory)?;
                create_directory(guest, base, &path)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_remove_directory",
        |caller: Caller<'_, Host>, fd: u32, path: u32, len: u32| {
            call(caller, |guest| {
                let (base, path) = read(guest, fd, path, len, Purpose::Remove)?;
                let host = guest.host();
                let nodes = host.files.nodes();
                Ok(nodes.remove_directory(&nodes.resolve(base, &path)?, &mut host.limiter)?)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_unlink_file",
        |caller: Caller<'_, Host>, fd: u32, path: u32, len: u32| {
            call(caller, |guest| {
                let (base, path) = read(guest, fd, path, len, Purpose::Remove)?;
                unlink(guest.host(), base, &path)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_rename",
        |caller: Caller<'_, Host>,
         fd: u32,
         path: u32,
         len: u32,
         new_fd: u32,
         new_path: u32,
         new_len: u32| {
            call(caller, |guest| {
                let from = read(guest, fd, path, len, Purpose::Open)?;
                let to = read(guest, new_fd, new_path, new_len, Purpose::Replace)?;
                rename(guest, from, to)
            })
        },
    )?;
    // There are no symbolic links. For anything else that exists, the error is `EINVAL`.
    linker.func_wrap(
        MODULE,
        "path_readlink",
        |caller: Caller<'_, Host>,
         fd: u32,
         path: u32,
         len: u32,
         _target: u32,
         _target_len: u32,
         _used: u32| {
            call(caller, |guest| {
                let (base, path) = read(guest, fd, path, len, Purpose::Test)?;
                guest.host().files.nodes().find(base, &path)?;
                Err(Errno::Inval.into())
            })
        },
    )?;
    Ok(())
}

/// Reads a path argument, and charges for resolving it. Returns the directory where the path
/// starts, and the path.
pub(super) fn read(
    guest: &mut Guest<'_>,
    fd: u32,
    path: u32,
    len: u32,
    purpose: Purpose,
) -> CallResult<(Ino, String)> {
    let base = guest.host().descriptors.directory(fd)?.ino;
    if len as usize > PATH_BYTES_MAX {
        return Err(Errno::Nametoolong.into());
    }
    guest.charge(u64::from(len) * BYTE_FUEL)?;
    let path = String::from_utf8(guest.bytes(path, len)?.to_vec()).map_err(|_| Errno::Ilseq)?;
    let names = path.split('/').filter(|name| !name.is_empty()).count();
    guest.charge(names as u64 * NAME_FUEL)?;
    lookups::note_path(guest.host(), fd, &path, purpose);
    Ok((base, path))
}

fn purpose_of_opening(how: u32) -> Purpose {
    if how & (OPEN_EXCLUSIVE | OPEN_DIRECTORY) != 0 {
        Purpose::Test
    } else if how == OPEN_CREATE | OPEN_TRUNCATE {
        Purpose::Replace
    } else {
        Purpose::Open
    }
}

/// How to open a file or directory.
#[derive(Clone, Copy)]
struct Open {
    create: bool,
    exclusive: bool,
    truncate: bool,
    directory: bool,
    reads: bool,
    writes: bool,
    flags: u16,
}

impl Open {
    /// Only the rights to read and write have an effect.
    fn new(how: u32, rights: u64, flags: u32) -> Result<Self, Errno> {
        let all = OPEN_CREATE | OPEN_DIRECTORY | OPEN_EXCLUSIVE | OPEN_TRUNCATE;
        let directory = how & OPEN_DIRECTORY != 0;
        if how & !all != 0 || flags & !FLAGS != 0 || (directory && how != OPEN_DIRECTORY) {
            return Err(Errno::Inval);
        }
        Ok(Self {
            create: how & OPEN_CREATE != 0,
            exclusive: how & OPEN_EXCLUSIVE != 0,
            truncate: how & OPEN_TRUNCATE != 0,
            directory,
            reads: rights & RIGHT_READ != 0,
            writes: rights & RIGHT_WRITE != 0,
            flags: flags as u16,
        })
    }

    fn open(self, guest: &mut Guest<'_>, base: Ino, path: &str) -> CallResult<u32> {
        let host = guest.host();
        let fd = host.descriptors.free()?;
        let nodes = host.files.nodes();
        let place = nodes.resolve(base, path)?;
        let found = nodes.at(&place)?;
        let object = match found {
            Some(_) if self.create && self.exclusive => return Err(Errno::Exist.into()),
            Some(ino) => self.open_found(guest, ino)?,
            None if self.create => Object::File(self.file(create_file(guest, &place)?)),
            None => return Err(Errno::Noent.into()),
        };
        let host = guest.host();
        match &object {
            Object::File(file) => host.files.nodes().open(file.ino),
            Object::Directory(directory) => host.files.nodes().open(directory.ino),
            Object::Stream(_) => {}
        }
        host.descriptors.put(
            fd,
            Descriptor {
                object,
                flags: self.flags,
            },
        );
        Ok(fd)
    }

    fn open_found(self, guest: &mut Guest<'_>, ino: Ino) -> CallResult<Object> {
        match &guest.host().files.nodes().node(ino).kind {
            Kind::Directory(_) if self.writes || self.create || self.truncate => {
                Err(Errno::Isdir.into())
            }
            Kind::Directory(_) => Ok(Object::Directory(OpenDirectory::new(ino))),
            Kind::File(_) if self.directory => Err(Errno::Notdir.into()),
            Kind::File(content) if (self.writes || self.truncate) && !content.may_write() => {
                Err(Errno::Rofs.into())
            }
            Kind::File(_) => {
                if self.truncate {
                    files::resize(guest, ino, 0)?;
                }
                Ok(Object::File(self.file(ino)))
            }
        }
    }

    fn file(self, ino: Ino) -> OpenFile {
        OpenFile {
            ino,
            at: 0,
            reads: self.reads,
            writes: self.writes,
        }
    }
}

fn create_file(guest: &mut Guest<'_>, place: &Place<'_>) -> CallResult<Ino> {
    let name = place.name.filter(|_| !place.slash).ok_or(Errno::Isdir)?;
    guest.charge(NODE_FUEL)?;
    let host = guest.host();
    Ok(host
        .files
        .nodes()
        .create(place.directory, name, Kind::new_file, &mut host.limiter)?)
}

fn create_directory(guest: &mut Guest<'_>, base: Ino, path: &str) -> CallResult {
    guest.charge(NODE_FUEL)?;
    let host = guest.host();
    let nodes = host.files.nodes();
    let place = nodes.resolve(base, path)?;
    let name = place.name.ok_or(Errno::Exist)?;
    if nodes.child(place.directory, name)?.is_some() {
        return Err(Errno::Exist.into());
    }
    nodes.create(
        place.directory,
        name,
        Kind::new_directory,
        &mut host.limiter,
    )?;
    Ok(())
}

fn unlink(host: &mut Host, base: Ino, path: &str) -> CallResult {
    let nodes = host.files.nodes();
    Ok(nodes.unlink(&nodes.resolve(base, path)?, &mut host.limiter)?)
}

fn rename(guest: &mut Guest<'_>, from: (Ino, String), to: (Ino, String)) -> CallResult {
    let host = guest.host();
    let nodes = host.files.nodes();
    let from = nodes.resolve(from.0, &from.1)?;
    let to = nodes.resolve(to.0, &to.1)?;
    let renamed = nodes.renamed(&from, &to)?;
    guest.charge(renamed.visited * NAME_FUEL)?;
    let host = guest.host();
    Ok(host
        .files
        .nodes()
        .rename(&renamed, &from, &to, &mut host.limiter)?)
}
