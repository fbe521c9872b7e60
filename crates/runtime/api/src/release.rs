//! Keeps a client from using the daemon of another release. specs/protocol/api.md §1.
//!
//! The client begins each path with its version. Another release knows no such path, so it refuses
//! the request before that has any effect, and the check costs no round trip.

use crate::status::STOP_DAEMON;
use axum::http::{HeaderName, HeaderValue, StatusCode, Uri};
use axum::response::Response;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Tells the daemon's own `not_found` from that of another release.
const CONFIRMATION: HeaderName = HeaderName::from_static("pocketmesh-version");

/// The path that the client asks for. A daemon of any release must stop when it is told to.
pub(crate) fn prefixed(path: &str) -> String {
    if path == STOP_DAEMON.path {
        path.into()
    } else {
        format!("/{VERSION}{path}")
    }
}

/// The plain target of a request, if it begins with this release's version.
pub(crate) fn stripped(target: &Uri) -> Option<Uri> {
    let target = target.to_string();
    let plain = target.strip_prefix('/')?.strip_prefix(VERSION)?;
    if !plain.starts_with('/') {
        return None;
    }
    plain.parse().ok()
}

/// Marks the answer to a request that has named this release.
pub(crate) fn confirm(response: &mut Response) {
    let version = HeaderValue::from_static(VERSION);
    response.headers_mut().insert(CONFIRMATION, version);
}

/// Whether the daemon has refused a [`prefixed`] path because it is of another release.
pub(crate) fn is_other(response: &Response) -> bool {
    response.status() == StatusCode::NOT_FOUND && !response.headers().contains_key(CONFIRMATION)
}
