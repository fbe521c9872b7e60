//! What exits and proxies need of the daemon.

use super::PUBLIC_EXITS;
use crate::{control::ask, driver::Request, services::directory::Directory};
use parking_lot::Mutex;
use pocketmesh_exit::{Client, Pipe};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Peer, measures, services::exit::Input};
use pocketmesh_types::{PeerId, PerGib, Service};
use std::{
    collections::BTreeMap,
    io,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    net::TcpStream,
    sync::{Notify, mpsc},
    time::{sleep, timeout},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Counts wait for this long, or for these bytes. Each payment costs both sides a record.
const REPORT_AFTER: Duration = Duration::from_secs(2);
const REPORT_BYTES: u64 = 16 << 20;
const REPORT_GAP: Duration = Duration::from_millis(100);

pub struct Host {
    network: Handle,
    pub directory: Directory,
    requests: mpsc::Sender<Request>,
    /// The bytes that the protocol does not know yet.
    counts: Mutex<BTreeMap<Tab, u64>>,
    has_any: Notify,
    has_many: Notify,
    in_use: Mutex<Vec<Weak<PeerId>>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Tab {
    Sent(PeerId, PerGib),
    Read(PeerId, PerGib),
}

pub fn client(ours: &Peer, peer: PeerId) -> Client {
    Client {
        peer,
        prefix: ours.prefix_of(&peer),
        is_member: ours.is_member(&peer),
        is_admitted: ours.admits_client(&peer),
    }
}

impl Host {
    pub(super) fn new(network: Handle, requests: mpsc::Sender<Request>) -> Self {
        Self {
            directory: Directory::new(Service::Exit, network.clone()),
            network,
            requests,
            counts: Mutex::default(),
            has_any: Notify::new(),
            has_many: Notify::new(),
            in_use: Mutex::default(),
        }
    }

    /// The daemon stays connected with an exit until the result is dropped.
    pub fn hold(&self, exit: PeerId) -> Arc<PeerId> {
        let held = Arc::new(exit);
        self.in_use.lock().push(Arc::downgrade(&held));
        held
    }

    pub fn held(&self) -> Vec<PeerId> {
        let mut in_use = self.in_use.lock();
        in_use.retain(|it| it.strong_count() > 0);
        in_use
            .iter()
            .filter_map(|it| Some(*it.upgrade()?))
            .collect()
    }

    pub(super) async fn announce(self: Arc<Self>, is_sought: bool, is_public: bool) {
        if is_public {
            return self.directory.announce(PUBLIC_EXITS).await;
        }
        self.directory.withdraw(PUBLIC_EXITS).await;
        if is_sought {
            self.directory.announce(&self.network.peer_id().0).await;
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
                // This fails only while the daemon stops.
                let _ = self.requests.send(Request::Exit(input)).await;
            }
            sleep(REPORT_GAP).await;
        }
    }
}

#[async_trait::async_trait]
impl pocketmesh_exit::Host for Host {
    async fn open(&self, exit: PeerId) -> io::Result<Box<dyn Pipe>> {
        Ok(Box::new(self.directory.open(exit).await?.compat()))
    }

    async fn client(&self, peer: PeerId) -> Option<Client> {
        ask(&self.requests, move |driver| client(driver.peer(), peer)).await
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        pocketmesh_network::resolve(name).await
    }

    fn own_ips(&self) -> Vec<IpAddr> {
        self.network.own_ips()
    }

    fn pace(&self, socket: TcpStream) -> Box<dyn Pipe> {
        Box::new(self.network.pace(socket))
    }

    fn on_sent(&self, client: PeerId, bytes: u64, price: PerGib) {
        self.count(Tab::Sent(client, price), bytes);
    }

    fn on_read(&self, exit: PeerId, bytes: u64, price: PerGib) {
        self.count(Tab::Read(exit, price), bytes);
    }

    async fn on_transfer(&self, from: PeerId, bytes: u64, took: Duration) {
        let _ = self
            .requests
            .send(Request::Measured(measures::Input::Transferred {
                from,
                bytes,
                took,
            }))
            .await;
    }
}
