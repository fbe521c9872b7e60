//! The owner's decisions to share models: a consent for each, of which no copy counts.

use crate::{Server, Standing};
use pocketmesh_io::consent;
use pocketmesh_models_api::Model;
use pocketmesh_types::{BlobId, PeerId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

/// The most requests that one server gets at once, and that one asker has under way for a model.
pub const PARALLEL_MAX: u16 = 16;

/// The terms on which a model is shared.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub engine: Engine,
    pub audience: Audience,
    /// The tokens that each person outside the fleet may use in a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily_limit: Option<u64>,
}

/// What runs a shared model.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    /// The sandbox runs the owner's model of the share's name, as long as that is this file.
    Sandbox {
        file: BlobId,
        /// In nano-credits for each token.
        price: u64,
    },
    Server(Server),
}

/// Who may ask. The fleet always may.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    Fleet,
    /// These devices, with the names that they had then.
    Named(BTreeMap<PeerId, String>),
    /// All members of a closed mesh. In an open one, that is nobody.
    Members,
    Everybody,
}

impl Share {
    pub(crate) fn admits(&self, peer: PeerId, standing: &Standing) -> bool {
        let is_meant = match &self.audience {
            Audience::Fleet => false,
            Audience::Named(devices) => devices.contains_key(&peer),
            Audience::Members => standing.is_member,
            Audience::Everybody => standing.has_credit || self.price() == 0,
        };
        standing.is_in_fleet || is_meant && standing.is_admitted
    }

    /// A server's answers cannot be checked, so they are gifts.
    pub fn price(&self) -> u64 {
        match self.engine {
            Engine::Sandbox { price, .. } => price,
            Engine::Server(_) => 0,
        }
    }

    pub fn server(&self) -> Option<&Server> {
        match &self.engine {
            Engine::Sandbox { .. } => None,
            Engine::Server(server) => Some(server),
        }
    }

    /// In the sandbox, one answer already uses all cores.
    pub(crate) fn parallel(&self) -> u16 {
        self.server().map_or(1, |server| server.parallel)
    }
}

impl std::fmt::Display for Audience {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Fleet => write!(f, "your fleet"),
            Self::Named(devices) if devices.is_empty() => write!(f, "your fleet"),
            Self::Named(devices) => {
                let names = Vec::from_iter(devices.values().map(String::as_str));
                write!(f, "your fleet and {}", names.join(", "))
            }
            Self::Members => write!(f, "all members"),
            Self::Everybody => write!(f, "everybody in the mesh"),
        }
    }
}

/// The folder of the consents. All its calls block.
#[derive(Clone)]
pub struct Shares(PathBuf);

impl Shares {
    /// `folder` is that of the service.
    pub fn new(folder: &Path) -> Self {
        Self(folder.join("shares"))
    }

    /// The shares that count, by their names.
    pub fn read(&self) -> BTreeMap<String, Share> {
        let names = self.names().into_iter();
        names
            .filter_map(|name| Some((name.clone(), Self::read_file(&self.0.join(name)).ok()?)))
            .collect()
    }

    /// Also those of damaged and copied files.
    pub fn names(&self) -> Vec<String> {
        let files = consent::list(&self.0).into_iter();
        files
            .filter_map(|path| Some(path.file_name()?.to_str()?.into()))
            .collect()
    }

    pub fn read_file(path: &Path) -> io::Result<Share> {
        let text = consent::check(path).map_err(|damage| damage.cause)?;
        Ok(serde_json::from_str(&text.ok_or(io::ErrorKind::NotFound)?)?)
    }

    pub fn write(&self, name: &str, share: &Share) -> io::Result<()> {
        consent::write(&self.file(name)?, &serde_json::to_string(share)?)
    }

    pub fn withdraw(&self, name: &str) -> io::Result<()> {
        consent::withdraw(&self.file(name)?)
    }

    fn file(&self, name: &str) -> io::Result<PathBuf> {
        Model::check_name(name).map_err(io::Error::other)?;
        Ok(self.0.join(name))
    }
}
