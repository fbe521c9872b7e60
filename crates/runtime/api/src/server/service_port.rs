//! A further port, on which a service lets callers reach some requests by rules of its own.

use super::{callers, guard, port::OfService};
use axum::{Router, extract::Request, middleware::map_response};
use std::{io, net::SocketAddr};
use tokio::net::TcpListener;

/// Takes the router with all requests, and returns one that refuses what the port must not serve.
pub type Restriction = Box<dyn FnOnce(Router) -> Router + Send>;

/// A listening port of a service.
pub struct ServicePort {
    listener: TcpListener,
    restrict: Restriction,
}

impl ServicePort {
    /// Must be called inside a tokio runtime.
    pub fn bind(address: SocketAddr, restrict: Restriction) -> io::Result<Self> {
        let listener = callers::listen(address)?;
        Ok(Self { listener, restrict })
    }

    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// The service has checked the request's token and its origin.
    pub fn admit(request: &mut Request) {
        callers::note_token(request);
        request.extensions_mut().insert(OfService);
    }

    pub(super) async fn serve(self, api: Router, shutdown: impl Future) {
        let router = (self.restrict)(api).layer(map_response(guard::restrict));
        callers::serve(self.listener, router, shutdown).await;
    }
}
