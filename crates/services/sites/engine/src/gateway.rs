//! Serves the sites that the owner has opened, on loopback. specs/protocol/sites.md §5.
//!
//! Any page in the owner's browser can send requests here, so no request opens a site.

mod sources;

use crate::{
    Error, Head, Result, head,
    http::{Catalogue, Entrance, HttpError, Port, Server},
    links::{self, Links},
    publisher::Publisher,
    stage::Stage,
    supply::Supply,
    version::Version,
};
use bytes::Bytes;
use parking_lot::Mutex;
use pocketmesh_io::Folder;
use pocketmesh_types::{BlobId, Output, PeerId, limits, site::SiteName};
use pocketmesh_wire::Signed;
use sources::Sources;
use std::{
    collections::BTreeMap,
    io,
    net::Ipv4Addr,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

pub const FOLDER: &str = "opened";
/// The file with the port. The port is part of each site's origin, so it should not change.
const PORT: &str = "port";
const PORTS: Range<u16> = 9655..9755;
/// For this long, the gateway serves pages without asking for a newer head.
const FRESH_FOR: Duration = Duration::from_secs(5);

/// Serves opened sites to the owner's browser, and verifies every byte.
pub struct Gateway {
    publisher: Arc<Publisher>,
    folder: Folder,
    sites: Mutex<BTreeMap<SiteName, Arc<Opened>>>,
    server: Mutex<Option<Port>>,
}

struct Opened {
    stage: Arc<Stage>,
    sources: Sources,
    refreshed: tokio::sync::Mutex<Option<Instant>>,
}

impl Gateway {
    pub(crate) fn start(publisher: Arc<Publisher>, folder: Folder) -> io::Result<Arc<Self>> {
        let gateway = Arc::new(Self {
            publisher,
            folder,
            sites: Mutex::default(),
            server: Mutex::default(),
        });
        for name in gateway.folder.list()? {
            let site = gateway.blank(name);
            let head = gateway.folder.load::<Signed<Head>>(name).ok().flatten();
            if let Some(head) = head.filter(|it| head::is_of(it, name)) {
                site.stage.switch(head, None);
            }
            gateway.sites.lock().insert(name, site);
        }
        if !gateway.opened().is_empty()
            && let Err(error) = gateway.listen()
        {
            tracing::warn!(%error, "failed to serve the opened sites");
        }
        Ok(gateway)
    }

    fn blank(&self, name: SiteName) -> Arc<Opened> {
        let sources = Sources::new(Links::new(&self.publisher.host, name));
        Arc::new(Opened {
            stage: Arc::default(),
            sources,
            refreshed: None.into(),
        })
    }

    fn site(&self, name: SiteName) -> Option<Arc<Opened>> {
        self.sites.lock().get(&name).cloned()
    }

    fn listen(self: &Arc<Self>) -> io::Result<u16> {
        let mut server = self.server.lock();
        if let Some(server) = &*server {
            return Ok(server.address.port());
        }
        let saved = self.folder.load::<u16>(PORT).ok().flatten();
        let start = |port| {
            Server::new(Arc::clone(self), None, None)
                .open((Ipv4Addr::LOCALHOST, port).into(), Entrance::default())
                .ok()
        };
        let started = saved
            .into_iter()
            .chain(PORTS)
            .find_map(start)
            .ok_or(io::ErrorKind::AddrInUse)?;
        if saved.is_none() {
            self.folder.save(PORT, &started.address.port())?;
        }
        Ok(server.insert(started).address.port())
    }

    pub(crate) fn stop(&self) {
        self.server.lock().take();
    }

    pub(crate) fn tidy(&self) {
        self.sites
            .lock()
            .values()
            .for_each(|site| site.stage.tidy());
    }

    /// Each opened site, with the edges that have sent wrong bytes of it.
    pub fn opened(&self) -> BTreeMap<SiteName, Vec<PeerId>> {
        self.sites
            .lock()
            .iter()
            .map(|(&name, site)| (name, site.sources.liars()))
            .collect()
    }

    /// The link for a browser on this device.
    pub fn url(&self, name: SiteName) -> String {
        let port = self
            .server
            .lock()
            .as_ref()
            .map_or(PORTS.start, |it| it.address.port());
        format!("http://{name}.localhost:{port}/")
    }

    /// Finds the newest head of a site, and serves the site until it is closed.
    pub async fn open(self: &Arc<Self>, name: SiteName) -> Result<()> {
        if self.site(name).is_none() && self.sites.lock().len() >= limits::SITES_MAX {
            return Err(Error::Invalid(format!(
                "{} sites are open: close one with `pocketmesh site close NAME`",
                limits::SITES_MAX
            )));
        }
        let site = self.site(name).unwrap_or_else(|| self.blank(name));
        self.refresh(name, &site, Duration::ZERO).await?;
        self.sites.lock().entry(name).or_insert(Arc::clone(&site));
        self.listen()?;
        site.stage.version().map(drop).ok_or(Error::Removed)
    }

    pub fn close(&self, name: SiteName) -> Result<()> {
        self.sites.lock().remove(&name).ok_or(Error::NotFound)?;
        Ok(self.folder.remove(name)?)
    }

    /// Switches to the newest head that can be found, and never to an older one.
    async fn refresh(&self, name: SiteName, site: &Opened, fresh_for: Duration) -> Result<()> {
        let mut refreshed = site.refreshed.lock().await;
        let known = site.stage.head();
        let own = self.publisher.get(name).ok().map(|own| own.head);
        let found = match own.filter(|it| it.body.publisher == self.publisher.host.me()) {
            Some(own) => Some(own),
            None if refreshed.is_some_and(|at| at.elapsed() < fresh_for) => None,
            None => {
                let answers = site.sources.race(known.as_ref().map(|it| &it.body)).await;
                *refreshed = Some(Instant::now());
                links::newest(&answers)
            }
        };
        let newer = found.filter(|it| {
            known
                .as_ref()
                .is_none_or(|known| it.body.follows(&known.body))
        });
        let head = newer.clone().or(known).ok_or(Error::NotServed)?;
        let from = Supply::for_reader(site.sources.adopt(&head.body));
        let version = match (&head.body.content, site.stage.version()) {
            (None, _) => None,
            (Some(content), Some(version)) if version.content == *content => Some(version),
            (Some(content), _) => Some(
                Version::fetch(&self.publisher.shelf, &site.sources.links, content, &from).await?,
            ),
        };
        // On another thread, the save of a dropped request could overtake that of a newer head.
        newer
            .map(|head| self.folder.save(name, &head))
            .transpose()?;
        site.stage.switch(head, version);
        Ok(())
    }
}

impl Catalogue for Gateway {
    const PARTS_AHEAD: usize = 4;

    fn site_at(&self, host: &str) -> Option<SiteName> {
        host.strip_suffix(".localhost")?.parse().ok()
    }

    async fn stage(&self, name: SiteName, is_page: bool) -> Result<Arc<Stage>, HttpError> {
        let site = self.site(name).ok_or(HttpError::NotOpened)?;
        // The files of a page should not wait for the edges again. A download should be new too.
        let fresh_for = if is_page { FRESH_FOR } else { 12 * FRESH_FOR };
        if let Err(error) = self.refresh(name, &site, fresh_for).await {
            tracing::debug!(site = %name, %error, "failed to refresh an opened site");
        }
        Ok(Arc::clone(&site.stage))
    }

    fn admit(&self, _: SiteName, _: BlobId) -> Result<(), HttpError> {
        Ok(())
    }

    async fn part(&self, name: SiteName, file: Output, part: u32) -> Option<Bytes> {
        let shelf = &self.publisher.shelf;
        let read = || async {
            match shelf.read(file, part).await {
                None => self
                    .site(name)?
                    .sources
                    .read(shelf, file, part)
                    .await
                    .map(Into::into),
                here => here,
            }
        };
        shelf.cached(file, part, read).await
    }
}
