//! What the owner must know of snapshots.

use crate::reasons;
use pocketmesh_api::Finding;
use pocketmesh_storage_api::snapshot::Snapshot;
use pocketmesh_types::text::count;

/// For each series with held snapshots, a finding with the last reason. `snapshots` are sorted.
pub fn held(snapshots: &[Snapshot]) -> impl Iterator<Item = Finding> {
    snapshots
        .chunk_by(Snapshot::has_series_of)
        .filter_map(|series| {
            let mut held = series.iter().filter(|it| it.hold.is_some());
            let Snapshot {
                id, source, hold, ..
            } = held.next_back()?;
            let mut text = format!("in {source}, {}, so snapshot {id} is held", hold.as_ref()?);
            text.extend(
                held.next()
                    .map(|it| format!("; the oldest held one is {}", it.id)),
            );
            Some(reasons::SNAPSHOT_HELD.saying(text))
        })
}

pub fn damaged(snapshots: &[Snapshot]) -> Option<Finding> {
    let number = snapshots.iter().filter(|it| it.is_damaged).count() as u64;
    let text = format!(
        "the keepers have lost files of {}",
        count(number, "snapshot")
    );
    (number > 0).then(|| reasons::SNAPSHOT_DAMAGED.saying(text))
}
