//! Why a daemon did not start, or stopped by itself.

use crate::{disk::recover::RecoverError, driver::LoopError};
use pocketmesh_api::BindError;
use pocketmesh_home::{KeyError, PlaceError, mesh::MeshError};
use pocketmesh_local::sandbox;
use pocketmesh_network::StartError;
use pocketmesh_store::{index, journal};
use std::{io, path::PathBuf};

/// Why a daemon did not start, or stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Mesh(#[from] MeshError),
    /// The text is not an address.
    #[error("{0:?} is not an address: give /ip4/ADDRESS/tcp/PORT, with or without /p2p/PEER")]
    Address(String),
    #[error(transparent)]
    Journal(#[from] journal::OpenError),
    #[error(transparent)]
    Index(#[from] index::OpenError),
    #[error("failed to use the index: {0}")]
    Tree(#[from] index::UseError),
    #[error("failed to upgrade the data folder ({0}): check that its disk has free space")]
    Upgrade(journal::BoxError),
    #[error("failed to write to {path} ({1}): check its permissions", path = .0.display())]
    Results(PathBuf, io::Error),
    #[error(transparent)]
    Blobs(#[from] pocketmesh_blobs::store::OpenError),
    #[error(transparent)]
    Sandbox(#[from] sandbox::StartError),
    #[error(transparent)]
    Network(#[from] StartError),
    #[error(transparent)]
    Place(#[from] PlaceError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error("failed to get random numbers from the system: {0}")]
    Entropy(getrandom::Error),
    #[error(transparent)]
    Loop(#[from] LoopError),
}

impl From<RecoverError> for RunError {
    fn from(error: RecoverError) -> Self {
        match error {
            RecoverError::Key(error) => error.into(),
            RecoverError::Journal(error) => error.into(),
            RecoverError::Index(error) => error.into(),
        }
    }
}
