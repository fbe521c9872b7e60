//! Checks whether other devices can connect to this one.

use super::finding::Finding;
use crate::reach;
use pocketmesh_api::Status;
use pocketmesh_types::Nat;

/// Says what stands between this device and the internet, and which relays help.
pub fn check(status: &Status) -> Vec<Finding> {
    // The check of the rules has said that already.
    if status.rules.offline {
        return Vec::new();
    }
    let nat = status.reach.nat;
    let mut findings = vec![Finding::ok("connection", reach::nat(status))];
    let first = status.addresses.first();
    let port = first
        .and_then(|address| address.split('/').nth(4))
        .unwrap_or("?");
    let open_it = match nat {
        Nat::Unknown | Nat::Open => return findings,
        Nat::Firewall => format!("open port {port} (TCP and UDP) in the firewall"),
        Nat::Cone | Nat::Symmetric => format!(
            "use a Wi-Fi whose router has UPnP switched on, or forwards port {port} (TCP and UDP) \
             to this device"
        ),
    };
    findings.push(match reach::relays(&status.reach) {
        Some(relays) if nat == Nat::Symmetric => Finding::ok("relay", relays).remedy(format!(
            "this works as it is, but is slower and costs a little credit; to avoid that, {open_it}"
        )),
        Some(relays) => Finding::ok("relay", relays).remedy("there is nothing to do"),
        None => Finding::lacks(
            "relay",
            "none was found, so only connected peers can work on your jobs",
        )
        .remedy(format!(
            "add a peer on the internet with `pocketmesh bootstrap add`, or {open_it}"
        )),
    });
    findings
}
