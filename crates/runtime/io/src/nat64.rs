//! IPv6 addresses that a translator turns into IPv4 addresses. RFC 6052 and RFC 7050.

use ipnet::Ipv6Net;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// This name has only IPv4 addresses, so any IPv6 address for it shows a prefix of DNS64.
pub const PROBE_NAME: &str = "ipv4only.arpa";
const PROBE_ADDRESSES: [Ipv4Addr; 2] =
    [Ipv4Addr::new(192, 0, 0, 170), Ipv4Addr::new(192, 0, 0, 171)];
const PREFIX_LENGTHS: [u8; 6] = [96, 64, 56, 48, 40, 32];
/// An embedded address skips this octet.
const RESERVED_OCTET: usize = 8;

const WELL_KNOWN: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0), 96);
const LOCAL_USE: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0x64, 0xff9b, 1, 0, 0, 0, 0, 0), 48);

/// The prefixes that the resolver of this network uses.
#[derive(Debug, Clone, Default)]
pub struct Prefixes(Vec<Ipv6Net>);

impl Prefixes {
    /// Reads the addresses of [`PROBE_NAME`].
    pub fn from_probe(answers: &[IpAddr]) -> Self {
        let prefixes = answers.iter().filter_map(|&answer| {
            let IpAddr::V6(ip) = answer else { return None };
            PREFIX_LENGTHS
                .into_iter()
                .map(|len| Ipv6Net::new_assert(ip, len).trunc())
                .find(|prefix| PROBE_ADDRESSES.contains(&extract(prefix, ip)))
        });
        Self(prefixes.collect())
    }

    /// The IPv4 address to which `ip` leads, if it is a translator's.
    pub fn embedded(&self, ip: IpAddr) -> Option<IpAddr> {
        let IpAddr::V6(ip) = ip else { return None };
        let mut prefixes = std::iter::once(&WELL_KNOWN).chain(&self.0);
        let prefix = prefixes.find(|prefix| prefix.contains(&ip))?;
        Some(extract(prefix, ip).into())
    }

    /// The address under which this network's translator reaches an IPv4 address.
    pub fn synthesize(&self, ip: IpAddr) -> Option<IpAddr> {
        let IpAddr::V4(ip) = ip else { return None };
        let prefix = self.0.first()?;
        let mut octets = prefix.network().octets();
        for (position, octet) in positions(prefix).zip(ip.octets()) {
            octets[position] = octet;
        }
        Some(octets.into())
    }
}

/// Whether the address is in a range that is reserved for translators, and so is no host's own.
pub fn is_reserved(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if WELL_KNOWN.contains(&ip) || LOCAL_USE.contains(&ip))
}

fn positions(prefix: &Ipv6Net) -> impl Iterator<Item = usize> {
    (usize::from(prefix.prefix_len() / 8)..16).filter(|&position| position != RESERVED_OCTET)
}

fn extract(prefix: &Ipv6Net, ip: Ipv6Addr) -> Ipv4Addr {
    let mut octets = [0; 4];
    for (octet, position) in octets.iter_mut().zip(positions(prefix)) {
        *octet = ip.octets()[position];
    }
    octets.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_of_each_length_is_found_and_used() {
        let ipv4 = IpAddr::from([11, 1, 2, 3]);
        for (probe, translated) in [
            ("2a00:1:c000:aa::", "2a00:1:b01:203::"),
            ("2a00:1:2c0:0:aa::", "2a00:1:20b:102:3::"),
            ("2a00:1:2:c000:0:aa00::", "2a00:1:2:b01:2:300::"),
            ("2a00:1:2:3c0:0:ab::", "2a00:1:2:30b:1:203::"),
            ("2a00:1:2:3:c0:0:aa00:0", "2a00:1:2:3:b:102:300:0"),
            ("2a00:1:2:3::c000:aa", "2a00:1:2:3::b01:203"),
        ] {
            let prefixes = Prefixes::from_probe(&[probe.parse().unwrap()]);
            let translated = translated.parse().unwrap();
            assert_eq!(prefixes.synthesize(ipv4), Some(translated));
            assert_eq!(prefixes.embedded(translated), Some(ipv4));
            assert_eq!(Prefixes::default().embedded(translated), None);
        }
    }
}
