//! How a provider can fail, and how a fetch can fail.

use crate::store::PutError;
use pocketmesh_types::{BlobId, PeerId};
use std::{collections::BTreeMap, io};

/// How a provider failed. Its stream has been dropped.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// It does not have the blob, or does not give it to us.
    #[error("does not have it")]
    NotHere,
    #[error("cannot be reached: {0}")]
    Unreachable(#[source] io::Error),
    #[error("announced a length of {announced} bytes instead of {wanted}")]
    WrongLength { announced: u64, wanted: u64 },
    /// The blob is longer than we want.
    #[error("announced a length of {len} bytes, and at most {max_bytes} are wanted")]
    TooLong { len: u64, max_bytes: u64 },
    #[error("sent wrong bytes at group {group}")]
    WrongBytes {
        /// The index of the group, in units of 16 KiB.
        group: u32,
    },
    #[error("sent an invalid answer to a blob request")]
    Malformed,
    #[error("closed the stream")]
    CutShort,
    /// It has stopped sending, on all of its streams.
    #[error("stalled")]
    Stalled,
    #[error("does not answer")]
    Unresponsive,
    #[error("was lost: {0}")]
    Stream(#[source] io::Error),
}

impl Fault {
    /// Whether no honest peer could cause this fault, even with a failing disk or connection.
    pub fn is_lie(&self) -> bool {
        matches!(self, Self::WrongBytes { .. } | Self::Malformed)
    }

    /// Whether a retry may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable(error) => error.kind() != io::ErrorKind::PermissionDenied,
            Self::NotHere => true,
            _ => self.is_silence(),
        }
    }

    /// Whether the provider gave no usable answer, for whatever reason.
    pub fn is_silence(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(_)
                | Self::CutShort
                | Self::Stalled
                | Self::Unresponsive
                | Self::Stream(_)
        )
    }
}

/// Why a fetch failed. Verified data is kept, and the next fetch continues from there.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("failed to fetch blob {id}: {}", describe(.faults))]
    NotHere {
        id: BlobId,
        /// The fault of each provider.
        faults: BTreeMap<PeerId, Fault>,
    },
    #[error("the blob has {len} bytes, and at most {max_bytes} are wanted")]
    TooLong { len: u64, max_bytes: u64 },
    /// Our own store failed.
    #[error(transparent)]
    Store(#[from] PutError),
}

impl FetchError {
    /// The peers that sent data which no honest peer could have sent.
    pub fn liars(&self) -> Vec<PeerId> {
        match self {
            Self::NotHere { faults, .. } => liars(faults),
            _ => Vec::new(),
        }
    }
}

/// The peers whose fault proves dishonesty.
pub(super) fn liars(faults: &BTreeMap<PeerId, Fault>) -> Vec<PeerId> {
    faults
        .iter()
        .filter(|(_, fault)| fault.is_lie())
        .map(|(peer, _)| *peer)
        .collect()
}

/// Describes the most telling fault, and the number of providers that were asked.
fn describe(faults: &BTreeMap<PeerId, Fault>) -> String {
    let lie_first = faults
        .iter()
        .max_by_key(|(_, fault)| (fault.is_lie(), !matches!(fault, Fault::NotHere)));
    match lie_first {
        None => "no peer is known to have it".into(),
        Some((peer, fault)) if faults.len() == 1 => format!("peer {peer} {fault}"),
        Some((peer, fault)) => format!("of {} peers that were asked, {peer} {fault}", faults.len()),
    }
}
