//! Who may go where. specs/exits.md §1.

use crate::{Destination, Refusal, Terms, log, request::Target};
use pocketmesh_types::{PeerId, PerGib, Prefix, site::Domain};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const HTTPS: u16 = 443;

/// What the owner has typed on this device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    pub is_on: bool,
    pub friends: BTreeSet<PeerId>,
    pub domains: BTreeSet<Domain>,
    /// Ports on loopback for the fleet. They need no exit.
    pub exposed: BTreeMap<String, u16>,
}

impl Consent {
    /// The length of each list. The domains travel in one answer.
    pub const ITEMS_MAX: usize = 200;
}

/// The consent, with the settings and rules that narrow it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    pub consent: Consent,
    pub price: PerGib,
    /// Bytes a day, in both directions together.
    pub per_friend: u64,
    pub per_stranger: u64,
    pub is_paused: bool,
}

/// What the daemon knows of a peer.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub peer: PeerId,
    pub prefix: Option<Prefix>,
    pub is_member: bool,
    /// Whether the owner's lists and `provide.private` let it be served.
    pub is_admitted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    Exposed(u16),
    Anywhere(Destination, u16),
    /// Only with TLS, under this name.
    Listed(Domain, u16),
}

impl Policy {
    pub(crate) fn knows(&self, client: &Client) -> bool {
        client.is_member || self.consent.friends.contains(&client.peer)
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
        match self.consent.is_on && has_any && (client.is_member || client.is_admitted) {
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
                    .filter(|_| client.is_member)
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
