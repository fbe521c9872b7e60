//! Tells from the place of a file's bytes whether it is lost.

use pocketmesh_storage::Extent;
use pocketmesh_storage_api::storage::StoredFile;
use std::collections::HashSet;

pub(super) type LostPacks = HashSet<u64>;

/// The fields of a row that follow from where its bytes are.
pub(super) fn with_extents(extents: &[Extent], lost: &LostPacks) -> StoredFile {
    StoredFile {
        is_lost: extents.iter().any(|Extent(pack, ..)| lost.contains(pack)),
        // Half of a random id is enough to sort by, and fits the numbers of JavaScript.
        position: extents
            .first()
            .map(|&Extent(pack, offset, _)| (pack as u32, offset)),
        ..StoredFile::default()
    }
}
