//! The handlers of requests, and the router and the OpenAPI document that follow from them.

use super::{
    Incoming,
    local::{AnyHandler, Local},
    openapi::{self, Declaration},
};
use crate::{
    Answer, Code, Failure,
    endpoint::{Endpoint, Input, Output},
    server::operation::Fields,
};
use axum::{
    Router,
    extract::{Request, State},
    http::Method,
    response::Response,
    routing::{MethodFilter, on},
};
use futures::{FutureExt, future, future::BoxFuture};
use serde_json::Value;
use std::sync::Arc;

const GET_DOCUMENT: Endpoint<(), Value> = Endpoint::get("/v1/openapi.json", "Get this document");

/// The requests that a daemon serves, each with its handler.
///
/// The server bounds request bodies and the time for reading them. When the caller disconnects or
/// the daemon stops, it drops the handler's future, which may be at any `.await`.
#[derive(Default)]
pub struct Api {
    router: Router<Local>,
    declarations: Vec<Declaration>,
    in_status: Vec<(Fields, &'static str)>,
    handlers: Local,
    pub(super) gauges: Vec<Gauges>,
    pub(super) open_tunnel: Option<super::OpenTunnel>,
}

impl Api {
    /// Answers a request with an `async fn(&S, input)`.
    ///
    /// # Panics
    /// If the request has a handler already.
    pub fn on<S: Send + Sync + 'static, I: Input, O: Output>(
        &mut self,
        endpoint: Endpoint<I, O>,
        state: &Arc<S>,
        handler: impl for<'a> Handler<'a, S, I::Read, O::Served>,
    ) {
        let state = Arc::clone(state);
        self.route(endpoint, move |input| {
            let state = Arc::clone(&state);
            async move { handler.handle(&*state, input).await }
        });
    }

    /// Like [`on`](Self::on), for a request that another product documents.
    pub fn on_foreign<S: Send + Sync + 'static, I: Input, O: Output>(
        &mut self,
        endpoint: Endpoint<I, O>,
        state: &Arc<S>,
        handler: impl for<'a> Handler<'a, S, I::Read, O::Served>,
    ) {
        self.on(endpoint, state, handler);
        self.declarations.pop();
    }

    /// Like [`on`](Self::on), for a closure that owns its state.
    pub fn route<I: Input, O: Output, F: Future<Output = Answer<O::Served>> + Send + 'static>(
        &mut self,
        endpoint: Endpoint<I, O>,
        handler: impl Fn(I::Read) -> F + Send + Sync + 'static,
    ) {
        let handler: Boxed<I, O> = Arc::new(move |input| handler(input).boxed());
        self.declarations.push(Declaration::of(&endpoint));
        let local = Arc::new(Arc::clone(&handler));
        let waits = endpoint.waits;
        let serve: Serve = Arc::new(move |mut request| {
            let handler = Arc::clone(&handler);
            Box::pin(async move {
                let input = I::read(&mut request).await?;
                // Before the handler, so that a refused request has no effect.
                if waits {
                    request.begin_waiting()?;
                }
                let (served, ()) = future::join(handler(input), request.feed()).await;
                Ok(O::respond(served?, request.headers()))
            })
        });
        self.mount(endpoint.method, endpoint.path, local, serve);
    }

    /// Not generic, so that axum's code is compiled once and not for each request.
    fn mount(&mut self, method: Method, path: &'static str, local: AnyHandler, serve: Serve) {
        Arc::make_mut(&mut self.handlers.0).insert((method.clone(), path), local);
        let serve = move |State(daemon): State<Local>, request: Request| {
            serve(Incoming::new(request, daemon))
        };
        let method = MethodFilter::try_from(method).expect("GET, POST or DELETE");
        self.router = std::mem::take(&mut self.router).route(path, on(method, serve));
    }

    /// Adds the fields of `T` to the description of the daemon's status, `after` a field of the core.
    pub fn declare_in_status<T: schemars::JsonSchema>(&mut self, after: &'static str) {
        self.in_status.push((T::json_schema, after));
    }

    /// Adds to the metrics. Each scrape calls `read` with all handlers.
    pub fn add_gauges(&mut self, read: Gauges) {
        self.gauges.push(read);
    }

    /// Passes on the requests of the socket that name a custodian.
    pub fn forward(&mut self, open: super::OpenTunnel) {
        self.open_tunnel = Some(open);
    }

    /// The handlers so far, for a further one that builds on them.
    pub fn local(&self) -> Local {
        self.handlers.clone()
    }

    /// The router that serves the requests, and their document.
    pub(super) fn into_router(mut self) -> Router {
        let mut all = self.declarations.clone();
        all.push(Declaration::of(&GET_DOCUMENT));
        let in_status = self.in_status.clone();
        self.route(GET_DOCUMENT, move |()| {
            future::ok(openapi::document(&all, &in_status))
        });
        self.router
            .fallback(async || unknown())
            .method_not_allowed_fallback(async || unknown())
            .with_state(self.handlers)
    }
}

/// A metric of a service: its name without `pocketmesh_`, its help, and its value.
pub enum Gauge {
    Amount(&'static str, &'static str, u64),
    Signed(&'static str, &'static str, i64),
}

pub(super) type Gauges = fn(Local) -> BoxFuture<'static, Vec<Gauge>>;

/// An `async fn(&S, I) -> Answer<O>`. A bound with `Fn` cannot say that the future borrows the
/// state, and one with `AsyncFn` cannot say that it is `Send`.
pub trait Handler<'a, S, I, O>: Copy + Send + Sync + 'static {
    fn handle(self, state: &'a S, input: I) -> BoxFuture<'a, Answer<O>>;
}

impl<'a, S: 'a, I, O, H, F> Handler<'a, S, I, O> for H
where
    H: Fn(&'a S, I) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Answer<O>> + Send + 'a,
{
    fn handle(self, state: &'a S, input: I) -> BoxFuture<'a, Answer<O>> {
        self(state, input).boxed()
    }
}

type Boxed<I, O> = Arc<dyn Fn(<I as Input>::Read) -> Answering<O> + Send + Sync>;
type Answering<O> = BoxFuture<'static, Answer<<O as Output>::Served>>;
type Serve = Arc<dyn Fn(Incoming) -> BoxFuture<'static, Answer<Response>> + Send + Sync>;

impl Local {
    /// Fails with [`Code::NotFound`] if the request has no handler.
    pub fn call<I: Input, O: Output>(
        &self,
        endpoint: Endpoint<I, O>,
        input: I::Read,
    ) -> Answering<O> {
        let handler = self.0.get(&(endpoint.method, endpoint.path));
        match handler.and_then(|handler| handler.downcast_ref::<Boxed<I, O>>()) {
            Some(handler) => handler(input),
            None => future::err(unknown()).boxed(),
        }
    }
}

fn unknown() -> Failure {
    Failure::new(
        Code::NotFound,
        "no such request: is the daemon of the same version?",
    )
}
