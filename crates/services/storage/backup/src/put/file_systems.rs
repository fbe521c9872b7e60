//! Finds the files whose times say nothing about their bytes. All calls block.

use std::{collections::BTreeMap, fs::Metadata, os::unix::fs::MetadataExt, path::Path};

// From Linux's `magic.h`.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58f6;
const HUGETLBFS: u32 = 0x9584_58f6;

/// Asks each file system of a walk only once. A source may span several.
#[derive(Default)]
pub struct FileSystems {
    /// By the number of the device.
    is_in_memory: BTreeMap<u64, bool>,
}

impl FileSystems {
    /// Whether a write through a memory map may leave a file's times unchanged, however old they
    /// are. The kernel notices only the first write to a page since it wrote that page back, and a
    /// file system in memory writes nothing back.
    pub fn hides_writes(&mut self, place: &Path, about: &Metadata) -> bool {
        if !about.is_file() {
            return false;
        }
        if let Some(&known) = self.is_in_memory.get(&about.dev()) {
            return known;
        }
        let Ok(system) = rustix::fs::statfs(place) else {
            // Reading a file in vain loses nothing.
            return true;
        };
        // The field's type differs between platforms.
        let kind: u32 = system.f_type as _;
        let is_in_memory = matches!(kind, TMPFS | RAMFS | HUGETLBFS);
        self.is_in_memory.insert(about.dev(), is_in_memory);
        is_in_memory
    }
}
