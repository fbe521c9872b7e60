//! Reads request bodies, within bounds on size and time.

use crate::{Chunk, Chunks, Code, Failure, control::Answer};
use axum::body::{Body, BodyDataStream};
use futures::{StreamExt, stream};
use serde::de::DeserializeOwned;
use std::io;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// The largest JSON request: a job with thousands of named sources.
pub(crate) const JSON_BYTES_MAX: usize = 4 << 20;
/// The time within which JSON or a form must have arrived as a whole.
const WHOLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest pause within an upload. It is long because a person may be typing the upload.
const UPLOAD_SILENCE_MAX: Duration = Duration::from_secs(600);
/// How long the rest of a refused upload is read and discarded.
const DRAIN: Duration = Duration::from_secs(5);
/// The number of chunks buffered between the socket and the disk.
const UPLOAD_CHUNKS: usize = 8;

/// Reads and decodes a JSON body.
pub(super) async fn json<T: DeserializeOwned>(body: Body) -> Answer<T> {
    let bytes = whole(body, JSON_BYTES_MAX, "send large data as blobs").await?;
    serde_json::from_slice(&bytes).map_err(|error| Failure::malformed("request", error))
}

/// Reads a body of at most `max` bytes into memory. `advice` is for the sender of a larger one.
pub(super) async fn whole(body: Body, max: usize, advice: &str) -> Answer<Vec<u8>> {
    let mut body = body.into_data_stream();
    let collected = timeout(WHOLE_TIMEOUT, collect(&mut body, max, advice)).await;
    let bytes =
        collected.map_err(|_| Failure::new(Code::Timeout, "the request did not arrive in time"))?;
    if bytes.is_err() {
        drain(body).await;
    }
    bytes
}

async fn collect(body: &mut BodyDataStream, max: usize, advice: &str) -> Answer<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(chunk) = body.next().await {
        let chunk = chunk.map_err(|error| {
            Failure::new(Code::Invalid, format!("the request ended early: {error}"))
        })?;
        if bytes.len() + chunk.len() > max {
            let message = format!("the request is larger than {max} bytes: {advice}");
            return Err(Failure::new(Code::TooLarge, message));
        }
        bytes.extend_from_slice(&chunk);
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

/// Splits an upload into the stream to store and the future that feeds it. The caller runs both
/// together.
pub(super) fn upload(body: Body) -> (Chunks, impl Future<Output = ()>) {
    let (sender, receiver) = mpsc::channel(UPLOAD_CHUNKS);
    let chunks = stream::unfold(receiver, |mut receiver| async {
        receiver.recv().await.map(|chunk| (chunk, receiver))
    });
    (chunks.boxed(), feed(body.into_data_stream(), sender))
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
