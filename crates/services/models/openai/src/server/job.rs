//! The job behind a request: its start, its results, and how they were checked.

mod refusal;

use super::Daemon;
use crate::types::{Checked, JobOptions, Provenance, invalid};
use futures::{AsyncReadExt, StreamExt, TryStreamExt, stream};
use pocketmesh_api::job::{FOLLOW_JOB, STOP_JOB, StopJob};
use pocketmesh_api::result::{GET_RECEIPTS, GET_REPORT, GET_STDOUT, MARK_FETCHED};
use pocketmesh_api::run::{RUN_JOB, RunLine};
use pocketmesh_api::{
    ATTACHED_BYTES_MAX, Answer, Attached, CheckedBy, Code, Failure, Fleet, Report, ResultScope,
    RunJob, Start, SubmitJob, TaskResult, TaskState, Unchecked, WorkerState,
};
use pocketmesh_api::{blob::PUT_BLOB, fleet::GET_FLEET};
use pocketmesh_models_api::{Model, Plan, Prompts};
use pocketmesh_types::{Credits, JobId, Output, Regime, text::count};
use serde::{Deserialize, de::DeserializeOwned};
use std::time::Duration;

/// How long OpenAI's clients wait for an answer. It also ends a job whose caller was cut off by a
/// restart of the daemon.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(600);
/// The most output of one job, which passes through memory.
const OUTPUT_BYTES_MAX: u64 = 256 << 20;

/// A job that is not submitted yet.
pub(super) struct Draft {
    pub plan: Plan,
    /// One for each item.
    pub lines: Vec<String>,
    pub options: JobOptions,
    pub deadline: Duration,
    pub stream: bool,
}

impl Draft {
    /// Submits the job, unless it may cost more than the owner allows without being asked.
    pub async fn submit(self, daemon: &Daemon) -> Answer<Pending> {
        let input = self.lines.concat().into_bytes();
        let JobOptions {
            mesh,
            fleet_only,
            max_price,
            budget,
            agreed,
        } = self.options;
        let mut job = SubmitJob {
            mesh,
            fleet_only,
            max_price,
            budget,
            stream: self.stream,
            deadline_ms: Some(self.deadline.as_secs() * 1000).max(self.plan.time_ms()),
            ..self.plan.job(Output::of(&input))
        };
        job.args
            .extend(self.plan.model.description.kind.json_flag().map(Into::into));
        Pending::submit(daemon, job, input, agreed).await
    }
}

/// Finds out what these lines for a language model need.
pub(super) async fn measure(daemon: &Daemon, model: &Model, lines: &str) -> Prompts {
    let mut prompts = Prompts::new(model, None);
    let counts = match prompts.counting_job(lines) {
        Some((job, input)) => count_tokens(daemon, job, input).await,
        None => None,
    };
    prompts.add(lines, &counts.unwrap_or_default());
    prompts
}

/// The output of a counting job, if this device can run it. Other peers may answer even if not.
async fn count_tokens(daemon: &Daemon, job: SubmitJob, input: Vec<u8>) -> Option<Vec<u8>> {
    let job = Pending::submit(daemon, job, input, false)
        .await
        .ok()
        .filter(|job| job.starts_here)?;
    daemon
        .api
        .call(FOLLOW_JOB, job.id)
        .await
        .ok()?
        .count()
        .await;
    let stdout = daemon
        .api
        .call(GET_STDOUT, (job.id, ResultScope::Final))
        .await;
    let counts = stdout.ok()?.map_ok(Vec::from).try_concat().await;
    release(daemon, job.id).await;
    job.detach();
    counts.ok()
}

async fn start(daemon: &Daemon, job: SubmitJob, input: Vec<u8>, agreed: bool) -> Answer<Start> {
    let source = if input.len() as u64 <= ATTACHED_BYTES_MAX {
        Some(Attached(input))
    } else {
        let chunks = stream::iter([Ok(input.into())]).boxed();
        daemon.api.call(PUT_BLOB, chunks).await?;
        None
    };
    let request = RunJob {
        job,
        source,
        origins: Vec::new(),
        only_if_compiled: false,
        agreed,
        with_result: false,
        ticket: None,
        fetched: Vec::new(),
        with_receipts: false,
    };
    let mut lines = daemon.api.call(RUN_JOB, request).await?;
    match lines.next().await {
        Some(Ok(RunLine::Start(start))) => Ok(start),
        _ => Err(Failure::internal("the job has no start")),
    }
}

fn too_expensive(ceiling: Credits) -> Failure {
    let message = format!(
        "the request may cost {} nano-credits, which is more than jobs.ask_above: raise that \
         setting, or send `pocketmesh.budget` or `pocketmesh.agreed`",
        ceiling.0.div_ceil(Credits::NANO.0)
    );
    Failure::new(Code::Forbidden, message)
}

/// A job for which a caller waits. Dropping this stops the job.
pub(super) struct Pending {
    daemon: Daemon,
    id: JobId,
    starts_here: bool,
    stops: bool,
    watch: refusal::Watch,
}

impl Pending {
    async fn submit(daemon: &Daemon, job: SubmitJob, input: Vec<u8>, agreed: bool) -> Answer<Self> {
        let daemon = daemon.clone();
        // If the caller leaves now, this task still learns the job's id, and so can stop it.
        let started = tokio::spawn(async move {
            match start(&daemon, job, input, agreed).await? {
                Start::Submitted { job, quote } => Ok(Self {
                    watch: refusal::Watch::new(daemon.clone(), job.id),
                    daemon,
                    id: job.id,
                    starts_here: quote.starts_here,
                    stops: true,
                }),
                Start::NotAgreed(quote) => Err(too_expensive(quote.ceiling)),
                Start::NotCompiled => Err(Failure::internal("the program was not compiled")),
            }
        });
        started.await.map_err(Failure::internal)?
    }

    pub fn id(&self) -> JobId {
        self.id
    }

    /// Lets the job continue without its caller.
    pub fn detach(mut self) {
        self.stops = false;
    }

    /// Waits for the end of the job, and takes its results.
    pub async fn finish(self) -> Answer<Results> {
        let updates = self.daemon.api.call(FOLLOW_JOB, self.id).await?;
        updates.count().await;
        if let Some(failure) = self.watch.failure() {
            return Err(failure);
        }
        let results = Results::read(&self.daemon, self.id, 1).await?;
        release(&self.daemon, self.id).await;
        self.detach();
        Ok(results)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if self.stops {
            let daemon = self.daemon.clone();
            let id = self.id;
            tokio::spawn(async move {
                let how = StopJob { now: true };
                if daemon.api.call(STOP_JOB, (id, how)).await.is_ok() {
                    release(&daemon, id).await;
                }
            });
        }
    }
}

/// Says that a job's outputs are no longer needed. If that fails, they are only kept for longer.
pub(super) async fn release(daemon: &Daemon, id: JobId) {
    let _ = daemon.api.call(MARK_FETCHED, id).await;
}

/// The results of a job that has ended.
pub(super) struct Results {
    /// One for each line of the input.
    pub items: Vec<Item>,
    pub provenance: Provenance,
}

impl Results {
    /// Each task but the last had so many `lines`.
    pub async fn read(daemon: &Daemon, id: JobId, lines: usize) -> Answer<Self> {
        let report = daemon
            .api
            .call(GET_REPORT, (id, ResultScope::Final))
            .await?;
        if report.stdout.len > OUTPUT_BYTES_MAX {
            let message = format!(
                "the output of job {} is too large: ask for less at once",
                id.short()
            );
            return Err(Failure::new(Code::NoResult, message));
        }
        let mut stdout = daemon
            .api
            .call(GET_STDOUT, (id, ResultScope::Final))
            .await?
            .into_async_read();
        let mut items = Vec::new();
        for task in &report.results {
            let mut output = Vec::new();
            let mut of_task = (&mut stdout).take(task.stdout);
            of_task
                .read_to_end(&mut output)
                .await
                .map_err(Failure::internal)?;
            let mut answers = output
                .split(|&byte| byte == b'\n')
                .filter(|line| !line.starts_with(br#"{"token":"#));
            items.extend((0..lines).map(|_| Item::new(&report, task, answers.next())));
        }
        let checked = Some(checked(daemon, report).await?);
        let provenance = Provenance {
            provisional: false,
            checked,
            ..Provenance::provisional(id)
        };
        Ok(Self { items, provenance })
    }
}

/// The line with the answer to one item, or the reason why there is none.
pub(super) struct Item(Answer<Vec<u8>>);

impl Item {
    fn new(report: &Report, task: &TaskResult, answer: Option<&[u8]>) -> Self {
        if task.state == TaskState::Final {
            return Self(Ok(answer.unwrap_or_default().into()));
        }
        let failed = report
            .failed
            .iter()
            .find(|failed| failed.index == task.index);
        let why = failed.map_or(&report.message, |failed| &failed.exit);
        let message = format!("job {} has no answer: {why}", report.job.short());
        Self(Err(Failure::new(Code::NoResult, message)))
    }

    pub fn of_line(line: String) -> Self {
        Self(Ok(line.into_bytes()))
    }

    pub fn failed(failure: Failure) -> Self {
        Self(Err(failure))
    }

    /// Fails as `invalid` if the program has refused its input.
    pub fn check(&self) -> Answer<()> {
        #[derive(Deserialize)]
        struct Refused {
            error: String,
        }
        let line = self.0.as_ref().map_err(Failure::clone)?;
        serde_json::from_slice(line).map_or(Ok(()), |Refused { error }| Err(refusal(&error)))
    }

    /// Decodes the answer, or fails as [`check`](Self::check) does.
    pub fn decode<T: DeserializeOwned>(&self) -> Answer<T> {
        let line = self.0.as_ref().map_err(Failure::clone)?;
        serde_json::from_slice(line).or_else(|_| {
            self.check()?;
            Err(Failure::new(
                Code::NoResult,
                "the model's answer is malformed",
            ))
        })
    }
}

/// The failure for the words with which a program has refused an item.
pub(super) fn refusal(error: &str) -> Failure {
    invalid(format!("{:.400}", error.replace(char::is_control, " ")))
}

async fn checked(daemon: &Daemon, report: Report) -> Answer<Checked> {
    let cost = report.spending.owed;
    let mut receipts = None;
    if cost.0 > 0 {
        // The file changes when a worker acknowledges its payment, so this version becomes a blob.
        let file = daemon.api.call(GET_RECEIPTS, report.job).await?;
        receipts = Some(daemon.api.call(PUT_BLOB, file).await?.id);
    }
    Ok(Checked {
        summary: summary(&report, &daemon.api.call(GET_FLEET, ()).await?),
        promise: report.promise,
        workers: report.workers,
        cost,
        receipts,
    })
}

/// Says who computed the results of a job, and who checked them.
fn summary(report: &Report, fleet: &Fleet) -> String {
    let Report { cost, workers, .. } = report;
    let (members, strangers): (Vec<_>, Vec<_>) = workers
        .iter()
        .filter(|worker| worker.accepted > 0)
        .partition(|worker| {
            fleet
                .members
                .iter()
                .any(|member| member.peer == worker.peer)
        });
    let done = u64::from(report.done);
    // A job stops being small if this device cannot run its tasks.
    let is_confirmed_here =
        cost.own_runs >= done && report.promise.regime == CheckedBy::Audits(Regime::Small);
    let check = match (is_confirmed_here, cost.checks >= done) {
        (true, true) => "this device confirmed every token with the checking program",
        (true, false) => "this device computed the same bits",
        (false, true) => "the checking program confirmed every token",
        (false, false) => "checked by second runs of some or all tasks",
    };
    let checked = match strangers[..] {
        [] if members.is_empty() && cost.own_runs < done => {
            "the daemon no longer knows who computed this".into()
        }
        [] if members.is_empty() => "computed on this device".into(),
        [] => "computed by your fleet, which this device trusts".into(),
        [worker] => format!("computed by {}; {check}", worker.peer.short()),
        _ => format!("computed by {} peers; {check}", strangers.len()),
    };
    let mut text = Unchecked::sentence(&report.unchecked).unwrap_or(checked);
    let caught = workers
        .iter()
        .filter(|worker| worker.state == WorkerState::Caught)
        .count();
    if caught > 0 {
        text += &format!(
            "; {} gave a wrong answer",
            count(caught as u64, "other peer")
        );
    }
    text
}
