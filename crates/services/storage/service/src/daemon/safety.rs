//! Decides whether the files of a storage are safe. Every client shows this one judgement.

use super::views::{FAILURES, HARMLESS};
use crate::reasons;
use pocketmesh_api::{Finding, Reason};
use pocketmesh_storage_api::storage::{KeeperState, Locker, Safety, SafetyState};
use pocketmesh_types::text::count;

/// Warnings that say nothing against the files that are stored.
const NO_THREATS: [Reason; 3] = [
    reasons::READ_ONLY,
    reasons::HISTORIES_MERGED,
    reasons::KEEPER_FULL,
];
/// These are usual while data is on its way.
const USUAL_IN_UPLOAD: [Reason; 3] = [
    reasons::KEEPER_BEHIND,
    reasons::KEEPER_LATE,
    reasons::UNCONFIRMED,
];

/// What the backups of this device add to the state of its keepers.
#[derive(Default)]
pub struct Runs {
    pub failures: Vec<Finding>,
    pub warnings: Vec<Finding>,
    pub is_running: bool,
    /// Whether a schedule has not stored its folder once.
    pub awaits_first: bool,
}

/// Without `runs`, the locker is in custody: this device knows neither its files nor its backups.
pub fn judge(locker: &Locker, runs: Option<&Runs>) -> Safety {
    let is_empty = runs.is_some() && locker.files == 0;
    let (state, why) = match doubt(locker, runs.unwrap_or(&Runs::default())) {
        Some(doubt) => doubt,
        None if is_empty => (SafetyState::Empty, "nothing is stored yet".into()),
        None => (SafetyState::Safe, "safe at the keepers".into()),
    };
    let text = match state {
        SafetyState::Safe | SafetyState::Empty => why,
        SafetyState::Pending => format!("not safe yet: {why}"),
        SafetyState::AtRisk => format!("at risk: {why}"),
        SafetyState::Failing => format!("not safe: {why}"),
    };
    Safety {
        locker: locker.id,
        state,
        text,
    }
}

/// The gravest doubt about the files, and its cause.
fn doubt(locker: &Locker, runs: &Runs) -> Option<(SafetyState, String)> {
    let is_offline = locker.findings.iter().any(|it| it.is(reasons::OFFLINE));
    // A device that is offline takes all keepers for silent.
    let findings = locker.findings.iter().filter(|finding| {
        !finding.is_any(&HARMLESS)
            && !finding.is_any(&NO_THREATS)
            && !(is_offline && finding.is(reasons::UNREADABLE))
    });
    let failures = findings.clone().filter(|finding| finding.is_any(&FAILURES));
    if let Some(failure) = failures.chain(&runs.failures).next() {
        return Some((SafetyState::Failing, failure.text.clone()));
    }
    let mut warnings = findings.chain(&runs.warnings);
    if let Some(warning) = warnings.clone().find(|it| !it.is_any(&USUAL_IN_UPLOAD)) {
        return Some((SafetyState::AtRisk, warning.text.clone()));
    }
    if let Some(work) = work_under_way(locker, runs) {
        return Some((SafetyState::Pending, work.into()));
    }
    if let Some(warning) = warnings.next() {
        return Some((SafetyState::AtRisk, warning.text.clone()));
    }
    let Some(health) = locker.health else {
        return Some((SafetyState::AtRisk, "no keepers are in use".into()));
    };
    let keepers = count(health.places.into(), "keeper");
    let why = format!("{} of {keepers} have confirmed all files", health.whole);
    (health.whole < health.places).then_some((SafetyState::AtRisk, why))
}

fn work_under_way(locker: &Locker, runs: &Runs) -> Option<&'static str> {
    let mut keepers = locker.keepers.iter();
    if locker.waiting_bytes > 0 {
        Some("some files are only on this device")
    } else if runs.is_running {
        Some("a backup is running")
    } else if runs.awaits_first {
        Some("a scheduled backup has not run yet")
    } else if keepers.any(|it| it.state == KeeperState::Unasked && it.reason.is_none()) {
        Some("the keepers have not confirmed the files")
    } else {
        None
    }
}
