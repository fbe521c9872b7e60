//! How lockers and rentals stand, and why. specs/guides/storage.md lists the findings.

use super::Host;
use crate::{
    answers::on_disk,
    clock::wall,
    services::{self, View},
};
use pocketmesh_api::{
    Answer, Finding,
    keeping::{Keeping, Rental},
    storage::{Keeper, KeeperState, Locker, LockerHealth, Lockers},
};
use pocketmesh_protocol::services::storage::{Client, Contact, Health, Tab};
use pocketmesh_storage::Error;
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{GRACE_MIN, Outline, Set},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
        health: None,
        keepers: Vec::new(),
        findings: Vec::new(),
    }
}

/// What only the device with the words knows. It reads the whole index.
pub fn own(locker: &pocketmesh_storage::Locker) -> Locker {
    let mut shown = blank(locker.tenancy().id(), locker.tenancy().outline());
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
            let look = move || {
                (
                    blank(locker.tenancy().id(), locker.tenancy().outline()),
                    obstacle(&locker),
                )
            };
            let (locker, obstacle) = on_disk(look).await?;
            own = Some(locker);
            match obstacle {
                Some(error @ Error::Disk(_)) => health.failures.push(finding(&error)),
                other => health.warnings.extend(other.as_ref().map(finding)),
            }
        }
    }
    let look = move |view: View<'_>| (lockers(view, own), keeping(view), view.is_offline);
    let (lockers, keeping, is_offline) = host.context.event_loop.ask(look).await?;
    let lockers = lockers.own.into_iter().chain(lockers.in_custody);
    for finding in lockers
        .flat_map(|locker| locker.findings)
        .chain(keeping.findings)
    {
        match finding.code.as_str() {
            // A device that its rules keep offline cannot know how its keepers are.
            "unreadable" | "keeper_silent" if is_offline => {}
            "unreadable" => health.failures.push(finding),
            "keeping_off" | "leaving" | "paused" | "no_custodian" | "one_place"
            | "strangers_only" => {}
            _ => health.warnings.push(finding),
        }
    }
    health.failures.extend(host.s3.failure());
    Ok(health)
}

/// The own locker and those in this device's custody, with their keepers.
pub fn lockers(view: View<'_>, mut own: Option<Locker>) -> Lockers {
    let mut in_custody = Vec::new();
    for (&id, client) in view.peer.services().storage.clients() {
        if let Some(own) = own.as_mut().filter(|own| own.id == id) {
            add_keepers(view, client, own);
        } else if client.outline().custodian == view.peer.me() {
            let mut locker = blank(id, client.outline().clone());
            add_keepers(view, client, &mut locker);
            in_custody.push(locker);
        }
    }
    Lockers { own, in_custody }
}

fn add_keepers(view: View<'_>, client: &Client, locker: &mut Locker) {
    let keepers = client
        .contacts()
        .iter()
        .map(|(&peer, contact)| keeper(peer, contact, client.tab(&peer)));
    locker.keepers = keepers.collect();
    if view.is_offline {
        let text = "your rules keep this device offline, so nothing is sent, read or paid";
        locker.findings.insert(
            0,
            Finding::new("offline", text, "see `pocketmesh status --why`"),
        );
    }
    let Some(health) = client.health() else {
        let mut finding = finding(&Error::NoKeepers);
        if client.is_busy() {
            finding.remedy =
                "the daemon is asking for room; `pocketmesh storage status` shows the outcome"
                    .into();
        } else {
            finding.text += &format!(
                ", and has found room at {}",
                pocketmesh_types::text::count(client.candidates() as u64, "peer")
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
    });
    if locker
        .keepers
        .iter()
        .all(|keeper| keeper.state != KeeperState::Unasked)
    {
        locker
            .findings
            .extend(risks(view, client, health, &locker.keepers));
    }
}

fn keeper(peer: PeerId, contact: &Contact, tab: Option<&Tab>) -> Keeper {
    let report = contact.report().copied().unwrap_or_default();
    let state = match contact.last() {
        None => KeeperState::Unasked,
        Some(Err(_)) => KeeperState::Silent,
        _ if contact.has_passed == Some(false) || tab.is_some_and(Tab::is_struck_off) => {
            KeeperState::Damaged
        }
        _ if report.quote.is_leaving => KeeperState::Leaving,
        _ if contact.is_whole() => KeeperState::Whole,
        _ => KeeperState::Behind,
    };
    Keeper {
        peer,
        state,
        reason: contact.last().and_then(|last| last.clone().err()),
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

fn risks(view: View<'_>, client: &Client, health: Health, keepers: &[Keeper]) -> Vec<Finding> {
    let peer = view.peer;
    let outline = client.outline();
    let any = |state| keepers.iter().any(|keeper| keeper.state == state);
    let is_readable = health.whole >= health.needed;
    let is_known = |keeper: &PeerId| {
        outline.chosen.contains(keeper) || peer.is_member(keeper) || *keeper == peer.me()
    };
    let is_anchored = outline
        .sets
        .iter()
        .all(|set| set.keepers().filter(is_known).count() >= set.needed);

    let is_late = health
        .kept_for
        .is_some_and(|left| left < GRACE_MIN.as_secs() * 2 / 3);
    let risks = [
        (
            !is_readable,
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
            any(KeeperState::Silent),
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
    ];
    let present = risks.into_iter().filter(|(holds, ..)| *holds);
    present
        .map(|(_, code, text, remedy)| Finding::new(code, text, remedy))
        .collect()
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
        friends: terms.friends.iter().copied().collect(),
        rentals,
        findings: Vec::from_iter(finding),
    }
}
