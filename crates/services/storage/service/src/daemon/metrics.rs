//! The metrics of storage, read from its own requests. specs/protocol/api.md §8.

use pocketmesh_api::{
    Local,
    server::Gauge::{self, Amount, Signed},
};
use pocketmesh_storage_api::{
    backup::{Backup, LIST_BACKUPS},
    keeping::{GET_KEEPING, Keeping},
    storage::{GET_STORAGE, Lockers},
};

pub async fn read(daemon: Local) -> Vec<Gauge> {
    // Damaged storage must not hide the other figures.
    let lockers = daemon.call(GET_STORAGE, ()).await.unwrap_or_default();
    let keeping = daemon.call(GET_KEEPING, ()).await.unwrap_or_default();
    let schedules = daemon.call(LIST_BACKUPS, ()).await.unwrap_or_default();
    let mut gauges = Vec::new();
    storage(&mut gauges, &lockers, &keeping);
    backups(&mut gauges, &schedules);
    gauges
}

fn storage(gauges: &mut Vec<Gauge>, lockers: &Lockers, keeping: &Keeping) {
    if keeping.space > 0 || keeping.used > 0 {
        gauges.push(Amount(
            "keep_space_bytes",
            "Space for the data of others",
            keeping.space,
        ));
        gauges.push(Amount(
            "keep_used_bytes",
            "Data kept for others",
            keeping.used,
        ));
        gauges.push(Amount(
            "keep_lockers",
            "Lockers kept for others",
            keeping.rentals.len() as u64,
        ));
    }
    if let Some(own) = &lockers.own {
        gauges.push(Amount("locker_files", "Stored files", own.files));
        gauges.push(Amount(
            "locker_bytes",
            "Length of all stored files",
            own.bytes,
        ));
        gauges.push(Amount(
            "locker_waiting_bytes",
            "Not at the keepers yet",
            own.waiting_bytes,
        ));
    }
    let healths = || {
        lockers
            .own
            .iter()
            .chain(&lockers.in_custody)
            .filter_map(|it| it.health)
    };
    if let Some(spare) = healths()
        .map(|it| i64::from(it.whole) - i64::from(it.needed))
        .min()
    {
        gauges.push(Signed(
            "locker_spare_keepers",
            "Keepers that may still be lost",
            spare,
        ));
    }
    if let Some(until) = healths().filter_map(|it| it.kept_until).min() {
        gauges.push(Amount(
            "locker_kept_until_seconds",
            "When unpaid data goes",
            until.0 / 1000,
        ));
    }
}

fn backups(gauges: &mut Vec<Gauge>, backups: &[Backup]) {
    let Some(oldest) = backups.iter().map(|it| it.stored.unwrap_or_default()).min() else {
        return;
    };
    let overdue = backups.iter().filter(|it| it.is_overdue).count();
    let at_risk = backups.iter().filter(|it| it.is_at_risk).count();
    gauges.push(Amount("backups", "Scheduled backups", backups.len() as u64));
    gauges.push(Amount(
        "backups_overdue",
        "Backups that are late",
        overdue as u64,
    ));
    gauges.push(Amount(
        "backups_at_risk",
        "Backups with trouble",
        at_risk as u64,
    ));
    gauges.push(Amount(
        "backups_stored_seconds",
        "The last success of the stalest backup",
        oldest.0 / 1000,
    ));
}
