//! Where an exit never goes. specs/protocol/exit.md §2. Nothing here dials, or looks up a name.

use crate::Refusal;
use ipnet::IpNet;
use pocketmesh_io::is_metadata_service;
use pocketmesh_types::site::Domain;
use serde::Deserialize;
use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
    str::FromStr,
    sync::LazyLock,
};

/// SMTP, POP and IMAP.
const MAIL_PORTS: [u16; 8] = [25, 465, 587, 2525, 110, 995, 143, 993];
const LOCAL_DOMAINS: [&str; 9] = [
    "localhost",
    "localdomain",
    "local",
    "internal",
    "lan",
    "home",
    "corp",
    "arpa",
    "onion",
];

/// IANA's special-purpose registries. Of IPv6 only 2000::/3 is left, without the ranges that carry
/// an IPv4 address.
static FORBIDDEN: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 \
     192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 \
     203.0.113.0/24 224.0.0.0/3 ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16 3fff::/20"
        .split(' ')
        .map(|net| net.parse().expect("a network"))
        .collect()
});

/// A range of addresses in CIDR notation, or one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct IpRange(IpNet);

#[derive(Debug, thiserror::Error)]
#[error("`{0:.60}` is not an address range: write it as in 198.51.100.0/22 or 2001:db8::/32")]
pub struct ParseRangeError(String);

impl IpRange {
    pub(crate) fn contains(&self, ip: &IpAddr) -> bool {
        self.0.contains(ip)
    }
}

impl FromStr for IpRange {
    type Err = ParseRangeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let single = text.parse::<IpAddr>().ok().map(IpNet::from);
        match single.or_else(|| text.parse().ok()) {
            // IPv4 in the notation of IPv6 would silently match nothing.
            Some(net) if net.addr().to_canonical() == net.addr() => Ok(Self(net.trunc())),
            _ => Err(ParseRangeError(text.into())),
        }
    }
}

impl TryFrom<String> for IpRange {
    type Error = ParseRangeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl fmt::Display for IpRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The host that a client names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Address(IpAddr),
    Name(Domain),
}

impl Destination {
    /// It knows addresses only in their standard form. Resolvers read many more, so all that is not
    /// plainly a public name is refused.
    pub fn parse(host: &str, port: u16) -> Result<Self, Refusal> {
        if MAIL_PORTS.contains(&port) {
            return Err(Refusal::Mail);
        }
        let bracketed = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']')?.parse::<Ipv6Addr>().ok());
        if let Some(ip) = bracketed.map(IpAddr::V6).or(host.parse().ok()) {
            return check(ip, &[]).map(|()| Self::Address(ip));
        }
        let is_public = |name: &Domain| {
            name.as_str()
                .rsplit_once('.')
                .is_some_and(|(_, top)| !LOCAL_DOMAINS.contains(&top))
        };
        host.parse()
            .ok()
            .filter(is_public)
            .map(Self::Name)
            .ok_or(Refusal::Forbidden)
    }
}

/// Refuses metadata services, the special-purpose ranges, and the /24 or /48 around each `own`
/// address. That covers what no mask here shows: the router's outer link, and a home's other IPv6
/// subnets.
pub fn check(ip: IpAddr, own: &[IpAddr]) -> Result<(), Refusal> {
    let around = own
        .iter()
        .map(|own| own.to_canonical())
        .map(|own| IpNet::new_assert(own, if own.is_ipv4() { 24 } else { 48 }));
    let mut closed = FORBIDDEN.iter().copied().chain(around);
    if is_metadata_service(ip) || closed.any(|net| net.contains(&ip)) {
        Err(Refusal::Forbidden)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, net::Ipv4Addr};

    /// A name counts as reached: no spelling may get as far as the resolver.
    fn is_refused(host: &str, port: u16) -> bool {
        let own = ["11.0.7.2", "2a00:1:2:3::4"].map(|ip| ip.parse().unwrap());
        match Destination::parse(host, port) {
            Ok(Destination::Address(ip)) => check(ip, &own).is_err(),
            parsed => parsed.is_err(),
        }
    }

    fn spellings(ip: Ipv4Addr) -> String {
        let [a, b, c, d] = ip.octets();
        let all = ip.to_bits();
        let [low, rest] = [all & 0xffff, all & 0xff_ffff];
        let [pair, inverted] =
            [all, !all].map(|bits| format!("{:x}:{:x}", bits >> 16, bits & 0xffff));
        let wide = ip.to_string().replace('1', "１").replace('.', "。");
        format!(
            "{ip}|{ip}.|[{ip}]| {ip}|{ip} a.com|{ip}\0.a.com|{ip}#.a.com|a.com@{ip}|{ip}:80|{wide}|\
             {all}|0{all:o}|{all:#x}|0X{all:X}|{a}.{rest}|{a}.{b}.{low}|{a}.{rest:#x}|\
             {a:04}.{b:04}.{c:04}.{d:04}|0{a:o}.0{b:o}.0{c:o}.0{d:o}|{a:#x}.{b:#x}.{c:#x}.{d:#x}|\
             {a}%2e{b}%2e{c}%2e{d}|::{ip}|::ffff:{ip}|[::FFFF:{pair}]|0:0:0:0:0:ffff:{pair}|\
             ::ffff:0:{ip}|64:ff9b::{ip}|64:ff9b:1::{pair}|2002:{pair}::1|2001:0:1:1::{inverted}|\
             fe80::5efe:{ip}"
        )
    }

    #[test]
    fn every_spelling_of_a_forbidden_address_is_refused() {
        let addresses = "0.0.0.0 10.0.0.1 11.0.7.2 11.0.7.1 100.64.0.1 100.100.100.200 127.0.0.1 \
            127.255.255.254 168.63.129.16 169.254.169.254 172.16.0.1 172.31.255.255 192.0.0.192 \
            192.168.1.1 198.19.0.1 224.0.0.1 240.0.0.1 255.255.255.255";
        let spelt = Vec::from_iter(
            addresses
                .split(' ')
                .map(|ip| spellings(ip.parse().unwrap())),
        );
        let others = "|.|::|::1|[::1]|[0:0:0:0:0:0:0:0001]|fe80::1|[fe80::1%eth0]|fc00::1|fec0::1|\
            fd00:ec2::254|ff02::1|2a00:1:2:3::4|[2A00:1:2:ff::9]|localhost|LocalHost.|a.localhost|\
            router|nas.local|nas.lan|nas.home.arpa|metadata.google.internal";
        let all = BTreeSet::from_iter(
            spelt
                .iter()
                .flat_map(|list| list.split('|'))
                .chain(others.split('|')),
        );
        assert!(all.len() > 500);
        for host in all {
            assert!(is_refused(host, 443), "{host:?}");
        }
    }

    #[test]
    fn a_range_is_a_network_or_one_address() {
        for (text, meant) in [
            ("11.0.5.9/22", "11.0.4.0/22"),
            (" 11.0.5.9", "11.0.5.9/32"),
            ("2A00:1::1/32", "2a00:1::/32"),
        ] {
            assert_eq!(text.parse::<IpRange>().unwrap().to_string(), meant);
        }
        for text in ["", "11.0.0.0/33", "11.0.*", "a.org", "::ffff:11.0.0.0/104"] {
            assert!(text.parse::<IpRange>().is_err(), "{text}");
        }
    }

    #[test]
    fn public_hosts_pass_except_for_mail() {
        for host in [
            "11.0.8.2",
            "172.32.0.1",
            "100.128.0.1",
            "[2a00:1:3::1]",
            "Example.org.",
            "1.xn--p1ai",
        ] {
            assert_eq!(
                [22, 443, 25, 465, 587].map(|port| is_refused(host, port)),
                [false, false, true, true, true]
            );
        }
    }
}
