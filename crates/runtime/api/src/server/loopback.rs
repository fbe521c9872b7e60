//! The TCP port on 127.0.0.1, for browsers and other callers that cannot use the Unix socket.

use super::{
    ModelPort, callers, dashboard,
    guard::{self, Guard, Tokens},
    login::Logins,
};
use crate::Answer;
use axum::{
    Router,
    extract::{Request, State},
    middleware::{map_request_with_state, map_response},
};
use futures::{FutureExt, future::OptionFuture};
use std::{io, net::Ipv4Addr, sync::Arc};
use tokio::net::TcpListener;

/// A listening port that only this machine can reach.
#[derive(Debug)]
pub struct Loopback {
    listener: TcpListener,
    url: String,
    guard: Arc<Guard>,
    logins: Arc<Logins>,
    models: Option<ModelPort>,
}

impl Loopback {
    /// Listens on `port`, or on any free port if it is 0.
    ///
    /// Must be called inside a tokio runtime.
    pub fn bind(port: u16, tokens: Tokens) -> io::Result<Self> {
        let listener = callers::listen((Ipv4Addr::LOCALHOST, port).into())?;
        let address = listener.local_addr()?;
        let url = format!("http://{address}");
        let logins = Arc::new(Logins::new(url.clone()));
        Ok(Self {
            listener,
            url,
            guard: Arc::new(Guard::new(address.port(), tokens, Arc::clone(&logins))),
            logins,
            models: None,
        })
    }

    /// Serves the port of the models beside this one.
    pub fn add(&mut self, models: ModelPort) {
        self.models = Some(models);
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
        let models = self
            .models
            .map(|it| it.serve(api.clone(), shutdown.clone()));
        let router = api
            .layer(map_request_with_state(Arc::clone(&self.guard), authorize))
            .merge(dashboard::router())
            .layer(map_request_with_state(self.guard, check_origin))
            .layer(map_response(guard::restrict))
            // Builds the layers now, and not again for each request.
            .with_state(());
        tokio::join!(
            callers::serve(self.listener, router, shutdown),
            OptionFuture::from(models)
        );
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
