//! An answer in the form that its request asks for: in one piece, or as server-sent events.

use super::passed::{Body, Passed};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response, Sse, sse::Event};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use pocketmesh_api::endpoint::{EVENTS, Output};
use pocketmesh_api::{Answer, failure::Problem, server::Operation};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;

pub(crate) enum Reply<W, C> {
    Whole(Box<W>),
    Streamed(BoxStream<'static, Answer<C>>),
}

/// The answer of a server, or that of our own engine.
pub(crate) enum Answered<W, C> {
    Passed(Passed),
    Translated(Reply<W, C>),
}

impl<W: Serialize, C: Chunk> Answered<W, C> {
    /// Its JSON, and the fields that the holder has dropped.
    pub fn into_json(self) -> (Body, Vec<String>) {
        let body = match self {
            Self::Passed(passed) => return (passed.body, passed.dropped),
            Self::Translated(Reply::Whole(answer)) => Body::Whole(json!(answer)),
            Self::Translated(Reply::Streamed(chunks)) => {
                Body::Events(chunks.map_ok(|chunk| json!(chunk)).boxed())
            }
        };
        (body, Vec::new())
    }
}

/// The data of an event.
pub(crate) trait Chunk: Serialize + JsonSchema + Send + 'static {
    /// Whether `[DONE]` ends a stream. Otherwise events have names, which say so.
    const ENDS_WITH_DONE: bool = true;

    fn event(&self) -> Event {
        Event::default()
    }
}

impl<W: Serialize + JsonSchema + Send + 'static, C: Chunk> Output for Answered<W, C> {
    type Served = Self;

    fn describe(operation: &mut Operation<'_>) {
        W::describe(operation);
        operation.stream::<C>(EVENTS);
    }

    fn respond(reply: Self, headers: &HeaderMap) -> Response {
        let chunks = match reply {
            Self::Passed(passed) => return passed.into_response(),
            Self::Translated(Reply::Whole(answer)) => return W::respond(*answer, headers),
            Self::Translated(Reply::Streamed(chunks)) => chunks,
        };
        let events = chunks.map(|chunk| match chunk {
            Ok(chunk) => chunk.event().json_data(chunk),
            Err(failure) if C::ENDS_WITH_DONE => Event::default().json_data(Problem::from(failure)),
            Err(failure) => Event::default()
                .event("error")
                .json_data(Problem::from(failure)),
        });
        let done = C::ENDS_WITH_DONE.then(|| Ok(Event::default().data("[DONE]")));
        Sse::new(events.chain(stream::iter(done))).into_response()
    }
}
