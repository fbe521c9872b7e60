//! How lockers and rentals stand, and why. specs/guides/storage.md lists the findings.

use super::{
    host::Host,
    transfers::{outage, transfers},
};
use crate::{
    reasons,
    settings::{Rent, keeping_restriction},
    unfinished,
};
use pocketmesh_api::{Answer, Finding, Reason, reason, transfer::Wait};
use pocketmesh_backup::serve::failure;
use pocketmesh_host::{View, answers::on_disk};
use pocketmesh_io::now;
use pocketmesh_protocol::services::storage::{Client, Contact, Health, Tab};
use pocketmesh_storage::{Error, Heard, Storage, Usage};
use pocketmesh_storage_api::{
    keeping::{Keeping, Rental},
    storage::{Keeper, KeeperState, Locker, LockerHealth, Lockers},
};
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{GRACE_MIN, Outline, Set},
    text::count,
};
use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

/// A keeper that leaves a question unanswered for this long no longer counts as whole. It is less
/// than `storage status` waits.
const DOUBT_AFTER: Duration = Duration::from_secs(3);
/// A keeper may sleep through nights and weekends.
const AWAY_AFTER: Duration = Duration::from_secs(3 * 24 * 60 * 60);

/// The findings about a locker with which the service fails.
pub const FAILURES: [Reason; 3] = [reasons::UNREADABLE, reasons::LOST, reasons::DISK_FAILED];
/// Advice, and the owner's own choices. They do not count against the service's health.
pub const HARMLESS: [Reason; 9] = [
    reasons::KEEPING_OFF,
    reasons::KEEPING_RESTRICTED,
    reasons::LEAVING,
    reasons::PAUSED,
    reasons::NO_CUSTODIAN,
    reasons::ONE_PLACE,
    reasons::STRANGERS_ONLY,
    reasons::KEEPER_REFILLED,
    reasons::RESTORE_NO_QUORUM,
];
/// A device that its rules keep offline cannot know how its keepers are.
const UNKNOWN_OFFLINE: [Reason; 4] = [
    reasons::KEEPER_AWAY,
    reasons::UNREADABLE,
    reasons::KEEPER_SILENT,
    reasons::KEEPER_LATE,
];

/// The message of an error ends with its remedy, after the last colon.
pub fn finding(error: &Error) -> Finding {
    let message = error.to_string();
    let (text, remedy) = message.rsplit_once(": ").unwrap_or((&message, ""));
    Finding::new(reason_of(error), text, remedy)
}

fn reason_of(error: &Error) -> Reason {
    match error {
        Error::NoLocker => reasons::NO_STORAGE,
        Error::NotFound(_) => reasons::NOT_FOUND,
        Error::Invalid(_) => reasons::INVALID,
        Error::ReadOnly | Error::OtherWriter(_) => reasons::READ_ONLY,
        Error::NoKeepers => reasons::NO_KEEPERS,
        Error::NoQuorum { .. } | Error::KeepersAway { .. } => reasons::NO_QUORUM,
        Error::Unconfirmed(_) => reasons::UNCONFIRMED,
        Error::Lost(_) => reasons::LOST,
        Error::Unreadable(_) => reasons::UNREADABLE,
        Error::NotKept => reasons::NOT_KEPT,
        Error::NoCustodian(_) => reasons::CUSTODIAN_SILENT,
        Error::DiskFull => reasons::DISK_FULL,
        Error::Disk(_) => reasons::DISK_FAILED,
    }
}

fn after(seconds: Option<u64>) -> Option<UnixTime> {
    Some(now() + Duration::from_secs(seconds?))
}

fn blank(id: LockerId, outline: Outline) -> Locker {
    Locker {
        id,
        writer: outline.writer,
        custodian: outline.custodian,
        chosen: outline.chosen,
        files: 0,
        bytes: 0,
        stored_files: 0,
        stored_bytes: 0,
        changed: None,
        waiting_bytes: 0,
        room: None,
        lost_files: 0,
        health: None,
        keepers: Vec::new(),
        findings: Vec::new(),
    }
}

/// The lockers for which this device acts.
pub async fn status(host: &Host, (): ()) -> Answer<Lockers> {
    let storage = host.storage().await.map_err(failure)?;
    let own = match storage.locker() {
        Err(Error::NoLocker) => None,
        locker => {
            let locker = locker.map_err(failure)?;
            let limit = relay_limit(host, &locker);
            let data_folder = host.data_folder();
            let mut own = on_disk(move || own(&data_folder, &locker)).await?;
            own.findings.splice(..0, limit);
            Some(own)
        }
    };
    let look = move |view: View<'_>| lockers(view, Some(&*storage), own);
    host.context.event_loop.ask(look).await
}

fn relay_limit(host: &Host, locker: &pocketmesh_storage::Locker) -> Option<Finding> {
    let wait = transfers(host, locker).upload.wait;
    outage(wait.filter(|&wait| wait == Wait::RelayLimit))
}

/// The own locker with the findings about its files, which do not need the whole index.
fn with_findings(data_folder: &Path, locker: &pocketmesh_storage::Locker) -> Locker {
    let mut shown = blank(locker.tenancy().id(), locker.tenancy().outline());
    shown.lost_files = locker.lost_files().len() as u64;
    if shown.lost_files > 0 {
        let lost = Error::Lost(count(shown.lost_files, "file"));
        shown.findings.push(finding(&lost));
    }
    shown.findings.extend(crate::daemon::history::findings(
        &locker.tenancy().history(),
    ));
    let snapshots = pocketmesh_backup::serve::snapshots::all(locker).unwrap_or_default();
    shown
        .findings
        .extend(crate::daemon::snapshots::damaged(&snapshots));
    shown
        .findings
        .extend(crate::daemon::snapshots::held(&snapshots));
    shown
        .findings
        .extend(unfinished::findings(data_folder, locker, &snapshots));
    shown
}

/// What only the device with the words knows. It reads the whole index.
fn own(data_folder: &Path, locker: &pocketmesh_storage::Locker) -> Locker {
    let mut shown = with_findings(data_folder, locker);
    shown.room = locker.room();
    // An index that cannot be read is the obstacle below.
    let _ = locker.view(|index| {
        let Usage { all, stored } = Usage::of(index);
        (shown.files, shown.bytes) = (all.files, all.bytes);
        (shown.stored_files, shown.stored_bytes) = (stored.files, stored.bytes);
        shown.changed = index.changed();
    });
    shown.waiting_bytes = locker.backlog().borrow().bytes;
    shown
        .findings
        .extend(obstacle(locker).as_ref().map(finding));
    shown
}

/// What keeps this device from reading or writing its files. It may wait for a change of the index.
fn obstacle(locker: &pocketmesh_storage::Locker) -> Option<Error> {
    let of_backlog = locker.backlog().borrow().obstacle.clone();
    let usable = locker.view(|_| ()).and(locker.check_writer());
    // The view of the keepers says why there are none.
    usable
        .err()
        .or(of_backlog)
        .filter(|error| *error != Error::NoKeepers)
}

/// The findings of `storage status` and `keep list` that are no choice of the owner.
pub async fn health(host: Arc<Host>) -> Answer<pocketmesh_host::Health> {
    let mut health = pocketmesh_host::Health::default();
    let mut own = None;
    match host.opened().map(|storage| storage?.locker()) {
        None | Some(Err(Error::NoLocker)) => {}
        Some(Err(error)) => health.failures.push(finding(&error)),
        Some(Ok(locker)) => {
            health.warnings.extend(relay_limit(&host, &locker));
            let data_folder = host.data_folder();
            let look = move || (with_findings(&data_folder, &locker), obstacle(&locker));
            let (locker, obstacle) = on_disk(look).await?;
            own = Some(locker);
            match obstacle {
                Some(error @ Error::Disk(_)) => health.failures.push(finding(&error)),
                other => health.warnings.extend(other.as_ref().map(finding)),
            }
        }
    }
    let storage = host.opened().and_then(Result::ok);
    let look = move |view: View<'_>| {
        (
            lockers(view, storage.as_deref(), own),
            keeping(view),
            view.is_offline,
        )
    };
    let (lockers, keeping, is_offline) = host.context.event_loop.ask(look).await?;
    let keeping = crate::daemon::disk::describe(&host, keeping).await;
    let lockers = lockers.own.into_iter().chain(lockers.in_custody);
    for finding in lockers
        .flat_map(|locker| locker.findings)
        .chain(keeping.findings)
    {
        if finding.is_any(&HARMLESS) || (is_offline && finding.is_any(&UNKNOWN_OFFLINE)) {
            continue;
        }
        if finding.is_any(&FAILURES) {
            health.failures.push(finding);
        } else {
            health.warnings.push(finding);
        }
    }
    health.failures.extend(host.s3.failure());
    Ok(health)
}

/// The own locker and those in this device's custody, with their keepers.
fn lockers(view: View<'_>, storage: Option<&Storage>, mut own: Option<Locker>) -> Lockers {
    let mut in_custody = Vec::new();
    for (&id, client) in view.peer.services().storage.clients() {
        let tenancy = storage.and_then(|storage| storage.tenancy(id));
        let keepers = client.contacts().iter().map(|(&peer, contact)| {
            let heard = tenancy.as_ref().map(|tenancy| tenancy.heard(peer));
            keeper(client, peer, contact, heard.unwrap_or_default())
        });
        if let Some(own) = own.as_mut().filter(|own| own.id == id) {
            own.keepers = keepers.collect();
            add_health(view, client, own);
        } else if client.outline().custodian == view.peer.me() {
            let mut locker = blank(id, client.outline().clone());
            locker.keepers = keepers.collect();
            add_health(view, client, &mut locker);
            in_custody.push(locker);
        }
    }
    Lockers { own, in_custody }
}

fn add_health(view: View<'_>, client: &Client, locker: &mut Locker) {
    if view.is_offline {
        locker.findings.insert(0, reasons::OFFLINE.finding());
    }
    let counts = |it: &&Keeper| matches!(it.state, KeeperState::Whole | KeeperState::Leaving);
    let (counted, doubted): (Vec<&Keeper>, Vec<&Keeper>) = locker.keepers.iter().partition(counts);
    let confirmed = counted.iter().filter_map(|it| it.confirmed).min();
    let doubted = doubted.iter().map(|it| it.peer).collect();
    let Some(health) = client.health_without(&doubted) else {
        let mut finding = finding(&Error::NoKeepers);
        if client.is_busy() {
            finding.remedy =
                "the daemon is asking for room; `pocketmesh storage status` shows the outcome"
                    .into();
        } else {
            finding.text += &format!(
                ", and has found room at {}",
                count(client.candidates() as u64, "peer")
            );
        }
        if view.peer.admission().lacks_mesh && client.outline().chosen.is_empty() {
            finding.remedy = format!(
                "you have chosen no mesh: name keepers with `pocketmesh storage with`, or {}",
                reason::CHOOSE_MESH
            );
        }
        let require = view.config.table::<Rent>().require;
        if !require.is_empty() {
            finding.text += &format!(", under `rent.require` ({require})");
        }
        return locker.findings.push(finding);
    };
    locker.health = Some(LockerHealth {
        places: health.places as u32,
        whole: health.whole as u32,
        needed: health.needed as u32,
        kept_until: after(health.kept_for),
        confirmed,
    });
    // Just after a start, there is nothing to say yet.
    let is_awaited = |it: &Keeper| it.state == KeeperState::Unasked && it.reason.is_none();
    if !locker.keepers.iter().any(is_awaited) {
        let of_keepers = keeper_risks(client, health, locker);
        locker.findings.extend(of_keepers);
        locker.findings.extend(placement_risks(view, client));
    }
}

/// A keeper by its last visit, unless a later survey says worse.
fn keeper(client: &Client, peer: PeerId, contact: &Contact, heard: Heard) -> Keeper {
    let report = contact.report().copied().unwrap_or_default();
    let silence = heard.unanswered_for.filter(|&span| span >= DOUBT_AFTER);
    let is_whole = client.is_whole(peer) && heard.is_whole == Some(true);
    let is_struck_off = client.tab(&peer).is_some_and(Tab::is_struck_off);
    let state = match contact.last() {
        Some(Err(_)) => KeeperState::Silent,
        _ if silence.is_some() || heard.is_whole.is_none() => KeeperState::Unasked,
        None if heard.is_whole == Some(true) => KeeperState::Unasked,
        _ if contact.has_passed == Some(false) || (is_struck_off && !is_whole) => {
            KeeperState::Damaged
        }
        _ if report.quote.is_leaving => KeeperState::Leaving,
        _ if is_whole => KeeperState::Whole,
        _ => KeeperState::Behind,
    };
    let failure = contact.last().and_then(|last| last.clone().err());
    let silence = silence.map(|span| format!("it has not answered for {} s", span.as_secs()));
    Keeper {
        peer,
        state,
        reason: failure.or(silence),
        confirmed: heard.at,
        held: report.held,
        lacking: report.lacking,
        room: report.quote.room,
        price: report.quote.price,
    }
}

/// Whether keepers of a set share a network or an owner.
fn has_twins(view: View<'_>, set: &Set) -> bool {
    let peer = view.peer;
    let mut seen = BTreeSet::new();
    let members = set
        .keepers()
        .filter(|keeper| peer.is_member(keeper))
        .count();
    members > set.needed
        || set
            .keepers()
            .filter_map(|keeper| peer.prefix_of(&keeper))
            .any(|prefix| !seen.insert(prefix))
}

/// The findings of the risks that apply.
fn present(risks: &[(bool, Reason)]) -> Vec<Finding> {
    let present = risks.iter().filter(|(applies, _)| *applies);
    present.map(|(_, risk)| risk.finding()).collect()
}

fn keeper_risks(client: &Client, health: Health, locker: &Locker) -> Vec<Finding> {
    let keepers = &locker.keepers;
    let is_limited = locker.findings.iter().any(|it| it.is(reasons::RELAY_LIMIT));
    let is_refilled = |it: &Keeper| {
        it.state == KeeperState::Whole && client.tab(&it.peer).is_some_and(Tab::is_struck_off)
    };
    let is_away = |it: &Keeper| {
        let since = client.tab(&it.peer).and_then(|tab| tab.failing_since);
        it.state == KeeperState::Silent && since.is_some_and(|it| it + AWAY_AFTER < now())
    };
    let any = |state| keepers.iter().any(|keeper| keeper.state == state);
    let is_readable = health.whole >= health.needed;
    let is_late = health
        .kept_for
        .is_some_and(|left| left < GRACE_MIN.as_secs() * 2 / 3);
    present(&[
        (
            // Only the device with the words can tell which files are lost.
            !is_readable
                && !any(KeeperState::Silent)
                && !any(KeeperState::Unasked)
                && locker.lost_files == 0,
            reasons::UNCONFIRMED,
        ),
        (
            !is_readable && any(KeeperState::Silent) && !any(KeeperState::Unasked),
            reasons::UNREADABLE,
        ),
        (is_readable && is_late, reasons::GRACE_ENDING),
        (
            any(KeeperState::Damaged) || any(KeeperState::Leaving),
            reasons::KEEPER_GOES,
        ),
        (keepers.iter().any(is_refilled), reasons::KEEPER_REFILLED),
        (keepers.iter().any(is_away), reasons::KEEPER_AWAY),
        (any(KeeperState::Unasked), reasons::KEEPER_LATE),
        (
            any(KeeperState::Silent) && !is_limited,
            reasons::KEEPER_SILENT,
        ),
        (
            keepers
                .iter()
                .any(|keeper| keeper.state == KeeperState::Behind && keeper.lacking <= keeper.room),
            reasons::KEEPER_BEHIND,
        ),
    ])
}

fn placement_risks(view: View<'_>, client: &Client) -> Vec<Finding> {
    let peer = view.peer;
    let outline = client.outline();
    let is_known = |keeper: &PeerId| {
        let is_invited = peer.membership().is_some();
        is_invited
            || outline.chosen.contains(keeper)
            || peer.is_member(keeper)
            || *keeper == peer.me()
    };
    let is_anchored = outline
        .sets
        .iter()
        .all(|set| set.keepers().filter(is_known).count() >= set.needed);
    present(&[
        (client.is_full(), reasons::KEEPER_FULL),
        (
            outline.sets.iter().any(|set| has_twins(view, set)),
            reasons::ONE_PLACE,
        ),
        (!is_anchored, reasons::STRANGERS_ONLY),
        (outline.custodian == outline.writer, reasons::NO_CUSTODIAN),
    ])
}

/// What this device keeps for others.
pub fn keeping(view: View<'_>) -> Keeping {
    let keeper = view.peer.services().storage.keeper();
    let terms = keeper.terms();
    let rentals = Vec::from_iter(keeper.rentals().iter().map(|(&locker, rental)| Rental {
        locker,
        client: rental.client,
        used: rental.used,
        price: rental.price,
        is_welcome: keeper.is_welcome(rental),
        is_released: rental.is_released,
        kept_until: after(keeper.keeps_for(rental)),
    }));
    let used = rentals.iter().map(|rental| rental.used).sum();
    let finding = if terms.is_leaving && !rentals.is_empty() {
        Some(reasons::LEAVING.finding())
    } else if terms.space == 0 || terms.is_leaving {
        Some(reasons::KEEPING_OFF.finding())
    } else if terms.is_paused {
        Some(reasons::PAUSED.finding())
    } else if view.peer.capacity().is_disk_full() {
        Some(finding(&Error::DiskFull))
    } else {
        (used >= terms.space).then(|| reasons::SPACE_USED.finding())
    };
    Keeping {
        space: terms.space,
        used,
        folder: String::new(),
        friends: terms.friends.iter().copied().collect(),
        rentals,
        findings: Vec::from_iter(finding.into_iter().chain(keeping_restriction(view.config))),
    }
}
