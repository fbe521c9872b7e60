//! A client's request that a holder passes on to its server, and the server's own answer.
//! specs/protocol/sharing.md §6.

mod chat;

use super::shared::{self, Answers, Asking};
use super::{Daemon, chat::with_code, job::Results, work};
use crate::port::DROPPED;
use crate::types::{JobOptions, Provenance, StreamOptions};
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive};
use axum::response::{IntoResponse, Response, Sse};
use futures::{StreamExt, stream, stream::BoxStream};
use pocketmesh_api::endpoint::Output;
use pocketmesh_api::server::Operation;
use pocketmesh_api::{Answer, Code, Failure, failure::Problem};
use pocketmesh_models_api::{
    ModelKind,
    sharing::{AskUpdate, ServerRoute, Target},
};
use pocketmesh_types::JobId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// An answer that has begun.
pub(crate) struct Passed {
    route: ServerRoute,
    /// The places of the request's fields that have not reached the server.
    pub dropped: Vec<String>,
    pub body: Body,
    /// What shows a waiting client that the connection works.
    idle: Event,
}

/// An answer of ours, and the fields of its request that have not reached the model.
pub(crate) struct WithDropped<T> {
    pub answer: T,
    pub dropped: Vec<String>,
}

/// Each value is an object.
pub(crate) enum Body {
    Whole(Value),
    Events(BoxStream<'static, Answer<Value>>),
}

/// The fields of a request that concern this device.
#[derive(Deserialize)]
struct Head {
    model: Option<String>,
    stream: Option<bool>,
    stream_options: Option<StreamOptions>,
    pocketmesh: Option<JobOptions>,
}

/// A holder's line before the last.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Dropped(Vec<String>),
    Event(serde_json::Map<String, Value>),
}

enum News {
    Place(u32),
    Event(Value),
    End(Box<End>),
}

struct End {
    /// The whole answer, unless it was streamed.
    whole: Value,
    provenance: Provenance,
}

struct Reader {
    asking: Asking,
    model: String,
    dropped: Vec<String>,
}

/// `None` unless the request names a model whose holders have this route.
pub(super) async fn start(
    daemon: &Daemon,
    route: ServerRoute,
    body: &str,
) -> Answer<Option<Passed>> {
    let Ok(head) = serde_json::from_str::<Head>(body) else {
        return Ok(None);
    };
    let name = head.model.unwrap_or_default();
    let model = match work::target(daemon, &name, ModelKind::Generate).await {
        Ok(Target::Shared(model)) if model.routes.contains(route.path()) => model,
        _ => return Ok(None),
    };
    let options = head.pocketmesh.unwrap_or_default();
    let mut request = shared::request(&model, vec![body.into()], options)?;
    request.route = Some(route);
    let mut reader = Reader {
        asking: Asking::start(daemon, request).await?,
        model: model.name,
        dropped: Vec::new(),
    };
    let is_streamed = head.stream.unwrap_or(route.is_ollamas());
    let usage_apart = head.stream_options.unwrap_or_default().include_usage;
    let chunks = chat::Chunks::new(route, reader.job(), &reader.model, usage_apart);
    let idle = chunks.as_ref().map(chat::Chunks::empty);
    let idle = idle.map_or(Event::default().comment(""), |it| {
        Event::default().data(it.to_string())
    });
    // Until the first news, a failure can still get its own status.
    let first = loop {
        match reader.next().await? {
            News::Place(0) => {}
            News::Place(_) | News::Event(_) if !is_streamed => {}
            News::Place(_) if route.is_ollamas() => {}
            news => break news,
        }
    };
    let dropped = std::mem::take(&mut reader.dropped);
    let body = match first {
        News::End(end) if !is_streamed => Body::Whole(reader.whole(route, *end)?),
        first => Body::Events(reader.events(first, chunks)),
    };
    Ok(Some(Passed {
        route,
        dropped,
        body,
        idle,
    }))
}

impl Reader {
    fn job(&self) -> JobId {
        self.asking.job
    }

    async fn next(&mut self) -> Answer<News> {
        while let Some(update) = self.asking.progress().await {
            match update {
                AskUpdate::Queued { place } => return Ok(News::Place(place)),
                AskUpdate::Token { line } => match serde_json::from_str(&line) {
                    Ok(Line::Dropped(places)) => self.dropped = places,
                    Ok(Line::Event(event)) => return Ok(News::Event(self.named(event.into()))),
                    Err(_) => return Err(malformed()),
                },
                AskUpdate::Answered { .. } | AskUpdate::Failed { .. } => {}
            }
        }
        let mut answers = Answers::default();
        while self.asking.advance(&mut answers).await? {}
        let Results { items, provenance } = answers.into_results(self.job());
        let last = items.first().ok_or_else(malformed)?;
        last.check().map_err(|it| with_code(it, None))?;
        let mut last: Value = last.decode()?;
        let whole = last.get_mut("whole").map(Value::take).unwrap_or_default();
        Ok(News::End(End { whole, provenance }.into()))
    }

    /// The holder has removed its server's name for the model.
    fn named(&self, mut event: Value) -> Value {
        let place = match event["type"].as_str() {
            Some("message_start") => "/message",
            Some(kind) if kind.starts_with("response.") => "/response",
            None | Some("message") => "",
            Some(_) => return event,
        };
        if let Some(Value::Object(fields)) = event.pointer_mut(place) {
            fields.insert("model".into(), self.model.as_str().into());
        }
        event
    }

    fn whole(&self, route: ServerRoute, end: End) -> Answer<Value> {
        if !end.whole.is_object() {
            return Err(malformed());
        }
        let mut whole = self.named(end.whole);
        if let Some(message) = whole.pointer_mut("/choices/0/message") {
            chat::complete(message);
        }
        if !route.is_ollamas() {
            whole["pocketmesh"] = json!(end.provenance);
        }
        Ok(whole)
    }

    fn events(
        self,
        first: News,
        mut chunks: Option<chat::Chunks>,
    ) -> BoxStream<'static, Answer<Value>> {
        let reader = (!matches!(first, News::End(_))).then_some(self);
        let rest = stream::unfold(reader, |reader| async move {
            let mut reader = reader?;
            let news = reader.next().await;
            let goes_on = matches!(news, Ok(News::Place(_) | News::Event(_)));
            Some((news, goes_on.then_some(reader)))
        });
        // The last event of a response waits for the end, which says where it comes from.
        let mut held: Option<Value> = None;
        let events = move |news| match (news, &mut chunks) {
            (Err(failure), _) => vec![Err(failure)],
            (Ok(news), Some(chunks)) => chunks.of(news).into_iter().map(Ok).collect(),
            (Ok(News::Event(event)), None) if ends_response(&event) => {
                Vec::from_iter(held.replace(event).map(Ok))
            }
            (Ok(News::Event(event)), None) => vec![Ok(event)],
            (Ok(News::Place(_)), None) => Vec::new(),
            (Ok(News::End(end)), None) => Vec::from_iter(held.take().map(|mut last| {
                last["response"]["pocketmesh"] = json!(end.provenance);
                Ok(last)
            })),
        };
        let all = stream::iter([Ok(first)]).chain(rest);
        all.map(events).flat_map(stream::iter).boxed()
    }
}

impl Passed {
    /// The answer to a request of Ollama's clients that was translated.
    pub fn for_ollama(body: Body, dropped: Vec<String>) -> Self {
        Self {
            route: ServerRoute::OllamaChat,
            dropped,
            body,
            idle: Event::default(),
        }
    }
}

impl IntoResponse for Passed {
    fn into_response(self) -> Response {
        let route = self.route;
        let response = match self.body {
            Body::Whole(answer) => axum::Json(answer).into_response(),
            Body::Events(events) if route.is_ollamas() => {
                let events = events.map(|it| it.unwrap_or_else(|it| json!({"error": it.message})));
                let lines = events.map(|it| std::io::Result::Ok(format!("{it}\n")));
                let body = axum::body::Body::from_stream(lines);
                ([("content-type", "application/x-ndjson")], body).into_response()
            }
            Body::Events(events) => {
                let is_named = matches!(route, ServerRoute::Responses | ServerRoute::Messages);
                let done = (!is_named).then(|| Ok(Event::default().data("[DONE]")));
                let events = events.map(move |it| event(it, is_named));
                let events = Sse::new(events.chain(stream::iter(done)));
                events
                    .keep_alive(KeepAlive::new().event(self.idle))
                    .into_response()
            }
        };
        naming(&self.dropped, response)
    }
}

impl Output for Passed {
    type Served = Self;

    fn describe(_: &mut Operation<'_>) {}

    fn respond(passed: Self, _: &HeaderMap) -> Response {
        passed.into_response()
    }
}

impl<T: Serialize + JsonSchema + Send + 'static> Output for WithDropped<T> {
    type Served = Self;

    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }

    fn respond(this: Self, headers: &HeaderMap) -> Response {
        naming(&this.dropped, T::respond(this.answer, headers))
    }
}

fn event(event: Answer<Value>, is_named: bool) -> Result<Event, axum::Error> {
    let data = event.unwrap_or_else(|failure| {
        let mut problem = json!(Problem::from(failure));
        if is_named {
            problem["type"] = "error".into();
        }
        problem
    });
    let name = data["type"].as_str().filter(|_| is_named).map(plain);
    let event = name.map_or(Event::default(), |it| Event::default().event(it));
    event.json_data(data)
}

fn naming(dropped: &[String], mut response: Response) -> Response {
    let names = Vec::from_iter(dropped.iter().take(32).map(|it| plain(it)));
    if let (Ok(value), [_, ..]) = (names.join(", ").parse(), &names[..]) {
        response.headers_mut().insert(DROPPED, value);
    }
    response
}

/// A client or a holder has chosen this name, which must not end a header or an event.
fn plain(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.[]$".contains(c);
    let shown = name.chars().map(|c| if is_plain(c) { c } else { '?' });
    shown.take(64).collect()
}

fn ends_response(event: &Value) -> bool {
    let is_last = event["type"] == "response.completed" || event["type"] == "response.incomplete";
    is_last && event["response"].is_object()
}

fn malformed() -> Failure {
    Failure::new(Code::NoResult, "the model's answer is malformed")
}
