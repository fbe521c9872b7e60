//! Asks the kernel from which of its addresses this device would send. Asking sends nothing, and
//! works on Android too, which hides the routes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// Reserved for documentation, so only a default route leads there.
const ELSEWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// The address from which this device would dial `ip`. `None` if no route leads there.
pub fn towards(ip: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match ip {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((ip, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// This device's addresses on the default routes of IPv4 and IPv6, in that order.
pub fn on_default_routes() -> Vec<IpAddr> {
    ELSEWHERE.into_iter().filter_map(towards).collect()
}
