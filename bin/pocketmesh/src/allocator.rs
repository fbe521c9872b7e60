//! The allocator of the static binary: that of its C library, except for large blocks.
//!
//! Zig's `malloc` asks the system for each block above 32 KiB, so every buffer of a transfer would
//! begin with page faults. Its `calloc` writes every byte, so an idle daemon would hold the 30 MiB
//! of zeros that sled asks for and hardly uses.

#![expect(unsafe_code, reason = "an allocator hands out raw memory")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering};

/// Blocks of this size and more are large.
const LARGE_BYTES: usize = 32 << 10;
/// Large blocks are rounded up to this many powers of two, so up to 4 MiB.
const CLASSES: usize = 8;
/// The free blocks that are kept of each class: 23 MiB at most. A transfer has many frames of 64
/// KiB under way, and several parts of just over 256 KiB. *Guess*.
const SPARES: [usize; CLASSES] = [2, SPARES_MAX, 2, 2, 8, 2, 2, 2];
const SPARES_MAX: usize = 64;
/// The alignment of the blocks of a class.
const ALIGN: usize = 16;

#[global_allocator]
static ALLOCATOR: Recycling = Recycling::new();

/// Uses large blocks again, and lets the system provide pages of zeros when they are first used.
struct Recycling([[AtomicPtr<u8>; SPARES_MAX]; CLASSES]);

impl Recycling {
    const fn new() -> Self {
        Self([const { [const { AtomicPtr::new(ptr::null_mut()) }; SPARES_MAX] }; CLASSES])
    }

    /// The places for free blocks of this layout. A block that has no class has none.
    fn spares(&self, layout: Layout) -> &[AtomicPtr<u8>] {
        class(layout).map_or(&[], |class| &self.0[class][..SPARES[class]])
    }

    fn take_spare(&self, layout: Layout) -> Option<*mut u8> {
        let take = |spare: &AtomicPtr<u8>| spare.swap(ptr::null_mut(), Ordering::Acquire);
        let mut blocks = self
            .spares(layout)
            .iter()
            .filter(|spare| !is_empty(spare))
            .map(take);
        blocks.find(|block| !block.is_null())
    }
}

// SAFETY: every block is one of `System`, with the `rounded` layout, and has one owner at a time.
// The callers' guarantees are those that `System` needs.
unsafe impl GlobalAlloc for Recycling {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        let new = || unsafe { System.alloc(rounded(layout)) };
        self.take_spare(layout).unwrap_or_else(new)
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let keep = |spare: &AtomicPtr<u8>| {
            spare.compare_exchange(ptr::null_mut(), block, Ordering::Release, Ordering::Relaxed)
        };
        let mut places = self.spares(layout).iter().filter(|spare| is_empty(spare));
        if places.all(|spare| keep(spare).is_err()) {
            // SAFETY: see above.
            unsafe { System.dealloc(block, rounded(layout)) }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, len: usize) -> *mut u8 {
        // SAFETY: see above; the caller also promises that the new layout is valid.
        unsafe {
            let new = Layout::from_size_align_unchecked(len, old.align());
            match (class(old), class(new)) {
                (None, None) => return System.realloc(block, old, len),
                (before, after) if before == after => return block,
                _ => {}
            }
            let moved = self.alloc(new);
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, old.size().min(len));
                self.dealloc(block, old);
            }
            moved
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above; nobody else has a block that was just taken.
        unsafe {
            if layout.size() < LARGE_BYTES {
                return System.alloc_zeroed(layout);
            }
            if let Some(block) = self.take_spare(layout) {
                block.write_bytes(0, layout.size());
                return block;
            }
            let block = System.alloc(rounded(layout));
            if !block.is_null() {
                clear(block, layout.size());
            }
            block
        }
    }
}

/// Only a hint, but cheaper than trying to exchange the block.
fn is_empty(spare: &AtomicPtr<u8>) -> bool {
    spare.load(Ordering::Relaxed).is_null()
}

/// The class of a block. `None` if it is too small, too large or too strictly aligned to be kept.
fn class(layout: Layout) -> Option<usize> {
    if layout.size() < LARGE_BYTES || layout.align() > ALIGN {
        return None;
    }
    let class = (layout.size().next_power_of_two() / LARGE_BYTES).ilog2() as usize;
    (class < CLASSES).then_some(class)
}

/// The layout with which a block is requested from the system.
fn rounded(layout: Layout) -> Layout {
    let of_class = |class| Layout::from_size_align(LARGE_BYTES << class, ALIGN).ok();
    class(layout).and_then(of_class).unwrap_or(layout)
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
    use std::slice;

    /// Sizes on both sides of the smallest class, of one in between, and of the largest.
    fn layouts(align: usize) -> impl Iterator<Item = Layout> {
        let edges = [0, 1, CLASSES - 1].map(|class| LARGE_BYTES << class);
        let sizes = edges.into_iter().flat_map(|at| [at - 1, at, at + 1]);
        sizes.map(move |size| Layout::from_size_align(size, align).expect("a layout"))
    }

    #[test]
    fn blocks_begin_as_zeros_and_keep_their_bytes_when_they_change_size() {
        let allocator = Recycling::new();
        for old in layouts(1).chain(layouts(ALIGN)).chain(layouts(4 * ALIGN)) {
            for new in layouts(old.align()) {
                // SAFETY: each block is used within its layout, and freed once.
                unsafe {
                    let block = allocator.alloc_zeroed(old);
                    assert!(slice::from_raw_parts(block, old.size()) == vec![0; old.size()]);
                    block.write_bytes(1, old.size());
                    let block = allocator.realloc(block, old, new.size());
                    let kept = old.size().min(new.size());
                    assert!(slice::from_raw_parts(block, kept) == vec![1; kept]);
                    assert!(block.addr().is_multiple_of(old.align()));
                    block.write_bytes(2, new.size());
                    allocator.dealloc(block, new);
                }
            }
        }
    }

    #[test]
    fn only_a_few_free_blocks_are_kept_and_each_is_handed_out_once() {
        let allocator = Recycling::new();
        let layout = Layout::new::<[u8; 3 * LARGE_BYTES]>();
        // SAFETY: the layout is not empty.
        let blocks = [(); SPARES[2] + 1].map(|()| unsafe { allocator.alloc(layout) });
        for block in blocks {
            // SAFETY: each block is freed once.
            unsafe { allocator.dealloc(block, layout) };
        }
        let kept = std::iter::from_fn(|| allocator.take_spare(layout));
        assert_eq!(kept.collect::<Vec<_>>(), blocks[..SPARES[2]]);
    }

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
