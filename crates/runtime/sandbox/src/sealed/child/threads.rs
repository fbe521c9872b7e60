//! How many threads the parent allows this runner's kernels right now. See `parent/cores.rs`.

use rustix::mm::{MapFlags, ProtFlags, mmap};
use std::fs::File;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

static ALLOWED: OnceLock<&AtomicU8> = OnceLock::new();

pub(super) fn allowed() -> usize {
    ALLOWED.get().map_or(1, |count| count.load(Relaxed).into())
}

#[expect(unsafe_code, reason = "there is no safe way to map a file")]
pub(super) fn follow(file: File) -> io::Result<()> {
    // SAFETY: the file has this byte, and the mapping stays for life. It is only loaded from.
    let count = unsafe {
        &*mmap(
            std::ptr::null_mut(),
            1,
            ProtFlags::READ,
            MapFlags::SHARED,
            file,
            0,
        )?
        .cast()
    };
    ALLOWED.get_or_init(|| count);
    Ok(())
}
