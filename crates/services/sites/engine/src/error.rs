//! Why a site cannot be published, fetched or read.

use pocketmesh_blobs::{FetchError, store::GetError};
use std::io;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("this device has no such site: `pocketmesh site list` shows its sites")]
    NotFound,
    /// The request can never succeed as it is.
    #[error("{0}")]
    Invalid(String),
    #[error("no peer in reach serves this site: check what you typed, and `pocketmesh peers list`")]
    NotServed,
    #[error("its publisher has removed this site; only `site publish` brings it back")]
    Removed,
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("{0}: publish the site again")]
    Missing(#[from] GetError),
    #[error(
        "the disk has failed ({0}): check its free space, and the folder `sites` in the data folder"
    )]
    Disk(#[from] io::Error),
}
