//! What keeps the members of a closed mesh apart. specs/protocol/membership.md §6.

use crate::compute::names::device_name;
use pocketmesh_api::{Finding, reason::mesh};
use pocketmesh_home::Config;
use pocketmesh_network::{AddressBook, Handle, Listing, direct_ip};
use pocketmesh_protocol::{
    Peer,
    membership::{Member, Membership},
};
use pocketmesh_types::{
    PeerId, limits,
    text::{count, span},
};
use std::{collections::BTreeSet, net::IpAddr, time::Duration};

/// The names in one sentence.
const NAMED_MAX: usize = 3;

/// All that the list of members warns of, the worst first.
pub fn warnings(peer: &Peer, config: &Config, network: &Handle) -> Vec<Finding> {
    let is_wary = peer.membership().is_some() && !config.provide.members;
    let all = [
        unreached_warning(peer, network),
        clock_warning(peer),
        release_warning(peer),
        reach_warning(peer, config, network),
        is_wary.then(|| mesh::MEMBERS_AS_STRANGERS.finding()),
    ];
    undecided(peer).chain(all.into_iter().flatten()).collect()
}

/// Tells an officer of each device that waits for its decision.
pub fn undecided(peer: &Peer) -> impl Iterator<Item = Finding> {
    let membership = peer.membership().filter(|it| it.is_admin());
    let devices = membership
        .into_iter()
        .flat_map(|it| it.members().undecided().values());
    devices.map(|Member { name, .. }| {
        let text = format!(
            "{name} has joined while its invitation was being withdrawn, and gets no service"
        );
        let remedy = mesh::JOIN_UNDECIDED.remedy().replace("NAME", name);
        Finding::new(mesh::JOIN_UNDECIDED, text, &remedy)
    })
}

/// The members that a neighbour is connected to, while this device has found no way to them.
pub fn unreached(peer: &Peer, network: &Handle) -> Vec<PeerId> {
    let mut online = peer.members_online_elsewhere();
    online.retain(|it| !network.has_rested_connection(it));
    online
}

fn unreached_warning(peer: &Peer, network: &Handle) -> Option<Finding> {
    let unreached = unreached(peer, network);
    let names = names(peer.membership()?, &unreached);
    let text = match unreached.len() {
        0 => return None,
        1 => format!("{names} is online, but this device has found no way to it"),
        _ => format!("{names} are online, but this device has found no way to them"),
    };
    Some(mesh::MEMBER_UNREACHED.saying(text))
}

/// Names both sides, because most members can be wrong together.
pub fn clock_warning(peer: &Peer) -> Option<Finding> {
    let membership = peer.membership()?;
    let far = |id: &PeerId| Some((*id, peer.member_clock_ahead_ms(id)?));
    let all = Vec::from_iter(peer.peers().filter_map(far));
    let &(_, first) = all.first()?;
    let is_alike = |ahead: i64| u128::from(ahead.abs_diff(first)) <= limits::CLOCK_SKEW.as_millis();
    let alike = Vec::from_iter(all.iter().filter(|it| is_alike(it.1)).map(|it| it.0));
    let names = names(membership, &alike);
    let by = span(Duration::from_millis(first.unsigned_abs()));
    let way = |ahead: i64| if ahead > 0 { "ahead of" } else { "behind" };
    let mut text = match alike.len() {
        1 => format!("the clock of {names} is {by} {} this device's", way(first)),
        _ => format!(
            "this device's clock is {by} {} those of {names}",
            way(-first)
        ),
    };
    if all.len() > alike.len() {
        let more = (all.len() - alike.len()) as u64;
        text += &format!(
            ", and `pocketmesh mesh members` shows {}",
            count(more, "further one")
        );
    }
    Some(mesh::CLOCKS_DIFFER.saying(text))
}

/// Names the connected devices of another release, unless they are strangers.
pub fn release_warning(peer: &Peer) -> Option<Finding> {
    let consent = peer.consent();
    let is_known = |id: &&PeerId| {
        peer.membership().is_some()
            || peer.is_member(id)
            || consent.trusts(id)
            || consent.lends_to(id)
    };
    let others = peer.peers().filter(|id| peer.has_other_release(id));
    let others = Vec::from_iter(others.filter(is_known));
    let verb = match others.len() {
        0 => return None,
        1 => "has",
        _ => "have",
    };
    let sightings = peer.sightings();
    let named = |id: &PeerId| {
        let name = device_name(peer, id);
        match sightings.iter().find(|it| it.peer == *id) {
            Some(sighting) => format!("{name} ({})", sighting.card.version),
            None => name,
        }
    };
    let names = listed(others.into_iter().map(named).collect());
    Some(mesh::OTHER_RELEASE.saying(format!(
        "{names} {verb} another release: backups, relays, payments and removals still work, but no \
         jobs, models, studies, sites or exits are shared"
    )))
}

/// Says that a closed mesh is split, or hangs on one home or none. One within a home needs none.
pub fn reach_warning(peer: &Peer, config: &Config, network: &Handle) -> Option<Finding> {
    let membership = peer.membership()?;
    if network.is_lookup_silent() {
        return Some(mesh::LOOKUP_SILENT.finding());
    }
    if peer.peers().next().is_none() {
        let has_others = !membership.is_founder() || membership.members().iter().nth(1).is_some();
        let is_apart = has_others && network.exclusion().is_none() && !network.is_offline();
        return is_apart.then(|| apart(config));
    }
    let book = network.address_book();
    // Any other device keeps connections with the reachable members that are on.
    let is_on = |id| config.frugal || id == peer.me() || peer.peers().any(|it| *it == id);
    let reachable = Vec::from_iter(book.iter().filter(|(id, it)| it.is_tested && is_on(*id)));
    let has_homes = count_homes(book.iter().map(|(_, it)| it)) > 1;
    let mut finding = match count_homes(reachable.iter().map(|(_, it)| *it)) {
        0 if config.lookup && has_phone(membership, &book) && has_homes => mesh::NONE_REACHABLE
            .saying(
                "no member is known to be reachable from the internet, so phones on mobile data \
                 cannot connect",
            ),
        _ if config.lookup => return None,
        0 if has_homes => mesh::NONE_REACHABLE.finding(),
        1 => {
            let ids = Vec::from_iter(reachable.iter().map(|(id, _)| *id));
            mesh::ONE_REACHABLE.saying(format!(
                "only the network of {} is reachable from the internet, so newcomers and phones \
                 depend on it",
                names(membership, &ids)
            ))
        }
        _ => return None,
    };
    if network.reachability().is_behind_two_routers {
        finding.remedy += "; this device's router does not help, because it is behind a second one";
    }
    Some(finding)
}

/// What a member without any neighbour can do.
fn apart(config: &Config) -> Finding {
    match config.lookup {
        true => mesh::MESH_APART.advising(
            "if one is on, the lookup finds it within two minutes, unless it has refused the lookup \
             or a router is strict",
        ),
        false => mesh::MESH_APART.finding(),
    }
}

/// A device on mobile data lists no address.
fn has_phone(membership: &Membership, book: &AddressBook) -> bool {
    let mut members = membership.members().iter();
    members.any(|(id, _)| {
        book.get(id)
            .is_none_or(|it| it.on_internet().next().is_none())
    })
}

/// Devices are in one home if they share an address of IPv4, or the prefix that a home gets of IPv6.
fn count_homes<'a>(listings: impl Iterator<Item = &'a Listing>) -> usize {
    let network = |ip| match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets()[..7].to_vec(),
    };
    let mut homes: Vec<BTreeSet<Vec<u8>>> = Vec::new();
    for listing in listings {
        let mut home =
            BTreeSet::from_iter(listing.on_internet().filter_map(direct_ip).map(network));
        for same in Vec::from_iter(homes.extract_if(.., |other| !other.is_disjoint(&home))) {
            home.extend(same);
        }
        homes.extend((!home.is_empty()).then_some(home));
    }
    homes.len()
}

fn names(membership: &Membership, ids: &[PeerId]) -> String {
    let members = ids.iter().filter_map(|id| membership.members().get(id));
    listed(members.map(|it| it.name.clone()).collect())
}

fn listed(mut names: Vec<String>) -> String {
    names.sort();
    if names.len() > NAMED_MAX {
        let more = names.split_off(NAMED_MAX - 1).len();
        names.push(format!("{more} more"));
    }
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn homes(devices: &[&[&str]]) -> usize {
        let listing = |ips: &&[&str]| Listing {
            others: Vec::from_iter(ips.iter().map(|it| it.parse::<IpAddr>().unwrap().into())),
            ..Listing::default()
        };
        count_homes(Vec::from_iter(devices.iter().map(listing)).iter())
    }

    #[test]
    fn devices_behind_one_router_are_one_home_in_either_family() {
        assert_eq!(
            homes(&[&["11.0.1.2", "10.0.0.2"], &["11.0.1.2", "10.0.0.3"]]),
            1
        );
        assert_eq!(
            homes(&[&["11.0.1.2", "10.0.0.2"], &["11.0.2.2", "10.0.0.2"]]),
            2
        );
        assert_eq!(homes(&[&["2a00:0:1:1::2"], &["2a00:0:2:1::2"]]), 2);
        let bridged: [&[&str]; 3] = [
            &["11.0.1.2"],
            &["2a00:0:1:1::2"],
            &["11.0.1.2", "2a00:0:1:2::3"],
        ];
        assert_eq!(homes(&bridged), 1);
        assert_eq!(homes(&[&["10.20.1.2"], &["10.20.2.2"]]), 0);
    }
}
