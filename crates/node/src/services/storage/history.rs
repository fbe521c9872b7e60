//! Tells the owner of merged histories, and of a restore that has heard too few keepers.

use pocketmesh_api::Finding;
use pocketmesh_storage::{History, Unheard};
use pocketmesh_types::text::count;

/// The conflicts that a finding names.
const NAMED_MAX: usize = 5;

pub fn findings(history: &History) -> Vec<Finding> {
    let unheard = history.unheard.as_ref().map(no_quorum);
    let second = if history.awaits_merge() {
        Some(Finding::new(
            "histories_unmerged",
            "the storage has two histories; this device reads both, but the keepers' states cover one",
            "run `pocketmesh storage check` on the writing device, which merges them",
        ))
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
    Finding::new("restore_no_quorum", text, &remedy)
}

fn merged(history: &History) -> Finding {
    let conflicts = &history.conflicts;
    let text = "the storage had two histories, which are merged";
    if conflicts.is_empty() {
        return Finding::new(
            "histories_merged",
            format!("{text} without a conflict"),
            "if a copy of this data folder runs elsewhere, stop one of the two",
        );
    }
    let mut names = Vec::from_iter(conflicts.iter().take(NAMED_MAX).map(String::as_str));
    names.extend((conflicts.len() > NAMED_MAX).then_some("and more in the log"));
    Finding::new(
        "histories_conflict",
        format!(
            "{text}; both had changed {}: {}",
            count(conflicts.len() as u64, "file"),
            names.join(", ").escape_debug()
        ),
        "see both versions with `pocketmesh storage ls --versions`, and fetch one with `get --at`",
    )
}
