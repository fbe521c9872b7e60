//! Calls all keepers at once, and waits for a quorum and for those that keep pace with it.

use super::links::{Fault, Links};
use crate::{Error, Result};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_types::{PeerId, rental::Set};
use std::{collections::BTreeMap, io, time::Duration};
use tokio::time::{Instant, timeout_at};

/// After a quorum, the other keepers get this long plus twice the quorum's time.
pub const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(5);
/// Below this rate no straggler keeps pace. So one keeper cannot hold up the others without an end.
const STRAGGLER_BYTES_PER_S_MIN: u64 = 8 << 10;

/// The keepers that have not done what all were asked.
pub type Faults = BTreeMap<PeerId, Fault>;

/// Runs a call at each keeper, which sends up to `bytes`. There is no deadline until it would be
/// tolerable if all unfinished calls failed.
pub async fn call_all<F: Future<Output = Result<(), Fault>>>(
    links: &Links,
    calls: Vec<(PeerId, F)>,
    bytes: u64,
    is_tolerable: impl Fn(&Faults) -> bool,
) -> Faults {
    let mut faults = Faults::new();
    let mut running = FuturesUnordered::new();
    for (keeper, call) in calls {
        faults.insert(keeper, Fault::Silent(io::ErrorKind::TimedOut.into()));
        running.push(async move { (keeper, call.await) });
    }
    let rate = |keeper: PeerId| links.link(keeper).activity.rate();
    let began = Instant::now();
    let mut pace = 0;
    while !is_tolerable(&faults)
        && let Some((keeper, outcome)) = running.next().await
    {
        pace = rate(keeper);
        note(&mut faults, keeper, outcome);
    }
    let mut deadline = Instant::now() + 2 * began.elapsed() + STRAGGLER_TIMEOUT;
    let limit = began + Duration::from_secs(bytes / STRAGGLER_BYTES_PER_S_MIN);
    loop {
        match timeout_at(deadline, running.next()).await {
            Ok(Some((keeper, outcome))) => note(&mut faults, keeper, outcome),
            // After a break, the quorum may have needed only a few more bytes.
            Err(_) if deadline < limit && faults.keys().any(|&it| 2 * rate(it) > pace) => {
                deadline += STRAGGLER_TIMEOUT;
            }
            Ok(None) | Err(_) => return faults,
        }
    }
}

fn note(faults: &mut Faults, keeper: PeerId, outcome: Result<(), Fault>) {
    match outcome {
        Ok(()) => faults.remove(&keeper),
        Err(fault) => faults.insert(keeper, fault),
    };
}

/// The keepers of a set that have no fault.
pub fn able(set: &Set, faults: &Faults) -> usize {
    set.keepers().filter(|it| !faults.contains_key(it)).count()
}

/// Fails unless a quorum of the set has no fault.
pub fn check_quorum(set: &Set, faults: &Faults) -> Result<()> {
    let able = able(set, faults);
    let needed = set.quorum();
    let failed = set.keepers().filter_map(|it| Some((it, faults.get(&it)?)));
    let (away, others): (Vec<_>, Vec<_>) = failed.partition(|(_, fault)| fault.is_outage());
    match (away.first(), others.first()) {
        _ if able >= needed => Ok(()),
        (_, Some((_, Fault::Here(error)))) => Err(error.clone()),
        // The fault may be that of our own line, so the reason blames nobody.
        (Some((keeper, Fault::Silent(error))), _) if able + away.len() >= needed => {
            Err(Error::KeepersAway {
                able,
                needed,
                reason: format!("{}: {error}", keeper.short()),
            })
        }
        (_, other) => Err(Error::NoQuorum {
            able,
            needed,
            reason: other
                .map(|(keeper, fault)| fault.at(*keeper))
                .unwrap_or_default(),
        }),
    }
}
