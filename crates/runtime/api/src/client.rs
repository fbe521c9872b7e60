//! The client's end of the socket.

mod outgoing;
mod run;
mod transport;

pub use outgoing::Outgoing;
pub use run::Running;
pub(crate) use transport::json;
pub use transport::{ANSWER_BYTES_MAX, LineReader, decode};

use crate::endpoint::{ClientInput, ClientOutput, Endpoint, Raw};
use crate::{Blob, Failure, blob::PUT_BLOB};
use futures::{FutureExt, future::BoxFuture};
use pocketmesh_types::PeerId;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// A client of one daemon.
///
/// Each request opens a connection of its own, and nothing stays open between requests. The daemon
/// has to start its answer within a time limit that depends on the request; otherwise the call
/// fails with [`ClientError::Slow`]. Answers that are streamed have no limit on their total time.
///
/// ```no_run
/// # async fn example() -> Result<(), pocketmesh_api::ClientError> {
/// let client = pocketmesh_api::Client::new("/data/peer/api.sock", "/data/peer");
/// for job in client.call(pocketmesh_api::job::LIST_JOBS, ()).await? {
///     println!("{} {}", job.id, job.state);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    socket: PathBuf,
    home: PathBuf,
    custodian: Option<PeerId>,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("no daemon is running for {0}: start it with `pocketmesh daemon --data-dir {0}`")]
    NoDaemon(String),
    #[error("the daemon of {0} belongs to another user: run this command as that user")]
    NotOurs(String),
    /// The request has had no effect.
    #[error(
        "the daemon of {0} is of another release: restart it with `pocketmesh stop --data-dir {0}`, \
         and then `daemon --detach` or `service install`"
    )]
    OtherRelease(String),
    /// The daemon refused the request or failed, and says why.
    #[error(transparent)]
    Failed(#[from] Failure),
    #[error("the daemon did not answer within {} s: see its log", .0.as_secs())]
    Slow(Duration),
    #[error("the daemon closed the connection: {0}; see its log")]
    BrokeOff(String),
    /// The answer does not have the declared form.
    #[error("the daemon's answer cannot be understood: {0}; is it the same build?")]
    Foreign(String),
}

/// The result of a request.
pub type Reply<T> = Result<T, ClientError>;

impl Client {
    /// Creates a client of the daemon that listens on `socket`. `home` is the daemon's data folder,
    /// which error messages name.
    pub fn new(socket: impl Into<PathBuf>, home: impl Into<PathBuf>) -> Self {
        Self {
            socket: socket.into(),
            home: home.into(),
            custodian: None,
        }
    }

    /// Has the daemon pass all requests on to this custodian. specs/protocol/custody.md.
    #[must_use]
    pub fn at(self, custodian: Option<PeerId>) -> Self {
        Self { custodian, ..self }
    }

    /// The device that answers, unless that is the daemon itself.
    pub fn custodian(&self) -> Option<PeerId> {
        self.custodian
    }

    /// Sends a request, and returns its answer.
    pub fn call<I: ClientInput, O: ClientOutput>(
        &self,
        endpoint: Endpoint<I, O>,
        input: I::Given<'_>,
    ) -> BoxFuture<'_, Reply<O::Received>> {
        let request = Outgoing::with(endpoint, input);
        async move {
            let body = self.send(request?, None).await?;
            O::receive(body).await
        }
        .boxed()
    }

    /// Has the daemon write the bytes of an answer to a regular file, at its offset. The inner
    /// error says why the file is incomplete.
    pub fn call_into<'a, I: ClientInput>(
        &'a self,
        endpoint: Endpoint<I, Raw>,
        input: I::Given<'_>,
        file: &'a File,
    ) -> BoxFuture<'a, Reply<io::Result<()>>> {
        let request = Outgoing::with(endpoint, input);
        async move {
            let body = self.send(request?, Some(file)).await?;
            // The answer ends only when the daemon has written the whole file.
            let answer = transport::collect(body, Duration::MAX).await?;
            let reason: Option<String> = decode(&answer)?;
            Ok(reason.map(io::Error::other).map_or(Ok(()), Err))
        }
        .boxed()
    }

    /// Has the daemon read a regular file from its offset to its end, and store that as a blob. The
    /// offset shows the progress.
    pub async fn put_file(&self, file: &File) -> Reply<Blob> {
        let request = Outgoing::new(PUT_BLOB);
        json(self.send(request, Some(file)).await?).await
    }
}
