//! A visit to a keeper: what it lacks, its challenge, and its repair. specs/storage.md §5.

use super::{Tenancy, fetch, links::Fault};
use crate::{
    format::{block, pack::PackId},
    request::Ask,
};
use futures::{StreamExt, stream};
use pocketmesh_types::{
    Hash, PeerId,
    rental::{Challenge, Depth, Refusal, Report, SAMPLE_GROUPS, Visit},
};
use std::{
    collections::HashSet,
    ops::Range,
    time::{Duration, Instant},
};

/// A long repair takes many visits, so that new heads reach the keeper in between.
const SUPPLY_FOR: Duration = Duration::from_secs(5);
/// How often a visit begins anew because the writer or the custodian came in between.
const ATTEMPTS: usize = 4;
const READS_AT_ONCE: usize = 4;

/// A shard that the keeper should have.
#[derive(Clone, Copy)]
struct Shard {
    pack: PackId,
    place: usize,
    hash: Hash,
    len: u64,
    is_lacking: bool,
    /// Whether the keeper may never have received it. Lacking such a shard is no loss.
    is_new: bool,
}

pub async fn run(tenancy: &Tenancy, visit: Visit) -> Result<Report, Fault> {
    let (mut report, mut shards) = survey(tenancy, visit).await?;
    if let Some(challenge) = visit.challenge {
        let lacking = |shards: &[Shard]| shards.iter().filter(|it| it.is_lacking).count();
        let before = lacking(&shards);
        report.has_passed = Some(test(tenancy, visit.keeper, challenge, &mut shards).await?);
        // One bad shard may be a flipped bit. More are a loss, which the supply would cover up.
        if lacking(&shards) > before + 1 {
            report = counted(report, &shards);
        }
    }
    if visit.supplies {
        shards.retain(|shard| shard.is_lacking);
        report.is_starved = !shards.is_empty() && !supply(tenancy, visit.keeper, shards).await;
    }
    Ok(report)
}

/// Updates the keeper's papers, and finds which of its shards it lacks.
async fn survey(tenancy: &Tenancy, visit: Visit) -> Result<(Report, Vec<Shard>), Fault> {
    for _ in 0..ATTEMPTS {
        // Without room for our commits, it is still challenged and paid for what it has.
        let is_full = match tenancy.synchronise(visit.keeper).await {
            Err(Fault::Refused(Refusal::NoRoom)) => true,
            synchronised => synchronised.map(|()| false)?,
        };
        let ask = Ask::Lacks {
            pass: tenancy.links.pass.clone(),
        };
        let least = tenancy.state().head.filter(|_| !is_full);
        let status = tenancy.links.ask(visit.keeper, ask).await?;
        let theirs = status.papers.ok_or(Fault::Wrong)?;
        let head = theirs.head();
        let state = tenancy.state();
        state.check()?;
        if !(least..=state.head).contains(&head) || theirs.roster != state.papers.roster {
            continue;
        }
        let lacking: HashSet<_> = status.bulk.as_chunks().0.iter().collect();
        let places: Vec<_> = theirs
            .sets()
            .iter()
            .map(|set| set.place_of(visit.keeper))
            .collect();
        let serial = head.map_or(0, |head| head.serial);
        let packs = state
            .packs
            .values()
            .filter(|it| it.dropped.is_none() && (is_full || it.serial <= serial));
        let shards = Vec::from_iter(packs.filter_map(|pack| {
            let place = (*places.get(pack.set)?)?;
            let hash = *pack.shards.get(place)?;
            Some(Shard {
                pack: pack.id,
                place,
                hash,
                len: pack.shard_len(),
                is_lacking: pack.serial > serial || lacking.contains(&hash.to_u64().to_be_bytes()),
                is_new: pack.serial > visit.whole_at,
            })
        }));

        let report = Report {
            quote: status.quote,
            head,

            ..Report::default()
        };
        return Ok((counted(report, &shards), shards));
    }
    Err(Fault::Wrong)
}

fn counted(report: Report, shards: &[Shard]) -> Report {
    let bytes = |counts: fn(&&Shard) -> bool| {
        shards
            .iter()
            .filter(counts)
            .map(|it| block::cost(it.len))
            .sum()
    };
    Report {
        held: bytes(|it| !it.is_lacking),
        lacking: bytes(|it| it.is_lacking),
        lost: bytes(|it| it.is_lacking && !it.is_new),
        ..report
    }
}

/// Which groups of which shards a challenge reads.
fn draw(Challenge { seed, depth }: Challenge, shards: &[Shard]) -> Vec<(usize, Range<u32>)> {
    let random = |at: usize, index: usize| {
        let text = [&shards[at].hash.0[..], &(index as u64).to_le_bytes()].concat();
        Hash(blake3::keyed_hash(&seed.0, &text).into()).to_u64()
    };
    let all = |at: usize| block::groups_of(&(0..shards[at].len));
    let one = |(index, at): (usize, usize)| {
        let group = (random(at, index + 1) % u64::from(all(at).end)) as u32;
        (at, group..group + 1)
    };
    let mut owed: Vec<_> = (0..shards.len())
        .filter(|&at| !(shards[at].is_lacking && shards[at].is_new))
        .collect();
    match depth {
        Depth::EveryByte => owed.into_iter().map(|at| (at, all(at))).collect(),
        Depth::EveryShard => owed.into_iter().enumerate().map(one).collect(),
        Depth::Sample => {
            // Each shard gets a random rank, weighted by size. New packs hardly change the draw.
            owed.sort_by_cached_key(|&at| random(at, 0) / shards[at].len);
            owed.into_iter()
                .cycle()
                .take(SAMPLE_GROUPS)
                .enumerate()
                .map(one)
                .collect()
        }
    }
}

/// Whether the keeper delivers all drawn groups. Marks the shards that fail as lacking.
async fn test(
    tenancy: &Tenancy,
    keeper: PeerId,
    challenge: Challenge,
    shards: &mut [Shard],
) -> Result<bool, Fault> {
    let drawn = draw(challenge, shards).into_iter();
    let drawn = Vec::from_iter(drawn.map(|(at, groups)| (at, shards[at].hash, groups)));
    let read =
        |(at, hash, groups)| async move { (at, tenancy.links.read(keeper, hash, groups).await) };
    let mut reads = stream::iter(drawn)
        .map(read)
        .buffer_unordered(READS_AT_ONCE);
    let mut has_passed = true;
    while let Some((at, read)) = reads.next().await {
        match read {
            Ok(_) => {}
            Err(Fault::Wrong | Fault::Refused(Refusal::Missing | Refusal::Disk)) => {
                shards[at].is_lacking = true;
                shards[at].is_new = false;
                has_passed = false;
            }
            // Hanging up does not undo a wrong answer.
            Err(_) if !has_passed => break,
            Err(fault) => return Err(fault),
        }
    }
    Ok(has_passed)
}

/// Sends shards for a while. Returns whether any could be rebuilt. The next visit shows what the
/// keeper has taken.
async fn supply(tenancy: &Tenancy, keeper: PeerId, shards: Vec<Shard>) -> bool {
    let began = Instant::now();
    let mut has_any = false;
    for shard in shards {
        let Some(pack) = tenancy.state().packs.get(&shard.pack).cloned() else {
            continue;
        };
        let Ok(bytes) = fetch::shard(tenancy, &pack, shard.place, Some(keeper)).await else {
            continue;
        };
        has_any = true;
        let sent = tenancy.links.put_shard(keeper, shard.hash, &bytes).await;
        if sent.is_err() || began.elapsed() > SUPPLY_FOR {
            break;
        }
    }
    has_any
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_finds_a_lost_tenth_on_57_days_of_100_however_many_small_shards_there_are() {
        let shard = |at: u64| Shard {
            pack: at,
            place: 0,
            hash: Hash::of(&at.to_le_bytes()),
            len: if at < 200 { 4 << 20 } else { 64 },
            is_lacking: false,
            is_new: false,
        };
        let shards: Vec<_> = (0..400).map(shard).collect();
        let finds = |day: &u32| {
            let challenge = Challenge {
                seed: Hash::of(&day.to_be_bytes()),
                depth: Depth::Sample,
            };
            draw(challenge, &shards).iter().any(|(at, _)| *at < 20)
        };
        assert!((530..620).contains(&(0..1000).filter(finds).count()));
    }
}
