//! An HTTP proxy that listens inside a cell, and dials outside. specs/protocol/confinement.md §2.

use parking_lot::Mutex;
use pocketmesh_io::{
    http_proxy::{HEAD_BYTES_MAX, Request, has_ended},
    is_metadata_service,
    nat64::{self, Prefixes},
};
use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    net::{IpAddr, Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

/// For one cell. Each takes two threads and two descriptors of the daemon.
const CONNECTIONS_MAX: usize = 32;
const DIAL_TIME_MAX: Duration = Duration::from_secs(10);
/// Frees the threads of a server that has stopped reading.
const STALL_MAX: Duration = Duration::from_secs(60);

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
    let translators = Arc::new(Translators::default());
    while let Ok((client, _)) = listener.accept() {
        serving.retain(|thread| !thread.is_finished());
        if serving.len() < CONNECTIONS_MAX {
            let translators = Arc::clone(&translators);
            serving.extend(thread::Builder::new().spawn(move || serve(&client, &translators)));
        }
    }
}

fn serve(mut client: &TcpStream, translators: &Translators) -> io::Result<()> {
    let mut upload = BufReader::new(client);
    let Some(request) = Request::parse(&read_head(&mut upload)?) else {
        return client.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    };
    let server = match dial(&request, translators) {
        Ok(server) => server,
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return client.write_all(b"HTTP/1.1 403 The lender's own addresses are closed\r\n\r\n");
        }
        Err(_) => return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n"),
    };
    server.set_write_timeout(Some(STALL_MAX))?;
    match request.forwarded {
        Some(forwarded) => (&server).write_all(&forwarded.head)?,
        None => client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?,
    }
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || relay(&server, client))?;
        relay(upload, &server)
    })
}

/// Reads up to an empty line, the end, or the limit.
fn read_head(from: impl BufRead) -> io::Result<Vec<u8>> {
    let mut from = from.take(HEAD_BYTES_MAX as u64);
    let mut head = Vec::new();
    while !has_ended(&head) && from.read_until(b'\n', &mut head)? > 0 {}
    Ok(head)
}

/// Copies one direction. However that ends, it ends the other one too.
fn relay(mut from: impl Read, mut to: &TcpStream) -> io::Result<()> {
    let _ = to
        .set_nodelay(true)
        .and_then(|()| io::copy(&mut from, &mut to));
    to.shutdown(Shutdown::Both)
}

/// What the last look-up has shown of NAT64 in this network.
#[derive(Default)]
struct Translators(Mutex<Prefixes>);

impl Translators {
    /// Asks each time, because a task may outlast a change of networks.
    fn prefixes(&self) -> Prefixes {
        // One lost answer must not hide a translator.
        if let Ok(answers) = (format!("{}.", nat64::PROBE_NAME), 0).to_socket_addrs() {
            let answers = Vec::from_iter(answers.map(|answer| answer.ip()));
            *self.0.lock() = Prefixes::from_probe(&answers);
        }
        self.0.lock().clone()
    }
}

/// Dials the very addresses that it has checked, so a name cannot change its meaning in between.
fn dial(request: &Request, translators: &Translators) -> io::Result<TcpStream> {
    let mut dialled = Err(ErrorKind::PermissionDenied.into());
    for address in format!("{}:{}", request.host, request.port).to_socket_addrs()? {
        let ip = address.ip().to_canonical();
        // Only an IPv6 address can be a translator's, and only one that may be dialled matters.
        let prefixes = if ip.is_ipv6() && is_open(ip, is_own) {
            translators.prefixes()
        } else {
            Prefixes::default()
        };
        if may_dial(ip, &prefixes, is_own) {
            dialled = TcpStream::connect_timeout(&address, DIAL_TIME_MAX);
        }
        if dialled.is_ok() {
            break;
        }
    }
    dialled
}

/// Whether a confined task may reach an address. Unlike an exit's client, it may reach the LAN.
pub fn may_dial(ip: IpAddr, prefixes: &Prefixes, is_own: fn(IpAddr) -> bool) -> bool {
    let ip = ip.to_canonical();
    // A prefix comes from the DNS, so it must not open an address that is closed as it stands.
    if !is_open(ip, is_own) {
        return false;
    }
    match prefixes.embedded(ip) {
        Some(translated) => is_open(translated, is_own),
        // Without its prefix, nothing tells where a translator's address leads.
        None => !nat64::is_reserved(ip),
    }
}

fn is_open(ip: IpAddr, is_own: fn(IpAddr) -> bool) -> bool {
    let is_link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    let is_this_host = ip.is_loopback() || ip.is_unspecified() || is_own(ip);
    !(is_link_local || is_this_host || is_metadata_service(ip))
}

/// The kernel knows all present addresses of this device, and lets a socket bind only to those.
fn is_own(ip: IpAddr) -> bool {
    !UdpSocket::bind((ip, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}
