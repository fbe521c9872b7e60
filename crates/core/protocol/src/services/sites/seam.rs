//! The inputs, effects, timers and records of sites.

use super::dues::Dues;
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{
    Hash, PeerId, UnixTime,
    rental::HOUR,
    site::{Edge, EdgePrices, Offer, Outline, SiteName, Verdict},
};
use serde::{Deserialize, Serialize};

/// The owner's settings for both sides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// What this device asks as an edge. A site keeps its first prices.
    pub prices: EdgePrices,
    pub prices_max: EdgePrices,
    /// An edge that fails for this long is replaced.
    pub patience: Duration,
}

impl Default for Terms {
    fn default() -> Self {
        // The rent is that of a keeper. The fee, and the tenfold, are *guesses*.
        Self {
            prices: EdgePrices { rent: 50, fee: 500 },
            prices_max: EdgePrices {
                rent: 500,
                fee: 5000,
            },
            patience: HOUR,
        }
    }
}

/// What the driver reports about sites.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    Terms(Terms),
    /// What this edge has of a site: at the start, and after each change.
    Held(SiteName, Option<Holding>),
    /// A peer has shown us a head, as the publisher does in each visit.
    Asked(SiteName, PeerId),
    /// How an own site stands. `None` if this device no longer acts for it.
    Outlined(SiteName, Option<Outline>),
    /// Answers [`Effect::RequestQuotes`].
    Quotes(SiteName, Vec<(PeerId, Offer)>),
    /// An offer has come by itself.
    Volunteered(SiteName, PeerId, Offer),
    /// Answers [`Effect::Visit`].
    Visited(SiteName, PeerId, Verdict),
    /// The owner wants all edges visited now.
    Check(SiteName),
}

/// What the driver is to do about sites.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Ask other peers for their offers.
    RequestQuotes(SiteName),
    /// Sign and save the second list as the roster, if that still is the first.
    Enrol(SiteName, Vec<Edge>, Vec<Edge>),
    /// Show an edge the head, and challenge it with this seed.
    Visit(SiteName, PeerId, Hash),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Sales,
    Publisher(SiteName),
}

/// Each record replaces the one before it about the same thing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    Sale(SiteName, Option<Sale>),
    Tab(SiteName, PeerId, Option<Tab>),
}

nest!(Sites: Input, Timer, Record);

/// A site in whose roster this edge has a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holding {
    pub publisher: PeerId,
    /// `None` while readers cannot get it here.
    pub bytes: Option<u64>,
}

/// One site at this edge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sale {
    pub publisher: PeerId,
    pub prices: EdgePrices,
    pub(super) unpaid: [u64; 2],
    pub last_paid: Option<UnixTime>,
}

/// One edge of one site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tab {
    /// Those of its first passed challenge.
    pub prices: Option<EdgePrices>,
    /// Since it has last passed one.
    pub(super) dues: Dues,
    pub passed: Option<UnixTime>,
    pub failing_since: Option<UnixTime>,
    pub struck_off: Option<UnixTime>,
}
