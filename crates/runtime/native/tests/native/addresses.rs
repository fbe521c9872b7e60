//! Where the proxy of a confined task goes. Nothing here opens a socket.

use pocketmesh_io::nat64::Prefixes;
use std::net::IpAddr;

const CLOSED: &str =
    "0.0.0.0 127.0.0.1 10.9.0.1 169.254.0.7 169.254.169.254 100.100.100.200 168.63.129.16";
const OPEN: &str = "10.9.0.2 192.168.1.1 100.64.0.1 11.0.2.2";

/// For the device 10.9.0.1, whose resolver has shown a translator with this prefix.
fn may_dial(address: &str, prefix: &str) -> bool {
    let probe = format!("{prefix}192.0.0.170").parse().unwrap();
    let is_own = |ip| ip == IpAddr::from([10, 9, 0, 1]);
    let prefixes = Prefixes::from_probe(&[probe]);
    pocketmesh_native::may_dial(address.parse().unwrap(), &prefixes, is_own)
}

pub fn the_lan_is_open_and_the_device_is_closed_in_every_form() {
    for prefix in ["", "::ffff:", "64:ff9b::", "64:ff9b:1::", "2a00:64::"] {
        for (addresses, is_open) in [(CLOSED, false), (OPEN, true)] {
            for ip in addresses.split(' ') {
                let address = format!("{prefix}{ip}");
                assert_eq!(may_dial(&address, prefix), is_open, "{address}");
            }
        }
    }
    for address in ["::", "::1", "fe80::1", "fd00:ec2::254", "fd20:ce::254"] {
        assert!(!may_dial(address, ""), "{address}");
    }
    assert!(may_dial("fd00::1", "") && may_dial("2a00::1", ""));
}

pub fn an_unknown_or_forged_prefix_opens_nothing() {
    assert!(may_dial("64:ff9b::11.0.2.2", ""));
    assert!(!may_dial("64:ff9b::169.254.169.254", ""));
    assert!(!may_dial("64:ff9b:1::11.0.2.2", ""));
    assert!(!may_dial("fe80::11.0.2.2", "fe80::"));
}
