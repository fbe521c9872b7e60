//! Shows a job's progress on standard error: a bar on a terminal, a line every few seconds
//! elsewhere, and nothing with `--quiet`.

use crate::run::lines::row;
use indicatif::{ProgressBar, ProgressStyle};
use pocketmesh_api::{
    JobState, JobSummary,
    job::{JobData, JobTransfer},
    reason,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending::if_priced, terminal::one_line},
    ui::progress_log::ProgressLog,
};
use pocketmesh_types::Credits;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

/// The time between two lines where there is no terminal.
const LINE_EVERY: Duration = Duration::from_secs(5);
/// How often the bar redraws itself.
const TICK: Duration = Duration::from_millis(120);
/// The columns that the count, the rate, the time and the cost may need.
const TEXT_COLUMNS: usize = 52;
const BAR_COLUMNS_MAX: usize = 28;
/// If a job waits this long, the reason gets lines of its own, because the bar may cut it off.
const EXPLAIN_AFTER: Duration = Duration::from_secs(5);

/// The progress display of one job.
pub struct Progress {
    display: Display,
    pace: Pace,
    /// When the job last waited for nothing.
    worked: Instant,
    /// The codes of the reasons and the remedies of the warnings that were printed.
    explained: BTreeSet<String>,
}

enum Display {
    Bar(ProgressBar),
    Lines {
        last: Instant,
        log: ProgressLog,
    },
    /// Only the lines that stay, because a task's own output shows its progress.
    Notes,
    Nothing,
}

impl Progress {
    /// Chooses the display that suits standard error and the flags.
    pub fn new(context: &Context) -> Self {
        let display = match (context.quiet, io::stderr().is_terminal()) {
            (true, _) => Display::Nothing,
            (false, true) => Display::Bar(bar()),
            (false, false) => Display::Lines {
                last: Instant::now(),
                log: ProgressLog::default(),
            },
        };
        Self {
            display,
            pace: Pace::default(),
            worked: Instant::now(),
            explained: BTreeSet::new(),
        }
    }

    /// Shows a snapshot of the job.
    pub fn update(&mut self, job: &JobSummary) {
        let now = Instant::now();
        let with_result = job.done + job.held;
        // The wait for the files says nothing about the pace of the tasks.
        if with_result == 0 && job.transfer.is_some_and(|it| it.of == JobData::Files) {
            self.pace = Pace::default();
        }
        self.pace.record(now, with_result);
        if let Some(code) = &job.refused_for
            && self.explained.insert(code.clone())
        {
            self.line(&row("alone", &job.message));
        }
        self.warn(job);
        match &mut self.display {
            Display::Bar(bar) => {
                // The terminal may have changed its width.
                let width = if holdup(job).is_some() {
                    0
                } else {
                    bar_columns()
                };
                bar.set_style(style(width));
                bar.set_length(u64::from(job.tasks));
                bar.set_position(u64::from(with_result));
                // The spinner, the slash and three spaces take five columns.
                let used = width + 2 * job.tasks.to_string().len() + 5;
                let text = describe(job, &self.pace, now);
                bar.set_message(shorten(&text, columns().saturating_sub(used)).to_owned());
                self.explain_wait(job, now);
            }
            Display::Lines { last, log }
                if now.duration_since(*last) >= LINE_EVERY && !job.state.is_final() =>
            {
                *last = now;
                log.note(format!(
                    "{with_result}/{} tasks, {}",
                    job.tasks,
                    describe(job, &self.pace, now)
                ));
            }
            Display::Lines { .. } | Display::Notes | Display::Nothing => {}
        }
    }

    /// Also with `--quiet`, because the result may be wrong, or work may be lost.
    fn warn(&mut self, job: &JobSummary) {
        for finding in job.suspensions.iter().chain(&job.warnings) {
            // The remedy names the device, and has no number that could change.
            if self.explained.insert(finding.remedy.clone()) {
                let warning = format!("warning: {}", reason::line(finding));
                match self.display {
                    Display::Nothing => pocketmesh_cli::output::note(warning),
                    _ => self.line(&warning),
                }
            }
        }
    }

    fn explain_wait(&mut self, job: &JobSummary, now: Instant) {
        let Some(code) = &job.waits_for else {
            self.worked = now;
            return;
        };
        if now - self.worked >= EXPLAIN_AFTER && self.explained.insert(code.clone()) {
            self.line(&row("waits", &job.message));
        }
    }

    /// Makes room for the output of a task.
    pub fn keep_to_lines(&mut self) {
        if let Display::Bar(bar) = &self.display {
            bar.finish_and_clear();
        }
        self.display = Display::Notes;
    }

    /// Prints a line that stays, above the bar if there is one.
    pub fn line(&self, text: &str) {
        match &self.display {
            Display::Bar(bar) => bar.suspend(|| pocketmesh_cli::output::note(one_line(text))),
            Display::Lines { .. } | Display::Notes => pocketmesh_cli::output::note(one_line(text)),
            Display::Nothing => {}
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Display::Bar(bar) = &self.display {
            bar.finish_and_clear();
        }
    }
}

fn bar() -> ProgressBar {
    let bar = ProgressBar::new(0).with_style(style(bar_columns()));
    bar.enable_steady_tick(TICK);
    bar
}

/// One line, which is cut at the terminal's edge. On a narrow one, the bar gives way to the text.
fn style(bar_width: usize) -> ProgressStyle {
    let bar = match bar_width {
        0 => String::new(),
        width => format!("{{bar:{width}.cyan/blue}} "),
    };
    // A template that does not parse is a bug, but no reason to stop a job.
    ProgressStyle::with_template(&format!("{{spinner}} {bar}{{pos}}/{{len}} {{wide_msg}}"))
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .progress_chars("━╸─")
}

fn columns() -> usize {
    console::Term::stderr().size().1.into()
}

fn bar_columns() -> usize {
    (columns().saturating_sub(TEXT_COLUMNS) / 2).min(BAR_COLUMNS_MAX)
}

/// Drops whole parts from the end until the text fits, or else whole words.
fn shorten(mut text: &str, width: usize) -> &str {
    while console::measure_text_width(text) > width {
        let end = text.rfind(", ").or_else(|| text.rfind(' '));
        text = &text[..end.unwrap_or(0)];
    }
    text
}

/// Which data of a job is on its way, and how far it is.
pub fn transfer_line(transfer: &JobTransfer) -> String {
    let what = match transfer.of {
        JobData::Files => "sending files",
        JobData::Inputs => "sending inputs",
        JobData::Outputs => "fetching outputs",
    };
    format!(
        "{what}: {}",
        pocketmesh_cli::format::progress::line(&transfer.progress)
    )
}

/// The job's transfer, unless it merely keeps up with the tasks.
fn holdup(job: &JobSummary) -> Option<JobTransfer> {
    job.transfer.filter(|JobTransfer { of, progress }| {
        let is_long = progress
            .left_ms
            .is_none_or(|left| Duration::from_millis(left) >= EXPLAIN_AFTER);
        job.done + job.held == 0 || progress.wait.is_some() || (is_long && *of != JobData::Inputs)
    })
}

/// The most important parts come first, because the end may be cut off.
fn describe(job: &JobSummary, pace: &Pace, now: Instant) -> String {
    let mut parts = Vec::new();
    let with_result = job.done + job.held;
    if let Some(transfer) = holdup(job).filter(|_| !job.paused && !job.ending) {
        parts.push(transfer_line(&transfer));
    } else if job.state != JobState::Running || job.paused || job.ending || job.waits_for.is_some()
    {
        parts.push(one_line(&job.message));
    } else if let Some(rate) = pace.rate(now, with_result) {
        let places = usize::from(rate < 100.0);
        parts.push(format!("{rate:.places$}/s"));
        if with_result < job.tasks {
            let left = (f64::from(job.tasks - with_result) / rate).ceil() as u64;
            parts.push(format!(
                "{} left",
                quantity::about(Duration::from_secs(left))
            ));
        }
    }
    if if_priced(job.owed > Credits(0)) {
        parts.push(format!("cost {}", quantity::nano_roughly(job.owed)));
    }
    if job.held > 0 {
        parts.push(format!(
            "{} final and {} held for audits",
            job.done, job.held
        ));
    }
    if job.running > 0 {
        parts.push(format!("{} running", job.running));
    }
    if job.voided > 0 {
        parts.push(format!("{} voided", job.voided));
    }
    if parts.is_empty() {
        parts.push(one_line(&job.message));
    }
    parts.join(", ")
}

/// Tasks per second, measured from the first snapshot.
#[derive(Debug, Default)]
struct Pace {
    start: Option<(Instant, u32)>,
    last: u32,
}

/// The shortest time over which a rate is meaningful.
const PACE_SPAN_MIN: Duration = Duration::from_millis(300);

impl Pace {
    fn record(&mut self, now: Instant, done: u32) {
        if self.start.is_none() || done < self.last {
            self.start = Some((now, done));
        }
        self.last = done;
    }

    /// `None` until `PACE_SPAN_MIN` has passed and a task is done.
    fn rate(&self, now: Instant, done: u32) -> Option<f64> {
        let (start, before) = self.start?;
        let span = now.duration_since(start);
        let rate = f64::from(done.saturating_sub(before)) / span.as_secs_f64();
        (span >= PACE_SPAN_MIN && rate > 0.0 && rate.is_finite()).then_some(rate.max(0.001))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::CheckedBy;
    use pocketmesh_types::{JobId, Regime, UnixTime};

    fn job(state: JobState, done: u32) -> JobSummary {
        JobSummary {
            id: JobId::default(),
            name: "n".into(),
            state,
            tasks: 100,
            done,
            held: 0,
            running: 7,
            voided: 1,
            failed_tasks: 0,
            first_index: 0,
            native: false,
            owed: Credits(0),
            executions: 0,
            own_runs: 0,
            regime: CheckedBy::Audits(Regime::Unknown),
            created: UnixTime(0),
            finished: None,
            message: "waiting for bids: 3 peers heard\nthe offer".into(),
            disk: None,
            waits_for: None,
            refused_for: None,
            uploaded: None,
            alone_ms: None,
            native_ms: None,
            paused: false,
            ending: false,
            suspensions: Vec::new(),
            warnings: Vec::new(),
            transfer: None,
            estimate: None,
        }
    }

    #[test]
    fn the_pace_counts_from_the_first_snapshot() {
        let mut pace = Pace::default();
        let start = Instant::now();
        pace.record(start, 40);
        assert_eq!(pace.rate(start, 40), None);
        let later = start + Duration::from_secs(2);
        pace.record(later, 60);
        assert_eq!(pace.rate(later, 60), Some(10.0));
    }

    #[test]
    fn a_running_job_shows_its_pace_and_remaining_time() {
        let mut pace = Pace::default();
        let start = Instant::now();
        pace.record(start, 0);
        let later = start + Duration::from_secs(4);
        pace.record(later, 20);
        let job = JobSummary {
            owed: Credits(340_000_000_000),
            ..job(JobState::Running, 20)
        };
        assert_eq!(
            describe(&job, &pace, later),
            "5.0/s, 16 s left, cost 340, 7 running, 1 voided"
        );
    }

    #[test]
    fn held_results_are_not_counted_as_final() {
        let job = JobSummary {
            held: 30,
            ..job(JobState::Running, 20)
        };
        let text = describe(&job, &Pace::default(), Instant::now());
        assert_eq!(text, "20 final and 30 held for audits, 7 running, 1 voided");
    }

    #[test]
    fn a_running_job_on_which_nobody_works_says_why() {
        let mut pace = Pace::default();
        let start = Instant::now();
        pace.record(start, 0);
        let later = start + Duration::from_secs(4);
        pace.record(later, 20);
        let job = JobSummary {
            running: 0,
            voided: 0,
            message: "no peer bids: their disks are full".into(),
            waits_for: Some("disk_full".into()),
            ..job(JobState::Running, 20)
        };
        assert_eq!(
            describe(&job, &pace, later),
            "no peer bids: their disks are full"
        );
    }

    #[test]
    fn a_waiting_job_says_on_one_line_what_it_waits_for() {
        let text = describe(&job(JobState::Waiting, 0), &Pace::default(), Instant::now());
        assert_eq!(
            text,
            "waiting for bids: 3 peers heard the offer, 7 running, 1 voided"
        );
    }
}
