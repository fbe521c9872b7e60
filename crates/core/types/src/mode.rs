//! The owner's choice of when a device works for others. specs/protocol/device.md §4.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a device works for others, as `pocketmesh provide` sets it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// The device works unless it is too hot or has reached its daily data limit.
    Always,
    /// The device works when the owner's rules allow.
    #[default]
    Auto,
    /// The device returns its tasks immediately, and accepts no new ones.
    Never,
    /// The device completes its running tasks, and accepts no new ones.
    Finish,
}

impl Mode {
    /// The name on the command line and in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Auto => "auto",
            Self::Never => "never",
            Self::Finish => "finish",
        }
    }
}
