//! The ports of an edge: those for all sites, and one for each site without a host.

use super::{Edge, Settings};
use crate::{
    CertificateError,
    http::{Entrance, Port, Server},
};
use pocketmesh_io::Folder;
use pocketmesh_types::{Hash, site::SiteName};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

/// The file with the [`Given`] ports.
pub const FILE: &str = "ports";

/// Browsers keep storage and cached scripts by port, so a port never passes to another site.
pub type Given = BTreeMap<u16, SiteName>;

/// Why a port of an edge is not open.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PortError {
    #[error("the edge is off")]
    Off,
    #[error(transparent)]
    Certificate(Arc<CertificateError>),
    #[error("cannot listen on {address}: {cause}{}", listen_hint(cause))]
    Listen {
        address: SocketAddr,
        cause: Arc<io::Error>,
    },
    #[error("no port of `edge.site_ports` is free and has never had a site")]
    NoneFree,
    #[error(transparent)]
    Load(Arc<io::Error>),
    #[error("cannot save its port: {0}")]
    Save(Arc<io::Error>),
}

fn listen_hint(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::PermissionDenied => "; a port below 1024 needs CAP_NET_BIND_SERVICE",
        _ => "",
    }
}

/// Which ports are open, and why the others are not.
pub struct Opened {
    pub main: Result<SocketAddr, PortError>,
    /// Those of HTTP and HTTPS, as far as the settings ask for them.
    pub web: Result<(), PortError>,
    pub has_https: bool,
    pub own: BTreeMap<SiteName, Result<u16, PortError>>,
}

impl Opened {
    pub fn none(why: PortError) -> Self {
        Self {
            main: Err(why),
            web: Ok(()),
            has_https: false,
            own: BTreeMap::new(),
        }
    }
}

/// Dropping it closes all ports.
pub struct Ports {
    server: Arc<Server<Edge>>,
    folder: Folder,
    /// By what was asked for, which may be port 0.
    open: BTreeMap<(SocketAddr, Entrance), Port>,
}

impl Ports {
    pub fn new(server: Arc<Server<Edge>>, folder: Folder) -> Self {
        Self {
            server,
            folder,
            open: BTreeMap::new(),
        }
    }

    /// Opens and closes ports until they fit the settings and the accepted `sites`.
    pub async fn adjust(
        &mut self,
        listen: SocketAddr,
        settings: &Settings,
        sites: &BTreeSet<SiteName>,
    ) -> Opened {
        let has_tls = settings.certificate.is_some();
        let shared = |port, has_tls| {
            (
                SocketAddr::new(listen.ip(), port),
                Entrance {
                    site: None,
                    has_tls,
                },
            )
        };
        let main = shared(listen.port(), has_tls);
        let http = settings.http_port.map(|port| shared(port, false));
        let https = settings.acme.as_ref();
        let https = https.map(|_| shared(settings.https_port, true));

        let is_wanted = |key @ (address, entrance): &(SocketAddr, Entrance)| match entrance.site {
            None => [Some(main), http, https].contains(&Some(*key)),
            Some(name) => {
                sites.contains(&name)
                    && settings.site_ports.contains(&address.port())
                    && address.ip() == listen.ip()
                    && entrance.has_tls == has_tls
            }
        };
        for (_, port) in Vec::from_iter(self.open.extract_if(.., |key, _| !is_wanted(key))) {
            port.close().await;
        }
        let main = self.ensure(main);
        let http = http.map(|it| self.ensure(it)).transpose();
        let https = https.map(|it| self.ensure(it)).transpose();
        let mut opened = Opened {
            main,
            has_https: matches!(https, Ok(Some(_))),
            web: http.and(https).map(drop),
            own: BTreeMap::new(),
        };
        for &name in sites {
            let port = self.ensure_own(listen.ip(), name, settings).transpose();
            opened.own.extend(port.map(|port| (name, port)));
        }
        opened
    }

    /// Returns when all ports are free.
    pub async fn close(self) {
        for port in self.open.into_values() {
            port.close().await;
        }
    }

    fn ensure(&mut self, key: (SocketAddr, Entrance)) -> Result<SocketAddr, PortError> {
        if let Some(port) = self.open.get(&key) {
            return Ok(port.address);
        }
        let (address, entrance) = key;
        let port = self
            .server
            .open(address, entrance)
            .map_err(|error| PortError::Listen {
                address,
                cause: error.into(),
            })?;
        Ok(self.open.entry(key).or_insert(port).address)
    }

    /// A site with a host needs no port. It keeps one that it has, because links may name it.
    fn ensure_own(
        &mut self,
        ip: IpAddr,
        name: SiteName,
        settings: &Settings,
    ) -> Result<Option<u16>, PortError> {
        let entrance = Entrance {
            site: Some(name),
            has_tls: settings.certificate.is_some(),
        };
        let key = |port| (SocketAddr::new(ip, port), entrance);
        let given = self.folder.load::<Given>(FILE);
        let mut given = given
            .map_err(|error| PortError::Load(error.into()))?
            .unwrap_or_default();
        let mut range = settings.site_ports.clone();
        if let Some(&port) = range
            .iter()
            .find(|&port| *port == 0 || given.get(port) == Some(&name))
        {
            return self.ensure(key(port)).map(|it| Some(it.port()));
        }
        if range.is_empty() || settings.hosts_of(name).next().is_some() {
            return Ok(None);
        }
        // So a site most likely gets its port again, even if the file is lost.
        let first = Hash(name.0).to_u64() % range.len() as u64;
        range.rotate_left(first as usize);
        let port = range
            .into_iter()
            .find(|&port| !given.contains_key(&port) && self.ensure(key(port)).is_ok())
            .ok_or(PortError::NoneFree)?;
        given.insert(port, name);
        if let Err(error) = self.folder.save(FILE, &given) {
            self.open.remove(&key(port));
            return Err(PortError::Save(error.into()));
        }
        Ok(Some(port))
    }
}
