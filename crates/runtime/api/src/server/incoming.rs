//! Reads the parts of a request, within bounds on size and time.

use super::{
    Local, places,
    port::{Authorized, OfService},
};
use crate::{
    Answer, Chunk, Chunks, Code, Failure,
    headers::{BYTES, JSON, only_header},
};
use axum::{
    RequestExt,
    body::{Body, BodyDataStream},
    extract::{Path, Request},
    http::{HeaderMap, header},
};
use futures::{FutureExt, StreamExt, future, future::BoxFuture, stream};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

/// The largest JSON request: a job with thousands of named sources.
const JSON_BYTES_MAX: usize = 4 << 20;
/// The time for JSON or a form, besides that which its bytes earn.
const WHOLE_TIMEOUT: Duration = Duration::from_secs(10);
/// A request to a custodian may cross a slow line. This is a second for each kilobyte.
const TIME_PER_BYTE: Duration = Duration::from_millis(1);
/// The longest pause within JSON or a form.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The longest pause within an upload. It is long because a person may be typing the upload.
const UPLOAD_SILENCE_MAX: Duration = Duration::from_secs(600);
/// How long the rest of a refused upload is read and discarded.
const DRAIN: Duration = Duration::from_secs(5);
/// The number of chunks buffered between the socket and the disk.
const UPLOAD_CHUNKS: usize = 8;

/// A request from which an [`Input`](crate::endpoint::Input) reads itself.
pub struct Incoming {
    request: Request,
    pub(crate) daemon: Local,
    /// Passes an upload on to its handler.
    feed: Option<BoxFuture<'static, ()>>,
}

impl Incoming {
    pub(super) fn new(request: Request, daemon: Local) -> Self {
        Self {
            request,
            daemon,
            feed: None,
        }
    }

    pub(super) fn headers(&self) -> &HeaderMap {
        self.request.headers()
    }

    pub(super) fn begin_waiting(&self) -> Answer<()> {
        places::begin_waiting(&self.request)
    }

    /// The body's media type, with its parameters. Empty unless the request states exactly one.
    pub fn content_type(&self) -> &str {
        only_header(self.headers(), header::CONTENT_TYPE).unwrap_or_default()
    }

    pub(crate) async fn path<T: DeserializeOwned + Send + 'static>(&mut self) -> Answer<T> {
        match self.request.extract_parts::<Path<T>>().await {
            Ok(Path(parameters)) => Ok(parameters),
            Err(error) => Err(Failure::malformed("path", error.body_text())),
        }
    }

    /// Of a repeated name, the last value counts.
    pub(crate) fn query<T: DeserializeOwned>(&self) -> Answer<T> {
        let query = self.request.uri().query().unwrap_or_default();
        let fields = BTreeMap::from_iter(form_urlencoded::parse(query.as_bytes()));
        let query = serde_urlencoded::to_string(fields).map_err(Failure::internal)?;
        serde_urlencoded::from_str(&query).map_err(|error| Failure::malformed("query", error))
    }

    pub(crate) async fn json<T: DeserializeOwned>(&mut self) -> Answer<T> {
        let advice = "send large data as blobs";
        let bytes = self.whole(JSON, JSON_BYTES_MAX, advice).await?;
        serde_json::from_slice(&bytes).map_err(|error| Failure::malformed("request", error))
    }

    /// Reads a body of at most `max` bytes into memory. `advice` is for the sender of a larger one.
    pub async fn whole(&mut self, media_type: &str, max: usize, advice: &str) -> Answer<Vec<u8>> {
        let mut body = self.take_body(media_type)?.into_data_stream();
        let bytes = collect(&mut body, max, advice).await;
        if bytes.as_ref().is_err_and(|it| it.code != Code::Timeout) {
            drain(body).await;
        }
        bytes
    }

    /// The body as a stream, which moves only while [`feed`](Self::feed) runs.
    pub(crate) fn upload(&mut self) -> Answer<Chunks> {
        let body = self.take_body(BYTES)?.into_data_stream();
        let (sender, mut receiver) = mpsc::channel(UPLOAD_CHUNKS);
        self.feed = Some(feed(body, sender).boxed());
        Ok(stream::poll_fn(move |context| receiver.poll_recv(context)).boxed())
    }

    /// The work that must run beside the handler.
    pub(super) fn feed(&mut self) -> BoxFuture<'static, ()> {
        self.feed
            .take()
            .unwrap_or_else(|| future::ready(()).boxed())
    }

    /// Takes the body, which must be of this media type if it comes over TCP. A foreign page cannot
    /// send JSON or raw bytes without a CORS preflight, and the daemon refuses all of those.
    fn take_body(&mut self, media_type: &str) -> Answer<Body> {
        let stated = self.content_type().split(';').next().unwrap_or_default();
        let marks = self.request.extensions();
        // The port of a service has its own check of pages, and its users may send JSON with `curl -d`.
        let is_checked = marks.get::<Authorized>().is_some() && marks.get::<OfService>().is_none();
        if is_checked && !stated.trim().eq_ignore_ascii_case(media_type) {
            let message = format!("the body has a wrong type: send `Content-Type: {media_type}`");
            return Err(Failure::new(Code::MediaType, message));
        }
        Ok(std::mem::take(self.request.body_mut()))
    }
}

async fn collect(body: &mut BodyDataStream, max: usize, advice: &str) -> Answer<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut deadline = Instant::now() + WHOLE_TIMEOUT;
    let late = |_| Failure::new(Code::Timeout, "the request did not arrive in time");
    while let Some(chunk) = timeout_at(deadline, body.next()).await.map_err(late)? {
        let chunk = chunk.map_err(|error| {
            Failure::new(Code::Invalid, format!("the request ended early: {error}"))
        })?;
        if bytes.len() + chunk.len() > max {
            let message = format!("the request is larger than {max} bytes: {advice}");
            return Err(Failure::new(Code::TooLarge, message));
        }
        bytes.extend_from_slice(&chunk);
        // Time that is saved up must not let a silent sender keep its memory.
        deadline = (deadline + TIME_PER_BYTE * chunk.len() as u32).min(Instant::now() + PAUSE_MAX);
    }
    Ok(bytes)
}

/// Reads the rest of the body and discards it. If the server closed the connection instead, the
/// sender would see a broken pipe and not the reason for the refusal.
async fn drain(mut body: BodyDataStream) {
    let _ = timeout(DRAIN, async {
        while let Some(Ok(_)) = body.next().await {}
    })
    .await;
}

async fn feed(mut body: BodyDataStream, sender: mpsc::Sender<io::Result<Chunk>>) {
    loop {
        let next = tokio::select! {
            () = sender.closed() => break,
            next = timeout(UPLOAD_SILENCE_MAX, body.next()) => next,
        };
        let chunk = match next {
            Ok(None) => return,
            Ok(Some(chunk)) => chunk.map_err(io::Error::other),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        };
        let broken = chunk.is_err();
        if sender.send(chunk).await.is_err() {
            break;
        }
        if broken {
            return;
        }
    }
    drain(body).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    /// Receives 20 chunks, each after a pause.
    async fn receive(chunk_len: usize, pause_s: u64) -> Result<usize, Code> {
        let chunks = stream::iter(0..20).then(move |_| async move {
            sleep(Duration::from_secs(pause_s)).await;
            io::Result::Ok(vec![0_u8; chunk_len])
        });
        let mut body = Body::from_stream(chunks).into_data_stream();
        let bytes = collect(&mut body, JSON_BYTES_MAX, "").await;
        bytes.map(|it| it.len()).map_err(|it| it.code)
    }

    #[tokio::test(start_paused = true)]
    async fn json_may_cross_a_slow_line_but_not_trickle() {
        assert_eq!(receive(32_000, 5).await, Ok(640_000));
        assert_eq!(receive(1, 1).await, Err(Code::Timeout));
    }
}
