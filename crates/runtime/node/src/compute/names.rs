//! What the owner of a job calls the devices that work for it.

use pocketmesh_protocol::Peer;
use pocketmesh_types::PeerId;

/// What the owner calls a device that runs native tasks.
pub fn device_name(peer: &Peer, id: &PeerId) -> String {
    match peer.fleet().listed().find(|member| member.peer == *id) {
        _ if *id == peer.me() => "self".into(),
        Some(member) => member.name.clone(),
        None => name_of(peer, id),
    }
}

/// Its name in a closed mesh, or else its short id.
pub fn name_of(peer: &Peer, id: &PeerId) -> String {
    let member = peer.membership().and_then(|it| it.members().get(id));
    member.map_or_else(|| id.short(), |it| it.name.clone())
}

/// Says that a device gets no more tasks of a job.
pub fn set_aside(peer: &Peer, device: &PeerId) -> String {
    let name = match device_name(peer, device) {
        _ if *device == peer.me() => "this device".into(),
        name => name,
    };
    format!("{name} fails tasks that others finish, so it gets no more of this job")
}
