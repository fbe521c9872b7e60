//! Who may use a device, as the list of grants says it.

use pocketmesh_home::Config;
use pocketmesh_protocol::Peer;

/// Whom the device serves without a grant by name.
pub fn audience(peer: &Peer, config: &Config) -> String {
    if config.provide.private {
        "your fleet".into()
    } else {
        admitted(peer, config)
    }
}

/// The audience of a device that is not private.
///
/// An entry of the allow list is no grant of its own: removing the last one admits everybody.
pub fn admitted(peer: &Peer, config: &Config) -> String {
    let allowed = Vec::from_iter(config.allow.requesters.iter().map(|it| it.short()));
    let who = if !allowed.is_empty() {
        format!("your fleet and the allow list ({})", allowed.join(", "))
    } else if peer.membership().is_some() {
        "all members".into()
    } else {
        "any peer".into()
    };
    if config.deny.requesters.is_empty() {
        who
    } else {
        format!("{who} (unless denied)")
    }
}
