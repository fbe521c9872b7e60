//! The owner's consent, and its file. Only the command line writes it. A copied or damaged file
//! allows nothing. specs/protocol/exit.md §1.

use pocketmesh_io::consent;
use pocketmesh_types::{Hash, PeerId, site::Domain};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

const FILE: &str = "consent";

/// What the owner has typed on this device. A `folder` is always the exit's own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    pub is_on: bool,
    /// The peers that may go anywhere, as the fleet may.
    pub friends: BTreeSet<PeerId>,
    /// Where strangers may go.
    pub domains: BTreeSet<Domain>,
    /// Ports on loopback for the fleet. They need no exit.
    pub exposed: BTreeMap<String, u16>,
}

/// The consent on disk. One wrong digit would be valid JSON, and expose another port.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    consent: Consent,
    /// `None` in a file that was stored without one.
    checksum: Option<Hash>,
}

impl Consent {
    /// The length of each list. The domains travel in one answer.
    pub const ITEMS_MAX: usize = 200;

    /// Whether a list has more than [`Self::ITEMS_MAX`] entries.
    pub fn is_too_long(&self) -> bool {
        [self.friends.len(), self.domains.len(), self.exposed.len()]
            .iter()
            .any(|&len| len > Self::ITEMS_MAX)
    }

    /// Without a valid file, the exit is off and its lists are empty.
    pub fn read(folder: &Path) -> Self {
        Self::load(&folder.join(FILE)).unwrap_or_default()
    }

    /// Fails if the folder has a consent that does not count.
    pub fn check(folder: &Path) -> io::Result<()> {
        Self::check_file(&folder.join(FILE))
    }

    /// The same for the path of the file itself.
    pub fn check_file(path: &Path) -> io::Result<()> {
        Self::load(path).map(drop)
    }

    /// Replaces the file durably.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        let stored = Stored {
            consent: self.clone(),
            checksum: Some(self.checksum()?),
        };
        consent::write(&folder.join(FILE), &serde_json::to_string(&stored)?)
    }

    /// Withdraws all of it. This works even on a full disk.
    pub fn withdraw(folder: &Path) -> io::Result<()> {
        consent::withdraw(&folder.join(FILE))
    }

    fn load(path: &Path) -> io::Result<Self> {
        consent::check(path)?
            .map_or_else(|| Ok(Self::default()), |text| Self::decode(text.as_bytes()))
    }

    fn decode(json: &[u8]) -> io::Result<Self> {
        let Stored { consent, checksum } = serde_json::from_slice(json)?;
        match checksum {
            Some(stated) if stated != consent.checksum()? => Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "its checksum is wrong",
            )),
            _ => Ok(consent),
        }
    }

    fn checksum(&self) -> io::Result<Hash> {
        Ok(Hash::of(&serde_json::to_vec(self)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Consent {
        Consent {
            is_on: true,
            friends: [PeerId([1; 32])].into(),
            domains: ["example.org".parse().unwrap()].into(),
            exposed: [("ssh".into(), 22)].into(),
        }
    }

    #[test]
    fn damage_allows_nothing_new() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path();
        sample().write(folder).unwrap();
        assert_eq!(Consent::read(folder), sample());
        let bytes = consent::read(&folder.join(FILE)).unwrap().into_bytes();
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Ok(read) = Consent::decode(&damaged) {
                assert_eq!(read, sample(), "bit {bit}");
            }
        }
        std::fs::write(folder.join(FILE), "").unwrap();
        assert!(Consent::check(folder).is_err());
        assert_eq!(Consent::read(folder), Consent::default());
    }

    #[test]
    fn a_consent_without_a_checksum_holds() {
        let json = serde_json::to_vec(&sample()).unwrap();
        assert_eq!(Consent::decode(&json).unwrap(), sample());
    }
}
