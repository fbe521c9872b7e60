//! What the owner must know of snapshots.

use pocketmesh_api::{Finding, reason, snapshot::Snapshot};
use pocketmesh_types::text::count;

/// For each source with held snapshots, a finding about the newest. `snapshots` are sorted.
pub fn held(snapshots: &[Snapshot]) -> impl Iterator<Item = Finding> {
    let finding = |Snapshot {
                       id, source, hold, ..
                   }: &Snapshot| {
        let text = format!("in {source}, {}, so snapshot {id} is held", hold.as_ref()?);
        Some(reason::storage::SNAPSHOT_HELD.saying(text))
    };
    let series = snapshots.chunk_by(Snapshot::has_source_of);
    series.filter_map(move |series| series.iter().rev().find_map(finding))
}

pub fn damaged(snapshots: &[Snapshot]) -> Option<Finding> {
    let number = snapshots.iter().filter(|it| it.is_damaged).count() as u64;
    let text = format!(
        "the keepers have lost files of {}",
        count(number, "snapshot")
    );
    (number > 0).then(|| reason::storage::SNAPSHOT_DAMAGED.saying(text))
}
