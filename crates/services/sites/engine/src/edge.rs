//! This device as an edge: its ports, and the sites that its owner has accepted.

mod certificates;
pub mod fleet;
pub mod ports;
mod settings;
mod site;

pub use certificates::CertificateState;
pub use ports::PortError;
pub use settings::Settings;
pub use site::Saved;

use crate::{
    Event, Head, Host, Https, Origins, head,
    http::{Catalogue, HttpError, Server},
    request::EdgeStatus,
    shelf::Shelf,
    stage::Stage,
    tls,
};
use bytes::Bytes;
use certificates::Certificates;
use fleet::FleetSites;
use parking_lot::{Mutex, RwLock};
use pocketmesh_io::{Folder, spawn};
use pocketmesh_types::{
    BlobId, Output, PeerId, limits,
    site::{Address, Domain, Offer, SiteName},
};
use pocketmesh_wire::Signed;
use ports::{Opened, Ports};
use site::Site;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::task::JoinSet;

pub const FOLDER: &str = "edge";

/// The state of an accepted site.
pub struct Hosted {
    pub name: SiteName,
    pub url: String,
    pub domains: Vec<Domain>,
    /// Why it lacks the port that it should have.
    pub port_failure: Option<PortError>,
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
    fleet: RwLock<FleetSites>,
    certificates: Arc<Certificates>,
    opened: RwLock<Opened>,
    running: tokio::sync::Mutex<Running>,
}

#[derive(Default)]
struct Running {
    ports: Option<Ports>,
    sites: BTreeMap<SiteName, JoinSet<()>>,
}

impl Edge {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        shelf: Arc<Shelf>,
        folder: Folder,
        certificates: Folder,
    ) -> Arc<Self> {
        let fleet = FleetSites::load(&folder).unwrap_or_else(|error| {
            tracing::warn!(%error, "the sites of the fleet wait for their publishers' next visits");
            FleetSites::default()
        });
        Arc::new(Self {
            fleet: fleet.into(),
            certificates: Certificates::new(Arc::clone(&host), certificates),
            host,
            shelf,
            folder,
            settings: RwLock::default(),
            sites: RwLock::default(),
            reserved: Mutex::default(),
            opened: Opened::none(PortError::Off).into(),
            running: Running::default().into(),
        })
    }

    /// Puts settings in force. It also reloads the certificate, and retries a port that was taken.
    pub(crate) async fn configure(self: &Arc<Self>, settings: Settings) {
        let running = &mut *self.running.lock().await;
        let old = std::mem::replace(&mut *self.settings.write(), settings.clone());
        if let Some(ports) = running
            .ports
            .take_if(|_| old.certificate != settings.certificate)
        {
            ports.close().await;
        }
        self.change_fleet(|fleet| {
            fleet.sites.retain(|it| {
                (it.publisher == self.host.me() || settings.fleet.contains(&it.publisher))
                    && !settings.denied_sites.contains(&it.name)
            });
        });
        self.adjust(running, old != settings).await;
    }

    /// Makes ports, sites and certificates fit the settings.
    async fn adjust(self: &Arc<Self>, running: &mut Running, has_new_settings: bool) {
        let settings = self.settings.read().clone();
        let mut accepted = BTreeSet::from_iter(settings.sites.keys().copied());
        accepted.extend(self.fleet.read().sites.iter().map(|it| it.name));
        accepted.retain(|name| settings.listen.is_some() && !settings.denied_sites.contains(name));

        let opened = self.listen(&mut running.ports, &settings, &accepted).await;
        // The certificates that it has stay in use while another port is taken.
        self.certificates
            .set_authority(settings.acme.as_ref().filter(|_| opened.has_https));
        let before = std::mem::replace(&mut *self.opened.write(), opened);
        let is_news = has_new_settings || before.main.ok() != self.port().ok();

        for (name, mut task) in Vec::from_iter(
            running
                .sites
                .extract_if(.., |name, _| !accepted.contains(name)),
        ) {
            self.sites.write().remove(&name);
            task.shutdown().await;
            self.reserved.lock().remove(&name);
            self.host.notify(name, Event::Released).await;
            self.host.notify(name, Event::Accepted(false)).await;
        }
        for name in accepted {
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
        self.review_domains();
        if let Some(acme) = self.certificates.acme().filter(|_| has_new_settings) {
            acme.hurry();
        }
    }

    async fn listen(
        self: &Arc<Self>,
        ports: &mut Option<Ports>,
        settings: &Settings,
        sites: &BTreeSet<SiteName>,
    ) -> Opened {
        let Some(listen) = settings.listen else {
            if let Some(ports) = ports.take() {
                ports.close().await;
            }
            return Opened::none(PortError::Off);
        };
        match self.certificates.reload(settings.certificate.as_ref()) {
            Ok(()) => {}
            Err(why) if ports.is_none() => return Opened::none(PortError::Certificate(why.into())),
            Err(why) => tracing::warn!("the edge keeps its certificate: {why}"),
        }
        let ports = ports.get_or_insert_with(|| {
            let tls = tls::acceptor(self.certificates.clone());
            let server = Server::new(Arc::clone(self), Some(tls), Some(Arc::clone(&self.host)));
            Ports::new(server, self.folder.clone())
        });
        ports.adjust(listen, settings, sites).await
    }

    /// Whether this edge would serve a site of `peer` without its owner's `allow`.
    fn is_welcome(&self, name: SiteName, peer: PeerId) -> bool {
        let sites = self.sites.read().clone();
        let has_room = sites.contains_key(&name)
            || sites.values().filter(|it| it.is_hired(self)).count() < limits::SITES_MAX;
        let settings = self.settings.read();
        let is_member = settings.fleet.contains(&peer) && !settings.is_fleet_expired;
        (is_member || peer == self.host.me())
            && settings.listen.is_some()
            && !settings.denied_sites.contains(&name)
            && has_room
    }

    /// Accepts a site, if a device of the owner publishes it and has hired this edge.
    pub(crate) async fn welcome(
        self: &Arc<Self>,
        name: SiteName,
        from: PeerId,
        head: &Signed<Head>,
    ) {
        let is_hiring = head.body.publisher == from && head.body.has_edge(self.host.me());
        if !(is_hiring && self.is_welcome(name, from) && head::is_of(head, name)) {
            return;
        }
        if let Some(acme) = self.certificates.acme() {
            acme.hurry();
        }
        let this = Arc::clone(self);
        // The stream may end at any time, and must not leave a site half accepted.
        let accepting = spawn(async move {
            let running = &mut *this.running.lock().await;
            let sites = this.sites.read().clone();
            let is_hired = |name| sites.get(&name).is_some_and(|it| it.is_hired(&this));
            let has_changed = this.change_fleet(|fleet| {
                // Until its place is needed, a former site still leads its readers on.
                if fleet.sites.len() >= limits::SITES_MAX {
                    fleet.sites.retain(|it| is_hired(it.name));
                }
                fleet.add(name, from);
            });
            if has_changed && running.ports.is_some() {
                this.adjust(running, false).await;
            }
        });
        let _ = accepting.await;
    }

    /// Returns whether anything has changed, which is rare.
    fn change_fleet(&self, change: impl FnOnce(&mut FleetSites)) -> bool {
        let mut fleet = self.fleet.write();
        let before = fleet.clone();
        change(&mut fleet);
        let has_changed = *fleet != before;
        if has_changed && let Err(error) = self.folder.save(fleet::FILE, &*fleet) {
            tracing::warn!(%error, "failed to save the sites of the fleet");
        }
        has_changed
    }

    /// Gives the sites of the fleet the domains that they ask for, and orders all certificates.
    fn review_domains(&self) {
        let sites = self.sites.read().clone();
        let settings = self.settings.read().clone();
        self.change_fleet(|fleet| {
            for (&name, site) in &sites {
                if let Some(mut domains) = site.domains() {
                    domains.retain(|it| settings.site_at(it.as_str()).is_none());
                    fleet.grant(name, domains);
                }
            }
        });
        let domains = sites.into_keys().flat_map(|name| self.domains(name));
        self.certificates.want(domains.collect());
    }

    /// The hosts of a site, the best first.
    fn domains(&self, name: SiteName) -> Vec<Domain> {
        let granted = self.fleet.read().get(name).map(|it| it.domains.clone());
        let mut domains = granted.unwrap_or_default();
        domains.extend(self.settings.read().hosts_of(name));
        domains
    }

    pub(crate) async fn stop(&self) {
        *self.running.lock().await = Running::default();
        self.certificates.set_authority(None);
    }

    /// Where the main port is, or why it is not open.
    pub fn port(&self) -> Result<SocketAddr, PortError> {
        self.opened.read().main.clone()
    }

    /// Why the port of HTTP or that of HTTPS is not open.
    pub fn web_failure(&self) -> Option<PortError> {
        self.opened.read().web.clone().err()
    }

    pub fn certificates(&self) -> Vec<CertificateState> {
        self.certificates.states()
    }

    fn own_port(&self, name: SiteName) -> Option<Result<u16, PortError>> {
        self.opened.read().own.get(&name).cloned()
    }

    pub(crate) fn site(&self, name: SiteName) -> Option<Arc<Site>> {
        self.sites.read().get(&name).cloned()
    }

    pub fn hosted(&self) -> Vec<Hosted> {
        let sites = self.sites.read().clone();
        let row = |(name, site): (SiteName, Arc<Site>)| Hosted {
            name,
            url: self
                .origins(name)
                .unwrap_or_default()
                .url(&self.address_for_owner(name), name),
            domains: self.domains(name),
            port_failure: self.own_port(name).and_then(Result::err),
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

    /// Where readers reach the main port. The address may be unspecified.
    fn socket(&self) -> SocketAddr {
        let port = self.port().ok();
        let settings = self.settings.read();
        settings
            .public
            .or(port)
            .or(settings.listen)
            .unwrap_or(([0; 4], 0).into())
    }

    fn https(&self, domain: &Domain) -> Https {
        let main_port = self.socket().port();
        self.certificates
            .https(domain, &self.settings.read(), main_port)
    }

    fn address(&self, name: SiteName) -> Address {
        let mut socket = self.socket();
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
        let domains = self.domains(name);
        let awaits_certificate = !domains.is_empty() && self.certificates.acme().is_some();
        for domain in domains {
            if let Https::Ready { port } = self.https(&domain) {
                socket.set_port(port);
                return Address {
                    socket,
                    host: Some(domain),
                    has_tls: true,
                };
            }
        }
        let settings = self.settings.read();
        // A firewall may leave only the ports of HTTP and HTTPS open.
        if let Some(port) = settings.http_port
            && awaits_certificate
            && settings.certificate.is_none()
        {
            socket.set_port(settings.public.map_or(port, |_| 80));
        }
        Address {
            socket,
            // Without a certificate, nothing shows that a domain of the publisher leads here.
            host: settings.hosts_of(name).next(),
            has_tls: settings.certificate.is_some(),
        }
    }

    /// Without a public address, other peers find one through their connection. A link must have one.
    fn address_for_owner(&self, name: SiteName) -> Address {
        let mut address = self.address(name);
        if address.socket.ip().is_unspecified() {
            address.socket.set_ip(self.host.local_ip());
        }
        address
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
        let site = self.site(name);
        if site.is_none() && !self.is_welcome(name, to) {
            return None;
        }
        let room = self.room(&self.reserved.lock(), name);
        let offer = Offer {
            address: self.address(name),
            prices: self.host.quote(name, to).await,
            room,
        };
        Some(EdgeStatus {
            head: site.as_ref().and_then(|it| it.stage.head()),
            offer,
            left: site.as_ref().map_or(0, |it| it.left(self, to)),
            obstacle: site.and_then(|it| it.obstacle(self)),
        })
    }
}

impl Catalogue for Edge {
    const PARTS_AHEAD: usize = 1;

    fn site_at(&self, host: &str) -> Option<SiteName> {
        let named = self.settings.read().site_at(host);
        named.or_else(|| self.fleet.read().site_at(host))
    }

    fn origins(&self, name: SiteName) -> Option<Origins> {
        let asked = self.site(name)?.domains();
        let mut domains = BTreeMap::new();
        if self.fleet.read().get(name).is_some() {
            for domain in asked.unwrap_or_default() {
                let why = "another site has the domain there".into();
                domains.insert(domain, Https::Missing { why });
            }
        }
        for domain in self.domains(name) {
            let https = self.https(&domain);
            domains.insert(domain, https);
        }
        Some(Origins {
            port: self.own_port(name).and_then(Result::ok),
            domains,
        })
    }

    fn secure_origin(&self, host: &str) -> Option<String> {
        let domain: Domain = host.parse().ok()?;
        self.https(&domain).origin(domain.as_str())
    }

    fn proof(&self, token: &str) -> Option<String> {
        self.certificates.acme()?.proof(token)
    }

    async fn stage(&self, name: SiteName, _: bool) -> Result<Arc<Stage>, HttpError> {
        self.admit(name, BlobId::default())?;
        Ok(Arc::clone(&self.site(name).ok_or(HttpError::NoSite)?.stage))
    }

    fn admit(&self, name: SiteName, file: BlobId) -> Result<(), HttpError> {
        let site = self.site(name);
        let settings = self.settings.read();
        let is_denied = |site: &Arc<Site>| {
            site.has_denied_publisher(&settings) || site.withheld(&settings).contains(&file)
        };
        if site.as_ref().is_some_and(is_denied)
            || settings.denied_sites.contains(&name)
            || settings.denied_files.contains(&file)
        {
            Err(HttpError::Denied)
        } else if site.is_none() || settings.listen.is_none() {
            Err(HttpError::NoSite)
        } else if settings.is_paused {
            Err(HttpError::Paused)
        } else {
            Ok(())
        }
    }

    async fn part(&self, _: SiteName, file: Output, part: u32) -> Option<Bytes> {
        self.shelf
            .cached(file, part, || self.shelf.read(file, part))
            .await
    }
}
