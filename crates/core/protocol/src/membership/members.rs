//! Who belongs to a closed mesh now, and under which name. It follows from the [`MemberList`].

use super::{
    heirs,
    member_list::{MemberList, Place},
    owners::Owners,
};
use alloc::{
    collections::BTreeMap,
    format,
    string::{String, ToString},
    vec::Vec,
};
use pocketmesh_types::{PeerId, Prefix};
use pocketmesh_wire::fleet::is_name;

/// A device of a closed mesh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// `OWNER/DEVICE`. An admin has signed the first part, so nobody can pass for another owner.
    pub name: String,
    pub place: Place,
    /// What stands for the prefix of its address.
    pub group: Prefix,
}

impl Member {
    /// What people call its owner.
    pub fn owner_name(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }

    /// No name has this character, so no device can choose the result for itself.
    fn add_id(&mut self) {
        self.name += &format!("@{}", self.place.peer.short());
    }
}

type Devices = BTreeMap<PeerId, Member>;

#[derive(Debug, Default)]
pub struct Members {
    current: Devices,
    removed: Devices,
    undecided: Devices,
    owners: Owners,
    heirs: BTreeMap<PeerId, PeerId>,
}

impl Members {
    /// `names` are those that devices have taken since they entered.
    pub fn of(roll: &MemberList, names: &BTreeMap<PeerId, String>) -> Self {
        let mut places = Vec::from_iter(roll.places());
        for place in &mut places {
            if let Some(name) = names.get(&place.peer).filter(|name| is_name(name)) {
                place.name.clone_from(name);
            }
        }
        // The last place of a device counts. That should be the founder's, once it has the key.
        places.sort_by_cached_key(|place| {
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
        let owners = Owners::of(roll, &places);
        let devices = |which: fn(&Place) -> bool| -> Devices {
            let member = |place: &Place| Member {
                name: format!("{}/{}", owners.label(&place.owner), place.name),
                place: place.clone(),
                group: Prefix::of_owner(&place.owner),
            };
            let places = places.iter().filter(|it| which(it));
            places.map(|it| (it.peer, member(it))).collect()
        };
        let mut current = devices(Place::is_valid);
        let mut removed = devices(|it| it.is_removed);
        let mut undecided = devices(|it| it.is_undecided);
        removed.retain(|peer, _| !current.contains_key(peer));
        undecided.retain(|peer, _| !current.contains_key(peer));
        // A stranger with a leaked invitation may have taken the name of the invited device.
        undecided.values_mut().for_each(Member::add_id);
        tell_apart(&mut current);
        let heirs = heirs::of(roll, &owners, &places, removed.values().map(|it| &it.place));
        Self {
            current,
            removed,
            undecided,
            owners,
            heirs,
        }
    }

    pub fn get(&self, peer: &PeerId) -> Option<&Member> {
        self.current.get(peer)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&PeerId, &Member)> {
        self.current.iter()
    }

    /// The devices that were members, and have not been invited again.
    pub fn removed(&self) -> &Devices {
        &self.removed
    }

    /// The devices whose entry has crossed the closing of their invitation.
    pub fn undecided(&self) -> &Devices {
        &self.undecided
    }

    /// The devices of these two kinds, which get no service.
    pub fn barred(&self) -> impl Iterator<Item = PeerId> {
        self.removed.keys().chain(self.undecided.keys()).copied()
    }

    pub fn owners(&self) -> &Owners {
        &self.owners
    }

    /// For each removed device that its owner has replaced, the device that has taken its place.
    pub fn heirs(&self) -> &BTreeMap<PeerId, PeerId> {
        &self.heirs
    }

    /// The member with this name or id, or the only device of this owner.
    pub fn find(&self, wanted: &str) -> Option<PeerId> {
        only_one(&self.current, wanted)
    }

    /// The same among the undecided devices.
    pub fn find_undecided(&self, wanted: &str) -> Option<PeerId> {
        only_one(&self.undecided, wanted)
    }
}

fn only_one(devices: &Devices, wanted: &str) -> Option<PeerId> {
    let mut found = devices.iter().filter(|(peer, member)| {
        member.name == wanted || member.owner_name() == wanted || peer.to_string() == wanted
    });
    let (peer, _) = found.next()?;
    found.next().is_none().then_some(*peer)
}

fn tell_apart(devices: &mut Devices) {
    let mut uses = BTreeMap::<String, usize>::new();
    for member in devices.values() {
        *uses.entry(member.name.clone()).or_default() += 1;
    }
    let twins = devices.values_mut().filter(|it| uses[&it.name] > 1);
    twins.for_each(Member::add_id);
}
