//! Every look-up of a name. specs/protocol/discovery.md §1.
//!
//! On Android, the C library of a static binary knows no name server, so the standard library finds
//! nothing there.

use hickory_resolver::{
    TokioResolver,
    config::{LookupIpStrategy, NameServerConfig, QUAD9, ResolverConfig},
    net::runtime::TokioRuntimeProvider,
    proto::rr::RData,
};
use std::{env, fs, io, net::IpAddr, panic, path::Path, thread};
use tokio::net::lookup_host;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, config::Config, http::Uri};

const RESOLV_CONF: &str = "/etc/resolv.conf";
/// ureq has room for so many addresses of a host.
const ADDRESSES_MAX: usize = 16;

/// The IP addresses of a host.
pub async fn host(name: &str) -> io::Result<Vec<IpAddr>> {
    if system_has_servers() {
        return Ok(lookup_host((name, 0))
            .await?
            .map(|socket| socket.ip())
            .collect());
    }
    let found = resolver()?.lookup_ip(name).await;
    Ok(found.map_err(io::Error::other)?.iter().collect())
}

/// The TXT records of a name.
pub async fn texts(name: &str) -> io::Result<Vec<String>> {
    let found = resolver()?.txt_lookup(name).await;
    let found = found.map_err(io::Error::other)?;
    let texts = found
        .answers()
        .iter()
        .filter_map(|record| match &record.data {
            RData::TXT(text) => Some(text.to_string()),
            _ => None,
        });
    Ok(texts.collect())
}

/// A blocking client for HTTP that finds servers as [`host`] does.
pub fn http_agent(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::new(), HttpResolver)
}

/// If it has, the system's resolver is the better one: it also knows local names.
fn system_has_servers() -> bool {
    Path::new(RESOLV_CONF).exists()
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

#[derive(Debug)]
struct HttpResolver;

impl Resolver for HttpResolver {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let name = uri.host().filter(|_| !system_has_servers());
        let Some(name) = name else {
            return DefaultResolver::default().resolve(uri, config, timeout);
        };
        let usual_port = match uri.scheme_str() {
            Some("https") => 443,
            _ => 80,
        };
        let found = wait_for_host(name.trim_matches(['[', ']']))?;
        let mut addresses = self.empty();
        for ip in found.into_iter().take(ADDRESSES_MAX) {
            addresses.push((ip, uri.port_u16().unwrap_or(usual_port)).into());
        }
        Some(addresses)
            .filter(|it| !it.is_empty())
            .ok_or(ureq::Error::HostNotFound)
    }
}

/// The caller may be inside a runtime, where it must not start another, or its runtime may end
/// first. So the look-up gets a thread and a runtime of its own.
fn wait_for_host(name: &str) -> io::Result<Vec<IpAddr>> {
    let look_up = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build()?.block_on(host(name))
    };
    thread::scope(|scope| {
        let looking = thread::Builder::new().spawn_scoped(scope, look_up)?;
        looking.join().unwrap_or_else(|it| panic::resume_unwind(it))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_blocking_look_up_works_inside_a_runtime() {
        let found = wait_for_host("127.0.0.1").expect("an address needs no server");
        assert_eq!(found, [IpAddr::from([127, 0, 0, 1])]);
    }
}
