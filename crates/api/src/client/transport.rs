//! HTTP/1.1 over the Unix socket, with bounds on what a daemon may answer.

use super::{Client, ClientError, QUICK, Reply};
use crate::{Chunks, blob::PASSED_FILE, failure::Problem};
use axum::body::{Body, BodyDataStream};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use hyper::client::conn::http1;
use hyper::{Request, Response, header};
use hyper_util::rt::TokioIo;
use pocketmesh_types::text::quoted;
use sendfd::SendWithFd;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::time::timeout;

/// The largest JSON answer. It has room for a list of all jobs.
pub(super) const ANSWER_BYTES_MAX: usize = 64 << 20;

impl Client {
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Reply<T> {
        json(self.send("GET", path, Body::empty(), Some(QUICK)).await?).await
    }

    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Body,
        within: Duration,
    ) -> Reply<T> {
        json(self.send("POST", path, body, Some(within)).await?).await
    }

    pub(super) async fn post_json<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
        within: Duration,
    ) -> Reply<T> {
        self.post(path, json_body(request)?, within).await
    }

    pub(super) async fn download(&self, path: &str) -> Reply<Chunks> {
        let response = self.send("GET", path, Body::empty(), Some(QUICK)).await?;
        Ok(response
            .into_body()
            .into_data_stream()
            .map_err(io::Error::other)
            .boxed())
    }

    /// Has the daemon write an answer to `file`. The inner error says why it could not.
    pub(super) async fn download_to(&self, path: &str, file: &File) -> Reply<io::Result<()>> {
        let response = self.send_with(Some(file), "GET", path, Body::empty(), Some(QUICK));
        let reason: Option<String> = decode(&collect(response.await?).await?)?;
        Ok(reason.map(io::Error::other).map_or(Ok(()), Err))
    }

    /// Sends a request and waits, at most `within`, for the head of the response. An answer that
    /// reports a failure becomes an error.
    pub(super) async fn send(
        &self,
        method: &str,
        path: &str,
        body: Body,
        within: Option<Duration>,
    ) -> Reply<Response<Body>> {
        self.send_with(None, method, path, body, within).await
    }

    /// The same, and passes `file` to the daemon in place of a body.
    pub(super) async fn send_with(
        &self,
        file: Option<&File>,
        method: &str,
        path: &str,
        body: Body,
        within: Option<Duration>,
    ) -> Reply<Response<Body>> {
        let stream = UnixStream::connect(&self.socket)
            .await
            .map_err(|error| self.no_daemon(&error))?;
        let mut request = Request::builder();
        if let Some(file) = file {
            // A descriptor needs bytes to travel with. HTTP ignores an empty line before a request.
            stream.writable().await.map_err(broke_off)?;
            stream
                .send_with_fd(b"\r\n", &[file.as_raw_fd()])
                .map_err(broke_off)?;
            request = request.header(PASSED_FILE, "1");
        }
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(broke_off)?;
        // The connection's task ends with the response's body, or when `sender` is dropped.
        tokio::spawn(connection);
        let request = request
            .method(method)
            .uri(path)
            .header(header::HOST, "pocketmesh")
            .header(header::CONTENT_TYPE, "application/json")
            .body(body)
            .map_err(|error| ClientError::Foreign(error.to_string()))?;
        let answered = sender.send_request(request);
        let response = match within {
            Some(within) => timeout(within, answered)
                .await
                .map_err(|_| ClientError::Slow(within))?,
            None => answered.await,
        };
        let response = response.map_err(broke_off)?.map(Body::new);
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(refusal(response).await)
        }
    }

    fn no_daemon(&self, error: &io::Error) -> ClientError {
        // Quoted, because the error names it in a command that people copy.
        let home = quoted(&self.home.to_string_lossy());
        match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                ClientError::NoDaemon(home)
            }
            io::ErrorKind::PermissionDenied => ClientError::NotOurs(home),
            _ => ClientError::BrokeOff(error.to_string()),
        }
    }
}

pub(super) fn json_body(request: &impl Serialize) -> Reply<Body> {
    serde_json::to_vec(request)
        .map(Body::from)
        .map_err(|error| ClientError::Foreign(error.to_string()))
}

/// Reads a whole JSON answer.
pub(super) async fn json<T: DeserializeOwned>(response: Response<Body>) -> Reply<T> {
    let bytes = timeout(QUICK, collect(response))
        .await
        .map_err(|_| ClientError::Slow(QUICK))??;
    decode(&bytes)
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Reply<T> {
    serde_json::from_slice(bytes).map_err(|error| ClientError::Foreign(error.to_string()))
}

async fn collect(response: Response<Body>) -> Reply<Vec<u8>> {
    let mut body = response.into_body().into_data_stream();
    let mut bytes = Vec::new();
    while let Some(chunk) = body.next().await {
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

/// Turns an unsuccessful response into the error that it describes.
async fn refusal(response: Response<Body>) -> ClientError {
    let status = response.status();
    match json::<Problem>(response).await {
        Ok(problem) => ClientError::Failed(problem.into()),
        Err(ClientError::Foreign(_)) => ClientError::Foreign(format!("HTTP status {status}")),
        Err(error) => error,
    }
}

fn broke_off(error: impl std::fmt::Display) -> ClientError {
    ClientError::BrokeOff(error.to_string())
}

/// Cuts a response's body into lines.
pub(super) struct Lines {
    max: usize,
    body: BodyDataStream,
    ready: VecDeque<Vec<u8>>,
    rest: Vec<u8>,
}

/// Decodes a body of one JSON value per line, as the lines arrive. The stream ends after its first
/// error. A line longer than `max` bytes is an error.
pub(super) fn lines<T: DeserializeOwned + 'static>(
    response: Response<Body>,
    max: usize,
) -> BoxStream<'static, Reply<T>> {
    stream::try_unfold(Lines::new(response, max), |mut lines| async move {
        let Some(line) = lines.next().await? else {
            return Ok(None);
        };
        let value = decode(&line)?;
        Ok(Some((value, lines)))
    })
    .boxed()
}

impl Lines {
    pub(super) fn new(response: Response<Body>, max: usize) -> Self {
        Self {
            max,
            body: response.into_body().into_data_stream(),
            ready: VecDeque::new(),
            rest: Vec::new(),
        }
    }

    pub(super) async fn next(&mut self) -> Reply<Option<Vec<u8>>> {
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
