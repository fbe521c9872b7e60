//! A proxy as it is kept on disk.

use crate::api::ProxyPort;
use serde::{Deserialize, Serialize};

/// All that a proxy needs to start, even while its exit is away.
#[derive(Clone, Serialize, Deserialize)]
pub struct Plan {
    pub listening: ProxyPort,
    pub forward: Option<String>,
}
