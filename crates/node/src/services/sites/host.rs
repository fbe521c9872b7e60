//! What sites need of the daemon: peers, streams, settings, and the event loop.

use crate::{
    control::ask,
    driver::Request,
    services::directory::{Directory, LOOPBACK_BYTES},
};
use pocketmesh_network::{Handle, direct_ip, is_public};
use pocketmesh_protocol::services::sites::{Holding, Input};
use pocketmesh_sites::{Event, Settings, Sites, Socket};
use pocketmesh_storage::Pipe;
use pocketmesh_types::{
    PeerId, Service,
    site::{EdgePrices, SiteName},
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    net::TcpStream,
    sync::{SetOnce, mpsc, watch},
    time::timeout,
};
use tokio_util::compat::TokioAsyncReadCompatExt;

const CHORES_EVERY: Duration = Duration::from_secs(60);

pub struct Host {
    folder: PathBuf,
    network: Handle,
    pub directory: Directory,
    requests: mpsc::Sender<Request>,
    /// Until this is set, the service has no folder and no memory.
    used: SetOnce<()>,
    sites: SetOnce<Result<Arc<Sites>, String>>,
    settings: watch::Sender<Settings>,
    in_force: watch::Sender<Settings>,
    /// The rosters that are decided, and not signed yet.
    pub enrolments: AtomicUsize,
    is_disk_full: AtomicBool,
}

impl Host {
    pub(super) fn new(
        folder: PathBuf,
        network: Handle,
        requests: mpsc::Sender<Request>,
    ) -> Arc<Self> {
        Arc::new(Self {
            used: SetOnce::new_with(folder.exists().then_some(())),
            folder,
            directory: Directory::new(Service::Edge, network.clone()),
            network,
            requests,
            sites: SetOnce::new(),
            settings: watch::Sender::default(),
            in_force: watch::Sender::default(),
            enrolments: 0.into(),
            is_disk_full: false.into(),
        })
    }

    pub(super) fn enforce(&self, settings: Settings, is_disk_full: bool) {
        self.is_disk_full.store(is_disk_full, Relaxed);
        let is_on = settings.listen.is_some();
        self.settings
            .send_if_modified(|old| std::mem::replace(old, settings) != *old);
        if is_on {
            let _ = self.used.set(());
        }
    }

    pub(super) async fn run(self: Arc<Self>) {
        self.used.wait().await;
        let mut changes = self.settings.subscribe();
        let mut settings = changes.borrow_and_update().clone();
        let opened = Sites::open(self.clone(), self.folder.clone(), settings.clone()).await;
        let opened = opened.map_err(|error| format!("{error}, and restart the daemon"));
        // Nothing else sets it.
        let _ = self.sites.set(opened.clone());
        let Ok(sites) = opened.inspect_err(|error| tracing::warn!("no sites: {error}")) else {
            return;
        };
        loop {
            self.in_force.send_replace(settings);
            let _ = timeout(CHORES_EVERY, changes.changed()).await;
            settings = changes.borrow_and_update().clone();
            sites.configure(settings.clone()).await;
        }
    }

    pub(super) fn stop(&self) {
        if let Some(Ok(sites)) = self.sites.get().cloned() {
            tokio::spawn(async move { sites.stop().await });
        }
    }

    pub fn is_used(&self) -> bool {
        self.used.initialized()
    }

    /// Starts the service if necessary, and waits until its folder is read.
    pub async fn sites(&self) -> Result<Arc<Sites>, String> {
        let _ = self.used.set(());
        self.sites.wait().await.clone()
    }

    /// The same, when the newest settings are in force too.
    pub async fn configured(&self) -> Result<Arc<Sites>, String> {
        let sites = self.sites().await?;
        drop(
            self.in_force
                .subscribe()
                .wait_for(|it| *it == *self.settings.borrow())
                .await,
        );
        Ok(sites)
    }

    pub fn is_paused(&self) -> bool {
        self.settings.borrow().is_paused
    }

    pub async fn tell(&self, input: Input) {
        // This fails only while the daemon stops.
        let _ = self.requests.send(Request::Sites(Box::new(input))).await;
    }
}

#[async_trait::async_trait]
impl pocketmesh_sites::Host for Host {
    fn me(&self) -> PeerId {
        self.network.peer_id()
    }

    async fn open(&self, peer: PeerId) -> io::Result<Box<dyn Pipe>> {
        // A publisher may be an edge too.
        if peer == self.me() {
            let sites = self.sites().await.map_err(io::Error::other)?;
            let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
            tokio::spawn(async move { sites.serve(peer, Box::new(theirs.compat())).await });
            return Ok(Box::new(ours.compat()));
        }
        Ok(Box::new(self.directory.open(peer).await?))
    }

    async fn search(&self, name: SiteName) -> Vec<PeerId> {
        self.directory.search(&name.0).await
    }

    async fn locate(&self, peer: PeerId, claimed: IpAddr) -> Option<IpAddr> {
        if is_public(claimed) || peer == self.me() {
            return Some(if claimed.is_unspecified() {
                Ipv4Addr::LOCALHOST.into()
            } else {
                claimed
            });
        }
        direct_ip(
            &self
                .network
                .peers()
                .await
                .ok()?
                .iter()
                .find(|it| it.peer == peer)?
                .address,
        )
    }

    fn public_ips(&self) -> Vec<IpAddr> {
        let addresses = self.network.reachability().addresses;
        addresses
            .iter()
            .filter_map(direct_ip)
            .filter(|&ip| is_public(ip))
            .collect()
    }

    async fn quote(&self, name: SiteName, publisher: PeerId) -> EdgePrices {
        match ask(&self.requests, move |driver| {
            driver.peer().quote_site(name, publisher)
        })
        .await
        {
            Some(prices) => prices,
            // The daemon is stopping, and any price would bind it.
            None => std::future::pending().await,
        }
    }

    fn pace(&self, socket: TcpStream) -> Box<dyn Socket> {
        Box::new(self.network.pace(socket))
    }

    fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }

    async fn notify(&self, name: SiteName, event: Event) {
        match event {
            Event::Accepted(true) | Event::Outlined(Some(_)) => {
                self.directory.announce(&name.0).await
            }
            Event::Accepted(false) | Event::Outlined(None)
                if !self.settings.borrow().sites.contains_key(&name) =>
            {
                self.directory.withdraw(&name.0).await;
            }
            _ => {}
        }
        let input = match event {
            Event::Accepted(_) => return,
            Event::Held { publisher, bytes } => {
                Input::Held(name, Some(Holding { publisher, bytes }))
            }
            Event::Released => Input::Held(name, None),
            Event::Asked(from) => Input::Asked(name, from),
            Event::Outlined(outline) => Input::Outlined(name, outline),
            Event::Offered(peer, offer) => Input::Volunteered(name, peer, offer),
        };
        self.tell(input).await;
    }
}
