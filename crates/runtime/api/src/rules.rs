//! What the owner's rules allow. specs/protocol/device.md.

use crate::Finding;
use crate::endpoint::{DIAL, Endpoint, Json};
use pocketmesh_types::{UnixTime, mode::Mode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const CHECK_RULES: Endpoint<(), Rules> = Endpoint::post(
    "/v1/rules/check",
    "Read the configuration and the sensors again",
)
.within(DIAL);

/// Saves the mode, and then answers like [`CHECK_RULES`].
pub const SET_MODE: Endpoint<Json<SetMode>, Rules> =
    Endpoint::post("/v1/rules/mode", "Set when the device works for others").within(DIAL);

/// What the owner's rules allow at one moment, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rules {
    pub mode: Mode,
    /// When the mode ends, if it does.
    pub until: Option<UnixTime>,
    /// Why the device accepts no work from others. `None` if the rules allow work.
    pub paused: Option<Finding>,
    /// Whether the device connects to others only while its owner needs them.
    pub offline: bool,
    /// The rules that are switched on.
    pub checks: Vec<RuleCheck>,
    /// The bytes sent and received today.
    pub traffic_today: u64,
    /// Why the daemon ignores the current `config.toml`, and keeps its old settings.
    pub config_error: Option<String>,
    /// Changed settings that take effect only at the next start.
    pub needs_restart: Vec<String>,
}

/// One rule, beside what the device measures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RuleCheck {
    /// Its key in the section `[rules]`.
    pub setting: String,
    /// The rule in words.
    pub rule: String,
    /// The current value in words. `None` if no sensor provides it.
    pub now: Option<String>,
    /// Whether this rule keeps the device from working for others now.
    pub blocks: bool,
}

/// The request to change the mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMode {
    pub mode: Mode,
    /// After this time, the last mode without a duration holds again.
    pub duration_ms: Option<u64>,
}
