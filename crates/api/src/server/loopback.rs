//! The TCP port on 127.0.0.1, for browsers and other callers that cannot use the Unix socket.
//!
//! It counts its connections apart from the socket's, so nobody can lock the command line out
//! through it. It sets no timer while it is idle.

use super::{
    CALLERS_MAX, GRACE, dashboard,
    guard::{self, Guard, Tokens},
    login::Logins,
    serve_connection,
};
use crate::Answer;
use axum::{
    Router,
    extract::{Request, State},
    middleware::{map_request_with_state, map_response},
};
use pocketmesh_io::Listener;
use std::{
    io,
    net::Ipv4Addr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::AbortHandle,
};

/// A listening port that only this machine can reach.
#[derive(Debug)]
pub struct Loopback {
    listener: TcpListener,
    url: String,
    guard: Arc<Guard>,
    logins: Arc<Logins>,
}

impl Loopback {
    /// Listens on `port`, or on any free port if it is 0.
    ///
    /// Must be called inside a tokio runtime.
    pub fn bind(port: u16, tokens: Tokens) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let url = format!("http://{address}");
        let logins = Arc::new(Logins::new(url.clone()));
        Ok(Self {
            listener: TcpListener::from_std(listener)?,
            url,
            guard: Arc::new(Guard::new(address.port(), tokens, Arc::clone(&logins))),
            logins,
        })
    }

    /// `http://127.0.0.1:PORT`.
    pub fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn logins(&self) -> Arc<Logins> {
        Arc::clone(&self.logins)
    }

    /// Serves `api` to callers with a token until `shutdown` completes.
    pub(super) async fn serve(self, api: Router, shutdown: impl Future<Output = ()>) {
        let router = api
            .layer(map_request_with_state(Arc::clone(&self.guard), authorize))
            .merge(dashboard::router())
            .layer(map_request_with_state(self.guard, check_origin))
            .layer(map_response(guard::restrict))
            // Builds the layers now, and not again for each request.
            .with_state(());
        let mut callers = Callers {
            // One more, which evicts another. That one counts until its task has ended.
            listener: Listener::new(self.listener, CALLERS_MAX + 1),
            open: Vec::new(),
        };
        let mut shutdown = pin!(shutdown);
        loop {
            tokio::select! {
                () = &mut shutdown => break,
                (stream, _) = callers.listener.accept() => callers.admit(stream, router.clone()),
            }
        }
        // Browsers open spare connections, which would delay every stop.
        while callers.evict() {}
        callers.listener.close(GRACE).await;
    }
}

async fn check_origin(State(guard): State<Arc<Guard>>, request: Request) -> Answer<Request> {
    guard.check_origin(&request)?;
    Ok(request)
}

async fn authorize(State(guard): State<Arc<Guard>>, request: Request) -> Answer<Request> {
    if !guard::is_login(&request) {
        guard.check_token(&request)?;
        if let Some(Authorized(flag)) = request.extensions().get() {
            flag.store(true, Ordering::Relaxed);
        }
    }
    Ok(request)
}

/// Whether a request came over TCP.
pub(super) fn carried(request: &Request) -> bool {
    request.extensions().get::<Authorized>().is_some()
}

/// Whether a connection has shown a token. Its request has this as an extension.
#[derive(Clone, Default)]
struct Authorized(Arc<AtomicBool>);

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
        let task = self
            .listener
            .spawn(serve_connection(stream, router, authorized.clone(), None));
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
