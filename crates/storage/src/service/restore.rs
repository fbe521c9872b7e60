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
    let shown = Vec::from_iter(found.iter().filter_map(|(_, status)| status.papers.clone()));
    if at.is_some() {
        // One keeper must not pass off a thief's head as an earlier one, so the middle one decides.
        // A keeper that was hired later had no head, and has no say.
        let with_head = shown.iter().filter(|it| it.head.is_some()).count();
        return shown.get(with_head / 2).cloned();
    }
    let newest = shown
        .into_iter()
        .reduce(|papers, other| papers.merged(&other))?;
    // A keeper may show a head and withhold its commits. So a head counts only once it is fetched.
    Some(Papers {
        head: None,
        ..newest
    })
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

/// Fetches the tenancy's own head, and the lesser ones that any keeper had `at` that time.
pub async fn earlier(tenancy: &Tenancy, found: &Found, at: UnixTime) -> Result<()> {
    let shown = found
        .iter()
        .filter_map(|(keeper, status)| Some((*keeper, status.papers.as_ref()?)));
    let shown = Vec::from_iter(shown);
    fetch_own_head(tenancy, &shown).await?;
    let mut heard = Vec::new();
    for &(keeper, then) in &shown {
        match exchange::hear_earlier(tenancy, keeper, then, at).await {
            // A keeper that was outvoted may be right, so it does not count towards the quorum.
            Ok(()) => heard.extend(tenancy.state().knows(then.head()).then_some(keeper)),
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
