//! Turns a blocking reader into the body of an answer.

use futures::{StreamExt, stream};
use pocketmesh_api::{Chunk, Chunks};
use pocketmesh_host::answers::PIECE_BYTES;
use pocketmesh_io::spawn_blocking;
use std::io::{self, Read};

/// Opens something that is to be read to its end.
pub(super) type Open = Box<dyn FnOnce() -> io::Result<Box<dyn Read + Send>> + Send>;

/// Streams what `open` opens. Each piece is read only when the previous one was sent.
pub(super) fn pieces(open: Open) -> Chunks {
    let pieces = stream::try_unfold(Some(open), |open| async move {
        let Some(open) = open else { return Ok(None) };
        let read = spawn_blocking(move || {
            let mut from = open()?;
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            from.by_ref()
                .take(PIECE_BYTES as u64)
                .read_to_end(&mut piece)?;
            io::Result::Ok((piece, from))
        });
        let (piece, from) = read.await.map_err(io::Error::other)??;
        let rest = (piece.len() == PIECE_BYTES).then(|| Box::new(move || Ok(from)) as Open);
        Ok(if piece.is_empty() {
            None
        } else {
            Some((Chunk::from(piece), rest))
        })
    });
    pieces.boxed()
}
