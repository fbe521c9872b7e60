//! `If-Match` and its siblings, in the order of RFC 9110 §13.2.2.

use crate::{Result, guard::text, timestamp};
use hyper::{HeaderMap, header::ETAG};
use pocketmesh_storage::File;
use s3s::{
    S3Error,
    dto::{Timestamp, TimestampFormat},
    s3_error,
};

/// What a request does with the object that its conditions are about.
#[derive(Clone, Copy, PartialEq)]
pub enum Use {
    Read,
    Write,
    Copy,
}

/// Fails with S3's error unless `file` meets the conditions. `None` is a missing object.
pub fn check(headers: &HeaderMap, purpose: Use, file: Option<&File>) -> Result<()> {
    let prefix = if purpose == Use::Copy {
        "x-amz-copy-source-"
    } else {
        ""
    };
    let header = |name: &str| text(headers, &format!("{prefix}{name}"));
    let Some(file) = file else {
        return header("if-match").map_or(Ok(()), |_| Err(s3_error!(NoSuchKey).into()));
    };
    let matches = |name| {
        let mut tags = header(name)?
            .split(',')
            .map(|tag| tag.trim().trim_matches('"'));
        Some(tags.any(|tag| tag == "*" || tag == file.entry.etag))
    };
    let is_unchanged = |name| {
        let since = Timestamp::parse(TimestampFormat::HttpDate, header(name)?).ok()?;
        Some(timestamp(file.stored) <= since)
    };
    let is_other = matches("if-match").or(is_unchanged("if-unmodified-since")) == Some(false);
    let is_known = matches("if-none-match").or(is_unchanged("if-modified-since")) == Some(true);
    match (is_other, is_known) {
        (false, false) => Ok(()),
        (false, true) if purpose == Use::Read => Err(not_modified(file).into()),
        _ => Err(s3_error!(PreconditionFailed).into()),
    }
}

fn not_modified(file: &File) -> S3Error {
    let mut headers = HeaderMap::new();
    if let Ok(etag) = format!("\"{}\"", file.entry.etag).parse() {
        headers.insert(ETAG, etag);
    }
    let mut error = s3_error!(NotModified);
    error.set_headers(headers);
    error
}

/// `If-Range`: a download resumes only within the same object. A date cannot show that, because an
/// object may change twice in a second.
pub fn allows_range(headers: &HeaderMap, file: &File) -> bool {
    text(headers, "if-range").is_none_or(|tag| tag.trim_matches('"') == file.entry.etag)
}
