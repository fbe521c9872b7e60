//! Reads the body of an answer, with bounds on what a daemon may send.

use crate::{
    client::error::{ClientError, Reply},
    endpoint::QUICK,
};
use axum::body::{Body, BodyDataStream};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::timeout;

/// The largest JSON answer. It has room for a list of all jobs.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;

/// Reads a whole JSON answer.
pub(crate) async fn json<T: DeserializeOwned>(body: Body) -> Reply<T> {
    // A custodian's answer may cross a slow line, so only pauses are limited.
    decode(&collect(body, QUICK).await?)
}

/// Decodes JSON that a daemon has sent.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Reply<T> {
    serde_json::from_slice(bytes).map_err(|error| ClientError::Foreign(error.to_string()))
}

/// Reads a whole answer, which may pause for up to `pause_max`.
pub(super) async fn collect(body: Body, pause_max: Duration) -> Reply<Vec<u8>> {
    let mut body = body.into_data_stream();
    let mut bytes = Vec::new();
    let slow = |_| ClientError::Slow(pause_max);
    while let Some(chunk) = timeout(pause_max, body.next()).await.map_err(slow)? {
        let chunk = chunk.map_err(broke_off)?;
        if bytes.len() + chunk.len() > ANSWER_BYTES_MAX {
            return Err(ClientError::Foreign(format!(
                "it is larger than {ANSWER_BYTES_MAX} bytes"
            )));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

pub(super) fn broke_off(error: impl std::fmt::Display) -> ClientError {
    ClientError::BrokeOff(error.to_string())
}

/// Cuts a response's body into lines.
pub struct LineReader {
    pub(super) max: usize,
    pub(super) body: BodyDataStream,
    pub(super) ready: VecDeque<Vec<u8>>,
    pub(super) rest: Vec<u8>,
}

impl LineReader {
    /// A line longer than `max` bytes is an error.
    pub fn new(body: Body, max: usize) -> Self {
        Self {
            max,
            body: body.into_data_stream(),
            ready: VecDeque::new(),
            rest: Vec::new(),
        }
    }

    /// Decodes each line as JSON when it arrives. The stream ends after its first error.
    pub(crate) fn values<T: DeserializeOwned + 'static>(self) -> BoxStream<'static, Reply<T>> {
        stream::try_unfold(self, |mut lines| async move {
            let Some(line) = lines.next_line().await? else {
                return Ok(None);
            };
            let value = decode(&line)?;
            Ok(Some((value, lines)))
        })
        .boxed()
    }

    /// `None` at the end of the body.
    pub async fn next_line(&mut self) -> Reply<Option<Vec<u8>>> {
        loop {
            if let Some(line) = self.ready.pop_front() {
                return Ok(Some(line));
            }
            let Some(chunk) = self.body.next().await else {
                return Ok(None);
            };
            self.cut(&chunk.map_err(broke_off)?)?;
        }
    }

    fn cut(&mut self, chunk: &[u8]) -> Reply<()> {
        for piece in chunk.split_inclusive(|&byte| byte == b'\n') {
            self.rest.extend_from_slice(piece);
            if self.rest.len() > self.max {
                return Err(ClientError::Foreign("a line is too long".into()));
            }
            if self.rest.last() == Some(&b'\n') {
                self.ready.push_back(std::mem::take(&mut self.rest));
            }
        }
        Ok(())
    }
}
