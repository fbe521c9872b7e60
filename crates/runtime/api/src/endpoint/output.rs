//! What a request answers. Each kind of output can describe itself, be sent by the server, and be
//! received by the client.

use crate::{
    Chunks, Code, Failure,
    client::{LineReader, Reply, json},
    failure::Problem,
    headers::{BYTES, JSON, only_header},
    server::{Binary, Operation},
};
use axum::{
    Json,
    body::Body,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response, Sse, sse::Event},
};
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use schemars::JsonSchema;
use serde::{Serialize, de::DeserializeOwned};
use std::{io, marker::PhantomData};

const LINES: &str = "application/x-ndjson";
/// The media type of server-sent events.
pub const EVENTS: &str = "text/event-stream";

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.code.http_status())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let challenge =
            (self.code == Code::Unauthorized).then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
        // OpenAI's clients would repeat some requests, and pay for the same failure again.
        let retry = (self.code != Code::Busy).then_some([("x-should-retry", "false")]);
        (status, challenge, retry, Json(Problem::from(self))).into_response()
    }
}

/// The answer to a request that succeeded. A plain value is sent as JSON.
pub trait Output: 'static {
    /// What the handler returns.
    type Served: Send + 'static;

    fn describe(operation: &mut Operation<'_>);

    /// Builds the response to a request with these headers.
    fn respond(served: Self::Served, headers: &HeaderMap) -> Response;
}

/// An output that a [`Client`](crate::Client) can receive.
pub trait ClientOutput: 'static {
    /// What the caller gets.
    type Received: 'static;

    fn receive(body: Body) -> impl Future<Output = Reply<Self::Received>> + Send;
}

impl<T: Serialize + JsonSchema + Send + 'static> Output for T {
    type Served = T;

    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<T>(JSON);
    }

    fn respond(value: T, _: &HeaderMap) -> Response {
        Json(value).into_response()
    }
}

impl<T: DeserializeOwned + JsonSchema + 'static> ClientOutput for T {
    type Received = T;

    async fn receive(body: Body) -> Reply<T> {
        json(body).await
    }
}

/// Raw bytes. An error in the middle cuts the connection, so that the reader cannot mistake it for
/// the end.
pub struct Raw;

impl Output for Raw {
    type Served = Chunks;

    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<Binary>(BYTES);
    }

    fn respond(bytes: Chunks, _: &HeaderMap) -> Response {
        let body = Body::from_stream(bytes.inspect_err(log_cut));
        ([(header::CONTENT_TYPE, BYTES)], body).into_response()
    }
}

impl ClientOutput for Raw {
    type Received = Chunks;

    async fn receive(body: Body) -> Reply<Chunks> {
        Ok(body.into_data_stream().map_err(io::Error::other).boxed())
    }
}

/// JSON values, each sent as soon as it is there: one per line, or as server-sent events if the
/// caller accepts those. An error cuts the connection, as it does for raw bytes. The client refuses
/// a line of more than `BYTES_MAX` bytes.
pub struct Lines<T, const BYTES_MAX: usize>(PhantomData<T>);

/// What the handler of [`Lines`] returns. The stream ends after its first error.
pub type Items<T> = BoxStream<'static, io::Result<T>>;

impl<T: Serialize + JsonSchema + 'static, const BYTES_MAX: usize> Output for Lines<T, BYTES_MAX> {
    type Served = Items<T>;

    fn describe(operation: &mut Operation<'_>) {
        operation.stream::<T>(LINES);
        operation.stream::<T>(EVENTS);
    }

    fn respond(values: Items<T>, headers: &HeaderMap) -> Response {
        let texts = values
            .map(|value| io::Result::Ok(serde_json::to_string(&value?)?))
            .inspect_err(log_cut);
        if only_header(headers, header::ACCEPT).is_some_and(|types| types.contains(EVENTS)) {
            // There is no proxy that needs keep-alive comments, and they would wake an idle device.
            return Sse::new(texts.map_ok(|text| Event::default().data(text))).into_response();
        }
        let body = Body::from_stream(texts.map_ok(|text| text + "\n"));
        ([(header::CONTENT_TYPE, LINES)], body).into_response()
    }
}

impl<T: DeserializeOwned + 'static, const BYTES_MAX: usize> ClientOutput for Lines<T, BYTES_MAX> {
    type Received = BoxStream<'static, Reply<T>>;

    async fn receive(body: Body) -> Reply<Self::Received> {
        Ok(LineReader::new(body, BYTES_MAX).values())
    }
}

fn log_cut(error: &io::Error) {
    tracing::warn!(%error, "failed to read an answer to its end");
}
