//! The heads that pass an HTTP proxy. Nothing here reads, dials, or judges a destination.
//!
//! A program may send requests for several servers on one connection to its proxy. So each head
//! that is passed on says that the connection closes.

use httparse::Header;
use std::io::{self, ErrorKind};

/// The most headers in one head.
pub const HEADERS_MAX: usize = 256;
/// The longest head.
pub const HEAD_BYTES_MAX: usize = 64 << 10;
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

/// What a program asks of its proxy.
pub struct Request {
    /// As the program has written it, so an IPv6 address has its brackets.
    pub host: String,
    /// 80 if a link has none.
    pub port: u16,
    /// `None` for `CONNECT`.
    pub forwarded: Option<Forwarded>,
}

/// A request for an `http://` link.
pub struct Forwarded {
    /// The head as the server gets it.
    pub head: Vec<u8>,
    /// What follows the head.
    pub body: Body,
}

/// How the body of a request ends.
pub enum Body {
    /// After so many bytes.
    Sized(u64),
    /// With an empty chunk, and any trailers.
    Chunked,
}

impl Request {
    /// Like [`Self::of`], from the bytes of a whole head.
    pub fn parse(head: &[u8]) -> Option<Self> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        if request.parse(head).ok()?.is_partial() {
            return None;
        }
        Self::of(&request)
    }

    /// Returns `None` unless it is `CONNECT HOST:PORT`, or names an `http://` link and has a body
    /// whose end is unambiguous.
    pub fn of(request: &httparse::Request<'_, '_>) -> Option<Self> {
        if request.method? != "CONNECT" {
            return Self::of_link(request);
        }
        let (host, port) = request.path?.rsplit_once(':')?;
        Some(Self {
            host: host.into(),
            port: port.parse().ok()?,
            forwarded: None,
        })
    }

    fn of_link(request: &httparse::Request<'_, '_>) -> Option<Self> {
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
            path.trim_prefix('/'),
            request.version?,
        );
        Some(Self {
            host: host.into(),
            port,
            forwarded: Some(Forwarded {
                head: closing_head(start, request.headers),
                body: Body::of(request.headers)?,
            }),
        })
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

/// A response's head as the program gets it, or `None` for an interim one such as `100 Continue`.
pub fn final_head(head: &[u8]) -> io::Result<Option<Vec<u8>>> {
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

/// Whether these lines end with an empty one, as a head does.
pub fn has_ended(lines: &[u8]) -> bool {
    lines.ends_with(b"\n\r\n") || lines.ends_with(b"\n\n")
}
