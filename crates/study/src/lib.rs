//! Statistics and learning over data that stays on its device. specs/studies.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `terms`, `table` | what a holder agrees to, and its rows as the terms describe them |
//! | `sum`, `noise`, `accountant` | the one mechanism: a private sum of vectors |
//! | `statistics`, `network`, `program` | the vector of one row or person |
//! | `answer`, `learner` | a round's work at a holder, and at the researcher |
//! | `results` | the files that the researcher gets |
//! | `masks` | secure aggregation, without any IO |
//! | `holder`, `coordinator`, `line` | the two sides of a stream, and their messages |
//!
//! The budget and the pay are decided in `pocketmesh-protocol`, which the [`Host`] reaches.

pub mod accountant;
pub mod answer;
pub mod coordinator;
pub mod holder;
pub mod learner;
pub mod line;
pub mod masks;
pub mod network;
pub mod noise;
pub mod program;
pub mod results;
mod statistics;
pub mod sum;
pub mod table;
pub mod terms;
#[cfg(test)]
mod vectors;

pub use line::Invitation;

use pocketmesh_types::{
    DataId, PeerId, StudyId,
    study::{Denial, Spending},
};
use pocketmesh_wire::Key;
use std::{io, sync::Arc};
use tokio::io::{AsyncRead, AsyncWrite};

/// The folder of studies in a data folder.
pub const FOLDER: &str = "studies";

/// A stream to another peer.
pub trait Pipe: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Pipe for T {}

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    fn key(&self) -> &Key;
    /// Opens a stream that [`coordinator::serve`] answers.
    async fn open(&self, invitation: &Invitation) -> io::Result<Box<dyn Pipe>>;
    fn sandbox(&self) -> Arc<dyn program::Sandbox>;
    /// Whether the owner's rules forbid work now.
    fn is_paused(&self) -> bool;
    /// Waits until no round of another study is under way.
    async fn take_turn(&self) -> tokio::sync::OwnedMutexGuard<()>;
    /// No other peer's task runs here until the result is dropped: its delay would be a signal.
    async fn seclude(&self) -> Arc<()>;
    /// The last round of a study that this data has answered, or 0.
    async fn last_round(&self, data: DataId, study: StudyId) -> u32;
    async fn may_spend(&self, spending: Spending) -> Result<(), Denial>;
    /// Returns `Ok` when the cost is in the journal.
    async fn spend(&self, spending: Spending) -> Result<(), Denial>;
    async fn bill(&self, study: StudyId, researcher: PeerId, price: u64);
    async fn pay(&self, study: StudyId, holder: PeerId, price: u64);
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    Ok(tokio::task::spawn_blocking(work).await?)
}
