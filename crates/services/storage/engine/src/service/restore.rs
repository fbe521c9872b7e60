//! Builds a locker's index from the answers to a search.

use crate::{
    Error, Result, Tenancy,
    client::{exchange, links::KeeperStatus},
    format::papers::Papers,
};
use pocketmesh_types::{PeerId, UnixTime};

/// The answers to a search, the newest head first.
type Found = [(PeerId, KeeperStatus)];

/// The papers with which a restore begins. `None` if nobody keeps the locker.
pub fn first_papers(found: &Found, at: Option<UnixTime>) -> Option<Papers> {
    let shown = shown(found);
    if at.is_some() {
        return elected(&shown).cloned();
    }
    let newest = shown
        .into_iter()
        .map(|(_, papers)| papers.clone())
        .reduce(|papers, other| papers.merged(&other))?;
    // A keeper may show a head and withhold its commits. So a head counts only once it is fetched.
    Some(Papers {
        head: None,
        ..newest
    })
}

fn shown(found: &Found) -> Vec<(PeerId, &Papers)> {
    let shown = found
        .iter()
        .filter_map(|(keeper, status)| Some((*keeper, status.papers.as_ref()?)));
    shown.collect()
}

/// The papers of an earlier time. One keeper must not pass off a thief's head as an earlier one, so
/// the middle one decides.
fn elected<'a>(shown: &[(PeerId, &'a Papers)]) -> Option<&'a Papers> {
    // A keeper that was hired later had no head, and one that was released had an outdated one.
    let mut voters = shown.to_vec();
    voters.retain(|(_, papers)| papers.head.is_some());
    let voters = preferring(voters, |keeper, papers| papers.has_keeper(keeper));
    let middle = voters.get(voters.len() / 2).or(shown.first());
    middle.map(|&(_, papers)| papers)
}

/// The peers whose lesser heads are merged into `ours`. A thief can sign such a head too, and any
/// peer can answer a search.
fn witnesses(shown: &[(PeerId, &Papers)], ours: &Papers) -> Vec<PeerId> {
    let keepers = preferring(shown.to_vec(), |keeper, _| ours.has_keeper(keeper));
    keepers.into_iter().map(|(keeper, _)| keeper).collect()
}

/// Leaves out the answers that are not preferred, unless there are no others.
fn preferring(
    mut shown: Vec<(PeerId, &Papers)>,
    is_preferred: impl Fn(PeerId, &Papers) -> bool,
) -> Vec<(PeerId, &Papers)> {
    if shown
        .iter()
        .any(|&(peer, papers)| is_preferred(peer, papers))
    {
        shown.retain(|&(peer, papers)| is_preferred(peer, papers));
    }
    shown
}

/// Fetches all heads of all keepers. Fails if none gives its index.
pub async fn latest(tenancy: &Tenancy, found: &Found) -> Result<()> {
    let mut outcomes = tenancy.hear_all(found).await;
    if outcomes.iter().any(|(_, outcome)| outcome.is_err()) {
        // One keeper may have given the commit that is damaged at another.
        outcomes = tenancy.hear_all(found).await;
    }
    let mut heard = Vec::new();
    let mut reason = None;
    for (keeper, outcome) in outcomes {
        match outcome {
            Ok(()) => heard.push(keeper),
            Err(fault) => reason = Some(fault.at(keeper)),
        }
    }
    note_quorum(tenancy, &heard).await?;
    match reason.filter(|_| tenancy.papers().head.is_none()) {
        Some(reason) => Err(Error::Unreadable(reason)),
        None => Ok(()),
    }
}

/// Fetches the tenancy's own head, and the lesser ones that its keepers had `at` that time.
pub async fn earlier(tenancy: &Tenancy, found: &Found, at: UnixTime) -> Result<()> {
    let shown = shown(found);
    fetch_own_head(tenancy, &shown).await?;
    let witnesses = witnesses(&shown, &tenancy.papers());
    let mut heard = Vec::new();
    for &(keeper, then) in &shown {
        match exchange::hear_earlier(tenancy, keeper, then, at).await {
            Ok(lesser) if witnesses.contains(&keeper) => {
                exchange::learn_branches(tenancy, keeper, &tenancy.papers(), lesser).await;
                // A keeper that was outvoted may be right, so it does not count towards the quorum.
                heard.extend(tenancy.state().knows(then.head()).then_some(keeper));
            }
            // It may still have shards.
            Ok(_) => {}
            Err(fault) => tracing::debug!("failed to fetch branches from {}", fault.at(keeper)),
        }
    }
    note_quorum(tenancy, &heard).await
}

async fn fetch_own_head(tenancy: &Tenancy, shown: &[(PeerId, &Papers)]) -> Result<()> {
    let mut reason = String::new();
    for &(keeper, _) in shown {
        match exchange::learn(tenancy, keeper, &tenancy.papers()).await {
            Ok(()) => return Ok(()),
            Err(fault) => reason = fault.at(keeper),
        }
    }
    Err(Error::Unreadable(reason))
}

async fn note_quorum(tenancy: &Tenancy, heard: &[PeerId]) -> Result<()> {
    let papers = tenancy.papers();
    let now = tenancy.state().index.clock.now();
    match papers.sets().last() {
        Some(set) => {
            tenancy
                .note(|history| history.on_restored(now, set, heard))
                .await
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{
        VERSION,
        papers::{Deed, Roster},
    };
    use pocketmesh_types::{
        Hash,
        rental::{Head, Place, Set},
    };
    use pocketmesh_wire::{Key, Signed, Signer};

    const OLD: PeerId = PeerId([1; 32]);
    const NEW: PeerId = PeerId([2; 32]);

    /// Papers with this head, whose only keeper is `keeper`.
    fn papers(serial: u64, keeper: PeerId) -> Papers {
        let key = Key::from_seed(&[0; 32]);
        let deed = Deed {
            v: VERSION,
            term: 0,
            writer: key.peer(),
            custodian: key.peer(),
            chosen: Vec::new(),
        };
        let deed = Signed::new(deed, &key);
        let places = vec![Place {
            keeper,
            before: None,
        }];
        let roster = Roster {
            deed: deed.clone(),
            serial,
            sets: vec![Set { needed: 1, places }],
        };
        let head = Head {
            term: 0,
            serial,
            commit: Hash::default(),
        };
        Papers {
            deed,
            roster: Some(Signed::new(roster, &key)),
            head: Some(Signed::new(head, &key)),
        }
    }

    #[test]
    fn a_released_keeper_decides_about_an_earlier_time_only_if_it_is_alone() {
        let present = papers(9, NEW);
        let outdated = papers(3, NEW);
        let shown = [(NEW, &present), (OLD, &outdated)];
        assert_eq!(elected(&shown), Some(&present));
        assert_eq!(elected(&shown[1..]), Some(&outdated));
    }

    #[test]
    fn a_peer_that_is_no_keeper_adds_no_branch_to_an_earlier_time() {
        let ours = papers(9, NEW);
        let forged = papers(3, OLD);
        assert_eq!(witnesses(&[(NEW, &ours), (OLD, &forged)], &ours), [NEW]);
    }
}
