//! Requests about one site to other peers. specs/protocol/sites.md §2.

use crate::{
    Head, Host, head,
    request::{Ask, EdgeStatus, FRAMING, Request},
};
use futures::{Stream, StreamExt, future::ready, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_blobs::{Connect, Line};
use pocketmesh_io::{Activity, BoxStream, Framed, Pool, STALL_TIMEOUT};
use pocketmesh_types::{
    PeerId,
    site::{Offer, SiteName},
};
use pocketmesh_wire::Signed;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

/// How long one of many peers may keep us waiting for its answer.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(20);
const IDLE_STREAMS_MAX: usize = 16;

/// Why a peer has given no usable answer.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error("it serves a forged version of the site")]
    Forged,
    #[error("it is switched off, or no longer accepts the site")]
    NotAccepted,
    #[error("it does not answer")]
    Silent,
}

/// The client side of the protocol, for one site. Clones share their idle streams.
#[derive(Clone)]
pub struct Links {
    pub host: Arc<dyn Host>,
    pub name: SiteName,
    /// What moves on all of its streams.
    pub activity: Activity,
    /// Streams that have switched to the exchange of blobs.
    idle: Arc<Pool<PeerId, Compat<BoxStream>>>,
    lines: Arc<Mutex<BTreeMap<PeerId, Line>>>,
}

impl Links {
    pub fn new(host: &Arc<dyn Host>, name: SiteName) -> Self {
        Self {
            host: Arc::clone(host),
            name,
            activity: Activity::default(),
            idle: Arc::new(Pool::new(IDLE_STREAMS_MAX, None)),
            lines: Arc::default(),
        }
    }

    async fn send(&self, peer: PeerId, ask: Ask) -> io::Result<Framed> {
        let stream: BoxStream = Box::new(self.activity.watch(self.host.open(peer).await?));
        let mut stream = Framed::new(stream, FRAMING);
        stream
            .send(&Request {
                name: self.name,
                ask,
            })
            .await?;
        Ok(stream)
    }

    /// Sends one request, and verifies the head in the answer.
    pub async fn ask(&self, peer: PeerId, ask: Ask) -> Result<EdgeStatus, AskError> {
        self.ask_with(peer, ask, STALL_TIMEOUT).await
    }

    async fn ask_with(
        &self,
        peer: PeerId,
        ask: Ask,
        patience: Duration,
    ) -> Result<EdgeStatus, AskError> {
        let call = async {
            self.send(peer, ask)
                .await?
                .receive::<Option<EdgeStatus>>()
                .await
        };
        let line = self.lines.lock().get(&peer).cloned().unwrap_or_default();
        match line.while_moving(patience, call).await {
            Ok(Ok(Some(it))) if it.head.iter().all(|head| head::is_of(head, self.name)) => Ok(it),
            Ok(Ok(Some(_))) => Err(AskError::Forged),
            Ok(Ok(None)) => Err(AskError::NotAccepted),
            _ => Err(AskError::Silent),
        }
    }

    /// The answers of these peers, as they come.
    pub fn ask_all(
        &self,
        peers: BTreeSet<PeerId>,
        ask: &Ask,
    ) -> impl Stream<Item = (PeerId, EdgeStatus)> + Unpin {
        let call = |peer| async move {
            Some((
                peer,
                self.ask_with(peer, ask.clone(), SURVEY_TIMEOUT)
                    .await
                    .ok()?,
            ))
        };
        FuturesUnordered::from_iter(peers.into_iter().map(call)).filter_map(ready)
    }

    /// The peers that might know the site, including this device.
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
pub fn newest(answers: &[(PeerId, EdgeStatus)]) -> Option<Signed<Head>> {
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
    type Stream = Compat<BoxStream>;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Self::Stream> {
        match self.idle.take(&peer) {
            Some(stream) if !fresh => Ok(stream),
            _ => Ok(self.send(peer, Ask::Blobs).await?.into_inner().compat()),
        }
    }

    fn keep(&self, peer: PeerId, stream: Self::Stream) {
        self.idle.put(peer, stream);
    }

    fn line(&self, peer: PeerId) -> Line {
        self.lines.lock().entry(peer).or_default().clone()
    }
}
