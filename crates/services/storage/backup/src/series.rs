//! Which series a run continues, and which snapshot a person means. specs/protocol/backups.md §3.

use crate::{
    Result, Store,
    listing::{self, View, covers},
    paths,
};
use pocketmesh_storage_api::snapshot::{Snapshot, SnapshotSource};
use pocketmesh_types::{PeerId, UnixTime};
use std::{cmp::Reverse, path::Path};

/// The newest listed snapshot of each series.
pub fn newest(all: &[Snapshot]) -> impl Iterator<Item = &Snapshot> {
    let series = all.chunk_by(Snapshot::has_series_of);
    series.filter_map(|series| series.iter().rfind(|it| it.pruned.is_none()))
}

/// The last snapshot of the series that a run of `device` continues, if it continues one.
pub(crate) fn continued<'a>(
    all: &'a [Snapshot],
    device: PeerId,
    run: &SnapshotSource,
) -> Option<&'a Snapshot> {
    let place = |text: &str| Path::new("/").join(paths::unescaped(text));
    let of_path = Vec::from_iter(newest(all).filter(|it| it.path == run.path));
    let (own, others): (Vec<_>, Vec<_>) = of_path.into_iter().partition(|it| it.device == device);
    let here = own
        .iter()
        .filter(|it| paths::is_same_place(&place(&it.source), &place(&run.source)));
    let inherited = others.iter().filter(|it| it.source == run.source);
    match (
        here.max_by_key(|it| it.order),
        inherited.max_by_key(|it| it.order),
    ) {
        (Some(&same), _) | (None, Some(&same)) => Some(same),
        // Two disks of one device may take turns under one name, and must not prune each other.
        _ => others
            .first()
            .copied()
            .filter(|_| others.len() == 1 && own.is_empty()),
    }
}

/// What `latest` or a time comes to.
pub enum Choice<'a> {
    One(&'a Snapshot),
    /// Any of these may be meant.
    Doubt(Vec<&'a Snapshot>),
    /// No series was that early.
    None,
}

/// The last snapshot up to a time, of the series that has a path. `writer` is the storage's.
pub async fn choose<'a>(
    store: &dyn Store,
    all: &'a [Snapshot],
    path: &str,
    until: UnixTime,
    writer: PeerId,
) -> Result<Choice<'a>> {
    // Within a series, the order of the runs counts, whatever a clock did.
    let series = all.chunk_by(Snapshot::has_series_of);
    let is_early = |it: &&Snapshot| it.pruned.is_none() && it.time <= until;
    let lasts = series.filter_map(|series| series.iter().rfind(is_early));
    let mut candidates = Vec::from_iter(lasts.filter(|it| covers(it, path)));
    if candidates.len() > 1 {
        let mut having = Vec::new();
        for &snapshot in &candidates {
            if listing::has(store, path, &View::of(snapshot)).await? {
                having.push(snapshot);
            }
        }
        if !having.is_empty() {
            candidates = having;
        }
    }
    Ok(decide(all, candidates, writer))
}

fn decide<'a>(
    all: &'a [Snapshot],
    mut candidates: Vec<&'a Snapshot>,
    writer: PeerId,
) -> Choice<'a> {
    let rank = |it: &Snapshot| it.device == writer;
    candidates.sort_by_key(|it| Reverse((rank(it), it.order)));
    let Some(&first) = candidates.first() else {
        return Choice::None;
    };
    // A folder inside another is still one folder, and two sources under one name are not.
    candidates.retain(|it| it.path == first.path && rank(it) == rank(first));
    // A folder that has moved began a new series, and its former one has ended before that.
    let began = all
        .iter()
        .find(|it| it.has_series_of(first))
        .map(|it| it.order);
    let has_moved = |it: &Snapshot| {
        it.device == first.device && Some(it.order) < began && !Path::new(&it.source).exists()
    };
    candidates.retain(|it| !has_moved(it));
    candidates.extend(held_at_handover(all, first));
    match candidates[..] {
        [only] => Choice::One(only),
        _ => Choice::Doubt(candidates),
    }
}

/// A new device may have backed up its folder before it has fetched the files.
/// Then all held snapshots of the devices before are choices too.
fn held_at_handover<'a>(all: &'a [Snapshot], last: &Snapshot) -> Vec<&'a Snapshot> {
    let series = all.iter().filter(|it| it.has_series_of(last));
    let earlier = series.take_while(|it| it.id != last.id);
    let of_others = earlier.filter(|it| it.device != last.device && it.pruned.is_none());
    let mut of_others = Vec::from_iter(of_others);
    let is_doubtful = of_others
        .last()
        .is_some_and(|it| it.hold.is_some() && it.files > last.files);
    of_others.retain(|it| is_doubtful && it.hold.is_some());
    of_others
}

/// The last snapshot before `lacking`, in its series, that has a file.
pub async fn last_with<'a>(
    store: &dyn Store,
    all: &'a [Snapshot],
    lacking: &Snapshot,
    path: &str,
) -> Result<Option<&'a Snapshot>> {
    let series = all.iter().filter(|it| it.has_series_of(lacking));
    let earlier = Vec::from_iter(series.take_while(|it| it.id != lacking.id));
    for snapshot in earlier.into_iter().rev() {
        if listing::has(store, path, &View::of(snapshot)).await? {
            return Ok(Some(snapshot));
        }
    }
    Ok(None)
}
