//! The port of the models, for programs that must reach nothing else. specs/protocol/api.md §9.
//!
//! It may listen beyond loopback, and pages of other origins may call it. It needs no check of the
//! host's name, because a page gains nothing by DNS rebinding without the key.

use axum::{
    Json, Router,
    extract::{Request, State},
    http::{HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use pocketmesh_api::{
    Answer, Code, Failure, Secret, only_header,
    server::{Restriction, ServicePort, tokens},
};
use serde_json::json;
use std::sync::Arc;

/// The names after `/v1/` with which the requests of OpenAI's and Anthropic's clients begin.
const FOR_MODELS: [&str; 9] = [
    "messages",
    "models",
    "chat",
    "completions",
    "responses",
    "embeddings",
    "rerank",
    "files",
    "batches",
];

/// The names after `/api/` of Ollama's requests that change nothing.
const FOR_OLLAMA: [&str; 8] = [
    "version",
    "tags",
    "ps",
    "show",
    "chat",
    "generate",
    "embed",
    "embeddings",
];

/// Names the fields of a request that have not reached the model.
pub const DROPPED: &str = "x-pocketmesh-dropped";

#[derive(Debug)]
struct Rules {
    key: Secret,
    /// One that ends in `*` stands for all that begin like it.
    origins: Vec<String>,
}

/// Lets a port answer only the requests for models, to callers with this key.
pub fn restriction(key: Secret, origins: Vec<String>) -> Restriction {
    let rules = Arc::new(Rules { key, origins });
    // The key leaves the path before `api` picks a route.
    Box::new(|api| Router::new().fallback(answer).with_state((rules, api)))
}

/// Whether the key of the models allows this path.
pub fn is_for_models(path: &str) -> bool {
    let mut names = path.split('/').skip(1);
    match (names.next(), names.next()) {
        (Some("v1"), Some(name)) => FOR_MODELS.contains(&name),
        (Some("api"), Some(name)) => FOR_OLLAMA.contains(&name),
        _ => false,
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
        } else if tokens(&request)[0] != Some(self.key) {
            let message = "no valid key: `pocketmesh api --models` prints it, and the addresses";
            return Err(Failure::new(Code::Unauthorized, message));
        }
        let path = request.uri().path();
        if path != "/" && !is_for_models(path) {
            let message = "this port has only the models that it lists, and downloads or changes \
                           none: see `pocketmesh model list`";
            return Err(Failure::new(Code::NotFound, message));
        }
        ServicePort::admit(&mut request);
        Ok(request)
    }
}
