//! The addresses at which clouds hand out a machine's credentials. No proxy may dial them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Most clouds have the first. The others are Alibaba's, Azure's, Amazon's and Google's.
const ADDRESSES: [IpAddr; 5] = [
    IpAddr::V4(Ipv4Addr::new(169, 254, 169, 254)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// Whether a known metadata service has this address.
pub fn is_metadata_service(ip: IpAddr) -> bool {
    ADDRESSES.contains(&ip.to_canonical())
}
