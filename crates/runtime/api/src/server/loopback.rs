//! The TCP port on 127.0.0.1, for browsers and other callers that cannot use the Unix socket.

use super::{
    callers, dashboard,
    guard::{self, Guard, LimitedToken, Tokens},
    login::Logins,
    service_port::ServicePort,
};
use crate::Answer;
use axum::{
    Router,
    extract::{Request, State},
    middleware::{map_request_with_state, map_response},
};
use futures::{FutureExt, future::join_all};
use std::{io, net::Ipv4Addr, sync::Arc};
use tokio::net::TcpListener;

/// A listening port that only this machine can reach.
pub struct Loopback {
    listener: TcpListener,
    url: String,
    guard: Arc<Guard>,
    logins: Arc<Logins>,
    of_services: Vec<ServicePort>,
}

impl Loopback {
    /// Listens on `port`, or on any free port if it is 0.
    ///
    /// Must be called inside a tokio runtime.
    pub fn bind(port: u16, tokens: Tokens, limited: Vec<LimitedToken>) -> io::Result<Self> {
        let listener = callers::listen((Ipv4Addr::LOCALHOST, port).into())?;
        let address = listener.local_addr()?;
        let url = format!("http://{address}");
        let logins = Arc::new(Logins::new(url.clone()));
        Ok(Self {
            listener,
            url,
            guard: Arc::new(Guard::new(
                address.port(),
                tokens,
                limited,
                Arc::clone(&logins),
            )),
            logins,
            of_services: Vec::new(),
        })
    }

    /// Serves the port of a service beside this one.
    pub fn add(&mut self, port: ServicePort) {
        self.of_services.push(port);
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
        let shutdown = shutdown.shared();
        let ports = self.of_services.into_iter();
        let of_services = join_all(ports.map(|port| port.serve(api.clone(), shutdown.clone())));
        let router = api
            .layer(map_request_with_state(Arc::clone(&self.guard), authorize))
            .merge(dashboard::router())
            .layer(map_request_with_state(self.guard, check_origin))
            .layer(map_response(guard::restrict))
            // Builds the layers now, and not again for each request.
            .with_state(());
        tokio::join!(callers::serve(self.listener, router, shutdown), of_services);
    }
}

async fn check_origin(State(guard): State<Arc<Guard>>, request: Request) -> Answer<Request> {
    guard.check_origin(&request)?;
    Ok(request)
}

async fn authorize(State(guard): State<Arc<Guard>>, request: Request) -> Answer<Request> {
    if !guard::is_login(&request) {
        guard.check_token(&request)?;
        callers::note_token(&request);
    }
    Ok(request)
}
