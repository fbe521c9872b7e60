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

    /// The lenders that have to be asked now. Each is asked until it answers, because the
    /// connection to a killed one lasts for a while.
    pub fn connected(&self, peer: &Peer) -> Vec<PeerId> {
        let mut due = Vec::from_iter(self.lenders.lock().iter().copied());
        due.retain(|lender| peer.compatible_peers().any(|it| it == lender));
        due
    }

    pub fn on_answer(&self, lender: &PeerId) {
        let mut all = self.lenders.lock();
        if all.remove(lender) {
            self.save(&all);
        }
    }

    fn save(&self, lenders: &BTreeSet<PeerId>) {
        let saved = fs::create_dir_all(&self.folder).and_then(|()| self.file.save(lenders));
        if let Err(error) = saved {
            tracing::warn!(%error, "failed to save which lenders have to delete your data");
        }
    }
}
