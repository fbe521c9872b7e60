//! HTTPS to the authority, under the owner's limits on traffic.

use crate::Host;
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Limited};
use hyper::{Request, header::RETRY_AFTER, http::response::Parts};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use parking_lot::Mutex;
use pocketmesh_io::http;
use std::{
    io,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::time::timeout;

const RESPONSE_BYTES_MAX: usize = 1 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Client {
    pub host: Arc<dyn Host>,
    /// The library drops the headers of a refusal, so this one is noted here.
    pub retry_after: Arc<Mutex<Duration>>,
}

impl HttpClient for Client {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let host = Arc::clone(&self.host);
        let asked = Arc::clone(&self.retry_after);
        let link = request.uri().clone();
        Box::pin(async move {
            timeout(REQUEST_TIMEOUT, send(&*host, request))
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
                .inspect(|it| *asked.lock() = retry_after(&it.parts).unwrap_or_default())
                .map_err(|error| Error::Other(format!("cannot reach {link}: {error}").into()))
        })
    }
}

/// It is a number of seconds, or a date. RFC 9110 §10.2.3.
fn retry_after(response: &Parts) -> Option<Duration> {
    let header = response
        .headers
        .get(RETRY_AFTER)
        .filter(|_| !response.status.is_success());
    let text = header?.to_str().ok()?;
    let until_date = || {
        httpdate::parse_http_date(text)
            .ok()?
            .duration_since(SystemTime::now())
            .ok()
    };
    text.parse()
        .ok()
        .map(Duration::from_secs)
        .or_else(until_date)
}

async fn send(host: &dyn Host, request: Request<BodyWrapper<Bytes>>) -> io::Result<BytesResponse> {
    if request.uri().scheme_str() != Some("https") {
        return Err(io::Error::other("it is not an HTTPS link"));
    }
    let (parts, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?;
    let request = Request::from_parts(parts, body.to_bytes());
    let response = http::send(request, |socket| host.pace(socket)).await?;
    let (parts, body) = response.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    let body = Box::new(body.map_err(io::Error::other)?.to_bytes());
    Ok(BytesResponse { parts, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_asks_for_a_pause() {
        let asked = |status: u16, value: &str| {
            let response = hyper::Response::builder()
                .status(status)
                .header(RETRY_AFTER, value);
            retry_after(&response.body(()).unwrap().into_parts().0)
        };
        let hour = Duration::from_hours(1);
        assert_eq!([asked(429, "3600"), asked(200, "3")], [Some(hour), None]);
        assert!(asked(503, &httpdate::fmt_http_date(SystemTime::now() + 2 * hour)) > Some(hour));
    }
}
