//! A visit to a keeper: its survey, its challenge, and its repair. specs/protocol/storage.md §5.

use super::{
    Tenancy,
    links::Fault,
    supply,
    survey::{self, Shard, Survey},
};
use crate::format::block::{self, GROUP_BYTES};
use futures::{StreamExt, stream};
use pocketmesh_io::InFlight;
use pocketmesh_types::{
    Hash,
    rental::{Challenge, Depth, Report, SAMPLE_GROUPS, Visit},
};
use std::{collections::HashSet, ops::Range};

const READS_MAX: usize = 4;

pub async fn run(tenancy: &Tenancy, visit: Visit) -> Result<Report, Fault> {
    let keeper = visit.keeper;
    let is_thorough = visit.challenge.is_some();
    let survey = survey::one(tenancy, keeper, is_thorough).await?;
    let mut report = report(tenancy, &survey, visit);
    let mut shards = survey.shards;
    let lacking = shards.iter().filter(|shard| shard.is_lacking);
    let all_lacking: u64 = lacking.map(|shard| block::cost(shard.len)).sum();
    if let Some(challenge) = visit.challenge {
        let failed = test(tenancy, visit, challenge, &shards).await?;
        book(&mut report, &shards, &failed);
        for at in failed {
            shards[at].is_lacking = true;
            tenancy.census.amend(keeper, shards[at].hash, false);
        }
    }
    let held = shards.extract_if(.., |shard| !shard.is_lacking);
    let held: HashSet<_> = held.map(|shard| shard.hash).collect();
    tenancy.outbox().prune(move |it| held.contains(&it)).await;
    if visit.supplies && !shards.is_empty() {
        report.is_starved = !supply::run(tenancy, keeper, shards, is_thorough).await;
        // A former keeper may have what seemed lost, and then the next visit must go on.
        if !report.is_starved {
            report.lacking = report.lacking.max(all_lacking);
        }
    }
    Ok(report)
}

/// Counts the bytes of a survey.
fn report(tenancy: &Tenancy, survey: &Survey, visit: Visit) -> Report {
    let state = tenancy.state();
    let mut places = state.papers.sets().iter().flat_map(|set| &set.places);
    let is_successor = places.any(|it| it.keeper == visit.keeper && it.before.is_some());
    // A lost version must not keep a keeper from being whole. But a whole successor releases its
    // predecessor, which may have the last copy and be silent only for now.
    let is_given_up = |shard: &Shard| match state.packs.get(&shard.pack) {
        Some(pack) if is_successor => tenancy.census.is_hopeless(&state, pack),
        Some(pack) => tenancy.census.copies(&state, pack).is_lost(),
        None => true,
    };
    let mut report = Report {
        quote: survey.quote,
        head: survey.head,
        ..Report::default()
    };
    for shard in &survey.shards {
        let cost = block::cost(shard.len);
        match (shard.is_for_undo, shard.is_lacking) {
            (false, false) => report.held += cost,
            (false, true) => {
                report.lacking += cost;
                if shard.serial <= visit.whole_at {
                    report.lost += cost;
                }
            }
            (true, true) if !is_given_up(shard) => report.lacking += cost,
            (true, _) => {}
        }
    }
    report
}

/// Adds the outcome of a challenge, in which the shards at these positions have failed.
fn book(report: &mut Report, shards: &[Shard], failed: &HashSet<usize>) {
    report.has_passed = Some(failed.is_empty());
    let failed = failed.iter().map(|&at| &shards[at]);
    let unexpected = failed.filter(|it| !it.is_lacking && !it.is_for_undo);
    // One bad shard may be a flipped bit. More are a loss, which the supply would cover up.
    if unexpected.clone().count() > 1 {
        let cost: u64 = unexpected.map(|it| block::cost(it.len)).sum();
        report.held -= cost;
        report.lacking += cost;
        report.lost += cost;
    }
}

/// Which groups of which shards a challenge reads.
fn draw(
    Challenge { seed, depth }: Challenge,
    shards: &[Shard],
    whole_at: u64,
) -> Vec<(usize, Range<u32>)> {
    let random = |at: usize, index: usize| {
        let text = [&shards[at].hash.0[..], &(index as u64).to_le_bytes()].concat();
        Hash(blake3::keyed_hash(&seed.0, &text).into()).to_u64()
    };
    let all = |at: usize| block::groups_of(&(0..shards[at].len));
    let one = |(index, at): (usize, usize)| {
        let group = (random(at, index + 1) % u64::from(all(at).end)) as u32;
        (at, group..group + 1)
    };
    let is_read = |shard: &Shard| {
        if shard.is_for_undo {
            depth == Depth::EveryByte && !shard.is_lacking
        } else {
            !shard.is_lacking || shard.serial <= whole_at
        }
    };
    let mut owed: Vec<_> = (0..shards.len())
        .filter(|&at| is_read(&shards[at]))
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

/// Reads the drawn groups. Returns the positions of the shards that fail.
async fn test(
    tenancy: &Tenancy,
    visit: Visit,
    challenge: Challenge,
    shards: &[Shard],
) -> Result<HashSet<usize>, Fault> {
    let links = &tenancy.links;
    let in_flight = &InFlight::new(links.link(visit.keeper).activity.clone(), READS_MAX);
    let read = |(at, groups): (usize, Range<u32>)| async move {
        let _permit = in_flight.admit(groups.len() as u64 * GROUP_BYTES).await;
        (at, links.read(visit.keeper, shards[at].hash, groups).await)
    };
    let mut reads = stream::iter(draw(challenge, shards, visit.whole_at))
        .map(read)
        .buffer_unordered(READS_MAX);
    let mut failed = HashSet::new();
    while let Some((at, read)) = reads.next().await {
        match read {
            Ok(_) => {}
            Err(fault) if fault.is_loss() => {
                failed.insert(at);
            }
            // Hanging up does not undo a wrong answer.
            Err(_) if !failed.is_empty() => break,
            Err(fault) => return Err(fault),
        }
    }
    Ok(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_finds_a_lost_tenth_on_57_days_of_100_however_many_small_shards_there_are() {
        let shard = |at: u64| Shard {
            pack: at,
            serial: 1,
            place: 0,
            hash: Hash::of(&at.to_le_bytes()),
            len: if at < 200 { 4 << 20 } else { 64 },
            is_lacking: false,
            is_for_undo: false,
        };
        let shards: Vec<_> = (0..400).map(shard).collect();
        let finds = |day: &u32| {
            let challenge = Challenge {
                seed: Hash::of(&day.to_be_bytes()),
                depth: Depth::Sample,
            };
            draw(challenge, &shards, 1).iter().any(|(at, _)| *at < 20)
        };
        assert!((530..620).contains(&(0..1000).filter(finds).count()));
    }
}
