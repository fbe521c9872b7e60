//! The client's end of the socket, with one method for each request.

mod config;
mod fleet;
mod held;
mod models;
mod openai;
mod run;
mod tasks;
mod transport;
mod why;

pub use run::Running;

use crate::control::Answer;
use crate::{
    Blob, Bootstrap, CheckedPrograms, Chunks, Connect, Connected, Failure, JobDetail, JobPrograms,
    JobSummary, LoginLink, Peer, Quote, Report, Reputation, ResultScope, Rules, SetMode, Status,
    SubmitJob, Submitted, TaskFiles, Trial, Update, Wallet,
};
use axum::body::Body;
use futures::stream::BoxStream;
use pocketmesh_types::{BlobId, text::excerpt};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// For requests that the daemon answers from memory.
const QUICK: Duration = Duration::from_secs(20);
/// For dialling another peer, which may try several addresses one after the other.
const DIAL: Duration = Duration::from_secs(60);
/// For programs that have to be compiled. The daemon gives up sooner.
const COMPILE: Duration = Duration::from_secs(3600);
/// For a submission: the daemon may have to cut a large input into a million parts.
const SUBMIT: Duration = Duration::from_secs(600);

/// The longest line of an event stream.
const EVENT_BYTES_MAX: usize = 1 << 20;
/// The longest line of a file list. A task's list has at most 1 MiB; JSON adds keys and may have to
/// escape every path.
const FILES_BYTES_MAX: usize = 4 << 20;

/// A client of one daemon.
///
/// Each request opens a connection of its own, and nothing stays open between requests. The daemon
/// has to start its answer within a time limit that depends on the request; otherwise the call
/// fails with [`ClientError::Slow`]. Answers that are streamed have no limit on their total time.
///
/// ```no_run
/// # async fn example() -> Result<(), pocketmesh_api::ClientError> {
/// let client = pocketmesh_api::Client::new("/data/peer/api.sock", "/data/peer");
/// for job in client.jobs().await? {
///     println!("{} {}", job.id, job.state);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    socket: PathBuf,
    home: PathBuf,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("no daemon is running for {0}: start it with `pocketmesh daemon --data-dir {0}`")]
    NoDaemon(String),
    #[error("the daemon of {0} belongs to another user: run this command as that user")]
    NotOurs(String),
    /// The daemon refused the request or failed, and says why.
    #[error(transparent)]
    Failed(#[from] Failure),
    #[error("the daemon did not answer within {} s: see its log", .0.as_secs())]
    Slow(Duration),
    #[error("the daemon closed the connection: {0}; see its log")]
    BrokeOff(String),
    /// This version does not understand the answer.
    #[error("the daemon's answer cannot be understood: {0}; is it of the same version?")]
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
        }
    }

    /// Returns the state of the whole daemon.
    pub async fn status(&self) -> Reply<Status> {
        self.get("/v1/status").await
    }

    /// Asks the daemon to stop. The daemon answers before it does.
    pub async fn stop(&self) -> Reply<()> {
        self.post("/v1/stop", Body::empty(), QUICK).await
    }

    /// Creates a link with which one browser can log in to the dashboard.
    pub async fn login_link(&self) -> Reply<LoginLink> {
        self.post("/v1/login/link", Body::empty(), QUICK).await
    }

    /// Returns what the owner's rules allow, by fresh readings.
    pub async fn rules(&self) -> Reply<Rules> {
        self.post("/v1/rules/check", Body::empty(), DIAL).await
    }

    /// Sets when the device works for others.
    pub async fn set_mode(&self, change: &SetMode) -> Reply<Rules> {
        self.post_json("/v1/rules/mode", change, DIAL).await
    }

    /// Lists the connected peers.
    pub async fn peers(&self) -> Reply<Vec<Peer>> {
        self.get("/v1/peers").await
    }

    /// Dials a multiaddr and returns the peer that answers there.
    pub async fn connect(&self, address: &str) -> Reply<Connected> {
        self.post_json(
            "/v1/peers/connect",
            &Connect {
                address: address.into(),
            },
            DIAL,
        )
        .await
    }

    /// Returns the bootstrap list.
    pub async fn bootstrap_list(&self) -> Reply<Bootstrap> {
        self.get("/v1/bootstrap").await
    }

    /// Adds an address to the bootstrap list, and returns the new list.
    pub async fn bootstrap_add(&self, address: &str) -> Reply<Bootstrap> {
        self.post_json(
            "/v1/bootstrap/add",
            &Connect {
                address: address.into(),
            },
            QUICK,
        )
        .await
    }

    /// Removes an address from the bootstrap list, and returns the new list.
    pub async fn bootstrap_rm(&self, address: &str) -> Reply<Bootstrap> {
        self.post_json(
            "/v1/bootstrap/rm",
            &Connect {
                address: address.into(),
            },
            QUICK,
        )
        .await
    }

    /// Uploads a blob. There is no time limit, because the source of the bytes may be slow.
    pub async fn put_blob(&self, bytes: Chunks) -> Reply<Blob> {
        let response = self
            .send("POST", "/v1/blobs", Body::from_stream(bytes), None)
            .await?;
        transport::json(response).await
    }

    /// Has the daemon read a regular file from its offset to its end, and store that as a blob. The
    /// offset shows the progress.
    pub async fn put_file(&self, file: &File) -> Reply<Blob> {
        let response = self.send_with(Some(file), "POST", "/v1/blobs", Body::empty(), None);
        transport::json(response.await?).await
    }

    /// Has the daemon write a blob to a regular file, at its offset. The inner error says why the
    /// file is incomplete.
    pub async fn get_blob_to(&self, id: BlobId, file: &File) -> Reply<io::Result<()>> {
        self.download_to(&format!("/v1/blobs/{id}"), file).await
    }

    /// Downloads a blob.
    pub async fn get_blob(&self, id: BlobId) -> Reply<Chunks> {
        self.download(&format!("/v1/blobs/{id}")).await
    }

    /// Checks the programs of a job, which the daemon has, without compiling them.
    pub async fn check_programs(&self, programs: &JobPrograms) -> Reply<CheckedPrograms> {
        self.post_json("/v1/programs/check", programs, COMPILE)
            .await
    }

    /// Compiles the programs of a job, unless they are compiled already.
    pub async fn compile_programs(&self, programs: &JobPrograms) -> Reply<()> {
        self.post_json("/v1/programs/compile", programs, COMPILE)
            .await
    }

    /// Submits a job.
    pub async fn submit(&self, job: &SubmitJob) -> Reply<Submitted> {
        self.post_json("/v1/jobs", job, SUBMIT).await
    }

    /// Returns the price and the promise of a job, without submitting it.
    pub async fn quote(&self, job: &SubmitJob) -> Reply<Quote> {
        self.post_json("/v1/quote", job, SUBMIT).await
    }

    /// Estimates the cost of a job from one task, if that succeeds within a few seconds.
    pub async fn trial(&self, job: &SubmitJob) -> Reply<Option<Trial>> {
        self.post_json("/v1/quote/trial", job, SUBMIT).await
    }

    /// Lists all jobs, newest first.
    pub async fn jobs(&self) -> Reply<Vec<JobSummary>> {
        self.get("/v1/jobs").await
    }

    /// Returns one job. Here and below, `id` is a job's id or a unique prefix of at least six
    /// digits.
    pub async fn job(&self, id: &str) -> Reply<JobDetail> {
        self.get(&job_path(id, "")?).await
    }

    /// Streams a job's progress and events until the job is final. If the stream ends before a
    /// final snapshot, the connection was cut.
    pub async fn job_events(&self, id: &str) -> Reply<BoxStream<'static, Reply<Update>>> {
        let response = self
            .send("GET", &job_path(id, "/events")?, Body::empty(), Some(QUICK))
            .await?;
        Ok(transport::lines(response, EVENT_BYTES_MAX))
    }

    /// Streams the standard output of a job's result.
    pub async fn job_stdout(&self, id: &str, scope: ResultScope) -> Reply<Chunks> {
        self.download(&result_path(id, "/stdout", scope)?).await
    }

    /// Streams the lists of files that the tasks of a job left under `/out`, one task at a time.
    /// [`get_blob`](Self::get_blob) returns the files' bytes.
    pub async fn job_files(
        &self,
        id: &str,
        scope: ResultScope,
    ) -> Reply<BoxStream<'static, Reply<TaskFiles>>> {
        let response = self
            .send(
                "GET",
                &result_path(id, "/files", scope)?,
                Body::empty(),
                Some(QUICK),
            )
            .await?;
        Ok(transport::lines(response, FILES_BYTES_MAX))
    }

    /// Returns the report of a job.
    pub async fn job_report(&self, id: &str, scope: ResultScope) -> Reply<Report> {
        self.get(&result_path(id, "/report", scope)?).await
    }

    /// Downloads the file of receipts that shows what was paid for a job.
    pub async fn job_receipts(&self, id: &str) -> Reply<Chunks> {
        self.download(&job_path(id, "/receipts")?).await
    }

    /// Returns the balances with all peers.
    pub async fn wallet(&self) -> Reply<Wallet> {
        self.get("/v1/wallet").await
    }

    /// Returns what this peer has observed of others.
    pub async fn reputation(&self) -> Reply<Vec<Reputation>> {
        self.get("/v1/reputation").await
    }

    /// Stops a job.
    pub async fn job_stop(&self, id: &str) -> Reply<JobSummary> {
        self.post(&job_path(id, "/stop")?, Body::empty(), QUICK)
            .await
    }
}

/// The path of a request for results, with the query that selects them.
fn result_path(id: &str, rest: &str, scope: ResultScope) -> Answer<String> {
    let query = match scope {
        ResultScope::Final => "",
        ResultScope::Provisional => "?results=provisional",
        ResultScope::SoFar => "?results=so-far",
    };
    Ok(job_path(id, rest)? + query)
}

/// The path of a request for one job. `id` is text that a person typed: anything that is not
/// hexadecimal is refused here, so that it cannot change the path.
fn job_path(id: &str, rest: &str) -> Answer<String> {
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        let shown = excerpt(id, 80);
        let message = format!("`{shown}` is not a job id: `pocketmesh job list` shows them");
        return Err(Failure::new(crate::Code::Invalid, message));
    }
    Ok(format!("/v1/jobs/{id}{rest}"))
}
