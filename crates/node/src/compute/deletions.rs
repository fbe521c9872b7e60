//! Remembers which lenders have yet to hear that the owner wants its data deleted there.
//! specs/protocol/sent.md §5.

use parking_lot::Mutex;
use pocketmesh_io::{OnDamage, StateFile};
use pocketmesh_protocol::Peer;
use pocketmesh_types::PeerId;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

pub struct Deletions {
    folder: PathBuf,
    file: StateFile<BTreeSet<PeerId>>,
    lenders: Mutex<BTreeSet<PeerId>>,
}

impl Deletions {
    pub fn open(dir: &Path) -> Self {
        let folder = dir.join(pocketmesh_native::FOLDER);
        let file = StateFile::new(folder.join("deletions.json"), OnDamage::Reset);
        Self {
            folder,
            lenders: Mutex::new(file.load().unwrap_or_default()),
            file,
        }
    }

    /// Each of these lenders is asked once it is connected.
    pub fn ask(&self, lenders: impl Iterator<Item = PeerId>) {
        let mut all = self.lenders.lock();
        let before = all.len();
        all.extend(lenders);
        if all.len() > before {
            self.save(&all);
        }
    }

    /// The lenders that have to be asked now.
    pub fn take_connected(&self, peer: &Peer) -> Vec<PeerId> {
        let mut all = self.lenders.lock();
        let is_connected = |lender: &PeerId| peer.compatible_peers().any(|it| it == lender);
        let due = Vec::from_iter(all.extract_if(.., is_connected));
        if !due.is_empty() {
            self.save(&all);
        }
        due
    }

    fn save(&self, lenders: &BTreeSet<PeerId>) {
        let saved = fs::create_dir_all(&self.folder).and_then(|()| self.file.save(lenders));
        if let Err(error) = saved {
            tracing::warn!(%error, "failed to save which lenders have to delete your data");
        }
    }
}
