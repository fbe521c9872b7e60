//! The studies in which this device holds data: one running participant for each consent.

use super::host::Host;
use pocketmesh_io::spawn_blocking;
use pocketmesh_study::{
    folder::{Consent, Overlaps, StudyFolder},
    holder::{Data, Participant, Stage, Status},
};
use pocketmesh_types::StudyId;
use std::{collections::BTreeMap, sync::Arc};
use tokio::{sync::watch, task::JoinSet};

/// Dropping it ends all participants.
#[derive(Default)]
pub struct Joined {
    running: BTreeMap<StudyId, Running>,
    /// They only grow, so a pair that was found and dismissed since the last look is a change too.
    overlaps: Overlaps,
}

/// How this device stands in one study.
pub struct Participation {
    pub consent: Consent,
    pub status: Status,
}

struct Running {
    consent: Consent,
    status: watch::Receiver<Status>,
    data: watch::Sender<Data>,
    _task: JoinSet<()>,
}

impl Joined {
    /// Starts and ends participants as the consents on disk say. Data that the register does not
    /// have, for whatever reason, is in no study.
    pub fn follow(&mut self, folder: &StudyFolder, host: &Arc<Host>) {
        let mut before = std::mem::take(&mut self.running);
        let consents = folder.consents();
        if consents.is_empty() {
            return;
        }
        let register = folder.register().unwrap_or_default();
        let overlaps = folder.people().overlaps().unwrap_or_default();
        let has_new_overlaps = overlaps != self.overlaps;
        self.overlaps = overlaps;
        for (study, consent) in consents {
            let Some(data) = register.data(consent.data) else {
                continue;
            };
            let running = match before.remove(&study) {
                Some(old) if old.consent == consent && old.reads(&data) => {
                    if has_new_overlaps || *old.data.borrow() != data {
                        old.data.send_replace(data);
                    }
                    old
                }
                _ => Running::start(folder.clone(), Arc::clone(host), consent, data),
            };
            self.running.insert(study, running);
        }
    }

    pub fn all(&self) -> Vec<Participation> {
        let all = self.running.values().map(|running| Participation {
            consent: running.consent.clone(),
            status: running.status.borrow().clone(),
        });
        all.collect()
    }
}

impl Running {
    fn start(folder: StudyFolder, host: Arc<Host>, consent: Consent, data: Data) -> Self {
        let (status_sender, status) = watch::channel(Status::default());
        let (data, data_receiver) = watch::channel(data);
        let invitation = consent.invitation.clone();
        let mapping = consent.mapping.clone();
        let run = async move {
            let saved = folder.clone();
            let trouble = match spawn_blocking(move || saved.terms(invitation.study)).await {
                Ok(Ok(terms)) => {
                    let participant = Participant {
                        host,
                        folder,
                        invitation,
                        terms: terms.into(),
                        mapping,
                        data: data_receiver,
                        status: status_sender,
                    };
                    return participant.run().await;
                }
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            };
            status_sender.send_replace(Status {
                stage: Stage::Over,
                trouble: Some(trouble),
                traffic: None,
            });
        };
        Self {
            consent,
            status,
            data,
            _task: JoinSet::from_iter([run]),
        }
    }

    /// The budget may differ: a new start would delay the round that is under way.
    fn reads(&self, data: &Data) -> bool {
        let ours = self.data.borrow();
        (&ours.path, &ours.person) == (&data.path, &data.person)
    }
}
