//! The owner's named models: a list in the data folder, whose blobs are pinned.
//! specs/protocol/models.md §1.

use crate::entries::NAMES;
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, Finding, Refusal};
use pocketmesh_blobs::Store;
use pocketmesh_host::runner::owner_of_named_blobs;
use pocketmesh_io::{OnDamage, StateFile, now};
use pocketmesh_models_api::{AddModel, Model, reasons};
use pocketmesh_types::{BlobId, Hash};
use std::path::{Path, PathBuf};

/// The list of models. Its file is the only state, so every method blocks on the disk.
pub struct NamedModels {
    file: StateFile<Vec<Model>>,
    store: Store,
    /// Held from reading the list to writing it.
    editing: Mutex<()>,
}

impl NamedModels {
    /// Pins the blobs of all models. The daemon has reported a damaged list, and holds all blobs.
    pub fn open(path: PathBuf, store: Store) -> Self {
        let models = Self {
            file: list_file(path),
            store,
            editing: Mutex::default(),
        };
        for model in models.read().into_iter().flatten() {
            models.store.pin(model.blob, owner(&model.name));
        }
        models
    }

    /// The models whose weights the disk has lost, or else that it has lost the list.
    pub fn damage(&self) -> Vec<Finding> {
        match self.list() {
            Ok(models) => models.iter().filter_map(Model::loss).collect(),
            Err(failure) => {
                let remedy = "restart the daemon after that; until then it may evict no older blob";
                vec![Finding::new(
                    reasons::MODELS_DAMAGED,
                    failure.message,
                    remedy,
                )]
            }
        }
    }

    /// All models, sorted by name.
    pub fn list(&self) -> Answer<Vec<Model>> {
        let mut list = self.read()?;
        for model in &mut list {
            model.lost = (!self.store.contains(model.blob)).then(|| self.store.fate_of(model.blob));
        }
        Ok(list)
    }

    /// The same, after a look at the file of each. That hashes a file only if it may have changed.
    pub fn list_checked(&self) -> Answer<Vec<Model>> {
        for model in self.read()? {
            // The store moves a damaged blob aside, so the list shows it.
            let _ = self.store.open_file(model.blob);
        }
        self.list()
    }

    fn read(&self) -> Answer<Vec<Model>> {
        self.file.load().map_err(Failure::internal)
    }

    /// Adds a model, or renews the description of one that has this name and blob.
    pub fn add(&self, request: AddModel) -> Answer<Model> {
        let AddModel {
            name,
            blob,
            description,
        } = request;
        Model::check_name(&name)?;
        let _editing = self.editing.lock();
        let mut list = self.read()?;
        if list.iter().any(|old| old.name == name && old.blob != blob) {
            let message = format!(
                "another model is called `{name}`: choose another name, or remove it with \
                 `pocketmesh model rm {name}`"
            );
            return Err(Failure::new(Code::Invalid, message));
        }
        let model = Model {
            is_default: list.iter().any(|old| old.name == name && old.is_default),
            added: list
                .iter()
                .find(|old| old.name == name)
                .map_or_else(now, |old| old.added),
            name,
            blob,
            len: self.store.len(blob).ok_or(Refusal::NoBlob(blob))?,

            description,
            lost: None,
        };
        let is_new = list.iter().all(|old| old.name != model.name);
        // The list must never name a blob that a power cut or an eviction can take.
        self.store.pin(blob, owner(&model.name));
        list.retain(|old| old.name != model.name);
        list.push(model.clone());
        list.sort_by(|a, b| a.name.cmp(&b.name));
        let synced = self.store.sync(blob).map_err(Failure::internal);
        let saved = synced.and_then(|()| self.save(list));
        if saved.is_err() && is_new {
            self.store.unpin_all(owner(&model.name));
        }
        saved.map(|()| model)
    }

    /// Makes a model the default of its kind.
    pub fn prefer(&self, name: &str) -> Answer<Model> {
        let _editing = self.editing.lock();
        let mut list = self.read()?;
        let chosen = Model {
            is_default: true,
            ..Model::find(&list, name, None)?.clone()
        };
        for model in list
            .iter_mut()
            .filter(|it| it.description.kind == chosen.description.kind)
        {
            model.is_default = model.name == chosen.name;
        }
        self.save(list).map(|()| chosen)
    }

    /// Removes a model, and returns its blob. That stays until its space is needed.
    pub fn remove(&self, name: &str) -> Answer<BlobId> {
        let name = Model::untagged(name);
        let _editing = self.editing.lock();
        let mut list = self.read()?;
        let place = list.iter().position(|model| model.name == name);
        let model = list.remove(place.ok_or_else(|| Model::missing(name, None))?);
        self.save(list)?;
        self.store.unpin_all(owner(name));
        Ok(model.blob)
    }

    fn save(&self, list: Vec<Model>) -> Answer<()> {
        self.file.save(&list).map_err(Failure::internal)?;
        self.mark_named(&list);
        Ok(())
    }

    fn mark_named(&self, list: &[Model]) {
        self.store.unpin_all(owner_of_named_blobs());
        for model in list {
            self.store.pin(model.blob, owner_of_named_blobs());
        }
    }
}

/// The blobs of the models in the data folder `dir`, with their descriptions.
pub fn blobs(dir: &Path) -> Answer<Vec<(BlobId, String)>> {
    let list = list_file(NAMES.path(dir))
        .load()
        .map_err(Failure::internal)?;
    let described = list
        .iter()
        .map(|model| (model.blob, format!("model {}", model.name)));
    Ok(described.collect())
}

fn list_file(path: PathBuf) -> StateFile<Vec<Model>> {
    let remedy = "remove it, and add your models again";
    StateFile::new(path, OnDamage::Refuse { remedy })
}

/// Each name pins its blob by itself, because two names may have the same one.
fn owner(name: &str) -> Hash {
    Hash::of_parts("pocketmesh named model 1", &[name.as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_models_api::{ModelDescription, ModelKind};

    #[test]
    fn a_model_that_cannot_be_saved_pins_nothing() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 20).expect("a store");
        let blob = store.put(b"weights").expect("stored");
        let models = NamedModels {
            file: list_file(folder.path().join("absent/models.json")),
            store,
            editing: Mutex::default(),
        };
        let description = ModelDescription {
            kind: ModelKind::Embed,
            architecture: "made".into(),
            licence: None,
            parameters: 1,
            context: 1,
            dimensions: 1,
            working_memory: 1,
            generation: None,
            revision: None,
        };
        let request = AddModel {
            name: "tiny".into(),
            blob,
            description,
        };
        assert_eq!(
            models.add(request).expect_err("unsaved").code,
            Code::Internal
        );
        assert!(!models.store.is_pinned(blob));
    }
}
