//! The connections of one TCP port.
//!
//! Each port counts them apart from the socket's, so nobody can lock the command line out through
//! it. It sets no timer while it is idle.

use crate::server::{
    connection::{GRACE, serve_connection},
    places::CALLERS_MAX,
    port::Authorized,
};
use axum::{Router, extract::Request, http::Extensions};
use pocketmesh_io::Listener;
use std::sync::atomic::Ordering;
use std::{io, net::SocketAddr, pin::pin};
use tokio::{
    net::{TcpListener, TcpStream},
    task::AbortHandle,
};

/// Must be called inside a tokio runtime.
pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Answers requests until `shutdown` completes.
pub(super) async fn serve(listener: TcpListener, router: Router, shutdown: impl Future) {
    let mut callers = Callers {
        // One more, which evicts another. That one counts until its task has ended.
        listener: Listener::new(listener, CALLERS_MAX + 1),
        open: Vec::new(),
    };
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            _ = &mut shutdown => break,
            (stream, _) = callers.listener.accept() => callers.admit(stream, router.clone()),
        }
    }
    // Browsers open spare connections, which would delay every stop.
    while callers.evict() {}
    callers.listener.close(GRACE).await;
}

/// The connection of this request has shown a token, so it makes room for no other.
pub(super) fn note_token(request: &Request) {
    if let Some(Authorized(flag)) = request.extensions().get() {
        flag.store(true, Ordering::Relaxed);
    }
}

/// The open connections.
struct Callers {
    listener: Listener,
    /// The oldest comes first.
    open: Vec<(AbortHandle, Authorized)>,
}

impl Callers {
    /// Serves a connection. If there are too many, one without a token makes room. So a stranger
    /// gains nothing by keeping connections open.
    fn admit(&mut self, stream: TcpStream, router: Router) {
        self.open.retain(|(task, _)| !task.is_finished());
        if self.open.len() >= CALLERS_MAX {
            self.evict();
        }
        let authorized = Authorized::default();
        let mut extensions = Extensions::new();
        extensions.insert(authorized.clone());
        let task = self
            .listener
            .spawn(serve_connection(stream, router, extensions, None));
        self.open.push((task, authorized));
    }

    /// Closes the oldest connection that has shown no token. Returns whether there was one.
    fn evict(&mut self) -> bool {
        let oldest = self
            .open
            .iter()
            .position(|(_, Authorized(flag))| !flag.load(Ordering::Relaxed));
        if let Some(at) = oldest {
            let (task, _) = self.open.remove(at);
            task.abort();
        }
        oldest.is_some()
    }
}
