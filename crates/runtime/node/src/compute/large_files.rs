//! Finds the large file of an own job, and the one that a neighbour asks for.
//! specs/protocol/sources.md.
//!
//! Both block on the store.

use crate::blobs::{ANNOUNCED_BYTES_MIN, Exchange, trees};
use pocketmesh_blobs::Store;
use pocketmesh_home::Config;
use pocketmesh_host::runner::owner_of_named_blobs;
use pocketmesh_protocol::Peer;
use pocketmesh_types::{BlobId, Output, PeerId};
use pocketmesh_wire::message::FileQuery;

/// The largest file of a list, unless it arrives sooner than a search for its holders would end.
pub fn largest(store: &Store, list: Output) -> Option<BlobId> {
    let tree = trees::read(store, list).ok()?;
    let contents = tree.files().iter().map(|file| file.content);
    let largest = contents.max_by_key(|content| content.len)?;
    (largest.len >= ANNOUNCED_BYTES_MIN).then_some(largest.id)
}

/// Of which files a neighbour may learn.
pub enum Insight {
    /// It is a member of our fleet, and may send the other `members` here to fetch a file.
    All {
        members: Vec<PeerId>,
    },
    AnnouncedAndNamed,
    Announced,
    Nothing,
}

impl Insight {
    pub fn of(asker: PeerId, peer: &Peer, config: &Config) -> Self {
        if peer.is_member(&asker) {
            let others = peer
                .compatible_peers()
                .filter(|&it| *it != asker && peer.is_member(it));
            Self::All {
                members: others.copied().collect(),
            }
        } else if config.provide.private {
            Self::Nothing
        } else if config.jobs.fleet_only {
            Self::Announced
        } else {
            Self::AnnouncedAndNamed
        }
    }
}

/// The file that a query means, if this device has it and the asker may know that.
pub fn search(
    store: &Store,
    exchange: &Exchange,
    asker: PeerId,
    query: FileQuery,
    insight: Insight,
) -> Option<BlobId> {
    let mut files = store.large(ANNOUNCED_BYTES_MIN).into_iter();
    let file = files.find(|&file| FileQuery::new(asker, query.job, file) == query)?;
    let is_announced = exchange.announcements.contains(file);
    let is_public = match insight {
        Insight::All { members } => {
            // Without a promise they count as strangers, whom a private device does not serve.
            for member in members {
                exchange.promise(member, store.len(file)?);
            }
            return Some(file);
        }
        Insight::AnnouncedAndNamed => {
            is_announced || store.pinned_by(owner_of_named_blobs()).contains(&file)
        }
        Insight::Announced => is_announced,
        Insight::Nothing => false,
    };
    // A reply must never tell more than an attempt to download the file would.
    if !(is_public && exchange.admits(asker, file)) {
        return None;
    }
    exchange.expect_fetchers();
    Some(file)
}
