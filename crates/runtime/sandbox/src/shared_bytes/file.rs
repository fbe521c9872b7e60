//! Unnamed files that nobody can change, and a view of their bytes.

#![expect(unsafe_code, reason = "there is no safe way to map a file")]

use super::Fill;
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use std::ffi::c_void;
use std::fs::File;
use std::io::{self, BufWriter};

/// The largest file that a runner may write. Images of memory count as files, and it can write to
/// no others.
#[cfg(target_os = "linux")]
pub(crate) const RUNNER_FILE_BYTES_MAX: u64 = 1 << 30;
#[cfg(target_os = "linux")]
const HUGE_PAGE: usize = 2 << 20;
/// Larger files are mostly models, which kernels read without a task's mapping. In a virtual
/// machine, that can take nearly twice as long from huge pages.
#[cfg(target_os = "linux")]
const HUGE_FILE_BYTES_MAX: usize = 64 << 20;

/// A file with the bytes that `fill` writes.
pub(crate) fn immutable(fill: Fill<'_>) -> io::Result<File> {
    let mut writer = BufWriter::with_capacity(64 << 10, crate::cache::unnamed()?);
    fill(&mut writer)?;
    let file = writer.into_inner()?;
    // A program that has taken over its runner must not change what other runners read.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{SealFlags, fcntl_add_seals};
        let seals = SealFlags::WRITE | SealFlags::SHRINK | SealFlags::GROW | SealFlags::SEAL;
        fcntl_add_seals(&file, seals)?;
    }
    Ok(file)
}

/// Asks the system to move a file to huge pages, unless it is there already. Each task then maps
/// and unmaps it faster. Measured: specs/protocol/memory.md §4.
#[cfg(target_os = "linux")]
pub(super) fn prefer_huge_pages(file: &File, len: usize) {
    if (4 * HUGE_PAGE..=HUGE_FILE_BYTES_MAX).contains(&len) {
        // Without them, tasks are only slower.
        let _ = use_huge_pages(file, len);
    }
}

#[cfg(target_os = "linux")]
fn use_huge_pages(file: &File, len: usize) -> io::Result<()> {
    // libc defines it only for glibc.
    const MADV_COLLAPSE: libc::c_int = 25;
    let room = len + HUGE_PAGE;
    let flags = MapFlags::PRIVATE;
    // SAFETY: all calls stay within addresses that the first one reserves, and nothing reads them.
    unsafe {
        let reserved = mmap(
            std::ptr::null_mut(),
            room,
            ProtFlags::empty(),
            flags,
            file,
            0,
        )?;
        let start = reserved.map_addr(|at| at.next_multiple_of(HUGE_PAGE));
        if mmap(
            start,
            len,
            ProtFlags::READ,
            flags | MapFlags::FIXED,
            file,
            0,
        )
        .is_ok()
        {
            libc::madvise(start, len, MADV_COLLAPSE);
        }
        Ok(munmap(reserved, room)?)
    }
}

/// A file that never changes, mapped for reading.
pub(super) struct MappedFile {
    file: File,
    start: *mut c_void,
    len: usize,
}

// SAFETY: the mapping belongs to no thread.
unsafe impl Send for MappedFile {}
// SAFETY: the mapping is only read.
unsafe impl Sync for MappedFile {}

impl MappedFile {
    pub(super) fn new(file: File, len: usize) -> io::Result<Self> {
        let anywhere = std::ptr::null_mut();
        // SAFETY: the system chooses unused addresses.
        let start = unsafe { mmap(anywhere, len, ProtFlags::READ, MapFlags::PRIVATE, &file, 0)? };
        Ok(Self { file, start, len })
    }

    pub(super) fn file(&self) -> &File {
        &self.file
    }

    pub(super) fn bytes(&self) -> &[u8] {
        // SAFETY: the mapping lives as long as `self`, and its file neither changes nor shrinks.
        unsafe { std::slice::from_raw_parts(self.start.cast(), self.len) }
    }
}

impl Drop for MappedFile {
    fn drop(&mut self) {
        // SAFETY: nothing borrows the bytes any more. A failure only leaves them mapped.
        let _ = unsafe { munmap(self.start, self.len) };
    }
}
