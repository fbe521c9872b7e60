//! Refuses what `s3s` would buffer without a bound, and requests for other hosts.

use crate::document;
use hyper::{
    HeaderMap, Request,
    body::{Body as _, Incoming},
    header::{CONNECTION, CONTENT_TYPE, EXPECT, HOST, HeaderValue},
};
use s3s::{Body, HttpError, HttpResponse, S3Result, s3_error, service::S3Service};

/// A single upload or a part, as in S3.
pub const BODY_BYTES_MAX: u64 = 5 << 30;

/// The first value of a header, if it is text.
pub fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok()
}

/// Checks a request, and passes it to `s3s`.
pub async fn call(
    s3: S3Service,
    port: u16,
    request: Request<Incoming>,
) -> Result<HttpResponse, HttpError> {
    // botocore mistakes the next answer on a connection on which it got no "100 Continue".
    let is_last = request.headers().contains_key(EXPECT) && request.body().is_end_stream();
    let has_body = !request.body().is_end_stream();
    let mut response = match check(&request, port) {
        Ok(()) => s3.call(watched(request)).await?,
        Err(error) => error
            .to_http_response()
            .map_err(|error| HttpError::from_std_error(error.into()))?,
    };
    if is_last || (has_body && !response.status().is_success()) {
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    // A presigned link may open a stored page in a browser.
    response.headers_mut().insert(
        "content-security-policy",
        HeaderValue::from_static("sandbox"),
    );
    Ok(response)
}

fn check(request: &Request<Incoming>, port: u16) -> S3Result<()> {
    let headers = request.headers();
    // After DNS rebinding, only the name gives a foreign page away.
    let hosts: Vec<_> = headers.get_all(HOST).iter().collect();
    let is_ours = |host: &HeaderValue| {
        ["127.0.0.1", "localhost"]
            .iter()
            .any(|it| *host == format!("{it}:{port}"))
    };
    if !matches!(hosts[..], [host] if is_ours(host)) || request.uri().authority().is_some() {
        return Err(s3_error!(
            AccessDenied,
            "wrong host: use http://127.0.0.1:{}, with the bucket in the path",
            port
        ));
    }
    for name in headers.keys() {
        // Otherwise we might check another value than `s3s` does.
        if name.as_str().starts_with("x-amz-") && headers.get_all(name).iter().nth(1).is_some() {
            return Err(s3_error!(
                InvalidRequest,
                "{} is repeated: send it once",
                name
            ));
        }
    }
    let is_form = |it: &HeaderValue| {
        it.as_bytes()
            .to_ascii_lowercase()
            .starts_with(b"multipart/form-data")
    };
    if request.method() == "POST" && headers.get_all(CONTENT_TYPE).iter().any(is_form) {
        return Err(s3_error!(
            NotImplemented,
            "uploads by a form are not supported: use PUT"
        ));
    }
    let decoded = text(headers, "x-amz-decoded-content-length").and_then(|it| it.parse().ok());
    if decoded.unwrap_or(request.body().size_hint().lower()) > BODY_BYTES_MAX {
        return Err(s3_error!(
            EntityTooLarge,
            "a request has at most 5 GiB: upload in parts"
        ));
    }
    Ok(())
}

fn watched(request: Request<Incoming>) -> Request<Body> {
    let payload = text(request.headers(), "x-amz-content-sha256");
    let has_key = request.uri().path().trim_matches('/').contains('/');
    let is_chunked = payload.is_some_and(|it| it.starts_with("STREAMING"));
    if is_chunked || request.body().is_end_stream() || (request.method() == "PUT" && has_key) {
        request.map(Body::from)
    } else {
        document::watch(request)
    }
}
