//! Requests about one site to other peers. specs/sites.md §2.

use crate::{Head, Host, head};
use futures::{Stream, StreamExt, future::ready, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_blobs::{Connect, Liveness};
use pocketmesh_storage::{Line, Pipe, Signed};
use pocketmesh_types::{
    PeerId,
    site::{Offer, SiteName},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// Time for a peer to be found, dialled and heard.
const PATIENCE: Duration = Duration::from_secs(10);
const IDLE_STREAMS_MAX: usize = 8;

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub name: SiteName,
    pub ask: Ask,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Look,
    /// Takes this head if it is newer. The answer waits a little for its files.
    Show(Box<Signed<Head>>),
    /// Tells the publisher that the sender has accepted the site. There is no answer.
    Volunteer,
    /// The rest of the stream is the exchange of blobs.
    Blobs,
}

/// What an edge says of a site. It says `None` of one that it has not accepted.
#[derive(Serialize, Deserialize)]
pub struct Standing {
    /// The newest head that it has carried out.
    pub head: Option<Signed<Head>>,
    pub offer: Offer,
    /// The bytes that it still has to fetch.
    pub left: u64,
    /// Why it does not serve the whole site, for people.
    pub obstacle: Option<String>,
}

#[derive(Clone)]
pub struct Links {
    pub host: Arc<dyn Host>,
    pub name: SiteName,
    links: Arc<Mutex<BTreeMap<PeerId, Link>>>,
}

#[derive(Default)]
struct Link {
    idle: Vec<Box<dyn Pipe>>,
    liveness: Liveness,
}

impl Links {
    pub fn new(host: &Arc<dyn Host>, name: SiteName) -> Self {
        Self {
            host: Arc::clone(host),
            name,
            links: Arc::default(),
        }
    }

    async fn send(&self, peer: PeerId, ask: Ask) -> io::Result<Line> {
        let mut line = Line(self.host.open(peer).await?);
        line.send(&Request {
            name: self.name,
            ask,
        })
        .await?;
        Ok(line)
    }

    /// The head in the answer is checked. The error is for people.
    pub async fn ask(&self, peer: PeerId, ask: Ask) -> Result<Standing, String> {
        let call = async {
            self.send(peer, ask)
                .await?
                .receive::<Option<Standing>>()
                .await
        };
        match timeout(PATIENCE, call).await {
            Ok(Ok(Some(it))) if it.head.iter().all(|head| head::is_of(head, self.name)) => Ok(it),
            Ok(Ok(Some(_))) => Err("it shows a forged head".into()),
            Ok(Ok(None)) => Err("it is switched off, or no longer accepts the site".into()),
            _ => Err("it does not answer".into()),
        }
    }

    /// The answers of these peers, as they come.
    pub fn ask_all(
        &self,
        peers: BTreeSet<PeerId>,
        ask: &Ask,
    ) -> impl Stream<Item = (PeerId, Standing)> + Unpin {
        let call = |peer| async move { Some((peer, self.ask(peer, ask.clone()).await.ok()?)) };
        FuturesUnordered::from_iter(peers.into_iter().map(call)).filter_map(ready)
    }

    /// Those who might know the site, this device among them.
    pub async fn search(&self) -> BTreeSet<PeerId> {
        self.host
            .search(self.name)
            .await
            .into_iter()
            .chain([self.host.me()])
            .collect()
    }

    /// An offer with an address that may be dialled.
    pub async fn locate(&self, peer: PeerId, mut offer: Offer) -> Option<Offer> {
        let socket = &mut offer.address.socket;
        socket.set_ip(self.host.locate(peer, socket.ip()).await?);
        Some(offer)
    }
}

/// The newest head in these answers.
pub fn newest(answers: &[(PeerId, Standing)]) -> Option<Signed<Head>> {
    let heads = answers.iter().filter_map(|(_, it)| it.head.as_ref());
    heads
        .reduce(|best, it| {
            if it.body.follows(&best.body) {
                it
            } else {
                best
            }
        })
        .cloned()
}

impl Connect for Links {
    type Stream = Box<dyn Pipe>;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Self::Stream> {
        let idle = self
            .links
            .lock()
            .get_mut(&peer)
            .and_then(|link| link.idle.pop());
        match idle {
            Some(stream) if !fresh => Ok(stream),
            _ => Ok(self.send(peer, Ask::Blobs).await?.0),
        }
    }

    fn keep(&self, peer: PeerId, stream: Self::Stream) {
        let mut links = self.links.lock();
        let idle = &mut links.entry(peer).or_default().idle;
        if idle.len() < IDLE_STREAMS_MAX {
            idle.push(stream);
        }
    }

    fn liveness(&self, peer: PeerId) -> Liveness {
        self.links.lock().entry(peer).or_default().liveness.clone()
    }
}
