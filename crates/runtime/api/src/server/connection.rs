//! Serves one connection, whichever listener has accepted it.

use crate::{blob::CHUNK_BYTES, release, server::kept::Kept};
use axum::{
    Router,
    http::{Extensions, Request},
    response::Response,
};
use futures::{TryFutureExt, future::OptionFuture};
use hyper::{
    server::conn::http1,
    service::{Service, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// The time a caller has to send its request head.
pub(super) const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest request head: a method, a path with one id, and a few headers.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The time that running requests get to finish when the daemon stops.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// Serves one request on a connection, or any number if the connection is `kept`.
/// The request gets `extensions`, which tell the router about the connection.
pub(super) async fn serve_connection(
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
