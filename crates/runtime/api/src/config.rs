//! The settings of `config.toml`, one by one.

use crate::endpoint::{Endpoint, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const LIST_SETTINGS: Endpoint<(), Configuration> =
    Endpoint::get("/v1/config", "List the settings");

/// Checks, saves and applies the change. An invalid one leaves the file as it was.
pub const CHANGE_SETTING: Endpoint<Json<ChangeSetting>, Configuration> =
    Endpoint::post("/v1/config", "Change one setting");

/// One setting. Values are written as a person types them: as in TOML, but a text has no quotes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Setting {
    /// The full key, such as `rules.run_on_batteries`.
    pub key: String,
    /// The value in the file, if there is one.
    pub value: Option<String>,
    /// The default value. Absent if the setting is off by default, or if the default depends on the
    /// device.
    pub default: Option<String>,
    /// A valid value.
    pub example: String,
    /// The description of the setting. Related settings share one.
    pub help: String,
}

/// A request to change one setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeSetting {
    pub key: String,
    /// The new value, in the format of a `Setting`. Omit it to restore the default.
    pub value: Option<String>,
}

/// All settings of a daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Configuration {
    /// In the order of the file.
    pub settings: Vec<Setting>,
    /// The keys whose new values take effect only at the next start.
    pub needs_restart: Vec<String>,
}
