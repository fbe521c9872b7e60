//! What sites need of the daemon: peers, streams, settings, and the event loop.

use crate::entries;
use pocketmesh_host::{Context, directory::LOOPBACK_BYTES};
use pocketmesh_io::{BoxStream, source_ip, spawn};
use pocketmesh_network::{direct_ip, is_public};
use pocketmesh_protocol::services::sites::{Holding, Input};
use pocketmesh_sites::{Event, Settings, Sites};
use pocketmesh_types::{
    PeerId,
    site::{EdgePrices, SiteName},
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    net::TcpStream,
    sync::{SetOnce, watch},
    time::timeout,
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

const CHORES_EVERY: Duration = Duration::from_secs(60);

/// The folder of the sites cannot be read. The inner message names the file and the remedy.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}, and restart the daemon")]
pub struct OpenError(Arc<dyn std::error::Error + Send + Sync>);

/// Shared by the tasks and the handlers of sites.
pub struct Host {
    pub context: Context,
    /// Until this is set, the service has no folder and no memory.
    used: SetOnce<()>,
    sites: SetOnce<Result<Arc<Sites>, OpenError>>,
    settings: watch::Sender<Settings>,
    in_force: watch::Sender<Settings>,
    /// The rosters that are decided, and not signed yet.
    pub enrolments: Arc<AtomicUsize>,
    is_disk_full: AtomicBool,
}

impl Host {
    pub(super) fn new(context: Context) -> Arc<Self> {
        Arc::new(Self {
            used: SetOnce::new_with(context.path(entries::FOLDER).exists().then_some(())),
            context,
            sites: SetOnce::new(),
            settings: watch::Sender::default(),
            in_force: watch::Sender::default(),
            enrolments: Arc::default(),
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
        let opened = Sites::open(
            self.clone(),
            self.context.path(entries::FOLDER),
            settings.clone(),
        )
        .await;
        let opened = opened.map_err(|error| OpenError(Arc::new(error)));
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
            spawn(async move { sites.stop().await });
        }
    }

    pub fn is_used(&self) -> bool {
        self.used.initialized()
    }

    /// Starts the service if necessary, and waits until its folder is read.
    pub async fn sites(&self) -> Result<Arc<Sites>, OpenError> {
        let _ = self.used.set(());
        self.sites.wait().await.clone()
    }

    /// The same, when the newest settings are in force too.
    pub async fn configured(&self) -> Result<Arc<Sites>, OpenError> {
        let sites = self.sites().await?;
        drop(
            self.in_force
                .subscribe()
                .wait_for(|in_force| *in_force == *self.settings.borrow())
                .await,
        );
        Ok(sites)
    }

    pub fn is_paused(&self) -> bool {
        self.settings.borrow().is_paused
    }

    /// `None` if the service is not in use, and while its folder is being read.
    pub fn opened(&self) -> Option<Result<Arc<Sites>, OpenError>> {
        self.sites.get().cloned()
    }

    /// Reports to the protocol.
    pub async fn tell(&self, input: Input) {
        let input = pocketmesh_protocol::Input::Sites(input);
        self.context.event_loop.tell(input).await;
    }

    /// The addresses that this device names to other peers.
    fn own_ips(&self) -> Vec<IpAddr> {
        let addresses = self.context.network.reachability().addresses;
        addresses.iter().filter_map(direct_ip).collect()
    }
}

#[async_trait::async_trait]
impl pocketmesh_sites::Host for Host {
    fn me(&self) -> PeerId {
        self.context.me()
    }

    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        // A publisher may be an edge too.
        if peer == self.me() {
            let sites = self.sites().await.map_err(io::Error::other)?;
            let (ours, theirs) = tokio::io::duplex(LOOPBACK_BYTES);
            spawn(async move { sites.serve(peer, Box::new(theirs)).await });
            return Ok(Box::new(ours));
        }
        Ok(Box::new(self.context.directory.open(peer).await?.compat()))
    }

    async fn search(&self, name: SiteName) -> Vec<PeerId> {
        self.context.directory.search(&name.0).await
    }

    async fn locate(&self, peer: PeerId, claimed: IpAddr) -> Option<IpAddr> {
        if is_public(claimed) || peer == self.me() {
            return Some(if claimed.is_unspecified() {
                self.local_ip()
            } else {
                claimed
            });
        }
        direct_ip(
            &self
                .context
                .network
                .peers()
                .await
                .ok()?
                .iter()
                .find(|neighbour| neighbour.peer == peer)?
                .address,
        )
    }

    fn public_ips(&self) -> Vec<IpAddr> {
        let ips = self.own_ips().into_iter();
        ips.filter(|&ip| is_public(ip)).collect()
    }

    /// Bridges of containers have addresses too, but no default route.
    fn local_ip(&self) -> IpAddr {
        let routed = source_ip::on_default_routes();
        let ips = self.own_ips().into_iter();
        ips.filter(|ip| ip.is_ipv4() && !ip.is_loopback())
            .min_by_key(|ip| !routed.contains(ip))
            .unwrap_or(Ipv4Addr::LOCALHOST.into())
    }

    async fn quote(&self, name: SiteName, publisher: PeerId) -> EdgePrices {
        match self
            .context
            .event_loop
            .ask(move |view| view.peer.quote_site(name, publisher))
            .await
        {
            Ok(prices) => prices,
            // The daemon is stopping, and any price would bind it.
            Err(_) => std::future::pending().await,
        }
    }

    fn pace(&self, socket: TcpStream) -> BoxStream {
        Box::new(self.context.network.pace(socket))
    }

    fn is_disk_full(&self) -> bool {
        self.is_disk_full.load(Relaxed)
    }

    async fn notify(&self, name: SiteName, event: Event) {
        match event {
            Event::Accepted(true) | Event::Outlined(Some(_)) => {
                self.context.directory.announce(&name.0).await
            }
            Event::Accepted(false) | Event::Outlined(None)
                if !self.settings.borrow().sites.contains_key(&name) =>
            {
                self.context.directory.withdraw(&name.0).await;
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
