//! What a peer asks about a site, over a stream. specs/sites.md §2.

use crate::Head;
use pocketmesh_io::{Framing, Width};
use pocketmesh_storage::Signed;
use pocketmesh_types::site::{Offer, SiteName};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The framing of the request and its answer.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: 64 << 10,
    timeout: Some(Duration::from_secs(30)),
};

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub name: SiteName,
    pub ask: Ask,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    Look,
    /// Takes this head if it is newer. The answer waits a little for its files.
    Show(Box<Signed<Head>>),
    /// Tells the publisher that the sender has accepted the site. There is no answer.
    Volunteer,
    /// The rest of the stream is the exchange of blobs.
    Blobs,
}

/// What an edge says of a site. It says `None` of one that it has not accepted.
#[derive(Serialize, Deserialize)]
pub struct Standing {
    /// The newest head that it has carried out.
    pub head: Option<Signed<Head>>,
    pub offer: Offer,
    /// The bytes that it still has to fetch.
    pub left: u64,
    /// Why it does not serve the whole site, for people.
    pub obstacle: Option<String>,
}
