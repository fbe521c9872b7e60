//! The members of the mesh, as its owner is shown them. specs/protocol/membership.md §6.

use crate::{clock::wall, home::Config};
use pocketmesh_api::mesh::{Gives, Invited, MemberNames, Mesh, MeshMember, MeshRole};
use pocketmesh_api::{Finding, reason};
use pocketmesh_network::{AddressBook, Handle, PeerInfo, direct_ip};
use pocketmesh_protocol::{Peer, membership::Membership};
use pocketmesh_types::{PeerId, Service};
use pocketmesh_wire::message::Card;
use std::collections::{BTreeMap, BTreeSet};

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
            Some(membership) => of_closed(peer, membership, &network.address_book()),
            None => of_open(peer, neighbours),
        },
        invited,
        exclusion: network.exclusion(),
        warnings: warnings(peer, config, network),
    }
}

fn warnings(peer: &Peer, config: &Config, network: &Handle) -> Vec<Finding> {
    let is_wary = peer.membership().is_some() && !config.provide.members;
    let hint = is_wary.then(|| reason::mesh::MEMBERS_AS_STRANGERS.finding());
    reach_warning(peer, config, network)
        .into_iter()
        .chain(hint)
        .collect()
}

/// Says that a closed mesh is split, or hangs on one device or none. One within a home needs none.
pub fn reach_warning(peer: &Peer, config: &Config, network: &Handle) -> Option<Finding> {
    let membership = peer.membership()?;
    let members = membership.members();
    if peer.peers().next().is_none() {
        let has_others = !membership.is_founder() || members.iter().nth(1).is_some();
        let is_apart = has_others && network.exclusion().is_none() && !network.is_offline();
        return is_apart.then(|| reason::mesh::MESH_APART.finding());
    }
    let book = network.address_book();
    // Any other device keeps connections with the reachable members that are on.
    let is_on = |id| config.frugal || id == peer.me() || peer.peers().any(|it| *it == id);
    let is_reachable = |id| book.get(id).is_some_and(|it| it.is_tested && is_on(*id));
    let ips = book
        .iter()
        .flat_map(|(_, it)| it.addresses())
        .filter_map(direct_ip);
    let homes = BTreeSet::from_iter(ips.filter(|ip| ip.is_ipv4()));
    match Vec::from_iter(members.iter().filter(|(id, _)| is_reachable(*id)))[..] {
        [] if homes.len() > 1 => Some(reason::mesh::NONE_REACHABLE.finding()),
        [(_, only)] => Some(reason::mesh::ONE_REACHABLE.saying(format!(
            "only {} is reachable from the internet, so newcomers and phones depend on it",
            only.name
        ))),
        _ => None,
    }
}

fn of_closed(peer: &Peer, membership: &Membership, book: &AddressBook) -> Vec<MeshMember> {
    let sightings = peer.sightings().into_iter().map(|it| (it.peer, it));
    let mut sightings = BTreeMap::from_iter(sightings);
    let members = membership.members().iter().map(|(&id, member)| {
        let sighting = sightings.remove(&id);
        MeshMember {
            peer: id,
            name: Some(member.name.clone()),
            owner: Some(member.place.owner.clone()),
            is_deputy: membership.roll().is_deputy(&id),
            is_founder: member.place.ticket == membership.roll().mesh(),
            is_reachable: book.get(&id).is_some_and(|it| it.is_tested),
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
        is_founder: false,
        is_reachable: false,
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
