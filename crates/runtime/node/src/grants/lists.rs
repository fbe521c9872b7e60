//! The rows of the table that are lists in the settings, where people and scripts edit them.
//! specs/protocol/grants.md §2.

use pocketmesh_home::{Config, EditError, Home};
use pocketmesh_protocol::grants::{Change, Grant, Kind};
use pocketmesh_types::PeerId;

/// All rows in these settings.
pub fn grants(config: &Config) -> impl Iterator<Item = Grant> {
    let listed = config.peer_lists().flat_map(|list| {
        let peers = list.peers.iter();
        peers.map(move |&peer| Grant::new(peer, list.kind))
    });
    let projects = config.support.projects.iter();
    listed.chain(projects.map(|it| Grant::new(it.project, Kind::Support)))
}

/// Writes a change into the file, so that the owner sees each grant, and can end it as usual.
pub fn apply(home: &mut Home, change: &Change, me: PeerId) -> Result<(), EditError> {
    match *change {
        Change::Deny(device) => replace(home, Kind::Deny, None, Some(device)),
        Change::Pass(ref old, heir) => {
            let heir = Some(heir).filter(|&it| it != me || old.kind == Kind::Allow);
            replace(home, old.kind, Some(old.device), heir)
        }
        Change::End(ref old) => {
            // An empty allow list would admit everybody.
            let is_last = old.kind == Kind::Allow && home.reread()?.allow.requesters.len() == 1;
            replace(home, old.kind, Some(old.device), is_last.then_some(me))
        }
        Change::Suspend(..) => Ok(()),
    }
}

/// Ends a row because the owner says so.
pub fn revoke(home: &mut Home, grant: &Grant) -> Result<(), EditError> {
    replace(home, grant.kind, Some(grant.device), None)
}

fn replace(
    home: &mut Home,
    kind: Kind,
    old: Option<PeerId>,
    new: Option<PeerId>,
) -> Result<(), EditError> {
    let mut config = home.reread()?;
    if let Some(list) = config.peer_lists().find(|list| list.kind == kind) {
        let mut peers = list.peers.clone();
        peers.retain(|it| Some(*it) != old);
        peers.extend(new);
        // A list of ids looks the same in JSON and in TOML.
        return home.change_setting(list.key, Some(&serde_json::json!(peers).to_string()));
    }
    let projects = &mut config.support.projects;
    // A share that the new device has already is the owner's later word.
    let new = new.filter(|new| projects.iter().all(|it| it.project != *new));
    projects.retain_mut(|share| match new {
        _ if Some(share.project) != old => true,
        Some(heir) => {
            share.project = heir;
            true
        }
        None => false,
    });
    home.set_projects(&config.support)
}
