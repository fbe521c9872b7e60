//! What exits and proxies need of the daemon.

use parking_lot::Mutex;
use pocketmesh_exit::{Client, Socket};
use pocketmesh_host::Context;
use pocketmesh_io::BoxStream;
use pocketmesh_protocol::{Peer, measures, services::exit::Input};
use pocketmesh_types::{PeerId, PerGib};
use std::{collections::BTreeMap, io, net::IpAddr, sync::Arc, time::Duration};
use tokio::{
    net::TcpStream,
    sync::Notify,
    time::{sleep, timeout},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Exits that take strangers announce themselves under this key.
pub const PUBLIC_EXITS: &[u8; 32] = b"pocketmesh exits with a domain 1";
/// Counts wait for this long, or for these bytes. Each payment costs both sides a record.
const REPORT_AFTER: Duration = Duration::from_secs(2);
const REPORT_BYTES: u64 = 16 << 20;
const REPORT_GAP: Duration = Duration::from_millis(100);

/// Shared by the exit, the proxies and their handler.
pub struct Host {
    pub context: Context,
    /// The bytes that the protocol does not know yet.
    counts: Mutex<BTreeMap<Tab, u64>>,
    has_any: Notify,
    has_many: Notify,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Tab {
    Sent(PeerId, PerGib),
    Read(PeerId, PerGib),
}

/// What the protocol knows of a peer that asks for a connection.
pub fn client(ours: &Peer, peer: PeerId) -> Client {
    Client {
        peer,
        prefix: ours.prefix_of(&peer),
        is_member: ours.is_member(&peer),
        is_admitted: ours.admits_client(&peer),
        is_denied: ours.denied().contains(&peer),
    }
}

impl Host {
    pub(super) fn new(context: Context) -> Self {
        Self {
            context,
            counts: Mutex::default(),
            has_any: Notify::new(),
            has_many: Notify::new(),
        }
    }

    pub(super) async fn announce(self: Arc<Self>, is_sought: bool, is_public: bool) {
        if is_public {
            return self.context.directory.announce(PUBLIC_EXITS).await;
        }
        self.context.directory.withdraw(PUBLIC_EXITS).await;
        if is_sought {
            self.context.directory.announce(&self.context.me().0).await;
        }
    }

    fn count(&self, tab: Tab, bytes: u64) {
        let mut counts = self.counts.lock();
        let count = counts.entry(tab).or_default();
        *count += bytes;
        self.has_any.notify_one();
        if *count >= REPORT_BYTES {
            self.has_many.notify_one();
        }
    }

    pub(super) async fn report(self: Arc<Self>) {
        loop {
            self.has_any.notified().await;
            let _ = timeout(REPORT_AFTER, self.has_many.notified()).await;
            let counts = std::mem::take(&mut *self.counts.lock());
            for (tab, bytes) in counts {
                let input = match tab {
                    Tab::Sent(client, price) => Input::Sent {
                        client,
                        bytes,
                        price,
                    },
                    Tab::Read(exit, price) => Input::Read { exit, bytes, price },
                };
                self.context.event_loop.tell(input.into()).await;
            }
            sleep(REPORT_GAP).await;
        }
    }
}

#[async_trait::async_trait]
impl pocketmesh_exit::Host for Host {
    async fn open(&self, exit: PeerId) -> io::Result<BoxStream> {
        let Context {
            directory,
            event_loop,
            ..
        } = &self.context;
        if !directory.is_connected(exit) {
            // The rules may have taken the device offline while a kept proxy was idle.
            event_loop
                .go_online()
                .await
                .map_err(|failure| io::Error::other(failure.message))?;
        }
        Ok(Box::new(directory.open(exit).await?.compat()))
    }

    async fn returned(&self, exit: PeerId) {
        self.context.directory.returned(exit).await;
    }

    async fn client(&self, peer: PeerId) -> Option<Client> {
        self.context
            .event_loop
            .ask(move |view| client(view.peer, peer))
            .await
            .ok()
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        pocketmesh_io::dns::host(name).await
    }

    fn own_ips(&self) -> Vec<IpAddr> {
        self.context.network.own_ips()
    }

    fn pace(&self, socket: TcpStream) -> Box<dyn Socket> {
        Box::new(self.context.network.pace(socket))
    }

    fn on_sent(&self, client: PeerId, bytes: u64, price: PerGib) {
        self.count(Tab::Sent(client, price), bytes);
    }

    fn on_read(&self, exit: PeerId, bytes: u64, price: PerGib) {
        if price.0 > 0 {
            self.count(Tab::Read(exit, price), bytes);
        }
    }

    async fn on_transfer(&self, from: PeerId, bytes: u64, took: Duration) {
        let input = measures::Input::Transferred { from, bytes, took };
        self.context.event_loop.tell(input.into()).await;
    }
}
