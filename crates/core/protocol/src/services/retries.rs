//! How a visit to a keeper or edge fails, and when the next attempt follows.

use core::time::Duration;
use pocketmesh_types::rental::HOUR;

/// How a visit to a denied keeper or edge ends. It never reaches the driver.
pub(super) const DENIED: &str =
    "you have denied it, or the mesh has removed it: see `pocketmesh deny list`";

/// The pause after a first failure. It doubles, up to the usual hour.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The pause after this many attempts in vain.
pub(super) fn backoff(failures: u32) -> Duration {
    RETRY_AFTER.saturating_mul(1 << failures.min(16)).min(HOUR)
}
