//! The daemon's end of the API. It accepts connections, enforces the bounds, and answers.

mod api;
mod callers;
mod dashboard;
mod forward;
mod guard;
mod incoming;
mod kept;
mod login;
mod loopback;
mod metrics;
mod models;
mod openapi;
mod passed;
mod places;

pub use api::{Api, Gauge, Handler, Local};
pub(crate) use forward::CUSTODIAN;
pub use forward::{OpenTunnel, Tunnel, serve_tunnel};
pub use guard::Tokens;
pub use incoming::Incoming;
pub use loopback::Loopback;
pub use models::{DROPPED, ModelPort, refuse_as_ollama};
pub use openapi::{Binary, Operation};

use crate::{blob::CHUNK_BYTES, release, socket::Listener};
use axum::http::{Extensions, HeaderMap, HeaderName, Request};
use axum::{Router, middleware, response::Response};
use futures::{FutureExt, TryFutureExt, future::OptionFuture};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use kept::{Kept, KeptConnections};
use places::Places;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

pub(crate) const JSON: &str = "application/json";
pub(crate) const BYTES: &str = "application/octet-stream";

/// The number of connections served at once on each port, and on the socket besides those that
/// [wait](places). Further ones stay in the kernel's queue. Each may hold a file and a few buffers.
const CALLERS_MAX: usize = 128;
/// The time a caller has to send its request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest request head: a method, a path with one id, and a few headers.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The time that running requests get to finish when the daemon stops.
const GRACE: Duration = Duration::from_secs(1);
/// How often the server checks that clients can still find its socket. Each check wakes an idle
/// device.
const RESTORE_EVERY: Duration = Duration::from_secs(5);

/// Answers requests until `shutdown` completes, and then gives the running ones a second to finish.
/// The socket's file is removed before this returns.
///
/// To the requests of `api`, it adds the login, the metrics and the OpenAPI document.
pub async fn serve(
    listener: Listener,
    loopback: Option<Loopback>,
    mut api: Api,
    shutdown: impl Future<Output = ()>,
) {
    login::register(&mut api, loopback.as_ref().map(Loopback::logins));
    metrics::register(&mut api);
    let forward = middleware::from_fn_with_state(api.open_tunnel.take(), forward::redirect);
    let router = api.into_router();
    let Some(loopback) = loopback else {
        return serve_socket(listener, router.layer(forward), shutdown).await;
    };
    let shutdown = shutdown.shared();
    tokio::join!(
        serve_socket(listener, router.clone().layer(forward), shutdown.clone()),
        loopback.serve(router, shutdown)
    );
}

async fn serve_socket(socket: Listener, router: Router, shutdown: impl Future<Output = ()>) {
    let router = router.layer(middleware::from_fn(passed::redirect));
    let places = Places::new();
    let mut listener = pocketmesh_io::Listener::new(socket, places.count());
    let kept = KeptConnections::default();
    let mut restore = tokio::time::interval(RESTORE_EVERY);
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            _ = restore.tick() => if let Err(error) = listener.socket_mut().restore() {
                tracing::debug!(%error, "the control socket is gone, and cannot be made again");
            },
            (place, stream) = async { (places.next().await, listener.accept().await) } => {
                listener.spawn(passed::serve(stream, place, router.clone(), kept.clone()));
            }
        }
    }
    kept.stop();
    listener.close(GRACE).await;
}

/// Serves one request on a connection, or any number if the connection is `kept`.
/// The request gets `extensions`, which tell the router about the connection.
async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    router: Router,
    extensions: Extensions,
    kept: Option<Kept>,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<hyper::body::Incoming>| {
        request.extensions_mut().extend(extensions.clone());
        // Not a layer of the router, because those run after the route is chosen.
        let plain = release::stripped(request.uri());
        let names_release = plain.is_some();
        if let Some(plain) = plain {
            *request.uri_mut() = plain;
        }
        router.call(request).map_ok(move |mut response: Response| {
            if names_release {
                release::confirm(&mut response);
            }
            response
        })
    });
    let connection = http1::Builder::new()
        .keep_alive(kept.is_some())
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_header_size(HEAD_BYTES_MAX)
        .max_buf_size(CHUNK_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let ended = OptionFuture::from(kept.map(Kept::ended));
    let served = tokio::select! {
        served = connection.as_mut() => served,
        Some(()) = ended => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a control connection ended early");
    }
}

/// The value of a header. `None` if it is missing, is not text, or is there more than once.
pub(crate) fn only_header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?.to_str().ok()?;
    values.next().is_none().then_some(first)
}
