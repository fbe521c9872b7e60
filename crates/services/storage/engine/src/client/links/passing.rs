//! Has a keeper gather a block from other keepers, so that it need not cross this device's line.
//! specs/protocol/storage.md §4.
//!
//! Nothing relies on it: after any failure the caller uploads the rest of the block.

use super::{Fault, Links, SPARE_BYTES};
use crate::{
    format::{keys::Secret, pack::Pack},
    request::{Answer, Ask, Code, Gather, Source},
};
use futures::future::try_join_all;
use pocketmesh_types::{Hash, PeerId, rental::Set};
use pocketmesh_wire::Signer;
use std::{collections::BTreeMap, io, pin::pin, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// A smaller block is not worth the further round trips, and says little about a line. *Guess*.
pub const PASSED_BYTES_MIN: u64 = 64 << 10;
/// A source serves two keepers for each that we serve. So between equal lines, gathering takes twice
/// as long as our upload. It may take this many times as long.
const GATHER_FACTOR: u32 = 4;
/// The further time for round trips and disks. *Guess*.
const GATHER_GRACE: Duration = Duration::from_secs(2);
/// A keeper waits for its sources as long as this many uploads to itself would take.
const WAIT_FACTOR: u32 = 5;
const WAIT_GRACE: Duration = Duration::from_secs(5);
/// Other uploads show meanwhile how fast the line is.
const WAIT_RECHECK: Duration = Duration::from_secs(1);

/// One block on its way from keepers to a keeper.
pub struct Passing<'a> {
    pub keeper: PeerId,
    pub gather: Gather,
    /// How long our upload of such a block takes.
    pub upload_time: Duration,
    /// Gets the number of its bytes that the keeper has so far.
    pub on_progress: &'a (dyn Fn(u64) + Sync),
}

/// Whether a keeper can be asked to lend or to gather.
pub fn takes_part(links: &Links, keeper: PeerId) -> bool {
    keeper != links.host.key().peer() && links.link(keeper).passes_on()
}

/// Whether it is worth a try to pass a block between these two.
pub fn is_open(links: &Links, source: PeerId, keeper: PeerId) -> bool {
    source != keeper
        && takes_part(links, source)
        && takes_part(links, keeper)
        && !links.link(keeper).avoids(source)
}

/// Whether a keeper may get the keys of packs. With them, keepers that collude could store fewer
/// shards than they are paid for: specs/protocol/storage.md §7.
pub async fn may_unmask(links: &Links, chosen: &[PeerId], keeper: PeerId) -> bool {
    chosen.contains(&keeper) || links.host.is_known(keeper).await
}

/// Finds out whether a keeper takes part, and has it connect to the others of its set.
pub async fn meet(links: &Links, keeper: PeerId, set: &Set) -> Result<(), Fault> {
    if !links.link(keeper).passes_on() {
        return Ok(());
    }
    let keepers = set.keepers().filter(|&it| takes_part(links, it)).collect();
    match links.order(keeper, Ask::Meet { keepers }).await {
        Ok(()) => {}
        Err(Fault::Refused(_)) => links.link(keeper).note_apart(),
        Err(fault) => return Err(fault),
    }
    Ok(())
}

/// The request to compute the shard at `place` from those of the keepers at other places.
pub fn recipe(
    pack: &Pack,
    place: usize,
    sources: &BTreeMap<usize, PeerId>,
    mask: &Secret,
) -> Gather {
    let shards = sources.iter().map(|(&place, &keeper)| Source {
        keeper,
        block: pack.shards[place],
    });
    Gather {
        block: pack.shards[place],
        len: pack.shard_len(),
        spare: SPARE_BYTES,
        is_draft: false,
        sources: shards.collect(),
        code: Some(Code {
            key: mask.stream_key(pack.salt),
            from: sources.keys().copied().collect(),
            place,
        }),
    }
}

/// The request to copy a block from a keeper that has it.
pub fn copy(keeper: PeerId, block: Hash, len: u64, spare: u64) -> Gather {
    Gather {
        block,
        len,
        spare,
        is_draft: false,
        sources: vec![Source { keeper, block }],
        code: None,
    }
}

/// Waits until the sources of a block are `ready`. `None` if an upload to the keeper would have
/// ended long ago: one slow keeper must not hold up the others.
pub async fn wait_for_sources<T>(
    links: &Links,
    keeper: PeerId,
    len: u64,
    ready: impl Future<Output = T>,
) -> Option<T> {
    let began = Instant::now();
    let mut ready = pin!(ready);
    while began.elapsed() < WAIT_GRACE + WAIT_FACTOR * links.link(keeper).upload_time(len) {
        if let Ok(sources) = timeout(WAIT_RECHECK, &mut ready).await {
            return Some(sources);
        }
    }
    None
}

impl Passing<'_> {
    /// Returns whether the keeper says that it has the block now.
    pub async fn run(&self, links: &Links) -> bool {
        let link = links.link(self.keeper);
        // Only an upload makes the keeper give up a copy that it takes for whole.
        if link.is_damaged(self.gather.block) {
            return false;
        }
        let began = Instant::now();
        let mut done = 0;
        let outcome = self.follow(links, &mut done).await;
        // An upload goes on where the keeper has stopped, so only a part of the time is lost.
        let lost = began.elapsed().mul_f64(1.0 - self.share(done));
        for source in &self.gather.sources {
            match outcome {
                Ok(()) => link.note_gathered(source.keeper),
                Err(_) => link.avoid(source.keeper, lost),
            }
        }
        if let Err(fault) = &outcome {
            tracing::debug!(done, "failed to pass a block to {}", fault.at(self.keeper));
        }
        outcome.is_ok()
    }

    fn share(&self, done: u64) -> f64 {
        done as f64 / self.gather.len as f64
    }

    /// The time that a keeper gets which has come this far. One that is far too slow ends early.
    fn patience(&self, done: u64) -> Duration {
        let earned = (0.1 + 1.5 * self.share(done)).min(1.0);
        GATHER_GRACE + (GATHER_FACTOR * self.upload_time).mul_f64(earned)
    }

    /// Asks the sources and the keeper, and counts the bytes that it reports into `done`.
    async fn follow(&self, links: &Links, done: &mut u64) -> Result<(), Fault> {
        let began = Instant::now();
        let loans = self.gather.sources.iter().map(|source| {
            let ask = Ask::Lend {
                block: source.block,
                to: self.keeper,
            };
            links.order(source.keeper, ask)
        });
        let ask = Ask::Gather(self.gather.clone());
        let begin = async {
            try_join_all(loans).await?;
            links.begin(self.keeper, ask).await
        };
        let begun = timeout(self.patience(0), begin).await;
        let (mut stream, mut answer) = begun.map_err(io::Error::from)??;
        while let Answer::Gathering { bytes } = answer {
            self.advance(links, done, bytes);
            let mut framed = links.frame(self.keeper, &mut stream);
            let next = timeout_at(began + self.patience(*done), framed.receive()).await;
            answer = next.map_err(io::Error::from)??;
        }
        links.end(self.keeper, stream, answer)?;
        self.advance(links, done, self.gather.len);
        Ok(())
    }

    fn advance(&self, links: &Links, done: &mut u64, reported: u64) {
        let reported = reported.clamp(*done, self.gather.len);
        links.uploads.note(reported - *done);
        *done = reported;
        (self.on_progress)(reported);
    }
}
