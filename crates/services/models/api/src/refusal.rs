//! Why no peer answers a request for a model, with advice that its asker can follow.
//!
//! The usual advice names options of `run`. But here the model and the prompt decide the limits.

use pocketmesh_api::{
    Explanation, Finding, Reason,
    reason::{job, neighbour},
};
use pocketmesh_types::text::count;

/// The refusals that do not pass while a person waits for an answer.
const LASTING: &[Reason] = &[
    neighbour::PAUSED,
    neighbour::ON_BATTERY,
    neighbour::HOURS,
    neighbour::DENIED,
    neighbour::DENIED_HERE,
    neighbour::DISK_FULL,
    neighbour::JOURNAL_FAILED,
    neighbour::OTHER_PROFILE,
    neighbour::PRICE_TOO_LOW,
    neighbour::BYTES_PRICE_TOO_LOW,
    neighbour::MEMORY_TOO_LARGE,
    neighbour::TIME_TOO_LONG,
    neighbour::EXPIRED,
    neighbour::NO_CREDIT,
    neighbour::UNJUST,
    neighbour::PROGRAMS_REFUSED,
    neighbour::DISTRUSTED,
    neighbour::NO_ROOM,
];

/// The reasons of all neighbours, if each has one that lasts.
pub fn of_all(explanation: &Explanation) -> Option<String> {
    let groups = &explanation.neighbours;
    // In a large mesh, peers beyond the neighbours may still bid.
    let is_offered = explanation
        .waits_for
        .as_ref()?
        .is_any(&[job::BIDS, job::TURN]);
    if is_offered || groups.is_empty() || !groups.iter().all(|it| it.finding.is_any(LASTING)) {
        return None;
    }
    let reasons = groups.iter().map(|group| {
        let peers = count(group.peers.len() as u64, "peer");
        format!(
            "{} ({peers}): {}",
            group.finding.text,
            advice(&group.finding)
        )
    });
    Some(Vec::from_iter(reasons).join("; "))
}

fn advice(finding: &Finding) -> &str {
    if finding.is(neighbour::TIME_TOO_LONG) {
        "ask them to raise `provide.max_task_time`; above ten minutes, fewer tokens in prompt and \
         answer help too"
    } else if finding.is(neighbour::MEMORY_TOO_LARGE) {
        "ask them to raise `provide.memory`, or choose a smaller model"
    } else if finding.is(neighbour::NO_ROOM) {
        "ask them to raise `storage.quota`, or choose a smaller model"
    } else if finding.is(neighbour::PRICE_TOO_LOW) {
        "raise `--max-price`, or `pocketmesh.max_price` in a request"
    } else if finding.is(neighbour::BYTES_PRICE_TOO_LOW) {
        "ask them to lower `provide.floor_per_gib`"
    } else {
        &finding.remedy
    }
}
