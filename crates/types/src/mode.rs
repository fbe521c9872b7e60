//! The owner's choice of when a device works for others. specs/protocol/device.md §4.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a device works for others, as `pocketmesh provide` sets it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Unless it is too hot, or has used up its data for the day.
    Always,
    /// When the owner's rules allow it.
    #[default]
    Auto,
    /// It returns its tasks at once, and accepts no others.
    Never,
    /// It completes the tasks that it has begun, and accepts no others.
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
