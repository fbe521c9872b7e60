//! What the verification of a job has cost.

use super::{answer, warnings};
use crate::compute::Compute;
use pocketmesh_api::{Cost, RefutedClaim};
use pocketmesh_protocol::{
    Peer,
    compute::{job::view::JobView, status::Summary},
};

/// The most refuted claims that are listed.
const CLAIMS_LISTED_MAX: usize = 100;

/// The effort that a job has taken so far.
pub fn of(peer: &Peer, view: JobView<'_>, compute: &Compute) -> Cost {
    let notes = compute.notes(&view.id());
    let (counts, done) = (view.counts(), f64::from(view.finals().len().max(1)));
    let Summary {
        paid,
        workers,
        caught,
        since_restart,
        alone_ms,
        ..
    } = view.summary(peer.reputation());
    let claims = notes.map(|notes| &*notes.refuted).unwrap_or_default();
    Cost {
        executions: counts.executions,
        own_runs: counts.own_runs,
        paid,
        paid_per_result: (paid + counts.own_runs) as f64 / done,
        all_per_result: (counts.executions + counts.own_runs) as f64 / done,
        audits: counts.audits,
        checks: counts.checks,
        windows_final: counts.windows,
        windows_voided: counts.voided_windows,
        refuted: u32::try_from(counts.refuted).unwrap_or(u32::MAX),
        ran_once: answer::ran_once(peer, compute.results(), view),
        reopened: warnings::reopened(peer, view),
        workers: u32::try_from(workers).unwrap_or(u32::MAX),
        saboteurs_seen: caught.min(workers) as f64 / workers.max(1) as f64,
        since_restart,
        alone_ms,
        claims: claims
            .iter()
            .take(CLAIMS_LISTED_MAX)
            .map(|refuted| RefutedClaim {
                peer: refuted.worker,
                task: view.spec().index_of(refuted.task),
                proof: refuted
                    .proof
                    .as_ref()
                    .filter(|path| path.exists())
                    .map(|path| path.display().to_string()),
            })
            .collect(),
    }
}
