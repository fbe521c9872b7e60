//! The port of the models, for programs that must reach nothing else. specs/protocol/api.md §9.
//!
//! It may listen beyond loopback, and pages of other origins may call it. It needs no check of the
//! host's name, because a page gains nothing by DNS rebinding without the key.

use super::{callers, guard};
use crate::{Answer, Code, Failure, Secret, headers::only_header, server::port::ForModels};
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::map_response,
    response::{IntoResponse, Response},
};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use serde_json::json;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::net::TcpListener;

/// Names the fields of a request that have not reached the model.
pub const DROPPED: &str = "x-pocketmesh-dropped";

/// A listening port that answers only the requests for models.
#[derive(Debug)]
pub struct ModelPort {
    listener: TcpListener,
    rules: Rules,
}

#[derive(Debug)]
struct Rules {
    key: Secret,
    /// One that ends in `*` stands for all that begin like it.
    origins: Vec<String>,
}

impl ModelPort {
    /// Must be called inside a tokio runtime.
    pub fn bind(address: SocketAddr, key: Secret, origins: Vec<String>) -> io::Result<Self> {
        Ok(Self {
            listener: callers::listen(address)?,
            rules: Rules { key, origins },
        })
    }

    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    pub(super) async fn serve(self, api: Router, shutdown: impl Future) {
        // The key leaves the path before `api` picks a route.
        let router = Router::new()
            .fallback(answer)
            .layer(map_response(guard::restrict))
            .with_state((Arc::new(self.rules), api));
        callers::serve(self.listener, router, shutdown).await;
    }
}

/// The answer to a failed request of Ollama's clients, which expect a text as the error.
pub fn refuse_as_ollama(failure: &Failure) -> Response {
    // For 401, the `ollama` command would ask its user to sign in at ollama.com.
    let status = match failure.code {
        Code::Unauthorized => StatusCode::FORBIDDEN,
        code => StatusCode::from_u16(code.http_status()).expect("each code has a valid status"),
    };
    (status, Json(json!({"error": failure.message}))).into_response()
}

async fn answer(State((rules, api)): State<(Arc<Rules>, Router)>, request: Request) -> Response {
    let origin = request.headers().get(header::ORIGIN).cloned();
    if origin.as_ref().is_some_and(|it| !rules.allows(it)) {
        let message = "pages of this origin may not use the models: add it to the setting \
                       api.models_origins, and restart the daemon";
        return Failure::new(Code::Forbidden, message).into_response();
    }
    let is_ollamas = !request.uri().path().contains("/v1/");
    let mut response = if request.method() == Method::OPTIONS {
        preflight(&request)
    } else {
        match rules.admit(request) {
            Ok(request) if request.uri().path() == "/" => "pocketmesh is running".into_response(),
            Ok(request) => TowerToHyperService::new(api)
                .call(request)
                .await
                .into_response(),
            Err(failure) if is_ollamas => refuse_as_ollama(&failure),
            Err(failure) => failure.into_response(),
        }
    };
    if let Some(origin) = origin {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        let exposed = HeaderValue::from_static(DROPPED);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
        headers.insert(header::VARY, HeaderValue::from_static("origin"));
    }
    response
}

/// A browser asks this before the request, and sends no key with it.
fn preflight(request: &Request) -> Response {
    let wanted = only_header(request.headers(), header::ACCESS_CONTROL_REQUEST_HEADERS);
    let headers = [
        ("access-control-allow-methods", "GET, POST, DELETE"),
        ("access-control-allow-headers", wanted.unwrap_or_default()),
        ("access-control-allow-private-network", "true"),
        ("access-control-max-age", "600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

impl Rules {
    fn allows(&self, origin: &HeaderValue) -> bool {
        let origin = origin.as_bytes();
        self.origins.iter().any(|it| match it.strip_suffix('*') {
            Some(start) => origin.starts_with(start.as_bytes()),
            None => origin.eq_ignore_ascii_case(it.trim_end_matches('/').as_bytes()),
        })
    }

    /// Returns the request without a key in its path.
    fn admit(&self, mut request: Request) -> Answer<Request> {
        // Ollama's clients can send no header, but their address may have a path.
        let target = request.uri().path_and_query().map_or("", |it| it.as_str());
        let target = target.trim_start_matches('/');
        let (first, rest) = target.split_once('/').unwrap_or((target, ""));
        if first.parse().is_ok_and(|key: Secret| key == self.key) {
            let uri = format!("/{rest}").parse();
            *request.uri_mut() = uri.map_err(|error| Failure::malformed("path", error))?;
        } else if guard::tokens(&request)[0] != Some(self.key) {
            let message = "no valid key: `pocketmesh api --models` prints it, and the addresses";
            return Err(Failure::new(Code::Unauthorized, message));
        }
        let path = request.uri().path();
        if path != "/" && !guard::is_for_models(path) {
            let message = "this port has only the models that it lists, and downloads or changes \
                           none: see `pocketmesh model list`";
            return Err(Failure::new(Code::NotFound, message));
        }
        callers::note_token(&request);
        request.extensions_mut().insert(ForModels);
        Ok(request)
    }
}
