//! The edges from which a reader's daemon gets one site, the fastest first.

use crate::{
    Head,
    links::Links,
    request::{Ask, EdgeStatus},
    shelf::Shelf,
};
use futures::{StreamExt, future::ready, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_blobs::Connect;
use pocketmesh_types::{Output, PeerId};
use std::{collections::BTreeSet, time::Duration};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

/// The time for other edges to show a newer head than the first that answers.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(500);
/// If an edge pauses for this long, the next one is asked for the same part.
const HEDGE_AFTER: Duration = Duration::from_secs(2);
/// Concurrent reads. Each takes a stream at an edge.
const READS_MAX: usize = 8;

pub struct Sources {
    pub links: Links,
    order: Mutex<Vec<PeerId>>,
    liars: Mutex<BTreeSet<PeerId>>,
    /// The edges that have had their chance to outrun one that was sending.
    raced: Mutex<BTreeSet<PeerId>>,
    reads: Semaphore,
}

impl Sources {
    pub fn new(links: Links) -> Self {
        Self {
            links,
            order: Mutex::default(),
            liars: Mutex::default(),
            raced: Mutex::default(),
            reads: Semaphore::new(READS_MAX),
        }
    }

    /// The edges that have sent wrong bytes.
    pub fn liars(&self) -> Vec<PeerId> {
        self.liars.lock().iter().copied().collect()
    }

    /// Asks the known edges for their heads, or else the mesh. Their answers give the new order.
    pub async fn race(&self, known: Option<&Head>) -> Vec<(PeerId, EdgeStatus)> {
        let mut answers = self
            .ask(known.into_iter().flat_map(Head::edges).collect())
            .await;
        if answers.is_empty() {
            answers = self.ask(self.links.search().await).await;
        }
        *self.order.lock() = answers.iter().map(|(peer, _)| *peer).collect();
        answers
    }

    async fn ask(&self, peers: BTreeSet<PeerId>) -> Vec<(PeerId, EdgeStatus)> {
        let mut answers = self
            .links
            .ask_all(peers, &Ask::Look)
            .filter(|(_, it)| ready(it.head.is_some()));
        let first = answers.next().await;
        let rest: Vec<_> = answers.take_until(sleep(STRAGGLER_TIMEOUT)).collect().await;
        first.into_iter().chain(rest).collect()
    }

    /// Goes on with the roster of this head. Returns it in order, without the liars.
    pub fn adopt(&self, head: &Head) -> Vec<PeerId> {
        let liars = self.liars();
        let mut edges = Vec::from_iter(head.edges().filter(|it| !liars.contains(it)));
        let mut order = self.order.lock();
        edges.sort_by_key(|edge| order.iter().position(|it| it == edge).unwrap_or(usize::MAX));
        order.clone_from(&edges);
        edges
    }

    /// Whether `next` should get a request that the `asked` edges have not answered yet. One race
    /// shows whether it is faster. More would only fill our own line.
    fn is_worth_asking(&self, next: PeerId, asked: &[PeerId]) -> bool {
        asked
            .iter()
            .all(|&edge| self.links.line(edge).lags(HEDGE_AFTER))
            || self.raced.lock().insert(next)
    }

    /// A verified part. The edge that gives it is asked first from then on.
    pub async fn read(&self, shelf: &Shelf, file: Output, part: u32) -> Option<Vec<u8>> {
        let _turn = self.reads.acquire().await;
        let read = |edge| async move {
            let groups = pocketmesh_blobs::groups_of_part(file.len, part);
            (
                edge,
                pocketmesh_blobs::read(&shelf.store, &self.links, edge, file, groups).await,
            )
        };
        let mut waiting = self.order.lock().clone().into_iter().peekable();
        let mut asked = Vec::new();
        let mut reads = FuturesUnordered::new();
        loop {
            if let Some(edge) = waiting.next_if(|&next| self.is_worth_asking(next, &asked)) {
                asked.push(edge);
                reads.push(read(edge));
            }
            let Ok(ended) = timeout(HEDGE_AFTER, reads.next()).await else {
                continue;
            };
            let (edge, outcome) = ended?;
            asked.retain(|&it| it != edge);
            match outcome {
                Ok(bytes) => {
                    self.order.lock().sort_by_key(|it| *it != edge);
                    return Some(bytes);
                }
                Err(fault) if fault.is_lie() => {
                    tracing::warn!(site = %self.links.name, %edge,
                        "an edge {fault}, and is not asked again");
                    self.liars.lock().insert(edge);
                    self.order.lock().retain(|it| *it != edge);
                }
                _ => {}
            }
        }
    }
}
