//! Checks addresses that a person wrote, so that a mistake gets an answer at once and in words.
//!
//! specs/protocol/discovery.md §1 lists the forms that the network can dial.

use pocketmesh_api::mesh::Scope;
use pocketmesh_network::is_public;
use pocketmesh_types::{PeerId, text::excerpt};
use std::net::IpAddr;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The longest address. A host name has at most 253 characters.
const BYTES_MAX: usize = 400;

/// Why a text is not the address of a peer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{text}` is not the address of a peer: {why}; write it as in /ip4/203.0.113.7/tcp/24001, with \
     or without /p2p/…"
)]
pub struct AddressError {
    text: String,
    why: &'static str,
}

/// `HOST:PORT` stands for that port of TCP and of UDP. Any other text stays as it is.
pub(super) fn expand(text: &str) -> Vec<String> {
    let Some((host, port)) = text.rsplit_once(':').filter(|_| !text.contains('/')) else {
        return vec![text.into()];
    };
    let host = match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(ip)) => format!("/ip4/{ip}"),
        Ok(IpAddr::V6(ip)) => format!("/ip6/{ip}"),
        Err(_) => format!("/dns/{host}"),
    };
    vec![
        format!("{host}/tcp/{port}"),
        format!("{host}/udp/{port}/quic-v1"),
    ]
}

/// The port of an address.
pub fn port(address: &str) -> Option<u16> {
    address.split('/').nth(4)?.parse().ok()
}

/// Reads the address that a person has looked up for the router.
pub fn outer_ip(text: &str) -> Result<Ipv4Addr, &'static str> {
    match text.trim().parse() {
        Ok(ip) if is_public(IpAddr::V4(ip)) => Ok(ip),
        Ok(ip) if !ip.is_loopback() && !ip.is_unspecified() => Err(
            "this is a private address. If your router's page shows it, the router is behind \
             another one, perhaps your provider's: take the address that a web search for \
             \"my IP\" shows",
        ),
        _ => Err("write the IPv4 address that your router has on the internet, without a port"),
    }
}

/// Checks an address to dial or to listen on.
pub fn check(text: &str) -> Result<(), AddressError> {
    check_shape(text).map_err(|why| AddressError {
        text: excerpt(text, 120),
        why,
    })
}

fn check_shape(text: &str) -> Result<(), &'static str> {
    if text.len() > BYTES_MAX {
        return Err("it is too long");
    }
    let mut parts = text
        .strip_prefix('/')
        .ok_or("it does not start with a slash")?
        .split('/');
    let kind = parts.next().unwrap_or_default();
    let host = parts.next().ok_or("the host is missing")?;
    check_host(kind, host)?;
    if kind != "dnsaddr" {
        check_port(&mut parts)?;
    }
    let is_peer = |text: &str| text.parse::<PeerId>().is_ok();
    match parts.collect::<Vec<_>>()[..] {
        [] => Ok(()),
        ["p2p", peer] if is_peer(peer) => Ok(()),
        ["p2p", relay, "p2p-circuit", "p2p", peer] if is_peer(relay) && is_peer(peer) => Ok(()),
        ["p2p", ..] => Err("what follows /p2p/ is not the id of a peer"),
        _ => Err("something follows the port"),
    }
}

fn check_port<'a>(parts: &mut impl Iterator<Item = &'a str>) -> Result<(), &'static str> {
    let transport = parts.next().ok_or("/tcp/PORT is missing")?;
    let port = parts.next().ok_or("the port is missing")?;
    if transport != "tcp" && (transport, parts.next()) != ("udp", Some("quic-v1")) {
        return Err("only tcp and udp/PORT/quic-v1 can be dialled");
    }
    if !port.bytes().all(|byte| byte.is_ascii_digit()) || port.parse::<u16>().is_err() {
        return Err("the port is not a number from 0 to 65535");
    }
    Ok(())
}

fn check_host(kind: &str, host: &str) -> Result<(), &'static str> {
    let is_name = |host: &str| {
        (1..=253).contains(&host.len())
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
    };
    match kind {
        "ip4" => host
            .parse::<Ipv4Addr>()
            .map(drop)
            .map_err(|_| "the host is not an IPv4 address"),
        "ip6" => host
            .parse::<Ipv6Addr>()
            .map(drop)
            .map_err(|_| "the host is not an IPv6 address"),
        "dns" | "dns4" | "dns6" | "dnsaddr" => is_name(host).ok_or("the host is not a name"),
        _ => Err("it does not start with /ip4, /ip6 or /dns4"),
    }
}

/// From where an address can be reached.
pub fn scope(address: &str) -> Scope {
    match address
        .split('/')
        .nth(2)
        .and_then(|host| host.parse::<IpAddr>().ok())
    {
        Some(ip) if ip.is_loopback() => Scope::Machine,
        Some(ip) if !is_public(ip) => Scope::LocalNetwork,
        _ => Scope::Internet,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_good_with_and_without_the_peer() {
        let peer = PeerId([7; 32]);
        let good = [
            "/ip4/127.0.0.1/tcp/0".to_owned(),
            "/ip6/::1/tcp/4001".into(),
            "/dns4/example.org/tcp/65535".into(),
            format!("/ip4/10.0.0.1/tcp/4001/p2p/{peer}"),
        ];
        for text in good {
            assert_eq!(check(&text), Ok(()), "{text}");
        }
    }

    #[test]
    fn a_host_and_a_port_stand_for_both_transports() {
        assert_eq!(
            expand("[::1]:7"),
            ["/ip6/::1/tcp/7", "/ip6/::1/udp/7/quic-v1"]
        );
        assert_eq!(expand("example.org:7")[0], "/dns/example.org/tcp/7");
        assert_eq!(expand("/ip6/::1/tcp/7"), ["/ip6/::1/tcp/7"]);
    }

    #[test]
    fn the_range_of_carriers_and_overlays_is_not_the_internet() {
        assert_eq!(scope("/ip4/100.64.0.7/tcp/1"), Scope::LocalNetwork);
    }

    #[test]
    fn mistakes_are_explained() {
        let cases = [
            ("", "slash"),
            ("127.0.0.1:4001", "slash"),
            ("/", "host is missing"),
            ("/ip4/", "not an IPv4"),
            ("/ip4/example.org/tcp/1", "not an IPv4"),
            ("/ip6/1.2.3.4/tcp/1", "not an IPv6"),
            ("/dns4//tcp/1", "not a name"),
            ("/ip4/1.2.3.4", "/tcp/PORT is missing"),
            ("/ip4/1.2.3.4/udp/1", "only tcp"),
            ("/ip4/1.2.3.4/tcp", "port is missing"),
            ("/ip4/1.2.3.4/tcp/65536", "not a number"),
            ("/ip4/1.2.3.4/tcp/+5", "not a number"),
            ("/ip4/1.2.3.4/tcp/1/p2p", "id of a peer"),
            ("/ip4/1.2.3.4/tcp/1/p2p/QmNo", "id of a peer"),
            ("/ip4/1.2.3.4/tcp/1/ws", "follows the port"),
            ("/http/1.2.3.4/tcp/1", "does not start with /ip4"),
        ];
        for (text, why) in cases {
            let error = check(text).expect_err(text).to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
        assert!(check(&"/".repeat(10_000)).is_err());
    }
}
