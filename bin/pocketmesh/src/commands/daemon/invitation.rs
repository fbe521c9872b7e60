//! The command with which others join the mesh of a daemon.

use crate::commands::status::reach::is_loopback;
use pocketmesh_node::home::Config;
use std::net::IpAddr;

/// From where an address can be reached. The best one comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Internet,
    LocalNetwork,
    Machine,
}

/// The lines for a daemon that `listens` on these addresses. `None` if it has no address.
pub fn lines(config: &Config, listens: &[String]) -> Option<String> {
    let addresses = config.announce.iter().chain(listens);
    let address = addresses.min_by_key(|address| scope(address))?;
    let who = match scope(address) {
        Scope::Internet => "others",
        Scope::LocalNetwork => "others on your local network",
        Scope::Machine => "peers on this machine",
    };
    // A name may begin with a dash, which would be taken for a flag.
    let network = &config.network;
    let separator = if network.starts_with('-') { '=' } else { ' ' };
    Some(format!(
        "{who} can join with\n  pocketmesh daemon --network{separator}{network} --bootstrap {address}"
    ))
}

fn scope(address: &str) -> Scope {
    match address.split('/').nth(2).and_then(|host| host.parse().ok()) {
        _ if is_loopback(address) => Scope::Machine,
        Some(IpAddr::V4(ip)) if ip.is_private() || ip.is_link_local() => Scope::LocalNetwork,
        Some(IpAddr::V6(ip)) if ip.is_unique_local() || ip.is_unicast_link_local() => {
            Scope::LocalNetwork
        }
        _ => Scope::Internet,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_address_is_preferred_to_that_of_a_container_bridge() {
        assert!(scope("/ip4/203.0.113.7/tcp/1") < scope("/ip4/172.17.0.1/tcp/1"));
        assert!(scope("/dns4/example.org/tcp/1") < scope("/ip6/fd00::1/tcp/1"));
        assert!(scope("/ip4/192.168.1.2/tcp/1") < scope("/ip4/127.0.0.1/tcp/1"));
    }
}
