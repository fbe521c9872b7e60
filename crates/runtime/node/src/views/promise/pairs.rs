//! The error bound in the report of a stored job whose results are [`Paired`].

use super::{error_of, expected, share};
use pocketmesh_api::{CheckedBy, Promise};
use pocketmesh_protocol::{
    compute::{
        jobs::pairs::Paired,
        verification::{
            audit::sizing::{self, AuditedBy, Ppm},
            plan::{AuditPlan, aim},
        },
    },
    reputation::BatchCounts,
};
use pocketmesh_types::{Auditors, Regime, Target};

/// The audits that each window of such a job has had.
const AUDITS: u32 = 10;

/// Each task has run on two peers. Faults that are independent of each other are practically always
/// caught, and the bound is for a clique. `fastest` is the share of the seats that a clique of the
/// fastest workers would get.
pub(super) fn promise(
    plan: &AuditPlan,
    target: Target,
    seen: BatchCounts,
    workers: usize,
    fastest: f64,
) -> Promise {
    // Every task has two seats, so the same number of claims covers half as many results.
    let (window, ..) = expected(plan, target, seen, workers);
    let audits = AUDITS.min(window);
    let saboteurs = aim(seen, target).saboteurs;
    let fastest = Ppm((fastest * 1e6) as u32).max(saboteurs);
    let (by, auditors) = if plan.has_delegated() {
        (AuditedBy::Workers, Auditors::Mesh)
    } else {
        (AuditedBy::Requester, Auditors::Own)
    };
    let clique = sizing::replicas_bound(2, window, audits, fastest, by);
    // Results with one seat were audited for the target instead.
    let of_single_seats = if plan.paired() == Paired::Some {
        error_of(target)
    } else {
        0.0
    };
    Promise {
        regime: CheckedBy::Audits(Regime::Middle),
        error: None,
        by_check: false,
        on_trust: false,
        merged: false,
        answer_risk: None,
        clique_error: Some(clique.max(of_single_seats)),
        saboteurs: share(saboteurs),
        auditors: Some(auditors),
        window,
        audits,
        executions: 2.0 + f64::from(audits) / f64::from(window.max(1)),
    }
}
