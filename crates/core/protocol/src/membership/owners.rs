//! The people of a closed mesh. Each has an id, and a name is only its label.
//! specs/protocol/membership.md §7.

use super::member_list::{MemberList, Place};
use alloc::{collections::BTreeMap, string::String};
use pocketmesh_types::UnixTime;
use pocketmesh_wire::membership::name_of_owner;

/// Somebody who has had a device in the mesh, or is invited.
#[derive(Debug, Clone, Default)]
pub struct Owner {
    /// Whether it has a device or an open invitation now.
    pub is_present: bool,
    /// Whether it was ever removed as a whole, and not device by device.
    pub was_removed: bool,
    /// The end of its latest invitation.
    invited_until: Option<UnixTime>,
    /// Whether another present owner has its name, so that people are shown its id.
    is_ambiguous: bool,
}

/// All owners, by their ids.
#[derive(Debug, Default)]
pub struct Owners(BTreeMap<String, Owner>);

impl Owners {
    /// `places` are all of the member list.
    pub(super) fn of(roll: &MemberList, places: &[Place]) -> Self {
        let mut owners = BTreeMap::<String, Owner>::new();
        for place in places {
            let owner = owners.entry(place.owner.clone()).or_default();
            owner.is_present |= !place.is_removed;
            owner.was_removed |= roll.is_removed_whole(place.ticket);
            owner.invited_until = owner.invited_until.max(roll.expiry(place.ticket));
        }
        for vacancy in roll.vacancies() {
            owners.entry(vacancy.owner).or_default().is_present = true;
        }
        let mut uses = BTreeMap::<String, usize>::new();
        for (id, _) in owners.iter().filter(|(_, it)| it.is_present) {
            *uses.entry(name_of_owner(id).into()).or_default() += 1;
        }
        for (id, owner) in &mut owners {
            owner.is_ambiguous = owner.is_present && uses[name_of_owner(id)] > 1;
        }
        Self(owners)
    }

    pub fn get(&self, id: &str) -> Option<&Owner> {
        self.0.get(id)
    }

    /// What people call the owner with this id.
    pub fn label<'a>(&self, id: &'a str) -> &'a str {
        match self.get(id) {
            Some(owner) if owner.is_ambiguous => id,
            _ => name_of_owner(id),
        }
    }

    /// The id of the present owner with this label, or else of the last one who had it.
    pub fn find(&self, label: &str) -> Option<&str> {
        let named = self.0.iter();
        let named = named.filter(|(id, _)| *id == label || self.label(id) == label);
        let (id, _) = named.max_by_key(|(_, it)| (it.is_present, it.invited_until))?;
        Some(id)
    }

    /// Whether anybody has or had this name.
    pub fn has_name(&self, name: &str) -> bool {
        self.0.keys().any(|id| name_of_owner(id) == name)
    }
}
