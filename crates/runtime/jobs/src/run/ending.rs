//! What `run` says about a job that has ended: what was done, how good the result is, what it cost,
//! and where it is.

use crate::{
    args::Layout,
    run::lines::{command, row},
    staged,
    summary::{gain, trust},
};
use pocketmesh_api::{
    FailedTask, JobSummary, Origin, Promise, Report, Spending, Unchecked, task::LIST_ORIGINS,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, spending, terminal::one_line},
};
use pocketmesh_home::Size;
use pocketmesh_types::text::quoted;
use std::iter::{once, repeat};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A shorter wait around a job is not worth a mention.
const NOTICEABLE: Duration = Duration::from_secs(2);

/// A job's state for people. JSON has the first two as fields, because scripts rely on the states.
pub fn state_name(job: &JobSummary) -> &'static str {
    if job.ending {
        "ending"
    } else if job.paused {
        "paused"
    } else {
        job.state.name()
    }
}

/// A job's state with its reason, without repeating the state.
pub fn state_text(job: &JobSummary) -> String {
    let state = state_name(job);
    match one_line(&job.message) {
        message if message.is_empty() => state.into(),
        message if message.trim_start_matches("the job is ").starts_with(state) => message,
        message => format!("{state}: {message}"),
    }
}

/// Says how many tasks have a result, where they ran, and what that has gained.
pub fn done(job: &JobSummary, took: Duration) -> String {
    let tasks = quantity::count(job.tasks.into(), "task");
    // Without `--provisional`, no result is held any more.
    let with_result = job.done + job.held;
    let mut text = if with_result < job.tasks {
        format!("{with_result} of {tasks}")
    } else {
        tasks
    };
    // The dashboard shows the same time. Uploading, compiling and merging are not part of it.
    let lasted = job.finished.map_or(took, |end| {
        Duration::from_millis(end.0.saturating_sub(job.created.0))
    });
    text += &format!(" in {}", quantity::span(lasted));
    if took >= lasted + NOTICEABLE {
        text += &format!(" (you waited {})", quantity::span(took));
    }
    let have_all_failed = job.failed_tasks == job.tasks;
    if job.failed_tasks > 0 && !have_all_failed {
        text += &format!(", {} failed", job.failed_tasks);
    }
    let runs = [
        (job.own_runs, "here"),
        (job.executions, "elsewhere"),
        (job.voided.into(), "void"),
    ];
    let some = runs.iter().filter(|(count, _)| *count > 0);
    let shown: Vec<_> = some
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    if !shown.is_empty() {
        text += &format!("; runs: {}", shown.join(", "));
    }
    let done = row(if have_all_failed { "failed" } else { "done" }, text);
    let labels = once("gain").chain(repeat(""));
    let gain = labels
        .zip(gain::lines(job))
        .map(|(label, line)| row(label, line));
    upload(job)
        .into_iter()
        .chain([done])
        .chain(gain)
        .collect::<Vec<_>>()
        .join("\n")
}

/// Says how much this device has sent, because workers lacked the job's program or files.
pub fn upload(job: &JobSummary) -> Option<String> {
    let size = Size(job.uploaded?);
    Some(row(
        "upload",
        format!("{size} of files that the workers lacked"),
    ))
}

/// Says how many results may be wrong, and what they cost if anybody is owed something. `refuted`
/// is the number of claims that were found to be wrong, and do not count.
pub fn quality(
    promise: &Promise,
    unchecked: &[Unchecked],
    refuted: u32,
    ran_once: Option<u64>,
    spending: &Spending,
) -> Vec<String> {
    let mut errors = trust::errors_with(promise, unchecked);
    if refuted > 0 {
        let claims = quantity::count(refuted.into(), "claim");
        errors = format!("{claims} refuted; {errors}");
    }
    // One item, so that these never appear without the line that they belong to.
    for line in trust::answer(promise, ran_once) {
        errors += &format!("\n{}", row("", line));
    }
    let mut lines = vec![row("checks", errors)];
    if let Some(total) = spending::total(spending) {
        lines.push(row("cost", total));
        lines.extend(spending::to_follow(spending).map(|more| row("", more)));
    }
    lines
}

/// Says where the result is, at the end of a `line` or in one of its own. `files` is the number of
/// files that the tasks left.
pub fn place(line: Option<String>, folder: &Path, files: u64) -> String {
    // `./text/` reads as a folder, and `text` as a word.
    let is_stored = folder.to_string_lossy().starts_with(staged::SCHEME);
    let folder: PathBuf = Path::new(if is_stored { "" } else { "." })
        .join(folder)
        .components()
        .collect();
    let folder = one_line(&folder.to_string_lossy());
    let place = match files {
        0 => format!("in {folder}/"),
        files => format!(
            "in {folder}/, with {} under {folder}/tasks",
            quantity::count(files, "file")
        ),
    };
    line.map_or_else(
        || row("result", &place),
        |line| format!("{line}; result {place}"),
    )
}

/// The command that repeats the failed tasks of a job, whose result went to `dir`.
pub async fn rerun_hint(
    context: &Context,
    report: &Report,
    dir: Option<&Path>,
    layout: Layout,
) -> String {
    let id = &report.job.to_string();
    let mut line = command(context, "job rerun", id) + " --failed";
    let origins = context.client().call(LIST_ORIGINS, id).await;
    let may_be_repaired = |origin: &Origin| origin.place.is_empty() || origin.is_input_file();
    if origins.is_ok_and(|origins| origins.iter().any(may_be_repaired)) {
        line += " --changed";
    }
    // A sandboxed task that has missed a file names it.
    if (report.failed.iter()).any(|task| task.exit.contains("`--send ")) {
        line += " --send PATH";
    }
    // A native task names the limit that has ended it.
    for flag in ["--timeout", "--needs memory=SIZE"] {
        let is_named = |task: &FailedTask| task.stderr.ends_with(&format!("`{flag}`\n"));
        if report.failed.iter().any(is_named) {
            line += &format!(" {}", flag.replace("--timeout", "--timeout TIME"));
        }
    }
    if let Some(dir) = dir {
        // That folder is no longer empty.
        let dir = match dir.file_name() {
            Some(name) => dir.with_file_name(name),
            None => dir.join("result"),
        };
        let mut others = (2..=u16::MAX).map(|number| format!("{}-{number}", dir.display()));
        let free = others.find(|other| !Path::new(other).exists());
        line += &format!(" -o {}", quoted(&free.unwrap_or_default()));
    }
    line + &layout.flags()
}
