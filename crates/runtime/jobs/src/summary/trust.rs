//! Describes how many results of a job may be wrong, what its verification has cost, and which
//! claims it refuted.

use pocketmesh_api::{CheckedBy, Cost, Promise, Unchecked};
use pocketmesh_cli::format::{quantity, spending::are_gifts};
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
        _ if promise.on_trust => "none are needed for the devices that you trust".into(),
        (CheckedBy::Audits(Regime::Small), _) => {
            format!("no wrong results{condition}: this device checks every task")
        }
        _ if promise.error == Some(0.0) => {
            "no wrong results: only your own devices run tasks".into()
        }
        (CheckedBy::Replicas, _) if promise.executions < 2.0 => {
            "not known, because nobody checks the results".into()
        }
        (regime, Some(share)) => format!(
            "up to {} wrong on average if {} of {} cheat{condition}",
            quantity::percent(share),
            quantity::percent(promise.saboteurs),
            // Only audits allow for cheats that are hired more often than others.
            match regime {
                CheckedBy::Audits(_) => "bidders",
                CheckedBy::Replicas => "workers",
            },
        ),
        (_, None) => "not known yet".into(),
    }
}

/// The same, or whose results were not checked.
pub fn errors_with(promise: &Promise, unchecked: &[Unchecked]) -> String {
    Unchecked::sentence(unchecked).unwrap_or_else(|| errors(promise))
}

/// What follows the line about errors: the results that ran only once, if that is known, and what
/// holds for the answer as a whole. Empty if only the owner's devices have run tasks.
pub fn answer(promise: &Promise, ran_once: Option<u64>) -> Vec<String> {
    let is_at_home = promise.error == Some(0.0) && promise.auditors.is_none();
    // Results that were taken over from an earlier job may be those of strangers.
    let has_no_others = ran_once.is_none_or(|results| results == 0);
    if is_at_home && has_no_others && promise.answer_risk.is_none_or(|risk| risk == 0.0) {
        return Vec::new();
    }
    let runs = ran_once.and_then(|results| runs(promise, results));
    let has_no_errors = promise.error == Some(0.0) && has_no_others;
    let risk = risk(promise).filter(|_| promise.answer_risk.is_some() || !has_no_errors);
    runs.into_iter().chain(risk).collect()
}

fn runs(promise: &Promise, ran_once: u64) -> Option<String> {
    let results = quantity::count(ran_once, "result");
    match ran_once {
        1.. if promise.regime == CheckedBy::Replicas => {
            Some(format!("{results} ran only once, outside your fleet"))
        }
        1.. => Some(format!(
            "{results} ran only once, outside your fleet; --answer-risk checks all"
        )),
        // Nobody checks these, so the fleet has computed them all.
        0 if promise.regime == CheckedBy::Replicas && promise.executions < 2.0 => None,
        0 if promise.by_check => Some("every result from outside your fleet was checked".into()),
        0 => Some("every result from outside your fleet ran at least twice".into()),
    }
}

/// The chance that the answer as a whole is wrong. `None` if that is not asked of the job.
pub fn risk(promise: &Promise) -> Option<String> {
    let answer = if promise.merged {
        "the merged answer"
    } else {
        "any result"
    };
    match promise.answer_risk {
        Some(0.0) => Some(format!("chance that colluders changed {answer}: none")),
        Some(risk) => Some(format!(
            "chance that colluders changed {answer}: at most {}; --answer-risk lowers it",
            quantity::percent(risk)
        )),
        None if promise.merged => Some("one wrong result can change the merged answer".into()),
        None => None,
    }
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
    let (label, paid) = if are_gifts() {
        ("work", "")
    } else {
        ("cost", "paid ")
    };
    let mut lines = vec![format!(
        "{label}: {:.3} executions per {paid}result, {:.3} in total ({} by workers, {} \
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
            ran_once: Some(90),
            reopened: 0,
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
