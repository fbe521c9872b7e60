//! The requests for invitations and replies, and the addresses in them.
//! specs/protocol/membership.md §2.

use super::server::ControlServer;
use crate::views::members;
use pocketmesh_api::mesh::{Invite, Meeting, MeshInvitation, MeshReply, Scope};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_home::{
    self as home,
    address::{outer_ip, port, scope},
    in_ascii, owner_name,
};
use pocketmesh_host::answers::stopping;
use pocketmesh_io::now;
use pocketmesh_network::{Listing, Multiaddr, direct_ip, lookup_address};
use pocketmesh_protocol::{
    Reply,
    membership::{Command, Person},
};
use pocketmesh_types::{Bytes, Direction, Nat, Via, limits};
use pocketmesh_wire::invitation::{Invitation, Right, Terms};
use std::{collections::BTreeSet, time::Duration};

/// The life of an invitation to a closed mesh, unless the inviter chooses another.
const VALID_FOR: Duration = Duration::from_secs(7 * 24 * 3600);
const VALID_FOR_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// Each one makes the string longer, and its QR code wider.
const ADDRESSES_MAX: usize = 4;

pub(super) async fn invite(server: &ControlServer, request: Invite) -> Answer<MeshInvitation> {
    let valid_for = request.valid_for_s.map(Duration::from_secs);
    if valid_for.is_some_and(|span| span.is_zero() || span > VALID_FOR_MAX) {
        return Err(invalid("an invitation is valid for a second to ten years"));
    }
    let is_closed = is_closed(server).await?;
    let has_lookup = update_lookup(server).await?;
    let addresses = addresses(server, is_closed).await?;
    let best = addresses.iter().map(|it| scope(&it.to_string())).min();
    let best = best.ok_or_else(|| {
        invalid("nobody could reach this device: set `listen` or `announce`, or connect it first")
    })?;
    let is_for_anybody = Invite {
        valid_for_s: request.valid_for_s,
        ..Invite::default()
    } == request;
    let (right, guest) = if is_closed {
        let command = Command::Invite(terms(&request, valid_for)?, person(&request)?);
        let ticket = match command_mesh(server, command).await? {
            Reply::Ticket(ticket) => ticket,
            other => return Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
        };
        let named = ticket.clone();
        let guest = server.with_driver(move |driver| members::guest(driver.peer(), &named));
        (Right::Closed(ticket), guest.await?)
    } else if is_for_anybody {
        let expires = valid_for.map(|span| now() + span);
        (Right::Open(expires), members::Guest::default())
    } else {
        return Err(invalid(
            "this mesh is open to anybody, so it counts neither owners nor devices: leave them \
             out, or start a mesh with `pocketmesh mesh create NAME --closed`",
        ));
    };
    update_lookup(server).await?;
    let mut invitation = compose(server, &addresses, right);
    let inviter = has_lookup.then(|| lookup_address(server.network.peer_id()));
    invitation
        .addresses
        .extend(inviter.map(|it| Bytes(it.to_vec())));
    Ok(MeshInvitation {
        has_lookup,
        code: invitation.to_string(),
        devices: guest.devices,
        owner: guest.name,
        owner_id: guest.id,
        is_new_person: guest.is_new,
        has_namesake: guest.has_namesake,
        replaces: guest.replaces,
        expires: invitation.expires(),
        addresses: addresses.iter().map(Multiaddr::to_string).collect(),
        scope: best,
        is_tested: is_tested(server, &addresses).await?,
    })
}

pub(super) async fn exchange_replies(
    server: &ControlServer,
    request: Meeting,
) -> Answer<MeshReply> {
    if !is_closed(server).await? {
        return Err(invalid(
            "only the members of a closed mesh exchange replies: ask for an invitation",
        ));
    }
    let network = &server.network;
    update_lookup(server).await?;
    if let Some(text) = request.address {
        let ip = outer_ip(&text).map_err(invalid)?;
        network
            .set_outer_ip(ip.into())
            .await
            .map_err(|_| stopping())?;
    }
    if let Some(code) = request.code {
        let theirs = home::Invitation::read(&code).map_err(invalid)?;
        if theirs.network != server.home().config().network {
            return Err(invalid(format!(
                "this reply is for a member of `{}`",
                theirs.network
            )));
        }
        let addresses = theirs.addresses.iter().filter_map(|it| it.parse().ok());
        network
            .call(addresses.collect())
            .await
            .map_err(|_| stopping())?;
        if let Some((inviter, ticket)) = theirs.inviter.zip(theirs.ticket) {
            let replied = network.reply_by_lookup(inviter, ticket.secret()).await;
            replied.map_err(|_| stopping())?;
        }
    }
    network.await_address().await.map_err(|_| stopping())?;
    let book = network.address_book();
    let own = book
        .get(&network.peer_id())
        .into_iter()
        .flat_map(Listing::on_internet);
    let own = Vec::from_iter(own.map(Multiaddr::to_string));
    let addresses = choose(own.iter().map(String::as_str).collect());
    Ok(MeshReply {
        code: (!addresses.is_empty())
            .then(|| compose(server, &addresses, Right::Reply).to_string()),
    })
}

/// Tells the network of new invitations without delay. Returns whether the lookup is on.
async fn update_lookup(server: &ControlServer) -> Answer<bool> {
    let lookup = server.with_driver(|driver| members::lookup(driver.peer(), driver.config()));
    let lookup = lookup.await?;
    let is_on = lookup.is_some();
    let updated = server.network.set_lookup(lookup).await;
    updated.map(|()| is_on).map_err(|_| stopping())
}

async fn is_closed(server: &ControlServer) -> Answer<bool> {
    server
        .with_driver(|driver| driver.peer().membership().is_some())
        .await
}

fn compose(server: &ControlServer, addresses: &[Multiaddr], right: Right) -> Invitation {
    Invitation {
        network: server.home().config().network.clone(),
        addresses: addresses.iter().map(|it| Bytes(it.to_vec())).collect(),
        right,
    }
}

/// Whether a tested address is named: our own, or that of a member which is still connected.
async fn is_tested(server: &ControlServer, named: &[Multiaddr]) -> Answer<bool> {
    let network = &server.network;
    let book = network.address_book();
    let neighbours = network.peers().await.map_err(|_| stopping())?;
    let is_named = |address| {
        named
            .iter()
            .any(|it| direct_ip(it).is_some() && direct_ip(it) == direct_ip(address))
    };
    let has_other = neighbours.iter().any(|it| {
        // Without a listing, nobody can have opened a hole for our first dial.
        let is_open = book
            .get(&it.peer)
            .map_or(it.via == Via::Bootstrap, |it| it.is_tested);
        is_open && is_named(&it.address) && scope(&it.address.to_string()) == Scope::Internet
    });
    Ok(has_other || network.reachability().is_tested)
}

fn person(request: &Invite) -> Answer<Person> {
    match (&request.replaces, request.is_new_person) {
        (Some(_), Some(true)) => Err(invalid("a new person has no device to replace")),
        (Some(device), _) => Ok(Person::Replacing(in_ascii(device))),
        (None, Some(true)) => Ok(Person::New),
        (None, Some(false)) => Ok(Person::Known),
        (None, None) => Ok(Person::Unstated),
    }
}

fn terms(request: &Invite, valid_for: Option<Duration>) -> Answer<Terms> {
    let devices = request.devices.unwrap_or(1);
    if !(1..=limits::INVITED_DEVICES_MAX).contains(&devices) {
        let most = limits::INVITED_DEVICES_MAX;
        return Err(invalid(format!("an invitation is for 1 to {most} devices")));
    }
    let owner = match request.owner.clone() {
        Some(owner) => owner_name(owner).map_err(invalid)?,
        None => format!("guest-{:08x}", getrandom::u32().map_err(Failure::internal)?),
    };
    Ok(Terms {
        owner,
        devices,
        expires: now() + valid_for.unwrap_or(VALID_FOR),
    })
}

/// One address for each of a few members, so that the invitation works while this device is off.
async fn addresses(server: &ControlServer, is_closed: bool) -> Answer<Vec<Multiaddr>> {
    let network = &server.network;
    network.await_address().await.map_err(|_| stopping())?;
    let found = network.reachability();
    let is_behind_router = !matches!(found.nat, Nat::Open | Nat::Unknown);
    let (announced, bootstrap) = {
        let home = server.home();
        let config = home.config();
        (config.announce.clone(), config.bootstrap.clone())
    };
    let listening = network.listen_addrs().into_iter().map(|it| it.to_string());
    let own = listening.filter(|it| !is_behind_router || scope(it) != Scope::Internet);
    // A port that the router forwards is advertised, and not listened on.
    let advertised = found.addresses.iter().filter(|it| direct_ip(it).is_some());
    let mut neighbours = network.peers().await.map_err(|_| stopping())?;
    // Behind a router, any other connection may go through a hole that was punched for us alone.
    neighbours.retain(|it| {
        let is_dialled = it.direction == Direction::Outbound && !is_behind_router;
        direct_ip(&it.address).is_some() && (is_dialled || found.relays.contains(&it.peer))
    });
    let rules = server.with_driver(|driver| driver.rules().report()).await?;
    let mut all = announced;
    // The network advertises the announced addresses that it knows, until their test fails.
    if !rules.needs_restart.iter().any(|key| key == "announce") {
        all.retain(|it| it.starts_with("/dns") || scope(it) != Scope::Internet);
    }
    all.extend(own);
    all.extend(advertised.map(Multiaddr::to_string));
    let book = network.address_book();
    let tested = book.iter().filter(|(_, it)| it.is_tested);
    let others = tested.filter_map(|(_, it)| it.public.iter().map(Multiaddr::to_string).min());
    all.extend(others.filter(|it| scope(it) == Scope::Internet));
    // It answers there once it has the newcomer's reply.
    let outer = book
        .get(&network.peer_id())
        .into_iter()
        .flat_map(|it| &it.others);
    all.extend(outer.map(Multiaddr::to_string));
    all.extend(neighbours.iter().map(|it| it.address.to_string()));
    all.extend(bootstrap);
    // The door proves who answers in a closed mesh, so the ids would only make the string longer.
    let shortened = all.iter().map(|text| match text.split_once("/p2p/") {
        Some((address, _)) if is_closed => address,
        _ => text,
    });
    Ok(choose(shortened.collect()))
}

/// One address of each host, and its web port, which strict networks allow. The most widely
/// reachable ones come first.
fn choose(mut addresses: Vec<&str>) -> Vec<Multiaddr> {
    // Some networks block UDP.
    addresses.sort_by_key(|address| (scope(address), address.contains("/udp/")));
    let best = addresses.first().map(|address| scope(address));
    addresses.retain(|it| scope(it) != Scope::Machine || best == Some(Scope::Machine));
    let mut hosts = BTreeSet::new();
    addresses
        .retain(|address| hosts.insert((address.split('/').nth(2), port(address) == Some(443))));
    let parsed = addresses.iter().filter_map(|address| address.parse().ok());
    parsed.take(ADDRESSES_MAX).collect()
}

fn invalid(reason: impl ToString) -> Failure {
    Failure::new(Code::Invalid, reason.to_string())
}

pub(super) async fn command_mesh(server: &ControlServer, command: Command) -> Answer<Reply> {
    match server.command(command).await? {
        Reply::Refused(reason) => Err(Failure::new(Code::Invalid, reason)),
        reply => Ok(reply),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_is_named_once_and_loopback_only_for_want_of_others() {
        let lone = "/ip4/127.0.0.1/tcp/1";
        let local = "/ip4/192.168.1.5/tcp/1";
        let public = "/ip4/8.8.8.8/tcp/1";
        let chosen =
            |all: &[&str]| Vec::from_iter(choose(all.into()).iter().map(Multiaddr::to_string));
        let all = [lone, local, "/ip4/8.8.8.8/udp/1/quic-v1", public];
        assert_eq!(chosen(&all), [public, local]);
        let web = "/ip4/8.8.8.8/tcp/443";
        assert_eq!(chosen(&[public, web]), [public, web]);
        assert_eq!(chosen(&[lone]), [lone]);
    }
}
