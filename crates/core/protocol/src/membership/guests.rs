//! Whom an invitation is for: a new person or a known one, and which devices it replaces.
//! specs/protocol/membership.md §7.

use super::{
    member_list::{MemberList, Place},
    members::Members,
};
use crate::membership::refusal::Refusal;
use alloc::{
    collections::BTreeSet,
    string::{String, ToString},
    vec::Vec,
};
use pocketmesh_types::{Hash, PeerId};
use pocketmesh_wire::{
    invitation::Terms,
    membership::{id_of_namesake, name_of_owner},
};

/// What the inviter says about the person behind a name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Person {
    /// The owner with that name, unless there is none or it was removed.
    #[default]
    Unstated,
    New,
    /// The owner with that name, even if it was removed.
    Known,
    /// The owner of the device with this name or id, which the new device replaces.
    Replacing(String),
}

/// What follows from that.
#[derive(Debug)]
pub(super) struct Guest {
    /// The id of the owner.
    pub owner: String,
    pub replaced: Vec<Place>,
}

/// The member list as one device sees it.
#[derive(Clone, Copy)]
pub(super) struct Directory<'a> {
    pub roll: &'a MemberList,
    pub members: &'a Members,
    pub me: PeerId,
}

impl Directory<'_> {
    /// `terms` have the name that the inviter has typed.
    pub fn guest(self, terms: &Terms, person: &Person, random: Hash) -> Result<Guest, Refusal> {
        let name = &*terms.owner;
        let owners = self.members.owners();
        let known = owners.find(name).and_then(|id| Some((id, owners.get(id)?)));
        match (person, known) {
            (Person::Replacing(_), _) if terms.devices > 1 => Err(Refusal::ReplacesSeveral),
            (Person::Replacing(device), _) => self.replacing(name, device),
            (Person::Known, None) => Err(Refusal::NoOwner(name.into())),
            (Person::Known, Some((id, _))) => Ok(self.known(id, true)),
            (Person::New, Some((_, it))) if it.is_present => Err(Refusal::NameTaken(name.into())),
            (Person::Unstated, Some((id, it))) if it.is_present || !it.was_removed => {
                Ok(self.known(id, terms.devices == 1 && !it.was_removed))
            }
            (Person::New | Person::Unstated, _) => Ok(Guest {
                owner: match known.is_some() || owners.has_name(name) {
                    true => id_of_namesake(name, random),
                    false => name.into(),
                },
                replaced: Vec::new(),
            }),
        }
    }

    /// The new device `inherits` from those of the owner's removed devices that have no heir.
    fn known(self, owner: &str, inherits: bool) -> Guest {
        let removed = self.members.removed().values().map(|it| &it.place);
        let lacks_heir = |it: &&Place| !self.members.heirs().contains_key(&it.peer);
        let own = removed.filter(|it| inherits && it.owner == owner);
        Guest {
            owner: owner.into(),
            replaced: own.filter(lacks_heir).cloned().collect(),
        }
    }

    fn replacing(self, name: &str, device: &str) -> Result<Guest, Refusal> {
        let peer = self.members.find(device).or_else(|| {
            let named = self.called(device).map(|place| place.peer);
            let mut peers = BTreeSet::from_iter(named);
            peers.pop_first().filter(|_| peers.is_empty())
        });
        let member = peer.and_then(|it| self.members.get(&it).or(self.members.removed().get(&it)));
        let old = &member
            .ok_or_else(|| Refusal::NoMember(device.into()))?
            .place;
        if name != old.owner && name != name_of_owner(&old.owner) {
            return Err(Refusal::OtherOwner(name_of_owner(&old.owner).to_string()));
        } else if old.peer == self.me {
            return Err(Refusal::OwnDevice);
        } else if self.roll.is_deputy(&old.peer) {
            return Err(Refusal::ReplacesDeputy);
        }
        let places = self.roll.places().filter(|it| it.peer == old.peer);
        Ok(Guest {
            owner: old.owner.clone(),
            replaced: places.filter(|it| it.owner == old.owner).collect(),
        })
    }

    /// The places of the owner with this name, of this `OWNER/DEVICE`, or of the device with this id.
    pub fn called(self, wanted: &str) -> impl Iterator<Item = Place> {
        let (owner, device) = match wanted.split_once('/') {
            Some((owner, device)) => (owner, Some(device)),
            None => (wanted, None),
        };
        let owner = self.members.owners().find(owner);
        let id = wanted.parse::<PeerId>().ok();
        self.roll.places().filter(move |place| {
            // A removed device may have taken another name since it entered.
            let renamed = self.members.removed().get(&place.peer);
            let has_name =
                |name| place.name == name || renamed.is_some_and(|it| it.place.name == name);
            id == Some(place.peer) || (owner == Some(&*place.owner) && device.is_none_or(has_name))
        })
    }
}
