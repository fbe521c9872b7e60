//! Who may go where. specs/protocol/exit.md §1.

use crate::{Consent, Destination, IpRange, Refusal, Terms, log, request::Target};
use pocketmesh_types::{PeerId, PerGib, Prefix, site::Domain};
use std::net::IpAddr;

const HTTPS: u16 = 443;

/// The consent, with the settings and rules that narrow it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    pub consent: Consent,
    pub price: PerGib,
    /// Bytes a day, in both directions together.
    pub per_friend: u64,
    pub per_stranger: u64,
    pub is_paused: bool,
    /// The ranges that the owner refuses, besides those that every exit does.
    pub refuse: Vec<IpRange>,
}

/// What the daemon knows of a peer.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub peer: PeerId,
    pub prefix: Option<Prefix>,
    pub is_member: bool,
    /// Whether the owner's lists and `provide.private` let it be served.
    pub is_admitted: bool,
    /// Whether the deny list shuts it out. That wins over every consent.
    pub is_denied: bool,
}

/// A target that the policy allows. Its addresses are still to be checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    Exposed(u16),
    Anywhere(Destination, u16),
    /// Only with TLS, under this name.
    Listed(Domain, u16),
}

impl Policy {
    /// Whether the client is a member or a named friend, and so no stranger.
    pub(crate) fn knows(&self, client: &Client) -> bool {
        client.is_member || self.consent.friends.contains(&client.peer)
    }

    /// Whether one of these addresses is in a range that the owner refuses.
    pub(crate) fn refuses_any(&self, addresses: &[IpAddr]) -> bool {
        addresses
            .iter()
            .any(|ip| self.refuse.iter().any(|range| range.contains(ip)))
    }

    pub(crate) fn price_for(&self, client: &Client) -> PerGib {
        if client.is_member {
            PerGib(0)
        } else {
            self.price
        }
    }

    fn admit(&self, client: &Client) -> Result<(), Refusal> {
        let has_any = self.knows(client) || !self.consent.domains.is_empty();
        let is_served = !client.is_denied && (client.is_member || client.is_admitted);
        match self.consent.is_on && has_any && is_served {
            // Those who may not use it do not learn that it is on.
            false => Err(Refusal::Off),
            true if self.is_paused => Err(Refusal::Paused),
            true => Ok(()),
        }
    }

    pub(crate) fn terms(&self, client: &Client, exposed: Option<String>) -> Result<Terms, Refusal> {
        match exposed {
            Some(name) => drop(self.route(client, &Target::Exposed(name))?),
            None => self.admit(client)?,
        }
        let only = (!self.knows(client)).then(|| self.consent.domains.iter().cloned().collect());
        Ok(Terms {
            price: self.price_for(client),
            only,
            log_days: log::DAYS,
        })
    }

    pub(crate) fn route(&self, client: &Client, target: &Target) -> Result<Route, Refusal> {
        let (host, port) = match target {
            Target::Internet { host, port } => (host, *port),
            Target::Exposed(wanted) => {
                let found = self
                    .consent
                    .exposed
                    .iter()
                    .find(|(name, port)| *name == wanted || port.to_string() == *wanted);
                let (_, &port) = found
                    .filter(|_| client.is_member && !client.is_denied)
                    .ok_or(Refusal::NotExposed)?;
                return if self.is_paused {
                    Err(Refusal::Paused)
                } else {
                    Ok(Route::Exposed(port))
                };
            }
        };
        self.admit(client)?;
        match Destination::parse(host, port)? {
            any if self.knows(client) => Ok(Route::Anywhere(any, port)),
            Destination::Name(name) if port == HTTPS && self.consent.domains.contains(&name) => {
                Ok(Route::Listed(name, port))
            }
            _ => Err(Refusal::NotListed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_wins_over_every_consent() {
        let policy = Policy {
            consent: Consent {
                is_on: true,
                friends: [PeerId([1; 32])].into(),
                domains: ["example.org".parse().unwrap()].into(),
                exposed: [("ssh".into(), 22)].into(),
            },
            ..Policy::default()
        };
        let site = Target::Internet {
            host: "example.org".into(),
            port: HTTPS,
        };
        let port = Target::Exposed("ssh".into());
        // A friend, a stranger and a member.
        for (name, is_member) in [(1, false), (2, false), (3, true)] {
            let mut client = Client {
                peer: PeerId([name; 32]),
                prefix: None,
                is_member,
                is_admitted: true,
                is_denied: false,
            };
            assert!(policy.route(&client, &site).is_ok());
            assert_eq!(policy.route(&client, &port).is_ok(), is_member);
            client.is_denied = true;
            assert_eq!(policy.route(&client, &site), Err(Refusal::Off));
            assert_eq!(policy.route(&client, &port), Err(Refusal::NotExposed));
            assert_eq!(policy.terms(&client, None), Err(Refusal::Off));
        }
    }
}
