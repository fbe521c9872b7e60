//! One request to a server, on a connection of its own. It follows no redirect and uses no proxy.

use super::{Server, ServerError};
use axum::body::{Body, to_bytes};
use hyper::{Method, Request, Uri, header};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::{io, time::Duration};
use tokio::{net::TcpStream, task::JoinSet, time::timeout};

/// A server may have to load its model, and to read a long prompt. OpenAI's clients wait as long.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(600);
const LIST_WITHIN: Duration = Duration::from_secs(10);
/// Of a whole body, or of one event.
pub const BYTES_MAX: usize = 1 << 20;

pub struct Response {
    pub body: Body,
    /// Dropping this closes the connection.
    _connection: JoinSet<hyper::Result<()>>,
}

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
    uri.filter(|uri| uri.scheme_str() == Some("http") && !url.contains(['@', '?', '#']))
        .ok_or(ServerError::Address)
}

/// Sends a `GET`, or a `POST` with this JSON. Fails unless the status is a success.
pub async fn send(
    server: &Server,
    route: &'static str,
    json: Option<String>,
) -> Result<Response, ServerError> {
    let uri = parse(&format!("{}/{route}", server.url))?;
    let authority = uri.authority().ok_or(ServerError::Address)?;
    let (method, limit) = match json {
        Some(_) => (Method::POST, ANSWER_WITHIN),
        None => (Method::GET, LIST_WITHIN),
    };
    let mut request = Request::builder()
        .method(method)
        .uri(uri.path())
        .header(header::HOST, authority.as_str())
        .header(header::CONTENT_TYPE, "application/json");
    if let Some(key) = &server.key {
        request = request.header(header::AUTHORIZATION, format!("Bearer {key}"));
    }
    let request = request.body(json.unwrap_or_default());
    let request = request.map_err(|_| ServerError::Key)?;
    let address = format!("{}:{}", authority.host(), uri.port_u16().unwrap_or(80));
    match within(limit, exchange(&address, request)).await?? {
        (200..300, response) => Ok(response),
        (401 | 403, _) => Err(ServerError::Key),
        (404, _) if route == "models" => Err(ServerError::Route),
        (status, response) => {
            let body = response.json().await.unwrap_or_default();
            Err(failure(server, status, &body))
        }
    }
}

async fn exchange(address: &str, request: Request<String>) -> io::Result<(u16, Response)> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(socket));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    let _connection = JoinSet::from_iter([connection]);
    let response = sender.send_request(request).await;
    let (head, body) = response.map_err(io::Error::other)?.into_parts();
    let body = Body::new(body);
    Ok((head.status.as_u16(), Response { body, _connection }))
}

/// The error in a body, wherever llama.cpp, Ollama or vLLM put it, and without the key.
pub fn failure(server: &Server, status: u16, body: &Value) -> ServerError {
    let places = [&body["error"]["message"], &body["error"], &body["message"]];
    let message = places.into_iter().find_map(Value::as_str);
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

impl Response {
    pub async fn json<T: DeserializeOwned>(self) -> Result<T, ServerError> {
        let bytes = within(LIST_WITHIN, to_bytes(self.body, BYTES_MAX)).await?;
        let bytes = bytes.map_err(|_| ServerError::Malformed)?;
        serde_json::from_slice(&bytes).map_err(|_| ServerError::Malformed)
    }
}
