//! The daemon's end of the socket. It accepts connections, enforces the bounds, and answers.

mod answer;
mod body;
mod fleet;
mod held;
mod routes;
mod tasks;

use crate::{Control, socket::Listener};
use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::task::JoinSet;

/// The number of connections served at once. Further ones wait in the kernel's queue. Each may hold
/// an open file and a few buffers.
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
/// The pause after a failed accept, which almost always means "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers requests until `shutdown` completes, and then gives the running ones a second to finish.
/// The socket's file is removed before this returns.
pub async fn serve<C: Control>(
    mut listener: Listener,
    control: Arc<C>,
    shutdown: impl Future<Output = ()>,
) {
    let router = routes::router(control);
    let mut callers = JoinSet::new();
    let mut restore = tokio::time::interval(RESTORE_EVERY);
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            Some(_) = callers.join_next(), if !callers.is_empty() => {}
            _ = restore.tick() => if let Err(error) = listener.restore() {
                tracing::debug!(%error, "the control socket is gone, and cannot be made again");
            },
            accepted = listener.accept(), if callers.len() < CALLERS_MAX => match accepted {
                Ok(stream) => {
                    callers.spawn(serve_connection(stream, router.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection on the control socket");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    let finished = async { while callers.join_next().await.is_some() {} };
    if tokio::time::timeout(GRACE, finished).await.is_err() {
        tracing::debug!("stopped while requests were still running");
    }
}

/// Serves one request on one connection. Keeping a local connection open would gain nothing.
async fn serve_connection(stream: UnixStream, router: Router) {
    let served = http1::Builder::new()
        .keep_alive(false)
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router))
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "a control connection ended early");
    }
}
