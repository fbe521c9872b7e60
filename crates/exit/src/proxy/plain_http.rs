//! Forwards one request for an `http://` link. To the exit, it is a connection like any other.
//!
//! A program may send requests for several servers on one connection to its proxy. So both ends are
//! told that the connection closes, and nothing behind the first request reaches the server.

use super::{Ending, Proxy, Socket, dialer::Opened};
use crate::request::Target;
use httparse::{Header, Status};
use std::{
    io::{self, ErrorKind},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader,
};

pub const HEADERS_MAX: usize = 256;
const HEAD_BYTES_MAX: usize = 64 << 10;
const BUFFER_BYTES: usize = 64 << 10;
const SCHEME: &str = "http://";
/// These concern one hop only. `Host` is made from the link.
const NOT_FORWARDED: [&str; 8] = [
    "connection",
    "host",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "upgrade",
];

/// A request, with its head as the server gets it.
pub struct Request {
    head: Vec<u8>,
    body: Body,
}

enum Body {
    Sized(u64),
    Chunked,
}

impl Request {
    /// Returns `None` unless it names an `http://` link, and the end of its body is unambiguous.
    pub fn parse(request: &httparse::Request<'_, '_>) -> Option<(Target, Self)> {
        let (scheme, rest) = request.path?.split_at_checked(SCHEME.len())?;
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if !scheme.eq_ignore_ascii_case(SCHEME) || authority.contains('@') {
            return None;
        }
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
            _ => (authority, 80),
        };
        let start = format!(
            "{} /{} HTTP/1.{}\r\nHost: {authority}\r\n",
            request.method?,
            path.strip_prefix('/').unwrap_or(path),
            request.version?,
        );
        let forwarded = Self {
            head: closing_head(start, request.headers),
            body: Body::of(request.headers)?,
        };
        let host = host.into();
        Some((Target::Internet { host, port }, forwarded))
    }

    /// Sends the request through the tunnel, and passes the response to the program.
    pub(super) async fn forward(
        self,
        proxy: &Proxy,
        program: &mut Socket,
        opened: Opened,
    ) -> io::Result<Ending> {
        let (near, mut far) = tokio::io::duplex(BUFFER_BYTES);
        let (from_server, mut to_server) = tokio::io::split(near);
        let (from_program, mut to_program) = tokio::io::split(program);
        let mut from_server = BufReader::with_capacity(BUFFER_BYTES, from_server);
        let mut from_program = BufReader::with_capacity(BUFFER_BYTES, from_program);
        let is_cut = AtomicBool::new(false);
        let up = async {
            self.send(&mut from_program, &mut to_server).await?;
            // Only the program's orderly end shows that it has read the response.
            tokio::io::copy_buf(&mut from_program, &mut tokio::io::sink()).await?;
            to_server.shutdown().await
        };
        let carry = async {
            let ending = proxy.carry(&mut far, opened).await;
            is_cut.store(!ending.is_complete, Relaxed);
            far.shutdown().await.map(|()| ending)
        };
        let down = async {
            pass_response(&mut from_server, &mut to_program).await?;
            if !is_cut.load(Relaxed) {
                to_program.shutdown().await?;
            }
            io::Result::Ok(())
        };
        tokio::select! {
            Err(error) = up => Err(error),
            ended = futures::future::try_join(carry, down) => ended.map(|(ending, ())| ending),
        }
    }

    async fn send(
        &self,
        from: &mut (impl AsyncBufRead + Unpin),
        to: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        to.write_all(&self.head).await?;
        if let Body::Sized(len) = self.body {
            return copy_exactly(from, to, len).await;
        }
        loop {
            let mut line = Vec::new();
            append_line(from, &mut line).await?;
            let Ok(Status::Complete((_, len))) = httparse::parse_chunk_size(&line) else {
                return Err(ErrorKind::InvalidData.into());
            };
            if len == 0 {
                append_fields(from, &mut line).await?;
                return to.write_all(&line).await;
            }
            to.write_all(&line).await?;
            copy_exactly(from, to, len.saturating_add("\r\n".len() as u64)).await?;
        }
    }
}

impl Body {
    fn of(headers: &[Header<'_>]) -> Option<Self> {
        let codings = values(headers, "transfer-encoding");
        match (&codings[..], &values(headers, "content-length")[..]) {
            ([], []) => Some(Self::Sized(0)),
            ([], [len]) => len.parse().ok().map(Self::Sized),
            ([.., last], []) if last == "chunked" => Some(Self::Chunked),
            _ => None,
        }
    }
}

/// The items of all headers with this name, in lower case.
fn values(headers: &[Header<'_>], name: &str) -> Vec<String> {
    headers
        .iter()
        .filter(|header| header.name.eq_ignore_ascii_case(name))
        .flat_map(|header| header.value.split(|&byte| byte == b','))
        .map(|item| String::from_utf8_lossy(item).trim().to_ascii_lowercase())
        .collect()
}

/// Appends the end-to-end headers to the `start` of a head, and says that the connection closes.
fn closing_head(start: String, headers: &[Header<'_>]) -> Vec<u8> {
    let mut for_one_hop = values(headers, "connection");
    // The body passes as it is, so its framing has to stay.
    for_one_hop.retain(|name| name != "content-length" && name != "transfer-encoding");
    let mut head = start.into_bytes();
    for header in headers {
        let name = header.name.to_ascii_lowercase();
        if !NOT_FORWARDED.contains(&name.as_str()) && !for_one_hop.contains(&name) {
            head.extend([header.name.as_bytes(), b": ", header.value, b"\r\n"].concat());
        }
    }
    head.extend(b"Connection: close\r\n\r\n");
    head
}

async fn pass_response(
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    loop {
        let head = read_head(from).await?;
        match final_head(&head)? {
            None => to.write_all(&head).await?,
            Some(head) => {
                to.write_all(&head).await?;
                return tokio::io::copy_buf(from, to).await.map(drop);
            }
        }
    }
}

/// The head as the program gets it, or `None` for an interim one such as `100 Continue`.
fn final_head(head: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    httparse::ParserConfig::default()
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .parse_response(&mut response, head)
        .map_err(|_| ErrorKind::InvalidData)?;
    let (version, code) = response
        .version
        .zip(response.code)
        .ok_or(ErrorKind::InvalidData)?;
    let reason = response.reason.unwrap_or_default();
    let start = format!("HTTP/1.{version} {code} {reason}\r\n");
    Ok((code >= 200).then(|| closing_head(start, response.headers)))
}

/// Reads the head of a request or a response, and nothing behind it.
pub async fn read_head(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    append_fields(from, &mut head).await?;
    Ok(head)
}

/// Reads up to an empty line.
async fn append_fields(from: &mut (impl AsyncBufRead + Unpin), to: &mut Vec<u8>) -> io::Result<()> {
    while !to.ends_with(b"\n\r\n") && !to.ends_with(b"\n\n") {
        append_line(from, to).await?;
    }
    Ok(())
}

async fn append_line(from: &mut (impl AsyncBufRead + Unpin), to: &mut Vec<u8>) -> io::Result<()> {
    let room = HEAD_BYTES_MAX - to.len();
    match from.take(room as u64).read_until(b'\n', to).await? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

async fn copy_exactly(
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    len: u64,
) -> io::Result<()> {
    if tokio::io::copy_buf(&mut from.take(len), to).await? < len {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The target, and all that it gets.
    async fn forwarded(input: &str) -> Option<String> {
        let mut input = input.as_bytes();
        let head = read_head(&mut input).await.ok()?;
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        request.parse(&head).ok()?;
        let (target, request) = Request::parse(&request)?;
        let mut sent = format!("{target} ").into_bytes();
        request.send(&mut input, &mut sent).await.ok()?;
        String::from_utf8(sent).ok()
    }

    #[tokio::test]
    async fn the_server_gets_neither_the_password_nor_a_second_request() {
        for (framing, body) in [
            ("Accept: */*", ""),
            ("Content-Length: 2", "hi"),
            (
                "Transfer-Encoding: chunked",
                "2;x\r\nhi\r\n0\r\nSum: 1\r\n\r\n",
            ),
        ] {
            let input = format!(
                "PUT http://a.org?q HTTP/1.1\r\nHost: b.org\r\nProxy-Authorization: Basic x\r\n\
                 Connection: Hop\r\nHop: 1\r\n{framing}\r\n\r\n{body}\
                 GET http://b.org/ HTTP/1.1\r\n\r\n"
            );
            let expected = format!(
                "a.org:80 PUT /?q HTTP/1.1\r\nHost: a.org\r\n{framing}\r\n\
                 Connection: close\r\n\r\n{body}"
            );
            assert_eq!(forwarded(&input).await, Some(expected));
        }
    }

    #[tokio::test]
    async fn a_link_may_have_a_port_or_an_ipv6_address() {
        for (link, start) in [
            ("HTTP://a.org:81/x:y", "a.org:81 GET /x:y "),
            ("http://[2a00::1]", "[2a00::1]:80 GET / "),
            ("http://[2a00::1]:81//", "[2a00::1]:81 GET // "),
        ] {
            let sent = forwarded(&format!("GET {link} HTTP/1.0\r\n\r\n")).await;
            assert!(sent.unwrap().starts_with(start), "{link}");
        }
    }

    #[tokio::test]
    async fn an_unclear_request_is_refused() {
        for rest in [
            "https://a.org/ HTTP/1.1",
            "http://me@a.org/ HTTP/1.1",
            "http://a.org:99999/ HTTP/1.1",
            "http://a.org/ HTTP/1.1\r\nContent-Length: 1, 2",
            "http://a.org/ HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked",
        ] {
            let input = format!("PUT {rest}\r\n\r\n0\r\n\r\n");
            assert_eq!(forwarded(&input).await, None, "{rest}");
        }
    }

    #[tokio::test]
    async fn the_final_response_says_that_the_connection_closes() {
        let response = "HTTP/1.1 100 Continue\r\n\r\n\
            HTTP/1.1 200 OK\r\nConnection: keep-alive\r\n\r\nbody";
        let mut passed = Vec::new();
        pass_response(&mut response.as_bytes(), &mut passed)
            .await
            .unwrap();
        assert_eq!(passed, response.replace("keep-alive", "close").as_bytes());
    }
}
