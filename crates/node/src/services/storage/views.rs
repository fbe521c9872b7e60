//! How lockers and rentals stand, and why. specs/guides/storage.md lists the findings.

use super::{Host, handlers::failure, sync};
use crate::{
    answers::on_disk,
    clock::wall,
    services::{self, View},
};
use pocketmesh_api::{
    Answer, Finding,
    keeping::{Keeping, Rental},
    storage::{Keeper, KeeperState, Locker, LockerHealth, Lockers},
    transfer::Wait,
};
use pocketmesh_protocol::services::storage::{Client, Contact, Health, Tab};
use pocketmesh_storage::{Error, Heard, Storage};
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{GRACE_MIN, Outline, Set},
    text::count,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// A keeper that leaves a question unanswered for this long no longer counts as whole. It is less
/// than `storage status` waits.
const DOUBT_AFTER: Duration = Duration::from_secs(3);

/// The message of an error ends with its remedy, after the last colon.
pub fn finding(error: &Error) -> Finding {
    let message = error.to_string();
    let (text, remedy) = message.rsplit_once(": ").unwrap_or((&message, ""));
    Finding::new(error.code(), text, remedy)
}

fn after(seconds: Option<u64>) -> Option<UnixTime> {
    Some(wall() + Duration::from_secs(seconds?))
}

fn blank(id: LockerId, outline: Outline) -> Locker {
    Locker {
        id,
        writer: outline.writer,
        custodian: outline.custodian,
        chosen: outline.chosen,
        files: 0,
        bytes: 0,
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
            let mut own = on_disk(move || own(&locker)).await?;
            own.findings.splice(..0, limit);
            Some(own)
        }
    };
    let look = move |view: View<'_>| lockers(view, Some(&*storage), own);
    host.context.event_loop.ask(look).await
}

fn relay_limit(host: &Host, locker: &pocketmesh_storage::Locker) -> Option<Finding> {
    let wait = sync::transfers(host, locker).upload.wait;
    sync::outage(wait.filter(|&wait| wait == Wait::RelayLimit))
}

/// The own locker with the findings about its files, which do not need the whole index.
fn with_findings(locker: &pocketmesh_storage::Locker) -> Locker {
    let mut shown = blank(locker.tenancy().id(), locker.tenancy().outline());
    shown.lost_files = locker.lost_files().len() as u64;
    if shown.lost_files > 0 {
        let lost = Error::Lost(count(shown.lost_files, "file"));
        shown.findings.push(finding(&lost));
    }
    shown
        .findings
        .extend(super::history::findings(&locker.tenancy().history()));
    shown
}

/// What only the device with the words knows. It reads the whole index.
fn own(locker: &pocketmesh_storage::Locker) -> Locker {
    let mut shown = with_findings(locker);
    shown.room = locker.room();
    // An index that cannot be read is the obstacle below.
    let _ = locker.view(|index| {
        for size in index.sizes() {
            shown.files += 1;
            shown.bytes += size;
        }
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
pub async fn health(host: Arc<Host>) -> Answer<services::Health> {
    let mut health = services::Health::default();
    let mut own = None;
    match host.opened().map(|storage| storage?.locker()) {
        None | Some(Err(Error::NoLocker)) => {}
        Some(Err(error)) => health.failures.push(finding(&error)),
        Some(Ok(locker)) => {
            health.warnings.extend(relay_limit(&host, &locker));
            let look = move || (with_findings(&locker), obstacle(&locker));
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
    let keeping = super::disk::describe(&host, keeping).await;
    let lockers = lockers.own.into_iter().chain(lockers.in_custody);
    for finding in lockers
        .flat_map(|locker| locker.findings)
        .chain(keeping.findings)
    {
        match finding.code.as_str() {
            // A device that its rules keep offline cannot know how its keepers are.
            "unreadable" | "keeper_silent" | "keeper_late" if is_offline => {}
            "unreadable" | "lost" => health.failures.push(finding),
            "keeping_off" | "leaving" | "paused" | "no_custodian" | "one_place"
            | "strangers_only" | "keeper_refilled" | "restore_no_quorum" => {}
            _ => health.warnings.push(finding),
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
        let text = "your rules keep this device offline, so nothing is sent, read or paid";
        locker.findings.insert(
            0,
            Finding::new("offline", text, "see `pocketmesh status --why`"),
        );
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
        let require = view.config.rent.require;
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

/// Whether it applies, its code, its text, and its remedy.
type Risk = (bool, &'static str, &'static str, &'static str);

fn present(risks: &[Risk]) -> Vec<Finding> {
    let present = risks.iter().filter(|(applies, ..)| *applies);
    present
        .map(|&(_, code, text, remedy)| Finding::new(code, text, remedy))
        .collect()
}

fn keeper_risks(client: &Client, health: Health, locker: &Locker) -> Vec<Finding> {
    let keepers = &locker.keepers;
    let is_limited = locker.findings.iter().any(|it| it.code == "relay_limit");
    let is_refilled = |it: &Keeper| {
        it.state == KeeperState::Whole && client.tab(&it.peer).is_some_and(Tab::is_struck_off)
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
            "unconfirmed",
            "the keepers answer, but too few of them have all their shards",
            "run `pocketmesh storage sync` on the writing device, which names lost files",
        ),
        (
            !is_readable && any(KeeperState::Silent) && !any(KeeperState::Unasked),
            "unreadable",
            "too few keepers answer, so some files cannot be read now",
            "get one of the silent keepers back online",
        ),
        (
            is_readable && is_late,
            "grace_ending",
            "the keepers have not been paid for a long time, or are leaving",
            "keep the custodian online, and see `pocketmesh wallet balance` there",
        ),
        (
            any(KeeperState::Damaged) || any(KeeperState::Leaving),
            "keeper_goes",
            "a keeper has lost data or is leaving, and is replaced as soon as another peer has room",
            "if this stays, have one more peer run `pocketmesh keep space SIZE`",
        ),
        (
            keepers.iter().any(is_refilled),
            "keeper_refilled",
            "a keeper is whole again after a loss, and is replaced as soon as another peer has room",
            "to keep it, name your keepers again with `pocketmesh storage with`",
        ),
        (
            any(KeeperState::Unasked),
            "keeper_late",
            "a keeper has not answered yet, so its copy is not counted",
            "run `pocketmesh storage check`, which waits for it",
        ),
        (
            any(KeeperState::Silent) && !is_limited,
            "keeper_silent",
            "a keeper does not answer, and is replaced if that lasts for `rent.patience`",
            "if it is gone, run `pocketmesh storage check --replace`",
        ),
        (
            keepers
                .iter()
                .any(|keeper| keeper.state == KeeperState::Behind && keeper.lacking <= keeper.room),
            "keeper_behind",
            "a keeper lacks shards, which the custodian sends",
            "keep the custodian online",
        ),
    ])
}

fn placement_risks(view: View<'_>, client: &Client) -> Vec<Finding> {
    let peer = view.peer;
    let outline = client.outline();
    let is_known = |keeper: &PeerId| {
        outline.chosen.contains(keeper) || peer.is_member(keeper) || *keeper == peer.me()
    };
    let is_anchored = outline
        .sets
        .iter()
        .all(|set| set.keepers().filter(is_known).count() >= set.needed);
    present(&[
        (
            client.is_full(),
            "keeper_full",
            "a keeper has no more room for you",
            "ask its owner for more `keep space` or for `keep allow`, or add keepers",
        ),
        (
            outline.sets.iter().any(|set| has_twins(view, set)),
            "one_place",
            "several keepers share a network or an owner, and may be lost together",
            "add keepers elsewhere",
        ),
        (
            !is_anchored,
            "strangers_only",
            "the data depends on strangers, who may all be one person",
            "name keepers that you know with `pocketmesh storage with`",
        ),
        (
            outline.custodian == outline.writer,
            "no_custodian",
            "keepers are paid and replaced only while the writing device is online",
            "if it is often off, run `pocketmesh storage custodian MEMBER`",
        ),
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
    let give = "give space with `pocketmesh keep space SIZE`";
    let finding = if terms.is_leaving && !rentals.is_empty() {
        Some(Finding::new(
            "leaving",
            "this device is leaving: each locker goes when another keeper has it, or after 14 days",
            "keep the daemon running until then",
        ))
    } else if terms.space == 0 || terms.is_leaving {
        Some(Finding::new(
            "keeping_off",
            "this device takes no data of others",
            give,
        ))
    } else if terms.is_paused {
        Some(Finding::new(
            "paused",
            "your rules pause this device, so its clients get no answer",
            "see `pocketmesh status --why`",
        ))
    } else if view.peer.capacity().is_disk_full() {
        Some(finding(&Error::DiskFull))
    } else {
        (used >= terms.space)
            .then(|| Finding::new("space_used", "all space for others is used", give))
    };
    Keeping {
        space: terms.space,
        used,
        folder: String::new(),
        friends: terms.friends.iter().copied().collect(),
        rentals,
        findings: Vec::from_iter(finding),
    }
}
