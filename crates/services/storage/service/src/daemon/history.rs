//! Tells the owner of merged histories, and of a restore that has heard too few keepers.

use crate::reasons;
use pocketmesh_api::Finding;
use pocketmesh_storage::{History, Unheard};
use pocketmesh_types::text::count;

/// The conflicts that a finding names.
const NAMED_MAX: usize = 5;

pub fn findings(history: &History) -> Vec<Finding> {
    let unheard = history.unheard.as_ref().map(no_quorum);
    let second = if history.awaits_merge() {
        Some(reasons::HISTORIES_UNMERGED.finding())
    } else {
        history.merged.map(|_| merged(history))
    };
    unheard.into_iter().chain(second).collect()
}

fn no_quorum(unheard: &Unheard) -> Finding {
    let keepers = Vec::from_iter(unheard.keepers.iter().map(|peer| peer.short().to_string()));
    let text = format!(
        "the restore has heard no quorum of keepers, so newer files may be missing; not heard: {}",
        keepers.join(", ")
    );
    let remedy = format!(
        "get {} of them online, and run `pocketmesh storage check`, which merges their files",
        unheard.needed
    );
    Finding::new(reasons::RESTORE_NO_QUORUM, text, &remedy)
}

fn merged(history: &History) -> Finding {
    let conflicts = &history.conflicts;
    if conflicts.is_empty() {
        return reasons::HISTORIES_MERGED.finding();
    }
    let mut names = Vec::from_iter(conflicts.iter().take(NAMED_MAX).map(String::as_str));
    names.extend((conflicts.len() > NAMED_MAX).then_some("and more in the log"));
    reasons::HISTORIES_CONFLICT.saying(format!(
        "the storage had two histories, which are merged; both had changed {}: {}",
        count(conflicts.len() as u64, "file"),
        names.join(", ").escape_debug()
    ))
}
