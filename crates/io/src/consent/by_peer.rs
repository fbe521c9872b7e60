//! A folder with one consent for each peer. Only the command line gives them, so no request to
//! the daemon can. specs/protocol/native.md §1.

use pocketmesh_types::PeerId;
use std::{
    collections::BTreeMap,
    io,
    marker::PhantomData,
    path::{Path, PathBuf},
};

/// What a consent says, and its form in the file.
pub trait Terms: Sized {
    /// The text that follows the stamp of the file.
    fn encode(&self) -> io::Result<String>;

    /// `None` if the text is damaged.
    fn decode(text: String) -> Option<Self>;
}

/// A consent without terms.
impl Terms for () {
    fn encode(&self) -> io::Result<String> {
        Ok(String::new())
    }

    fn decode(text: String) -> Option<Self> {
        text.is_empty().then_some(())
    }
}

impl Terms for String {
    fn encode(&self) -> io::Result<String> {
        Ok(self.clone())
    }

    fn decode(text: String) -> Option<Self> {
        Some(text)
    }
}

/// The consents of one kind. Each file has the id of its peer as its name.
#[derive(Debug)]
pub struct ByPeer<T> {
    folder: PathBuf,
    terms: PhantomData<T>,
}

impl<T: Terms> ByPeer<T> {
    /// The folder need not exist.
    pub fn new(folder: PathBuf) -> Self {
        Self {
            folder,
            terms: PhantomData,
        }
    }

    /// The consents that hold. A damaged or copied file grants nothing.
    pub fn read(&self) -> BTreeMap<PeerId, T> {
        let files = super::list(&self.folder);
        files.iter().filter_map(|path| consent_in(path)).collect()
    }

    /// Gives a consent, or replaces its terms.
    pub fn give(&self, peer: &PeerId, terms: &T) -> io::Result<()> {
        super::write(&self.file(peer), &terms.encode()?)
    }

    /// Ends a consent, also after a power cut.
    pub fn withdraw(&self, peer: &PeerId) -> io::Result<()> {
        super::withdraw(&self.file(peer))
    }

    fn file(&self, peer: &PeerId) -> PathBuf {
        self.folder.join(peer.to_string())
    }
}

fn consent_in<T: Terms>(path: &Path) -> Option<(PeerId, T)> {
    let peer = path.file_name()?.to_str()?.parse().ok()?;
    Some((peer, T::decode(super::read(path)?)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consent;

    #[test]
    fn only_an_original_with_the_name_of_a_peer_and_valid_terms_counts() {
        let folder = tempfile::tempdir().unwrap();
        let consents = ByPeer::<()>::new(folder.path().join("allowed"));
        assert!(consents.read().is_empty());

        let [given, copied, damaged, noted] = [1, 2, 3, 4].map(|byte| PeerId([byte; 32]));
        consents.give(&given, &()).unwrap();
        std::fs::copy(consents.file(&given), consents.file(&copied)).unwrap();
        consent::write(&consents.file(&damaged), "text").unwrap();
        consent::write(&consents.file(&noted).with_extension("note"), "").unwrap();
        assert_eq!(consents.read(), [(given, ())].into());

        consents.withdraw(&given).unwrap();
        assert!(consents.read().is_empty());
    }
}
