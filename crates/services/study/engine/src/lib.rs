//! Statistics and federated learning with differential privacy, over data that stays on its device.
//! specs/protocol/studies.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `terms`, `table` | what a holder agrees to, and its rows as the terms describe them |
//! | `sum`, `noise`, `accountant` | the one mechanism: a private sum of vectors |
//! | `statistics`, `regression`, `network`, `program`, `cells` | the vector of one row or person |
//! | `answer`, `learner` | a round's work at a holder, and at the researcher |
//! | `file`, `trial`, `report`, `results` | the researcher's study file, its trial, and its findings |
//! | `folder`, `check` | data sets, consents and studies on disk, and their damage |
//! | `masks` | secure aggregation, without any IO |
//! | `holder`, `coordinator`, `message`, `link` | the two sides of a round, and what joins them |
//!
//! The budget and the pay are decided in `pocketmesh-protocol`, which the [`Host`] reaches.

pub mod accountant;
pub mod answer;
mod cells;
pub mod check;
pub mod coordinator;
pub mod file;
pub mod folder;
pub mod holder;
pub mod learner;
pub mod link;
pub mod masks;
pub mod message;
pub mod network;
pub mod noise;
pub mod program;
pub mod regression;
pub mod report;
pub mod results;
pub mod statistics;
pub mod sum;
pub mod table;
pub mod terms;
pub mod trial;
#[cfg(test)]
mod vectors;

pub use message::Invitation;

use pocketmesh_io::BoxStream;
use pocketmesh_types::{
    DataId, PeerId, StudyId,
    study::{Denial, Rho, Spending},
};
use pocketmesh_wire::Key;
use std::{io, sync::Arc};

/// The folder of studies in a data folder.
pub const FOLDER: &str = "studies";

/// The daemon around this crate.
#[async_trait::async_trait]
pub trait Host: Send + Sync + 'static {
    /// The identity of this device, with which a holder signs its keys for a round.
    fn key(&self) -> &Key;
    /// Opens a stream that [`coordinator::serve`] answers.
    async fn open(&self, invitation: &Invitation) -> io::Result<BoxStream>;
    fn is_connected(&self, peer: PeerId) -> bool;
    fn sandbox(&self) -> Arc<dyn program::Sandbox>;
    /// Whether the owner's rules forbid work now.
    fn is_paused(&self) -> bool;
    /// Whether the owner's deny list shuts this peer out.
    fn is_denied(&self, peer: PeerId) -> bool;
    /// Waits until no round of another study is under way.
    async fn take_turn(&self) -> tokio::sync::OwnedMutexGuard<()>;
    /// No other peer's task runs here until the result is dropped: its delay would be a signal.
    async fn seclude(&self) -> Arc<()>;
    /// The last round of a study that this data has answered, or 0.
    async fn last_round(&self, data: DataId, study: StudyId) -> u32;
    /// What all studies together have cost this data.
    async fn spent(&self, data: DataId) -> Rho;
    /// Checks a round against the privacy budget, and spends nothing.
    async fn may_spend(&self, spending: Spending) -> Result<(), Denial>;
    /// Returns `Ok` when the cost is in the journal.
    async fn spend(&self, spending: Spending) -> Result<(), Denial>;
    /// The researcher has, or may have, received a round of ours. `price` is in nano-credits.
    async fn bill(&self, study: StudyId, researcher: PeerId, price: u64);
    /// A holder has delivered a round of our study. `price` is in nano-credits.
    async fn pay(&self, study: StudyId, holder: PeerId, price: u64);
}
