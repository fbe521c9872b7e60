//! Reading and writing through descriptors, and other operations on open files.
//!
//! When a file grows, the memory limit is checked first, then fuel is charged, then the memory is
//! taken. A program that lacks either has changed nothing.

use super::MODULE;
use super::descriptors::{FLAG_APPEND, Object};
use super::errno::Errno;
use super::guest::{BYTE_FUEL, CallError, CallResult, Guest, call};
use super::host::Host;
use super::tree::{Chunks, Content, Ino, Kind};
use super::vectors::Vectors;
use crate::run::Termination;
use std::collections::TryReserveError;
use wasmtime::{Caller, Linker};

/// How many bytes of a file one call moves at most. A task can be stopped only between calls, so
/// this limits how long that takes.
pub(super) const MOVE_BYTES_MAX: u64 = 64 << 20;
/// The highest valid advice: `normal` is 0, `noreuse` is 5.
const ADVICE_MAX: u32 = 5;

pub(super) fn link(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    link_moves(linker)?;
    linker.func_wrap(
        MODULE,
        "fd_seek",
        |caller: Caller<'_, Host>, fd: u32, offset: i64, whence: u32, position: u32| {
            call(caller, |guest| seek(guest, fd, offset, whence, position))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_tell",
        |caller: Caller<'_, Host>, fd: u32, position: u32| {
            call(caller, |guest| {
                let at = guest
                    .host()
                    .descriptors
                    .file(fd, Errno::Spipe, Errno::Badf)?
                    .at;
                guest.write_u64(position, at)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_filestat_set_size",
        |caller: Caller<'_, Host>, fd: u32, size: u64| {
            call(caller, |guest| {
                let ino = writable(guest, fd, Errno::Inval)?;
                resize(guest, ino, size)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_allocate",
        |caller: Caller<'_, Host>, fd: u32, offset: u64, len: u64| {
            call(caller, |guest| allocate(guest, fd, offset, len))
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_advise",
        |caller: Caller<'_, Host>, fd: u32, _offset: u64, _len: u64, advice: u32| {
            call(caller, |guest| {
                guest
                    .host()
                    .descriptors
                    .file(fd, Errno::Spipe, Errno::Badf)?;
                if advice > ADVICE_MAX {
                    Err(Errno::Inval.into())
                } else {
                    Ok(())
                }
            })
        },
    )?;
    for name in ["fd_sync", "fd_datasync"] {
        linker.func_wrap(MODULE, name, |caller: Caller<'_, Host>, fd: u32| {
            call(caller, |guest| {
                match guest.host().descriptors.get(fd)?.object {
                    Object::Stream(_) => Err(Errno::Inval.into()),
                    Object::File(_) | Object::Directory(_) => Ok(()),
                }
            })
        })?;
    }
    Ok(())
}

fn link_moves(linker: &mut Linker<Host>) -> wasmtime::Result<()> {
    linker.func_wrap(
        MODULE,
        "fd_read",
        |caller: Caller<'_, Host>, fd: u32, vectors: u32, count: u32, moved: u32| {
            call(caller, |guest| {
                read(guest, fd, (vectors, count), None, moved)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_write",
        |caller: Caller<'_, Host>, fd: u32, vectors: u32, count: u32, moved: u32| {
            call(caller, |guest| {
                write(guest, fd, (vectors, count), None, moved)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_pread",
        |caller: Caller<'_, Host>, fd: u32, vectors: u32, count: u32, at: u64, moved: u32| {
            call(caller, |guest| {
                read(guest, fd, (vectors, count), Some(at), moved)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "fd_pwrite",
        |caller: Caller<'_, Host>, fd: u32, vectors: u32, count: u32, at: u64, moved: u32| {
            call(caller, |guest| {
                write(guest, fd, (vectors, count), Some(at), moved)
            })
        },
    )?;
    Ok(())
}

/// Reads at `at`, or at the descriptor's position, which then moves.
fn read(
    guest: &mut Guest<'_>,
    fd: u32,
    (list, count): (u32, u32),
    at: Option<u64>,
    moved: u32,
) -> CallResult {
    let file = match guest.host().descriptors.get(fd)?.object {
        Object::Stream(_) if at.is_some() => return Err(Errno::Spipe.into()),
        Object::Stream(stream) => {
            let vectors = Vectors::read(guest, list, count)?;
            guest.check(moved, 4)?;
            return stream.read(guest, vectors, moved);
        }
        Object::Directory(_) => return Err(Errno::Isdir.into()),
        Object::File(file) => file,
    };
    if !file.reads {
        return Err(Errno::Badf.into());
    }
    let vectors = Vectors::read(guest, list, count)?;
    guest.check(moved, 4)?;
    let start = at.unwrap_or(file.at);
    let left = guest
        .host()
        .files
        .nodes()
        .content(file.ino)?
        .len()
        .saturating_sub(start);
    let total = vectors.len().min(left).min(MOVE_BYTES_MAX);
    guest.charge(total * BYTE_FUEL)?;
    let (memory, host) = guest.split()?;
    let content = host.files.nodes().content(file.ino)?;
    let mut from = start;
    for range in vectors.parts(total as usize) {
        content.read(from, memory, range.clone(), &mut host.mappings);
        from += range.len() as u64;
    }
    if at.is_none() {
        host.descriptors.file(fd, Errno::Spipe, Errno::Badf)?.at = from;
    }
    guest.write_u32(moved, total as u32)
}

/// Writes at `at`, or at the descriptor's position, which then moves. If there is not enough room,
/// writes as much as fits.
fn write(
    guest: &mut Guest<'_>,
    fd: u32,
    (list, count): (u32, u32),
    at: Option<u64>,
    moved: u32,
) -> CallResult {
    let descriptor = guest.host().descriptors.get(fd)?;
    let appends = descriptor.flags & FLAG_APPEND != 0;
    let file = match descriptor.object {
        Object::Stream(_) if at.is_some() => return Err(Errno::Spipe.into()),
        Object::Stream(stream) => {
            let vectors = Vectors::read(guest, list, count)?;
            guest.check(moved, 4)?;
            return stream.write(guest, vectors, moved);
        }
        Object::File(file) if file.writes => file,
        Object::File(_) | Object::Directory(_) => return Err(Errno::Badf.into()),
    };
    let vectors = Vectors::read(guest, list, count)?;
    guest.check(moved, 4)?;
    copy_placed(guest, file.ino, u64::MAX)?;
    let size = guest.host().files.nodes().content(file.ino)?.len();
    let start = at.unwrap_or(if appends { size } else { file.at });
    let wanted = vectors.len().min(MOVE_BYTES_MAX);
    let total = make_room(guest, file.ino, start, wanted)?;
    let (memory, host) = guest.split()?;
    let mut to = start;
    if let Kind::File(Content::Written(chunks)) = &mut host.files.nodes().node_mut(file.ino).kind {
        for range in vectors.parts(total as usize) {
            let bytes = &memory[range];
            chunks.write(to, bytes).map_err(no_memory)?;
            to += bytes.len() as u64;
        }
    }
    if at.is_none() {
        host.descriptors.file(fd, Errno::Spipe, Errno::Badf)?.at = to;
    }
    guest.write_u32(moved, total as u32)
}

/// Grows a file for `wanted` bytes at `start`, or for as many as the memory limit allows. Charges
/// for them, and for the zeros before them. Returns how many bytes fit.
fn make_room(guest: &mut Guest<'_>, ino: Ino, start: u64, wanted: u64) -> CallResult<u64> {
    if wanted == 0 {
        return Ok(0);
    }
    let end = start
        .checked_add(wanted)
        .filter(|&end| i64::try_from(end).is_ok())
        .ok_or(Errno::Fbig)?;
    let host = guest.host();
    let size = host.files.nodes().content(ino)?.len();
    let end = end.min(size.saturating_add(host.limiter.left()));
    let total = end
        .checked_sub(start)
        .filter(|&total| total > 0)
        .ok_or(Errno::Nospc)?;
    guest.charge((total + start.saturating_sub(size)) * BYTE_FUEL)?;
    if end > size {
        grow(guest.host(), ino, size, end)?;
    }
    Ok(total)
}

fn allocate(guest: &mut Guest<'_>, fd: u32, offset: u64, len: u64) -> CallResult {
    // `det-2` must keep its wrong error for a directory.
    if guest.host().kernels.is_some() {
        guest
            .host()
            .descriptors
            .file(fd, Errno::Spipe, Errno::Badf)?;
    }
    let ino = writable(guest, fd, Errno::Spipe)?;
    let end = offset
        .checked_add(len)
        .filter(|_| len > 0)
        .ok_or(Errno::Inval)?;
    let size = guest.host().files.nodes().node(ino).kind.len();
    if end > size {
        resize(guest, ino, end)
    } else {
        Ok(())
    }
}

/// Truncates a file, or extends it with zeros.
pub(super) fn resize(guest: &mut Guest<'_>, ino: Ino, size: u64) -> CallResult {
    if i64::try_from(size).is_err() {
        return Err(Errno::Fbig.into());
    }
    copy_placed(guest, ino, size)?;
    let host = guest.host();
    let before = host.files.nodes().content(ino)?.len();
    let growth = size.saturating_sub(before);
    if growth > host.limiter.left() {
        return Err(Errno::Nospc.into());
    }
    guest.charge(growth * BYTE_FUEL)?;
    grow(guest.host(), ino, before, size)
}

/// If a file still shares its bytes with `/in`, gives it a copy of the first `len_max` of them.
fn copy_placed(guest: &mut Guest<'_>, ino: Ino, len_max: u64) -> CallResult {
    let host = guest.host();
    let Content::Placed(bytes) = host.files.nodes().content(ino)? else {
        return Ok(());
    };
    let len = len_max.min(bytes.len() as u64);
    let bytes = bytes.slice(0, len as usize);
    if len > host.limiter.left() {
        return Err(Errno::Nospc.into());
    }
    guest.charge(len * BYTE_FUEL)?;
    let host = guest.host();
    if !host.limiter.take(len) {
        return Err(Errno::Nospc.into());
    }
    let mut chunks = Chunks::default();
    chunks.set_len(len).map_err(no_memory)?;
    chunks.write(0, &bytes).map_err(no_memory)?;
    host.files.nodes().node_mut(ino).kind = Content::Written(chunks).into();
    Ok(())
}

/// Sets a file's length and updates the memory limit. The caller has checked that there is room.
fn grow(host: &mut Host, ino: Ino, before: u64, size: u64) -> CallResult {
    if !host.limiter.take(size.saturating_sub(before)) {
        return Err(Errno::Nospc.into());
    }
    host.limiter.release(before.saturating_sub(size));
    match &mut host.files.nodes().node_mut(ino).kind {
        Kind::File(Content::Written(chunks)) => chunks.set_len(size).map_err(no_memory),
        _ => Err(Errno::Rofs.into()),
    }
}

/// The limit allows the memory, but the machine does not have it. The task has no outcome.
fn no_memory(error: TryReserveError) -> CallError {
    CallError::Terminate(Termination::Host(format!("not enough memory for files: {error}")).into())
}

/// The file of a descriptor that may write. `stream` is the error for streams.
fn writable(guest: &mut Guest<'_>, fd: u32, stream: Errno) -> CallResult<Ino> {
    let file = guest.host().descriptors.file(fd, stream, Errno::Inval)?;
    if file.writes {
        Ok(file.ino)
    } else {
        Err(Errno::Inval.into())
    }
}

fn seek(guest: &mut Guest<'_>, fd: u32, offset: i64, whence: u32, position: u32) -> CallResult {
    let file = *guest
        .host()
        .descriptors
        .file(fd, Errno::Spipe, Errno::Badf)?;
    let from = match whence {
        0 => 0,
        1 => file.at,
        2 => guest.host().files.nodes().content(file.ino)?.len(),
        _ => return Err(Errno::Inval.into()),
    };
    let at = from
        .checked_add_signed(offset)
        .filter(|&at| i64::try_from(at).is_ok())
        .ok_or(Errno::Inval)?;
    guest.write_u64(position, at)?;
    guest
        .host()
        .descriptors
        .file(fd, Errno::Spipe, Errno::Badf)?
        .at = at;
    Ok(())
}
