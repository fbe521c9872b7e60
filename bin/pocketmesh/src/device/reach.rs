//! The words for addresses, NATs and relays.

use pocketmesh_api::{Reach, Status};
use pocketmesh_cli::{context::Context, format::terminal::one_line};
use pocketmesh_home::Size;
use pocketmesh_types::Nat;

/// Explains a device that its rules keep offline.
pub const OFFLINE: &str = "offline to save data; it connects only for your own jobs";

/// What stands between this device and the internet.
pub fn nat(status: &Status) -> &'static str {
    let is_local = status.addresses.iter().all(|address| is_loopback(address));
    match status.reach.nat {
        _ if status.rules.offline => OFFLINE,
        Nat::Unknown if is_local => "on this machine only: it listens on no network address",
        Nat::Unknown => "on the local network only: no peer on the internet is connected",
        Nat::Open if !status.reach.is_tested => {
            "it seems to have a public address, but no peer has tested that yet"
        }
        Nat::Open => "others can connect to this device directly",
        Nat::Firewall => {
            "behind a firewall: others connect directly once a relay has introduced them"
        }
        Nat::Cone => {
            "behind an ordinary router (cone NAT): others connect directly once a relay has \
             introduced them"
        }
        Nat::Symmetric => {
            "behind a strict router, as is usual on mobile data (symmetric NAT): data from other \
             homes and phones has to pass through a relay"
        }
    }
}

/// Whether only this device can reach the address.
pub fn is_loopback(address: &str) -> bool {
    address.contains("/127.") || address.contains("/::1/")
}

/// The addresses that other devices can use, if there are any, without this peer's id. With `-v`,
/// all addresses in full.
pub fn addresses(context: &Context, all: &[String]) -> Vec<String> {
    if context.verbose > 0 {
        return all.iter().map(|address| one_line(address)).collect();
    }
    let is_local = all.iter().all(|address| is_loopback(address));
    let useful = all
        .iter()
        .filter(|address| is_local || !is_loopback(address));
    useful
        .map(|address| match address.rsplit_once("/p2p/") {
            // A relay needs the id to find this peer.
            Some((place, _)) if !address.contains("/p2p-circuit") => one_line(place),
            _ => one_line(address),
        })
        .collect()
}

/// The relays of this device, if it has any.
pub fn relays(reach: &Reach) -> Option<String> {
    let names: Vec<String> = reach.relays.iter().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| format!("others find this device through {}", names.join(" and ")))
}

/// The lines of `status`.
pub fn lines(status: &Status) -> String {
    let reach = &status.reach;
    let mut text = format!("reach      {}\n", nat(status));
    if let Some(relays) = relays(reach) {
        text += &format!("           {relays}\n");
    }
    if let Some(warning) = &reach.warning {
        text += &format!("           warning: {}\n", warning.text);
    }
    if reach.is_relay || reach.relayed.by_us > 0 {
        text += &format!(
            "bandwidth  {} relayed for others\n",
            Size(reach.relayed.by_us)
        );
    }
    if reach.relayed.for_us > 0 {
        text += &format!(
            "bandwidth  {} relayed for this device\n",
            Size(reach.relayed.for_us)
        );
    }
    text
}
