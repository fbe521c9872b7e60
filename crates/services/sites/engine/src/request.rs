//! What a peer asks about a site, over a stream. specs/protocol/sites.md §2.

use crate::Head;
use pocketmesh_io::{Framing, STALL_TIMEOUT, Width};
use pocketmesh_types::site::{Offer, SiteName};
use pocketmesh_wire::Signed;
use serde::{Deserialize, Serialize};

/// The framing of the request and its answer.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: 64 << 10,
    timeout: Some(STALL_TIMEOUT),
};

/// The first message of a stream, and its only request.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub name: SiteName,
    pub ask: Ask,
}

/// The operation that a peer requests.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Returns an `Option<EdgeStatus>`.
    Look,
    /// Offers a newer head. The edge answers as to `Look`, after a short wait for the head's files.
    Show(Box<Signed<Head>>),
    /// Tells the publisher that the sender has accepted the site. There is no answer.
    Volunteer,
    /// The rest of the stream is the exchange of blobs.
    Blobs,
}

/// An edge's answer about a site that its owner has accepted.
#[derive(Serialize, Deserialize)]
pub struct EdgeStatus {
    /// The newest head that the edge has put in force.
    pub head: Option<Signed<Head>>,
    pub offer: Offer,
    /// The bytes that it still has to fetch.
    pub left: u64,
    /// Why it does not serve the whole site, for people.
    pub obstacle: Option<String>,
}
