//! Gets a certificate for each domain from one authority, and renews it.
//! specs/protocol/sites.md §7.

pub mod account;
mod client;
mod order;
pub mod pause;

use crate::{Host, tls::Identity};
use order::OrderError;
use parking_lot::Mutex;
use pause::Pause;
use pocketmesh_io::{Folder, blocking, now};
use pocketmesh_types::{Hash, site::Domain};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};

pub const FOLDER: &str = "acme";
/// Where the authority looks for the proof, before its token. RFC 8555 §8.3.
pub const PROOF_PATH: &str = "/.well-known/acme-challenge/";

/// A shorter life is renewed at its half. Source: Let's Encrypt's integration guide.
const SHORT_LIFE: Duration = Duration::from_hours(10 * 24);
/// Timers stand still while a device sleeps, and certificates age.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// The certificates of one authority. Only [`run`](Self::run) talks to it.
pub struct Acme {
    /// The link of the authority's directory.
    pub directory: String,
    host: Arc<dyn Host>,
    folder: Folder,
    domains: Mutex<BTreeMap<Domain, Standing>>,
    /// `TOKEN.THUMBPRINT`, during an order.
    proof: Mutex<Option<String>>,
    /// The `Retry-After` of a refusal, during an order.
    retry_after: Arc<Mutex<Duration>>,
    changed: Notify,
}

/// How one domain stands.
#[derive(Clone, Default)]
pub struct Standing {
    pub identity: Option<Identity>,
    pub pause: Pause,
}

impl Standing {
    /// The time until the next order. It is zero during one.
    pub fn wait(&self) -> Duration {
        let fresh = self.identity.as_ref().map(|it| {
            let parts = if it.lifetime < SHORT_LIFE { 2 } else { 3 };
            it.left(now()).saturating_sub(it.lifetime / parts)
        });
        self.pause.left().max(fresh.unwrap_or_default())
    }

    fn on_ordered(&mut self, outcome: Result<Identity, OrderError>, retry_after: Duration) {
        self.pause = match &outcome {
            Ok(identity) => Pause::after_success(identity.lifetime),
            Err(why) => self.pause.after_failure(why.to_string(), retry_after),
        };
        self.identity = outcome.ok().or(self.identity.take());
    }
}

impl Acme {
    pub fn new(host: Arc<dyn Host>, all: &Folder, directory: String) -> Arc<Self> {
        Arc::new(Self {
            folder: all.child(Hash::of(directory.as_bytes())),
            directory,
            host,
            domains: Mutex::default(),
            proof: Mutex::default(),
            retry_after: Arc::default(),
            changed: Notify::new(),
        })
    }

    /// Sets the domains that need a certificate, and loads those that were saved.
    pub fn want(&self, wanted: BTreeSet<Domain>) {
        let mut domains = self.domains.lock();
        domains.retain(|domain, _| wanted.contains(domain));
        for domain in wanted {
            domains.entry(domain).or_insert_with_key(|domain| {
                let identity = load_identity(&self.folder, domain).unwrap_or_else(|error| {
                    tracing::warn!(%domain, %error, "a new order replaces the saved certificate");
                    None
                });
                // The next order replaces a damaged file.
                let mut pauses = pause::load(&self.folder).unwrap_or_default();
                Standing {
                    identity,
                    pause: pauses.remove(domain).unwrap_or_default(),
                }
            });
        }
        self.changed.notify_one();
    }

    /// Shortens the pause after failed orders, once.
    pub fn hurry(&self) {
        for standing in self.domains.lock().values_mut() {
            standing.pause.hurry();
        }
        self.changed.notify_one();
    }

    pub fn standing(&self, domain: &Domain) -> Option<Standing> {
        self.domains.lock().get(domain).cloned()
    }

    pub fn standings(&self) -> BTreeMap<Domain, Standing> {
        self.domains.lock().clone()
    }

    /// What the authority expects at [`PROOF_PATH`] for this token.
    pub fn proof(&self, token: &str) -> Option<String> {
        let proof = self.proof.lock().clone()?;
        (proof.split_once('.')?.0 == token).then_some(proof)
    }

    /// Orders what is due, one domain at a time.
    pub async fn run(self: Arc<Self>) {
        loop {
            let standings = self.standings().into_iter();
            let next = standings
                .map(|(domain, it)| (it.wait(), it.pause.since, domain))
                .min();
            match next {
                Some((Duration::ZERO, _, domain)) => self.renew(domain).await,
                Some((wait, ..)) => {
                    let _ = timeout(wait.min(LOOK_EVERY), self.changed.notified()).await;
                }
                None => self.changed.notified().await,
            }
        }
    }

    async fn renew(&self, domain: Domain) {
        let outcome = self.obtain(&domain).await;
        self.proof.lock().take();
        match &outcome {
            Ok(_) => tracing::info!(%domain, "got a certificate"),
            Err(why) => {
                tracing::warn!(%domain, why = ?why.to_string(), "failed to get a certificate")
            }
        }
        let retry_after = std::mem::take(&mut *self.retry_after.lock());
        if let Some(standing) = self.domains.lock().get_mut(&domain) {
            standing.on_ordered(outcome, retry_after);
        }
        let pauses = self
            .standings()
            .into_iter()
            .map(|(domain, it)| (domain, it.pause));
        let failed = BTreeMap::from_iter(pauses.filter(|(_, it)| it.failure.is_some()));
        if let Err(error) = self.save(pause::FILE.into(), failed).await {
            tracing::warn!(%error, "failed to save the pauses between orders; a restart ends them");
        }
    }

    async fn obtain(&self, domain: &Domain) -> Result<Identity, OrderError> {
        let pem = order::run(self, domain).await?;
        let identity = Identity::from_pem(&pem)
            .filter(|it| it.covers(domain.as_str()))
            .ok_or(OrderError::Unfit)?;
        // Even on a full disk, readers should get it.
        if let Err(error) = self.save(domain.to_string(), pem).await {
            tracing::warn!(%domain, %error, "failed to save a certificate; a restart orders another");
        }
        Ok(identity)
    }

    async fn save(&self, name: String, value: impl Serialize + Send + 'static) -> io::Result<()> {
        let folder = self.folder.clone();
        blocking(move || folder.create().and_then(|()| folder.save(name, &value))).await
    }
}

/// Reads the key and the certificate of a domain from the folder of an authority.
pub fn load_identity(folder: &Folder, domain: &Domain) -> io::Result<Option<Identity>> {
    let pem = folder.load::<String>(domain)?;
    pem.map(|pem| Identity::from_pem(&pem).ok_or_else(|| folder.damaged(domain)))
        .transpose()
}
