//! Puts shared bytes into a program's memory: mapped copy-on-write where possible, else copied.
//!
//! The program cannot tell the two apart. The engine does not know about the mappings, and would
//! leave them to the next task in the same slot. So each execution must end with
//! [`Mappings::clear`]. specs/protocol/memory.md §2.

use crate::shared_bytes::SharedBytes;
use pocketmesh_types::limits::WASM_PAGE_BYTES;
use std::fs::File;
use std::ops::Range;

/// A page of WebAssembly. It consists of whole pages of the system, whether these have 4, 16 or
/// 64 KiB.
pub(crate) const PAGE: usize = WASM_PAGE_BYTES as usize;
/// Mappings of one execution. Each may take two of the 65,530 that Linux allows a process.
const MAPPINGS_MAX: usize = 512;

/// The mappings in the memory of one execution.
pub(crate) struct Mappings {
    /// The size of the initial memory. Nothing is mapped there, because the engine keeps its own
    /// image of it from task to task.
    initial: usize,
    /// Later ones hide earlier ones.
    made: Vec<Mapping>,
}

struct Mapping {
    pages: Range<usize>,
    /// Where they are in their file.
    offset: usize,
}

impl Mappings {
    pub(crate) fn new(initial: u64) -> Self {
        Self {
            initial: usize::try_from(initial).unwrap_or(usize::MAX),
            made: Vec::new(),
        }
    }

    /// Has the effect of copying `bytes` to `at`. `memory` must be the program's whole memory.
    pub(crate) fn put(&mut self, memory: &mut [u8], at: usize, bytes: &SharedBytes) {
        let end = at + bytes.len();
        let mapped = self.map(memory, at, bytes).unwrap_or(end..end);
        memory[at..mapped.start].copy_from_slice(&bytes[..mapped.start - at]);
        memory[mapped.end..end].copy_from_slice(&bytes[mapped.end - at..]);
    }

    /// Maps the pages that `bytes` cover completely, and returns them.
    fn map(&mut self, memory: &mut [u8], at: usize, bytes: &SharedBytes) -> Option<Range<usize>> {
        let file = bytes.file()?;
        let pages = at.next_multiple_of(PAGE).max(self.initial)..(at + bytes.len()) / PAGE * PAGE;
        let is_aligned = at % PAGE == bytes.offset() % PAGE;
        if pages.is_empty() || !is_aligned || self.made.len() == MAPPINGS_MAX {
            return None;
        }
        let offset = bytes.offset() + (pages.start - at);
        replace(&mut memory[pages.clone()], Some((file, offset))).then(|| {
            self.made.push(Mapping {
                pages: pages.clone(),
                offset,
            });
            pages
        })
    }

    /// The offset in its file of the page that was last mapped to `at`. The program may have
    /// changed its copy since.
    pub(crate) fn offset_of(&self, at: usize) -> Option<usize> {
        let mapping = self.made.iter().rfind(|made| made.pages.contains(&at))?;
        Some(mapping.offset + (at - mapping.pages.start))
    }

    /// Removes all mappings, when the program has ended.
    pub(crate) fn clear(&mut self, memory: &mut [u8]) {
        if !std::mem::take(&mut self.made).is_empty() {
            replace(&mut memory[self.initial..], None);
        }
    }
}

/// Replaces pages of a program's memory with those of a file from an offset on, or with zeros.
/// Returns whether they now show the file.
#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "the engine has no call that maps a file into a memory"
)]
fn replace(pages: &mut [u8], source: Option<(&File, usize)>) -> bool {
    use rustix::mm::{MapFlags, ProtFlags, mmap, mmap_anonymous};
    // SAFETY: it only returns a number. rustix would ask the system, which the seals forbid.
    if unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize > PAGE {
        return false;
    }
    let len = pages.len();
    let start = pages.as_mut_ptr().cast();
    let access = ProtFlags::READ | ProtFlags::WRITE;
    let flags = MapFlags::PRIVATE | MapFlags::FIXED | MapFlags::NORESERVE;
    // SAFETY: these are whole pages of a private mapping of the engine, and nothing else borrows
    // them. They stay private, readable and writable. The file covers them, and never changes.
    unsafe {
        if let Some((file, offset)) = source
            && mmap(start, len, access, flags, file, offset as u64).is_ok()
        {
            return true;
        }
        // A call that failed may have left a hole. Neither that nor a file may stay in a slot, and
        // a panic would be caught.
        if mmap_anonymous(start, len, access, flags).is_err() {
            std::process::abort();
        }
    }
    false
}

#[cfg(not(target_os = "linux"))]
fn replace(_: &mut [u8], _: Option<(&File, usize)>) -> bool {
    false
}
