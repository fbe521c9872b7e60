//! Accepts connections, and bounds what each of them can take.

use super::{
    catalogue::Catalogue,
    response::text,
    route::{Entrance, Router},
};
use crate::{Host, stage::Reader, tls};
use http_body_util::BodyExt;
use hyper::{
    body::{Body, Incoming},
    header::USER_AGENT,
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Listener};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpSocket},
    task::JoinSet,
    time::sleep,
};
use tokio_rustls::TlsAcceptor;

const CONNECTIONS_MAX: u64 = 4096;
/// The connections of one origin, while more than half of all are in use.
const ORIGIN_CONNECTIONS_MAX: usize = 32;
const STREAMS_MAX: u32 = 32;
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The time for the handshake and the first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// After that, a connection ends if it neither sends a request nor reads for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// An HTTP server. Its ports share the bounds on connections.
pub struct Server<C> {
    router: Router<C>,
    tls: Option<TlsAcceptor>,
    host: Option<Arc<dyn Host>>,
    hasher: RandomState,
    counts: Arc<Mutex<Counts>>,
}

/// An open port. Dropping it closes the port and its connections.
pub struct Port {
    pub address: SocketAddr,
    task: JoinSet<()>,
}

impl Port {
    /// Returns when the port is free.
    pub async fn close(mut self) {
        self.task.shutdown().await;
    }
}

impl<C: Catalogue> Server<C> {
    /// An edge passes its `host`, which puts the traffic under the owner's rules.
    pub fn new(
        catalogue: Arc<C>,
        tls: Option<TlsAcceptor>,
        host: Option<Arc<dyn Host>>,
    ) -> Arc<Self> {
        let edge = host
            .as_ref()
            .and_then(|host| host.me().to_string().try_into().ok());
        Arc::new(Self {
            router: Router { catalogue, edge },
            tls,
            host,
            hasher: RandomState::new(),
            counts: Arc::default(),
        })
    }

    /// Binds and serves.
    pub fn open(self: &Arc<Self>, address: SocketAddr, entrance: Entrance) -> io::Result<Port> {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let listener = socket.listen(CONNECTIONS_MAX as u32)?;
        Ok(Port {
            address: listener.local_addr()?,
            task: JoinSet::from_iter([accept(listener, Arc::clone(self), entrance)]),
        })
    }
}

/// Readers get at most half of the files that the daemon may open: the journal needs some too.
fn connections_max() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(2 * CONNECTIONS_MAX);
    let has = limit.current.unwrap_or(u64::MAX);
    let suffices = has >= wanted
        || setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(wanted),
                ..limit
            },
        )
        .is_ok();
    (if suffices { wanted } else { has }) as usize / 2
}

/// The numbers of open connections.
#[derive(Default)]
struct Counts {
    all: usize,
    /// By an IPv4 address or an IPv6 /64, hashed.
    by_origin: HashMap<u64, usize>,
}

/// Counts one connection until it is dropped.
struct Counted {
    counts: Arc<Mutex<Counts>>,
    origin: u64,
}

impl Counted {
    /// `None` if there is no room for it.
    fn new(counts: &Arc<Mutex<Counts>>, origin: u64, most: usize) -> Option<Self> {
        let Counts { all, by_origin } = &mut *counts.lock();
        let count = by_origin.get(&origin).copied().unwrap_or(0);
        let bound = if count < ORIGIN_CONNECTIONS_MAX {
            most
        } else {
            most / 2
        };
        if *all >= bound {
            return None;
        }
        *all += 1;
        by_origin.insert(origin, count + 1);
        Some(Self {
            counts: Arc::clone(counts),
            origin,
        })
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        counts.all -= 1;
        if let Some(count @ 2..) = counts.by_origin.remove(&self.origin) {
            counts.by_origin.insert(self.origin, count - 1);
        }
    }
}

async fn accept<C: Catalogue>(listener: TcpListener, server: Arc<Server<C>>, entrance: Entrance) {
    let most = connections_max();
    // One more, so that a surplus reader is turned away at once and can try another edge.
    let mut listener = Listener::new(listener, most + 1);
    loop {
        let (socket, from) = listener.accept().await;
        let origin = match from.ip().to_canonical() {
            IpAddr::V4(ip) => server.hasher.hash_one(ip),
            IpAddr::V6(ip) => server.hasher.hash_one(&ip.segments()[..4]),
        };
        let Some(counted) = Counted::new(&server.counts, origin, most) else {
            continue;
        };
        let socket = match &server.host {
            Some(host) => host.pace(socket),
            None => Box::new(socket),
        };
        let server = Arc::clone(&server);
        listener.spawn(async move {
            let has_moved = Arc::new(AtomicBool::new(false));
            tokio::select! {
                _ = serve_connection(server, socket, entrance, origin, Arc::clone(&has_moved)) => {}
                () = stalled(&has_moved) => {}
            }
            drop(counted);
        });
    }
}

async fn stalled(has_moved: &AtomicBool) {
    sleep(FIRST_REQUEST_TIMEOUT).await;
    while has_moved.swap(false, Relaxed) {
        sleep(IDLE_TIMEOUT).await;
    }
}

async fn serve_connection<C: Catalogue>(
    server: Arc<Server<C>>,
    mut socket: BoxStream,
    entrance: Entrance,
    origin: u64,
    has_moved: Arc<AtomicBool>,
) -> Option<()> {
    let mut is_http2 = false;
    if entrance.has_tls {
        let secured = server.tls.as_ref()?.accept(socket).await.ok()?;
        is_http2 = secured.get_ref().1.alpn_protocol() == Some(tls::HTTP2);
        socket = Box::new(secured);
    }
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        has_moved.store(true, Relaxed);
        let server = Arc::clone(&server);
        let has_moved = Arc::clone(&has_moved);
        let (request, body) = request.into_parts();
        // In HTTP/2 an empty body may end with a frame of its own.
        let has_body = body.size_hint().exact().map_or(!is_http2, |len| len > 0);
        async move {
            let reader = Reader(server.hasher.hash_one((origin, text(&request, USER_AGENT))));
            let response = server
                .router
                .respond(&request, has_body, entrance, reader)
                .await;
            Ok::<_, !>(
                response.map(|body| body.inspect_frame(move |_| has_moved.store(true, Relaxed))),
            )
        }
    });
    let socket = TokioIo::new(socket);
    if is_http2 {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .max_concurrent_streams(STREAMS_MAX)
            .max_header_list_size(HEAD_BYTES_MAX as u32)
            .initial_connection_window_size(64 << 10);
        builder.serve_connection(socket, service).await.ok()
    } else {
        http1::Builder::new()
            .max_buf_size(HEAD_BYTES_MAX)
            .half_close(true)
            .serve_connection(socket, service)
            .await
            .ok()
    }
}
