//! Verifies an XML body, which `s3s` parses and then forgets.

use crate::{
    Result, body,
    checksum::{self, Algorithm, Checksums},
    honoured::unsupported,
};
use http_body_util::BodyExt;
use hyper::{Request, body::Incoming};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use s3s::{Body, S3Request, checksum::ChecksumHasher};
use std::{mem, sync::Arc};

/// The beginning of a body is kept up to this length.
const START_BYTES: usize = 4 << 10;

#[derive(Default)]
struct Seen {
    start: Vec<u8>,
    md5: Md5,
    others: ChecksumHasher,
}

/// Hashes the body while `s3s` reads it.
pub fn watch(mut request: Request<Incoming>) -> Request<Body> {
    // `verify` refuses an unknown algorithm.
    let algorithms = Algorithm::all_in(request.headers()).unwrap_or_default();
    let seen = Arc::new(Mutex::new(Seen {
        start: Vec::new(),
        md5: Md5::new(),
        others: checksum::hasher(&algorithms),
    }));
    request.extensions_mut().insert(Arc::clone(&seen));
    request.map(|body| {
        Body::http_body(body.map_frame(move |frame| {
            if let Some(bytes) = frame.data_ref() {
                let mut seen = seen.lock();
                let room = START_BYTES - seen.start.len();
                seen.start
                    .extend_from_slice(&bytes[..room.min(bytes.len())]);
                seen.md5.update(bytes);
                seen.others.update(bytes);
            }
            frame
        }))
    })
}

/// Like [`verify`], for a short body with only these elements. `s3s` skips children of the root
/// that it does not know.
pub fn verify_elements<T>(request: &S3Request<T>, known: &[&str]) -> Result<()> {
    let seen = request.extensions.get::<Arc<Mutex<Seen>>>();
    let start = seen.map(|it| it.lock().start.clone()).unwrap_or_default();
    if start.len() == START_BYTES {
        return Err(unsupported("so long a body").into());
    }
    for tag in String::from_utf8_lossy(&start).split('<').skip(1) {
        let name: String = tag.chars().take_while(|it| it.is_alphanumeric()).collect();
        if !name.is_empty() && !known.contains(&name.as_str()) {
            return Err(unsupported(&format!("the element {name}")).into());
        }
    }
    verify(request)
}

/// Fails unless the body matches all checksums of the request.
pub fn verify<T>(request: &S3Request<T>) -> Result<()> {
    Algorithm::all_in(&request.headers)?;
    verify_md5(request)?.verify(&Checksums::stated(&request.headers))
}

/// Fails unless the body matches `Content-MD5`. Returns its other checksums.
pub fn verify_md5<T>(request: &S3Request<T>) -> Result<Checksums> {
    if request.headers.contains_key("x-amz-trailer") {
        return Err(unsupported("a trailer after XML").into());
    }
    let seen = request.extensions.get::<Arc<Mutex<Seen>>>();
    let seen = seen
        .map(|it| mem::take(&mut *it.lock()))
        .unwrap_or_default();
    body::verify_md5(&request.headers, &seen.md5.finalize())?;
    Ok(seen.others.into())
}
