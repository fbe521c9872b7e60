//! The allocator of the static binary: that of its C library, except for large blocks of zeros.
//!
//! Zig's `calloc` writes every byte. sled asks for 30 MiB of zeros and uses almost none, so an idle
//! daemon would hold five times the memory that it needs.

#![expect(unsafe_code, reason = "an allocator hands out raw memory")]

use std::alloc::{GlobalAlloc, Layout, System};

/// Smaller blocks are cleared sooner than the system can replace their pages. *Guess*.
const LARGE_BYTES: usize = 256 << 10;

#[global_allocator]
static ALLOCATOR: LazyZeros = LazyZeros;

/// Lets the system provide pages of zeros when they are first used.
struct LazyZeros;

// SAFETY: every block is one of `System`, with the caller's layout.
unsafe impl GlobalAlloc for LazyZeros {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees are the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's guarantees are the same.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, len: usize) -> *mut u8 {
        // SAFETY: the caller's guarantees are the same.
        unsafe { System.realloc(block, layout, len) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees are the same, and nobody else has a new block.
        unsafe {
            if layout.size() < LARGE_BYTES {
                return System.alloc_zeroed(layout);
            }
            let block = System.alloc(layout);
            if !block.is_null() {
                clear(block, layout.size());
            }
            block
        }
    }
}

/// Sets `len` bytes to zero. Whole pages among them return to the system instead.
///
/// # Safety
///
/// The bytes must be the caller's, and in private anonymous memory, as the heap is.
unsafe fn clear(block: *mut u8, len: usize) {
    let page = page_size();
    let head = (block.addr().wrapping_neg() % page).min(len);
    let pages = (len - head) / page * page;
    // SAFETY: all three ranges lie within the block, and such pages come back as zeros.
    unsafe {
        if libc::madvise(block.add(head).cast(), pages, libc::MADV_DONTNEED) != 0 {
            return block.write_bytes(0, len);
        }
        block.write_bytes(0, head);
        block.add(head + pages).write_bytes(0, len - head - pages);
    }
}

fn page_size() -> usize {
    // SAFETY: this call only reads a number, which every system has.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_given_bytes_are_cleared() {
        let page = page_size();
        let edges = [0, 1, page - 1, page, page + 1, 3 * page, 3 * page + 7];
        for (offset, len) in edges.into_iter().flat_map(|at| edges.map(|len| (at, len))) {
            let mut bytes = vec![1u8; 8 * page];
            let start = bytes.as_ptr().align_offset(page) + offset;
            // SAFETY: the range lies within the vector.
            unsafe { clear(bytes.as_mut_ptr().add(start), len) };
            let mut expected = vec![1; bytes.len()];
            expected[start..][..len].fill(0);
            assert!(bytes == expected, "{len} bytes at {offset}");
        }
    }
}
