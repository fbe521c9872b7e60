//! Proxies through other peers, and this device as an exit. specs/protocol/exit.md.
//!
//! No request turns an exit on, or widens it.

use pocketmesh_api::{
    endpoint::{DIAL, Endpoint, Json, Lines},
    transfer::Transfer,
};
use pocketmesh_types::{
    PeerId, PerGib,
    factors::{Place, Requirements},
    site::Domain,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const LINE_BYTES_MAX: usize = 256 << 10;

/// The port is open until the caller hangs up.
pub const RUN_PROXY: Endpoint<Json<RunProxy>, Lines<ProxyEvent, LINE_BYTES_MAX>> =
    Endpoint::post("/v1/proxy", "Serve a proxy on loopback, through one exit").within(DIAL);
/// The port, the password, the exit and the price stay the same after each restart.
pub const KEEP_PROXY: Endpoint<Json<RunProxy>, ProxyPort> = Endpoint::post(
    "/v1/proxies",
    "Serve a proxy from now on, also after a restart",
)
.within(DIAL);
pub const LIST_PROXIES: Endpoint<(), Vec<ProxyStatus>> =
    Endpoint::get("/v1/proxies", "List the proxies and forwards");
pub const STOP_PROXY: Endpoint<Json<StopProxy>, ()> =
    Endpoint::post("/v1/proxies/stop", "Close and forget a kept proxy");

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RunProxy {
    /// The local port. 0 picks a free one.
    pub port: u16,
    /// The exit to use. If it is omitted, the daemon chooses one by `require`, which must not be
    /// empty.
    pub via: Option<PeerId>,
    pub require: Requirements,
    /// A domain that the exit must allow.
    pub to: Option<Domain>,
    /// Forwards to the port that `via` has exposed under this name, instead.
    pub forward: Option<String>,
    /// Whether clients need a password. The first line of the response contains it.
    pub password: bool,
}

/// A line of [`RUN_PROXY`].
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProxyEvent {
    /// The first line.
    Listening(ProxyPort),
    Refused {
        to: String,
        reason: String,
    },
    /// Nothing has happened for some seconds.
    Quiet,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProxyPort {
    pub port: u16,
    pub password: Option<String>,
    pub exit: PeerId,
    pub place: Place,
    pub price: PerGib,
    /// The domains that the exit allows, on port 443. Absent for any public address.
    pub only: Option<Vec<Domain>>,
    /// For how many days the exit keeps its connection log.
    pub log_days: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StopProxy {
    pub port: u16,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ProxyStatus {
    /// The port, exit and price with which the proxy started.
    pub listening: ProxyPort,
    /// The exposed port to which it leads, if it is a forward.
    pub forward: Option<String>,
    /// Whether it outlasts a restart. Otherwise it ends with its request.
    pub is_kept: bool,
    /// Why the daemon cannot listen on the port. It keeps trying.
    pub bind_error: Option<String>,
    pub connections: u64,
    /// The connections that wait for the exit to come back.
    pub interrupted: u64,
    /// The bytes sent and received since the daemon started.
    pub transfer: Transfer,
    /// The last target that was not reached, and why.
    pub last_refusal: Option<String>,
}

/// The exit's part of the daemon's status.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct InStatus {
    #[serde(default)]
    pub exit: ExitStatus,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExitStatus {
    pub is_on: bool,
    /// The peers outside the fleet that may connect to any public address.
    pub friends: Vec<PeerId>,
    /// The domains that any peer may connect to.
    pub domains: Vec<Domain>,
    /// The ports that the fleet can reach, even while the exit is off.
    pub exposed: BTreeMap<String, u16>,
}
