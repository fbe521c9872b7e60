//! How lockers and rentals stand, and why. specs/guides/storage.md lists the findings.

use crate::{clock::wall, driver::Driver};
use pocketmesh_api::{
    Finding,
    keeping::{Keeping, Rental},
    storage::{Keeper, KeeperState, Locker, LockerHealth, Lockers},
};
use pocketmesh_protocol::services::storage::{Client, Contact, Health, Tab};
use pocketmesh_storage::Error;
use pocketmesh_types::{
    LockerId, PeerId, UnixTime,
    rental::{GRACE_MIN, Outline, Set},
};
use std::{collections::BTreeSet, time::Duration};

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
    let counted = locker.view(|index| {
        for size in index.sizes() {
            shown.files += 1;
            shown.bytes += size;
        }
        shown.changed = index.changed();
    });
    let backlog = locker.backlog().borrow().clone();
    shown.waiting_bytes = backlog.bytes;
    let obstacle = counted
        .and(locker.check_writer())
        .err()
        .or(backlog.obstacle);
    shown.findings.extend(
        obstacle
            .filter(|it| *it != Error::NoKeepers)
            .as_ref()
            .map(finding),
    );
    shown
}

pub fn lockers(driver: &Driver, mut own: Option<Locker>) -> Lockers {
    let mut in_custody = Vec::new();
    for (&id, client) in driver.peer().services().storage.clients() {
        if let Some(own) = own.as_mut().filter(|own| own.id == id) {
            add_keepers(driver, client, own);
        } else if client.outline().custodian == driver.peer().me() {
            let mut locker = blank(id, client.outline().clone());
            add_keepers(driver, client, &mut locker);
            in_custody.push(locker);
        }
    }
    Lockers { own, in_custody }
}

fn add_keepers(driver: &Driver, client: &Client, locker: &mut Locker) {
    let keepers = client
        .contacts()
        .iter()
        .map(|(&peer, it)| keeper(peer, it, client.tab(&peer)));
    locker.keepers = keepers.collect();
    if driver.rules().device().verdict().is_offline {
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
        let require = driver.config().rent.require;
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
        .all(|it| it.state != KeeperState::Unasked)
    {
        locker
            .findings
            .extend(risks(driver, client, health, &locker.keepers));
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
fn has_twins(driver: &Driver, set: &Set) -> bool {
    let peer = driver.peer();
    let mut seen = BTreeSet::new();
    let members = set.keepers().filter(|it| peer.is_member(it)).count();
    members > set.needed
        || set
            .keepers()
            .filter_map(|it| peer.prefix_of(&it))
            .any(|it| !seen.insert(it))
}

fn risks(driver: &Driver, client: &Client, health: Health, keepers: &[Keeper]) -> Vec<Finding> {
    let peer = driver.peer();
    let outline = client.outline();
    let any = |state| keepers.iter().any(|it| it.state == state);
    let is_readable = health.whole >= health.needed;
    let is_known =
        |it: &PeerId| outline.chosen.contains(it) || peer.is_member(it) || *it == peer.me();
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
                .any(|it| it.state == KeeperState::Behind && it.lacking <= it.room),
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
            outline.sets.iter().any(|set| has_twins(driver, set)),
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

pub fn keeping(driver: &Driver) -> Keeping {
    let keeper = driver.peer().services().storage.keeper();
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
    } else if driver.peer().capacity().is_disk_full() {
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
