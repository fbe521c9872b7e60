//! What a handler answers. Each kind of output can become a response, and describe itself.

use super::{
    BYTES, JSON,
    openapi::{Binary, Operation},
};
use crate::{Chunks, Code, Failure, failure::Problem};
use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response, Sse, sse::Event};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use schemars::JsonSchema;
use serde::Serialize;
use std::io;

const LINES: &str = "application/x-ndjson";
pub(super) const EVENTS: &str = "text/event-stream";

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
pub(super) trait Output: 'static {
    fn describe(operation: &mut Operation<'_>);

    /// Builds the response to a request with these headers.
    fn respond(self, headers: &HeaderMap) -> Response;
}

impl<T: Serialize + JsonSchema + 'static> Output for T {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<T>(JSON);
    }

    fn respond(self, _: &HeaderMap) -> Response {
        Json(self).into_response()
    }
}

/// Raw bytes. An error in the middle cuts the connection, so that the reader cannot mistake it for
/// the end.
pub(super) struct Raw(pub(super) Chunks);

impl Output for Raw {
    fn describe(operation: &mut Operation<'_>) {
        operation.answer::<Binary>(BYTES);
    }

    fn respond(self, _: &HeaderMap) -> Response {
        let body = Body::from_stream(self.0.inspect_err(log_cut));
        ([(header::CONTENT_TYPE, BYTES)], body).into_response()
    }
}

/// JSON values, each sent as soon as it is there: one per line, or as server-sent events if the
/// caller accepts those. An error cuts the connection, as it does for raw bytes.
pub(super) struct Lines<T>(pub(super) BoxStream<'static, io::Result<T>>);

impl<T: 'static> Lines<T> {
    /// Values that cannot fail.
    pub(super) fn new(values: BoxStream<'static, T>) -> Self {
        Self(values.map(Ok).boxed())
    }
}

impl<T: Serialize + JsonSchema + 'static> Output for Lines<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.stream::<T>(LINES);
        operation.stream::<T>(EVENTS);
    }

    fn respond(self, headers: &HeaderMap) -> Response {
        let texts = self
            .0
            .map(|value| io::Result::Ok(serde_json::to_string(&value?)?))
            .inspect_err(log_cut);
        if super::only_header(headers, header::ACCEPT).is_some_and(|types| types.contains(EVENTS)) {
            // There is no proxy that needs keep-alive comments, and they would wake an idle device.
            return Sse::new(texts.map_ok(|text| Event::default().data(text))).into_response();
        }
        let body = Body::from_stream(texts.map_ok(|text| text + "\n"));
        ([(header::CONTENT_TYPE, LINES)], body).into_response()
    }
}

fn log_cut(error: &io::Error) {
    tracing::warn!(%error, "failed to read an answer to its end");
}
