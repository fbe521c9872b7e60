//! SOCKS5 and HTTP on one port. Both only learn the target, and give the answer.

use super::{Proxy, Socket, dialer::Opened, plain_http::read_head};
use crate::{
    Refusal,
    request::{STEP_TIMEOUT, Target},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use fast_socks5::{
    ReplyError, Socks5Command, server::Socks5ServerProtocol, util::target_addr::TargetAddr,
};
use pocketmesh_io::http_proxy::{Forwarded, HEADERS_MAX, Request};
use pocketmesh_types::Hash;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt},
    time::timeout,
};

const SOCKS5: u8 = 5;

/// A connection that stands.
pub struct Greeted {
    pub opened: Opened,
    /// The request for an `http://` link, which is still to be forwarded.
    pub request: Option<Forwarded>,
}

impl From<Opened> for Greeted {
    fn from(opened: Opened) -> Self {
        Self {
            opened,
            request: None,
        }
    }
}

/// Opens the tunnel that the program asks for, or tells it why there is none.
pub async fn greet(proxy: &Proxy, socket: &mut Socket, password: Option<&str>) -> Option<Greeted> {
    match *timeout(STEP_TIMEOUT, socket.fill_buf())
        .await
        .ok()?
        .ok()?
        .first()?
    {
        SOCKS5 => socks(proxy, socket, password).await,
        b'A'..=b'Z' => http(proxy, socket, password).await,
        _ => None,
    }
}

/// Compares hashes, so that the time tells nothing about the password.
fn is_same(given: &str, password: &str) -> bool {
    Hash::of(given.as_bytes()) == Hash::of(password.as_bytes())
}

/// Whether somebody forbids the connection. Otherwise it has only failed.
fn is_by_rule(refusal: Refusal) -> bool {
    !matches!(refusal, Refusal::NoName | Refusal::NoAnswer | Refusal::Lost)
}

async fn socks(proxy: &Proxy, socket: &mut Socket, password: Option<&str>) -> Option<Greeted> {
    let request = async {
        let protocol = match password {
            None => Socks5ServerProtocol::accept_no_auth(socket).await?,
            Some(password) => {
                Socks5ServerProtocol::accept_password_auth(socket, |_, given| {
                    is_same(&given, password)
                })
                .await?
                .0
            }
        };
        protocol.read_command().await
    };
    let (protocol, command, target) = timeout(STEP_TIMEOUT, request).await.ok()?.ok()?;
    let target = match target {
        TargetAddr::Ip(socket) => Target::Internet {
            host: socket.ip().to_string(),
            port: socket.port(),
        },
        TargetAddr::Domain(host, port) => Target::Internet { host, port },
    };
    let error = match command {
        Socks5Command::TCPConnect => match proxy.connect(target).await {
            Ok(opened) => {
                return protocol
                    .reply_success(([0; 4], 0).into())
                    .await
                    .ok()
                    .map(|_| opened.into());
            }
            Err(refusal) if is_by_rule(refusal) => ReplyError::ConnectionNotAllowed,
            Err(_) => ReplyError::HostUnreachable,
        },
        _ => ReplyError::CommandNotSupported,
    };
    protocol.reply_error(&error).await.ok().and(None)
}

fn password_in(request: &httparse::Request<'_, '_>) -> Option<String> {
    let header = request
        .headers
        .iter()
        .find(|header| header.name.eq_ignore_ascii_case("proxy-authorization"))?;
    let pair = BASE64_STANDARD
        .decode(header.value.rsplit(|&byte| byte == b' ').next()?)
        .ok()?;
    Some(str::from_utf8(&pair).ok()?.split_once(':')?.1.into())
}

async fn http(proxy: &Proxy, socket: &mut Socket, password: Option<&str>) -> Option<Greeted> {
    let head = timeout(STEP_TIMEOUT, read_head(socket)).await.ok()?.ok()?;
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(&head).ok()?;
    let (status, text) = match Request::of(&request) {
        None if request.path?.starts_with('/') => (
            "405 Method Not Allowed\r\nAllow: CONNECT",
            "this port is a proxy, and no web server".into(),
        ),
        None => (
            "400 Bad Request",
            "this port takes CONNECT HOST:PORT, and well-formed requests for http:// links".into(),
        ),
        _ if password.is_some_and(|password| {
            !is_same(&password_in(&request).unwrap_or_default(), password)
        }) =>
        {
            (
                "407 Proxy Authentication Required\r\nProxy-Authenticate: Basic realm=\"proxy\"",
                "give the password that `pocketmesh proxy` has printed".into(),
            )
        }
        Some(Request {
            host,
            port,
            forwarded: request,
        }) => match proxy.connect(Target::Internet { host, port }).await {
            Ok(opened) => {
                if request.is_none() {
                    socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
                }
                return Some(Greeted { opened, request });
            }
            Err(refusal) => (
                if is_by_rule(refusal) {
                    "403 Forbidden"
                } else {
                    "502 Bad Gateway"
                },
                refusal.to_string(),
            ),
        },
    };
    let len = text.len() + 1;
    let response =
        format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{text}\n");
    socket.write_all(response.as_bytes()).await.ok()?;
    socket.shutdown().await.ok()?;
    super::linger(socket).await;
    None
}
