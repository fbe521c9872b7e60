//! Keeps what the daemon cannot account for, until its owner decides.
//! specs/protocol/housekeeping.md §7.
//!
//! Results stay in their folders, so a journal that is restored finds them. No list of them is
//! stored: a folder is set aside for as long as the journal does not know its job.

use crate::compute::{pins, results::Results};
use pocketmesh_api::{Finding, reason};
use pocketmesh_blobs::Store;
use pocketmesh_home::Home;
use pocketmesh_io::atomic_file;
use pocketmesh_store::journal;
use pocketmesh_types::{JobId, text::count};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// How a folder begins that says that a journal was lost. A number follows.
const LOST: &str = "journal-lost-";

/// Call this before the journal is opened. If a folder that was used has none, this notes the loss
/// and moves the old segments aside: the new journal would overwrite them.
pub(crate) fn notice_lost_journal(home: &Home, store: &Store) -> io::Result<()> {
    if home.journal().try_exists()? {
        return Ok(());
    }
    let segments = journal::archive(home.dir())?;
    if segments.is_empty() && store.usage().blobs == 0 && !home.results().exists() {
        return Ok(());
    }
    let mut names = (1..=u32::MAX).map(|number| home.dir().join(format!("{LOST}{number}")));
    let folder = names.find(|name| !name.exists()).unwrap_or_default();
    fs::create_dir(&folder)?;
    for (path, _) in segments {
        fs::rename(&path, folder.join(path.file_name().unwrap_or_default()))?;
    }
    atomic_file::sync_folder(&folder)?;
    atomic_file::sync_folder(home.dir())?;
    warn(&of_lost_journal(&folder));
    Ok(())
}

/// The losses of a journal that the owner has not dismissed yet.
pub fn lost_journals(dir: &Path) -> Vec<Finding> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(LOST))
        .map(|entry| entry.path())
        .collect();
    folders.sort();
    folders.iter().map(|it| of_lost_journal(it)).collect()
}

fn of_lost_journal(folder: &Path) -> Finding {
    let remedy = format!(
        "stop the daemon and restore `journal` from a backup, or go on without it; then remove {}, \
         which has any older segments",
        folder.display()
    );
    reason::damage::JOURNAL_LOST.advising(&remedy)
}

/// Pins the outputs of jobs that the journal does not know.
pub(crate) fn hold_results(store: &Store, results: &Results, unknown: &[JobId]) {
    for job in unknown {
        if let Some(outcome) = results.merged(job) {
            pins::pin_outcome(store, &outcome, job);
        }
        results.pin_readable(store, job);
    }
    if let Some(finding) = of_results(results, unknown) {
        warn(&finding);
    }
}

/// What to tell the owner about such jobs, if there are any.
pub(crate) fn of_results(results: &Results, unknown: &[JobId]) -> Option<Finding> {
    let first = unknown.first()?;
    let text = format!(
        "the results of {} that the journal does not know are set aside, such as {}",
        count(unknown.len() as u64, "job"),
        results.folder_of(first).display()
    );
    let remedy = format!(
        "restore the journal from a backup, or fetch each with `pocketmesh job get {id} -o DIR` \
         and remove it with `pocketmesh job rm {id}`",
        id = first.short()
    );
    Some(Finding::new(
        reason::damage::RESULTS_SET_ASIDE,
        text,
        &remedy,
    ))
}

fn warn(finding: &Finding) {
    tracing::warn!("{}: {}", finding.text, finding.remedy);
}
