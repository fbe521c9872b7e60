//! HTTPS to the authority, with the daemon's resolver and under the owner's limits on traffic.

use crate::{Host, tls};
use bytes::Bytes;
use futures::future::{BoxFuture, select_ok};
use http_body_util::{BodyExt, Limited};
use hyper::{
    Request,
    client::conn::http1,
    header::{HOST, RETRY_AFTER},
    http::response::Parts,
};
use hyper_util::rt::TokioIo;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use parking_lot::Mutex;
use std::{
    io,
    net::IpAddr,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

const RESPONSE_BYTES_MAX: usize = 1 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The head start of each address over the next. RFC 8305 §5.
const HEAD_START: Duration = Duration::from_millis(250);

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

async fn send(
    host: &dyn Host,
    mut request: Request<BodyWrapper<Bytes>>,
) -> io::Result<BytesResponse> {
    let link = std::mem::take(request.uri_mut());
    let authority = link
        .authority()
        .filter(|_| link.scheme_str() == Some("https"));
    let authority = authority.ok_or_else(|| io::Error::other("it is not an HTTPS link"))?;
    if let Some(path) = link.path_and_query() {
        *request.uri_mut() = path.clone().into();
    }
    let value = authority.as_str().parse().map_err(io::Error::other)?;
    request.headers_mut().insert(HOST, value);

    let name = authority.host().trim_matches(['[', ']']);
    let socket = dial(host, name, authority.port_u16().unwrap_or(443)).await?;
    let socket = TokioIo::new(tls::connect(host.pace(socket), name.into()).await?);
    let (mut sender, connection) = http1::handshake(socket).await.map_err(io::Error::other)?;
    let exchange = async move {
        let response = sender.send_request(request).await;
        let (parts, body) = response.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = Box::new(body.map_err(io::Error::other)?.to_bytes());
        Ok(BytesResponse { parts, body })
    };
    tokio::join!(exchange, connection).0
}

async fn dial(host: &dyn Host, name: &str, port: u16) -> io::Result<TcpStream> {
    let ips = match name.parse::<IpAddr>() {
        Ok(ip) => vec![ip],
        Err(_) => host.resolve(name).await?,
    };
    if ips.is_empty() {
        return Err(io::Error::other("its name has no address"));
    }
    let attempts = ips.into_iter().zip(0u32..).map(|(ip, rank)| {
        Box::pin(async move {
            sleep(HEAD_START * rank).await;
            TcpStream::connect((ip, port)).await
        })
    });
    Ok(select_ok(attempts).await?.0)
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
