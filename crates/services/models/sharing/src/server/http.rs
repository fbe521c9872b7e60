//! Requests to a holder's server: their addresses, limits and errors.

use super::{Server, ServerError};
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, Uri, header};
use pocketmesh_io::http;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::{io, time::Duration};
use tokio::time::timeout;

/// A server may have to load its model, and to read a long prompt. OpenAI's clients wait as long.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(600);
const LIST_WITHIN: Duration = Duration::from_secs(10);
/// Of a whole body, or of one event.
pub const BYTES_MAX: usize = 8 << 20;

pub fn base_url(address: &str) -> Result<String, ServerError> {
    let address = address.trim_end_matches('/');
    let scheme = if address.contains("://") {
        ""
    } else {
        "http://"
    };
    let url = format!("{scheme}{address}");
    let uri = parse(&url)?;
    Ok(if uri.path() == "/" { url + "/v1" } else { url })
}

fn parse(url: &str) -> Result<Uri, ServerError> {
    let uri = url.parse::<Uri>().ok();
    uri.filter(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https")) && !url.contains(['@', '?', '#'])
    })
    .ok_or(ServerError::Address)
}

/// Sends a `GET`, or a `POST` with this JSON. Returns the body, if the status is a success.
pub async fn send(server: &Server, route: &str, json: Option<String>) -> Result<Body, ServerError> {
    // Behind a proxy, the owner's address may end in something other than `/v1`.
    let url = match route.strip_prefix("/v1") {
        Some(rest) => format!("{}{rest}", server.url),
        None => format!("{}{route}", server.url.trim_end_matches("/v1")),
    };
    parse(&server.url)?;
    let uri: Uri = url.parse().map_err(|_| ServerError::Address)?;
    let (method, limit) = match json {
        Some(_) => (Method::POST, ANSWER_WITHIN),
        None => (Method::GET, LIST_WITHIN),
    };
    let mut request = Request::builder()
        .method(method)
        .uri(uri)
        .header(header::CONTENT_TYPE, "application/json");
    if let Some(key) = &server.key {
        request = request.header(header::AUTHORIZATION, format!("Bearer {key}"));
    }
    let request = request.body(json.unwrap_or_default().into());
    let request = request.map_err(|_| ServerError::Key)?;
    let response = within(limit, http::send(request, |socket| Box::new(socket))).await??;
    let (head, body) = response.map(Body::new).into_parts();
    match head.status.as_u16() {
        200..300 => Ok(body),
        401 | 403 => Err(ServerError::Key),
        404 if route == "/v1/models" => Err(ServerError::Route),
        status => {
            let body = read_json(body).await.unwrap_or_default();
            Err(failure(server, status, &body))
        }
    }
}

/// A text as the value in a query.
pub fn escaped(text: &str) -> String {
    let escape = |byte: u8| match byte {
        _ if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

/// The error in a body, wherever llama.cpp, Ollama or vLLM put it, and without the key.
pub fn failure(server: &Server, status: u16, body: &Value) -> ServerError {
    let places = ["/error/message", "/error", "/message", "/detail", ""];
    let message = places.iter().find_map(|it| body.pointer(it)?.as_str());
    let mut message = message.unwrap_or("it gives no reason").to_owned();
    if let Some(key) = &server.key {
        message = message.replace(key, "…");
    }
    let message = format!("{:.1000}", message.replace(char::is_control, " "));
    ServerError::Status { status, message }
}

pub async fn within<T>(limit: Duration, step: impl Future<Output = T>) -> io::Result<T> {
    Ok(timeout(limit, step).await?)
}

pub async fn read_json<T: DeserializeOwned>(body: Body) -> Result<T, ServerError> {
    let bytes = within(LIST_WITHIN, to_bytes(body, BYTES_MAX)).await?;
    let bytes = bytes.map_err(|_| ServerError::Malformed)?;
    serde_json::from_slice(&bytes).map_err(|_| ServerError::Malformed)
}
