//! HTTP/1.1 over the Unix socket.

use super::{Client, Outgoing};
use crate::{
    client::{
        answer::{broke_off, json},
        error::{ClientError, Reply},
    },
    failure::Problem,
    headers::PASSED_FILE,
    release,
};
use axum::body::Body;
use hyper::{Request, Response, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use pocketmesh_types::text::quoted;
use sendfd::SendWithFd;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use tokio::net::UnixStream;
use tokio::time::timeout;

impl Client {
    /// Sends a request, and returns the body of its response unless that reports a failure. A
    /// `file` is passed to the daemon in place of a body.
    pub(super) async fn send(&self, outgoing: Outgoing, file: Option<&File>) -> Reply<Body> {
        let stream = UnixStream::connect(&self.socket)
            .await
            .map_err(|error| self.no_daemon(&error))?;
        let mut request = Request::builder();
        if let Some(custodian) = self.custodian {
            request = request.header(crate::headers::CUSTODIAN, custodian.to_string());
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

/// Turns an unsuccessful response into the error that it describes.
async fn refusal(response: Response<Body>) -> ClientError {
    let status = response.status();
    match json::<Problem>(response.into_body()).await {
        Ok(problem) => ClientError::Failed(problem.into()),
        Err(ClientError::Foreign(_)) => ClientError::Foreign(format!("HTTP status {status}")),
        Err(error) => error,
    }
}
