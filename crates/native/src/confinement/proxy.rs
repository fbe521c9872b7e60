//! An HTTP proxy that listens inside a cell, and dials outside. specs/protocol/confinement.md §2.

use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    net::{IpAddr, Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

/// For one cell. Each takes two threads and two descriptors of the daemon.
const CONNECTIONS_MAX: usize = 32;
const HEAD_BYTES_MAX: u64 = 32 << 10;
const DIAL_TIME_MAX: Duration = Duration::from_secs(10);
/// Frees the threads of a server that has stopped reading.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Where some clouds hand out a machine's credentials, besides link-local addresses.
const METADATA: [&str; 4] = [
    "fd00:ec2::254",
    "fd20:ce::254",
    "100.100.100.200",
    "168.63.129.16",
];

/// Accepts connections until it is dropped. They end with the cell's processes.
pub struct Proxy(Arc<TcpListener>);

impl Proxy {
    pub fn start(listener: TcpListener) -> io::Result<Self> {
        let listener = Arc::new(listener);
        let proxy = Self(Arc::clone(&listener));
        thread::Builder::new()
            .name("proxy".into())
            .spawn(move || accept(&listener))?;
        Ok(proxy)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // This makes `accept` fail.
        let _ = rustix::net::shutdown(&self.0, rustix::net::Shutdown::Both);
    }
}

fn accept(listener: &TcpListener) {
    let mut serving: Vec<JoinHandle<_>> = Vec::new();
    while let Ok((client, _)) = listener.accept() {
        serving.retain(|thread| !thread.is_finished());
        if serving.len() < CONNECTIONS_MAX {
            serving.extend(thread::Builder::new().spawn(move || serve(&client)));
        }
    }
}

fn serve(mut client: &TcpStream) -> io::Result<()> {
    let mut upload = BufReader::new(client);
    let lines = upload
        .by_ref()
        .take(HEAD_BYTES_MAX)
        .lines()
        .map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let Some(request) = Request::parse(&head) else {
        return client.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    };
    let server = match dial(&request.authority) {
        Ok(server) => server,
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return client.write_all(b"HTTP/1.1 403 The lender's own addresses are closed\r\n\r\n");
        }
        Err(_) => return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n"),
    };
    server.set_write_timeout(Some(STALL_MAX))?;
    match request.forwarded {
        Some(head) => (&server).write_all(head.as_bytes())?,
        None => client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?,
    }
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || relay(&server, client))?;
        relay(upload, &server)
    })
}

/// Copies one direction. However that ends, it ends the other one too.
fn relay(mut from: impl Read, mut to: &TcpStream) -> io::Result<()> {
    let _ = to
        .set_nodelay(true)
        .and_then(|()| io::copy(&mut from, &mut to));
    to.shutdown(Shutdown::Both)
}

struct Request {
    /// `HOST:PORT`.
    authority: String,
    /// The head for the server. `None` for a tunnel.
    forwarded: Option<String>,
}

impl Request {
    fn parse(head: &[String]) -> Option<Self> {
        let (first, headers) = head.split_first()?;
        let (method, rest) = first.split_once(' ')?;
        let (target, version) = rest.split_once(' ')?;
        if method == "CONNECT" {
            return Some(Self {
                authority: target.into(),
                forwarded: None,
            });
        }
        let target = target.strip_prefix("http://")?;
        let (host, path) = target.split_once('/').unwrap_or((target, ""));
        let has_port = host.contains(':') && !host.ends_with(']');
        // The client's next request may be for another host.
        let mut forwarded = format!("{method} /{path} {version}\r\nConnection: close\r\n");
        for header in headers {
            let lower = header.to_ascii_lowercase();
            if !lower.starts_with("connection:") && !lower.starts_with("proxy-") {
                forwarded.extend([header, "\r\n"]);
            }
        }
        Some(Self {
            authority: format!("{host}{}", if has_port { "" } else { ":80" }),
            forwarded: Some(forwarded + "\r\n"),
        })
    }
}

/// Dials the very addresses that it has checked, so a name cannot change its meaning in between.
fn dial(authority: &str) -> io::Result<TcpStream> {
    let mut dialled = Err(ErrorKind::PermissionDenied.into());
    for address in authority.to_socket_addrs()? {
        if dialled.is_err() && is_another_host(address.ip().to_canonical()) {
            dialled = TcpStream::connect_timeout(&address, DIAL_TIME_MAX);
        }
    }
    dialled
}

fn is_another_host(ip: IpAddr) -> bool {
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    if is_link_local || ip.is_loopback() || METADATA.contains(&&*ip.to_string()) {
        return false;
    }
    // The kernel knows all present addresses of this device, and lets a socket bind only to those.
    UdpSocket::bind((ip, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}
