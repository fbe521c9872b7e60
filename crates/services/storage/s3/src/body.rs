//! Receives the bytes of an object or a part, and checks all that the client states about them.

use crate::{
    Result,
    checksum::{self, Algorithm, Checksums},
    guard::{BODY_BYTES_MAX, text},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use futures::TryStreamExt;
use hyper::HeaderMap;
use pocketmesh_storage::{Draft, Entry, Locker};
use s3s::{S3Error, S3Request, dto::StreamingBlob, s3_error};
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

/// Writes a body into a draft, and verifies its length and checksums. The entry has these, and also
/// the `wanted` one.
pub async fn receive<T>(
    locker: &Arc<Locker>,
    request: &S3Request<T>,
    body: Option<StreamingBlob>,
    wanted: Option<Algorithm>,
) -> Result<(Draft, Entry)> {
    let headers = &request.headers;
    let stated = text(headers, "x-amz-decoded-content-length").or(text(headers, "content-length"));
    let stated: Option<u64> = stated.and_then(|len| len.parse().ok());
    let mut algorithms = Algorithm::all_in(headers)?;
    algorithms.extend(wanted);
    let mut hasher = checksum::hasher(&algorithms);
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
    let checksums = Checksums::from(hasher);
    checksums.verify(&Checksums::stated(headers))?;
    checksums.verify(&trailing(request)?)?;
    let (draft, mut entry) = draft.finish().await?;
    verify_md5(headers, &hex::decode(&entry.etag).unwrap_or_default())?;
    checksums.store(&mut entry);
    Ok((draft, entry))
}

/// The checksum after a body. It must be the announced one, and the only trailer.
fn trailing<T>(request: &S3Request<T>) -> Result<Checksums> {
    let trailers = request.trailing_headers.as_ref().and_then(|it| it.take());
    let trailers = trailers.unwrap_or_default();
    let announced = text(&request.headers, "x-amz-trailer").map(str::to_ascii_lowercase);
    let names = trailers.iter().map(|(name, _)| name.as_str());
    if !names.eq(announced.as_deref()) {
        return Err(s3_error!(BadDigest, "the trailers do not match x-amz-trailer").into());
    }
    Ok(Checksums::stated(&trailers))
}

pub fn verify_md5(headers: &HeaderMap, digest: &[u8]) -> Result<()> {
    let digest = BASE64_STANDARD.encode(digest);
    if headers
        .get_all("content-md5")
        .iter()
        .any(|stated| *stated != digest)
    {
        return Err(s3_error!(BadDigest, "the bytes do not match content-md5").into());
    }
    Ok(())
}

fn broken(error: s3s::StdError) -> S3Error {
    s3_error!(
        InvalidRequest,
        "the body is cut, malformed or not the signed one: {}",
        error
    )
}
