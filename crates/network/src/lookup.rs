//! Publishes and reads listings in BitTorrent's hash table (BEP 44). specs/protocol/nat.md §7.
//!
//! `connectivity` decides when. The node here only asks: it stores nothing for others, and ends
//! when it is not needed.

mod guard;
mod record;

use crate::{
    address_book::SignedListing,
    config::Lookup,
    connectivity::{Outcome, Round},
};
use futures::{StreamExt, future::join_all};
use guard::Guard;
use n0_mainline::{Dht, MutableItem, SigningKey};
use pocketmesh_io::{dns, now};
use pocketmesh_types::PeerId;
use record::Secret;
use std::{
    net::{IpAddr, SocketAddrV4},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::timeout};

/// Reading, and then publishing, may each take this long.
const STEP_WITHIN: Duration = Duration::from_secs(12);
const RESOLVED_WITHIN: Duration = Duration::from_secs(3);
/// A node that nobody needs for this long ends. It outlasts the steady pause between two rounds.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// The library would begin to serve others after a quarter of an hour.
const NODE_LIFE: Duration = Duration::from_secs(600);
/// The nodes that are remembered for the next start, in case the named ones fail.
const KNOWN_MAX: usize = 8;
/// Reports that wait for the driver: a few records of each key in a round.
const REPORTS_MAX: usize = 128;

/// A round, with all that it needs.
pub(crate) struct Visit {
    pub(crate) round: Round,
    pub(crate) settings: Lookup,
    pub(crate) own: Option<SignedListing>,
    /// The keys under which `own` is published.
    pub(crate) signers: Vec<SigningKey>,
    /// Whether the node ends with this visit.
    pub(crate) is_last: bool,
}

pub(crate) enum Report {
    /// The record under this key has this listing, whose signature is not checked yet.
    Found(PeerId, SignedListing),
    Ended(Outcome),
}

/// A task that makes one visit at a time, until this is dropped.
pub(crate) struct Client {
    visits: mpsc::Sender<Visit>,
    pub(crate) reports: mpsc::Receiver<Report>,
}

impl Client {
    pub(crate) fn start() -> Self {
        let (visits, received) = mpsc::channel(1);
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        tokio::spawn(serve(received, sender));
        Self { visits, reports }
    }

    pub(crate) fn visit(&self, visit: Visit) {
        // The task ends only with the network.
        let _ = self.visits.try_send(visit);
    }
}

async fn serve(mut visits: mpsc::Receiver<Visit>, reports: mpsc::Sender<Report>) {
    let mut node: Option<Node> = None;
    let mut known = Vec::new();
    loop {
        let next = match node {
            Some(_) => timeout(IDLE_MAX, visits.recv()).await,
            None => Ok(visits.recv().await),
        };
        node.take_if(|it| next.is_err() || it.started.elapsed() > NODE_LIFE);
        let visit = match next {
            Ok(Some(visit)) => visit,
            Ok(None) => return,
            Err(_) => continue,
        };
        if node.is_none() {
            node = Node::start(&visit.settings.nodes, &known).await;
        }
        let mut outcome = Outcome::default();
        if let Some(node) = &node {
            outcome = node.visit(&visit, &reports).await;
            let mut table = node.dht.to_bootstrap().await.unwrap_or_default();
            table.truncate(KNOWN_MAX);
            known = if table.is_empty() { known } else { table };
        }
        // The library would keep asking by itself, and a phone's radio should rest.
        node.take_if(|_| !outcome.has_answers || visit.is_last);
        tracing::debug!(?outcome, "a round of the lookup has ended");
        // The driver may have ended.
        let _ = reports.send(Report::Ended(outcome)).await;
    }
}

struct Node {
    dht: Dht,
    guard: Guard,
    started: Instant,
}

impl Node {
    async fn start(names: &[String], known: &[String]) -> Option<Self> {
        let named = join_all(names.iter().map(|name| resolve(name))).await;
        let named = Vec::from_iter(named.into_iter().flatten());
        let guard = Guard::new(&named);
        let mut first = Vec::from_iter(named.iter().map(SocketAddrV4::to_string));
        first.extend_from_slice(known);
        if first.is_empty() {
            return None;
        }
        let dht = Dht::builder().bootstrap(&first).port(0).build();
        let dht = dht
            .inspect_err(|error| tracing::warn!(%error, "the lookup cannot start"))
            .ok()?;
        dht.set_datagram_hook(Some(guard.hook())).await.ok()?;
        Some(Self {
            dht,
            guard,
            started: Instant::now(),
        })
    }

    async fn visit(&self, visit: &Visit, reports: &mpsc::Sender<Report>) -> Outcome {
        let secret = Secret::of(&visit.settings.mesh);
        let answers = self.guard.answers();
        let reading = join_all(visit.round.keys.iter().map(|&key| {
            let secret = &secret;
            self.read(key.0, secret, move |item| {
                if let Some(listing) = secret.open(key, item.value()) {
                    // The next round finds it again.
                    let _ = reports.try_send(Report::Found(key, listing));
                }
            })
        }));
        let publishing = join_all(visit.own.iter().flat_map(|own| {
            let signers = visit.signers.iter();
            signers.map(|signer| self.publish(signer, own, &secret))
        }));
        let (read, stored) = tokio::join!(reading, publishing);
        if read.is_empty() && stored.is_empty() {
            // Any question shows where the nodes see us.
            let _ = timeout(STEP_WITHIN, self.dht.bootstrapped()).await;
        }
        let has_answers = self.guard.answers() > answers;
        let seen = self
            .dht
            .info()
            .await
            .ok()
            .and_then(|it| it.public_address());
        let outer_ip = seen.map(|it| *it.ip());
        Outcome {
            has_answers,
            outer_ip: outer_ip.filter(|&it| has_answers && crate::is_public(it.into())),
            is_unpublished: stored.contains(&None),
        }
    }

    /// Shows each record that is newer than those before it. Returns the highest number.
    async fn read(
        &self,
        key: [u8; 32],
        secret: &Secret,
        show: impl Fn(&MutableItem),
    ) -> Option<i64> {
        let mut newest = None;
        let reading = async {
            let salt = secret.salt(&key);
            let mut items = self.dht.get_mutable(&key, Some(&salt), None).await.ok()?;
            loop {
                let item = items.next().await?;
                if newest < Some(item.seq()) {
                    newest = Some(item.seq());
                    show(&item);
                }
            }
        };
        let _: Result<Option<()>, _> = timeout(STEP_WITHIN, reading).await;
        newest
    }

    async fn publish(
        &self,
        signer: &SigningKey,
        own: &SignedListing,
        secret: &Secret,
    ) -> Option<()> {
        let key = signer.verifying_key().to_bytes();
        let value = secret.seal(PeerId(key), own)?;
        // Nodes refuse a lower number, and our clock may have been set back.
        let stored = self.read(key, secret, |_| {}).await.unwrap_or_default();
        let number = stored.saturating_add(1).max(now().0.try_into().ok()?);
        let item = MutableItem::new(signer, &value, number, Some(&secret.salt(&key)));
        let put = timeout(STEP_WITHIN, self.dht.put_mutable(item, None)).await;
        put.ok()?
            .inspect_err(|error| tracing::debug!(%error, "no node has stored our listing"))
            .ok()
            .map(drop)
    }
}

/// The addresses of `HOST:PORT`. The hash table has only IPv4.
async fn resolve(name: &str) -> Vec<SocketAddrV4> {
    let found = async {
        let (host, port) = name.rsplit_once(':')?;
        let port = port.parse().ok()?;
        let ips = timeout(RESOLVED_WITHIN, dns::host(host)).await.ok()?.ok()?;
        let sockets = ips.into_iter().filter_map(move |ip| match ip {
            IpAddr::V4(ip) => Some(SocketAddrV4::new(ip, port)),
            IpAddr::V6(_) => None,
        });
        Some(sockets.collect())
    };
    found.await.unwrap_or_default()
}
