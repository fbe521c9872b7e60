//! Brings keepers up to date, asks what they hold, and records that in the census.

use super::{
    State, Tenancy,
    census::{Heard, Inventory, kept_packs},
    links::Fault,
    quorum::{Faults, able, call_all},
};
use crate::{
    format::{pack::PackId, papers::Papers},
    request::Ask,
};
use pocketmesh_types::{
    Hash, PeerId,
    rental::{self, Head, Quote, Refusal},
};
use std::{collections::HashSet, time::Duration};
use tokio::time::{Instant, timeout};

/// How often a survey begins anew because the writer or the custodian came in between.
const ATTEMPTS: usize = 4;
/// Every survey asks about this many shards of dropped packs. About more it asks only with a reason.
const UNDO_SHARDS_FEW: usize = 64;
/// How long a keeper may take to show that it is there. *Guess*.
const ROLL_CALL_WITHIN: Duration = Duration::from_secs(3);

/// A shard that a keeper should have.
#[derive(Clone, Copy)]
pub struct Shard {
    pub pack: PackId,
    pub serial: u64,
    pub place: usize,
    pub hash: Hash,
    pub len: u64,
    pub is_lacking: bool,
    /// Whether its pack is dropped. Such a shard costs no rent.
    pub is_for_undo: bool,
}

/// What one keeper has answered.
pub struct Survey {
    pub quote: Quote,
    pub head: Option<Head>,
    pub shards: Vec<Shard>,
}

impl Tenancy {
    /// Asks all keepers now what they hold. It neither challenges nor repairs.
    pub async fn survey(&self) {
        all(self).await;
    }

    /// Whether a keeper answers now, and still has the locker. Unlike a survey, it names no shard.
    pub async fn is_there(&self, keeper: PeerId) -> bool {
        let look = self.links.ask(keeper, Ask::Look { at: None });
        match timeout(ROLL_CALL_WITHIN, look).await {
            Ok(answer) => answer.is_ok_and(|status| status.papers.is_some()),
            // The answer may be waiting behind other bytes.
            Err(_) => self.links.link(keeper).activity.idle() < ROLL_CALL_WITHIN / 2,
        }
    }

    /// The packs of which a quorum of keepers has said that too little is left.
    pub fn lost_packs(&self) -> HashSet<PackId> {
        let state = self.state();
        let packs = state.packs.values();
        packs
            .filter(|pack| self.census.copies(&state, pack).is_lost())
            .map(|pack| pack.id)
            .collect()
    }

    pub fn heard(&self, keeper: PeerId) -> Heard {
        let mut heard = self.census.heard(keeper);
        // The answer may be waiting behind other bytes.
        let idle = self.links.link(keeper).activity.idle();
        heard.unanswered_for = heard.unanswered_for.map(|span| span.min(idle));
        heard
    }
}

/// Surveys the holders of all sets that are in use.
pub async fn all(tenancy: &Tenancy) -> Faults {
    let outline = tenancy.outline();
    let mut sets = Vec::new();
    for (at, set) in outline.sets.iter().enumerate() {
        if outline.bytes[at] > 0 || at + 1 == outline.sets.len() {
            sets.push(set.clone());
        }
    }
    let began = Instant::now();
    let mut calls = Vec::new();
    for keeper in rental::holders(&sets) {
        let call = async move { one(tenancy, keeper, false).await.map(drop) };
        calls.push((keeper, call));
    }
    let has_quorums = |faults: &Faults| sets.iter().all(|it| able(it, faults) >= it.quorum());
    let faults = call_all(&tenancy.links, calls, 0, has_quorums).await;
    // What a straggler has said earlier is no evidence now.
    for &keeper in faults.keys() {
        tenancy.census.record(keeper, began, None);
    }
    faults
}

/// Surveys one keeper. Unless it `is_thorough`, it may trust earlier answers about dropped packs.
pub async fn one(tenancy: &Tenancy, keeper: PeerId, is_thorough: bool) -> Result<Survey, Fault> {
    // The census gets it only at its end, so a survey that is dropped before confirms nothing.
    let began = tenancy.census.begin(keeper);
    let surveyed = ask_about_all(tenancy, keeper, is_thorough).await;
    let inventory = surveyed.as_ref().ok().map(Survey::inventory);
    tenancy.census.record(keeper, began, inventory);
    surveyed
}

async fn ask_about_all(
    tenancy: &Tenancy,
    keeper: PeerId,
    is_thorough: bool,
) -> Result<Survey, Fault> {
    let mut survey = ask(tenancy, keeper).await?;
    ask_about_undo(tenancy, keeper, &mut survey.shards, is_thorough).await?;
    Ok(survey)
}

impl Survey {
    fn inventory(&self) -> Inventory {
        let shards = self.shards.iter();
        Inventory {
            head: self.head,
            is_whole: shards.clone().all(|it| it.is_for_undo || !it.is_lacking),
            shards: shards
                .map(|it| (it.hash.to_u64(), !it.is_lacking))
                .collect(),
        }
    }
}

/// Updates the keeper's papers, and finds which of the shards that they name it lacks.
async fn ask(tenancy: &Tenancy, keeper: PeerId) -> Result<Survey, Fault> {
    for _ in 0..ATTEMPTS {
        let before = tenancy.state().head;
        // Without room for our commits, it is still challenged and paid for what it has.
        let is_full = match tenancy.synchronise(keeper).await {
            Err(Fault::Refused(Refusal::NoRoom)) => true,
            synchronised => synchronised.map(|()| false)?,
        };
        let ask = Ask::Lacks {
            pass: tenancy.links.pass.clone(),
        };
        let status = tenancy.links.ask(keeper, ask).await?;
        let theirs = status.papers.ok_or(Fault::Wrong)?;
        let head = theirs.head();
        let state = tenancy.state();
        state.check()?;
        let least = before.filter(|_| !is_full);
        if !(least..=state.head).contains(&head) || theirs.roster != state.papers.roster {
            continue;
        }
        let lacking: HashSet<_> = status.bulk.as_chunks().0.iter().collect();
        let serial = head.map_or(0, |head| head.serial);
        let link = tenancy.links.link(keeper);
        let mut shards = owed(&state, &theirs, keeper);
        shards.retain(|shard| is_full || shard.serial <= serial);
        for shard in &mut shards {
            shard.is_lacking = shard.serial > serial
                || lacking.contains(&shard.hash.to_u64().to_be_bytes())
                || link.is_damaged(shard.hash);
        }
        return Ok(Survey {
            quote: status.quote,
            head,
            shards,
        });
    }
    Err(Fault::Wrong)
}

/// The shards of all places that a keeper has in these papers.
fn owed(state: &State, papers: &Papers, keeper: PeerId) -> Vec<Shard> {
    let places = Vec::from_iter(papers.sets().iter().map(|set| set.place_of(keeper)));
    Vec::from_iter(kept_packs(state).filter_map(|pack| {
        let place = (*places.get(pack.set)?)?;
        Some(Shard {
            pack: pack.id,
            serial: pack.serial,
            place,
            hash: *pack.shards.get(place)?,
            len: pack.shard_len(),
            is_lacking: false,
            is_for_undo: pack.dropped.is_some(),
        })
    }))
}

/// Marks the lacking shards of dropped packs. A keeper does not list these by itself.
async fn ask_about_undo(
    tenancy: &Tenancy,
    keeper: PeerId,
    shards: &mut [Shard],
    is_thorough: bool,
) -> Result<(), Fault> {
    let doubted = doubted(tenancy, keeper, shards, is_thorough);
    let absent: HashSet<Hash> = HashSet::from_iter(tenancy.links.absent(keeper, &doubted).await?);
    for shard in shards {
        shard.is_lacking |= absent.contains(&shard.hash);
    }
    Ok(())
}

fn doubted(tenancy: &Tenancy, keeper: PeerId, shards: &[Shard], is_thorough: bool) -> Vec<Hash> {
    let was_held = |shard: &Shard| tenancy.census.holds(keeper, shard.hash) == Some(true);
    let has_lost_any = shards.iter().any(|it| it.is_lacking && was_held(it));
    let undo = shards.iter().filter(|it| it.is_for_undo);
    let doubts_all = is_thorough || has_lost_any || undo.clone().count() <= UNDO_SHARDS_FEW;
    undo.filter(|it| doubts_all || !was_held(it))
        .map(|it| it.hash)
        .collect()
}
