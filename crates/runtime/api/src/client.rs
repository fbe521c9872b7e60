//! The client's end of the socket.

mod answer;
mod error;
mod outgoing;
mod run;
mod transport;

pub(crate) use answer::json;
pub use answer::{ANSWER_BYTES_MAX, LineReader, decode};
pub use error::{ClientError, Reply};
pub use outgoing::Outgoing;
pub use run::Running;

use crate::{
    Blob,
    blob::PUT_BLOB,
    endpoint::{ClientInput, ClientOutput, Endpoint, Raw},
};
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
        let request = request_with(endpoint, input);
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
        let request = request_with(endpoint, input);
        async move {
            let body = self.send(request?, Some(file)).await?;
            // The answer ends only when the daemon has written the whole file.
            let bytes = answer::collect(body, Duration::MAX).await?;
            let reason: Option<String> = decode(&bytes)?;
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

fn request_with<I: ClientInput, O>(
    endpoint: Endpoint<I, O>,
    input: I::Given<'_>,
) -> Reply<Outgoing> {
    let mut request = Outgoing::new(endpoint);
    I::write(input, &mut request)?;
    Ok(request)
}
