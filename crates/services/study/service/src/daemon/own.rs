//! The studies that this device coordinates, as its folder has them.

use super::host::Host;
use parking_lot::Mutex;
use pocketmesh_io::spawn_blocking;
use pocketmesh_study::coordinator::{self, Study};
use pocketmesh_types::StudyId;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    sync::Arc,
};
use tokio::task::JoinSet;

pub struct Own {
    host: Arc<Host>,
    folder: PathBuf,
    studies: Mutex<BTreeMap<PathBuf, Opened>>,
    /// The folders of the last scan, also those that could not be read.
    scanned: tokio::sync::Mutex<Option<BTreeSet<PathBuf>>>,
}

struct Opened {
    study: Arc<Study>,
    run: JoinSet<()>,
}

impl Own {
    pub(super) fn new(host: Arc<Host>, folder: PathBuf) -> Self {
        Self {
            host,
            folder,
            studies: Mutex::default(),
            scanned: None.into(),
        }
    }

    /// Opens new studies, resumes those that have begun, and ends those that are removed.
    pub async fn scan(&self) {
        let mut scanned = self.scanned.lock().await;
        let folders = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let folders = BTreeSet::from_iter(
            folders
                .map(|entry| entry.path())
                .filter(|folder| coordinator::is_study(folder)),
        );
        self.studies
            .lock()
            .retain(|folder, _| folders.contains(folder));
        for folder in &folders - scanned.as_ref().unwrap_or(&BTreeSet::new()) {
            let path = folder.clone();
            match spawn_blocking(|| Study::open(path))
                .await
                .unwrap_or_else(|error| Err(error.into()))
            {
                Ok(study) => self.adopt(folder, Arc::new(study)).await,
                Err(error) => {
                    tracing::warn!(%error, "the study in {} is damaged", folder.display())
                }
            }
        }
        *scanned = Some(folders);
    }

    async fn adopt(&self, folder: PathBuf, study: Arc<Study>) {
        self.studies.lock().entry(folder).or_insert(Opened {
            study: Arc::clone(&study),
            run: JoinSet::new(),
        });
        if !study.is_over() {
            self.host
                .context
                .directory
                .announce(&study.terms.researcher.0)
                .await;
            if study.is_started() {
                self.run(study.invitation.study);
            }
        }
    }

    /// Before the first scan, a holder would hear that its study is over.
    pub(super) async fn scan_once(&self) {
        if self.scanned.lock().await.is_none() {
            self.scan().await;
        }
    }

    /// Ends the rounds of all studies. The next start resumes them.
    pub fn stop(&self) {
        self.studies.lock().clear();
    }

    pub fn all(&self) -> Vec<Arc<Study>> {
        self.studies
            .lock()
            .values()
            .map(|opened| Arc::clone(&opened.study))
            .collect()
    }

    /// Returns whether there is such a study.
    pub fn run(&self, id: StudyId) -> bool {
        let mut studies = self.studies.lock();
        let Some(opened) = studies
            .values_mut()
            .find(|opened| opened.study.invitation.study == id)
        else {
            return false;
        };
        if let Some(rounds) = Arc::clone(&opened.study).run(self.host.clone()) {
            opened.run = JoinSet::from_iter([rounds]);
        }
        true
    }
}
