//! Turns a destination into the addresses that the exit may dial. specs/protocol/exit.md §2.

use crate::{Destination, Host, Refusal, destination, on_link, request::STEP_TIMEOUT};
use ipnet::IpNet;
use pocketmesh_io::{
    nat64::{self, Prefixes},
    source_ip,
};
use std::{collections::VecDeque, net::IpAddr, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

const HOSTS_FILE: &str = "/etc/hosts";
/// A resolver that ignores the probe for DNS64 delays a connection by this much.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_LIFETIME: Duration = Duration::from_secs(60);

pub struct Resolver {
    host: Arc<dyn Host>,
    probe: Mutex<Option<Probe>>,
}

/// The last probe for DNS64. It holds only while the device stays on the same links.
struct Probe {
    at: Instant,
    on_link: Vec<IpNet>,
    prefixes: Prefixes,
}

/// The addresses of a destination, of which none is forbidden.
#[derive(Default)]
pub struct Addresses {
    /// Those to which this device has a route, in the order in which to try them.
    pub to_dial: Vec<IpAddr>,
    /// All of them, also the embedded ones. The owner's ranges apply to these.
    pub all: Vec<IpAddr>,
}

/// What the exit knows of its own place in the network.
struct Surroundings {
    own: Vec<IpAddr>,
    on_link: Vec<IpNet>,
    prefixes: Prefixes,
    source_for: fn(IpAddr) -> Option<IpAddr>,
}

impl Resolver {
    pub fn new(host: Arc<dyn Host>) -> Self {
        Self {
            host,
            probe: Mutex::default(),
        }
    }

    /// A name is looked up once, and refused if any of its addresses is.
    pub async fn resolve(&self, destination: &Destination) -> Result<Addresses, Refusal> {
        let found = match destination {
            Destination::Address(ip) => vec![*ip],
            Destination::Name(name) => {
                let found = self.look_up(name.as_str(), STEP_TIMEOUT).await;
                found.ok_or(Refusal::NoName)?
            }
        };
        let on_link = timeout(STEP_TIMEOUT, on_link::networks())
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| {
                tracing::warn!(%error, "the exit cannot read the routes, so it goes nowhere");
                Refusal::Forbidden
            })?;
        let needs_no_translator = found
            .iter()
            .all(|&ip| ip.is_ipv4() && source_ip::towards(ip).is_some());
        let prefixes = if needs_no_translator {
            Prefixes::default()
        } else {
            self.prefixes(&on_link).await
        };
        let surroundings = Surroundings {
            own: self.host.own_ips(),
            on_link,
            prefixes,
            source_for: source_ip::towards,
        };
        surroundings.select(found)
    }

    /// With a final dot, the system's resolver does not try the home's own domain. But it then
    /// misses the entries of the hosts file too.
    async fn look_up(&self, name: &str, within: Duration) -> Option<Vec<IpAddr>> {
        let hosts = tokio::fs::read(HOSTS_FILE).await.unwrap_or_default();
        let listed = listed_in(&String::from_utf8_lossy(&hosts), name);
        if !listed.is_empty() {
            return Some(listed);
        }
        let absolute = format!("{name}.");
        timeout(within, self.host.resolve(&absolute))
            .await
            .ok()?
            .ok()
    }

    async fn prefixes(&self, on_link: &[IpNet]) -> Prefixes {
        let mut last = self.probe.lock().await;
        last.take_if(|probe| probe.on_link != on_link);
        if let Some(probe) = last.as_ref().filter(|it| it.at.elapsed() < PROBE_LIFETIME) {
            return probe.prefixes.clone();
        }
        let prefixes = match self.look_up(nat64::PROBE_NAME, PROBE_TIMEOUT).await {
            Some(answers) => Prefixes::from_probe(&answers),
            // One lost answer must not hide a translator.
            None => last.take().map(|it| it.prefixes).unwrap_or_default(),
        };
        *last = Some(Probe {
            at: Instant::now(),
            on_link: on_link.to_vec(),
            prefixes: prefixes.clone(),
        });
        prefixes
    }
}

impl Surroundings {
    fn select(&self, mut found: Vec<IpAddr>) -> Result<Addresses, Refusal> {
        // DNS64 cannot help a client that names an IPv4 address.
        if !found.iter().any(|&ip| self.has_route(ip)) {
            let translated = found.iter().filter_map(|&ip| self.prefixes.synthesize(ip));
            found.extend(Vec::from_iter(translated));
        }
        let mut addresses = Addresses::default();
        for ip in found {
            let embedded = self.prefixes.embedded(ip);
            self.check(embedded.unwrap_or(ip))?;
            addresses.all.push(ip);
            addresses.all.extend(embedded);
            // A prefix comes from the DNS, so it must not open a range in which hosts can be.
            let is_safe = embedded.is_none() || nat64::is_reserved(ip) || self.check(ip).is_ok();
            if is_safe && self.has_route(ip) {
                addresses.to_dial.push(ip);
            }
        }
        addresses.to_dial = alternate(addresses.to_dial);
        Ok(addresses)
    }

    fn has_route(&self, ip: IpAddr) -> bool {
        (self.source_for)(ip).is_some()
    }

    fn check(&self, ip: IpAddr) -> Result<(), Refusal> {
        destination::check(ip, &self.own)?;
        if self.on_link.iter().any(|network| network.contains(&ip)) {
            return Err(Refusal::Forbidden);
        }
        // The mesh may listen on only some of this device's addresses.
        destination::check(ip, (self.source_for)(ip).as_slice())
    }
}

/// Lets the families take turns, so that a broken one costs only one attempt. RFC 8305 §4.
fn alternate(addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    let prefers_ipv4 = addresses.first().is_some_and(IpAddr::is_ipv4);
    let (preferred, mut others): (VecDeque<_>, _) = addresses
        .into_iter()
        .partition(|ip| ip.is_ipv4() == prefers_ipv4);
    let mut ordered = Vec::new();
    for ip in preferred {
        ordered.push(ip);
        ordered.extend(others.pop_front());
    }
    ordered.extend(others);
    ordered
}

/// The addresses that a hosts file has for a name.
fn listed_in(hosts: &str, name: &str) -> Vec<IpAddr> {
    let addresses = hosts.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_ascii_whitespace();
        let address = words.next()?;
        words.find(|word| word.eq_ignore_ascii_case(name))?;
        address.parse::<IpAddr>().ok()
    });
    addresses.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ips(text: &str) -> Vec<IpAddr> {
        Vec::from_iter(text.split_whitespace().map(|ip| ip.parse().unwrap()))
    }

    /// A network that has only IPv6, and whose resolver gives this answer to the probe.
    fn behind(probe: &str) -> Surroundings {
        Surroundings {
            own: ips("11.0.7.2"),
            on_link: vec!["12.0.0.0/16".parse().unwrap()],
            prefixes: Prefixes::from_probe(&ips(probe)),
            source_for: |ip| ip.is_ipv6().then(|| ips("2a00:7::2")[0]),
        }
    }

    #[test]
    fn a_translated_address_counts_as_the_one_inside() {
        for prefix in ["64:ff9b::", "64:ff9b:1::", "2a00:64::"] {
            let network = behind(&format!("{prefix}192.0.0.170"));
            let public = ips(&format!("{prefix}11.0.2.2"));
            for found in [public.clone(), ips("11.0.2.2")] {
                let addresses = network.select(found).unwrap();
                assert_eq!(addresses.to_dial, public);
                assert!(addresses.all.contains(&ips("11.0.2.2")[0]));
            }
            for inner in ["127.0.0.1", "192.168.1.1", "11.0.7.1", "12.0.3.4"] {
                let found = ips(&format!("11.0.2.2 {prefix}{inner}"));
                assert_eq!(network.select(found).err(), Some(Refusal::Forbidden));
            }
        }
    }

    #[test]
    fn only_the_well_known_prefix_needs_no_probe() {
        assert!(behind("").select(ips("64:ff9b::11.0.2.2")).is_ok());
        assert!(behind("").select(ips("64:ff9b::10.0.2.2")).is_err());
        assert!(behind("").select(ips("64:ff9b:1::11.0.2.2")).is_err());
    }

    #[test]
    fn a_forged_prefix_opens_no_forbidden_range() {
        for prefix in ["fd00::", "fe80::", "::ffff:", "2a00:7::"] {
            let network = behind(&format!("{prefix}192.0.0.170"));
            let found = ips(&format!("{prefix}11.0.2.2"));
            assert!(network.select(found).unwrap().to_dial.is_empty());
        }
    }

    #[test]
    fn the_families_take_turns() {
        assert_eq!(
            alternate(ips("2a00::1 2a00::2 2a00::3 11.0.0.1")),
            ips("2a00::1 11.0.0.1 2a00::2 2a00::3")
        );
        assert_eq!(
            alternate(ips("11.0.0.1 11.0.0.2 2a00::1 2a00::2 2a00::3")),
            ips("11.0.0.1 2a00::1 11.0.0.2 2a00::2 2a00::3")
        );
    }

    #[test]
    fn the_hosts_file_has_aliases_and_comments() {
        let hosts = "11.0.0.1\tb.org A.org\n11.0.0.2 b.org # a.org\nbad a.org\n\n2a00::1 a.org\r\n";
        assert_eq!(listed_in(hosts, "a.org"), ips("11.0.0.1 2a00::1"));
    }
}
