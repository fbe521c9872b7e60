//! This device as an edge: its port, and the sites that its owner has accepted.

mod site;

pub use site::Saved;

use crate::{
    Certificate, Event, Host,
    http::{Catalogue, HttpError, Server},
    request::EdgeStatus,
    shelf::Shelf,
    stage::Stage,
};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use pocketmesh_storage::Folder;
use pocketmesh_types::{
    BlobId, Output, PeerId,
    site::{Address, Domain, Offer, SiteName},
};
use site::Site;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::task::JoinSet;

pub const FOLDER: &str = "edge";

/// What the owner has set, and what the rules allow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// `None` while the edge is off.
    pub listen: Option<SocketAddr>,
    /// Where readers reach that port, if a router or a proxy is in between.
    pub public: Option<SocketAddr>,
    /// Each site has the host `NAME.DOMAIN`.
    pub domain: Option<Domain>,
    pub certificate: Option<Certificate>,
    /// The most bytes of all accepted sites together.
    pub space: u64,
    /// The accepted sites, perhaps with a domain of their own.
    pub sites: BTreeMap<SiteName, Option<Domain>>,
    pub denied_sites: BTreeSet<SiteName>,
    pub denied_files: BTreeSet<BlobId>,
    /// The edge keeps the sites of these peers, but neither serves nor updates them.
    pub denied_publishers: BTreeSet<PeerId>,
    pub is_paused: bool,
}

/// The state of an accepted site.
pub struct Hosted {
    pub name: SiteName,
    pub url: String,
    /// The serial of the version that readers get.
    pub serial: Option<u64>,
    /// Whether the site's roster names this edge.
    pub is_hired: bool,
    pub bytes: u64,
    /// Why the edge does not serve the whole site, for people.
    pub obstacle: Option<String>,
    /// Requests since the daemon's start.
    pub hits: u64,
    /// Bytes since the daemon's start.
    pub sent: u64,
}

/// Serves the accepted sites of other peers to browsers.
pub struct Edge {
    host: Arc<dyn Host>,
    shelf: Arc<Shelf>,
    folder: Folder,
    settings: RwLock<Settings>,
    sites: RwLock<BTreeMap<SiteName, Arc<Site>>>,
    /// The space of each site, from before its files are fetched.
    reserved: Mutex<BTreeMap<SiteName, u64>>,
    /// Where the server listens, or why it does not.
    port: RwLock<Result<SocketAddr, String>>,
    running: tokio::sync::Mutex<Running>,
}

#[derive(Default)]
struct Running {
    server: Option<Server>,
    sites: BTreeMap<SiteName, JoinSet<()>>,
}

const OFF: &str = "the edge is off";

impl Edge {
    pub(crate) fn new(host: Arc<dyn Host>, shelf: Arc<Shelf>, folder: Folder) -> Arc<Self> {
        Arc::new(Self {
            host,
            shelf,
            folder,
            settings: RwLock::default(),
            sites: RwLock::default(),
            reserved: Mutex::default(),
            port: RwLock::new(Err(OFF.into())),
            running: Running::default().into(),
        })
    }

    /// Puts settings in force. It also reloads the certificate, and retries a port that was taken.
    pub(crate) async fn configure(self: &Arc<Self>, settings: Settings) {
        let running = &mut *self.running.lock().await;
        let old = std::mem::replace(&mut *self.settings.write(), settings.clone());
        let is_other = old.listen != settings.listen || old.certificate != settings.certificate;
        if let Some(server) = running.server.take_if(|_| is_other) {
            server.stop().await;
        }
        let port = self.listen(&mut running.server, &settings);
        let is_news =
            std::mem::replace(&mut *self.port.write(), port.clone()) != port || old != settings;

        let is_accepted = |name: &SiteName| {
            settings.sites.contains_key(name)
                && !settings.denied_sites.contains(name)
                && settings.listen.is_some()
        };
        for (name, mut task) in
            Vec::from_iter(running.sites.extract_if(.., |name, _| !is_accepted(name)))
        {
            self.sites.write().remove(&name);
            task.shutdown().await;
            self.reserved.lock().remove(&name);
            self.host.notify(name, Event::Released).await;
            self.host.notify(name, Event::Accepted(false)).await;
        }
        for name in Vec::from_iter(settings.sites.keys().copied().filter(is_accepted)) {
            if let Some(site) = self.site(name) {
                site.review(self, is_news);
                continue;
            }
            let site = Site::open(self, name).await;
            self.sites.write().insert(name, Arc::clone(&site));
            self.host.notify(name, Event::Accepted(true)).await;
            running
                .sites
                .entry(name)
                .or_default()
                .spawn(site.run(Arc::clone(self)));
        }
    }

    fn listen(
        self: &Arc<Self>,
        server: &mut Option<Server>,
        settings: &Settings,
    ) -> Result<SocketAddr, String> {
        let listen = settings.listen.ok_or(OFF)?;
        let tls = settings
            .certificate
            .as_ref()
            .map(Certificate::acceptor)
            .transpose();
        if let Some(server) = server {
            match tls {
                Ok(tls) => server.set_tls(tls),
                Err(error) => tracing::warn!("the edge keeps its certificate: {error}"),
            }
            return Ok(server.address);
        }
        let tls = tls.map_err(|error| error.to_string())?;
        let started = Server::start(listen, Arc::clone(self), tls, Some(Arc::clone(&self.host)));
        Ok(server
            .insert(started.map_err(|error| format!("cannot listen on {listen}: {error}"))?)
            .address)
    }

    pub(crate) async fn stop(&self) {
        *self.running.lock().await = Running::default();
    }

    /// Where the server listens, or a sentence on why it does not.
    pub fn port(&self) -> Result<SocketAddr, String> {
        self.port.read().clone()
    }

    pub(crate) fn site(&self, name: SiteName) -> Option<Arc<Site>> {
        self.sites.read().get(&name).cloned()
    }

    pub fn hosted(&self) -> Vec<Hosted> {
        let sites = self.sites.read().clone();
        let row = |(name, site): (SiteName, Arc<Site>)| Hosted {
            name,
            url: self.address(name).url(name),
            serial: site
                .stage
                .version()
                .and(site.stage.head())
                .map(|it| it.body.serial),
            is_hired: site.is_hired(self),
            bytes: self.reserved.lock().get(&name).copied().unwrap_or(0),
            obstacle: site.obstacle(self),
            hits: site.stage.hits.load(Relaxed),
            sent: site.stage.sent.load(Relaxed),
        };
        sites.into_iter().map(row).collect()
    }

    fn address(&self, name: SiteName) -> Address {
        let settings = self.settings.read();
        let mut socket = settings
            .public
            .or(self.port().ok())
            .or(settings.listen)
            .unwrap_or(([0; 4], 0).into());
        // A port on `[::]` takes both families, and more readers have IPv4, which sorts first.
        let public = self
            .host
            .public_ips()
            .into_iter()
            .filter(|it| it.is_ipv4() || socket.is_ipv6())
            .min();
        if let Some(ip) = public.filter(|_| socket.ip().is_unspecified()) {
            socket.set_ip(ip);
        }
        let below = settings
            .domain
            .as_ref()
            .and_then(|domain| format!("{name}.{domain}").parse().ok());
        Address {
            socket,
            host: settings.sites.get(&name).cloned().flatten().or(below),
            has_tls: settings.certificate.is_some(),
        }
    }

    fn room(&self, reserved: &BTreeMap<SiteName, u64>, name: SiteName) -> u64 {
        let others = reserved
            .iter()
            .filter(|(it, _)| **it != name)
            .map(|(_, bytes)| bytes)
            .sum();
        // Less space deletes nothing.
        self.settings
            .read()
            .space
            .saturating_sub(others)
            .max(reserved.get(&name).copied().unwrap_or(0))
    }

    pub(crate) async fn status(&self, name: SiteName, to: PeerId) -> Option<EdgeStatus> {
        let site = self.site(name)?;
        let room = self.room(&self.reserved.lock(), name);
        let offer = Offer {
            address: self.address(name),
            prices: self.host.quote(name, to).await,
            room,
        };
        Some(EdgeStatus {
            head: site.stage.head(),
            offer,
            left: site.left(self, to),
            obstacle: site.obstacle(self),
        })
    }
}

impl Catalogue for Edge {
    const PARTS_AHEAD: usize = 1;

    fn site_at(&self, host: &str) -> Option<SiteName> {
        let settings = self.settings.read();
        let is = |domain: &Option<Domain>, text: &str| {
            domain
                .as_ref()
                .is_some_and(|it| it.as_str().eq_ignore_ascii_case(text))
        };
        match settings.sites.iter().find(|(_, own)| is(own, host)) {
            Some((&name, _)) => Some(name),
            None => host
                .split_once('.')
                .filter(|(_, rest)| is(&settings.domain, rest))?
                .0
                .parse()
                .ok(),
        }
    }

    async fn stage(&self, name: SiteName, _: bool) -> Result<Arc<Stage>, HttpError> {
        self.admit(name, BlobId::default())?;
        Ok(Arc::clone(&self.site(name).ok_or(HttpError::NoSite)?.stage))
    }

    fn admit(&self, name: SiteName, file: BlobId) -> Result<(), HttpError> {
        let site = self.site(name);
        let settings = self.settings.read();
        if site.is_some_and(|site| site.has_denied_publisher(&settings))
            || settings.denied_sites.contains(&name)
            || settings.denied_files.contains(&file)
        {
            Err(HttpError::Denied)
        } else if !settings.sites.contains_key(&name) || settings.listen.is_none() {
            Err(HttpError::NoSite)
        } else if settings.is_paused {
            Err(HttpError::Paused)
        } else {
            Ok(())
        }
    }

    async fn part(&self, _: SiteName, file: Output, part: u32) -> Option<Bytes> {
        self.shelf
            .cached(file, part, self.shelf.read(file, part))
            .await
    }
}
