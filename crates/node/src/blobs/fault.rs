//! Why a blob or a tree of files could not be fetched, and what the log says about it.

use super::Holders;
use crate::blobs::trees;
use pocketmesh_types::{BlobId, Output, PeerId, limits};

/// Why a blob or a tree of files was not fetched.
#[derive(Debug, thiserror::Error)]
pub enum ItemFault {
    /// The blob, the list or one of the files is missing. The failed fetch was logged before.
    #[error("it is not available, or not all of it")]
    Missing,
    #[error("the store has no room for {0} more bytes")]
    NoRoom(u64),
    #[error(
        "its list has {} bytes, more than the {} that a list may have",
        .0.len, limits::TREE_BYTES_MAX
    )]
    LongList(Output),
    /// The list is malformed. None of its files was fetched.
    #[error(transparent)]
    List(#[from] trees::ReadError),
    /// The files are larger than the task may hold.
    #[error(
        "the files of list {list} have {bytes} bytes, more than the {files_max} that they may have"
    )]
    TooLarge {
        list: BlobId,
        bytes: u64,
        files_max: u64,
    },
}

impl ItemFault {
    /// A malformed list is the fault of the peer that named it. That is most likely the first
    /// holder, so the log names it.
    pub fn log(&self, holders: &Holders) {
        let from = holders
            .from
            .first()
            .map(PeerId::to_string)
            .unwrap_or_default();
        match self {
            Self::Missing => {}
            Self::NoRoom(bytes) => tracing::warn!(
                bytes,
                "no room for the data of a job: free some space if the disk is full, or allow \
                 more with `pocketmesh config set storage.quota SIZE`"
            ),
            Self::LongList(_) | Self::List(_) => {
                tracing::warn!(from, error = %self, "refused a tree of files")
            }
            Self::TooLarge { .. } => {
                tracing::debug!(from, error = %self, "refused a tree of files")
            }
        }
    }
}
