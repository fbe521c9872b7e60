//! A shortage means waiting, never a result. specs/protocol/journal.md §7.
//!
//! Only a missing or damaged input is final. A run, a read or a fetch that this device has failed
//! in another way is put aside with its [`Shortage`], and repeated at the next check of the device.
//! The protocol never learns of the failure, so it gives up no task and blames no worker.

use std::{
    io::{self, ErrorKind},
    os::unix::net::UnixStream,
};

/// What work waits for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    /// It can succeed only if the store has room for so many bytes.
    #[error("the store has no room for {0} more bytes")]
    Room(u64),
    /// Any other failure, in the system's words. Only another attempt shows whether it is over.
    #[error("{0}")]
    Device(String),
}

impl Shortage {
    /// Any room at all. What was taken a moment ago may be free again.
    const SOME_ROOM: Self = Self::Room(1);

    /// The shortage behind an error of the store. `None` if the data is missing or damaged.
    pub fn of(error: &io::Error) -> Option<Self> {
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::InvalidData | ErrorKind::UnexpectedEof => None,
            ErrorKind::QuotaExceeded if error.raw_os_error().is_none() => Some(Self::SOME_ROOM),
            _ => Some(Self::Device(error.to_string())),
        }
    }

    /// The same for work that has failed with this `room` before, so that it needs more.
    pub fn beyond(self, room: u64) -> Self {
        match self {
            Self::Room(bytes) => Self::Room(bytes.max(room.saturating_add(1))),
            device @ Self::Device(_) => device,
        }
    }

    /// The room without which another attempt is in vain, in bytes.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Room(bytes) => *bytes,
            Self::Device(_) => 0,
        }
    }
}

/// Fails if this process cannot open two more files, which serving a blob takes.
pub fn probe_descriptors() -> io::Result<()> {
    UnixStream::pair().map(drop)
}

/// Decides when a shortage has lasted so long that the device must stop working with other peers,
/// before they take it for a cheat.
#[derive(Debug, Default)]
pub struct Watch {
    has_probe_failed: bool,
    lasting: Option<Shortage>,
}

impl Watch {
    /// Takes a [probe](probe_descriptors), and what has failed the work for another peer twice.
    pub fn on_check(&mut self, probe: io::Result<()>, of_others: Option<Shortage>) {
        let had_failed = std::mem::replace(&mut self.has_probe_failed, probe.is_err());
        let of_probe = probe.err().filter(|_| had_failed);
        let lasting = of_probe
            .map(|error| Shortage::Device(error.to_string()))
            .or(of_others);
        match (&self.lasting, &lasting) {
            (None, Some(cause)) => tracing::warn!(%cause, "no work is accepted or handed out"),
            (Some(_), None) => tracing::info!("work continues"),
            _ => {}
        }
        self.lasting = lasting;
    }

    pub fn lasting(&self) -> Option<&Shortage> {
        self.lasting.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_blobs::store::{GetError, PutError};
    use pocketmesh_types::BlobId;

    #[test]
    fn only_missing_or_damaged_data_is_final() {
        let missing = GetError::Missing(BlobId::default());
        assert_eq!(Shortage::of(&missing.into()), None);
        let full = PutError::QuotaExceeded {
            needed_bytes: 9,
            quota_bytes: 8,
            pinned_bytes: 0,
        };
        assert_eq!(Shortage::of(&full.into()), Some(Shortage::SOME_ROOM));
        let unreadable = GetError::Io(io::Error::other("the disk is gone"));
        let cause = Shortage::Device("the disk is gone".into());
        assert_eq!(Shortage::of(&unreadable.into()), Some(cause));
    }

    #[test]
    fn a_device_stops_from_the_second_failed_probe_to_the_next_good_one() {
        let mut watch = Watch::default();
        let stops = [false, true, false, false, false, true].map(|is_good| {
            let probe = is_good.ok_or(io::Error::other("none left"));
            watch.on_check(probe, None);
            watch.lasting().is_some()
        });
        assert_eq!(stops, [false, false, false, true, true, false]);
    }
}
