//! A keeper gets a block from other keepers of its locker. specs/protocol/storage.md §4.
//!
//! It sends no block that was not asked for, and turns only to peers that the roster names.

use super::{Kept, arrivals::Arrival};
use crate::{
    Contacts, Host, Offer,
    client::links::Links,
    format::{block, pack},
    request::{Answer, Code, Gather, Source, UPLOAD_STEP_BYTES},
};
use futures::{
    StreamExt,
    future::{join_all, try_join_all},
    stream,
};
use pocketmesh_io::{Framed, blocking};
use pocketmesh_types::{
    PeerId, limits,
    rental::{EXPANSION, Refusal},
};
use pocketmesh_wire::Signer;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};
use tokio::{io::AsyncReadExt, time::sleep};

/// The bytes of one read. Its answer also has the block's list, which adds 2 % for a shard.
const PIECE_BYTES: usize = 4 * UPLOAD_STEP_BYTES;
/// One piece uses the line while the other waits for its answer.
const PIECES_AT_ONCE: usize = 2;
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// Fails unless the roster has all these peers.
pub(super) async fn check_keepers(kept: &Kept, peers: &[PeerId]) -> Result<(), Refusal> {
    let papers = kept.shelf.lock().await.papers().ok_or(Refusal::Missing)?;
    let are_keepers =
        peers.len() <= limits::PLACES_MAX && peers.iter().all(|&it| papers.has_keeper(it));
    are_keepers.ok_or(Refusal::NotAdmitted)
}

/// Begins to connect to other keepers.
pub(super) async fn meet(
    host: &dyn Host,
    kept: &Kept,
    mut peers: Vec<PeerId>,
    offer: Offer,
) -> Result<(), Refusal> {
    check_keepers(kept, &peers).await?;
    peers.retain(|&it| it != host.key().peer() && !host.is_connected(it));
    let mut told = Contacts::default();
    // A stranger could have left anybody's address.
    if offer.is_welcome && !peers.is_empty() {
        told = kept
            .with(|shelf| shelf.contacts(Contacts::default(), Contacts::default()))
            .await?;
    }
    let contacts = peers
        .into_iter()
        .map(|peer| (peer, told.0.remove(&peer).unwrap_or_default()));
    host.dial(Contacts(contacts.collect())).await;
    Ok(())
}

/// One block on its way from its sources.
pub(super) struct Gathering {
    links: Links,
    gather: Gather,
}

impl Gathering {
    /// Checks the request, and begins to connect to its sources.
    pub async fn new(
        host: &Arc<dyn Host>,
        kept: &Kept,
        gather: Gather,
        offer: Offer,
    ) -> Result<Self, Refusal> {
        if !is_valid(&gather) {
            return Err(Refusal::Invalid);
        }
        let sources = Vec::from_iter(gather.sources.iter().map(|it| it.keeper));
        meet(host.as_ref(), kept, sources, offer).await?;
        Ok(Self {
            links: Links::new(Arc::clone(host), kept.id, None),
            gather,
        })
    }

    /// Writes the rest of the block, and reports the progress. It stops if the client hangs up.
    pub async fn fill(&self, arrival: &Arc<Arrival>, client: &mut Framed) -> Result<(), Refusal> {
        let sources = self.gather.sources.iter();
        let reached = join_all(sources.map(|it| self.links.host.reaches_directly(it.keeper))).await;
        if reached.contains(&false) {
            return Err(Refusal::Missing);
        }
        let len = self.gather.len;
        let start = arrival.offset().await;
        let mut pieces = stream::iter((start..len).step_by(PIECE_BYTES))
            .map(|at| self.piece(at..len.min(at + PIECE_BYTES as u64)))
            .buffered(PIECES_AT_ONCE);
        let mut offset = start;
        let mut reported = 0;
        while offset < len {
            let bytes = start + self.links.downloads.bytes() / self.gather.sources.len() as u64;
            // Silence tells the client that nothing moves.
            if bytes > reported {
                let report = Answer::Gathering { bytes };
                client.send(&report).await.or(Err(Refusal::Invalid))?;
                reported = bytes;
            }
            tokio::select! {
                biased;
                _ = client.get_mut().read_u8() => return Err(Refusal::Invalid),
                Some(piece) = pieces.next() => {
                    arrival.append(offset, piece?).await;
                    offset += PIECE_BYTES as u64;
                }
                () = sleep(REPORT_EVERY) => {}
            }
        }
        arrival.outcome()
    }

    async fn piece(&self, bytes: Range<u64>) -> Result<Vec<u8>, Refusal> {
        let reads = self.gather.sources.iter().map(|it| self.read(it, &bytes));
        let mut parts = try_join_all(reads).await?;
        let piece = match self.gather.code.clone() {
            Some(code) => blocking(move || recode(&code, bytes.start, parts)).await,
            None => parts.pop(),
        };
        piece.ok_or(Refusal::Invalid)
    }

    async fn read(&self, source: &Source, bytes: &Range<u64>) -> Result<Vec<u8>, Refusal> {
        let groups = block::groups_of(bytes);
        match self.links.read(source.keeper, source.block, groups).await {
            Ok(part) if part.len() as u64 == bytes.end - bytes.start => Ok(part),
            Ok(_) => Err(Refusal::Invalid),
            Err(fault) => {
                tracing::debug!("failed to gather from {}", fault.at(source.keeper));
                Err(Refusal::Missing)
            }
        }
    }
}

/// Whether the sources can give such a block at all.
fn is_valid(gather: &Gather) -> bool {
    let needed = gather.sources.len();
    let Some(code) = &gather.code else {
        return needed == 1;
    };
    let places = BTreeSet::from_iter(code.from.iter().chain([&code.place]));
    needed <= limits::PLACES_MAX / EXPANSION
        && code.from.len() == needed
        && places.len() == needed + 1
        && places.iter().all(|&&place| place < needed * EXPANSION)
        && gather.len <= limits::SHARD_BYTES_MAX
        && gather.len.is_multiple_of(pack::RUN_STEP)
}

/// Computes the bytes at `offset` of a shard from the same bytes of its sources.
fn recode(code: &Code, offset: u64, parts: Vec<Vec<u8>>) -> Option<Vec<u8>> {
    let mut known = BTreeMap::from_iter(code.from.iter().copied().zip(parts));
    for (&place, part) in &mut known {
        code.key.apply(place, offset, part);
    }
    let mut piece = pack::rebuild(known.len(), code.place, known)?;
    code.key.apply(code.place, offset, &mut piece);
    Some(piece)
}
