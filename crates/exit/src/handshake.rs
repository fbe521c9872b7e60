//! SOCKS5 and HTTP CONNECT on one port. Both only learn the target, and give the answer.

use crate::{
    Proxy, Refusal,
    request::{STEP_TIMEOUT, Target},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use fast_socks5::{
    ReplyError, Socks5Command, server::Socks5ServerProtocol, util::target_addr::TargetAddr,
};
use pocketmesh_io::BoxStream;
use pocketmesh_types::Hash;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

const SOCKS5: u8 = 5;
const HEAD_BYTES_MAX: u64 = 16 << 10;

type Socket = BufReader<TcpStream>;

/// Returns the tunnel, once the program has been told that it stands.
pub async fn greet(
    proxy: &Proxy,
    socket: &mut Socket,
    password: Option<&str>,
) -> Option<BoxStream> {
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

async fn socks(proxy: &Proxy, socket: &mut Socket, password: Option<&str>) -> Option<BoxStream> {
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
            Ok(stream) => {
                return protocol
                    .reply_success(([0; 4], 0).into())
                    .await
                    .ok()
                    .map(|_| stream);
            }
            Err(refusal) if is_by_rule(refusal) => ReplyError::ConnectionNotAllowed,
            Err(_) => ReplyError::HostUnreachable,
        },
        _ => ReplyError::CommandNotSupported,
    };
    protocol.reply_error(&error).await.ok().and(None)
}

async fn read_head(socket: &mut Socket) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    let mut socket = socket.take(HEAD_BYTES_MAX);
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        socket
            .read_until(b'\n', &mut head)
            .await
            .ok()
            .filter(|&read| read > 0)?;
    }
    Some(head)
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

async fn http(proxy: &Proxy, socket: &mut Socket, password: Option<&str>) -> Option<BoxStream> {
    let head = timeout(STEP_TIMEOUT, read_head(socket)).await.ok()??;
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(&head).ok()?;
    let target = request
        .path
        .filter(|_| request.method == Some("CONNECT"))
        .and_then(|path| path.rsplit_once(':'));
    let (status, text) = match target.and_then(|(host, port)| {
        Some(Target::Internet {
            host: host.into(),
            port: port.parse().ok()?,
        })
    }) {
        None => (
            "405 Method Not Allowed\r\nAllow: CONNECT",
            "this port takes CONNECT HOST:PORT; for http:// links, use it as SOCKS5".into(),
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
        Some(target) => match proxy.connect(target).await {
            Ok(stream) => {
                return socket
                    .write_all(b"HTTP/1.1 200 OK\r\n\r\n")
                    .await
                    .ok()
                    .map(|()| stream);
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
    socket.write_all(response.as_bytes()).await.ok().and(None)
}
