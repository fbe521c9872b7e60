//! Receives the bytes of an object or a part, and checks all that the client states about them.

use crate::{
    Result,
    guard::{BODY_BYTES_MAX, text},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use futures::TryStreamExt;
use hyper::HeaderMap;
use pocketmesh_storage::{Draft, Entry, Locker};
use s3s::{S3Error, S3Request, checksum::ChecksumHasher, dto::StreamingBlob, s3_error};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

const READ_TIMEOUT: Duration = Duration::from_secs(300);
/// Every keeper has the headers of all objects. S3 allows 2 KiB of a user's own.
const HEADERS_BYTES_MAX: usize = 4 << 10;
const KEPT_HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];
pub const DEFAULT_TYPE: &str = "application/octet-stream";

/// The headers that are stored with an object.
pub fn kept_headers(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    let mut kept = BTreeMap::new();
    for name in headers.keys().map(|name| name.as_str()) {
        let mut value = text(headers, name).unwrap_or_default().to_owned();
        if name == "content-encoding" {
            value =
                Vec::from_iter(value.split(',').filter(|it| it.trim() != "aws-chunked")).join(",");
        }
        let is_default = value.is_empty() || (name == "content-type" && value == DEFAULT_TYPE);
        if name.starts_with("x-amz-meta-") || (KEPT_HEADERS.contains(&name) && !is_default) {
            kept.insert(name.to_owned(), value.trim().to_owned());
        }
    }
    if kept
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum::<usize>()
        > HEADERS_BYTES_MAX
    {
        return Err(s3_error!(
            MetadataTooLarge,
            "the headers of an object have at most 4 KiB"
        )
        .into());
    }
    Ok(kept)
}

/// Writes a body into a draft, and verifies its length and checksums.
pub async fn receive<T>(
    locker: &Arc<Locker>,
    request: &S3Request<T>,
    body: Option<StreamingBlob>,
) -> Result<(Draft, Entry)> {
    let headers = &request.headers;
    let stated = text(headers, "x-amz-decoded-content-length").or(text(headers, "content-length"));
    let stated: Option<u64> = stated.and_then(|len| len.parse().ok());
    let mut hasher = hasher_for(headers);
    let mut draft = Draft::new(locker);
    let mut len = 0;
    if let Some(mut body) = body {
        while let Some(bytes) = timeout(READ_TIMEOUT, body.try_next())
            .await
            .map_err(|_| s3_error!(RequestTimeout))?
            .map_err(broken)?
        {
            len += bytes.len() as u64;
            if len > BODY_BYTES_MAX {
                return Err(s3_error!(EntityTooLarge).into());
            }
            hasher.update(&bytes);
            draft = draft.write(&bytes).await?;
        }
    }
    // `s3s` takes a body that ends between two chunks for complete.
    if stated.is_some_and(|stated| stated != len) {
        return Err(s3_error!(IncompleteBody).into());
    }
    let (draft, entry) = draft.finish().await?;
    let md5 = BASE64_STANDARD.encode(hex::decode(&entry.etag).unwrap_or_default());
    let sums = hasher.finalize();
    let trailers = request
        .trailing_headers
        .as_ref()
        .and_then(|it| it.take())
        .unwrap_or_default();
    for (name, found) in [
        (
            "content-md5",
            headers.contains_key("content-md5").then_some(md5),
        ),
        ("x-amz-checksum-crc32", sums.checksum_crc32),
        ("x-amz-checksum-crc32c", sums.checksum_crc32c),
        ("x-amz-checksum-crc64nvme", sums.checksum_crc64nvme),
        ("x-amz-checksum-sha1", sums.checksum_sha1),
        ("x-amz-checksum-sha256", sums.checksum_sha256),
    ] {
        if found.as_deref() != text(headers, name).or(text(&trailers, name)) {
            return Err(s3_error!(BadDigest, "the bytes do not match {}", name).into());
        }
    }
    Ok((draft, entry))
}

fn hasher_for(headers: &HeaderMap) -> ChecksumHasher {
    let is_stated = |kind: &str| {
        let name = format!("x-amz-checksum-{kind}");
        headers.contains_key(&name)
            || text(headers, "x-amz-trailer").is_some_and(|it| it.eq_ignore_ascii_case(&name))
    };
    ChecksumHasher {
        crc32: is_stated("crc32").then(Default::default),
        crc32c: is_stated("crc32c").then(Default::default),
        crc64nvme: is_stated("crc64nvme").then(Default::default),
        sha1: is_stated("sha1").then(Default::default),
        sha256: is_stated("sha256").then(Default::default),
    }
}

fn broken(error: s3s::StdError) -> S3Error {
    s3_error!(
        InvalidRequest,
        "the body is cut, malformed or not the signed one: {}",
        error
    )
}
