//! HTTPS to the authority, with the daemon's resolver and under the owner's limits on traffic.

use crate::{Host, tls};
use bytes::Bytes;
use futures::future::{BoxFuture, select_ok};
use http_body_util::{BodyExt, Limited};
use hyper::{Request, client::conn::http1, header::HOST};
use hyper_util::rt::TokioIo;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient};
use std::{io, net::IpAddr, sync::Arc, time::Duration};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

const RESPONSE_BYTES_MAX: usize = 1 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The head start of each address over the next. RFC 8305 §5.
const HEAD_START: Duration = Duration::from_millis(250);

pub struct Client(pub Arc<dyn Host>);

impl HttpClient for Client {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let host = Arc::clone(&self.0);
        let link = request.uri().clone();
        Box::pin(async move {
            timeout(REQUEST_TIMEOUT, send(&*host, request))
                .await
                .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
                .map_err(|error| Error::Other(format!("cannot reach {link}: {error}").into()))
        })
    }
}

async fn send(
    host: &dyn Host,
    mut request: Request<BodyWrapper<Bytes>>,
) -> io::Result<BytesResponse> {
    let link = std::mem::take(request.uri_mut());
    let authority = link
        .authority()
        .filter(|_| link.scheme_str() == Some("https"));
    let authority = authority.ok_or_else(|| io::Error::other("it is no link of HTTPS"))?;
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
