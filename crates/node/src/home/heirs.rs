//! Passes what the settings grant a removed device on to the device that has replaced it.
//! specs/protocol/membership.md §5.

use super::{EditError, Home, support};
use pocketmesh_types::PeerId;
use std::collections::{BTreeMap, BTreeSet};
use toml_edit::Value;

/// Writes the file, so that the owner sees each grant, and can end it as usual.
pub(crate) fn pass_on(home: &mut Home, heirs: &BTreeMap<PeerId, PeerId>) -> Result<(), EditError> {
    let config = home.config();
    let heir_of = |peer: &PeerId| *heirs.get(peer).unwrap_or(peer);
    let mut changes = Vec::new();
    for (key, old) in [
        ("allow.requesters", &config.allow.requesters),
        ("keep.friends", &config.keep.friends),
        ("keep.forever", &config.keep.forever),
    ] {
        let new = BTreeSet::from_iter(old.iter().map(heir_of));
        if new != *old {
            let list = Value::from_iter(new.iter().map(PeerId::to_string));
            changes.push((key.into(), Some(list.to_string())));
        }
    }
    let mut gifts = config.support.clone();
    // A share that the new device has already is the owner's later word.
    let mut served = BTreeSet::from_iter(gifts.projects.iter().map(|it| it.project));
    gifts
        .projects
        .retain_mut(|gift| match heirs.get(&gift.project) {
            Some(&heir) => {
                gift.project = heir;
                served.insert(heir) && Home::peer_in(home.dir()) != Some(heir)
            }
            None => true,
        });
    if gifts != config.support {
        changes.push((support::KEY.into(), gifts.value()));
    }
    if changes.is_empty() {
        return Ok(());
    }
    home.change_settings(changes)
}
