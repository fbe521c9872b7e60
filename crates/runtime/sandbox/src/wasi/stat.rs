//! Information about files and directories. All times are the task's start and cannot be changed.

use super::MODULE;
use super::descriptors::Object;
use super::errno::Errno;
use super::guest::{CallResult, Guest, call};
use super::host::Host;
use super::lookups::Purpose;
use super::paths;
use super::tree::{Ino, Kind};
use wasmtime::{Caller, Linker};

/// The type "unknown", so neither a terminal nor a file. C libraries then buffer output in blocks.
pub(super) const FILETYPE_STREAM: u8 = 0;
pub(super) const FILETYPE_DIRECTORY: u8 = 3;
pub(super) const FILETYPE_FILE: u8 = 4;

/// The device number of files. Streams are on device 0.
const DEVICE: u64 = 1;
const STAT_BYTES: u32 = 64;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "fd_filestat_get",
        |caller: Caller<'_, Host>, fd: u32, stat: u32| {
            call(caller, |guest| of_descriptor(guest, fd, stat))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_filestat_get",
        |caller: Caller<'_, Host>, fd: u32, _lookup: u32, path: u32, len: u32, stat: u32| {
            call(caller, |guest| {
                let (base, path) = paths::read(guest, fd, path, len, Purpose::Test)?;
                guest.check(stat, STAT_BYTES)?;
                let ino = guest.host().files.nodes().find(base, &path)?;
                write(guest, ino, stat)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_filestat_set_times",
        |caller: Caller<'_, Host>, fd: u32, _accessed: u64, _modified: u64, which: u32| {
            call(caller, |guest| {
                let ino = match &guest.host().descriptors.get(fd)?.object {
                    Object::Stream(_) => return Err(Errno::Notsup.into()),
                    Object::File(file) => file.ino,
                    Object::Directory(directory) => directory.ino,
                };
                set_times(guest, ino, which)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "path_filestat_set_times",
        |caller: Caller<'_, Host>,
         fd: u32,
         _lookup: u32,
         path: u32,
         len: u32,
         _accessed: u64,
         _modified: u64,
         which: u32| {
            call(caller, |guest| {
                let (base, path) = paths::read(guest, fd, path, len, Purpose::Test)?;
                let ino = guest.host().files.nodes().find(base, &path)?;
                set_times(guest, ino, which)
            })
        },
    )?;
    Ok(())
}

fn of_descriptor(guest: &mut Guest<'_>, fd: u32, at: u32) -> CallResult {
    let ino = match &guest.host().descriptors.get(fd)?.object {
        // Device 0, the descriptor number as inode, no size and no times.
        &Object::Stream(stream) => {
            return guest.write(at, &stat(0, stream as u64, FILETYPE_STREAM, 0, 0));
        }
        Object::File(file) => file.ino,
        Object::Directory(directory) => directory.ino,
    };
    write(guest, ino, at)
}

fn write(guest: &mut Guest<'_>, ino: Ino, at: u32) -> CallResult {
    let host = guest.host();
    let nodes = host.files.nodes();
    let kind = &nodes.node(ino).kind;
    let len = nodes.withheld_len(ino).unwrap_or_else(|| kind.len());
    let bytes = stat(DEVICE, ino, filetype(kind), len, host.clocks.start());
    guest.write(at, &bytes)
}

pub(super) fn filetype(kind: &Kind) -> u8 {
    match kind {
        Kind::File(_) => FILETYPE_FILE,
        Kind::Directory(_) => FILETYPE_DIRECTORY,
    }
}

fn stat(device: u64, ino: u64, filetype: u8, size: u64, time: u64) -> [u8; STAT_BYTES as usize] {
    let mut bytes = [0; STAT_BYTES as usize];
    let links = 1;
    for (field, value) in [device, ino, filetype.into(), links, size, time, time, time]
        .into_iter()
        .enumerate()
    {
        bytes[field * 8..][..8].copy_from_slice(&value.to_le_bytes());
    }
    bytes
}

/// Checks whether times could be set, and changes nothing. The bits of `which` are: accessed,
/// accessed now, modified, modified now.
fn set_times(guest: &mut Guest<'_>, ino: Ino, which: u32) -> CallResult {
    if which > 0b1111 || which & 0b11 == 0b11 || which & 0b1100 == 0b1100 {
        return Err(Errno::Inval.into());
    }
    let may_write = match &guest.host().files.nodes().node(ino).kind {
        Kind::File(content) => content.may_write(),
        Kind::Directory(directory) => directory.may_write,
    };
    if may_write {
        Ok(())
    } else {
        Err(Errno::Rofs.into())
    }
}
