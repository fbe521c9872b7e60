//! Studies: keeps a holder's part running for each consent, and takes the streams of holders.
//! specs/studies.md.

pub mod folder;
mod host;
mod own;

pub use host::Host;

use super::{StreamHandler, slots::Slots};
use folder::{Consent, StudyFolder};
use own::Own;
use pocketmesh_network::Stream;
use pocketmesh_study::{
    coordinator,
    holder::{Data, Part, Stage, Status},
};
use pocketmesh_types::{PeerId, Service, StudyId};
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::{
    sync::watch,
    task::{JoinSet, spawn_blocking},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Those that wait for a round do not count: a study keeps one for each holder.
const STREAMS_PER_PEER_MAX: usize = 4;

pub struct Studies {
    pub host: Arc<Host>,
    pub own: Arc<Own>,
    pub parts: BTreeMap<StudyId, Running>,
    folder: StudyFolder,
    _first_scan: JoinSet<()>,
}

/// Dropping it ends the part.
pub struct Running {
    pub consent: Consent,
    pub status: watch::Receiver<Status>,
    data: watch::Sender<Data>,
    _task: JoinSet<()>,
}

impl Running {
    /// A new start would cost the round that is under way, so a new budget alone brings none.
    fn goes_on_with(&self, data: &Data) -> bool {
        let old = self.data.send_replace(data.clone());
        let is_spent = self.status.borrow().stage == Stage::Spent;
        (&old.path, &old.person) == (&data.path, &data.person)
            && !(is_spent && old.budget != data.budget)
    }
}

impl Studies {
    pub fn new(dir: &Path, host: Host) -> Self {
        let host = Arc::new(host);
        let folder = StudyFolder::of(dir);
        let own = Arc::new(Own::new(Arc::clone(&host), folder.own()));
        Self {
            host,
            own: Arc::clone(&own),
            parts: BTreeMap::new(),
            folder,
            _first_scan: JoinSet::from_iter([async move { own.scan_once().await }]),
        }
    }

    /// Data that the register does not have, for whatever reason, is in no study.
    pub fn enforce(&mut self, is_paused: bool) {
        self.host.is_paused.store(is_paused, Relaxed);
        let mut before = std::mem::take(&mut self.parts);
        let mut register = None;
        for (study, consent) in self.folder.consents() {
            if let Some(data) = register
                .get_or_insert_with(|| self.folder.register().unwrap_or_default())
                .data(consent.data)
            {
                let same = before
                    .remove(&study)
                    .filter(|it| it.consent == consent && it.goes_on_with(&data));
                self.parts
                    .insert(study, same.unwrap_or_else(|| self.start(consent, data)));
            }
        }
    }

    fn start(&self, consent: Consent, data: Data) -> Running {
        let (sender, status) = watch::channel(Status::default());
        let folder = self.folder.clone();
        let host = Arc::clone(&self.host);
        let invitation = consent.invitation.clone();
        let (data, own_data) = watch::channel(data);
        let run = async move {
            match spawn_blocking(move || folder.terms(invitation.study))
                .await
                .unwrap_or_else(|error| Err(error.to_string()))
            {
                Ok(terms) => {
                    Part {
                        host,
                        invitation,
                        terms: terms.into(),
                        data: own_data,
                        status: sender,
                    }
                    .run()
                    .await
                }
                Err(why) => sender.send_modify(|it| {
                    *it = Status {
                        stage: Stage::Over,
                        trouble: Some(why),
                    }
                }),
            }
        };
        Running {
            consent,
            status,
            data,
            _task: JoinSet::from_iter([run]),
        }
    }

    /// The peers whose connections have to stay open.
    pub fn partners(&self) -> Vec<PeerId> {
        let active = self.parts.values().filter(|it| {
            matches!(
                it.status.borrow().stage,
                Stage::Waiting | Stage::Answering(_)
            )
        });
        active
            .map(|it| it.consent.invitation.researcher)
            .chain(self.own.all().iter().flat_map(|it| it.holders()))
            .collect()
    }

    pub fn inbox(&self) -> Inbox {
        Inbox {
            own: Arc::clone(&self.own),
            slots: Slots::new(STREAMS_PER_PEER_MAX),
        }
    }
}

pub struct Inbox {
    own: Arc<Own>,
    slots: Slots,
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        Service::Study.name()
    }

    fn accept(&mut self, peer: PeerId, stream: Stream) {
        let own = Arc::clone(&self.own);
        self.slots.spawn(peer, async move {
            own.scan_once().await;
            let find = |id| own.all().into_iter().find(|it| it.invitation.study == id);
            // The holder comes again.
            drop(coordinator::serve(find, peer, Box::new(stream.compat())).await);
        });
    }
}
