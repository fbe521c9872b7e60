//! The owner's sites, and this device as an edge. specs/protocol/sites.md.

use pocketmesh_api::{
    Blob, Finding,
    endpoint::{DIAL, Endpoint, Json, SUBMIT, Upload},
    transfer::Transfer,
};
use pocketmesh_types::{
    Output, PeerId, UnixTime,
    factors::Requirements,
    site::{Domain, EdgePrices, SiteName, SitePatterns},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const GET_SITES: Endpoint<(), Sites> =
    Endpoint::get("/v1/sites", "List published and opened sites").within(SUBMIT);
pub const STAGE_SITE: Endpoint<Json<Vec<Output>>, Vec<Output>> = Endpoint::post(
    "/v1/sites/stage",
    "Find out which blobs of a site need uploading",
)
.within(SUBMIT);
pub const PUT_SITE_BLOB: Endpoint<Upload, Blob> =
    Endpoint::post("/v1/sites/blob", "Upload a staged blob").within(Duration::MAX);
/// It answers when the files are compressed and the head is on this disk. [`GET_SITES`] shows when
/// the edges have it.
pub const PUBLISH_SITE: Endpoint<Json<PublishSite>, SiteName> =
    Endpoint::post("/v1/sites", "Publish a site, or update it").within(Duration::MAX);
pub const LIST_SITE_FILES: Endpoint<Json<SiteName>, SiteFiles> =
    Endpoint::post("/v1/sites/files", "List the files of a published site");
pub const CHECK_SITE: Endpoint<Json<SiteName>, ()> =
    Endpoint::post("/v1/sites/check", "Start a check of a site's edges");
pub const ROLL_BACK_SITE: Endpoint<Json<SiteName>, ()> = Endpoint::post(
    "/v1/sites/rollback",
    "Roll a site back to its previous version",
)
.within(Duration::MAX);
pub const REMOVE_SITE: Endpoint<Json<SiteName>, ()> =
    Endpoint::post("/v1/sites/remove", "Unpublish a site");
pub const RESTORE_SITE: Endpoint<Json<RestoreSite>, SiteName> = Endpoint::post(
    "/v1/sites/restore",
    "Restore a site from the site recovery phrase",
)
.within(Duration::MAX);
pub const OPEN_SITE: Endpoint<Json<SiteName>, OpenedSite> =
    Endpoint::post("/v1/sites/open", "Serve any site on loopback, verified").within(DIAL);
pub const CLOSE_SITE: Endpoint<Json<SiteName>, ()> =
    Endpoint::post("/v1/sites/close", "Stop serving a site on loopback");
pub const GET_EDGE: Endpoint<(), EdgeStatus> =
    Endpoint::get("/v1/edge", "Show what this device serves in public").within(SUBMIT);

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Sites {
    pub own: Vec<Site>,
    pub opened: Vec<OpenedSite>,
    /// Absent unless a site is being restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restoring: Option<Transfer>,
}

/// A site that this device publishes, with the last known state of its edges.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Site {
    pub label: String,
    pub name: SiteName,
    pub published: UnixTime,
    /// Whether it is listed only until its edges have heard of its removal.
    pub is_removed: bool,
    pub files: u64,
    /// The billed size in bytes. Each file is rounded up to 4 KiB.
    pub bytes: u64,
    /// The number of earlier versions available for a rollback.
    pub earlier: u32,
    pub wanted: u32,
    pub edges: Vec<SiteEdge>,
    /// The links to hand out: one for each domain that has HTTPS, or else the best other one.
    #[serde(default)]
    pub links: Vec<String>,
    /// What the daemon has noticed in the last publication or rollback since its start.
    #[serde(default)]
    pub notes: Vec<String>,
    pub is_visiting: bool,
    /// Whether the daemon is looking for more edges.
    pub is_searching: bool,
    /// How much of the site has reached its edges. Absent unless they are fetching it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<Transfer>,
    pub findings: Vec<Finding>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SiteEdge {
    pub peer: PeerId,
    pub url: String,
    /// A URL on this edge that sends readers to their nearest edge.
    pub near_url: String,
    pub state: EdgeState,
    pub reason: Option<String>,
    /// The bytes that the edge has yet to download.
    pub left: u64,
    pub prices: Option<EdgePrices>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EdgeState {
    /// The edge has not been checked since the current version was published.
    Unasked,
    Fetching,
    /// The edge has passed a check of the current version.
    Serving,
    Failing,
}

/// What an update of an own site would replace.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SiteFiles {
    pub paths: Vec<String>,
    /// The first 256 bytes of `index.html`.
    pub front: Option<String>,
}

/// A request to publish or update a site. Omitted fields keep their values.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishSite {
    pub label: String,
    /// Up to 64 lists of files, in the form of specs/protocol/blobs.md §5.
    pub trees: Vec<Output>,
    pub spa: Option<bool>,
    pub edges: Option<u8>,
    /// The only peers that may be edges. Empty for any.
    pub chosen: Option<Vec<PeerId>>,
    /// The requirements for edges that belong to strangers.
    pub require: Option<Requirements>,
    /// The domains at which the fleet's edges serve the site. Empty for none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domains: Option<Vec<Domain>>,
    /// Drops the hashed files of earlier versions at once. It holds for this publication only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fresh: Option<bool>,
    /// What has chosen the files. The daemon only saves it, for the next `site publish`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patterns: Option<SitePatterns>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreSite {
    pub label: String,
    pub words: String,
}

/// A site that this daemon verifies for its owner's browser.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct OpenedSite {
    pub name: SiteName,
    pub url: String,
    /// The edges that have sent wrong bytes since the daemon started.
    pub liars: Vec<PeerId>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct EdgeStatus {
    pub is_on: bool,
    /// The address on which the edge listens. Absent while the port is closed.
    pub listens: Option<String>,
    pub space: u64,
    pub used: u64,
    pub sites: Vec<HostedSite>,
    #[serde(default)]
    pub certificates: Vec<EdgeCertificate>,
    /// Names of sites, and hashes of files.
    pub denied: Vec<String>,
    pub findings: Vec<Finding>,
}

/// A certificate that this edge has or wants.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct EdgeCertificate {
    /// Its domain, or the file of `edge.cert`.
    pub name: String,
    /// When the certificate expires. Absent until it is issued.
    pub expires: Option<UnixTime>,
}

/// A site that the owner of this edge has accepted.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct HostedSite {
    pub name: SiteName,
    pub url: String,
    #[serde(default)]
    pub domains: Vec<Domain>,
    /// Whether the site's publisher has hired this edge.
    pub is_hired: bool,
    /// The time of the version that readers get. Absent if they get none.
    pub published: Option<UnixTime>,
    pub obstacle: Option<String>,
    pub bytes: u64,
    pub prices: Option<EdgePrices>,
    pub last_paid: Option<UnixTime>,
    /// Requests and bytes served since the daemon started. They do not affect payment.
    pub hits: u64,
    pub sent: u64,
}
