//! Declares requests. One declaration feeds both the router and the OpenAPI document, and takes
//! its schemas from the types of its handler. So the document cannot drift from what is served.

use super::{
    answer::Output,
    input::Input,
    openapi::{self, Declaration, Operation},
};
use crate::{Answer, Code, Control, Failure};
use axum::{
    Router,
    extract::{Request, State},
    routing::{MethodFilter, on},
};
use std::sync::Arc;

/// The declared requests.
///
/// A handler gets the daemon and an [`Input`], and answers with an [`Output`].
pub(super) struct Api<C> {
    router: Router<Arc<C>>,
    declarations: Vec<Declaration>,
}

impl<C: Control> Api<C> {
    pub(super) fn new() -> Self {
        Self {
            router: Router::new(),
            declarations: Vec::new(),
        }
    }

    /// Declares a request that changes nothing.
    pub(super) fn get<I: Input, O: Output, F: Future<Output = Answer<O>> + Send + 'static>(
        &mut self,
        path: &'static str,
        summary: &'static str,
        handler: impl Fn(Arc<C>, I) -> F + Clone + Send + Sync + 'static,
    ) {
        self.describe::<I, O>("get", path, summary);
        self.route(MethodFilter::GET, path, handler);
    }

    /// Declares a request that has a body or an effect.
    pub(super) fn post<I: Input, O: Output, F: Future<Output = Answer<O>> + Send + 'static>(
        &mut self,
        path: &'static str,
        summary: &'static str,
        handler: impl Fn(Arc<C>, I) -> F + Clone + Send + Sync + 'static,
    ) {
        self.describe::<I, O>("post", path, summary);
        self.route(MethodFilter::POST, path, handler);
    }

    /// Declares a request that removes what its path names.
    pub(super) fn delete<I: Input, O: Output, F: Future<Output = Answer<O>> + Send + 'static>(
        &mut self,
        path: &'static str,
        summary: &'static str,
        handler: impl Fn(Arc<C>, I) -> F + Clone + Send + Sync + 'static,
    ) {
        self.describe::<I, O>("delete", path, summary);
        self.route(MethodFilter::DELETE, path, handler);
    }

    fn describe<I: Input, O: Output>(
        &mut self,
        method: &'static str,
        path: &'static str,
        summary: &'static str,
    ) {
        self.declarations.push(Declaration {
            method,
            path,
            summary,
            describe: |operation: &mut Operation<'_>| {
                I::describe(operation);
                O::describe(operation);
            },
        });
    }

    fn route<I: Input, O: Output, F: Future<Output = Answer<O>> + Send + 'static>(
        &mut self,
        method: MethodFilter,
        path: &str,
        handler: impl Fn(Arc<C>, I) -> F + Clone + Send + Sync + 'static,
    ) {
        let serve = move |State(daemon): State<Arc<C>>, mut request: Request| async move {
            let input = I::read(&mut request, &*daemon).await?;
            let output = handler(daemon, input).await?;
            Answer::Ok(output.respond(request.headers()))
        };
        self.router = std::mem::take(&mut self.router).route(path, on(method, serve));
    }

    /// The OpenAPI document of the requests.
    pub(super) fn document(&self) -> serde_json::Value {
        openapi::document(&self.declarations)
    }

    /// The router that serves the requests.
    pub(super) fn into_router(self, daemon: Arc<C>) -> Router {
        self.router
            .fallback(unknown)
            .method_not_allowed_fallback(unknown)
            .with_state(daemon)
    }
}

async fn unknown() -> Failure {
    Failure::new(
        Code::NotFound,
        "no such request: is the daemon of the same version?",
    )
}
