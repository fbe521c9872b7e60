//! Why a change of the configuration fails.

use crate::{OpenError, address, config};
use pocketmesh_store::journal::BoxError;
use std::io;
use std::path::PathBuf;

/// Why the configuration was not changed.
#[derive(Debug, thiserror::Error)]
pub enum EditError {
    /// The text is not an address.
    #[error(transparent)]
    Address(#[from] address::AddressError),
    #[error("{0} is not in the bootstrap list: `pocketmesh bootstrap list` shows it")]
    NotThere(String),
    #[error("the bootstrap list is full: remove an address with `pocketmesh bootstrap rm`")]
    ListFull,
    /// The folder cannot move, because its credit and its peers are in its network.
    #[error(
        "the data folder {dir} belongs to the network `{actual}`, not to `{wanted}`, and has met \
         peers there: run `pocketmesh mesh leave` first, or use another --data-dir for that one",
        dir = .dir.display()
    )]
    Settled {
        dir: PathBuf,
        actual: String,
        wanted: String,
    },
    #[error("cannot tell whether this peer has met others ({0}): use another --data-dir")]
    History(#[source] BoxError),
    #[error("there is no setting `{0}`: `pocketmesh config list` shows all")]
    NoSetting(String),
    /// A key lacks its section, or has the wrong one. These keys have the same name.
    #[error("there is no such setting: write `{}`", .0.join("` or `"))]
    Section(Vec<String>),
    #[error("only {left} % of this device are left to give: give less, or lower another share")]
    ShareTooLarge { left: u32 },
    #[error("that is this device, whose own jobs come first anyway: name another peer")]
    SupportOfSelf,
    #[error(
        "this device has joined a chain, which would cash the gift: give from another --data-dir"
    )]
    SupportOnChain,
    /// A setting cannot have this value.
    #[error("{0}")]
    Value(String),
    #[error("{} would become larger than {}", .0.display(), config::FILE)]
    TooLarge(PathBuf),
    /// The configuration is invalid, or would become so.
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("failed to write {path}: {error}", path = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}
