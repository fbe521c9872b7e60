//! The names of a closed mesh's members, which stand for their ids in all that people read and type.
//!
//! Sentences about peers are made in many places, most of them in the daemon, and all have short
//! ids. So the names are put in where text is printed. JSON keeps the ids.

use pocketmesh_home::in_ascii;
use pocketmesh_types::PeerId;
use pocketmesh_types::factors::Place;
use std::{borrow::Cow, collections::BTreeMap, sync::OnceLock};

/// Empty in an open mesh, and if no daemon runs.
static NAMES: OnceLock<Names> = OnceLock::new();

/// The names that removed devices had.
static REMOVED: OnceLock<BTreeMap<PeerId, String>> = OnceLock::new();

/// Each member, by its short id.
#[derive(Debug)]
struct Names(BTreeMap<String, (PeerId, String)>);

/// Sets the names for the rest of this process.
pub fn set(names: BTreeMap<PeerId, String>, removed: BTreeMap<PeerId, String>) {
    NAMES.get_or_init(|| Names::new(names));
    REMOVED.get_or_init(|| removed);
}

pub fn of_removed(peer: &PeerId) -> Option<&'static str> {
    REMOVED.get()?.get(peer).map(String::as_str)
}

/// Whether this is the name of a present or removed device, or of its owner.
pub fn is_of_member(wanted: &str) -> bool {
    let present = NAMES.get().into_iter().flat_map(|it| it.0.values());
    let removed = REMOVED.get().into_iter().flat_map(BTreeMap::values);
    let mut names = present.map(|(_, name)| name).chain(removed);
    names.any(|name| name == wanted || name.split('/').next() == Some(wanted))
}

/// All members of the owner with this name.
pub fn devices_of(owner: &str) -> Vec<PeerId> {
    let members = NAMES.get().into_iter().flat_map(|it| it.0.values());
    let start = in_ascii(owner) + "/";
    let own = members.filter(|(_, name)| name.starts_with(&start));
    own.map(|(peer, _)| *peer).collect()
}

pub fn are_known() -> bool {
    NAMES.get().is_some()
}

pub fn of(peer: &PeerId) -> Option<&'static str> {
    let (member, name) = NAMES.get()?.0.get(&peer.short())?;
    (member == peer).then_some(name.as_str())
}

/// The member with this name, or the only device of this owner.
pub fn find(wanted: &str) -> Option<PeerId> {
    NAMES.get()?.find(&in_ascii(wanted))
}

/// An owner whose name differs from this one only by capitals.
pub fn owner_in_other_case(wanted: &str) -> Option<&'static str> {
    let mut owners = NAMES
        .get()?
        .0
        .values()
        .filter_map(|(_, name)| name.split('/').next());
    owners.find(|owner| *owner != wanted && owner.eq_ignore_ascii_case(wanted))
}

/// The text with a name in place of each member's short id.
pub fn put_in(text: &str) -> Cow<'_, str> {
    NAMES.get().map_or(text.into(), |it| it.put_in(text).into())
}

impl Names {
    fn new(names: BTreeMap<PeerId, String>) -> Self {
        let members = names.into_iter();
        Self(
            members
                .map(|(peer, name)| (peer.short(), (peer, name)))
                .collect(),
        )
    }

    fn find(&self, wanted: &str) -> Option<PeerId> {
        let is_meant = |name: &str| name == wanted || name.split('/').next() == Some(wanted);
        let mut found = self.0.values().filter(|(_, name)| is_meant(name));
        let (peer, _) = found.next()?;
        found.next().is_none().then_some(*peer)
    }

    fn put_in(&self, text: &str) -> String {
        // With these, an id is part of a path or of a name.
        let ends_word = |letter: char| !letter.is_alphanumeric() && !"/@_-".contains(letter);
        let named = text.split_inclusive(ends_word).flat_map(|piece| {
            let (word, end) = piece.split_at(piece.trim_end_matches(ends_word).len());
            [
                self.0.get(word).map_or(word, |(_, name)| name.as_str()),
                end,
            ]
        });
        named.collect()
    }
}

/// The country and the kind of network.
pub fn place(Place { country, network }: Place) -> [String; 2] {
    [
        country.map(String::from),
        network.map(|it| it.name().into()),
    ]
    .map(|it| it.unwrap_or("unknown".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_replaces_a_whole_short_id_and_finds_its_device() {
        let [ana, first, second] = [1, 2, 3].map(|it| PeerId([it; 32]));
        let members = [(ana, "ana/pc"), (first, "room/a"), (second, "room/b")];
        let names = Names::new(members.map(|(peer, name)| (peer, name.into())).into());
        let short = ana.short();
        assert_eq!(
            names.put_in(&format!("{short} (é {short}), a/{short} {ana}")),
            format!("ana/pc (é ana/pc), a/{short} {ana}")
        );
        let found = ["ana", "room/b", "room"].map(|name| names.find(name));
        assert_eq!(found, [Some(ana), Some(second), None]);
    }
}
