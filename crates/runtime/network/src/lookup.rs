//! Publishes and reads listings in BitTorrent's hash table (BEP 44). specs/protocol/nat.md §7.
//!
//! `connectivity` decides when. The node here only asks: it stores nothing for others, and ends
//! when it is not needed.

mod allowance;
mod guard;
mod record;

pub(crate) use record::Secret;

use crate::{
    address_book::SignedListing,
    config::{KnownNodes, Participation},
    connectivity::Outcome,
    handle::Shared,
};
use allowance::Allowance;
use futures::{FutureExt, StreamExt, future::join_all};
use guard::Guard;
use n0_mainline::{Dht, MutableItem};
use parking_lot::Mutex;
use pocketmesh_io::{dns, now};
use pocketmesh_types::PeerId;
use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddrV4},
    sync::Arc,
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
/// The nodes to which the library sends a record.
const COPIES: usize = 20;
/// The key, the signature, the number and the token that go with each copy.
const SIGNING_BYTES: usize = 160;
/// Reports that wait for the driver: a few records of each key in a round.
const REPORTS_MAX: usize = 128;
/// Of a round that the owner's rules have ended, which is no fault of the table.
const CUT_SHORT: Outcome = Outcome {
    has_answers: true,
    outer_ip: None,
    is_unpublished: true,
};

/// A round, with all that it needs.
pub(crate) struct Visit {
    /// The nodes that are asked first, as `HOST:PORT`.
    pub(crate) nodes: Vec<String>,
    /// The records that are read, each with the key of its writer.
    pub(crate) reads: Vec<(PeerId, Secret)>,
    pub(crate) own: Option<SignedListing>,
    /// The records in which `own` is published.
    pub(crate) writes: Vec<Secret>,
    /// Whether the node ends with this visit.
    pub(crate) is_last: bool,
}

pub(crate) enum Report {
    /// The record that this key has written has this listing, whose signature is not checked yet.
    Found(PeerId, SignedListing),
    Ended(Outcome),
}

/// A task that makes one visit at a time, until this is dropped.
pub(crate) struct Client {
    visits: mpsc::Sender<Visit>,
    pub(crate) reports: mpsc::Receiver<Report>,
}

impl Client {
    pub(crate) fn start(shared: Arc<Shared>) -> Self {
        let (visits, received) = mpsc::channel(1);
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        tokio::spawn(serve(received, sender, shared));
        Self { visits, reports }
    }

    pub(crate) fn visit(&self, visit: Visit) {
        // The task ends only with the network.
        let _ = self.visits.try_send(visit);
    }
}

async fn serve(
    mut visits: mpsc::Receiver<Visit>,
    reports: mpsc::Sender<Report>,
    shared: Arc<Shared>,
) {
    let allowance = Allowance::new(Arc::clone(&shared.meters), shared.rules.subscribe());
    let mut node: Option<Node> = None;
    loop {
        let next = match node {
            Some(_) => {
                let next = while_online(&shared, timeout(IDLE_MAX, visits.recv())).await;
                next.and_then(Result::ok)
            }
            None => Some(visits.recv().await),
        };
        node.take_if(|it| next.is_none() || it.started.elapsed() > NODE_LIFE);
        let visit = match next {
            Some(Some(visit)) => visit,
            Some(None) => return,
            None => continue,
        };
        // A new node asks for its own place in the table, beside the round's first query.
        let is_allowed = allowance.queries_left() > usize::from(node.is_none());
        if node.is_none() && is_allowed {
            node = Node::start(&visit.nodes, &shared, allowance.clone()).await;
        }
        let mut outcome = Outcome::default();
        if !is_allowed {
            tracing::debug!("the rest of the daily limit has no room for the lookup");
            outcome = CUT_SHORT;
        } else if let Some(node) = &node {
            let ended = while_online(&shared, node.visit(&visit, &reports)).await;
            outcome = ended.unwrap_or(CUT_SHORT);
            node.remember_table(&visit.nodes, &shared).await;
        }
        // The library would keep asking by itself, and a phone's radio should rest.
        node.take_if(|_| !outcome.has_answers || visit.is_last || allowance.queries_left() == 0);
        tracing::debug!(?outcome, "a round of the lookup has ended");
        // The driver may have ended.
        let _ = reports.send(Report::Ended(outcome)).await;
    }
}

/// `None` as soon as the owner's rules, such as the limit on data, allow no traffic.
async fn while_online<T>(shared: &Shared, work: impl Future<Output = T>) -> Option<T> {
    let mut rules = shared.rules.subscribe();
    let offline = async {
        let found = rules.wait_for(|rules| rules.participation == Participation::Offline);
        drop(found.await);
    };
    tokio::select! {
        () = offline => None,
        done = work => Some(done),
    }
}

struct Node {
    dht: Dht,
    guard: Guard,
    allowance: Allowance,
    started: Instant,
    /// The highest number that was read under each key. Nodes then leave out a record that is no newer.
    numbers: Mutex<BTreeMap<[u8; 32], i64>>,
}

impl Node {
    async fn start(names: &[String], shared: &Shared, allowance: Allowance) -> Option<Self> {
        let named = join_all(names.iter().map(|name| resolve(name))).await;
        let named = Vec::from_iter(named.into_iter().flatten());
        let guard = Guard::new(&named, allowance.clone());
        let mut first = Vec::from_iter(named.iter().map(SocketAddrV4::to_string));
        let known = shared.known_nodes.lock().clone();
        if known.named == names {
            first.extend(known.found);
        }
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
            allowance,
            started: Instant::now(),
            numbers: Mutex::default(),
        })
    }

    async fn remember_table(&self, names: &[String], shared: &Shared) {
        let mut found = self.dht.to_bootstrap().await.unwrap_or_default();
        let mut known = shared.known_nodes.lock();
        // Those that still answer stay, so that an idle device seldom writes to its disk.
        found.sort_by_key(|node| (!known.found.contains(node), node.clone()));
        found.truncate(KNOWN_MAX);
        found.sort();
        if !found.is_empty() {
            let named = names.to_vec();
            *known = KnownNodes { named, found };
        }
    }

    async fn visit(&self, visit: &Visit, reports: &mpsc::Sender<Report>) -> Outcome {
        let answers = self.guard.answers();
        // Each query says whether it has stored a record.
        let mut queries = Vec::new();
        if let Some(own) = &visit.own {
            for secret in &visit.writes {
                let publishing = self.publish(secret, own);
                queries.push(publishing.map(|stored| stored.is_some()).boxed());
            }
        }
        let writes = queries.len();
        for (writer, secret) in &visit.reads {
            let reading = self.read(secret, move |item| {
                let found = secret.open(item.value());
                found.is_none_or(|it| reports.try_send(Report::Found(*writer, it)).is_ok())
            });
            queries.push(reading.map(|_| false).boxed());
        }
        let ended = self.allowance.run(queries).await;
        let stored = ended.iter().filter(|&&has_stored| has_stored).count();
        if ended.is_empty() {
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
            is_unpublished: stored < writes,
        }
    }

    /// Offers `take` each record that is newer than those which it has taken, in this round or an
    /// earlier one. Returns the highest number of those.
    async fn read(&self, secret: &Secret, take: impl Fn(&MutableItem) -> bool) -> Option<i64> {
        let key = secret.signer().verifying_key().to_bytes();
        let known = self.numbers.lock().get(&key).copied();
        let mut newest = known;
        let reading = async {
            let mut items = self.dht.get_mutable(&key, None, known).await.ok()?;
            loop {
                let item = items.next().await?;
                if newest < Some(item.seq()) && take(&item) {
                    newest = Some(item.seq());
                }
            }
        };
        let _: Result<Option<()>, _> = timeout(STEP_WITHIN, reading).await;
        self.numbers.lock().insert(key, newest?);
        newest
    }

    async fn publish(&self, secret: &Secret, own: &SignedListing) -> Option<()> {
        let value = secret.seal(own)?;
        // Nodes refuse a lower number, and our clock may have been set back.
        let stored = self.read(secret, |_| true).await.unwrap_or_default();
        let number = stored.saturating_add(1).max(now().0.try_into().ok()?);
        let item = MutableItem::new(&secret.signer(), &value, number, None);
        self.guard
            .count_sent(COPIES * (SIGNING_BYTES + value.len()));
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
