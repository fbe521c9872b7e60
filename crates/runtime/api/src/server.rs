//! The daemon's end of the API. It accepts connections, enforces the bounds, and answers.

mod api;
mod callers;
mod connection;
mod dashboard;
mod forward;
mod guard;
mod incoming;
mod kept;
mod local;
mod login;
mod loopback;
mod metrics;
mod openapi;
mod operation;
mod passed;
mod places;
mod port;
mod service_port;

pub use api::{Api, Gauge, Handler};
pub use forward::{OpenTunnel, Tunnel};
pub use guard::{LimitedToken, Tokens, tokens};
pub use incoming::Incoming;
pub use local::Local;
pub use loopback::Loopback;
pub use operation::{Binary, Operation};
pub use service_port::{Restriction, ServicePort};

use crate::socket::Listener;
use axum::{Router, http::Extensions, middleware};
use connection::{GRACE, serve_connection};
use futures::FutureExt;
use kept::KeptConnections;
use places::Places;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;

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

/// Answers one request that another daemon has passed on.
pub async fn serve_tunnel(tunnel: impl Tunnel, api: Api) {
    serve_connection(tunnel, api.into_router(), Extensions::new(), None).await;
}
