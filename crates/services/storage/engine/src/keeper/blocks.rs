//! The requests that find or change which blocks a keeper has of a locker.

use super::{
    Keeper, Kept,
    gathering::{self, Gathering},
    shelf::Shelf,
};
use crate::{
    Offer,
    request::{Answer, Ask},
};
use pocketmesh_io::{Folder, Framed};
use pocketmesh_types::{
    Hash, PeerId, limits,
    rental::{Head, Refusal},
};
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

/// The file that lists the damaged blocks, so that a restart does not take them for whole.
const DAMAGED: &str = "damaged";

/// A block that a client offers.
struct Offered {
    hash: Hash,
    len: u64,
    /// The room that it may take.
    room: u64,
    is_draft: bool,
    origin: Origin,
}

/// Where the bytes of a block come from.
enum Origin {
    Client { resumes: bool },
    Keepers(Box<Gathering>),
}

/// The blocks that have arrived for the head after `follows`. Only these can be discarded, so a
/// thief of the words deletes nothing that was safe.
#[derive(Default)]
pub struct Drafts {
    follows: Option<Head>,
    blocks: HashSet<Hash>,
}

impl Drafts {
    fn of(&mut self, shelf: &Shelf) -> &mut HashSet<Hash> {
        let head = shelf.papers().and_then(|papers| papers.head());
        if self.follows != head {
            self.follows = head;
            self.blocks.clear();
        }
        &mut self.blocks
    }
}

pub(super) async fn find(kept: &Kept, mut blocks: Vec<Hash>) -> Answer {
    let shelf = kept.shelf.lock().await;
    blocks.retain(|&hash| !shelf.has(hash));
    Answer::Absent(blocks)
}

/// Carries out a request of the writer or the custodian.
pub(super) async fn change(
    keeper: &Keeper,
    kept: &Kept,
    ask: Ask,
    offer: Offer,
    stream: &mut Framed,
) -> Result<(), Refusal> {
    match ask {
        Ask::Put { block, len, spare }
        | Ask::Upload {
            block, len, spare, ..
        } => {
            let offered = Offered {
                hash: block,
                len,
                room: offer.quote.room.saturating_sub(spare),
                is_draft: matches!(ask, Ask::Upload { is_draft: true, .. }),
                origin: Origin::Client {
                    resumes: matches!(ask, Ask::Upload { .. }),
                },
            };
            return put(keeper, kept, offered, stream).await;
        }
        Ask::Gather(gather) => {
            let _permit = kept.gatherings.try_acquire().or(Err(Refusal::Paused))?;
            let offered = Offered {
                hash: gather.block,
                len: gather.len,
                room: offer.quote.room.saturating_sub(gather.spare),
                is_draft: gather.is_draft,
                origin: Origin::Keepers(
                    Gathering::new(&keeper.host, kept, gather, offer)
                        .await?
                        .into(),
                ),
            };
            return put(keeper, kept, offered, stream).await;
        }
        Ask::Meet { keepers } => {
            kept.check_lending(offer).await?;
            return gathering::meet(keeper.host.as_ref(), kept, keepers, offer).await;
        }
        Ask::Lend { block, to } => return lend(kept, block, to, offer).await,
        Ask::Verify { block } | Ask::Inspect { block } => {
            let _turn = keeper.turn(offer).await;
            inspect(kept, block).await?;
        }
        Ask::Discard { blocks } => discard(kept, blocks).await?,
        _ => return Err(Refusal::Invalid),
    }
    // The next quote has the room that is free now.
    keeper.report(kept).await;
    Ok(())
}

async fn put(
    keeper: &Keeper,
    kept: &Kept,
    offered: Offered,
    stream: &mut Framed,
) -> Result<(), Refusal> {
    let Offered { hash, len, .. } = offered;
    if len > limits::COMMIT_BYTES_MAX {
        return Err(Refusal::Invalid);
    }
    if kept.with(move |shelf| shelf.renew(hash)).await? {
        return Ok(());
    }
    let arrival = kept.arrivals.admit(&kept.folder, hash, len, offered.room)?;
    let received = match offered.origin {
        Origin::Client { resumes } => arrival.receive(stream, resumes).await,
        Origin::Keepers(gathering) => gathering.fill(&arrival, stream).await,
    };
    if received.is_ok() {
        let mut shelf = kept.shelf.lock().await;
        if offered.is_draft && !shelf.has(hash) {
            kept.drafts.lock().of(&shelf).insert(hash);
        }
        shelf.on_stored(hash, len);
        drop(shelf);
        keeper.report(kept).await;
    }
    drop(arrival);
    kept.arrivals.tidy();
    received
}

async fn lend(kept: &Kept, block: Hash, to: PeerId, offer: Offer) -> Result<(), Refusal> {
    kept.check_lending(offer).await?;
    gathering::check_keepers(kept, &[to]).await?;
    let len = kept.shelf.lock().await.len_of(block);
    kept.loans.grant(block, len.ok_or(Refusal::Missing)?, to);
    Ok(())
}

/// Deletes those of these blocks that are drafts.
async fn discard(kept: &Kept, blocks: Vec<Hash>) -> Result<(), Refusal> {
    let folder = kept.folder.clone();
    let drafts = Arc::clone(&kept.drafts);
    kept.with(move |shelf| {
        let mut drafts = drafts.lock();
        let drafts = drafts.of(shelf);
        for hash in blocks {
            if drafts.remove(&hash) {
                folder.remove(hash)?;
                shelf.verify(hash)?;
            }
        }
        Ok(())
    })
    .await
}

/// Reads a block. If it is damaged, it counts as lacking, but its whole groups stay readable.
async fn inspect(kept: &Kept, hash: Hash) -> Result<(), Refusal> {
    let folder = kept.folder.clone();
    kept.with(move |shelf| {
        if !shelf.has(hash) {
            return Ok(());
        }
        shelf.verify(hash)?;
        if shelf.has(hash) {
            return Ok(());
        }
        let mut damaged = listed(&folder);
        damaged.retain(|&it| !shelf.has(it) && folder.path(it).exists());
        damaged.insert(hash);
        folder.save(DAMAGED, &damaged)
    })
    .await
}

/// Reads the blocks again that were damaged before a restart.
pub(super) async fn inspect_damaged(kept: &Kept) -> Result<(), Refusal> {
    let folder = kept.folder.clone();
    kept.with(move |shelf| {
        listed(&folder)
            .into_iter()
            .try_for_each(|it| shelf.verify(it))
    })
    .await
}

/// Without the list, the next challenge of every byte finds the damage again.
fn listed(folder: &Folder) -> BTreeSet<Hash> {
    folder.load(DAMAGED).ok().flatten().unwrap_or_default()
}
