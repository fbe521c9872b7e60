//! The requests that a daemon serves.

use crate::{
    Blob, BlobControl, Bootstrap, CheckedPrograms, Chunks, ConfigControl, Connected,
    DocumentControl, Failure, FileLists, FleetControl, JobDetail, JobPrograms, JobSummary,
    ModelControl, Peer, Quote, RecordControl, Report, Reputation, Rules, RunJob, SetMode, Start,
    Status, SubmitJob, Submitted, TaskControl, Trial, Update, Wallet, WhyControl,
};
use futures::stream::BoxStream;
use pocketmesh_types::{BlobId, JobId};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use std::future::Future;

/// A job's progress and events. The stream ends after the final snapshot. If the reader is slow,
/// older progress snapshots are skipped, but never the final one.
pub type Updates = BoxStream<'static, Update>;

/// Selects the results that a request for a job's output returns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ResultScope {
    /// The results of a finished job, all of them final.
    #[default]
    Final,
    /// All results, once every task has one. This includes results that are held until their audits
    /// agree.
    Provisional,
    /// The results that are final now, while other tasks may still have none.
    SoFar,
}

/// The answer to a request.
pub type Answer<T> = Result<T, Failure>;

/// The requests that a daemon serves, except those for its blobs, its fleet and single tasks, which
/// are in [`BlobControl`], [`FleetControl`] and [`TaskControl`].
///
/// The daemon implements this trait, with `async fn` methods whose futures are `Send`, and hands
/// itself to [`serve`](crate::serve). The server bounds request bodies and the time for reading
/// them. It also resolves prefixes of job ids: a [`JobId`] that arrives here was given in full, or
/// is the only one in [`jobs`](Self::jobs) that the prefix matches.
///
/// When the caller disconnects or the daemon stops, the server drops the future, which may be at
/// any `.await`.
pub trait Control:
    BlobControl
    + ConfigControl
    + FleetControl
    + ModelControl
    + DocumentControl
    + RecordControl
    + TaskControl
    + WhyControl
{
    /// Returns the state of the whole daemon.
    fn status(&self) -> impl Future<Output = Answer<Status>> + Send;

    /// Reads the configuration and the sensors, and returns what the owner's rules allow.
    fn rules(&self) -> impl Future<Output = Answer<Rules>> + Send;

    /// Sets and saves the mode, and then answers like [`rules`](Self::rules).
    fn set_mode(&self, change: SetMode) -> impl Future<Output = Answer<Rules>> + Send;

    /// Returns a view of the chain: specs/chain.md §9. `None` if this peer has joined no chain.
    fn chain_view(&self, _name: String) -> impl Future<Output = Answer<Option<Value>>> + Send {
        async { Ok(None) }
    }

    /// Sends transactions for the owner, and returns when they are final.
    fn chain_action(&self, _action: Value) -> impl Future<Output = Answer<Value>> + Send {
        async { Err(Failure::no_chain()) }
    }

    /// Lists the connected peers.
    fn peers(&self) -> impl Future<Output = Answer<Vec<Peer>>> + Send;

    /// Dials a multiaddr and returns the peer that answers there.
    fn connect(&self, address: String) -> impl Future<Output = Answer<Connected>> + Send;

    /// Stores a blob. Fails with [`Code::Quota`](crate::Code::Quota) or
    /// [`Code::TooLarge`](crate::Code::TooLarge) as soon as a limit is exceeded. If the stream ends
    /// in an error, nothing of it is kept.
    fn put_blob(&self, bytes: Chunks) -> impl Future<Output = Answer<Blob>> + Send;

    /// Streams the bytes of a blob that this peer has stored.
    fn get_blob(&self, id: BlobId) -> impl Future<Output = Answer<Chunks>> + Send;

    /// Checks the programs of a job, without compiling them. A program that breaks a rule is
    /// refused with a [`Refusal`](crate::Refusal).
    fn check_programs(
        &self,
        programs: JobPrograms,
    ) -> impl Future<Output = Answer<CheckedPrograms>> + Send;

    /// Compiles the programs of a job, unless they are compiled already.
    fn compile_programs(&self, programs: JobPrograms) -> impl Future<Output = Answer<()>> + Send;

    /// Checks a job as [`submit`](Self::submit) does, but only returns its price and promise.
    fn quote(&self, job: SubmitJob) -> impl Future<Output = Answer<Quote>> + Send;

    /// Runs one task of a job here, without submitting the job. `None` unless the task succeeds
    /// within a few seconds.
    fn trial(&self, job: SubmitJob) -> impl Future<Output = Answer<Option<Trial>>> + Send;

    /// Accepts a job, which is on disk when this returns. A job that breaks a rule is refused with
    /// a [`Refusal`](crate::Refusal).
    fn submit(&self, job: SubmitJob) -> impl Future<Output = Answer<Submitted>> + Send;

    /// Quotes a job, and submits it if the conditions of the request hold.
    fn start(&self, request: RunJob) -> impl Future<Output = Answer<Start>> + Send;

    /// Lists all jobs, newest first.
    fn jobs(&self) -> impl Future<Output = Answer<Vec<JobSummary>>> + Send;

    /// Returns one job, or [`Failure::no_job`] if this peer has none with that id.
    fn job(&self, id: JobId) -> impl Future<Output = Answer<JobDetail>> + Send;

    /// Streams a job's progress and events until the job is final.
    fn job_events(&self, id: JobId) -> impl Future<Output = Answer<Updates>> + Send;

    /// Streams the result's standard output: that of all tasks in task order, or that of the reduce
    /// program.
    fn job_stdout(
        &self,
        id: JobId,
        scope: ResultScope,
    ) -> impl Future<Output = Answer<Chunks>> + Send;

    /// Streams the lists of files that the tasks left under `/out`. The files' bytes are blobs.
    fn job_files(
        &self,
        id: JobId,
        scope: ResultScope,
    ) -> impl Future<Output = Answer<FileLists>> + Send;

    /// Returns the report of a job.
    fn job_report(
        &self,
        id: JobId,
        scope: ResultScope,
    ) -> impl Future<Output = Answer<Report>> + Send;

    /// Streams a file of receipts that shows what was paid for a job: specs/ledger.md §8. If a
    /// finished job is not yet fully paid, the answer waits up to 3 s for its last payments.
    fn job_receipts(&self, id: JobId) -> impl Future<Output = Answer<Chunks>> + Send;

    /// Stops a job. Stopping a final one changes nothing.
    fn job_stop(&self, id: JobId) -> impl Future<Output = Answer<JobSummary>> + Send;

    /// Returns the balances with all peers.
    fn wallet(&self) -> impl Future<Output = Answer<Wallet>> + Send;

    /// Returns what this peer has observed of others, with those that had a claim refuted first.
    fn reputation(&self) -> impl Future<Output = Answer<Vec<Reputation>>> + Send;

    /// Returns the bootstrap list.
    fn bootstrap_list(&self) -> impl Future<Output = Answer<Bootstrap>> + Send;

    /// Adds an address to the list, saves the list, and dials the address. Adding a listed address
    /// changes nothing.
    fn bootstrap_add(&self, address: String) -> impl Future<Output = Answer<Bootstrap>> + Send;

    /// Removes an address from the list. Fails with [`Code::NotFound`](crate::Code::NotFound) if it
    /// is not listed.
    fn bootstrap_rm(&self, address: String) -> impl Future<Output = Answer<Bootstrap>> + Send;

    /// Asks the daemon to stop. The answer is sent first.
    fn stop(&self) -> impl Future<Output = Answer<()>> + Send;
}
