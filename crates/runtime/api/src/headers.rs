//! The headers and media types that both ends know.

use axum::http::{HeaderMap, HeaderName};

/// The header of a request that comes with a file in place of a body.
pub(crate) const PASSED_FILE: &str = "pocketmesh-passed-file";

/// The header that names the custodian.
pub(crate) const CUSTODIAN: HeaderName = HeaderName::from_static("pocketmesh-custodian");

pub(crate) const JSON: &str = "application/json";
pub(crate) const BYTES: &str = "application/octet-stream";

/// The value of a header. `None` if it is missing, is not text, or is there more than once.
pub fn only_header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?.to_str().ok()?;
    values.next().is_none().then_some(first)
}
