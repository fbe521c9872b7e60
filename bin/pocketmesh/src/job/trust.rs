//! Describes how many results of a job may be wrong, what its verification has cost, and which
//! claims it refuted.

use crate::format::quantity;
use pocketmesh_api::{CheckedBy, Cost, Promise, Unchecked};
use pocketmesh_types::Regime;

/// How many refuted workers are named.
const NAMED_MAX: usize = 12;

/// How many of a job's accepted results may be wrong, and under which assumption.
pub fn errors(promise: &Promise) -> String {
    let bound = promise.error.or(promise.clique_error);
    let condition = if promise.by_check {
        ", as far as the checking program can tell"
    } else {
        ""
    };
    match (promise.regime, bound) {
        _ if promise.on_trust => {
            "no bound: the results of devices that you trust are not checked".into()
        }
        (CheckedBy::Audits(Regime::Small), _) => {
            format!("no wrong results{condition}: this device checks every task")
        }
        _ if promise.error == Some(0.0) => {
            "no wrong results: only your own devices run tasks".into()
        }
        (CheckedBy::Replicas, _) if promise.executions < 2.0 => {
            "not known, because nobody checks the results".into()
        }
        (_, Some(share)) => format!(
            "up to {} on average if {} of workers cheat{condition}",
            quantity::percent(share),
            quantity::percent(promise.saboteurs),
        ),
        (_, None) => "not known yet".into(),
    }
}

/// The same, or whose results were not checked.
pub fn errors_with(promise: &Promise, unchecked: &[Unchecked]) -> String {
    Unchecked::sentence(unchecked).unwrap_or_else(|| errors(promise))
}

/// Describes what a job's verification has cost so far, in a few lines.
pub fn cost(cost: &Cost) -> Vec<String> {
    let restarted = if cost.since_restart {
        ", counted since the daemon's last start"
    } else {
        ""
    };
    let windows = match (cost.windows_final, cost.windows_voided) {
        (0, 0) => String::new(),
        (passed, voided) => format!(
            "; {}, {} final and {voided} void",
            quantity::count(cost.audits, "audit"),
            quantity::count(passed.into(), "window"),
        ),
    };
    let mut lines = vec![format!(
        "cost: {:.3} executions per paid result, {:.3} in total ({} by workers, {} \
         here{restarted}){windows}",
        cost.paid_per_result, cost.all_per_result, cost.executions, cost.own_runs,
    )];
    if cost.checks > 0 {
        lines.push(format!(
            "checked: {} of {} by the checking program alone",
            cost.checks,
            quantity::count(cost.audits, "audit")
        ));
    }
    if cost.refuted > 0 {
        lines.push(format!(
            "refuted: {}; {} of {} that delivered",
            quantity::count(cost.refuted.into(), "claim"),
            quantity::percent(cost.saboteurs_seen),
            quantity::count(cost.workers.into(), "worker"),
        ));
    }
    // One line per worker, with its first refuted claim: only that one has a proof.
    let mut named = Vec::new();
    for claim in &cost.claims {
        if named.contains(&claim.peer) {
            continue;
        }
        named.push(claim.peer);
        if named.len() <= NAMED_MAX {
            let proof = claim
                .proof
                .as_ref()
                .map(|path| format!("; proof: {path}"))
                .unwrap_or_default();
            lines.push(format!("  {} on task {}{proof}", claim.peer, claim.task));
        }
    }
    if named.len() > NAMED_MAX {
        lines.push(format!("  and {} more", named.len() - NAMED_MAX));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::RefutedClaim;
    use pocketmesh_types::PeerId;

    #[test]
    fn a_refuted_worker_is_named_once_with_its_proof() {
        let claim = |task, proof: Option<&str>| RefutedClaim {
            peer: PeerId([7; 32]),
            task,
            proof: proof.map(Into::into),
        };
        let account = Cost {
            executions: 110,
            own_runs: 2,
            paid: 101,
            paid_per_result: 1.03,
            all_per_result: 1.12,
            audits: 10,
            checks: 0,
            windows_final: 4,
            windows_voided: 1,
            refuted: 2,
            workers: 4,
            saboteurs_seen: 0.25,
            since_restart: false,
            alone_ms: None,
            claims: vec![claim(3, Some("proofs/a.cbor")), claim(9, None)],
        };
        let lines = cost(&account);
        assert_eq!(
            lines[0],
            "cost: 1.030 executions per paid result, 1.120 in total (110 by workers, 2 here); 10 \
             audits, 4 windows final and 1 void"
        );
        assert_eq!(
            lines[1],
            "refuted: 2 claims; 25 % of 4 workers that delivered"
        );
        assert!(
            lines[2].ends_with("on task 3; proof: proofs/a.cbor") && lines.len() == 3,
            "{lines:?}"
        );
    }
}
