//! The folder `chain` in a peer's data folder. specs/protocol/chain.md §9.
//!
//! It belongs to one vault permanently: the peer's journal books what was paid there, and another
//! vault would pay all of it again.

use crate::binding::Binding;
use crate::chain::{Chain, ChainError, MAINNET, TESTNET};
use crate::contracts::Contracts;
use crate::key::PaymentKey;
use crate::rpc::{Endpoint, Http};
use crate::voucher::Domain;
use alloy_primitives::{Address, B256, hex};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_text::{Limit, Problem};
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};
use zeroize::Zeroizing;

const KEY: &str = "payment.key";
const SETTINGS: &str = "settings.toml";
const BINDING: &str = "binding.json";
pub(crate) const EVENTS: &str = "events.json";
/// A folder with one file for each peer whose address is fixed.
const PAYEES: &str = "payees";
/// Written by the daemon alone.
pub(crate) const VOUCHERS: &str = "vouchers.json";

const TEXT: Limit = Limit {
    bytes: 1 << 20,
    of: "a key or settings",
    remedy: "restore it from your backup",
};

/// What the owner has chosen.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    pub chain_id: u64,
    /// URLs of JSON-RPC.
    pub endpoints: Vec<String>,
    /// What the chain's own coin is worth in tokens. It decides when cashing is worth its gas.
    pub tokens_per_coin: f64,
    /// Peers that get a copy of each voucher for us, to cash it while we are away.
    pub towers: Vec<PeerId>,
    /// Peers whose vouchers we cash, at our cost.
    pub watch_for: Vec<PeerId>,
    /// Whether packages and positions can be bought and sold on the main chain.
    pub accept_regulated_features: bool,
    /// Whether the daemon deposits the wallet's tokens, so that earnings pay for its own jobs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_deposit: bool,
    pub contracts: Contracts,
}

impl Settings {
    /// Where our signatures count.
    pub fn domain(&self) -> Domain {
        Domain {
            chain_id: self.chain_id,
            vault: self.contracts.vault,
        }
    }

    /// Asks nothing yet.
    pub fn chain(&self) -> Result<Chain, ChainError> {
        Chain::new(self.chain_id, endpoints(&self.endpoints))
    }

    /// Where anybody can look up transactions and addresses. A devnet has no such site.
    pub fn explorer(&self) -> Option<&'static str> {
        match self.chain_id {
            MAINNET => Some("https://bscscan.com"),
            TESTNET => Some("https://testnet.bscscan.com"),
            _ => None,
        }
    }
}

/// The endpoints at these URLs.
pub fn endpoints(urls: &[String]) -> Vec<Arc<dyn Endpoint>> {
    urls.iter()
        .map(|url| Arc::new(Http::new(url)) as _)
        .collect()
}

/// Why the folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("this peer has joined no chain: see `pocketmesh chain --help`")]
    NotJoined,
    #[error(
        "this peer settles in the vault {} on chain {}, and another would pay its debts again: use \
         a new data folder",
        .0.vault,
        .0.chain_id
    )]
    OtherVault(Domain),
    #[error("{} is damaged: restore it from your backup, or move it away", .0.display())]
    Damaged(PathBuf),
    #[error("failed to use {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// The folder, which need not exist.
#[derive(Debug, Clone)]
pub struct Folder(PathBuf);

impl Folder {
    /// The one in this data folder.
    pub fn of(data_dir: &Path) -> Self {
        Self(data_dir.join("chain"))
    }

    /// The one that has this file.
    pub fn around(file: &Path) -> Self {
        Self(file.parent().unwrap_or(file).into())
    }

    /// The file that has the payment key, as 64 hexadecimal digits.
    pub fn key_file(&self) -> PathBuf {
        self.0.join(KEY)
    }

    /// The payment key. The first call creates it, unless this peer has joined with a lost one.
    pub fn key(&self) -> Result<PaymentKey, FolderError> {
        let load = || {
            if !fs::exists(self.key_file())? && !fs::exists(self.0.join(SETTINGS))? {
                let digits = Zeroizing::new(hex::encode(*PaymentKey::generate()?.secret()));
                // Another command may have been faster. Its key may have tokens already.
                self.create_once(KEY, digits.as_bytes())?;
            }
            let digits = Zeroizing::new(self.text(KEY)?);
            let secret = digits.trim().parse::<B256>().ok();
            let key = secret.and_then(|secret| PaymentKey::from_secret(&secret.0));
            key.ok_or_else(|| io::Error::other("it is not a key: restore it from your backup"))
        };
        load().map_err(self.failed(KEY))
    }

    /// Binds the peer with this seed to the payment key, and saves the settings. Joining the same
    /// vault again only changes the settings.
    pub fn join(&self, seed: &[u8; 32], settings: &Settings) -> Result<(), FolderError> {
        match self.settings().map(|joined| joined.domain()) {
            Ok(joined) if joined != settings.domain() => {
                return Err(FolderError::OtherVault(joined));
            }
            Ok(_) | Err(FolderError::NotJoined) => {}
            Err(error) => return Err(error),
        }
        self.save(
            BINDING,
            &Binding::new(seed, &self.key()?, settings.domain()),
        )?;
        self.save_settings(settings)
    }

    /// Fails with [`FolderError::NotJoined`] if there are none.
    pub fn settings(&self) -> Result<Settings, FolderError> {
        let settings = match self.text(SETTINGS) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(FolderError::NotJoined);
            }
            text => text.and_then(|text| {
                toml::from_str(&text).map_err(|error| io::Error::other(error.message()))
            }),
        };
        settings.map_err(self.failed(SETTINGS))
    }

    /// A file that its owner may have saved with an editor.
    fn text(&self, name: &str) -> io::Result<String> {
        pocketmesh_text::read_file(&self.0.join(name), TEXT).map_err(|error| match error.problem {
            Problem::Io(error) => error,
            problem => io::Error::other(problem.to_string()),
        })
    }

    /// A running daemon notices the change.
    pub fn save_settings(&self, settings: &Settings) -> Result<(), FolderError> {
        let text = toml::to_string(settings).map_err(io::Error::other);
        text.and_then(|text| self.replace(SETTINGS, text.as_bytes()))
            .map_err(self.failed(SETTINGS))
    }

    /// What this peer shows to others.
    pub fn binding(&self) -> Result<Binding, FolderError> {
        self.load(BINDING)?.ok_or(FolderError::NotJoined)
    }

    /// Fixes the address at which a peer is paid, unless it has one already. Returns the address
    /// that stays.
    ///
    /// Each is a file that is written once. So losing the book, or copying an old backup over this
    /// folder, makes us forget none.
    pub(crate) fn fix_payee(&self, peer: PeerId, address: Address) -> Result<Address, FolderError> {
        let payees = Self(self.0.join(PAYEES));
        let name = peer.to_string();
        let create = || payees.create_once(&name, &serde_json::to_vec(&address)?);
        create().map_err(payees.failed(&name))?;
        Ok(payees.load(&name)?.unwrap_or(address))
    }

    /// The addresses that [`fix_payee`](Self::fix_payee) has fixed.
    pub(crate) fn payees(&self) -> Result<BTreeMap<PeerId, Address>, FolderError> {
        let payees = Self(self.0.join(PAYEES));
        let mut addresses = BTreeMap::new();
        let files = match fs::read_dir(&payees.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(addresses),
            files => files.map_err(self.failed(PAYEES))?,
        };
        for file in files {
            let name = file.map_err(self.failed(PAYEES))?.file_name();
            let name = name.to_string_lossy();
            if let Ok(peer) = name.parse::<PeerId>() {
                addresses.extend(
                    payees
                        .load::<Address>(&name)?
                        .map(|address| (peer, address)),
                );
            }
        }
        Ok(addresses)
    }

    /// A file that can be read from the chain again. If it is damaged or missing, that happens.
    pub(crate) fn cache<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.load(name).ok().flatten().unwrap_or_default()
    }

    /// A failure only costs time later, so it is logged.
    pub(crate) fn save_cache(&self, name: &str, value: &impl Serialize) {
        if let Err(error) = self.save(name, value) {
            tracing::debug!(%error, "failed to keep what was read from the chain");
        }
    }

    pub(crate) fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, FolderError> {
        let path = self.0.join(name);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(self.failed(name))?,
        };
        let loaded = serde_json::from_slice(&bytes);
        loaded.map(Some).map_err(|_| FolderError::Damaged(path))
    }

    /// After a crash, the file has its old contents or the new ones.
    pub(crate) fn save(&self, name: &str, value: &impl Serialize) -> Result<(), FolderError> {
        let bytes = serde_json::to_vec(value).map_err(io::Error::from);
        bytes
            .and_then(|bytes| self.replace(name, &bytes))
            .map_err(self.failed(name))
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        atomic_file::create_folder(&self.0)?;
        atomic_file::replace(&self.0.join(name), bytes, Access::Owner)
    }

    /// Writes a file unless it exists. Either way, it is durable afterwards.
    fn create_once(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        atomic_file::create_folder(&self.0)?;
        match atomic_file::create(&self.0.join(name), bytes, Access::Owner) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                atomic_file::sync_folder(&self.0)
            }
            created => created,
        }
    }

    fn failed(&self, name: &str) -> impl FnOnce(io::Error) -> FolderError {
        let path = self.0.join(name);
        |source| FolderError::Io { path, source }
    }
}
