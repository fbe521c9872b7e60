//! The wall clock. It may jump, so it dates things and never measures a span.

use pocketmesh_types::{UnixTime, rental::DAY};
use std::time::SystemTime;

/// The present time. A clock that is set before 1970 gives zero.
pub fn now() -> UnixTime {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    UnixTime(since.as_millis() as u64)
}

/// The whole days since 1970, in UTC.
pub fn day_of(time: UnixTime) -> u64 {
    time.0 / DAY.as_millis() as u64
}
