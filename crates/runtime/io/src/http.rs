//! One request over HTTP/1.1, on a connection of its own.
//!
//! It follows no redirect and uses no proxy. The caller limits the time, and the size of the body.

use crate::{BoxStream, dns};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use http_body_util::Full;
use hyper::{
    Request, Response,
    body::{Frame, Incoming},
    client::conn::http1,
    header::HOST,
};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::{
    ClientConfig, RootCertStore, crypto::aws_lc_rs::default_provider, pki_types::ServerName,
};
use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::{Arc, LazyLock},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpStream, task::JoinSet, time::timeout};
use tokio_rustls::TlsConnector;

/// The head start of each address over the next. RFC 8305 §5.
const HEAD_START: Duration = Duration::from_millis(250);

/// The body of a response. Dropping it closes the connection.
pub struct Body {
    incoming: Incoming,
    _connection: JoinSet<hyper::Result<()>>,
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        Pin::new(&mut self.incoming).poll_frame(context)
    }
}

/// Sends a request to its link, which begins with `http://` or `https://`.
///
/// All bytes pass through the stream that `wrap` makes of the socket, so it can limit traffic.
pub async fn send(
    mut request: Request<Bytes>,
    wrap: impl FnOnce(TcpStream) -> BoxStream,
) -> io::Result<Response<Body>> {
    let link = std::mem::take(request.uri_mut());
    let (authority, has_tls) = match (link.authority(), link.scheme_str()) {
        (Some(authority), Some("http")) => (authority, false),
        (Some(authority), Some("https")) => (authority, true),
        _ => return Err(io::Error::other("it is not an HTTP link")),
    };
    if let Some(path) = link.path_and_query() {
        *request.uri_mut() = path.clone().into();
    }
    let value = authority.as_str().parse().map_err(io::Error::other)?;
    request.headers_mut().insert(HOST, value);

    let host = authority.host().trim_matches(['[', ']']);
    let ips = match host.parse() {
        Ok(ip) => vec![ip],
        Err(_) => dns::host(host).await?,
    };
    let usual_port = if has_tls { 443 } else { 80 };
    let socket = dial(ips, authority.port_u16().unwrap_or(usual_port)).await?;
    socket.set_nodelay(true)?;
    let mut stream = wrap(socket);
    if has_tls {
        stream = secure(stream, host.into()).await?;
    }
    exchange(stream, request).await
}

/// Sends a request as it is, on a stream that the caller has opened.
pub async fn exchange(stream: BoxStream, request: Request<Bytes>) -> io::Result<Response<Body>> {
    let handshake = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(io::Error::other)?;
    let _connection = JoinSet::from_iter([connection]);
    let response = sender.send_request(request.map(Full::new)).await;
    Ok(response.map_err(io::Error::other)?.map(|incoming| Body {
        incoming,
        _connection,
    }))
}

/// Does a client's handshake of TLS with a domain or an address. It fails where a browser would warn.
pub async fn secure(stream: BoxStream, host: String) -> io::Result<BoxStream> {
    static ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
        let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots.into()
    });
    let config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_root_certificates(Arc::clone(&ROOTS))
        .with_no_client_auth();
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::new(config));
    Ok(Box::new(connector.connect(name, stream).await?))
}

/// Escapes a text for a link: all but the unreserved characters of RFC 3986 §2.3.
pub fn escape(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Returns the first connection that succeeds.
async fn dial(ips: Vec<IpAddr>, port: u16) -> io::Result<TcpStream> {
    let mut untried = ips.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::other("its name has no address");
    loop {
        if let Some(ip) = untried.next() {
            attempts.push(TcpStream::connect((ip, port)));
        }
        // A failure ends the head start: many servers on `localhost` refuse its first address.
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(socket))) => return Ok(socket),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpSocket},
    };

    async fn listen() -> (TcpListener, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    async fn get(link: String) -> io::Result<Response<Body>> {
        let request = Request::get(link).body(Bytes::new()).unwrap();
        send(request, |socket| Box::new(socket)).await
    }

    #[test]
    fn only_unreserved_characters_stay_in_a_link() {
        assert_eq!(escape("aZ0-._~ /+%é"), "aZ0-._~%20%2F%2B%25%C3%A9");
    }

    #[tokio::test]
    async fn a_request_names_its_host_and_a_dropped_body_closes_the_connection() {
        let (listener, port) = listen().await;
        let server = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let expected = format!("GET /a?b HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\n\r\n");
            let mut request = vec![0; expected.len()];
            socket.read_exact(&mut request).await.unwrap();
            assert_eq!(String::from_utf8(request).unwrap(), expected);
            let unfinished = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n";
            socket.write_all(unfinished).await.unwrap();
            socket
        };
        let link = format!("http://127.0.0.1:{port}/a?b");
        let (mut socket, response) = tokio::join!(server, get(link));
        assert_eq!(response.unwrap().status(), 200);
        assert_eq!(socket.read(&mut [0]).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn a_link_with_https_is_never_sent_in_the_clear() {
        const HANDSHAKE_RECORD: u8 = 22;
        let (listener, port) = listen().await;
        let server = async { listener.accept().await.unwrap().0.read_u8().await };
        let link = format!("https://127.0.0.1:{port}/");
        let (first_byte, response) = tokio::join!(server, get(link));
        assert_eq!(first_byte.unwrap(), HANDSHAKE_RECORD);
        assert!(response.is_err());
    }

    #[tokio::test]
    async fn dialling_fails_only_if_every_address_fails() {
        let (listener, port) = listen().await;
        let open = listener.local_addr().unwrap();
        let closed = IpAddr::from([127, 0, 0, 2]);
        let not_listening = TcpSocket::new_v4().unwrap();
        not_listening.bind((closed, port).into()).unwrap();
        let socket = dial(vec![closed, open.ip()], port).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), open);
        let error = dial(vec![closed], port).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(dial(Vec::new(), port).await.is_err());
    }
}
