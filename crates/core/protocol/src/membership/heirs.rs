//! Which device has replaced a removed one. specs/protocol/membership.md §7.

use super::{
    member_list::{MemberList, Place},
    owners::Owners,
};
use alloc::collections::BTreeMap;
use pocketmesh_types::PeerId;

/// The places whose invitations say that they replace another, by the id of that other.
struct Replacements<'a>(BTreeMap<PeerId, &'a Place>);

impl<'a> Replacements<'a> {
    /// Of several for one place, a valid one counts, and then the last.
    fn of(roll: &MemberList, places: &'a [Place]) -> Self {
        let (valid, others) = (places.iter(), places.iter());
        let places = others
            .filter(|it| !it.is_valid())
            .chain(valid.filter(|it| it.is_valid()));
        let pairs =
            places.flat_map(|new| roll.replaced_by(new.ticket).map(move |(old, _)| (old, new)));
        Self(pairs.collect())
    }

    /// The valid place at the end of the replacements of `old`.
    fn last_of(&self, old: &Place) -> Option<&'a Place> {
        let next = |place: &Place| {
            let new = self.0.get(&place.id()).copied();
            new.filter(|new| new.owner == place.owner)
        };
        // An admin could sign a circle.
        let chain = core::iter::successors(next(old), |place| next(place));
        chain.take(self.0.len()).find(|place| place.is_valid())
    }
}

/// The heir of each of the `removed` places' devices. `places` are all, the newest last.
///
/// Without the word of an invitation, the heir is the owner's newest device. That holds only for an
/// owner who was never removed: in a stored member list, a namesake may have the same id.
pub(super) fn of<'a>(
    roll: &MemberList,
    owners: &Owners,
    places: &[Place],
    removed: impl Iterator<Item = &'a Place>,
) -> BTreeMap<PeerId, PeerId> {
    let replacements = Replacements::of(roll, places);
    let valid = places.iter().filter(|it| it.is_valid());
    let newest = BTreeMap::from_iter(valid.map(|it| (&it.owner, it)));
    let heir_of = |old: &Place| {
        replacements.last_of(old).or_else(|| {
            let new = *newest.get(&old.owner)?;
            // The devices of one invitation, such as those of a room, do not replace each other.
            let is_later =
                new.ticket == roll.mesh() || roll.expiry(new.ticket) > roll.expiry(old.ticket);
            (is_later && !owners.get(&old.owner)?.was_removed).then_some(new)
        })
    };
    removed
        .filter_map(|old| Some((old.peer, heir_of(old)?.peer)))
        .collect()
}
