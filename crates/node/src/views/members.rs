//! The members of the mesh, as its owner is shown them. specs/membership.md §6.

use crate::{clock::wall, home::Config};
use pocketmesh_api::mesh::{Gives, Invited, MemberNames, Mesh, MeshMember, MeshRole};
use pocketmesh_network::{Handle, PeerInfo};
use pocketmesh_protocol::{Peer, membership::Membership};
use pocketmesh_types::{PeerId, Service};
use pocketmesh_wire::message::Card;
use std::collections::BTreeMap;

/// What precedes the version in the name of our software.
const AGENT: &str = "pocketmesh/";

/// What this device says about itself.
pub fn card(peer: &Peer, config: &Config, network: &Handle, has_exit: bool) -> Card {
    let services = [
        (Service::Relay, network.reachability().is_relay),
        (
            Service::Storage,
            config.keep.space.is_some() && !config.keep.leaving,
        ),
        (Service::Edge, config.edge.listen.is_some()),
        (Service::Exit, has_exit),
    ];
    let given = services.into_iter().filter(|(_, is_given)| *is_given);
    Card {
        version: env!("CARGO_PKG_VERSION").into(),
        // A private device has slots only for its fleet.
        cores: if config.provide.private {
            0
        } else {
            peer.capacity().open_slots()
        },
        services: given.map(|(service, _)| service.name().into()).collect(),
    }
}

pub fn names(peer: &Peer) -> MemberNames {
    let members = peer
        .membership()
        .into_iter()
        .flat_map(|it| it.members().iter());
    MemberNames {
        names: members.map(|(id, it)| (*id, it.name.clone())).collect(),
    }
}

pub fn mesh(peer: &Peer, config: &Config, network: &Handle, neighbours: Vec<PeerInfo>) -> Mesh {
    let membership = peer.membership();
    let role = match membership {
        Some(it) if it.is_founder() => MeshRole::Founder,
        Some(it) if it.roll().is_deputy(&peer.me()) => MeshRole::Deputy,
        _ => MeshRole::Member,
    };
    let vacancies = membership.into_iter().flat_map(|it| it.roll().vacancies());
    let invited = vacancies
        .filter(|vacancy| vacancy.expires >= wall())
        .map(|vacancy| Invited {
            owner: vacancy.owner,
            devices: vacancy.devices,
            expires: vacancy.expires,
        });
    let mut invited = Vec::from_iter(invited);
    invited.sort_by(|one, other| one.owner.cmp(&other.owner));
    Mesh {
        network: config.network.clone(),
        is_closed: membership.is_some(),
        role,
        members: match membership {
            Some(membership) => of_closed(peer, membership),
            None => of_open(peer, neighbours),
        },
        invited,
        exclusion: network.exclusion(),
    }
}

fn of_closed(peer: &Peer, membership: &Membership) -> Vec<MeshMember> {
    let sightings = peer.sightings().into_iter().map(|it| (it.peer, it));
    let mut sightings = BTreeMap::from_iter(sightings);
    let members = membership.members().iter().map(|(&id, member)| {
        let sighting = sightings.remove(&id);
        MeshMember {
            peer: id,
            name: Some(member.name.clone()),
            owner: Some(member.place.owner.clone()),
            is_deputy: membership.roll().is_deputy(&id),
            is_here: id == peer.me(),
            is_connected: peer.peers().any(|other| *other == id),
            version: sighting.as_ref().map(|it| it.card.version.clone()),
            last_seen: sighting.as_ref().map(|it| it.at),
            gives: sighting.map(|it| Gives {
                cores: it.card.cores,
                services: it.card.services,
            }),
        }
    });
    let mut members = Vec::from_iter(members);
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

fn of_open(peer: &Peer, neighbours: Vec<PeerInfo>) -> Vec<MeshMember> {
    let member = |id: PeerId, version: Option<&str>| MeshMember {
        peer: id,
        name: None,
        owner: None,
        is_deputy: false,
        is_here: id == peer.me(),
        is_connected: id != peer.me(),
        version: version.map(Into::into),
        gives: None,
        last_seen: Some(wall()),
    };
    let others = neighbours
        .iter()
        .map(|it| member(it.peer, it.agent.strip_prefix(AGENT)));
    let own = member(peer.me(), Some(env!("CARGO_PKG_VERSION")));
    std::iter::once(own).chain(others).collect()
}
