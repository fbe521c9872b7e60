//! Exits: carries counts between `pocketmesh-exit`, which moves the bytes, and the protocol, which
//! bills and pays them. specs/exits.md.

pub mod consent;
mod host;

pub use host::Host;

use super::{StreamHandler, slots::Slots};
use crate::{
    clock::wall,
    driver::Request,
    home::{Config, Home},
};
use pocketmesh_exit::{Exit, Policy, log};
use pocketmesh_network::{Handle, Stream};
use pocketmesh_protocol::{Peer, services::exit::Effect};
use pocketmesh_types::{PeerId, Service};
use std::{path::PathBuf, sync::Arc};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// The connections of a client, and a few more to be told that they are too many.
const STREAMS_PER_PEER_MAX: usize = 224;
/// Exits that take strangers announce themselves under this key.
pub const PUBLIC_EXITS: &[u8; 32] = b"pocketmesh exits with a domain 1";

/// This device as an exit, and as the client of exits.
pub struct Exits {
    pub host: Arc<Host>,
    pub exit: Arc<Exit>,
    dir: PathBuf,
    /// The day on which the log was last pruned.
    pruned: u64,
    tasks: JoinSet<()>,
}

impl Exits {
    pub fn new(home: &Home, network: Handle, requests: mpsc::Sender<Request>) -> Self {
        let host = Arc::new(Host::new(network, requests));
        Self {
            exit: Arc::new(Exit::new(
                host.clone(),
                home.dir().join(pocketmesh_exit::FOLDER),
            )),
            tasks: JoinSet::from_iter([Arc::clone(&host).report()]),
            host,
            dir: home.dir().into(),
            pruned: 0,
        }
    }

    pub fn perform(&self, Effect::Paid { client, bytes }: Effect, peer: &Peer) {
        self.exit.on_paid(&host::client(peer, client), bytes);
    }

    pub fn enforce(&mut self, config: &Config, is_paused: bool) {
        let today = log::day_of(wall());
        if std::mem::replace(&mut self.pruned, today) != today
            && let Err(error) = log::prune(&self.dir.join(pocketmesh_exit::FOLDER), today)
        {
            tracing::warn!(%error, "failed to delete an old log of the exit");
        }
        let consent = consent::read(&self.dir);
        let is_sought = consent.is_on || !consent.exposed.is_empty();
        let is_public = consent.is_on && !consent.domains.is_empty();
        let settings = &config.exit;
        let policy = Policy {
            consent,
            price: settings.price,
            per_friend: settings.per_friend.0,
            per_stranger: settings.per_stranger.0,
            is_paused,
        };
        if self.exit.enforce(policy) {
            while self.tasks.try_join_next().is_some() {}
            self.tasks
                .spawn(Arc::clone(&self.host).announce(is_sought, is_public));
        }
    }

    pub fn inbox(&self) -> Inbox {
        Inbox {
            exit: Arc::clone(&self.exit),
            slots: Slots::new(STREAMS_PER_PEER_MAX),
        }
    }
}

/// Takes the streams of clients.
pub struct Inbox {
    exit: Arc<Exit>,
    slots: Slots,
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        Service::Exit.name()
    }

    fn accept(&mut self, peer: PeerId, stream: Stream) {
        let exit = Arc::clone(&self.exit);
        // The client learns of a failure when the stream ends.
        self.slots.spawn(peer, async move {
            drop(exit.serve(peer, Box::new(stream.compat())).await)
        });
    }
}
