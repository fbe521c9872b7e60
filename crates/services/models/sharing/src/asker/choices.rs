//! The shared models that the owner has chosen, with the holders that may read the prompts.

use crate::PARALLEL_MAX;
use crate::message::{Facts, Identity};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, Finding};
use pocketmesh_io::{OnDamage, StateFile, atomic_file, blocking};
use pocketmesh_models_api::reasons;
use pocketmesh_types::{Hash, JobId, PeerId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A name stays with this model and these holders, whatever others offer later.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Choice {
    pub name: String,
    pub model: Identity,
    pub is_default: bool,
    pub holders: BTreeMap<PeerId, Terms>,
}

/// What the owner has seen of a holder.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Terms {
    pub name: String,
    pub price: u64,
    pub parallel: u16,
    /// The receipt of its wrong answer.
    pub refuted: Option<JobId>,
    /// Of a server's model. A stored choice may lack them until the next search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub facts: Option<Facts>,
}

impl Choice {
    /// The questions under way at once: one more than each holder answers, so that none idles.
    pub fn parallel(&self) -> usize {
        let each = self.holders.values().map(|it| usize::from(it.parallel) + 1);
        each.sum::<usize>().clamp(1, PARALLEL_MAX.into())
    }
}

/// The file of the choices.
#[derive(Clone)]
pub struct Choices {
    folder: PathBuf,
    /// Held from reading the file to writing it.
    editing: Arc<Mutex<()>>,
}

impl Choices {
    pub(super) fn new(folder: &Path) -> Self {
        Self {
            folder: folder.into(),
            editing: Arc::default(),
        }
    }

    /// Fails if the file is damaged.
    pub fn check_file(path: &Path) -> io::Result<()> {
        state_file(path.into()).check().map_err(|it| it.cause)
    }

    pub(super) async fn read(&self) -> Answer<Vec<Choice>> {
        let file = self.file();
        let loaded = blocking(move || file.load()).await;
        loaded.map_err(Failure::internal)
    }

    pub(super) async fn get(&self, model: Hash) -> Answer<Choice> {
        let mut all = self.read().await?.into_iter();
        all.find(|it| it.model.id() == model).ok_or_else(not_chosen)
    }

    /// The newest choice of a kind is its default.
    pub(super) async fn add(&self, choice: Choice) -> Answer<()> {
        let add = move |all: &mut Vec<Choice>| {
            all.retain(|other| other.model != choice.model);
            for other in all.iter_mut() {
                other.is_default &= other.model.kind != choice.model.kind;
            }
            all.push(choice);
        };
        self.edit(add).await
    }

    /// Stores what `renew` changes in a choice.
    pub(super) async fn renew(&self, renew: impl Fn(&mut Choice) + Send + 'static) {
        let before = self.read().await.unwrap_or_default();
        let mut after = before.clone();
        after.iter_mut().for_each(&renew);
        if after != before
            && let Err(failure) = self.edit(move |all| all.iter_mut().for_each(renew)).await
        {
            tracing::warn!(%failure, "failed to note what hosts now say of their models");
        }
    }

    pub(super) async fn remove(&self, model: Hash) -> Answer<()> {
        self.get(model).await?;
        self.edit(move |all| all.retain(|it| it.model.id() != model))
            .await
    }

    /// A model whose last holder goes is no longer chosen. The note on a wrong answer stays.
    pub(super) async fn remove_holders(&self, devices: BTreeSet<PeerId>) {
        let goes = move |peer: &PeerId, it: &Terms| devices.contains(peer) && it.refuted.is_none();
        let chosen = self.read().await.unwrap_or_default();
        let mut holders = chosen.iter().flat_map(|it| &it.holders);
        if !holders.any(|(peer, terms)| goes(peer, terms)) {
            return;
        }
        let remove = move |all: &mut Vec<Choice>| {
            all.retain_mut(|choice| {
                choice.holders.retain(|peer, terms| !goes(peer, terms));
                !choice.holders.is_empty()
            });
        };
        if let Err(failure) = self.edit(remove).await {
            tracing::warn!(%failure, "failed to drop a removed device from the chosen models");
        }
    }

    pub(super) async fn refute(&self, model: Hash, holder: PeerId, receipt: JobId) {
        tracing::warn!(%holder, %receipt, "a host of a shared model gave a wrong answer");
        let mark = move |all: &mut Vec<Choice>| {
            let choice = all.iter_mut().find(|it| it.model.id() == model);
            if let Some(terms) = choice.and_then(|it| it.holders.get_mut(&holder)) {
                terms.refuted.get_or_insert(receipt);
            }
        };
        if let Err(failure) = self.edit(mark).await {
            tracing::warn!(%failure, "failed to note that, so it will be asked again");
        }
    }

    pub(super) async fn problems(&self) -> Vec<Finding> {
        let Ok(all) = self.read().await else {
            return vec![reasons::CHOICES_DAMAGED.finding()];
        };
        let mut problems = Vec::new();
        for Choice { name, holders, .. } in all {
            problems.extend(holders.values().filter_map(|holder| {
                Some(reasons::HOLDER_REFUTED.saying(format!(
                    "{} gave a wrong answer for `{name}`, and is no longer asked; `pocketmesh \
                     receipts export {} --task 0 -o FILE` writes the proof",
                    holder.name,
                    holder.refuted?.short()
                )))
            }));
        }
        problems
    }

    async fn edit(&self, change: impl FnOnce(&mut Vec<Choice>) + Send + 'static) -> Answer<()> {
        let this = self.clone();
        let edit = move || {
            let _editing = this.editing.lock();
            let mut all = this.file().load()?;
            change(&mut all);
            atomic_file::create_folder(&this.folder)?;
            this.file().save(&all)
        };
        blocking(edit).await.map_err(Failure::internal)
    }

    fn file(&self) -> StateFile<Vec<Choice>> {
        state_file(self.folder.join("chosen.json"))
    }
}

fn state_file(path: PathBuf) -> StateFile<Vec<Choice>> {
    let remedy = reasons::CHOICES_DAMAGED.remedy();
    StateFile::new(path, OnDamage::Refuse { remedy })
}

pub fn not_chosen() -> Failure {
    let message = "this device does not use that shared model: see `pocketmesh model use --help`";
    Failure::new(Code::NotFound, message)
}
