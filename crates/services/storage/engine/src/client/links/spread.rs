//! Brings a large commit to all keepers with one upload. Each keeper that has it lends it to one
//! other at a time, so their number doubles in each round.

use super::{
    Fault, Links,
    passing::{self, PASSED_BYTES_MIN, Passing},
};
use parking_lot::Mutex;
use pocketmesh_types::{Hash, PeerId};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};
use tokio::sync::Notify;

/// Of older commits, surveys have told who has them.
const COMMITS_MAX: usize = 64;

/// The commits that were sent last, the oldest first.
#[derive(Default)]
pub struct Spreads(Mutex<VecDeque<(Hash, Arc<Spread>)>>);

#[derive(Default)]
struct Spread {
    keepers: Mutex<Keepers>,
    changed: Notify,
}

#[derive(Default)]
struct Keepers {
    holding: BTreeSet<PeerId>,
    /// Those that receive or lend the commit now.
    busy: BTreeSet<PeerId>,
}

/// Keeps a keeper and its source busy. Without a source, this device uploads.
struct Turn<'a> {
    spread: &'a Spread,
    keeper: PeerId,
    source: Option<PeerId>,
}

impl Spreads {
    fn of(&self, commit: Hash) -> Arc<Spread> {
        let mut all = self.0.lock();
        if let Some((_, spread)) = all.iter().find(|(hash, _)| *hash == commit) {
            return Arc::clone(spread);
        }
        if all.len() == COMMITS_MAX {
            all.pop_front();
        }
        let spread = Arc::default();
        all.push_back((commit, Arc::clone(&spread)));
        spread
    }
}

impl Spread {
    /// Waits until a source is free, or none is to be expected.
    async fn turn(&self, links: &Links, keeper: PeerId) -> Turn<'_> {
        loop {
            let changed = self.changed.notified();
            if let Some(turn) = self.try_turn(links, keeper) {
                return turn;
            }
            changed.await;
        }
    }

    fn try_turn(&self, links: &Links, keeper: PeerId) -> Option<Turn<'_>> {
        let Keepers { holding, busy } = &mut *self.keepers.lock();
        let helps = |source: &PeerId| {
            !holding.contains(&keeper)
                && links.host.is_connected(*source)
                && passing::is_open(links, *source, keeper)
        };
        let source = holding.difference(busy).copied().find(helps);
        if source.is_none() && busy.iter().any(helps) {
            return None;
        }
        busy.extend(source.into_iter().chain([keeper]));
        Some(Turn {
            spread: self,
            keeper,
            source,
        })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let busy = &mut self.spread.keepers.lock().busy;
        busy.retain(|&it| it != self.keeper && Some(it) != self.source);
        self.spread.changed.notify_waiters();
    }
}

/// Brings a commit to a keeper. `holders` are known to have it.
pub async fn send(
    links: &Links,
    keeper: PeerId,
    block: Hash,
    bytes: &[u8],
    holders: &[PeerId],
) -> Result<(), Fault> {
    let link = links.link(keeper);
    let _only = link.begin_commit().await;
    let len = bytes.len() as u64;
    if len < PASSED_BYTES_MIN {
        return links.put_commit(keeper, block, bytes).await;
    }
    let spread = links.spreads.of(block);
    spread.keepers.lock().holding.extend(holders);
    let turn = passing::wait_for_sources(links, keeper, len, spread.turn(links, keeper)).await;
    let is_passed = match turn.as_ref().and_then(|turn| turn.source) {
        Some(source) => {
            let passing = Passing {
                keeper,
                gather: passing::copy(source, block, len, 0),
                upload_time: links.link(source).upload_time(len),
                on_progress: &drop::<u64>,
            };
            passing.run(links).await
        }
        None => false,
    };
    if !is_passed {
        links.put_commit(keeper, block, bytes).await?;
    }
    spread.keepers.lock().holding.insert(keeper);
    Ok(())
}
