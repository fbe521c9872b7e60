//! The command with which others join the mesh of a daemon.

use pocketmesh_api::mesh::Scope;
use pocketmesh_home::{Config, address::scope};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_public_address_is_preferred_to_that_of_a_container_bridge() {
        assert!(scope("/ip4/8.8.8.8/tcp/1") < scope("/ip4/172.17.0.1/tcp/1"));
        assert!(scope("/dns4/example.org/tcp/1") < scope("/ip6/fd00::1/tcp/1"));
        assert!(scope("/ip4/192.168.1.2/tcp/1") < scope("/ip4/127.0.0.1/tcp/1"));
    }
}
