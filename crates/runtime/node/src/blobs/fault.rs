//! Why a blob or a tree of files could not be fetched, and what the log says about it.

use super::Holders;
use crate::{blobs::trees, shortage::Shortage};
use pocketmesh_blobs::store::{GetError, PutError};
use pocketmesh_types::{BlobId, Output, PeerId, limits};

/// Why a blob or a tree of files was not fetched.
#[derive(Debug, thiserror::Error)]
pub enum ItemFault {
    /// The blob, the list or one of the files is missing. The failed fetch was logged before.
    #[error("it is not available, or not all of it")]
    Missing,
    /// No peer is to blame.
    #[error(transparent)]
    Shortage(Shortage),
    #[error(
        "its list has {} bytes, more than the {} that a list may have",
        .0.len, limits::TREE_BYTES_MAX
    )]
    LongList(Output),
    /// The list is malformed. None of its files was fetched.
    #[error(transparent)]
    List(trees::ReadError),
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

impl From<PutError> for ItemFault {
    fn from(error: PutError) -> Self {
        match error {
            PutError::QuotaExceeded { needed_bytes, .. } => {
                Self::Shortage(Shortage::Room(needed_bytes))
            }
            PutError::Io(_) | PutError::Removed(_) => {
                Self::Shortage(Shortage::Device(error.to_string()))
            }
            PutError::TooLong { .. } | PutError::WrongHash { .. } => Self::Missing,
        }
    }
}

impl From<trees::ReadError> for ItemFault {
    fn from(error: trees::ReadError) -> Self {
        match error {
            trees::ReadError::Blob(GetError::Io(error)) => {
                Shortage::of(&error).map_or(Self::Missing, Self::Shortage)
            }
            error => Self::List(error),
        }
    }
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
            Self::Shortage(shortage) => tracing::warn!(
                %shortage,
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
