//! Reads what many final tasks wrote, from one stream.

use futures::{AsyncBufReadExt, TryStreamExt, stream::IntoAsyncRead};
use pocketmesh_api::task::{GET_LOGS, LogHead, LogRange};
use pocketmesh_api::{Chunks, Client, ClientError};
use pocketmesh_cli::outcome::Error;
use std::io;

/// The logs of a range of tasks, as they arrive.
pub struct TaskLogs(IntoAsyncRead<Chunks>);

/// What one task wrote. The job's output limit bounds its length.
pub struct Log {
    pub index: u64,
    pub stdout: Vec<u8>,
    /// Its last 64 KiB.
    pub stderr: Vec<u8>,
}

impl TaskLogs {
    /// Asks the daemon for them.
    pub async fn open(client: &Client, id: &str, range: LogRange) -> Result<Self, Error> {
        let chunks = client.call(GET_LOGS, (id, range)).await?;
        Ok(Self(chunks.into_async_read()))
    }

    /// `None` after the last task.
    pub async fn next(&mut self) -> Result<Option<Log>, Error> {
        let mut line = Vec::new();
        let read = self.0.read_until(b'\n', &mut line).await;
        if read.map_err(ended_early)? == 0 {
            return Ok(None);
        }
        let head: LogHead = serde_json::from_slice(&line).map_err(ended_early)?;
        if let Some(failure) = head.error {
            return Err(ClientError::Failed(failure).into());
        }
        Ok(Some(Log {
            index: head.index,
            stdout: self.read(head.stdout).await.map_err(ended_early)?,
            stderr: self.read(head.stderr).await.map_err(ended_early)?,
        }))
    }

    /// Takes no memory for bytes that a custodian only announces.
    async fn read(&mut self, len: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < len {
            let here = self.0.fill_buf().await?;
            let taken = (len - bytes.len() as u64).min(here.len() as u64) as usize;
            if taken == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            bytes.extend_from_slice(&here[..taken]);
            self.0.consume_unpin(taken);
        }
        Ok(bytes)
    }
}

fn ended_early(error: impl std::fmt::Display) -> Error {
    Error::failed(format!("the output ended early ({error}): try again"))
}
