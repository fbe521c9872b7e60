//! Which certificate a reader gets: the owner's if it covers the host, and else the authority's.

use super::Settings;
use crate::{Certificate, CertificateError, Host, Https, acme::Acme, tls::Identity};
use parking_lot::{Mutex, RwLock};
use pocketmesh_io::{Folder, now};
use pocketmesh_types::{UnixTime, site::Domain};
use rustls::{
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};
use tokio::task::JoinSet;

/// The time for an owner to notice, and to renew a certificate by hand.
const NOTICE: Duration = Duration::from_hours(14 * 24);

/// One certificate that an edge has or wants.
pub struct CertificateState {
    /// `None` for the owner's own file.
    pub domain: Option<Domain>,
    /// `None` until there is one.
    pub expires: Option<UnixTime>,
    /// Whether it should have been renewed by now.
    pub is_overdue: bool,
    /// Why the last order has failed.
    pub failure: Option<String>,
    /// Whether the authority has asked for a pause.
    pub is_limited: bool,
}

pub struct Certificates {
    host: Arc<dyn Host>,
    folder: Folder,
    own: RwLock<Option<Identity>>,
    /// With the task that renews.
    acme: Mutex<Option<(Arc<Acme>, JoinSet<()>)>>,
}

impl Certificates {
    pub fn new(host: Arc<dyn Host>, folder: Folder) -> Arc<Self> {
        Arc::new(Self {
            host,
            folder,
            own: RwLock::default(),
            acme: Mutex::default(),
        })
    }

    /// Reads the owner's files again. After an error, the certificate before them stays.
    pub fn reload(&self, files: Option<&Certificate>) -> Result<(), CertificateError> {
        let loaded = files.map(Certificate::load).transpose()?;
        *self.own.write() = loaded;
        Ok(())
    }

    /// Begins or ends the use of an authority.
    pub fn set_authority(&self, directory: Option<&String>) {
        let mut current = self.acme.lock();
        if current.as_ref().map(|(it, _)| &it.directory) != directory {
            *current = directory.map(|directory| {
                let acme = Acme::new(Arc::clone(&self.host), &self.folder, directory.clone());
                let task = JoinSet::from_iter([Arc::clone(&acme).run()]);
                (acme, task)
            });
        }
    }

    pub fn acme(&self) -> Option<Arc<Acme>> {
        self.acme.lock().as_ref().map(|(it, _)| Arc::clone(it))
    }

    /// Sets all domains that the edge serves.
    pub fn want(&self, mut domains: BTreeSet<Domain>) {
        if let Some(acme) = self.acme() {
            domains.retain(|domain| !self.is_own(domain));
            acme.want(domains);
        }
    }

    fn is_own(&self, domain: &Domain) -> bool {
        self.own
            .read()
            .as_ref()
            .is_some_and(|it| it.covers(domain.as_str()))
    }

    /// Whether readers get a domain over HTTPS. The owner's certificate is at `main_port`.
    pub fn https(&self, domain: &Domain, settings: &Settings, main_port: u16) -> Https {
        let missing = |why: &str| Https::Missing { why: why.into() };
        match self.acme().and_then(|acme| acme.standing(domain)) {
            // A router forwards the port that browsers expect.
            Some(it) if it.identity.is_some() => Https::Ready {
                port: settings.public.map_or(settings.https_port, |_| 443),
            },
            Some(it) if it.wait().is_zero() => Https::Ordered,
            Some(it) => missing(&it.pause.failure.unwrap_or_default()),
            None if self.is_own(domain) => Https::Ready { port: main_port },
            None if settings.acme.is_some() => missing("a port of the edge is not open"),
            None => missing("its owner has not run `pocketmesh edge enable --https`"),
        }
    }

    pub fn states(&self) -> Vec<CertificateState> {
        let own = self.own.read().as_ref().map(|it| CertificateState {
            domain: None,
            expires: Some(it.expires),
            is_overdue: it.left(now()) < NOTICE,
            failure: None,
            is_limited: false,
        });
        let standings = self.acme().into_iter().flat_map(|acme| acme.standings());
        let ordered = standings.map(|(domain, it)| CertificateState {
            domain: Some(domain),
            expires: it.identity.as_ref().map(|it| it.expires),
            is_overdue: it
                .identity
                .is_some_and(|it| it.left(now()) < it.lifetime / 4),
            is_limited: !it.pause.asked.is_zero(),
            failure: it.pause.failure,
        });
        own.into_iter().chain(ordered).collect()
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let ordered = hello
            .server_name()
            .and_then(|name| self.acme()?.standing(&name.parse().ok()?)?.identity);
        Some(ordered.or_else(|| self.own.read().clone())?.key)
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}
