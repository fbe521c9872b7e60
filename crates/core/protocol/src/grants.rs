//! What becomes of an owner's grants and denials when the members of a closed mesh change.
//! specs/protocol/grants.md.
//!
//! The driver keeps the table. [`review`] says how it has to change.

use crate::membership::{Member, Members, Membership};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};

/// Which rules a kind of grant follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// It follows its owner to every further device.
    Denial,
    /// It costs this device only time or space, so it passes to the device that replaces another.
    Share,
    /// It lets a device run code, be believed, or act in the owner's name. It never passes unasked.
    Consent,
    /// A place in the fleet, which a device takes only by joining.
    Fleet,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal: $class:ident,)+) => {
        /// What a row of the table says about a device.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($(#[$doc])* $kind,)+
        }

        impl Kind {
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// In files and in JSON.
            pub fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)+ }
            }

            pub fn class(self) -> Class {
                match self { $(Self::$kind => Class::$class,)+ }
            }
        }
    };
}

kinds! {
    Deny = "deny": Denial,
    /// The allow list.
    Allow = "allow": Share,
    Support = "support": Share,
    Keep = "keep": Share,
    KeepForever = "keep-forever": Share,
    Trust = "trust": Consent,
    Lend = "lend": Consent,
    Native = "native": Consent,
    Exit = "exit": Consent,
    /// Its subject is the name of a shared model.
    Model = "model": Consent,
    /// It may hand jobs over to this device.
    Guest = "guest": Consent,
    /// This device may hand jobs over to it.
    Custodian = "custodian": Consent,
    Fleet = "fleet": Fleet,
}

impl Kind {
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.name() == name)
    }
}

/// Names a row of the table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    pub device: PeerId,
    pub kind: Kind,
    /// Empty for most kinds.
    pub subject: String,
}

impl Grant {
    pub fn new(device: PeerId, kind: Kind) -> Self {
        Self {
            device,
            kind,
            subject: String::new(),
        }
    }

    /// The same grant for another device.
    pub fn to(&self, device: PeerId) -> Self {
        Self {
            device,
            ..self.clone()
        }
    }
}

/// A change of the table. Making it twice does no harm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// The owner of this device has another one that is denied.
    Deny(PeerId),
    /// A share moves to the device that has replaced its own.
    Pass(Grant, PeerId),
    /// The device of a share, or of the fleet, has become another person's.
    End(Grant),
    /// A consent ends with its device's removal. The owner with this id had the device.
    Suspend(Grant, String),
}

impl Change {
    /// The device that would get too much while the change is not made.
    pub fn device(&self) -> PeerId {
        match self {
            Self::Deny(device) => *device,
            Self::Pass(grant, _) | Self::End(grant) | Self::Suspend(grant, _) => grant.device,
        }
    }
}

/// The members at the last review. Statements do not show what came first, but this does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    devices: BTreeMap<PeerId, Seen>,
    /// For each denied device, the owner that it had then.
    denied: BTreeMap<PeerId, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Seen {
    ticket: PeerId,
    owner: String,
    heir: Option<PeerId>,
}

/// The outcome of a [`review`].
#[derive(Debug)]
pub struct Review {
    pub changes: Vec<Change>,
    /// The devices that are removed, or were so since the last review. Services end all consents
    /// that they have bound to these keys.
    pub removed: BTreeSet<PeerId>,
    /// For the next review, once all changes are made.
    pub known: Known,
}

/// Applies the rules for removal and replacement to the `grants` of the device `me`.
pub fn review(me: PeerId, grants: &BTreeSet<Grant>, known: &Known, mesh: &Membership) -> Review {
    let members = mesh.members();
    let has_returned = |(peer, member): &(&PeerId, &Member)| {
        known.devices.get(peer).is_some_and(|seen| {
            seen.owner != member.place.owner || !mesh.member_list().holds(seen.ticket, **peer)
        })
    };
    let returned = members.iter().filter(has_returned).map(|(peer, _)| peer);
    let mut removed = BTreeSet::from_iter(returned.chain(members.removed().keys()).copied());
    removed.remove(&me);
    let denied = known.denied_owners(grants);
    let mut changes = Vec::from_iter(denials(&denied, known, members).map(Change::Deny));
    changes
        .retain(|it| it.device() != me && !grants.contains(&Grant::new(it.device(), Kind::Deny)));
    for grant in grants.iter().filter(|it| removed.contains(&it.device)) {
        changes.extend(after_removal(me, grant, known, members));
    }
    // A key that has changed hands loses its old share first, and may then inherit one of that kind.
    changes.sort_by_key(|it| matches!(it, Change::Pass(..)));
    let mut known = known.updated(members);
    known.denied = denied;
    known.denied = known.denied_owners(grants);
    Review {
        changes,
        removed,
        known,
    }
}

/// The member that the owner of this device may give a suspended consent to: the same device if it
/// is back, or else its heir. It has to belong to the same person.
pub fn successor(members: &Members, device: PeerId, owner: &str) -> Option<PeerId> {
    let successor = members.heirs().get(&device).copied().unwrap_or(device);
    let member = members.get(&successor)?;
    (member.place.owner == owner).then_some(successor)
}

/// The members that have come to a denied owner since the last review, or have replaced a denied
/// device. The owner's other devices were there at the denial, and could have been named.
fn denials(
    denied: &BTreeMap<PeerId, String>,
    known: &Known,
    members: &Members,
) -> impl Iterator<Item = PeerId> {
    // A denied key that returns under another name is most likely the same person's.
    let later_owners = denied.keys().filter_map(|it| known.owner_of(it));
    let owners = BTreeSet::from_iter(denied.values().chain(later_owners));
    let new = members.iter().filter(|(peer, member)| {
        let owner = &member.place.owner;
        owners.contains(owner) && known.owner_of(peer) != Some(owner)
    });
    let heirs = denied.iter().filter_map(|(device, owner)| {
        let heir = successor(members, *device, owner)?;
        (known.devices.get(device)?.heir != Some(heir)).then_some(heir)
    });
    BTreeSet::from_iter(new.map(|(peer, _)| *peer).chain(heirs)).into_iter()
}

/// What becomes of a grant whose device is removed, or has returned.
fn after_removal(me: PeerId, grant: &Grant, known: &Known, members: &Members) -> Option<Change> {
    let device = &grant.device;
    let owner_now = |peer| members.get(peer).map(|it| &it.place.owner);
    let last_owner = members.removed().get(device).map(|it| &it.place.owner);
    let owner = known.owner_of(device).or(last_owner)?;
    let is_of_another = owner_now(device).is_some_and(|now| now != owner);
    match grant.kind.class() {
        Class::Denial => None,
        Class::Consent => Some(Change::Suspend(grant.clone(), owner.clone())),
        Class::Share if is_of_another => Some(Change::End(grant.clone())),
        Class::Share => {
            let heir = successor(members, *device, owner).filter(|it| it != device)?;
            Some(Change::Pass(grant.clone(), heir))
        }
        // A whole fleet may return under a new id.
        Class::Fleet => (is_of_another && owner_now(device) != owner_now(&me))
            .then(|| Change::End(grant.clone())),
    }
}

impl Known {
    fn owner_of(&self, device: &PeerId) -> Option<&String> {
        self.devices.get(device).map(|seen| &seen.owner)
    }

    /// The owner of each denied device that is known.
    fn denied_owners(&self, grants: &BTreeSet<Grant>) -> BTreeMap<PeerId, String> {
        let devices = grants.iter().filter(|it| it.kind == Kind::Deny);
        let owners = devices.filter_map(|&Grant { device, .. }| {
            let owner = self.denied.get(&device).or(self.owner_of(&device))?;
            Some((device, owner.clone()))
        });
        owners.collect()
    }

    /// It forgets no device: a roll that was lost comes back piece by piece.
    fn updated(&self, members: &Members) -> Self {
        let seen = |member: &Member| Seen {
            ticket: member.place.ticket,
            owner: member.place.owner.clone(),
            heir: None,
        };
        let mut known = self.clone();
        for (&peer, member) in members.iter() {
            known.devices.insert(peer, seen(member));
        }
        for (&peer, member) in members.removed() {
            let entry = known.devices.entry(peer).or_insert_with(|| seen(member));
            entry.heir = members.heirs().get(&peer).copied();
        }
        known
    }
}
