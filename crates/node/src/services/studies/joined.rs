//! The studies in which this device holds data: one running participant for each consent.

use super::Host;
use pocketmesh_io::spawn_blocking;
use pocketmesh_study::{
    folder::{Consent, StudyFolder},
    holder::{Data, Participant, Stage, Status},
};
use pocketmesh_types::{DataId, StudyId};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{sync::watch, task::JoinSet};

/// Dropping it ends all participants.
#[derive(Default)]
pub struct Joined(BTreeMap<StudyId, Running>);

/// How this device stands in one study.
pub struct Participation {
    pub consent: Consent,
    pub status: Status,
}

struct Running {
    consent: Consent,
    status: watch::Receiver<Status>,
    data: watch::Sender<Data>,
    /// The data sets whose spending counts against its budget.
    overlaps: Vec<DataId>,
    _task: JoinSet<()>,
}

impl Joined {
    /// Starts and ends participants as the consents on disk say. Data that the register does not
    /// have, for whatever reason, is in no study.
    pub fn follow(&mut self, folder: &StudyFolder, host: &Arc<Host>) {
        let mut before = std::mem::take(&mut self.0);
        let consents = folder.consents();
        if consents.is_empty() {
            return;
        }
        let register = folder.register().unwrap_or_default();
        let overlaps = folder.people().overlaps().unwrap_or_default();
        for (study, consent) in consents {
            let Some(data) = register.data(consent.data) else {
                continue;
            };
            let overlaps = overlaps.of(data.id);
            let running = match before.remove(&study) {
                Some(old) if old.consent == consent && old.goes_on_with(&data, &overlaps) => old,
                _ => Running::start(folder.clone(), Arc::clone(host), consent, data),
            };
            self.0.insert(
                study,
                Running {
                    overlaps,
                    ..running
                },
            );
        }
    }

    pub fn all(&self) -> Vec<Participation> {
        let all = self.0.values().map(|running| Participation {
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
            overlaps: Vec::new(),
            _task: JoinSet::from_iter([run]),
        }
    }

    /// A new start would delay the round that is under way, so a new budget alone brings none.
    fn goes_on_with(&self, data: &Data, overlaps: &[DataId]) -> bool {
        let old = self.data.send_replace(data.clone());
        let is_spent = self.status.borrow().stage == Stage::Spent;
        (&old.path, &old.person) == (&data.path, &data.person)
            && !(is_spent && (old.budget != data.budget || self.overlaps != overlaps))
    }
}
