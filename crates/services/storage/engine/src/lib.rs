//! Files at other peers. specs/protocol/storage.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `format` | the bytes that must stay readable: keys, packs, shards, commits and papers |
//! | `request` | the messages between a client and a keeper |
//! | `keeper` | the disk of a keeper, and its answers |
//! | `client` | what a writer and a custodian do at keepers, without the key to read |
//! | `locker` | the files themselves: their index, and their way from this disk to the keepers |
//!
//! This crate moves and verifies bytes. `pocketmesh-protocol` decides who keeps them, who is paid
//! and what is safe, and the daemon carries both ways through a [`Host`].

pub mod check;
mod client;
mod contacts;
mod disk;
mod error;
mod format;
mod keeper;
mod locker;
pub mod request;
mod service;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod vectors;

pub use client::{
    Tenancy,
    census::Heard,
    export::Block,
    history::{History, Unheard},
};
pub use contacts::Contacts;
pub use error::{Error, Result};
pub use format::{
    block::is_block_file,
    commit::{Change, Entry, Extent},
};
pub use locker::{
    Backlog, Locker,
    bulk::Bulk,
    check_path,
    draft::Draft,
    index::{File, Index, Listed, Query, SOURCE},
    progress::Traffic,
    retention::Retention,
    snapshots,
    uploads::{Layout, PART_BYTES, Upload, ZERO_PART_ETAG},
    usage::{Amount, Usage},
    view::{Gap, View},
    waiting::until_safe,
};
pub use service::{Access, Storage, saved_words};

use pocketmesh_io::{BoxStream, now};
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{Holding, Outline, Quote, Refusal},
};
use pocketmesh_wire::Key;
use std::{io, time::Duration};

/// The folder of this crate in a data folder.
pub const FOLDER: &str = "storage";

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    /// This peer's key.
    fn key(&self) -> &Key;

    /// Whether a stream to `peer` would open without dialling.
    fn is_connected(&self, peer: PeerId) -> bool;

    /// Ends when `peer` is connected. A host that can dial does so meanwhile.
    async fn returned(&self, peer: PeerId) {
        while !self.is_connected(peer) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Opens a stream that [`Storage::serve`] answers, at another peer or at this one.
    async fn open(&self, peer: PeerId) -> io::Result<BoxStream>;

    /// Peers that keep a locker, or might.
    async fn search(&self, locker: LockerId) -> Vec<PeerId>;

    /// The addresses at which this peer and its recent neighbours can be dialled.
    async fn contacts(&self) -> Contacts {
        Contacts::default()
    }

    /// Begins to dial peers at addresses that a keeper has given.
    async fn dial(&self, _: Contacts) {}

    /// Dials `peer` if necessary. Returns whether bytes reach it without a relay, which costs credit.
    async fn reaches_directly(&self, peer: PeerId) -> bool {
        self.is_connected(peer)
    }

    /// This device's wall clock.
    fn now(&self) -> UnixTime {
        now()
    }

    /// 64 random bits.
    fn random(&self) -> io::Result<u64> {
        getrandom::u64().map_err(io::Error::other)
    }

    /// What this device offers `client` for keeping a locker.
    async fn quote(&self, locker: LockerId, client: PeerId) -> Result<Offer, Refusal>;

    /// Whether `peer` is in this device's fleet.
    async fn is_member(&self, peer: PeerId) -> bool;

    /// Whether `peer` is no stranger: it is in the fleet, or in this device's closed mesh.
    async fn is_known(&self, peer: PeerId) -> bool {
        self.is_member(peer).await
    }

    /// Whether the disk has less free space than its owner wants.
    fn is_disk_full(&self) -> bool;

    /// Passes an event to the protocol. Events keep their order.
    async fn notify(&self, event: Event);
}

/// The answer of [`Host::quote`].
#[derive(Debug, Clone, Copy)]
pub struct Offer {
    pub quote: Quote,
    /// Whether the locker is that of a friend or of the fleet.
    pub is_welcome: bool,
}

/// A change that the protocol must learn of.
#[derive(Debug)]
pub enum Event {
    /// This keeper now holds this much of the locker.
    Held(LockerId, Holding),
    /// A peer has asked this keeper for its missing shards, so a bill may be due.
    Asked(LockerId, PeerId),
    /// This keeper has deleted the locker.
    Dropped(LockerId),
    /// The state of a locker whose writer or custodian this device is.
    Outlined(LockerId, Outline),
}
