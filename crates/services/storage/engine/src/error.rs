//! Why files cannot be stored or read. Each message ends with the next step.

use pocketmesh_types::PeerId;
use std::io;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "this device has no storage: begin with `pocketmesh storage init`, or bring yours back with `pocketmesh storage recover`"
    )]
    NoLocker,
    #[error("nothing is stored as {0}: `pocketmesh storage ls` lists the stored files")]
    NotFound(String),
    /// The request can never succeed as it is.
    #[error("{0}")]
    Invalid(String),
    #[error(
        "this device only reads the storage: make it the writer with `pocketmesh storage recover`"
    )]
    ReadOnly,
    #[error(
        "this device only reads the storage, because another device ({}) is its writer now: take over from it with `pocketmesh storage recover`",
        .0.short()
    )]
    OtherWriter(PeerId),
    #[error(
        "the storage has no keepers yet: it needs a chosen mesh in which three peers have run `pocketmesh keep space SIZE`, or all that you name with `pocketmesh storage with`"
    )]
    NoKeepers,
    #[error(
        "only {able} of the {needed} keepers that are needed take the data ({reason}): ask their owners, take the data back with `pocketmesh storage cancel`, or replace them with `pocketmesh storage check --replace`"
    )]
    NoQuorum {
        able: usize,
        needed: usize,
        reason: String,
    },
    /// Enough keepers would take the data if they could be reached.
    #[error(
        "only {able} of the {needed} keepers that are needed can be reached ({reason}): it goes on when they are back; `pocketmesh storage status` shows them"
    )]
    KeepersAway {
        able: usize,
        needed: usize,
        reason: String,
    },
    #[error(
        "too few keepers have confirmed {0}: keep the custodian online for the repair, and see `pocketmesh storage status`"
    )]
    Unconfirmed(String),
    /// The keepers have answered, so waiting does not help.
    #[error(
        "data is lost or damaged at the keepers ({0}): send the files again with `pocketmesh storage put`, or give them up with `pocketmesh storage rm`"
    )]
    Lost(String),
    #[error(
        "too few keepers give the data ({0}): `pocketmesh storage status` shows which must come back"
    )]
    Unreadable(String),
    #[error(
        "no peer in reach keeps anything for these words: check them and the network, or name a keeper with --from"
    )]
    NotKept,
    #[error(
        "the custodian has not taken the storage ({0}): check `pocketmesh fleet list` on both devices"
    )]
    NoCustodian(String),
    #[error("the disk of this device is full: free some space")]
    DiskFull,
    #[error(
        "the disk of this device has failed ({0}): check the folder `storage` in the data folder, and restart the daemon"
    )]
    Disk(String),
}

impl Error {
    /// Whether both have the same cause, whatever their details.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match self {
            Self::ReadOnly | Self::OtherWriter(_) => {
                matches!(other, Self::ReadOnly | Self::OtherWriter(_))
            }
            Self::NoQuorum { .. } | Self::KeepersAway { .. } => {
                matches!(other, Self::NoQuorum { .. } | Self::KeepersAway { .. })
            }
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        match error.kind() {
            StorageFull | QuotaExceeded | FileTooLarge => Self::DiskFull,
            _ => Self::Disk(error.to_string()),
        }
    }
}
