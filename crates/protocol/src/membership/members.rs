//! Who belongs to a closed mesh now, and under which name. It follows from the [`Roll`].

use super::roll::{Place, Roll};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    string::{String, ToString},
    vec::Vec,
};
use pocketmesh_types::{PeerId, Prefix};
use pocketmesh_wire::fleet::is_name;

/// A device of a closed mesh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// `OWNER/DEVICE`. An officer has signed the first part, so nobody can pass for another owner.
    pub name: String,
    pub place: Place,
    /// What stands for the prefix of its address.
    pub group: Prefix,
}

#[derive(Debug, Default)]
pub struct Members {
    current: BTreeMap<PeerId, Member>,
    removed: BTreeSet<PeerId>,
    heirs: BTreeMap<PeerId, PeerId>,
}

impl Members {
    /// `names` are those that devices have taken since they entered.
    pub fn of(roll: &Roll, names: &BTreeMap<PeerId, String>) -> Self {
        let (mut removed, mut valid): (Vec<Place>, Vec<Place>) =
            roll.places().partition(|place| place.is_removed);
        for place in &mut valid {
            if let Some(name) = names.get(&place.peer).filter(|name| is_name(name)) {
                place.name.clone_from(name);
            }
        }
        // The last place of a device counts. That should be the founder's, once it has the key.
        valid.sort_by_key(|place| {
            let is_founders = place.ticket == roll.mesh();
            // A removal spares a deputy, but that must not bring an earlier name back.
            let is_intact = roll.removals(place.ticket, place.peer).next().is_none();
            (
                is_founders,
                is_intact,
                roll.expiry(place.ticket),
                roll.serial(&place.peer),
            )
        });
        let newest = BTreeMap::from_iter(
            valid
                .iter()
                .map(|it| (it.owner.clone(), (it.ticket, it.peer))),
        );
        let places = BTreeMap::from_iter(valid.into_iter().map(|place| (place.peer, place)));
        let mut uses = BTreeMap::<String, usize>::new();
        for place in places.values() {
            *uses.entry(name_of(place)).or_default() += 1;
        }
        let member = |(peer, place): (PeerId, Place)| {
            let mut name = name_of(&place);
            if uses[&name] > 1 {
                // No name has this character, so no device can choose the result for itself.
                name = format!("{name}@{}", peer.short());
            }
            let group = Prefix::of_owner(&place.owner);
            (peer, Member { name, place, group })
        };
        let current: BTreeMap<PeerId, Member> = places.into_iter().map(member).collect();
        removed.retain(|place| !current.contains_key(&place.peer));
        let heirs = removed.iter().filter_map(|place| {
            let &(ticket, heir) = newest.get(&place.owner)?;
            // The devices of one invitation, such as those of a room, do not replace each other.
            (ticket != place.ticket || ticket == roll.mesh()).then_some((place.peer, heir))
        });
        Self {
            heirs: heirs.collect(),
            removed: removed.iter().map(|place| place.peer).collect(),
            current,
        }
    }

    pub fn get(&self, peer: &PeerId) -> Option<&Member> {
        self.current.get(peer)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&PeerId, &Member)> {
        self.current.iter()
    }

    /// The devices that were members, and have not been invited again.
    pub fn removed(&self) -> &BTreeSet<PeerId> {
        &self.removed
    }

    /// For each removed device that its owner has replaced, the newest device of that owner.
    pub fn heirs(&self) -> &BTreeMap<PeerId, PeerId> {
        &self.heirs
    }

    /// The member with this name or id, or the only device of this owner.
    pub fn find(&self, wanted: &str) -> Option<PeerId> {
        let mut found = self.iter().filter(|(peer, member)| {
            member.name == wanted || member.place.owner == wanted || peer.to_string() == wanted
        });
        let (peer, _) = found.next()?;
        found.next().is_none().then_some(*peer)
    }
}

fn name_of(place: &Place) -> String {
    format!("{}/{}", place.owner, place.name)
}
