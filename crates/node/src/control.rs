//! Answers the control API: most requests become a call into the event loop.

mod blobs;
mod budget;
mod chain;
mod config;
pub mod custody;
mod damage;
mod documents;
mod files;
mod fleet;
pub mod followed;
mod follower;
mod jobs;
mod live;
pub mod loopback;
mod models;
mod naming;
mod native;
mod origins;
mod outputs;
mod peers;
mod programs;
mod provisional;
mod proxy;
mod quote;
mod receipts;
mod records;
mod rerun;
mod results;
mod rules;
mod run;
mod server;
mod sites;
mod sources;
mod status;
mod steering;
mod storage;
mod stored;
mod studies;
mod submit;
mod tasks;
mod why;

pub use live::LIVE_STREAMS_MAX;
pub use server::{ControlServer, ask};
pub use submit::DEFAULT_CEILING;

use crate::services::custody::Desk;
use futures::{StreamExt, stream};
use pocketmesh_api::{Answer, Api, Chunk, Chunks, Failure};
use server::PIECE_BYTES;
use std::io::{self, Read};
use std::sync::Arc;

/// Gives every request its handler. A service adds one line here.
pub fn api(server: ControlServer, desk: &Desk) -> Api {
    let server = &Arc::new(server);
    let mut api = Api::default();
    blobs::register(&mut api, server);
    chain::register(&mut api, server);
    config::register(&mut api, server);
    fleet::register(&mut api, server);
    jobs::register(&mut api, server);
    models::register(&mut api, server);
    native::register(&mut api, server);
    peers::register(&mut api, server);
    proxy::register(&mut api, server);
    records::register(&mut api, server);
    results::register(&mut api, server);
    rules::register(&mut api, server);
    run::register(&mut api, server);
    sites::register(&mut api, server);
    status::register(&mut api, server);
    steering::register(&mut api, server);
    storage::register(&mut api, server);
    studies::register(&mut api, server);
    stored::register(&mut api, server);
    tasks::register(&mut api, server);
    why::register(&mut api, server);
    // Last, because their handlers call those above.
    custody::register(&mut api, server, desk);
    pocketmesh_openai::register(&mut api, Arc::new(documents::Folder(Arc::clone(server))));
    api
}

/// Opens something that is to be read to its end.
type Open = Box<dyn FnOnce() -> io::Result<Box<dyn Read + Send>> + Send>;

/// Streams what `open` opens. Each piece is read only when the previous one was sent.
fn pieces(open: Open) -> Chunks {
    let pieces = stream::try_unfold(Some(open), |open| async move {
        let Some(open) = open else { return Ok(None) };
        let read = tokio::task::spawn_blocking(move || {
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

/// Does work that blocks on another thread.
async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Answer<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(Failure::internal)
}
