//! `--tag`, `--one-header` and `--named-outputs`: puts the outputs of tasks together, in constant
//! memory. The daemon keeps them as they were written, so `job get` can choose anew.

mod joiner;

use crate::args::Layout;
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt, stream, stream::IntoAsyncRead};
pub use joiner::Joiner;
use pocketmesh_api::result::{GET_OUTPUTS, OutputHead};
use pocketmesh_api::{Chunks, Client, ResultScope};
use pocketmesh_cli::outcome::Error;
use std::io;
use std::path::Path;

/// The longest piece. Each of its bytes may end a line, and so get a tag.
const PIECE_BYTES: u64 = 8 << 10;

impl Layout {
    /// Whether the outputs are only joined.
    pub fn is_plain(self) -> bool {
        self == Self::default()
    }

    /// Fails if the flags would have no effect.
    pub fn check(self, folder: Option<&Path>, is_detached: bool) -> Result<(), Error> {
        if is_detached && !self.is_plain() {
            return Err(Error::usage(format!(
                "a detached command fetches no result: give{} to `job watch` or `job get` instead",
                self.flags()
            )));
        }
        if self.named_outputs && folder.is_none() {
            return Err(Error::usage(
                "--named-outputs writes files: name a folder with -o",
            ));
        }
        Ok(())
    }

    /// The flags for a command that people copy, each after a space.
    pub fn flags(self) -> String {
        let flags = [
            self.tag.then_some(" --tag"),
            self.one_header.then_some(" --one-header"),
            self.named_outputs.then_some(" --named-outputs"),
        ];
        flags.into_iter().flatten().collect()
    }
}

/// The outputs of a job's tasks, as they arrive.
pub struct Outputs {
    from: IntoAsyncRead<Chunks>,
    /// The bytes that are left of the current output. `None` between two of them.
    left: Option<u64>,
}

/// Each output has a beginning, any number of bytes, and an end.
pub enum Piece {
    Begin(OutputHead),
    Bytes(Vec<u8>),
    End,
}

impl Outputs {
    /// Asks the daemon for them.
    pub async fn open(client: &Client, id: &str, which: ResultScope) -> Result<Self, Error> {
        let from = client
            .call(GET_OUTPUTS, (id, which))
            .await?
            .into_async_read();
        Ok(Self { from, left: None })
    }

    /// `None` after the last task.
    pub async fn next(&mut self) -> io::Result<Option<Piece>> {
        let piece = match self.left.take() {
            None => {
                let mut line = Vec::new();
                if self.from.read_until(b'\n', &mut line).await? == 0 {
                    return Ok(None);
                }
                let head: OutputHead = serde_json::from_slice(&line)?;
                self.left = Some(head.len);
                Piece::Begin(head)
            }
            Some(0) => Piece::End,
            Some(left) => {
                let here = self.from.fill_buf().await?;
                let bytes = here[..here.len().min(left.min(PIECE_BYTES) as usize)].to_vec();
                if bytes.is_empty() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                self.from.consume_unpin(bytes.len());
                self.left = Some(left - bytes.len() as u64);
                Piece::Bytes(bytes)
            }
        };
        Ok(Some(piece))
    }

    /// All of them as one stream.
    pub fn joined(self, layout: Layout) -> Chunks {
        let batches = stream::try_unfold(Some((self, Joiner::new(layout))), async |state| {
            let Some((mut outputs, mut joiner)) = state else {
                return Ok(None);
            };
            while let Some(piece) = outputs.next().await? {
                let batch = joiner.push(&piece);
                joiner.check()?;
                if let Some(batch) = batch {
                    return Ok(Some((batch.into(), Some((outputs, joiner)))));
                }
            }
            Ok(Some((joiner.finish().into(), None)))
        });
        batches.boxed()
    }
}
