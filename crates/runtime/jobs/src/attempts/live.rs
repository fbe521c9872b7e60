//! Prints what native tasks write while they run. specs/protocol/native.md §7.
//!
//! The daemon keeps only the newest output of a running attempt, so its pieces may have gaps. Our
//! standard output has none: from a gap on, pieces go to standard error, and the rest follows when
//! the attempt has ended.

use crate::attempts::logs::{Log, TaskLogs};
use crate::result_folder::task_files::ended_early;
use futures::{StreamExt, stream};
use pocketmesh_api::attempt::{Attempt, AttemptState, LIST_ATTEMPTS, ListAttempts, OutputPiece};
use pocketmesh_api::task::{GET_TASK_STREAM, LogRange};
use pocketmesh_api::{Chunks, Client, TaskStream, blob::GET_BLOB};
use pocketmesh_cli::{
    context::Context,
    format::terminal::one_line,
    outcome::Error,
    output::{self, Sink},
};
use pocketmesh_types::limits::INLINE_BYTES_MAX;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The least time between two requests of `run`: it asks at every second snapshot of the progress.
const POLL: Duration = Duration::from_millis(400);
/// How much of a result that goes to a file is also shown while it is written.
const ECHOED_BYTES_MAX: u64 = 64 << 10;

/// Follows the attempts of one job.
pub struct Live {
    client: Client,
    job: String,
    request: ListAttempts,
    due: Instant,
    style: Style,
    /// By the number of the attempt.
    running: BTreeMap<u64, Shown>,
    has_printed: bool,
}

#[derive(Clone, Copy)]
struct Style {
    /// Whether each line begins with the number of its task.
    is_numbered: bool,
    /// Whether the tasks' standard output is ours.
    prints: bool,
    /// How much of it goes to standard error otherwise.
    echo_bytes: u64,
    /// Whether the caller shows warnings, and a result of which nothing was printed yet.
    is_run: bool,
}

/// What was printed of one attempt.
struct Shown {
    stdout: Stream,
    echo: Stream,
    stderr: Stream,
    notes: usize,
}

struct Stream {
    sink: Sink,
    /// The position behind the last byte that it has got.
    next: u64,
    /// What each line begins with. With one, only whole lines are printed.
    prefix: String,
    line: Vec<u8>,
    /// Whether a person reads it as it comes.
    is_terminal: bool,
    /// Whether the line is to be ended although the task has not done so.
    ends_line: bool,
    is_within_line: bool,
}

impl Live {
    /// For `job logs`, of one task or of all.
    pub fn of_logs(context: &Context, job: &str, task: Option<u64>) -> Self {
        let style = Style {
            is_numbered: task.is_none(),
            prints: true,
            echo_bytes: u64::MAX,
            is_run: false,
        };
        Self::new(context, job, task, style)
    }

    /// For `run`, which prints the result at the end if that `is_printed`.
    pub fn of_run(context: &Context, job: &str, is_printed: bool) -> Self {
        let is_printed = is_printed && !context.json;
        let prints = is_printed && output::are_streams_joined();
        let is_redirected = is_printed && !prints;
        let style = Style {
            is_numbered: false,
            prints,
            echo_bytes: if is_redirected {
                ECHOED_BYTES_MAX
            } else {
                u64::MAX
            },
            is_run: true,
        };
        Self::new(context, job, None, style)
    }

    fn new(context: &Context, job: &str, task: Option<u64>, style: Style) -> Self {
        Self {
            client: context.client(),
            job: job.into(),
            request: ListAttempts {
                task,
                ..ListAttempts::default()
            },
            due: Instant::now() + POLL,
            style,
            running: BTreeMap::new(),
            has_printed: false,
        }
    }

    /// Whether it is time to ask again.
    pub fn is_due(&self) -> bool {
        self.due <= Instant::now()
    }

    /// Whether the tasks' standard output has been printed as ours.
    pub fn has_printed(&self) -> bool {
        self.has_printed
    }

    /// Prints what is new. Calls `make_room` first if there is something.
    pub async fn poll(&mut self, mut make_room: impl FnMut()) -> Result<(), Error> {
        self.due = Instant::now() + POLL;
        loop {
            let news = self
                .client
                .call(LIST_ATTEMPTS, (&self.job, self.request))
                .await?;
            (self.request.after, self.request.since) = (news.after, news.since);
            let logs = self.short_logs(&news.ended).await?;
            for attempt in news.ended.iter().chain(&news.running) {
                let has_succeeded = attempt.state == AttemptState::Succeeded;
                let log = logs.get(&attempt.index).filter(|_| has_succeeded);
                self.show(attempt, log, &mut make_room).await?;
            }
            if !news.has_more {
                return Ok(());
            }
        }
    }

    /// Prints the rest, when the job has ended.
    pub async fn finish(&mut self, make_room: impl FnMut()) -> Result<(), Error> {
        if self.style.is_run && !self.has_printed {
            self.style.prints = false;
            self.style.echo_bytes = 0;
        }
        self.poll(make_room).await
    }

    /// Prints the newest output of the attempts that are running.
    pub async fn show_running(mut self) -> Result<(), Error> {
        self.request.after = u64::MAX;
        self.style.prints = false;
        self.poll(|| ()).await?;
        self.running.into_values().try_for_each(Shown::finish)
    }

    /// Fetches the short outputs of the attempts that have succeeded, with one request for each run
    /// of consecutive tasks. A task that is not final yet is left out.
    async fn short_logs(&self, ended: &[Attempt]) -> Result<BTreeMap<u64, Log>, Error> {
        let succeeded = ended
            .iter()
            .filter(|attempt| attempt.state == AttemptState::Succeeded);
        let mut short = Vec::from_iter(succeeded.filter_map(|attempt| {
            let outcome = attempt.outcome?;
            let is_shown = outcome.stderr.len > 0 || (self.style.prints && outcome.stdout.len > 0);
            let is_short = outcome.stdout.len.max(outcome.stderr.len) <= INLINE_BYTES_MAX as u64;
            is_short.then_some((attempt.index, is_shown))
        }));
        short.sort_unstable();
        let runs = short.chunk_by(|(last, _), (next, _)| next - last == 1);
        let mut found = BTreeMap::new();
        for run in runs.filter(|run| run.iter().any(|&(_, is_shown)| is_shown)) {
            let range = LogRange {
                from: Some(run[0].0),
                count: Some(run.len() as u32),
                until_gap: false,
            };
            let mut logs = TaskLogs::open(&self.client, &self.job, range).await?;
            while let Some(log) = logs.next().await? {
                found.insert(log.index, log);
            }
        }
        Ok(found)
    }

    /// `log` has the attempt's outputs, if they are known.
    async fn show(
        &mut self,
        attempt: &Attempt,
        log: Option<&Log>,
        make_room: &mut impl FnMut(),
    ) -> Result<(), Error> {
        let known = self.running.remove(&attempt.number);
        let mut shown = known.unwrap_or_else(|| Shown::new(attempt, self.style));
        let has_stderr = attempt.outcome.is_some_and(|it| it.stderr.len > 0);
        if has_stderr || !attempt.output.is_empty() || attempt.notes.len() > shown.notes {
            make_room();
        }
        for note in attempt.notes.iter().skip(shown.notes) {
            if !(self.style.is_run && note.starts_with("warning")) {
                say(attempt, note);
            }
        }
        shown.notes = attempt.notes.len();
        for piece in &attempt.output {
            shown.add(piece, self.style)?;
        }
        if let Some(outcome) = attempt.outcome {
            if self.style.prints && shown.stdout.next < outcome.stdout.len {
                make_room();
                let whole = self.whole(attempt, log, TaskStream::Stdout);
                shown.stdout.complete(whole.await?).await?;
            }
            if shown.stderr.next < outcome.stderr.len {
                let whole = self.whole(attempt, log, TaskStream::Stderr);
                shown.stderr.complete(whole.await?).await?;
            }
        }
        self.has_printed |= shown.stdout.next > 0;
        if attempt.state == AttemptState::Running {
            self.running.insert(attempt.number, shown);
            return Ok(());
        }
        let has_run = attempt.ran_ms > 0 && attempt.state == AttemptState::Lost;
        shown.finish()?;
        if has_run || (attempt.state == AttemptState::Failed && !self.style.is_run) {
            say(attempt, &end_of(attempt));
        }
        Ok(())
    }

    async fn whole(
        &self,
        attempt: &Attempt,
        log: Option<&Log>,
        which: TaskStream,
    ) -> Result<Chunks, Error> {
        let bytes = match (log, which) {
            (None, _) => return whole_stream(&self.client, &self.job, attempt, which).await,
            (Some(log), TaskStream::Stdout) => log.stdout.clone(),
            (Some(log), _) => log.stderr.clone(),
        };
        Ok(stream::iter([Ok(bytes.into())]).boxed())
    }
}

impl Shown {
    fn new(attempt: &Attempt, style: Style) -> Self {
        let prefix = style.is_numbered.then(|| format!("{}| ", attempt.index));
        let stream = |sink: Sink| Stream {
            is_terminal: sink.is_terminal(),
            ends_line: sink.is_terminal() || sink.is_stderr() || style.is_numbered,
            is_within_line: false,
            sink,
            next: 0,
            prefix: prefix.clone().unwrap_or_default(),
            line: Vec::new(),
        };
        Self {
            stdout: stream(Sink::stdout()),
            echo: stream(Sink::stderr()),
            stderr: stream(Sink::stderr()),
            notes: 0,
        }
    }

    fn add(&mut self, piece: &OutputPiece, style: Style) -> Result<(), Error> {
        let bytes = &piece.bytes.0;
        if piece.is_stderr {
            self.stderr.add(piece.offset, bytes)
        } else if style.prints && piece.offset <= self.stdout.next {
            self.stdout.add(piece.offset, bytes)
        } else if piece.offset < style.echo_bytes && !bytes.contains(&0) {
            self.echo.next = self.echo.next.max(self.stdout.next);
            self.echo.add(piece.offset, bytes)
        } else {
            Ok(())
        }
    }

    fn finish(self) -> Result<(), Error> {
        let streams = [self.stdout, self.echo, self.stderr];
        streams.into_iter().try_for_each(Stream::finish)
    }
}

impl Stream {
    /// Prints those of the bytes from `offset` on that are new.
    fn add(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        if offset > self.next {
            self.write(format!("\n[{} bytes are not shown]\n", offset - self.next).as_bytes())?;
        }
        let known = self.next.saturating_sub(offset).min(bytes.len() as u64);
        self.next = self.next.max(offset.saturating_add(bytes.len() as u64));
        self.write(&bytes[known as usize..])
    }

    async fn complete(&mut self, mut whole: Chunks) -> Result<(), Error> {
        let mut offset = 0;
        while let Some(chunk) = whole.next().await.transpose().map_err(ended_early)? {
            self.add(offset, &chunk)?;
            offset += chunk.len() as u64;
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let plain = self.is_terminal.then(|| without_redrawing(bytes));
        let bytes = plain.as_deref().unwrap_or(bytes);
        self.is_within_line = bytes
            .last()
            .map_or(self.is_within_line, |&last| last != b'\n');
        if self.prefix.is_empty() {
            return self.sink.write(bytes);
        }
        let mut lines = Vec::new();
        for part in bytes.split_inclusive(|&byte| byte == b'\n') {
            self.line.extend(part);
            if part.ends_with(b"\n") {
                lines.extend(self.prefix.as_bytes());
                lines.append(&mut self.line);
            }
        }
        self.sink.write(&lines)
    }

    fn finish(mut self) -> Result<(), Error> {
        if self.is_within_line && self.ends_line {
            self.write(b"\n")?;
        }
        self.sink.finish()
    }
}

/// A terminal shows control characters instead of obeying them. So colours go, and of a progress bar
/// only its last state stays, as a line.
fn without_redrawing(bytes: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(bytes);
    if !text.contains(['\r', '\x1b']) {
        return bytes.into();
    }
    let mut plain = String::new();
    for line in console::strip_ansi_codes(&text).split_inclusive('\n') {
        let states = line.split(['\r', '\n']);
        plain.extend(states.rev().find(|state| !state.is_empty()));
        plain.extend(line.contains(['\r', '\n']).then_some('\n'));
    }
    plain.into()
}

/// One stream of an attempt that has an outcome, unless its pieces have all of that.
pub async fn whole_stream(
    client: &Client,
    job: &str,
    attempt: &Attempt,
    stream: TaskStream,
) -> Result<Chunks, Error> {
    let outcome = attempt
        .outcome
        .filter(|_| attempt.state != AttemptState::Succeeded);
    Ok(match (outcome, stream) {
        (None, _) => {
            client
                .call(GET_TASK_STREAM, ((job, attempt.index), stream))
                .await?
        }
        (Some(outcome), TaskStream::Stdout) => client.call(GET_BLOB, outcome.stdout.id).await?,
        (Some(outcome), _) => client.call(GET_BLOB, outcome.stderr.id).await?,
    })
}

/// How an attempt has ended, in a few words.
pub fn end_of(attempt: &Attempt) -> String {
    match (attempt.state, attempt.outcome) {
        (AttemptState::Running, _) => "running".into(),
        (AttemptState::Succeeded, _) => "succeeded".into(),
        (_, Some(outcome)) => outcome.exit.to_string(),
        (_, None) if attempt.ran_ms == 0 => "did not start".into(),
        (_, None) => "broke off".into(),
    }
}

fn say(attempt: &Attempt, text: &str) {
    let Attempt {
        index, device_name, ..
    } = attempt;
    output::note(one_line(&format!("task {index} on {device_name}: {text}")));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_the_last_state_of_a_bar_without_colours() {
        let written = b"\x1b[31mred\x1b[0m\r\n\r1%\r2%\n\n\r3%\r4%";
        assert_eq!(without_redrawing(written), b"red\n2%\n\n4%\n");
    }
}
