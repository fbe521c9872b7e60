//! Follows a job to its end. The job survives a restart of the daemon, so this does too.

use crate::{
    attempts::live::Live,
    run::{custodian, forecast::Forecast, progress::Progress},
};
use futures::{Stream, StreamExt};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB};
use pocketmesh_api::reason::job::{DEVICE_FAILS, QUEUED};
use pocketmesh_api::{Client, ClientError, Code, JobSummary, ResultScope, Running, Update};
use pocketmesh_cli::{context::Context, outcome::Error};
use pocketmesh_types::UnixTime;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long to wait for a daemon that has stopped.
const RETURN_WITHIN: Duration = Duration::from_secs(60);
/// How often to check whether the daemon is back.
const RETRY: Duration = Duration::from_millis(300);

/// Shows a job's progress until the job ends, or for `ResultScope::Provisional` until every task
/// has a result. Returns the last snapshot.
pub async fn follow(
    context: &Context,
    client: &Client,
    id: &str,
    which: ResultScope,
    forecast: &mut Forecast,
    running: &mut Option<Running>,
    live: &mut Option<Live>,
) -> Result<JobSummary, Error> {
    let progress = Progress::new(context);
    let verbose = context.verbose > 0;
    let mut view = View {
        progress,
        verbose,
        which,
        last_shown: UnixTime(0),
        forecast,
        began: Instant::now(),
        live,
        is_quiet: context.quiet,
        may_suggest: Some(context),
    };
    let mut stopped_since: Option<Instant> = None;
    loop {
        // The job survives a restart of its daemon. If the daemon is gone, wait for it to return;
        // any other error is final.
        let error = match view
            .watch(client, id, running.as_mut(), &mut stopped_since)
            .await
        {
            Ok(last) => {
                let is_wanted = !context.quiet || last.failed_tasks > 0;
                if let Some(live) = view.live.as_mut().filter(|_| is_wanted) {
                    live.finish(|| view.progress.keep_to_lines()).await?;
                }
                return Ok(last);
            }
            Err(
                error
                @ (ClientError::NoDaemon(_) | ClientError::BrokeOff(_) | ClientError::Slow(_)),
            ) => error,
            Err(error) => return Err(error.into()),
        };
        *running = None;
        // A daemon without descriptors accepts no connection, but its job only waits.
        let is_alive = matches!(error, ClientError::Slow(_));
        let since = *stopped_since.get_or_insert_with(|| {
            view.progress.line(if is_alive {
                "the daemon does not answer, perhaps for lack of file descriptors; waiting"
            } else {
                "the daemon has stopped: start it again to continue the job; waiting"
            });
            Instant::now()
        });
        if !is_alive && since.elapsed() > RETURN_WITHIN {
            return Err(error.into());
        }
        sleep(RETRY).await;
    }
}

/// Returns the current progress of a job. Its details would take far longer for a large one.
pub async fn snapshot(client: &Client, id: &str) -> Result<JobSummary, ClientError> {
    match client.call(FOLLOW_JOB, id).await {
        // Too many callers wait, but this one would not.
        Err(ClientError::Failed(failure)) if failure.code == Code::Busy => {
            Ok(client.call(DESCRIBE_JOB, id).await?.summary)
        }
        updates => next_snapshot(&mut updates?).await,
    }
}

/// Waits for the next snapshot among the updates of a job that is not final yet.
pub async fn next_snapshot(
    updates: &mut (impl Stream<Item = Result<Update, ClientError>> + Unpin),
) -> Result<JobSummary, ClientError> {
    while let Some(update) = updates.next().await {
        if let Update::Progress(job) = update? {
            return Ok(job);
        }
    }
    Err(ClientError::BrokeOff("it sent no progress".into()))
}

struct View<'a> {
    progress: Progress,
    verbose: bool,
    /// The time of the last event shown. A new stream repeats the old events.
    last_shown: UnixTime,
    which: ResultScope,
    forecast: &'a mut Forecast,
    began: Instant,
    /// Shows what a native job of one task writes. It is dropped for any other job.
    live: &'a mut Option<Live>,
    /// Then only a failure shows that, at the end.
    is_quiet: bool,
    /// `None` once the peers were asked whether they would be custodians.
    may_suggest: Option<&'a Context>,
}

impl View<'_> {
    /// The daemon sets the pace by its snapshots, because it knows how many commands ask.
    async fn show_output(&mut self) {
        if let Some(live) = self
            .live
            .as_mut()
            .filter(|live| live.is_due() && !self.is_quiet)
        {
            // The updates tell if the daemon has stopped, and the end asks once more.
            let _ = live.poll(|| self.progress.keep_to_lines()).await;
        }
    }

    async fn suggest_custodian(&mut self, job: &JobSummary) {
        let suits = !job.native && self.forecast.suits_custodian();
        if let Some(context) = self.may_suggest.take_if(|_| suits)
            && let Some(line) = custodian::suggestion(context).await
        {
            self.progress.line(&line);
        }
    }

    async fn watch(
        &mut self,
        client: &Client,
        id: &str,
        running: Option<&mut Running>,
        stopped_since: &mut Option<Instant>,
    ) -> Result<JobSummary, ClientError> {
        let mut updates = match running {
            Some(running) => running.updates(),
            None => client.call(FOLLOW_JOB, id).await?,
        };
        if stopped_since.take().is_some() {
            self.progress.line("the daemon is back");
        }
        while let Some(update) = updates.next().await {
            match update? {
                Update::Progress(job) => {
                    self.live.take_if(|_| !job.native || job.tasks > 1);
                    self.progress.update(&job);
                    for line in self.forecast.due_terms(&job, self.began.elapsed()) {
                        self.progress.line(&line);
                    }
                    // A device that fails may take no further request, which would stall this one.
                    let may_ask = job.waits_for.as_deref() != Some(DEVICE_FAILS.code());
                    if may_ask && self.forecast.is_outdated(&job) {
                        let detail = client.call(DESCRIBE_JOB, id).await?;
                        let news = self
                            .forecast
                            .update(&job, &detail.promise, &detail.spending);
                        news.iter().for_each(|line| self.progress.line(line));
                        self.suggest_custodian(&job).await;
                    }
                    let is_enough =
                        self.which == ResultScope::Provisional && job.done + job.held == job.tasks;
                    if job.state.is_final() || is_enough {
                        return Ok(job);
                    }
                    if may_ask && job.waits_for.as_deref() != Some(QUEUED.code()) {
                        self.show_output().await;
                    }
                }
                Update::Event(event) if self.verbose && event.time > self.last_shown => {
                    self.last_shown = event.time;
                    self.progress.line(&event.text);
                }
                Update::Event(_) => {}
            }
        }
        Err(ClientError::BrokeOff(
            "it ended the event stream before the job was final".into(),
        ))
    }
}
