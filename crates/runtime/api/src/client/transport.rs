//! HTTP/1.1 over the Unix socket, with bounds on what a daemon may answer.

use super::{Client, ClientError, Outgoing, Reply};
use crate::{blob::PASSED_FILE, endpoint::QUICK, failure::Problem, release};
use axum::body::{Body, BodyDataStream};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use hyper::client::conn::http1;
use hyper::{Request, Response, header};
use hyper_util::rt::TokioIo;
use pocketmesh_types::text::quoted;
use sendfd::SendWithFd;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::time::timeout;

/// The largest JSON answer. It has room for a list of all jobs.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;

impl Client {
    /// Sends a request, and returns the body of its response unless that reports a failure. A
    /// `file` is passed to the daemon in place of a body.
    pub(super) async fn send(&self, outgoing: Outgoing, file: Option<&File>) -> Reply<Body> {
        let stream = UnixStream::connect(&self.socket)
            .await
            .map_err(|error| self.no_daemon(&error))?;
        let mut request = Request::builder();
        if let Some(custodian) = self.custodian {
            request = request.header(crate::server::CUSTODIAN, custodian.to_string());
        }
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
            .method(outgoing.method)
            .uri(release::prefixed(&outgoing.path))
            .header(header::HOST, "pocketmesh")
            .header(header::CONTENT_TYPE, "application/json")
            .body(outgoing.body)
            .map_err(|error| ClientError::Foreign(error.to_string()))?;
        let response = timeout(outgoing.within, sender.send_request(request))
            .await
            .map_err(|_| ClientError::Slow(outgoing.within))?;
        let response = response.map_err(broke_off)?.map(Body::new);
        if response.status().is_success() {
            Ok(response.into_body())
        } else if release::is_other(&response) {
            Err(ClientError::OtherRelease(self.quoted_home()))
        } else {
            Err(refusal(response).await)
        }
    }

    /// Quoted, because errors name it in commands that people copy.
    fn quoted_home(&self) -> String {
        quoted(&self.home.to_string_lossy())
    }

    fn no_daemon(&self, error: &io::Error) -> ClientError {
        let home = self.quoted_home();
        match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                ClientError::NoDaemon(home)
            }
            io::ErrorKind::PermissionDenied => ClientError::NotOurs(home),
            _ => ClientError::BrokeOff(error.to_string()),
        }
    }
}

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

/// Turns an unsuccessful response into the error that it describes.
async fn refusal(response: Response<Body>) -> ClientError {
    let status = response.status();
    match json::<Problem>(response.into_body()).await {
        Ok(problem) => ClientError::Failed(problem.into()),
        Err(ClientError::Foreign(_)) => ClientError::Foreign(format!("HTTP status {status}")),
        Err(error) => error,
    }
}

fn broke_off(error: impl std::fmt::Display) -> ClientError {
    ClientError::BrokeOff(error.to_string())
}

/// Cuts a response's body into lines.
pub struct LineReader {
    max: usize,
    body: BodyDataStream,
    ready: VecDeque<Vec<u8>>,
    rest: Vec<u8>,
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
