//! The two things that an edge is paid for: byte-hours, and time.

use crate::{services::gauge::Gauge, settlement::Agreement};
use pocketmesh_types::{
    AgreementId, Hash, PeerId, PerGib, Service, UnitPrice, UnixTime,
    rental::HOUR,
    site::{EdgePrices, SiteName},
};
use serde::{Deserialize, Serialize};

const HOUR_MS: u64 = HOUR.as_millis() as u64;

/// The units of rent and fee that have come together, in the order of [`agreements`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Dues([Gauge; 2]);

impl Dues {
    /// From now on a site of these bytes is served, or none.
    pub fn run(&mut self, bytes: Option<u64>, now: UnixTime) {
        let [rent, fee] = &mut self.0;
        rent.set(bytes.unwrap_or(0), now);
        fee.set(bytes.map_or(0, |_| HOUR_MS), now);
    }

    pub fn take(&mut self, now: UnixTime) -> [u64; 2] {
        self.0.each_mut().map(|gauge| {
            gauge.read(now);
            core::mem::take(&mut gauge.units)
        })
    }
}

/// Those for rent and for the fee.
pub(super) fn agreements(name: SiteName, peer: PeerId) -> [Agreement; 2] {
    [Service::SiteRent, Service::Edge].map(|service| Agreement {
        peer,
        service,
        id: AgreementId(Hash(name.0)),
    })
}

pub(super) fn unit_prices(prices: EdgePrices) -> [UnitPrice; 2] {
    [
        PerGib(prices.rent).into(),
        UnitPrice {
            nano: prices.fee,
            per: HOUR_MS,
        },
    ]
}
