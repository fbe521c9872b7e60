//! All that a service has of the daemon: its own paths, admitted peers, and the event loop.

use crate::{admission::Gate, directory::Directory, event_loop::EventLoop, runner::Runner};
use parking_lot::Mutex;
use pocketmesh_home::{BlobReader, Config, Home, layout::Entry};
use pocketmesh_io::Words;
use pocketmesh_network::Handle;
use pocketmesh_types::PeerId;
use pocketmesh_wire::Key;
use std::{
    io,
    path::PathBuf,
    sync::{Arc, Weak},
};

/// The parts of the daemon from which the contexts of all services are made.
#[derive(Clone)]
pub struct Shared {
    pub home: Arc<Mutex<Home>>,
    pub network: Handle,
    pub gate: Gate,
    pub key: Arc<Key>,
    pub event_loop: EventLoop,
    pub runner: Arc<dyn Runner>,
}

/// The daemon, as one service sees it.
#[derive(Clone)]
pub struct Context {
    /// For addresses, times and traffic. Streams come only from the directory, which `tidy` checks.
    pub network: Handle,
    pub directory: Arc<Directory>,
    pub key: Arc<Key>,
    pub event_loop: EventLoop,
    /// A context may outlive its daemon, and the runner would keep the index open.
    runner: Weak<dyn Runner>,
    home: Arc<Mutex<Home>>,
    entries: &'static [Entry],
}

impl Context {
    pub fn new(protocol: &'static str, entries: &'static [Entry], shared: Shared) -> Self {
        let directory = Directory::new(protocol, shared.network.clone(), shared.gate);
        Self {
            network: shared.network,
            directory: Arc::new(directory),
            key: shared.key,
            event_loop: shared.event_loop,
            runner: Arc::downgrade(&shared.runner),
            home: shared.home,
            entries,
        }
    }

    /// The id of this device.
    pub fn me(&self) -> PeerId {
        self.network.peer_id()
    }

    /// The daemon cannot restart while anything holds the result.
    ///
    /// # Panics
    /// It may if the service asks after its start.
    pub fn runner(&self) -> Arc<dyn Runner> {
        self.runner.upgrade().expect("the service is starting")
    }

    /// Where an entry is on disk.
    ///
    /// # Panics
    /// If the service has not declared it: no quota, backup or check would know of that path.
    pub fn path(&self, entry: Entry) -> PathBuf {
        self.declared(entry).path(self.home.lock().dir())
    }

    /// Like [`path`](Self::path), for an entry that stands for one file for each peer.
    pub fn path_for(&self, entry: Entry, peer: PeerId) -> PathBuf {
        self.declared(entry).member(self.home.lock().dir(), peer)
    }

    /// The peers for which such an entry has a file, in the order of the files' names. It blocks.
    pub fn peers_of(&self, entry: Entry) -> Vec<PeerId> {
        let dir = self.home.lock().dir().to_owned();
        let paths = self.declared(entry).find(&dir);
        let (prefix, suffix) = entry.name.split_once('*').unwrap_or_default();
        let names = paths
            .iter()
            .filter_map(|path| path.strip_prefix(&dir).ok()?.to_str());
        names
            .filter_map(|name| {
                name.strip_prefix(prefix)?
                    .strip_suffix(suffix)?
                    .parse()
                    .ok()
            })
            .collect()
    }

    fn declared(&self, entry: Entry) -> Entry {
        let is_declared = self.entries.iter().any(|own| own.name == entry.name);
        assert!(is_declared, "a service uses only its own entries");
        entry
    }

    /// Reads from the newest settings.
    pub fn setting<T>(&self, read: impl FnOnce(&Config) -> T) -> T {
        read(self.home.lock().config())
    }

    /// The owner's twelve words, if any service has them yet.
    pub fn words(&self) -> io::Result<Option<Words>> {
        pocketmesh_home::services::saved_words(self.home.lock().dir())
    }

    /// The folder of compiled programs, for an executor of the service's own.
    pub fn compiled_programs(&self) -> PathBuf {
        self.home.lock().cache().into()
    }

    /// Reads the blobs of this device. Nothing can be stored through it.
    pub fn blob_reader(&self) -> BlobReader {
        self.home.lock().blob_reader()
    }
}
