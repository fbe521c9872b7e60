//! The words for NATs and relays.

use pocketmesh_api::Reach;
use pocketmesh_node::home::Size;
use pocketmesh_types::Nat;

/// What stands between this device and the internet.
pub fn nat(nat: Nat) -> &'static str {
    match nat {
        Nat::Unknown => "on the local network only: no peer on the internet is connected",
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

/// The relays of this device, if it has any.
pub fn relays(reach: &Reach) -> Option<String> {
    let names: Vec<String> = reach.relays.iter().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| format!("others find this device through {}", names.join(" and ")))
}

/// The lines of `status`.
pub fn lines(reach: &Reach) -> String {
    let mut text = format!("reach      {}\n", nat(reach.nat));
    if let Some(relays) = relays(reach) {
        text += &format!("           {relays}\n");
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
