//! Resolves the names in addresses that the user gave. specs/discovery.md §1.

use hickory_resolver::{
    TokioResolver,
    config::{LookupIpStrategy, NameServerConfig, QUAD9, ResolverConfig},
    net::runtime::TokioRuntimeProvider,
    proto::rr::RData,
};
use libp2p::Multiaddr;
use std::{env, fs, io, net::IpAddr, path::Path};
use tokio::net::lookup_host;

const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The IP addresses of a host.
pub async fn host(name: &str) -> io::Result<Vec<IpAddr>> {
    // The system's resolver also knows local names. Without this file it knows no name server.
    if Path::new(RESOLV_CONF).exists() {
        return Ok(lookup_host((name, 0))
            .await?
            .map(|socket| socket.ip())
            .collect());
    }
    let found = resolver()?.lookup_ip(name).await;
    Ok(found.map_err(io::Error::other)?.iter().collect())
}

/// The addresses in the TXT records of `_dnsaddr.<name>`.
pub(crate) async fn list(name: &str) -> io::Result<Vec<Multiaddr>> {
    let found = resolver()?.txt_lookup(format!("_dnsaddr.{name}")).await;
    let found = found.map_err(io::Error::other)?;
    let addresses = found
        .answers()
        .iter()
        .filter_map(|record| match &record.data {
            RData::TXT(text) => text.to_string().strip_prefix("dnsaddr=")?.parse().ok(),
            _ => None,
        });
    Ok(addresses.collect())
}

/// Asks the name servers of the system, or those of Termux, or else Quad9. Android does not tell a
/// static binary which servers it uses.
fn resolver() -> io::Result<TokioResolver> {
    let of_termux = env::var("PREFIX").unwrap_or_default() + RESOLV_CONF;
    let text = fs::read_to_string(RESOLV_CONF).or_else(|_| fs::read_to_string(of_termux));
    let mut servers: Vec<_> = text
        .unwrap_or_default()
        .lines()
        .filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok())
        .map(NameServerConfig::udp_and_tcp)
        .collect();
    if servers.is_empty() {
        servers.extend(QUAD9.udp_and_tcp());
    }
    let config = ResolverConfig::from_parts(None, Vec::new(), servers);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    builder.options_mut().ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    builder.build().map_err(io::Error::other)
}
