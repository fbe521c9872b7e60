//! The members of the mesh, as its owner is shown them. specs/protocol/membership.md §6.

use super::{grants, health};
use crate::grants::removals::Offer;
use pocketmesh_api::Finding;
use pocketmesh_api::mesh::{
    Gives, Invited, MemberNames, Mesh, MeshMember, MeshRole, NamedDevice, RemovedDevice,
};
use pocketmesh_home::Config;
use pocketmesh_host::Offering;
use pocketmesh_io::now;
use pocketmesh_network::{Handle, Lookup, PeerInfo};
use pocketmesh_protocol::{
    Peer,
    membership::{Member, Membership},
};
use pocketmesh_types::{PeerId, Service};
use pocketmesh_wire::{invitation::Ticket, membership::name_of_owner, message::Card};
use std::collections::{BTreeMap, BTreeSet};

/// What precedes the version in the name of our software.
const AGENT: &str = "pocketmesh/";

/// Among the services of a card, it says that all of them are gifts.
const FOR_FREE: &str = "gifts";

/// Whom an invitation is for. All is empty in an open mesh.
#[derive(Debug, Default)]
pub struct Guest {
    pub name: Option<String>,
    pub id: Option<String>,
    pub devices: Option<u16>,
    pub is_new: bool,
    pub has_namesake: bool,
    pub replaces: Vec<NamedDevice>,
}

/// What this device says about itself.
pub fn card(peer: &Peer, config: &Config, network: &Handle, offerings: &[Offering]) -> Card {
    let relay = network.reachability().is_relay.then_some(Service::Relay);
    let open = offerings.iter().filter(|offering| offering.is_open);
    let given = relay
        .into_iter()
        .chain(open.map(|offering| offering.service));
    let names = given.map(Service::name);
    let gifts = peer.settlement().is_giving().then_some(FOR_FREE);
    Card {
        version: env!("CARGO_PKG_VERSION").into(),
        cores: open_cores(peer, config),
        services: names.chain(gifts).map(Into::into).collect(),
    }
}

/// The cores that this device offers to its mesh. A private device has slots only for its fleet.
pub fn open_cores(peer: &Peer, config: &Config) -> u16 {
    match config.provide.private {
        true => 0,
        false => peer.capacity().open_slots(),
    }
}

/// How this device uses the lookup outside its mesh, if its owner has switched that on.
pub fn lookup(peer: &Peer, config: &Config) -> Option<Lookup> {
    let membership = peer.membership().filter(|_| config.lookup)?;
    let roll = membership.member_list();
    // A newcomer writes its reply only for the device that has invited it.
    let is_own = |ticket| {
        let signer = roll.invitation(ticket).map(|it| it.signer);
        signer == Some(peer.me()) || (signer == Some(roll.mesh()) && membership.is_founder())
    };
    let vacancies = roll.vacancies();
    let open = vacancies.filter(|it| is_own(it.ticket) && it.expires >= now());
    Some(Lookup {
        mesh: roll.mesh(),
        nodes: config.lookup_nodes.clone(),
        invitations: open.map(|it| it.ticket).collect(),
    })
}

/// Whether this device gives to the members, and none of them is known to ask a price.
pub fn is_free(peer: &Peer) -> bool {
    peer.settlement().is_giving() && {
        let members = peer.membership().map(Membership::members);
        let mut others = peer.sightings();
        others.retain(|it| {
            it.peer != peer.me() && members.and_then(|all| all.get(&it.peer)).is_some()
        });
        others
            .iter()
            .all(|it| it.card.services.iter().any(|it| it == FOR_FREE))
    }
}

/// What the owner has to decide about other members.
pub fn questions(peer: &Peer, offers: &[Offer]) -> impl Iterator<Item = Finding> {
    health::undecided(peer).chain(grants::table::warnings(peer, offers))
}

pub fn names(peer: &Peer) -> MemberNames {
    let Some(members) = peer.membership().map(Membership::members) else {
        return MemberNames::default();
    };
    let named = |(id, member): (&PeerId, &Member)| (*id, member.name.clone());
    MemberNames {
        names: members.iter().map(named).collect(),
        removed: members.removed().iter().map(named).collect(),
        is_free: is_free(peer),
    }
}

/// Describes an invitation that this device has just signed.
pub fn guest(peer: &Peer, ticket: &Ticket) -> Guest {
    let Some(membership) = peer.membership() else {
        return Guest::default();
    };
    let (roll, members) = (membership.member_list(), membership.members());
    let places = Vec::from_iter(roll.places().filter(|it| it.owner == ticket.owner));
    let ids = BTreeSet::from_iter(roll.replaced_by(ticket.id()).map(|(place, _)| place));
    let replaced = places.iter().filter(|it| ids.contains(&it.id()));
    let replaced = BTreeSet::from_iter(replaced.map(|it| it.peer)).into_iter();
    let replaced = replaced.filter_map(|it| members.get(&it).or(members.removed().get(&it)));
    Guest {
        name: Some(members.owners().label(&ticket.owner).into()),
        id: Some(ticket.owner.clone()),
        devices: Some(ticket.devices),
        is_new: places.is_empty(),
        has_namesake: places.is_empty() && name_of_owner(&ticket.owner) != ticket.owner,
        replaces: replaced.map(named_device).collect(),
    }
}

fn named_device(member: &Member) -> NamedDevice {
    NamedDevice {
        peer: member.place.peer,
        name: member.name.clone(),
    }
}

pub fn mesh(peer: &Peer, config: &Config, network: &Handle, neighbours: Vec<PeerInfo>) -> Mesh {
    let membership = peer.membership();
    let role = match membership {
        Some(it) if it.is_founder() => MeshRole::Founder,
        Some(it) if it.member_list().is_deputy(&peer.me()) => MeshRole::Deputy,
        _ => MeshRole::Member,
    };
    let members = membership.map(Membership::members);
    let undecided = members.into_iter().flat_map(|it| it.undecided().values());
    Mesh {
        network: config.network.clone(),
        is_closed: membership.is_some(),
        role,
        members: match membership {
            Some(membership) => of_closed(peer, membership, network),
            None => of_open(peer, neighbours),
        },
        invited: membership.map(invited).unwrap_or_default(),
        undecided: undecided.map(named_device).collect(),
        removed: membership.map(removed).unwrap_or_default(),
        exclusion: network.exclusion(),
        warnings: health::warnings(peer, config, network),
    }
}

fn invited(membership: &Membership) -> Vec<Invited> {
    let owners = membership.members().owners();
    let open = membership
        .member_list()
        .vacancies()
        .filter(|it| it.expires >= now());
    let mut invited = Vec::from_iter(open.map(|vacancy| Invited {
        owner: owners.label(&vacancy.owner).into(),
        devices: vacancy.devices,
        expires: vacancy.expires,
    }));
    invited.sort_by(|one, other| one.owner.cmp(&other.owner));
    invited
}

fn removed(membership: &Membership) -> Vec<RemovedDevice> {
    let members = membership.members();
    let removed = members.removed().iter().map(|(&peer, it)| RemovedDevice {
        peer,
        name: it.name.clone(),
        owner_id: it.place.owner.clone(),
        heir: members.heirs().get(&peer).copied(),
    });
    removed.collect()
}

fn of_closed(peer: &Peer, membership: &Membership, network: &Handle) -> Vec<MeshMember> {
    let book = network.address_book();
    let unreached = health::unreached(peer, network);
    let sightings = peer.sightings().into_iter().map(|it| (it.peer, it));
    let mut sightings = BTreeMap::from_iter(sightings);
    let members = membership.members().iter().map(|(&id, member)| {
        let sighting = sightings.remove(&id);
        MeshMember {
            peer: id,
            name: Some(member.name.clone()),
            owner: Some(member.owner_name().into()),
            owner_id: Some(member.place.owner.clone()),
            is_deputy: membership.member_list().is_deputy(&id),
            is_founder: member.place.ticket == membership.member_list().mesh(),
            is_reachable: book.get(&id).is_some_and(|it| it.is_tested),
            is_here: id == peer.me(),
            is_connected: peer.peers().any(|other| *other == id),
            is_unreached: unreached.contains(&id),
            clock_ahead_ms: peer.member_clock_ahead_ms(&id),
            version: sighting.as_ref().map(|it| it.card.version.clone()),
            last_seen: sighting.as_ref().map(|it| it.at),
            gives: sighting.map(|it| gives(it.card)),
        }
    });
    let mut members = Vec::from_iter(members);
    members.sort_by(|one, other| one.name.cmp(&other.name));
    members
}

fn gives(mut card: Card) -> Gives {
    let is_free = card.services.extract_if(.., |it| it == FOR_FREE).count() > 0;
    Gives {
        cores: card.cores,
        services: card.services,
        is_free,
    }
}

fn of_open(peer: &Peer, neighbours: Vec<PeerInfo>) -> Vec<MeshMember> {
    let member = |id: PeerId, version: Option<&str>| MeshMember {
        peer: id,
        name: None,
        owner: None,
        owner_id: None,
        is_deputy: false,
        is_founder: false,
        is_reachable: false,
        is_here: id == peer.me(),
        is_connected: id != peer.me(),
        is_unreached: false,
        clock_ahead_ms: None,
        version: version.map(Into::into),
        gives: None,
        last_seen: Some(now()),
    };
    let others = neighbours
        .iter()
        .map(|it| member(it.peer, it.agent.strip_prefix(AGENT)));
    let own = member(peer.me(), Some(env!("CARGO_PKG_VERSION")));
    std::iter::once(own).chain(others).collect()
}
